//! Capture triggers on PostgreSQL. They have their own binary, so that the other tests show what a
//! program without the option does.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "a test may panic, and print its seed"
)]

mod fixture;
mod raw_sql;
