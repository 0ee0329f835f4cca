//! The queries from which a relay sets its [floors](crate::store::sql::floor). They take no locks,
//! and are not for SQLite, whose indexes keep no entries for old snapshots.

use std::collections::BTreeSet;

use sea_orm::{DbBackend, DbErr, FromQueryResult, Statement};
use uuid::Uuid;

use crate::error::Error;
use crate::store::feed::Visibility;
use crate::store::queue::waiting::DueRange;
use crate::store::run::{Store, model, sequence};
use crate::store::sql::floor::{Floor, MAX_STRAGGLERS};
use crate::store::sql::table::TableNames;
use crate::store::sql::{
    Fragment, in_sequences, inline_number, number, statement, table_sql, unindexed,
};

const DURING: &str = "finding the front of the queue";

/// The number of newest events among which [`Store::newest_events`] looks for a published one.
const NEWEST_EVENTS: usize = 32;

/// An event's identity and state. Once it is published, only a deletion, a restore or a switch back
/// changes them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, FromQueryResult)]
pub(crate) struct EventState {
    pub(crate) sequence: i64,
    id: Uuid,
    pub(crate) is_published: bool,
}

impl Store {
    /// Runs a query that reads nothing, as a baseline for the duration of others.
    pub(crate) async fn round_trip(&self) -> Result<(), Error> {
        self.bounded()
            .rows(DURING, statement!(self.names, "SELECT 1"))
            .await
            .map(drop)
    }

    /// Returns the first pending events without a due time, regardless of the floor. The limit
    /// exceeds that of the stragglers, so the result shows whether the floor hides an event.
    pub(crate) async fn first_pending(&self) -> Result<Vec<i64>, Error> {
        let statement = pending_statement(&self.names, MAX_STRAGGLERS + 1);
        self.bounded().all(DURING, statement, sequence).await
    }

    /// Gives the queue a floor that skips nothing yet, unless it has one.
    pub(crate) fn add_floor(&self) {
        if self.floors().get(self.queue_id()).is_none() {
            self.floors().insert(self.queue_id(), Floor::new(0));
        }
    }

    /// Raises the queue's floor, if it has one, to `limit` at most. All rows below `limit` must
    /// exist. On MariaDB and MySQL they may be uncommitted.
    pub(crate) async fn raise_floor(&self, limit: i64) -> Result<(), Error> {
        let Some(floor) = self.floors().begin_scan(self.queue_id()) else {
            return Ok(());
        };
        let from = floor.from;
        let names = self.names.with_floor(floor);
        let mut pending = BTreeSet::new();
        if !names.stragglers().is_empty() {
            pending = self.possibly_pending(stragglers_statement(&names)).await?;
        }
        if from < limit {
            let statement = pending_statement(&names, MAX_STRAGGLERS + 1 - pending.len());
            pending.extend(self.possibly_pending(statement).await?);
        }
        self.floors()
            .raise(self.queue_id(), &pending, limit.max(from));
        Ok(())
    }

    /// Runs a query for sequences. On InnoDB, the result includes both uncommitted events and
    /// events whose publication can still be rolled back.
    async fn possibly_pending(&self, statement: Statement) -> Result<BTreeSet<i64>, Error> {
        let read = |visibility| self.visible_rows(DURING, statement.clone(), visibility);
        let mut rows = read(Visibility::Committed).await?;
        if self.backend() == DbBackend::MySql {
            rows.extend(read(Visibility::Uncommitted).await?);
        }
        let sequences: Result<_, DbErr> = rows.iter().map(sequence).collect();
        sequences.map_err(|error| Error::database(DURING, error))
    }

    /// Returns the last few events of the outbox from the sequence `first` to `last`, newest first.
    pub(crate) async fn newest_events(
        &self,
        first: i64,
        last: i64,
    ) -> Result<Vec<EventState>, Error> {
        self.all(DURING, newest_statement(&self.names, first, last), model)
            .await
    }
}

fn pending_statement(names: &TableNames, limit: usize) -> Statement {
    statement!(
        names,
        "SELECT o.sequence FROM {table} AS o{in_queue_order}\
         \nWHERE {o_scope}o.published_at IS NULL AND o.dead_lettered_at IS NULL AND {is_immediate}\
         \nORDER BY {order} LIMIT {limit}",
        is_immediate = DueRange::Immediate.condition(names),
        order = DueRange::Immediate.order(names.backend),
        limit = number(limit),
    )
}

/// Builds the query for the stragglers that are still pending without a due time.
fn stragglers_statement(names: &TableNames) -> Statement {
    let is_pending = Fragment::text(
        "o.published_at IS NULL AND o.dead_lettered_at IS NULL AND o.next_attempt_at IS NULL",
    );
    statement!(
        names,
        "SELECT o.sequence FROM {table} AS o{by_primary}\
         \nWHERE {o_scope}{is_listed} AND {is_pending}{without_scan}",
        is_listed = in_sequences(names.backend, "o.sequence", names.stragglers()),
        is_pending = unindexed(names.backend, &is_pending),
    )
}

fn newest_statement(names: &TableNames, first: i64, last: i64) -> Statement {
    let hint = match names.backend {
        // With outdated statistics, PostgreSQL would otherwise sort the whole range.
        DbBackend::Postgres => table_sql!(names, "{in_queue_order}"),
        _ => table_sql!(names, "{by_primary}"),
    };
    statement!(
        names,
        "SELECT o.sequence, o.id, o.published_at IS NOT NULL AS is_published\
         \nFROM {outbox_table} AS o{hint} WHERE o.sequence BETWEEN {first} AND {last}\
         \nORDER BY o.sequence DESC LIMIT {limit}",
        hint,
        first,
        last,
        limit = inline_number(NEWEST_EVENTS),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_queue_sql!(|names| {
        let names = &names.with_floor(Floor::example());
        vec![
            pending_statement(names, 9),
            stragglers_statement(names),
            newest_statement(names, 1, 9),
        ]
    });
}
