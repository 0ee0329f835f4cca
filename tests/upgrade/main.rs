//! Upgrades from the baselines: opens the tables that they filled, and runs their processes next to
//! current ones, as in a rolling deploy.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test may panic")]

mod baseline;
mod beside;
mod dashboard;
#[path = "../released/src/fines.rs"]
#[expect(
    elided_lifetimes_in_paths,
    reason = "migrations are written as SeaORM's examples do"
)]
mod fines;
mod formats;
#[path = "../released/src/holds.rs"]
#[expect(
    elided_lifetimes_in_paths,
    reason = "migrations are written as SeaORM's examples do"
)]
mod holds;
mod names;
mod operations;
mod pauses;
mod rate_limits;
#[path = "../released/src/recalls.rs"]
#[expect(
    elided_lifetimes_in_paths,
    reason = "migrations are written as SeaORM's examples do"
)]
mod recalls;
#[path = "../released/src/renewals.rs"]
#[expect(
    elided_lifetimes_in_paths,
    reason = "migrations are written as SeaORM's examples do"
)]
mod renewals;
mod scheduling;
#[path = "../released/src/shipping.rs"]
#[expect(
    elided_lifetimes_in_paths,
    reason = "migrations are written as SeaORM's examples do"
)]
mod shipping;
mod stored;
mod stored_failures;
mod stored_handlers;
mod stored_installed;
mod stored_life_cycle;
mod stored_schedule_keys;
mod stored_subscriptions;
mod stored_triggers;
mod subscriptions;
/// The application's entities and migrations, which an upgrade does not change.
#[path = "../released/src/tables.rs"]
#[expect(
    elided_lifetimes_in_paths,
    reason = "migrations are written as SeaORM's examples do"
)]
#[expect(
    unexpected_cfgs,
    reason = "only `scripts/released` declares the `before-` features"
)]
mod tables;
