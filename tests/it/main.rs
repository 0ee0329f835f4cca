//! The integration tests of the areas that have no binary of their own.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "tests may panic and print measurements"
)]

mod admin;
mod cli;
mod connection;
mod contract;
mod error;
mod feed;
mod fixtures;
mod hidden_tables;
mod install;
mod migration;
mod migration_charset;
mod migration_lists;
mod migration_rerun;
mod migration_upgrade;
mod missing_tables;
mod outbox;
mod previous_index;
mod rolled_back;
mod schema_sync;
mod sequence;
mod transaction;
mod wakeup;
mod wakeup_postgres;
