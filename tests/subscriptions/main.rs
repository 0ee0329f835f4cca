//! Subscriptions: several consumers of one outbox, each with its own delivery state.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "tests may panic and print measurements"
)]

mod admin_scope;
mod backfill;
mod backfill_again;
mod catch_up;
mod causes;
mod changes;
mod cli;
mod config;
mod cost;
mod dashboard_cost;
mod deduplication;
mod delivery;
mod deploys;
mod deselection;
mod direct_relays;
mod disabling;
mod discarding;
mod earlier_reminders;
mod entity_changes;
mod erasure;
mod expiry;
mod failure_columns;
mod failures;
mod fairness;
mod handlers;
mod helpers;
mod independence;
mod jit;
mod late_throttles;
mod life_cycle;
mod limits;
mod locks;
mod monitoring;
mod old_snapshots;
mod parent_backfill;
mod plans;
mod privileges;
mod reminder_lag;
mod removal;
mod renames;
mod replays;
mod resend;
mod restores;
mod retention;
mod retry_delays;
mod run_time;
mod scheduling;
mod skipped;
mod start;
mod switching;
mod switching_back;
mod topic_lists;
mod topic_mistakes;
mod transactions;
mod waiting;
