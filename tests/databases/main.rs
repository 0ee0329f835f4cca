//! Captured writes on production-like databases: partitions, views, rules, strict settings,
//! restricted privileges and connection poolers.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "a test may panic, and print measurements"
)]

mod binary_log;
mod captured_columns;
mod catalog_lookups;
mod collations;
mod column_types;
mod contract;
mod declarations;
mod deferred_savepoints;
mod engines;
mod entities;
mod fixture;
mod grants;
mod hare_orm;
mod imports;
mod isolation;
mod json_digits;
mod locked_facts;
mod operation_format;
mod pgbouncer;
mod pgpool;
mod pool;
mod poolers;
mod proxies;
mod rights;
mod round_trips;
mod row_security;
mod same_results;
mod same_rows;
mod select_as;
mod server_settings;
mod side_connections;
mod snapshots;
mod tables;
#[cfg(unix)]
mod temporary_files;
mod triggers;
mod undecodable;
mod upsert_parameters;
mod values;
mod writing_methods;
mod zero_keys;
