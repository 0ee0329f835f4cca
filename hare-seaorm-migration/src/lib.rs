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
//! To create the table of a custom outbox, use [`OutboxTable`] in one of your own migrations. On
//! Citus, also call [`enable_two_phase_commit`].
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
//! # Older lists
//!
//! [`recommended_migrations`] replaces `all_migrations`, `migrations` and the lists of single
//! features, such as `history_migrations`. These are hidden from this documentation, and keep
//! working. A service that only consumes events can use [`inbox_migrations`] instead.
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
mod outbox_table;
mod skipped;
#[cfg(feature = "sql")]
mod sql;
mod utf8mb4;

use sea_orm_migration::{MigrationName, MigrationTrait};

pub use citus::{disable_two_phase_commit, enable_two_phase_commit};
pub use install::install;
pub use outbox_table::OutboxTable;
use skipped::Skipped;
#[cfg(feature = "sql")]
pub use sql::{SqlDialect, SqlStep, sql_steps};

/// Returns the migrations for the tables of every feature. Put the list before your application's
/// migrations.
///
/// It does not build the index for looking up delivered events by ordering key, because that index
/// makes every write more expensive. If you need it, call [`OutboxTable::index_previous`] in one of
/// your own migrations.
///
/// # Existing databases
///
/// This list replaces any combination of the [older lists](crate#older-lists) and
/// [`inbox_migrations`]: SeaORM runs only the migrations that are missing. Do not concatenate it
/// with them, because SeaORM cannot record a migration twice.
///
/// - An existing `hare_outbox_previous` stays until you
///   [drop it](OutboxTable::drop_previous_index).
/// - Once the tables of subscriptions exist, every relay needs `SELECT` on `hare_subscription`.
///   Cleanups and erasures need that too, and privileges on `hare_delivery`.
///
/// The changelog has the steps, under "Older migration lists".
#[doc(alias = "schema", alias = "setup")]
#[must_use]
pub fn recommended_migrations() -> Vec<Box<dyn MigrationTrait>> {
    use m20261222_000001_hare_index_previous::Migration as IndexPrevious;

    let mut migrations = all_migrations();
    for migration in &mut migrations {
        if migration.name() == IndexPrevious.name() {
            *migration = Box::new(Skipped(IndexPrevious));
        }
    }
    migrations
}

/// Like [`recommended_migrations`], but also builds the index `hare_outbox_previous`.
///
/// Most applications should use [`recommended_migrations`] instead. On PostgreSQL and SQLite,
/// writes to the outbox wait while the index is built.
///
/// Both lists record the same names, so switching from [`recommended_migrations`] to this list does
/// not build the index. Call [`OutboxTable::index_previous`] instead.
#[doc(hidden)]
#[must_use]
pub fn all_migrations() -> Vec<Box<dyn MigrationTrait>> {
    // Do not sort by name. Both migrations of `hare_horizon` would then be reverted while
    // `hare_operation` and `hare_history` still exist, and neither would drop the table.
    let lists = [
        migrations(),
        inbox_migrations(),
        previous_event_migrations(),
        history_migrations(),
        rate_limit_migrations(),
        subscription_migrations(),
        schedule_migrations(),
        vec![Box::new(
            m20270105_000001_hare_convert_to_utf8mb4::Migration,
        )],
    ];
    lists.into_iter().flatten().collect()
}

/// Returns the migrations for the built-in outbox table, `hare_outbox`, oldest first.
///
/// The list includes [`operation_migrations`]. Put it before your application's migrations. Most
/// applications should use [`recommended_migrations`] instead.
#[doc(hidden)]
#[must_use]
pub fn migrations() -> Vec<Box<dyn MigrationTrait>> {
    let mut migrations: Vec<Box<dyn MigrationTrait>> = vec![
        Box::new(m20261201_000001_hare_create_outbox::Migration),
        Box::new(m20261221_000001_hare_leave_room::Migration),
        Box::new(m20261222_000005_hare_drop_topic_index::Migration),
        Box::new(m20270101_000003_hare_vacuum_outbox::Migration),
    ];
    migrations.extend(operation_migrations());
    // Names start with a timestamp, so this sorts the migrations by age.
    migrations.sort_by(|a, b| a.name().cmp(b.name()));
    migrations
}

/// Returns the migrations for the tables `hare_operation`, `hare_attempt` and `hare_horizon`.
///
/// `hare_operation` records operator actions, such as pausing a topic. `hare_attempt` records
/// failed delivery attempts. `hare_horizon` records how far events have been deleted, so that
/// `hare_seaorm::history` can report an incomplete history.
///
/// [`migrations`] already includes these migrations. Add them separately only if your application
/// uses custom outboxes without the built-in one.
#[doc(hidden)]
#[must_use]
pub fn operation_migrations() -> Vec<Box<dyn MigrationTrait>> {
    vec![
        Box::new(m20261222_000002_hare_create_operation::Migration),
        Box::new(m20261222_000004_hare_create_attempt::Migration),
        Box::new(m20261226_000001_hare_create_horizon::Migration),
    ]
}

/// Returns the migrations that add the index for gap detection to `hare_outbox`.
///
/// Prefer [`OutboxTable::index_previous`]. This list goes after [`migrations`], and cannot be
/// combined with [`recommended_migrations`], which has a migration of the same name.
#[doc(hidden)]
#[must_use]
pub fn previous_event_migrations() -> Vec<Box<dyn MigrationTrait>> {
    vec![Box::new(m20261222_000001_hare_index_previous::Migration)]
}

/// Returns the migrations for the audit log table, `hare_history`.
///
/// The table stores the changes of entities that are declared with `capture(history)` or
/// `outbox = hare_seaorm::history::Entity`. No relay delivers its events.
///
/// The list also creates `hare_horizon` if it is missing. You can combine it with [`migrations`]
/// or [`operation_migrations`] in any order.
#[doc(hidden)]
#[must_use]
pub fn history_migrations() -> Vec<Box<dyn MigrationTrait>> {
    vec![
        Box::new(m20261222_000003_hare_create_history::Migration),
        Box::new(m20261226_000002_hare_create_history_horizon::Migration),
        Box::new(m20270101_000002_hare_drop_history_lane::Migration),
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
/// # assert_eq!(Migrator::migrations().len(), 1);
/// ```
#[doc(alias = "dedupe", alias = "deduplication")]
#[must_use]
pub fn inbox_migrations() -> Vec<Box<dyn MigrationTrait>> {
    vec![Box::new(m20261201_000002_hare_create_inbox::Migration)]
}

/// Returns the migrations for the table `hare_rate_limit`.
///
/// Relays share the rate limits of their receivers through this table, which has one row per
/// receiver name. It is needed only if a `hare_seaorm::Receiver` has a `rate_limit`, so
/// [`migrations`] does not include it.
#[doc(hidden)]
#[must_use]
pub fn rate_limit_migrations() -> Vec<Box<dyn MigrationTrait>> {
    vec![Box::new(m20261227_000001_hare_create_rate_limit::Migration)]
}

/// Returns the migrations for the tables `hare_subscription` and `hare_delivery`.
///
/// They store the subscriptions of all outboxes in the default schema, and the state of each event
/// in each subscription. Only applications with a `hare_seaorm::Subscription` need them, so
/// [`migrations`] does not include them. A subscription with a rate limit also needs
/// [`rate_limit_migrations`].
#[doc(hidden)]
#[must_use]
pub fn subscription_migrations() -> Vec<Box<dyn MigrationTrait>> {
    vec![
        Box::new(m20261227_000002_hare_create_subscription::Migration),
        Box::new(m20270101_000004_hare_vacuum_delivery::Migration),
        Box::new(m20270103_000002_hare_add_pending_copy::Migration),
    ]
}

/// Returns the migrations for the table `hare_schedule`.
///
/// It stores the schedule keys of all outboxes in the default schema. Only applications that cancel
/// or replace scheduled events need it, so [`migrations`] does not include it.
#[doc(hidden)]
#[must_use]
pub fn schedule_migrations() -> Vec<Box<dyn MigrationTrait>> {
    vec![
        Box::new(m20261230_000001_hare_create_schedule::Migration),
        Box::new(m20270101_000001_hare_extend_schedule::Migration),
        Box::new(m20270103_000001_hare_add_earlier_causes::Migration),
    ]
}
