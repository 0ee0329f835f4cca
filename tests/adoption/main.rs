//! Code that works with plain SeaORM keeps working, at a similar cost, after the library is added.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "a test may panic, and print its progress"
)]

mod detector;
mod fixture;
mod programs;
mod schema_size;
mod sqlite_schema;
mod transactions;
mod unchanged_keys;
mod wrappers;
