//! Finds the published events that a subscription has missed, and adds them to its queue.

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbErr, QueryResult, Statement};

use super::records::conflict;
use super::retained;
use super::rows::{Purpose, batch_size, insert_statement};
use crate::error::Error;
use crate::event::subscription::StoredSubscription;
use crate::store::conventions::expired;
use crate::store::run::{Store, sequence};
use crate::store::settle::delete_clause;
use crate::store::sql::{Fragment, in_sequences, inline_number, statement, unindexed};
use crate::store::table::TableNames;

const DURING: &str = "catching up a subscription";

/// A published event of a subscription's topics that is not waiting in its queue.
#[derive(Debug)]
pub(crate) struct PastEvent {
    pub(crate) sequence: i64,
    pub(crate) topic: String,
    pub(crate) ordering_key: Option<String>,
    pub(crate) created_at: DateTimeUtc,
    /// Whether it is within its retention, and the subscription has not received it.
    pub(crate) is_missed: bool,
    pub(crate) is_erased: bool,
}

impl Store {
    /// Reads a page of the outbox below the sequence `before`, and lowers `before` to its end.
    /// Returns its past events, newest first, or `None` at the start of the outbox.
    pub(crate) async fn past_events(
        &self,
        stored: &StoredSubscription,
        before: &mut i64,
    ) -> Result<Option<Vec<PastEvent>>, Error> {
        let statement = page_statement(&self.names, stored.id, *before);
        let rows = self.rows(DURING, statement).await?;
        let rows: Result<Vec<_>, DbErr> = rows
            .iter()
            .map(|row| Ok((sequence(row)?, decode(row, stored)?)))
            .collect();
        let rows = rows.map_err(|error| Error::database(DURING, error))?;
        let Some(&(end, _)) = rows.last() else {
            return Ok(None);
        };
        *before = end;
        Ok(Some(rows.into_iter().filter_map(|row| row.1).collect()))
    }

    /// Makes the events of one page pending in the subscription, in one transaction.
    ///
    /// # Errors
    /// Returns [`Error::Retryable`] if the subscription has changed since `stored` was read.
    pub(crate) async fn queue_past_events(
        &self,
        stored: &StoredSubscription,
        mut sequences: Vec<i64>,
    ) -> Result<(), Error> {
        if sequences.is_empty() {
            return Ok(());
        }
        sequences.sort_unstable();
        let rows = Vec::from_iter(sequences.iter().map(|&sequence| (stored.id, sequence)));
        let queue = self.for_subscription(stored.reference());
        let guard = guard_statement(&self.names, stored.id, stored.revision);
        let delete = delivered_statement(&queue.names, &sequences);
        let insert = insert_statement(&self.names, &rows, Purpose::Retained);
        // The guard also comes last, because a cleanup can leave nothing to insert.
        let statements = vec![guard.clone(), delete, insert, guard];
        match self.execute_guarded(DURING, statements).await? {
            0 => Err(conflict(DURING)),
            _ => Ok(()),
        }
    }
}

fn decode(row: &QueryResult, stored: &StoredSubscription) -> Result<Option<PastEvent>, DbErr> {
    let (event, is_erased) = retained::decode(row)?;
    let is_delivered: Option<bool> = row.try_get("", "is_delivered")?;
    if !row.try_get::<bool>("", "is_published")?
        || is_delivered == Some(false)
        || !event.is_addressed_to(stored.id)
        || (is_delivered.is_none() && !stored.matches(&event.topic))
    {
        return Ok(None);
    }
    Ok(Some(PastEvent {
        sequence: event.sequence,
        topic: event.topic,
        ordering_key: row.try_get("", "ordering_key")?,
        created_at: row.try_get("", "created_at")?,
        is_missed: is_delivered.is_none() && row.try_get("", "is_unexpired")?,
        is_erased,
    }))
}

/// Builds the query for a page. `is_delivered` is null if the subscription has no row for an event.
fn page_statement(names: &TableNames, id: i64, before: i64) -> Statement {
    statement!(
        names,
        "SELECT {columns},\
         \n  o.ordering_key, o.created_at, o.published_at IS NOT NULL AS is_published, {is_unexpired} AS is_unexpired,\
         \n  (SELECT d.published_at IS NOT NULL FROM {delivery_table} AS d{by_primary}\
         \n    WHERE d.sequence = o.sequence AND d.subscription_id = {id} AND d.id = o.id) AS is_delivered\
         \nFROM {outbox_table} AS o{by_primary} WHERE o.sequence < {before} ORDER BY o.sequence DESC LIMIT {limit}",
        columns = retained::columns(names.backend),
        is_unexpired = expired::unexpired_condition(),
        id,
        before,
        limit = inline_number(batch_size(names)),
    )
}

/// Builds an `UPDATE` that locks the subscription, if it still has `revision`.
fn guard_statement(names: &TableNames, id: i64, revision: i64) -> Statement {
    statement!(
        names,
        "UPDATE {subscription_table} SET revision = revision WHERE id = {id} AND revision = {revision}",
        id,
        revision,
    )
}

/// Builds the `DELETE` of a subscription's delivered rows.
fn delivered_statement(names: &TableNames, sequences: &[i64]) -> Statement {
    let (delete, prefix) = delete_clause(names);
    statement!(
        names,
        "{delete} WHERE {scope}{is_listed} AND {is_delivered}",
        delete,
        is_listed = in_sequences(names.backend, &format!("{prefix}sequence"), sequences),
        is_delivered = unindexed(names.backend, &Fragment::text("published_at IS NOT NULL")),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::subscription::SubscriptionRef;

    reviewed_sql!(|names| {
        let mut queue = names.clone();
        queue.subscription = Some(SubscriptionRef {
            id: 1,
            name: "mail".into(),
        });
        vec![
            page_statement(names, 1, 9),
            guard_statement(names, 1, 2),
            delivered_statement(&queue, &[1, 3]),
        ]
    });
}
