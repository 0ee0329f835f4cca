//! What people have of the released version: tables that it filled, and processes of it that still
//! run while the new ones start.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test may panic")]

mod baseline;
mod beside;
mod dashboard;
mod formats;
mod names;
mod operations;
mod pauses;
mod rate_limits;
mod stored;
mod subscriptions;
/// The application's own, which it keeps when it upgrades.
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
