//! Records successful deliveries, by marking their events as published or deleting them.
//!
//! Invariant: a sequence alone never identifies a delivered event. After a failover or a restore
//! the sequence may belong to a new event, which would be marked as published without having been
//! sent. A row must also carry the lease token of the claim that took the event, or the id of the
//! event. Tested in `tests/it/relay/failover.rs`.
//!
//! The token is tried first, because it is one value for the whole batch. A delivery whose lease
//! was lost is recorded by id, because the delivery happened even if another relay holds the event
//! now.
//!
//! Invariant: a delivery is never recorded before an earlier one of the same ordering key, so that
//! redeliveries stay in order. Callers pass the events in order, and the chunks are recorded in
//! that order.
//!
//! On PostgreSQL, the statements do not wait for the WAL flush. A server crash can then undo the
//! last of them, whose events are delivered again in order.

use std::collections::HashSet;

use sea_orm::{DbBackend, FromQueryResult, Statement};
use uuid::Uuid;

use super::conventions::dispatched;
use super::run::{Store, model};
use super::settle::{CLEAR_LEASE, delete_clause, unpublished};
use super::sql::{
    Fragment, MAX_CHUNK_ROWS, and_without_scan, in_sequences, is_range, max_list_len, padded, sql,
    statement, unindexed,
};
use super::table::TableNames;
use super::waiting::head_of_key;
use crate::error::Error;
use crate::event::OutboxEvent;

const DURING: &str = "recording deliveries";

/// The longest list of sequences that gets [`and_without_scan`]. For a longer list or a range, the
/// estimated cost could make PostgreSQL
/// [compile](https://www.postgresql.org/docs/current/jit-decision.html) the statement.
const MAX_GUARDED_ROWS: usize = 256;

/// Identifies an event across statements. The sequence locates the row, and the id verifies that
/// the row is still the same event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct EventRef {
    pub(crate) sequence: i64,
    pub(crate) id: Uuid,
}

impl EventRef {
    pub(crate) fn of(event: &impl OutboxEvent) -> Self {
        Self {
            sequence: event.sequence(),
            id: event.id(),
        }
    }
}

/// Selects the rows of a non-empty list of events, by sequence and one more column.
#[derive(Clone, Copy)]
pub(super) enum RowFilter<'a> {
    /// Matches the events that are still leased under this token.
    Leased(Uuid, &'a [EventRef]),
    /// Matches the events by id, whether or not they are leased.
    ById(&'a [EventRef]),
}

impl RowFilter<'_> {
    /// Returns the `WHERE` condition. `qualifier` is the table alias followed by a dot, or empty.
    pub(super) fn condition(self, backend: DbBackend, qualifier: &str) -> Fragment {
        let (Self::Leased(_, events) | Self::ById(events)) = self;
        let alias = Fragment::text(qualifier);
        let identity_matches = match self {
            Self::Leased(token, _) => sql!("{alias}lease_token = {token}", alias, token),
            Self::ById(_) => {
                let ids = Vec::from_iter(events.iter().map(|event| event.id));
                unindexed(
                    backend,
                    &sql!("{alias}id IN ({ids})", alias, ids = padded(&ids)),
                )
            }
        };
        let column = format!("{qualifier}sequence");
        let sequences = sequences(events);
        let without_scan = if is_range(&sequences) || sequences.len() > MAX_GUARDED_ROWS {
            Fragment::default()
        } else {
            and_without_scan(backend, &column)
        };
        sql!(
            "{sequence_matches} AND {identity_matches}{without_scan}",
            sequence_matches = in_sequences(backend, &column, &sequences),
            identity_matches,
            without_scan,
        )
    }
}

/// A row of [`current_statement`].
#[derive(FromQueryResult)]
struct CurrentRow {
    sequence: i64,
    id: Uuid,
    /// The sequence of the earliest event that still blocks the row's ordering key, which may be
    /// this row itself. `None` if there is no such event.
    first: Option<i64>,
}

impl Store {
    /// Marks the delivered events of the claim `token` as published.
    ///
    /// An event that is already published keeps its publication time. An event that was
    /// dead-lettered in the meantime stops being a dead letter.
    pub(crate) async fn publish(&self, token: Uuid, events: &[EventRef]) -> Result<(), Error> {
        self.record(token, events, publish_statement).await
    }

    /// Deletes the delivered events of the claim `token`. The caller must first raise the
    /// [horizon](super::horizon), the time up to which events may have been deleted, to cover these
    /// events.
    pub(crate) async fn remove(&self, token: Uuid, events: &[EventRef]) -> Result<(), Error> {
        self.record(token, events, remove_statement).await
    }

    /// Deletes each of `events` that is marked as published. The caller must first raise the
    /// horizon to cover these events.
    pub(crate) async fn remove_published(&self, events: &[EventRef]) -> Result<(), Error> {
        for chunk in events.chunks(MAX_CHUNK_ROWS) {
            self.execute(DURING, remove_published_statement(&self.names, chunk))
                .await?;
        }
        Ok(())
    }

    /// Runs the update or delete that `statement` builds on `events`, one chunk at a time.
    ///
    /// Each chunk is matched by the lease `token` first. That misses any event whose lease was
    /// lost. In that case, the chunk's [recordable](Self::recordable_events) events are matched
    /// again by id.
    async fn record(
        &self,
        token: Uuid,
        events: &[EventRef],
        statement: fn(&TableNames, RowFilter<'_>) -> Statement,
    ) -> Result<(), Error> {
        for chunk in events.chunks(max_list_len(self.backend())) {
            let leased = statement(&self.names, RowFilter::Leased(token, chunk));
            if self.execute(DURING, leased).await? == chunk.len() as u64 {
                continue;
            }
            for part in chunk.chunks(MAX_CHUNK_ROWS) {
                let recordable = self.recordable_events(part).await?;
                if !recordable.is_empty() {
                    let by_id = statement(&self.names, RowFilter::ById(&recordable));
                    self.execute(DURING, by_id).await?;
                }
            }
        }
        Ok(())
    }

    /// Returns the `events` whose delivery may be recorded, in sequence order.
    ///
    /// An event is left out if it no longer exists. It is also left out if its ordering key is
    /// blocked by an earlier event that is not in `events`.
    ///
    /// For example, a failover can make the published event 1 pending again while event 2 of the
    /// same key is in flight. Event 1 will be redelivered, so event 2 must stay unpublished and be
    /// redelivered after it. Otherwise the receiver would end up with the outdated state of event
    /// 1.
    async fn recordable_events(&self, events: &[EventRef]) -> Result<Vec<EventRef>, Error> {
        let statement = current_statement(&self.names, events);
        let mut rows = self
            .all(
                "identifying delivered events",
                statement,
                model::<CurrentRow>,
            )
            .await?;
        rows.sort_unstable_by_key(|row| row.sequence);
        let delivered: HashSet<i64> = rows.iter().map(|row| row.sequence).collect();
        rows.retain(|row| {
            row.first
                .is_none_or(|first| first > row.sequence || delivered.contains(&first))
        });
        Ok(rows
            .iter()
            .map(|row| EventRef {
                sequence: row.sequence,
                id: row.id,
            })
            .collect())
    }
}

fn sequences(events: &[EventRef]) -> Vec<i64> {
    events.iter().map(|event| event.sequence).collect()
}

fn publish_statement(names: &TableNames, rows: RowFilter<'_>) -> Statement {
    statement!(
        names,
        "UPDATE {table}{by_primary} SET published_at = {now}, claims = 0, dead_lettered_at = NULL, releases_key = {no}, {clear_lease}\
         \nWHERE {scope}{rows} AND {unpublished}{without_flush}",
        no = false,
        clear_lease = Fragment::text(CLEAR_LEASE),
        rows = rows.condition(names.backend, ""),
        unpublished = unpublished(names.backend),
    )
}

/// Builds the `DELETE` of delivered events. It keeps an event that has been published meanwhile,
/// because a subscription may need it.
fn remove_statement(names: &TableNames, rows: RowFilter<'_>) -> Statement {
    let (delete, qualifier) = delete_clause(names);
    statement!(
        names,
        "{delete} WHERE {scope}{rows} AND {unpublished}{without_flush}",
        delete,
        rows = rows.condition(names.backend, qualifier),
        unpublished = unpublished(names.backend),
    )
}

/// Builds the `DELETE` of published events. It keeps one that has been dispatched to subscriptions.
fn remove_published_statement(names: &TableNames, events: &[EventRef]) -> Statement {
    let (delete, qualifier) = delete_clause(names);
    statement!(
        names,
        "{delete} WHERE {scope}{rows} AND {published}",
        delete,
        rows = RowFilter::ById(events).condition(names.backend, qualifier),
        published = unindexed(names.backend, &dispatched::delivered_condition(qualifier)),
    )
}

/// Builds a query for a [`CurrentRow`] for each of `events` that still exists.
fn current_statement(names: &TableNames, events: &[EventRef]) -> Statement {
    statement!(
        names,
        "SELECT o.sequence, o.id, ({first}) AS first\
         \nFROM {table} AS o{by_primary} WHERE {o_scope}{rows}",
        first = head_of_key(names, "o.ordering_key"),
        rows = RowFilter::ById(events).condition(names.backend, "o."),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let events = [1, 2].map(|sequence| EventRef {
            sequence,
            id: Uuid::nil(),
        });
        let leased = RowFilter::Leased(Uuid::nil(), &events);
        let by_id = RowFilter::ById(&events);
        vec![
            publish_statement(names, leased),
            publish_statement(names, by_id),
            remove_statement(names, leased),
            remove_statement(names, by_id),
            remove_published_statement(names, &events),
            current_statement(names, &events),
        ]
    }

    reviewed_queue_sql!(every_statement);
}
