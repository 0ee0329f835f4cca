//! The tables of subscriptions, which are in the same schema as their outbox.
//!
//! `hare_subscription` has a row for each subscription. `hare_delivery` has a row for each event
//! and subscription, with the event's delivery state in that subscription and without its payload.
//! The statements that claim and settle those rows are the same as for an outbox: see
//! [`table`](super::table).
//!
//! | Module | Statements |
//! |---|---|
//! | `registry` | Add, list, change and remove subscriptions |
//! | `dispatch` | Copy events from the outbox to `hare_delivery` |
//! | `retained` | Copy the retained events to a new subscription |
//! | `rows` | Insert rows into `hare_delivery`, for those two |
//! | `start` | Track a new subscription's retained events or backfill |
//! | `overview` | Read the state of all subscriptions at once |
//! | `failures` | Find outages, retries and failed starts, for the dashboard |
//! | `erasure` | Check and clear the rows of events that are being erased |
//! | `retention` | Keep the events that subscriptions need, and delete the rows of the others |

mod dispatch;
pub(crate) mod erasure;
#[cfg(feature = "dashboard")]
pub(crate) mod failures;
mod overview;
mod registry;
mod retained;
mod retention;
mod rows;
mod start;

use sea_orm::DbBackend;

use super::run::Store;
use super::sql::{Fragment, statement, table_sql};
use super::table::{SUBSCRIPTION_TABLE, TableNames};
use crate::error::{ConfigError, Error};

#[cfg(feature = "dashboard")]
pub(super) use dispatch::DISPATCHED_MARKER;
pub(crate) use dispatch::{DispatchOptions, Dispatched};
pub(crate) use overview::{SERVED_INTERVAL, SubscriptionBacklog};
pub(super) use retention::is_unneeded;

impl Store {
    /// Returns whether the tables of subscriptions exist.
    pub(crate) async fn has_subscription_tables(&self) -> Result<bool, Error> {
        let statement = statement!(
            self.names,
            "SELECT {marker} AS found",
            marker = subscription_table_marker(&self.names),
        );
        let found = self.one("looking for subscriptions", statement, |row| {
            row.try_get::<i32>("", "found")
        });
        Ok(found.await? == 1)
    }

    /// Fails with [`Error::Config`] unless the tables of subscriptions exist.
    pub(crate) async fn require_subscription_tables(&self) -> Result<(), Error> {
        if self.has_subscription_tables().await? {
            return Ok(());
        }
        let fix = match self.names.schema {
            None => "add `hare_seaorm_migration::subscription_migrations()` to your `Migrator`",
            Some(_) => "call `OutboxTable::create_subscription_tables` in a migration",
        };
        let table = self.names.sibling_name(SUBSCRIPTION_TABLE);
        Err(ConfigError::new(format!(
            "the table {table} was not found in the outbox's schema: {fix}, and run it"
        ))
        .into())
    }
}

/// Returns an expression that is 1 if the outbox's schema has `hare_subscription`, and otherwise 0.
/// The migration creates that table last, so `hare_delivery` then exists too.
pub(super) fn subscription_table_marker(names: &TableNames) -> Fragment {
    let template = match names.backend {
        DbBackend::Postgres => {
            // The search path may find the table of another schema, whose outbox has the same name.
            "(SELECT CASE WHEN to_regclass({name}) IS NULL THEN 0\
             \n    WHEN (SELECT relnamespace FROM pg_catalog.pg_class WHERE oid = to_regclass({name}))\
             \n      = (SELECT relnamespace FROM pg_catalog.pg_class WHERE oid = to_regclass({quoted_name})) THEN 1 ELSE 0 END)"
        }
        DbBackend::MySql => {
            "(SELECT COUNT(*) FROM information_schema.tables\
             \n    WHERE table_schema = COALESCE({schema_name}, DATABASE()) AND table_name = 'hare_subscription')"
        }
        _ => "(SELECT COUNT(*) FROM {catalog} WHERE type = 'table' AND name = 'hare_subscription')",
    };
    table_sql!(
        names,
        template,
        name = names.sibling_name(SUBSCRIPTION_TABLE),
        catalog = Fragment::text(names.sibling_name("sqlite_master")),
    )
}
