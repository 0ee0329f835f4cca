//! Copies the events that an outbox retains to a new or restored subscription, a page at a time.
//!
//! Invariant: the saved position never passes a page whose rows were not stored, even if a failover
//! loses commits. The position changes together with the rows, and only from its previous value.
//! The start ends only at the position where the copy ended. Tested in
//! `tests/subscriptions/start.rs`.
//!
//! Invariant: no erased event is copied, even if it is erased after its page was read. Tested in
//! `tests/history/erasure_races.rs`.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement};
use uuid::Uuid;

use super::registry::try_lock;
use super::retention::is_dispatched_and_due_after;
use super::rows::{
    Candidate, Purpose, batch_size, candidate_columns, insert_statement, lock_first_events,
};
use super::start::{advance_statement, position_conflict};
use crate::error::Error;
use crate::event::subscription::StoredSubscription;
use crate::event::topics::TopicPattern;
use crate::json::JsonText;
use crate::store::run::{Store, all, with_label};
use crate::store::sql::clock::time_value;
use crate::store::sql::conventions::erased::{is_erased, may_be_erased};
use crate::store::sql::conventions::{dispatched, expired};
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, in_sequences, inline_number, sql, statement, unindexed};

const DURING: &str = Purpose::Retained.during();

/// The wait before a copy tries a locked subscription again.
pub(super) const LOCK_DELAY: Duration = Duration::from_millis(50);

/// The rows that one transaction adds.
pub(super) struct Page {
    pub(super) subscription_id: i64,
    pub(super) sequences: Vec<i64>,
    /// The condition that an event `o` must still match once it is locked.
    pub(super) condition: Fragment,
    /// The last sequence that the page covers.
    pub(super) end: i64,
    /// `None` if no position is saved.
    pub(super) save: Option<SavePosition>,
    pub(super) idle_timeout: Duration,
}

/// Builds the `UPDATE` that saves the end of a page. It must match no row unless the saved position
/// is the start of that page.
pub(super) type SavePosition = Box<dyn FnOnce(&TableNames, i64) -> Statement + Send + Sync>;

impl Store {
    /// Adds the matching events that are in the outbox now to a subscription, whether or not they
    /// have been dispatched. It continues from the saved position. `token` must hold the lease on
    /// the subscription's start. Returns the final position, for [`Store::finish_start`].
    ///
    /// # Cancel safety
    /// If cancelled, another call continues after the last stored page.
    pub(crate) async fn copy_retained(
        &self,
        subscription: &StoredSubscription,
        token: Uuid,
        idle_timeout: Duration,
    ) -> Result<String, Error> {
        let position = self.start_position(subscription.id).await?;
        let created_at = Fragment::value(time_value(self.backend(), Some(subscription.created_at)));
        let topics = subscription.topic_filter().included.unwrap_or_default();
        let condition = sql!(
            "({is_retained} OR {is_due_later})",
            is_retained = expired::unpublished_or_unexpired_condition(),
            is_due_later = is_dispatched_and_due_after(&self.names, &created_at)
        );
        let (id, after) = (subscription.id, position.and_then(|it| it.parse().ok()));
        let end = self.copy(id, &topics, condition, after, Some(token), idle_timeout);
        Ok(position_text(end.await?))
    }

    /// Adds the events of `topics` that were dispatched at or after `since` to a subscription,
    /// unless it has them.
    pub(crate) async fn copy_dispatched(
        &self,
        subscription_id: i64,
        topics: &[TopicPattern],
        since: DateTimeUtc,
        idle_timeout: Duration,
    ) -> Result<(), Error> {
        let condition = is_dispatched_since(&self.names, since);
        if let Some(first) = self.on_primary().first_matching(DURING, &condition).await? {
            let (id, after) = (subscription_id, Some(first - 1));
            self.copy(id, topics, condition, after, None, idle_timeout)
                .await?;
        }
        Ok(())
    }

    /// Returns the lowest sequence of the events `o` that match `condition`.
    pub(super) async fn first_matching(
        &self,
        during: &'static str,
        condition: &Fragment,
    ) -> Result<Option<i64>, Error> {
        let statement = first_statement(&self.names, condition);
        self.one(during, statement, |row| row.try_get("", "sequence"))
            .await
    }

    /// Copies the events `o` that follow the sequence `after` and match `topics` and `condition`.
    /// Returns the end of the last page, or `after` if there is no page.
    async fn copy(
        &self,
        subscription_id: i64,
        topics: &[TopicPattern],
        condition: Fragment,
        mut after: Option<i64>,
        token: Option<Uuid>,
        idle_timeout: Duration,
    ) -> Result<Option<i64>, Error> {
        self.require_queue(&[]).await?;
        let primary = self.on_primary();
        let last = primary.newest_sequence().await?;
        loop {
            let statement =
                retained_statement(&self.names, after.unwrap_or(i64::MIN), last, &condition);
            let mut events = primary.all(DURING, statement, decode).await?;
            let Some(end) = events.last().map(|(event, _)| event.sequence) else {
                return Ok(after);
            };
            events.retain(|(event, is_erased)| {
                !is_erased
                    && event.is_addressed_to(subscription_id)
                    && topics.iter().any(|pattern| pattern.matches(&event.topic))
            });
            let sequences = events.iter().map(|(event, _)| event.sequence).collect();
            let from = position_text(after);
            let save = token.map(|token| -> SavePosition {
                Box::new(move |names, end| {
                    advance_statement(names, subscription_id, token, &from, &end.to_string())
                })
            });
            let page = Page {
                subscription_id,
                sequences,
                condition: condition.clone(),
                end,
                save,
                idle_timeout,
            };
            match self.store_page(page).await? {
                None => tokio::time::sleep(LOCK_DELAY).await,
                end => after = end,
            }
        }
    }

    /// Stores the page or its first part, and returns the last sequence of that part. Returns
    /// `None` if another transaction has locked the subscription.
    pub(super) async fn store_page(&self, page: Page) -> Result<Option<i64>, Error> {
        let (names, timeout) = (self.names.clone(), page.idle_timeout);
        self.in_timed_transaction(DURING, timeout, |db| Box::pin(write(db, names, page)))
            .await
    }
}

/// Returns a position as it is saved. The text is empty before the first page.
fn position_text(position: Option<i64>) -> String {
    position.map_or_default(|end| end.to_string())
}

/// Runs the steps of [`Store::store_page`].
async fn write(
    db: &impl ConnectionTrait,
    names: TableNames,
    mut page: Page,
) -> Result<Option<i64>, DbErr> {
    let id = page.subscription_id;
    let wanted = page.sequences.len();
    if wanted > 0 {
        // The locks exclude erasures, and a cleanup that has already started.
        if names.backend == DbBackend::Sqlite {
            let lock = write_lock_statement(&names, id);
            db.execute_raw(with_label(DURING, lock)).await?;
        } else {
            lock_first_events(db, &names, &mut page.sequences, page.idle_timeout).await?;
        }
        if try_lock(db, &names, DURING, &[id]).await?.is_empty() && page.save.is_some() {
            return Ok(None);
        }
        let query = events_statement(&names, &page.sequences, &page.condition);
        let mut events = all(db, with_label(DURING, query), decode).await?;
        events.retain(|(_, is_erased)| !is_erased);
        let mut rows = Vec::from_iter(events.iter().map(|(event, _)| (id, event.sequence)));
        rows.sort_unstable();
        let insert = insert_statement(&names, &rows, Purpose::Retained);
        db.execute_raw(with_label(DURING, insert)).await?;
    }
    let end = match page.sequences.last() {
        Some(&last) if page.sequences.len() < wanted => last,
        _ => page.end,
    };
    let Some(save) = page.save else {
        return Ok(Some(end));
    };
    let advance = with_label(DURING, save(&names, end));
    match db.execute_raw(advance).await?.rows_affected() {
        0 => Err(position_conflict(DURING).into()),
        _ => Ok(Some(end)),
    }
}

/// Decodes an event, and whether it has been erased.
pub(super) fn decode(row: &QueryResult) -> Result<(Candidate, bool), DbErr> {
    // An undecodable payload is reported when the event is delivered.
    let json = |column| row.try_get::<JsonText>("", column).ok();
    let was_erased = match json("payload").zip(json("all_headers")) {
        Some((payload, headers)) => is_erased(row.try_get("", "id")?, &payload, &headers),
        None => false,
    };
    Ok((Candidate::decode(row)?, was_erased))
}

fn is_dispatched_since(names: &TableNames, since: DateTimeUtc) -> Fragment {
    sql!(
        "o.published_at IS NOT NULL AND o.published_at >= {since} AND {is_dispatched}",
        since = time_value(names.backend, Some(since)),
        is_dispatched = dispatched::condition(),
    )
}

/// Builds the query for the first matching sequence. `+ 0` rules out a scan of the primary key.
fn first_statement(names: &TableNames, condition: &Fragment) -> Statement {
    statement!(
        names,
        "SELECT MIN(o.sequence + 0) AS sequence FROM {outbox_table} AS o WHERE {condition}",
        condition,
    )
}

/// Returns the columns of the event `o` that [`decode`] reads. The payload is null unless it may
/// have been erased.
pub(super) fn columns(backend: DbBackend) -> Fragment {
    sql!(
        "{candidate},\
         \n  CASE WHEN {may_be_erased} THEN o.headers END AS all_headers,\
         \n  CASE WHEN {may_be_erased} THEN o.payload END AS payload",
        candidate = candidate_columns(backend),
        may_be_erased = may_be_erased(backend),
    )
}

/// Builds the query for a page of events.
fn retained_statement(
    names: &TableNames,
    after: i64,
    last: i64,
    condition: &Fragment,
) -> Statement {
    statement!(
        names,
        "SELECT {columns}\
         \nFROM {outbox_table} AS o{by_primary} WHERE o.sequence > {after} AND o.sequence <= {last} AND {condition}\
         \nORDER BY o.sequence LIMIT {limit}",
        columns = columns(names.backend),
        after,
        last,
        condition = unindexed(names.backend, condition),
        limit = inline_number(batch_size(names)),
    )
}

/// Builds the query for those of the events that match `condition`, for [`decode`].
pub(super) fn events_statement(
    names: &TableNames,
    sequences: &[i64],
    condition: &Fragment,
) -> Statement {
    statement!(
        names,
        "SELECT {columns}\nFROM {outbox_table} AS o{by_primary} WHERE {is_listed} AND {condition}",
        condition = unindexed(names.backend, condition),
        columns = columns(names.backend),
        is_listed = in_sequences(names.backend, "o.sequence", sequences),
    )
}

/// Builds an `UPDATE` that only takes SQLite's write lock. A transaction that starts with a read
/// [cannot wait for it](https://www.sqlite.org/lang_transaction.html).
pub(super) fn write_lock_statement(names: &TableNames, id: i64) -> Statement {
    statement!(
        names,
        "UPDATE {subscription_table} SET revision = revision WHERE id = {id}",
        id
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| {
        let condition = is_dispatched_since(names, DateTimeUtc::UNIX_EPOCH);
        vec![
            first_statement(names, &condition),
            retained_statement(names, 0, 9, &condition),
            events_statement(names, &[1, 3], &condition),
            write_lock_statement(names, 1),
        ]
    });
}
