//! Finds the published events that a subscription has missed, and adds them to its queue.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement};

use super::records::conflict;
use super::registry::new_revision;
use super::retained;
use super::retention::{is_dispatched_and_due_after, is_scheduled, offered_at};
use super::rows::{Purpose, batch_size, insert_statement, lock_first_events};
use crate::error::Error;
use crate::event::subscription::StoredSubscription;
use crate::store::queue::settle::delete_clause;
use crate::store::run::{Store, all, sequence, with_label};
use crate::store::sql::conventions::expired;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, in_sequences, inline_number, statement, table_sql, unindexed};

const DURING: &str = "catching up a subscription";

/// The values of `state` in [`page_statement`] for an undelivered row.
const HOLDS_KEY: i32 = 1;
const RELEASED_KEY: i32 = 2;

/// A published event of a subscription's topics.
#[derive(Debug)]
pub(crate) struct PastEvent {
    pub(crate) sequence: i64,
    pub(crate) topic: String,
    pub(crate) ordering_key: Option<String>,
    pub(crate) created_at: DateTimeUtc,
    /// When it was dispatched, or its due time if that is later.
    pub(crate) offered_at: DateTimeUtc,
    pub(crate) state: PastState,
    pub(crate) is_erased: bool,
}

/// The state of a [`PastEvent`] in the subscription.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PastState {
    /// It is not in the queue, and is within its retention or not due yet.
    Missed,
    /// It is not in the queue, and has expired.
    Expired,
    Delivered,
    /// It is pending, or a dead letter that blocks its key.
    HoldsKey,
    /// It is a dead letter that does not block its key.
    ReleasedKey,
}

impl Store {
    /// Gives the subscription a new revision, and stores that in `stored`.
    ///
    /// # Errors
    /// Returns [`Error::Retryable`] if the subscription has changed since `stored` was read.
    pub(crate) async fn change_revision(
        &self,
        stored: &mut StoredSubscription,
    ) -> Result<(), Error> {
        let revision = new_revision();
        let statement = guard_statement(&self.names, stored.id, stored.revision, revision);
        if self.execute(DURING, statement).await? == 0 {
            return Err(conflict(DURING));
        }
        stored.revision = revision;
        Ok(())
    }

    /// Reads a page of the outbox below the sequence `before`, and lowers `before` to its end.
    /// Returns its past events, newest first, or `None` at the start of the outbox.
    pub(crate) async fn past_events(
        &self,
        stored: &StoredSubscription,
        before: &mut i64,
    ) -> Result<Option<Vec<PastEvent>>, Error> {
        let statement = page_statement(&self.names, stored.id, *before);
        let rows = self.on_primary().rows(DURING, statement).await?;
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

    /// Makes the events of one page pending in the subscription, in one transaction. Returns false
    /// and adds none if one of them is locked, or has been erased or deleted since it was read.
    ///
    /// It also [changes the revision](Self::change_revision), so the next step fails if a failover
    /// has lost this one.
    ///
    /// # Errors
    /// Returns [`Error::Retryable`] if the subscription has changed since `stored` was read.
    pub(crate) async fn queue_past_events(
        &self,
        stored: &mut StoredSubscription,
        mut sequences: Vec<i64>,
        idle_timeout: Duration,
    ) -> Result<bool, Error> {
        if sequences.is_empty() {
            return Ok(true);
        }
        sequences.sort_unstable();
        let names = self.for_subscription(stored.reference()).names;
        let (id, revision) = (stored.id, new_revision());
        let guard = guard_statement(&names, id, stored.revision, revision);
        let is_queued = self.in_timed_transaction(DURING, idle_timeout, move |db| {
            Box::pin(write(db, names, id, guard, sequences, idle_timeout))
        });
        let is_queued = is_queued.await?.ok_or_else(|| conflict(DURING))?;
        stored.revision = revision;
        Ok(is_queued)
    }
}

/// Runs the steps of [`Store::queue_past_events`]. Returns `None` if the subscription has changed.
async fn write(
    db: &impl ConnectionTrait,
    names: TableNames,
    id: i64,
    guard: Statement,
    mut sequences: Vec<i64>,
    idle_timeout: Duration,
) -> Result<Option<bool>, DbErr> {
    let execute = |statement| db.execute_raw(with_label(DURING, statement));
    let wanted = sequences.len();
    // The locks exclude cleanups and erasures. On SQLite, the guard's write lock does.
    if names.backend != DbBackend::Sqlite {
        lock_first_events(db, &names, &mut sequences, idle_timeout).await?;
    }
    if execute(guard).await?.rows_affected() == 0 {
        return Ok(None);
    }
    let query = retained::events_statement(&names, &sequences, &Fragment::text("TRUE"));
    let events = all(db, with_label(DURING, query), retained::decode).await?;
    if events.len() < wanted || events.iter().any(|&(_, is_erased)| is_erased) {
        return Ok(Some(false));
    }
    let rows = Vec::from_iter(sequences.iter().map(|&sequence| (id, sequence)));
    execute(delivered_statement(&names, &sequences)).await?;
    execute(insert_statement(&names, &rows, Purpose::Retained)).await?;
    Ok(Some(true))
}

fn decode(row: &QueryResult, stored: &StoredSubscription) -> Result<Option<PastEvent>, DbErr> {
    let (event, is_erased) = retained::decode(row)?;
    let state: Option<i32> = row.try_get("", "state")?;
    if !row.try_get::<bool>("", "is_published")?
        || !event.is_addressed_to(stored.id)
        || (state.is_none() && !stored.matches(&event.topic))
    {
        return Ok(None);
    }
    let is_missed_reminder = stored.missed_since.is_some() && row.try_get("", "is_scheduled")?;
    Ok(Some(PastEvent {
        sequence: event.sequence,
        topic: event.topic,
        ordering_key: row.try_get("", "ordering_key")?,
        created_at: row.try_get("", "created_at")?,
        offered_at: row.try_get("", "offered_at")?,
        state: match state {
            None if row.try_get("", "is_unexpired")? || is_missed_reminder => PastState::Missed,
            None => PastState::Expired,
            Some(HOLDS_KEY) => PastState::HoldsKey,
            Some(RELEASED_KEY) => PastState::ReleasedKey,
            Some(_) => PastState::Delivered,
        },
        is_erased,
    }))
}

/// Builds the query for a page. `state` is null if the subscription has no row for an event.
fn page_statement(names: &TableNames, id: i64, before: i64) -> Statement {
    statement!(
        names,
        "SELECT {columns},\
         \n  o.ordering_key, o.created_at, o.published_at IS NOT NULL AS is_published,\
         \n  {offered_at} AS offered_at, {is_scheduled} AS is_scheduled,\
         \n  ({is_unexpired} OR {is_due_later}) IS TRUE AS is_unexpired,\
         \n  (SELECT CASE WHEN d.published_at IS NOT NULL THEN 0\
         \n      WHEN d.dead_lettered_at IS NOT NULL AND d.releases_key THEN {released} ELSE {holds} END\
         \n    FROM {delivery_table} AS d{by_primary}\
         \n    WHERE d.sequence = o.sequence AND d.subscription_id = {id} AND d.id = o.id) AS state\
         \nFROM {outbox_table} AS o{by_primary} WHERE o.sequence < {before} ORDER BY o.sequence DESC LIMIT {limit}",
        columns = retained::columns(names.backend),
        offered_at = offered_at(names),
        is_scheduled = is_scheduled(names),
        is_unexpired = expired::unexpired_condition(),
        is_due_later = is_dispatched_and_due_after(names, &table_sql!(names, "{now}")),
        released = Fragment::text(RELEASED_KEY.to_string()),
        holds = Fragment::text(HOLDS_KEY.to_string()),
        id,
        before,
        limit = inline_number(batch_size(names)),
    )
}

/// Builds an `UPDATE` that locks the subscription and gives it the revision `new`, if it still has
/// `revision`.
pub(super) fn guard_statement(names: &TableNames, id: i64, revision: i64, new: i64) -> Statement {
    statement!(
        names,
        "UPDATE {subscription_table} SET revision = {new} WHERE id = {id} AND revision = {revision}",
        new,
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
            guard_statement(names, 1, 2, 3),
            delivered_statement(&queue, &[1, 3]),
        ]
    });
}
