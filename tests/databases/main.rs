//! Captured writes on databases as people have them: partitions, views, rules, strict settings, few
//! rights, a pooler in between.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "a test may panic, and tell figures"
)]

mod binary_log;
mod collations;
mod column_types;
mod contract;
mod declarations;
mod entities;
mod imports;
mod isolation;
mod operation_format;
mod pgbouncer;
mod poolers;
mod rights;
mod server_settings;
mod tables;
mod triggers;
mod upsert_parameters;
mod values;
mod writing_methods;
