//! SeaORM migrations for the tables of `hare-seaorm`.
//!
//! Add them to your application's `Migrator`:
//!
//! ```
//! use sea_orm_migration::prelude::*;
//!
//! struct Migrator;
//!
//! impl MigratorTrait for Migrator {
//!     fn migrations() -> Vec<Box<dyn MigrationTrait>> {
//!         let mut migrations = hare_seaorm_migration::recommended_migrations();
//!         // migrations.push(Box::new(m20270101_000001_create_loan::Migration));
//!         migrations
//!     }
//! }
//! ```
//!
//! A service that only consumes events can list [`inbox_migrations`] instead. To create or upgrade
//! the table of a custom outbox, use [`OutboxTable`] in one of your own migrations. On Citus, also
//! call [`enable_two_phase_commit`].
//!
//! # Without a `Migrator`
//!
//! [`install`](fn@install) creates or upgrades the same tables in one call. For other migration
//! tools, `hare-outbox sql` prints the steps as SQL, and `sql_steps` (feature `sql`) returns them.
//!
//! # Moving to a `Migrator`
//!
//! List [`recommended_migrations`] in the `Migrator`, and run it in place of `install` or the SQL
//! steps. It reruns the migrations and keeps your data. If you used `install`, then drop
//! `hare_migration`.
//!
//! A rerun builds the indexes `hare_outbox_topic` and `hare_history_lane`, and drops them again. On
//! PostgreSQL and SQLite, writes wait during the builds. The rerun also resets the `fillfactor`,
//! and drops a topic index that you have restored. To avoid it, create `seaql_migrations` with
//! `Migrator::install`, and insert the names of the applied steps. After `install`, copy them:
//!
//! ```sql
//! INSERT INTO seaql_migrations SELECT version, applied_at FROM hare_migration;
//! ```
//!
//! `install` causes the same rerun if it finds tables without records: after the SQL steps, or
//! after a `Migrator` with a custom `migration_table_name`.
//!
//! # Compatibility
//!
//! Every migration name contains `hare`, so it does not collide with your own names in SeaORM's
//! migration table. A released migration never changes. New versions add migrations instead.
//!
//! Every migration is idempotent in both directions. If a process dies during one, run the
//! `Migrator` again.
#![expect(
    elided_lifetimes_in_paths,
    reason = "`MigrationTrait` elides the lifetime of `SchemaManager`"
)]

#[macro_use]
mod table_migration;

mod citus;
mod ddl;
mod dialect;
mod horizon_table;
mod install;
mod m20261201_000001_hare_create_outbox;
mod m20261201_000002_hare_create_inbox;
mod m20261221_000001_hare_leave_room;
mod m20261222_000001_hare_index_previous;
mod m20261222_000002_hare_create_operation;
mod m20261222_000003_hare_create_history;
mod m20261222_000004_hare_create_attempt;
mod m20261222_000005_hare_drop_topic_index;
mod m20261226_000001_hare_create_horizon;
mod m20261226_000002_hare_create_history_horizon;
mod m20261227_000001_hare_create_rate_limit;
mod m20261227_000002_hare_create_subscription;
mod m20261230_000001_hare_create_schedule;
mod m20270101_000001_hare_extend_schedule;
mod m20270101_000002_hare_drop_history_lane;
mod m20270101_000003_hare_vacuum_outbox;
mod m20270101_000004_hare_vacuum_delivery;
mod m20270103_000001_hare_add_earlier_causes;
mod m20270103_000002_hare_add_pending_copy;
mod m20270105_000001_hare_convert_to_utf8mb4;
mod m20270106_000001_hare_restrict_inbox;
mod m20270106_000002_hare_restrict_tables;
mod m20270107_000001_hare_add_disabling;
mod m20270108_000001_hare_create_form;
mod m20270109_000001_hare_close_inbox;
mod m20270109_000002_hare_close_tables;
mod m20270109_000003_hare_add_backfills;
mod m20270109_000004_hare_index_horizon;
mod m20270110_000001_hare_add_delivered_at;
mod outbox_table;
mod privileges;
#[cfg(feature = "sql")]
mod sql;
mod utf8mb4;

use sea_orm_migration::MigrationTrait;

pub use citus::{disable_two_phase_commit, enable_two_phase_commit};
pub use install::install;
pub use outbox_table::OutboxTable;
#[cfg(feature = "sql")]
pub use sql::{SqlDialect, SqlStep, sql_steps};

/// Returns the migrations for the tables of every feature. Put the list before your application's
/// migrations.
///
/// It does not build the index for looking up delivered events by ordering key, because that index
/// makes every write more expensive. If you need it, call [`OutboxTable::index_previous`] in one of
/// your own migrations.
///
/// SeaORM runs only the migrations that a database lacks. The list includes [`inbox_migrations`].
/// Do not concatenate the two, because SeaORM cannot record a migration twice.
#[doc(alias = "schema", alias = "setup")]
#[must_use]
pub fn recommended_migrations() -> Vec<Box<dyn MigrationTrait>> {
    // Do not sort by name. Both migrations of `hare_horizon` would then be reverted while
    // `hare_operation` and `hare_history` still exist, and neither would drop the table.
    vec![
        Box::new(m20261201_000001_hare_create_outbox::Migration),
        Box::new(m20261221_000001_hare_leave_room::Migration),
        Box::new(m20261222_000002_hare_create_operation::Migration),
        Box::new(m20261222_000004_hare_create_attempt::Migration),
        Box::new(m20261222_000005_hare_drop_topic_index::Migration),
        Box::new(m20261226_000001_hare_create_horizon::Migration),
        Box::new(m20270101_000003_hare_vacuum_outbox::Migration),
        Box::new(m20261201_000002_hare_create_inbox::Migration),
        Box::new(m20261222_000001_hare_index_previous::Migration),
        Box::new(m20261222_000003_hare_create_history::Migration),
        Box::new(m20261226_000002_hare_create_history_horizon::Migration),
        Box::new(m20270101_000002_hare_drop_history_lane::Migration),
        Box::new(m20261227_000001_hare_create_rate_limit::Migration),
        Box::new(m20261227_000002_hare_create_subscription::Migration),
        Box::new(m20270101_000004_hare_vacuum_delivery::Migration),
        Box::new(m20270103_000002_hare_add_pending_copy::Migration),
        Box::new(m20261230_000001_hare_create_schedule::Migration),
        Box::new(m20270101_000001_hare_extend_schedule::Migration),
        Box::new(m20270103_000001_hare_add_earlier_causes::Migration),
        Box::new(m20270105_000001_hare_convert_to_utf8mb4::Migration),
        Box::new(m20270106_000001_hare_restrict_inbox::Migration),
        Box::new(m20270106_000002_hare_restrict_tables::Migration),
        Box::new(m20270107_000001_hare_add_disabling::Migration),
        Box::new(m20270108_000001_hare_create_form::Migration),
        Box::new(m20270109_000001_hare_close_inbox::Migration),
        Box::new(m20270109_000002_hare_close_tables::Migration),
        Box::new(m20270109_000003_hare_add_backfills::Migration),
        Box::new(m20270109_000004_hare_index_horizon::Migration),
        Box::new(m20270110_000001_hare_add_delivered_at::Migration),
    ]
}

/// Returns the migrations for the inbox table, `hare_inbox`, oldest first.
///
/// `hare_seaorm::inbox::Inbox` stores the ids of processed events in this table to deduplicate
/// them. [`recommended_migrations`] includes this list, so use it only in a service without an
/// outbox.
///
/// ```
/// use sea_orm_migration::prelude::*;
///
/// struct Migrator;
///
/// impl MigratorTrait for Migrator {
///     fn migrations() -> Vec<Box<dyn MigrationTrait>> {
///         // This application only consumes events, so it needs no outbox.
///         hare_seaorm_migration::inbox_migrations()
///     }
/// }
/// # assert_eq!(Migrator::migrations().len(), 3);
/// ```
#[doc(alias = "dedupe", alias = "deduplication")]
#[must_use]
pub fn inbox_migrations() -> Vec<Box<dyn MigrationTrait>> {
    vec![
        Box::new(m20261201_000002_hare_create_inbox::Migration),
        Box::new(m20270106_000001_hare_restrict_inbox::Migration),
        Box::new(m20270109_000001_hare_close_inbox::Migration),
    ]
}
