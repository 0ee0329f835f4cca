//! Runs the code examples of `docs/`, with one module per page. `pages.rs` checks that the pages
//! still match this code.
#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    missing_docs,
    elided_lifetimes_in_paths,
    reason = "the examples are written as users would write them"
)]

mod capturing;
mod causes;
mod check;
mod citus;
mod copies;
mod custom_events;
mod deliveries;
mod errors;
mod existing_application;
mod failures;
mod feed;
mod generated;
mod guarantees;
mod handlers;
mod history;
mod migrations;
mod operating;
mod pages;
mod recipes;
mod relay;
mod scheduling;
mod subscriptions;
mod tenants;
mod testing;
mod triggers;
mod undo;

use hare_seaorm_tests::Migrator;
use sea_orm::{ConnectOptions, Database, DatabaseConnection};
use sea_orm_migration::MigratorTrait;

// The recipe for generated entities expects these modules in the crate's root.
use self::generated::{capture, entity};

/// Returns an in-memory database with the library's tables.
async fn database() -> DatabaseConnection {
    let options = ConnectOptions::new("sqlite::memory:")
        .max_connections(1)
        .to_owned();
    let db = Database::connect(options).await.unwrap();
    Migrator::up(&db, None).await.unwrap();
    db
}
