//! Finds schedule keys and their events, for operators and replays.

use std::collections::HashSet;

use sea_orm::{FromQueryResult, Statement};
use uuid::Uuid;

use super::cancel::Outcome;
use super::inspect::is_unclaimed_delivery;
use super::keys::is_key;
use super::transaction::{Attempt, Schedule};
use crate::connection::Conn;
use crate::error::Error;
use crate::store::queue::publish::EventRef;
use crate::store::run::{Store, model, sequence};
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, in_sequences, max_list_len, statement, table_sql};

const DURING: &str = "looking for scheduled events";

/// The event that a schedule key refers to.
#[derive(Debug, FromQueryResult)]
pub(crate) struct ScheduledEvent {
    pub(crate) id: Uuid,
    /// `None` if the event has been deleted.
    pub(crate) topic: Option<String>,
}

impl Store {
    /// Returns the event of `key`. Takes no locks.
    pub(crate) async fn scheduled_event(&self, key: &str) -> Result<Option<ScheduledEvent>, Error> {
        self.optional(DURING, event_statement(&self.names, key), model)
            .await
    }

    /// Cancels the event of `key` in a transaction of its own. The result is `NotFound` if the key
    /// no longer refers to the event `id`.
    pub(crate) async fn cancel_scheduled(&self, key: &str, id: Uuid) -> Result<Outcome, Error> {
        let run = |attempt| {
            let (names, key) = (self.names.clone(), key.to_owned());
            self.in_transaction("cancelling a scheduled event", move |transaction| {
                Box::pin(async move {
                    let mut schedule =
                        Schedule::new(Conn::from_write_transaction(transaction), &names, attempt);
                    schedule.cancel_event(&key, id).await
                })
            })
        };
        Attempt::repeat(run).await
    }

    /// Like [`cancel_scheduled`](Self::cancel_scheduled), for an event whose key is unknown.
    pub(crate) async fn cancel_any(&self, event: EventRef) -> Result<(), Error> {
        let run = |attempt| {
            let names = self.names.clone();
            self.in_transaction("cancelling a scheduled event", move |transaction| {
                Box::pin(async move {
                    let conn = Conn::from_write_transaction(transaction);
                    Schedule::new(conn, &names, attempt).cancel_any(event).await
                })
            })
        };
        Attempt::repeat(run).await
    }

    /// Returns the schedule key that refers to `event`.
    #[cfg(feature = "dashboard")]
    pub(crate) async fn schedule_key_of(&self, event: EventRef) -> Result<Option<String>, Error> {
        let statement = key_statement(&self.names, event);
        self.optional(DURING, statement, |row| row.try_get("", "schedule_key"))
            .await
    }

    /// Returns those of the dispatched events `sequences` that a cancellation can still delete, or
    /// has deleted since the caller read them.
    pub(crate) async fn cancellable(&self, sequences: &[i64]) -> Result<HashSet<i64>, Error> {
        let mut cancellable = HashSet::from_iter(sequences.iter().copied());
        for chunk in sequences.chunks(max_list_len(self.backend())) {
            let statement = uncancellable_statement(&self.names, chunk);
            for sequence in self.all(DURING, statement, sequence).await? {
                cancellable.remove(&sequence);
            }
        }
        Ok(cancellable)
    }
}

/// Returns a subquery for the topic of the event that the key `k` refers to.
pub(super) fn topic_of_event(names: &TableNames) -> Fragment {
    table_sql!(
        names,
        "(SELECT o.topic FROM {outbox_table} AS o{by_primary} WHERE o.sequence = k.sequence AND o.id = k.event_id)",
    )
}

fn event_statement(names: &TableNames, key: &str) -> Statement {
    statement!(
        names,
        "SELECT k.event_id AS id, {topic} AS topic\nFROM {schedule_table} AS k WHERE {is_key}",
        topic = topic_of_event(names),
        is_key = is_key(names, key),
    )
}

#[cfg(any(test, feature = "dashboard"))]
fn key_statement(names: &TableNames, event: EventRef) -> Statement {
    statement!(
        names,
        "SELECT schedule_key FROM {schedule_table}\
         \nWHERE outbox = {outbox_key} AND sequence = {sequence} AND event_id = {id}",
        sequence = event.sequence,
        id = event.id,
    )
}

/// Builds the query for the existing events that lack a key or rows in `hare_delivery`, or have a
/// claimed row.
fn uncancellable_statement(names: &TableNames, sequences: &[i64]) -> Statement {
    statement!(
        names,
        "SELECT o.sequence FROM {outbox_table} AS o{by_primary} WHERE {is_listed} AND (\
         \n  (SELECT 1 FROM {schedule_table} AS k\
         \n    WHERE k.outbox = {outbox_key} AND k.sequence = o.sequence AND k.event_id = o.id) IS NULL\
         \n  OR (SELECT COALESCE(MIN(CASE WHEN {is_unclaimed} THEN 1 ELSE 0 END), 0)\
         \n    FROM {delivery_table} AS d WHERE d.sequence = o.sequence AND d.id = o.id) = 0)",
        is_listed = in_sequences(names.backend, "o.sequence", sequences),
        is_unclaimed = is_unclaimed_delivery(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const EVENT: EventRef = EventRef {
        sequence: 7,
        id: Uuid::nil(),
    };

    reviewed_sql!(|names| vec![
        event_statement(names, "a"),
        key_statement(names, EVENT),
        uncancellable_statement(names, &[1, 3]),
    ]);
}
