//! An application's life: deploys, cleanups, restores and operators' actions beside each other.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "tests may panic and print measurements"
)]

mod backfills;
mod enabling;
mod firm;
mod late_sends;
mod new_fields;
mod pulls;
mod simulation;
mod tenants;
mod topics;
