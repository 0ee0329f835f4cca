//! Makes a delivered event pending again in one subscription.

use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};

use super::retained::{decode, events_statement, write_lock_statement};
use super::rows::lock_first_events;
use crate::error::Error;
use crate::event::OutboxEvent;
use crate::store::queue::publish::{EventRef, RowFilter};
use crate::store::run::idle::DEFAULT_IDLE_TIMEOUT;
use crate::store::run::{Store, all, with_label};
use crate::store::sql::conventions::expired;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, statement, unindexed};

const DURING: &str = "resending an event";

/// The result of [`OutboxAdmin::resend`](crate::admin::OutboxAdmin::resend).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
#[must_use = "the event may not have been queued"]
pub enum Resend {
    /// A relay will send the event again.
    Queued,
    /// A relay will send the event again, although its ordering key has later events, or had some
    /// that are deleted. A receiver that has those may end on an older state.
    QueuedOutOfOrder,
    /// The subscription has no such event. It may have been deleted.
    NotFound,
    /// The event is still pending, or is a dead letter.
    NotDelivered,
    /// The event has been [erased](crate::history::erase).
    Erased,
}

impl Store {
    /// Returns whether the subscription may have received later events of the key of `event`.
    pub(crate) async fn has_later_events(&self, event: &impl OutboxEvent) -> Result<bool, Error> {
        let Some(key) = event.ordering_key() else {
            return Ok(false);
        };
        let query = later_statement(&self.names, event.sequence(), key);
        self.exists(DURING, query).await
    }

    /// Makes `event` pending in this store's subscription.
    pub(crate) async fn resend(&self, event: EventRef) -> Result<Resend, Error> {
        let names = self.names.clone();
        let timeout = DEFAULT_IDLE_TIMEOUT;
        self.in_timed_transaction(DURING, timeout, move |db| Box::pin(write(db, names, event)))
            .await
    }
}

async fn write(
    db: &impl ConnectionTrait,
    names: TableNames,
    event: EventRef,
) -> Result<Resend, DbErr> {
    let execute = |statement| db.execute_raw(with_label(DURING, statement));
    let mut sequences = vec![event.sequence];
    // The lock excludes cleanups and erasures.
    if names.backend == DbBackend::Sqlite {
        execute(write_lock_statement(&names, 0)).await?;
    } else {
        lock_first_events(db, &names, &mut sequences, DEFAULT_IDLE_TIMEOUT).await?;
    }
    let query = events_statement(&names, &sequences, &Fragment::text("TRUE"));
    let found = all(db, with_label(DURING, query), decode).await?.pop();
    let reset = reset_statement(&names, &[event]);
    Ok(match found {
        None => Resend::NotFound,
        Some((_, true)) => Resend::Erased,
        Some(_) if execute(reset).await?.rows_affected() == 0 => Resend::NotDelivered,
        Some(_) => Resend::Queued,
    })
}

/// Builds a query that returns a row if the queue has a later event of the key, or if the event has
/// expired, in which case those may have been deleted.
fn later_statement(names: &TableNames, sequence: i64, key: &str) -> Statement {
    statement!(
        names,
        "SELECT 1 AS one FROM {outbox_table} AS o WHERE o.sequence = {sequence} AND (NOT ({is_unexpired})\
         \n  OR EXISTS (SELECT 1 FROM {table} AS e WHERE {e_scope}e.ordering_key = {key} AND e.sequence > {sequence}))",
        sequence,
        is_unexpired = expired::unexpired_condition(),
        key,
    )
}

/// Builds the `UPDATE` that makes a delivered row pending. As for a retry, the due time makes every
/// claim find it. The claim that it counts keeps a cancellation from taking it for unsent.
pub(super) fn reset_statement(names: &TableNames, events: &[EventRef]) -> Statement {
    statement!(
        names,
        "UPDATE {table}{by_primary} SET published_at = NULL, attempts = 0, last_error = NULL, claims = 1, next_attempt_at = {now}\
         \nWHERE {scope}{is_listed} AND {is_delivered}",
        is_listed = RowFilter::ById(events).condition(names.backend, ""),
        is_delivered = unindexed(names.backend, &Fragment::text("published_at IS NOT NULL")),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_queue_sql!(|names| {
        let event = EventRef {
            sequence: 1,
            id: uuid::Uuid::nil(),
        };
        vec![
            later_statement(names, 1, "key"),
            reset_statement(names, &[event]),
        ]
    });
}
