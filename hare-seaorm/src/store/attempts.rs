//! The attempts to deliver an event that failed, in the table `hare_attempt`: for people who look for the reason. Nothing else reads them, and an
//! outbox works without the table.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement};
use uuid::Uuid;

use super::clock::Clock;
use super::run::Store;
use super::sql::{CHUNK, Fragment, number, padded, sql};
use crate::connection::Conn;
use crate::error::{Error, is_denied};

/// How long they are kept.
const KEPT: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// The most old ones that one statement deletes: more than are added at once.
const FORGOTTEN: u64 = 2 * CHUNK as u64;

/// One that has just failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NewAttempt {
    pub(crate) event_id: Uuid,
    /// How often the event has failed, this time included.
    pub(crate) number: i32,
    pub(crate) error: String,
}

/// An attempt to deliver an event that failed. From [`ShownEvent::failed_attempts`](crate::admin::ShownEvent::failed_attempts).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct FailedAttempt {
    /// How often the event had failed then, this time included. It begins anew when somebody has the event tried again that was given up.
    pub number: i32,
    /// When.
    pub failed_at: DateTimeUtc,
    /// The relay's name.
    pub relay: String,
    /// What the delivery said.
    pub error: String,
}

impl Store {
    /// Whether there is a table for them. On PostgreSQL: one on which this role has the `right`.
    pub(crate) async fn has_table_of_attempts(&self, right: &'static str) -> Result<bool, Error> {
        self.exists(
            "looking for the table of failed attempts",
            table_statement(self.backend(), right),
        )
        .await
    }

    /// Adds what has just failed, and deletes as many old ones.
    pub(crate) async fn add_attempts(&self, relay: &str, attempts: &[NewAttempt]) -> Result<(), Error> {
        const DURING: &str = "keeping failed attempts";
        let (backend, clock) = (self.backend(), &self.clock);
        for chunk in attempts.chunks(CHUNK) {
            self.execute(DURING, add_statement(backend, clock, relay, chunk))
                .await?;
            self.execute(DURING, forget_statement(backend, clock)).await?;
        }
        Ok(())
    }

    /// Those of an event, the first one first; none where they may not be read.
    pub(crate) async fn failed_attempts(&self, event_id: Uuid) -> Result<Vec<FailedAttempt>, Error> {
        if !self.has_table_of_attempts("SELECT").await? {
            return Ok(Vec::new());
        }
        let read = |row: &QueryResult| {
            Ok(FailedAttempt {
                number: row.try_get("", "attempt")?,
                failed_at: row.try_get("", "failed_at")?,
                relay: row.try_get("", "relay")?,
                error: row.try_get("", "error")?,
            })
        };
        let statement = of_statement(self.backend(), event_id);
        match self.all("reading failed attempts", statement, read).await {
            // MySQL lists a table to whoever has any right on it.
            Err(Error::Database { source, .. }) if is_denied(&source) => Ok(Vec::new()),
            attempts => attempts,
        }
    }
}

fn table_statement(backend: DbBackend, right: &'static str) -> Statement {
    let template = match backend {
        DbBackend::Postgres => {
            "SELECT 1 AS one WHERE has_table_privilege(to_regclass('hare_attempt'), {right})"
        }
        DbBackend::MySql => {
            "SELECT 1 AS one FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name = 'hare_attempt'"
        }
        _ => "SELECT 1 AS one FROM sqlite_master WHERE type = 'table' AND name = 'hare_attempt'",
    };
    sql!(template, right = Fragment::value(right)).into_statement(backend)
}

fn add_statement(backend: DbBackend, clock: &Clock, relay: &str, attempts: &[NewAttempt]) -> Statement {
    let rows = attempts.iter().map(|attempt| {
        sql!(
            "({id}, {event}, {number}, {now}, {relay}, {error})",
            id = Fragment::value(Uuid::now_v7()),
            event = Fragment::value(attempt.event_id),
            number = Fragment::value(attempt.number),
            now = clock.now(backend),
            relay = Fragment::value(relay),
            error = Fragment::value(attempt.error.as_str()),
        )
    });
    sql!(
        "INSERT INTO hare_attempt (id, event_id, attempt, failed_at, relay, error)\nVALUES {rows}",
        rows = Fragment::joined(", ", rows),
    )
    .into_statement(backend)
}

fn forget_statement(backend: DbBackend, clock: &Clock) -> Statement {
    let template = match backend {
        DbBackend::MySql => {
            "DELETE FROM hare_attempt WHERE failed_at < {before} ORDER BY failed_at LIMIT {limit}"
        }
        _ => {
            "DELETE FROM hare_attempt WHERE id IN (\
             \n  SELECT id FROM hare_attempt WHERE failed_at < {before} ORDER BY failed_at LIMIT {limit})"
        }
    };
    sql!(
        template,
        before = clock.before(backend, KEPT),
        limit = number(FORGOTTEN)
    )
    .into_statement(backend)
}

/// Deletes those of these events.
pub(crate) async fn remove(conn: Conn<'_>, event_ids: &[Uuid]) -> Result<(), DbErr> {
    let table = table_statement(conn.backend(), "DELETE");
    if event_ids.is_empty() || conn.query_one_raw(table).await?.is_none() {
        return Ok(());
    }
    for chunk in event_ids.chunks(CHUNK) {
        conn.execute_raw(remove_statement(conn.backend(), chunk)).await?;
    }
    Ok(())
}

fn remove_statement(backend: DbBackend, event_ids: &[Uuid]) -> Statement {
    sql!(
        "DELETE FROM hare_attempt WHERE event_id IN ({events})",
        events = padded(event_ids)
    )
    .into_statement(backend)
}

fn of_statement(backend: DbBackend, event_id: Uuid) -> Statement {
    sql!(
        "SELECT attempt, failed_at, relay, error FROM hare_attempt WHERE event_id = {event} ORDER BY failed_at, id",
        event = Fragment::value(event_id),
    )
    .into_statement(backend)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(backend: DbBackend) -> String {
        let clock = Clock::default();
        let failed = NewAttempt {
            event_id: Uuid::nil(),
            number: 1,
            error: "no answer".to_owned(),
        };
        let statements = [
            table_statement(backend, "INSERT"),
            add_statement(backend, &clock, "relay", &[failed.clone(), failed]),
            forget_statement(backend, &clock),
            of_statement(backend, Uuid::nil()),
            remove_statement(backend, &[Uuid::nil()]),
        ];
        statements.map(|statement| statement.sql).join("\n\n")
    }

    reviewed_sql!(every_statement);
}
