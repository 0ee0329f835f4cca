//! Capture triggers on PostgreSQL. They have their own binary, so that the other tests show what a
//! program without the option does.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "a test may panic, and print its seed"
)]

mod column_types;
mod comparison;
mod conditions;
mod delivery;
mod drift;
mod fixture;
mod generated_enums;
mod generic_writes;
mod history;
mod identifiers;
mod ignored;
mod installation;
mod lending;
mod library_tables;
mod library_writes;
#[path = "../transports/logs.rs"]
mod logs;
mod nested;
mod omitted;
mod options;
mod parent_keys;
mod partitions;
mod privileges;
mod profile_lists;
mod programs;
mod raw_sql;
mod refusals;
mod renames;
mod restore;
mod rollout;
mod session;
mod setup;
mod tenant_topics;
mod tenants;
mod transaction_ids;
mod updated_at;
mod without_capture;
