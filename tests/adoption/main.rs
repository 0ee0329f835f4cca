//! Code that works with plain SeaORM keeps working, at a similar cost, after the library is added.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "a test may panic, and print its progress"
)]

mod detector;
mod fixture;
#[path = "../it/relay/logs.rs"]
#[expect(dead_code, reason = "shared with tests that read more fields")]
mod logs;
mod programs;
mod schema_size;
mod sqlite_schema;
mod transactions;
mod unchanged_keys;
mod wrappers;
