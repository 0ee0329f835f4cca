//! Upgrades the dumps in `tests/released`, and uses their data with the current library.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test may panic")]

mod baseline;
mod cli;
mod dashboard;
mod formats;
mod operations;
mod rate_limits;
mod scheduling;
mod stored;
mod stored_failures;
mod stored_handlers;
mod stored_installed;
mod stored_life_cycle;
mod stored_resends;
mod stored_schedule_keys;
mod stored_subscriptions;
mod stored_tenants;
mod stored_triggers;
mod subscriptions;
#[path = "../released/src/tables.rs"]
mod tables;
