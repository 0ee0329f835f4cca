//! The log of failed delivery attempts, in the table `hare_attempt`.
//!
//! The log only helps operators to diagnose failures. Delivery does not depend on it.
//!
//! Invariant: an error can quote personal data, so an event's attempts are deleted with it, and any
//! attempt after 30 days. Tested in `tests/relay/attempts.rs`.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement};
use serde::Serialize;
use uuid::Uuid;

use crate::connection::Conn;
use crate::error::Error;
use crate::event::serialize;
use crate::store::row_security::Table;
use crate::store::run::Store;
use crate::store::sql::conventions::attempt::{relay_column, relay_name};
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, MAX_CHUNK_ROWS, number, padded, sql, statement, table_sql};

const DELETING: &str = "deleting failed attempts";

/// How long failed attempts are kept.
const RETENTION: Duration = Duration::from_hours(30 * 24);

/// The maximum number of expired attempts that one statement deletes. It exceeds the number of rows
/// that one `INSERT` adds, so that pruning keeps up.
const MAX_PRUNED_ROWS: u64 = 2 * MAX_CHUNK_ROWS as u64;

/// The length of the `relay` column.
const MAX_RELAY_CHARS: usize = 255;

/// A failed attempt that is about to be recorded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NewAttempt {
    pub(crate) event_id: Uuid,
    /// The number of times the event has failed, including this attempt.
    pub(crate) number: i32,
    pub(crate) error: String,
}

/// A failed delivery attempt, as listed in
/// [`ShownEvent::failed_attempts`](crate::admin::ShownEvent::failed_attempts).
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct FailedAttempt {
    /// The number of the attempt, starting at 1. The count restarts when a dead letter is retried.
    pub number: i32,
    /// The time of the failure.
    #[serde(serialize_with = "serialize::time")]
    pub failed_at: DateTimeUtc,
    /// The name of the relay that made the attempt.
    pub relay: String,
    /// The error message of the delivery.
    #[serde(serialize_with = "serialize::error")]
    pub error: String,
}

impl Store {
    /// Records the failed attempts of the relay named `relay`. After each chunk, deletes up to
    /// [`MAX_PRUNED_ROWS`] attempts that are older than [`RETENTION`].
    pub(crate) async fn add_attempts(
        &self,
        relay: &str,
        attempts: &[NewAttempt],
    ) -> Result<(), Error> {
        const DURING: &str = "recording failed attempts";
        let names = &self.names;
        let subscription_id = self.subscription().map(|subscription| subscription.id);
        let relay = relay_column(subscription_id, relay);
        let relay = &relay.chars().take(MAX_RELAY_CHARS).collect::<String>();
        for chunk in attempts.chunks(MAX_CHUNK_ROWS) {
            self.execute(DURING, insert_statement(names, relay, chunk))
                .await?;
            self.execute(DURING, prune_statement(names)).await?;
        }
        Ok(())
    }

    /// Deletes all attempts that are older than [`RETENTION`].
    pub(crate) async fn prune_attempts(&self) -> Result<(), Error> {
        while self.execute(DELETING, prune_statement(&self.names)).await? == MAX_PRUNED_ROWS {}
        Ok(())
    }

    /// Like [`remove`], for events that are about to be deleted from this queue. A subscription's
    /// events stay in the outbox, and so do their attempts.
    pub(crate) async fn forget_attempts(&self, event_ids: Vec<Uuid>) -> Result<(), Error> {
        if self.subscription().is_some() || event_ids.is_empty() {
            return Ok(());
        }
        let db = self.pool();
        let steps = async move { remove(Conn::new(&db), &event_ids).await };
        self.run(DELETING, steps).await
    }

    /// Returns the failed attempts of an event in this queue, oldest first.
    pub(crate) async fn failed_attempts(
        &self,
        event_id: Uuid,
    ) -> Result<Vec<FailedAttempt>, Error> {
        let read = |row: &QueryResult| {
            Ok(FailedAttempt {
                number: row.try_get("", "attempt")?,
                failed_at: row.try_get("", "failed_at")?,
                relay: row.try_get("", "relay")?,
                error: row.try_get("", "error")?,
            })
        };
        let statement = list_statement(self.backend(), event_id);
        let attempts = self.all("reading failed attempts", statement, read).await?;
        self.require_visible(Table::Attempt).await?;
        let subscription_id = self.subscription().map(|subscription| subscription.id);
        let of_this_queue = |mut attempt: FailedAttempt| {
            attempt.relay = relay_name(subscription_id, &attempt.relay)?.to_owned();
            Some(attempt)
        };
        Ok(attempts.into_iter().filter_map(of_this_queue).collect())
    }

    /// Returns the errors of some undelivered events, and whether each is a dead letter's.
    #[cfg(feature = "testing")]
    pub(crate) async fn last_errors(
        &self,
        of_subscriptions: bool,
    ) -> Result<Vec<(String, bool)>, Error> {
        let table = match of_subscriptions {
            true => table_sql!(&self.names, "{delivery_table}"),
            false => table_sql!(&self.names, "{outbox_table}"),
        };
        let query = statement!(
            &self.names,
            "SELECT DISTINCT last_error, dead_lettered_at IS NOT NULL AS is_dead FROM {queues}\
             \nWHERE published_at IS NULL AND last_error IS NOT NULL ORDER BY is_dead LIMIT 10",
            queues = table
        );
        let decode =
            |row: &QueryResult| Ok((row.try_get("", "last_error")?, row.try_get("", "is_dead")?));
        self.all("reading failed attempts", query, decode).await
    }
}

fn insert_statement(names: &TableNames, relay: &str, attempts: &[NewAttempt]) -> Statement {
    let rows = attempts.iter().map(|attempt| {
        table_sql!(
            names,
            "({id}, {event}, {number}, {now}, {relay}, {error})",
            id = Uuid::now_v7(),
            event = attempt.event_id,
            number = attempt.number,
            relay,
            error = attempt.error,
        )
    });
    statement!(
        names,
        "INSERT INTO hare_attempt (id, event_id, attempt, failed_at, relay, error)\nVALUES {rows}",
        rows = Fragment::joined(", ", rows),
    )
}

/// Builds the `DELETE` of the oldest expired attempts, across all events.
fn prune_statement(names: &TableNames) -> Statement {
    let template = match names.backend {
        DbBackend::MySql => {
            "DELETE FROM hare_attempt WHERE failed_at < {before} ORDER BY failed_at LIMIT {limit}"
        }
        _ => {
            "DELETE FROM hare_attempt WHERE id IN (\
             \n  SELECT id FROM hare_attempt WHERE failed_at < {before} ORDER BY failed_at LIMIT {limit})"
        }
    };
    statement!(
        names,
        template,
        before = names.before(RETENTION),
        limit = number(MAX_PRUNED_ROWS)
    )
}

/// Deletes the failed attempts of these events, on the caller's connection.
pub(crate) async fn remove(conn: Conn<'_>, event_ids: &[Uuid]) -> Result<(), DbErr> {
    for chunk in event_ids.chunks(MAX_CHUNK_ROWS) {
        conn.execute_raw(remove_statement(conn.backend(), chunk))
            .await?;
    }
    Ok(())
}

fn remove_statement(backend: DbBackend, event_ids: &[Uuid]) -> Statement {
    // Without a limit, `sql_safe_updates` rejects the scan that MySQL prefers for a small table.
    let template = match backend {
        DbBackend::MySql => {
            "DELETE FROM hare_attempt WHERE event_id IN ({events}) LIMIT 2147483647"
        }
        _ => "DELETE FROM hare_attempt WHERE event_id IN ({events})",
    };
    sql!(template, events = padded(event_ids)).into_statement(backend)
}

fn list_statement(backend: DbBackend, event_id: Uuid) -> Statement {
    sql!(
        "SELECT attempt, failed_at, relay, error FROM hare_attempt WHERE event_id = {event} ORDER BY failed_at, id",
        event = event_id,
    )
    .into_statement(backend)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let failed = NewAttempt {
            event_id: Uuid::nil(),
            number: 1,
            error: "no answer".to_owned(),
        };
        vec![
            insert_statement(names, "relay", &[failed.clone(), failed]),
            prune_statement(names),
            list_statement(names.backend, Uuid::nil()),
            remove_statement(names.backend, &[Uuid::nil()]),
        ]
    }

    reviewed_sql!(every_statement);
}
