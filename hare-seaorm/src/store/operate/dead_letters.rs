//! Lists, retries and deletes dead letters, and skips the backoff of events that await a retry.
//!
//! Rows are selected without locks and then changed by primary key.
//!
//! Invariant: a write only affects rows that are still in the expected state. Every write repeats
//! the state in its `WHERE` clause instead of trusting the earlier read. Every write also checks
//! the event id, because another event can reuse a sequence after a failover or restore.

use sea_orm::{DbErr, FromQueryResult, QueryResult, Statement};
use uuid::Uuid;

use crate::error::Error;
use crate::event::subscription::SubscriptionRef;
use crate::event::topics::TopicFilter;
use crate::event::{DeadLetter, OutboxEvent};
use crate::store::queue::backlog::{is_dead, is_pending};
use crate::store::queue::settle::delete_clause;
use crate::store::row_security::Table;
use crate::store::run::{Store, model};
use crate::store::sql::conventions::last_error::{postponed_condition, unsuccessful_condition};
use crate::store::sql::table::{TableNames, read_subscription};
use crate::store::sql::topics::and_all_filters;
use crate::store::sql::{Fragment, number, padded, sql, statement, table_sql, unindexed};

/// The state of an event whose delivery has failed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum FailureState {
    #[default]
    DeadLettered,
    /// The event is pending, and its backoff has not yet elapsed.
    AwaitingRetry,
    /// The event is pending after a failure or a deferral. Its retry may be due or in flight.
    Retrying,
}

/// Selects the failed events that match all of these fields.
#[derive(Debug, Clone, Default)]
pub(crate) struct FailedEventFilter {
    pub(crate) state: FailureState,
    /// An event's topic must match all of these filters.
    pub(crate) topics: Vec<TopicFilter>,
    /// `None` matches any id. An empty list matches no event.
    pub(crate) ids: Option<Vec<Uuid>>,
}

impl FailedEventFilter {
    /// Returns whether the list of ids is empty, in which case no query is needed.
    pub(super) fn matches_nothing(&self) -> bool {
        self.ids.as_ref().is_some_and(Vec::is_empty)
    }
}

/// The columns that are needed to retry or delete a failed event.
#[derive(Debug, Clone, PartialEq, Eq, FromQueryResult)]
pub(crate) struct FailedEvent {
    pub(crate) sequence: i64,
    pub(crate) id: Uuid,
    pub(crate) topic: String,
}

impl Store {
    /// Returns the first `limit` matching dead letters with a sequence above `after`, in sequence
    /// order and without payloads or headers. Takes no locks.
    pub(crate) async fn list_dead_letters(
        &self,
        filter: &FailedEventFilter,
        after: i64,
        limit: u64,
    ) -> Result<Vec<DeadLetter>, Error> {
        if filter.matches_nothing() {
            return Ok(Vec::new());
        }
        let columns = Fragment::text(DEAD_LETTER_COLUMNS);
        let limit = self.page_limit(limit).await?;
        let mut page = (self.failed_page(&columns, filter, after, limit, read_dead_letter)).await?;
        if let Some(name) = self.subscription_name() {
            for letter in &mut page {
                letter.subscription = Some(name.to_owned());
            }
        }
        Ok(page)
    }

    /// Returns how many rows to list, so that the event of row number `limit` has all its rows.
    /// Across subscriptions, that is more than `limit`, and the caller must trim the page.
    pub(super) async fn page_limit(&self, limit: u64) -> Result<u64, Error> {
        if !self.spans_subscriptions() {
            return Ok(limit);
        }
        Ok(limit + self.subscriptions().await?.list.len() as u64)
    }

    /// Returns the subscriptions that have a matching event, ordered by name. Takes no locks.
    pub(crate) async fn failed_subscriptions(
        &self,
        filter: &FailedEventFilter,
    ) -> Result<Vec<SubscriptionRef>, Error> {
        if filter.matches_nothing() {
            return Ok(Vec::new());
        }
        let statement = subscriptions_statement(&self.names.across_subscriptions(), filter);
        let mut found = self
            .all("listing failed events", statement, read_subscription)
            .await?;
        self.require_visible(Table::Subscription).await?;
        found.sort_unstable_by(|one, other| one.name.cmp(&other.name));
        Ok(found)
    }

    /// Returns the full row of the dead letter that matches `filter`, which must contain a single
    /// id. Takes no locks.
    pub(crate) async fn find_dead_letter<M: OutboxEvent>(
        &self,
        filter: &FailedEventFilter,
    ) -> Result<Option<M>, Error> {
        let statement = find_statement(&self.names, filter);
        self.optional("reading a dead letter", statement, model)
            .await
    }

    /// Returns the first `limit` matching events with a sequence above `after`, in sequence order.
    /// Takes no locks.
    pub(crate) async fn failed_events(
        &self,
        filter: &FailedEventFilter,
        after: i64,
        limit: u64,
    ) -> Result<Vec<FailedEvent>, Error> {
        if filter.matches_nothing() {
            return Ok(Vec::new());
        }
        let columns = Fragment::text(FAILED_EVENT_COLUMNS);
        self.failed_page(&columns, filter, after, limit, model)
            .await
    }

    /// Reads `columns` of the first `limit` matching events with a sequence above `after`.
    ///
    /// The index of dead letters is not in sequence order, so each page reads all of it. A later
    /// page therefore first tries the rows that follow `after`.
    async fn failed_page<T: Send + 'static>(
        &self,
        columns: &Fragment,
        filter: &FailedEventFilter,
        after: i64,
        limit: u64,
        read: fn(&QueryResult) -> Result<T, DbErr>,
    ) -> Result<Vec<T>, Error> {
        const DURING: &str = "listing failed events";
        if after > 0 && filter.state == FailureState::DeadLettered && filter.ids.is_none() {
            let statement = nearby_statement(&self.names, columns, filter, after, limit);
            let page = self.all(DURING, statement, read).await?;
            if page.len() as u64 == limit {
                return Ok(page);
            }
        }
        let statement = page_statement(&self.names, columns, filter, after, limit);
        self.all(DURING, statement, read).await
    }

    /// Makes `events` due immediately if they are still in `state`, and returns how many were
    /// updated.
    ///
    /// A dead letter becomes pending with its attempts reset to zero. An event that awaits a retry
    /// keeps its attempts. Both keep their `last_error`.
    ///
    /// `next_attempt_at` is set to the current time instead of null, for two reasons:
    ///
    /// * A claim may skip the low sequences among events with a null `next_attempt_at`. It always
    ///   scans the events with a due time from the start.
    /// * If the receiver is unavailable, the relay measures how long the event has waited from
    ///   `next_attempt_at`. With null, it would measure from `created_at`.
    pub(crate) async fn retry(
        &self,
        state: FailureState,
        events: &[FailedEvent],
    ) -> Result<u64, Error> {
        let during = match state {
            FailureState::DeadLettered => "retrying dead letters",
            FailureState::AwaitingRetry | FailureState::Retrying => "retrying events",
        };
        let statement = retry_statement(&self.names, state, events);
        self.execute(during, statement).await
    }

    /// Deletes each of `events` that is still a dead letter, and returns how many were deleted.
    ///
    /// First raises the [horizon](crate::store::history::horizon), the time up to which events may
    /// have been deleted, to cover `events`.
    pub(crate) async fn remove_dead_letters(&self, events: &[FailedEvent]) -> Result<u64, Error> {
        let sequences: Vec<i64> = events.iter().map(|event| event.sequence).collect();
        self.record_horizon(&sequences).await?;
        self.forget_attempts(events.iter().map(|event| event.id).collect())
            .await?;
        let statement = remove_statement(&self.names, events);
        self.execute("removing dead letters", statement).await
    }
}

/// The columns of a [`FailedEvent`].
const FAILED_EVENT_COLUMNS: &str = "o.sequence, o.id, o.topic";

/// The columns of a [`DeadLetter`].
const DEAD_LETTER_COLUMNS: &str = "o.sequence, o.id, o.topic, o.ordering_key, o.created_at, o.dead_lettered_at, o.attempts, o.last_error, o.releases_key";

fn read_dead_letter(row: &QueryResult) -> Result<DeadLetter, DbErr> {
    Ok(DeadLetter {
        subscription: row.try_get("", "subscription").ok(),
        sequence: row.try_get("", "sequence")?,
        id: row.try_get("", "id")?,
        topic: row.try_get("", "topic")?,
        ordering_key: row.try_get("", "ordering_key")?,
        created_at: row.try_get("", "created_at")?,
        dead_lettered_at: row.try_get("", "dead_lettered_at")?,
        attempts: row.try_get("", "attempts")?,
        last_error: row.try_get("", "last_error")?,
        releases_key: row.try_get("", "releases_key")?,
    })
}

fn subscriptions_statement(names: &TableNames, filter: &FailedEventFilter) -> Statement {
    statement!(
        names,
        "SELECT DISTINCT s.id AS subscription_id, s.name AS subscription\
         \nFROM {each_subscription}{table} AS o WHERE {o_scope}{selected}",
        selected = matches_filter(names, filter),
    )
}

fn find_statement(names: &TableNames, filter: &FailedEventFilter) -> Statement {
    statement!(
        names,
        "SELECT {all_columns} FROM {table} AS o{event_join}\nWHERE {o_scope}{selected}",
        selected = matches_filter(names, filter),
    )
}

fn retry_statement(names: &TableNames, state: FailureState, events: &[FailedEvent]) -> Statement {
    let template = match state {
        FailureState::DeadLettered => {
            "attempts = 0, claims = 0, next_attempt_at = {now}, dead_lettered_at = NULL, releases_key = {no}"
        }
        FailureState::AwaitingRetry | FailureState::Retrying => "next_attempt_at = {now}",
    };
    statement!(
        names,
        "UPDATE {table}{by_primary} SET {fresh}\nWHERE {scope}{named}",
        fresh = table_sql!(names, template, no = false),
        named = is_one_of(names, "", state, events),
    )
}

fn remove_statement(names: &TableNames, events: &[FailedEvent]) -> Statement {
    let (delete, prefix) = delete_clause(names);
    let named = is_one_of(names, prefix, FailureState::DeadLettered, events);
    statement!(names, "{delete}\nWHERE {scope}{named}", delete, named)
}

/// Returns the condition that a row is in `state`.
///
/// `prefix` precedes each column name. It is a table alias with a dot, or empty.
fn is_in_state(names: &TableNames, prefix: &str, state: FailureState) -> Fragment {
    match state {
        FailureState::DeadLettered => is_dead(prefix),
        FailureState::Retrying => sql!(
            "{is_pending} AND {unsuccessful}",
            is_pending = is_pending(prefix),
            unsuccessful = unsuccessful_condition(prefix),
        ),
        FailureState::AwaitingRetry => table_sql!(
            names,
            "{is_pending} AND {postponed} AND {of}next_attempt_at > {now} AND {of}next_attempt_at <> {parked}",
            is_pending = is_pending(prefix),
            of = Fragment::text(prefix),
            postponed = postponed_condition(prefix),
        ),
    }
}

/// Returns the condition that a row is one of `events` and is still in `state`. For `prefix`, see
/// [`is_in_state`].
pub(super) fn is_one_of(
    names: &TableNames,
    prefix: &str,
    state: FailureState,
    events: &[FailedEvent],
) -> Fragment {
    let sequences: Vec<i64> = events.iter().map(|event| event.sequence).collect();
    let ids: Vec<Uuid> = events.iter().map(|event| event.id).collect();
    let is_unchanged = sql!(
        "{of}id IN ({ids}) AND {has_failed}",
        of = Fragment::text(prefix),
        ids = padded(&ids),
        has_failed = is_in_state(names, prefix, state),
    );
    sql!(
        "{of}sequence IN ({sequences}) AND {is_unchanged}",
        of = Fragment::text(prefix),
        sequences = padded(&sequences),
        is_unchanged = unindexed(names.backend, &is_unchanged),
    )
}

/// Builds a query for `columns` of the first `limit` matching events with a sequence above `after`.
pub(super) fn page_statement(
    names: &TableNames,
    columns: &Fragment,
    filter: &FailedEventFilter,
    after: i64,
    limit: u64,
) -> Statement {
    // Use `sequence + 0`, which cannot use the primary key. A scan in primary key order would read
    // all older published events before it reached a failed one.
    statement!(
        names,
        "SELECT {columns}{subscription} FROM {each_subscription}{table} AS o\
         \nWHERE {o_scope}{selected} AND o.sequence + 0 > {after}\
         \nORDER BY o.sequence + 0 LIMIT {limit}",
        columns,
        subscription = names.subscription_columns(),
        selected = matches_filter(names, filter),
        after,
        limit = number(limit),
    )
}

/// Like [`page_statement`] for dead letters, but reads only the next rows of the table.
fn nearby_statement(
    names: &TableNames,
    columns: &Fragment,
    filter: &FailedEventFilter,
    after: i64,
    limit: u64,
) -> Statement {
    statement!(
        names,
        "SELECT {columns}{subscription} FROM {each_subscription}(\
         \n  SELECT {all}, o.published_at{queue} FROM {table} AS o{by_primary} WHERE o.sequence > {after} ORDER BY o.sequence LIMIT {rows}\
         \n) AS o WHERE {o_scope}{selected} ORDER BY o.sequence LIMIT {limit}",
        columns,
        subscription = names.subscription_columns(),
        all = Fragment::text(DEAD_LETTER_COLUMNS),
        queue = Fragment::text(if names.has_delivery_rows() {
            ", o.subscription_id"
        } else {
            ""
        }),
        after,
        rows = number(limit * 5 + 5_000),
        selected = matches_filter(names, filter),
        limit = number(limit),
    )
}

/// Returns the condition that the row `o` matches `filter`. It repeats the predicates of the
/// partial indexes, so that the planner can use those indexes.
pub(super) fn matches_filter(names: &TableNames, filter: &FailedEventFilter) -> Fragment {
    let in_state = is_in_state(names, "o.", filter.state);
    let topics = and_all_filters(names.backend, &filter.topics);
    Fragment::joined("", [in_state, topics, and_ids(filter)])
}

/// Returns ` AND ...` with the condition on the id of the row `o`, if `filter` has ids.
pub(super) fn and_ids(filter: &FailedEventFilter) -> Fragment {
    match &filter.ids {
        Some(ids) => sql!(" AND o.id IN ({ids})", ids = padded(ids)),
        None => Fragment::default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let shop = TopicFilter::of_patterns(&["shop.*"], &[]);
        let waiting = FailedEventFilter {
            state: FailureState::AwaitingRetry,
            ..FailedEventFilter::default()
        };
        let filter = FailedEventFilter {
            topics: vec![TopicFilter::default(), shop],
            ids: Some(vec![Uuid::nil()]),
            ..FailedEventFilter::default()
        };
        let events = [1, 2].map(|sequence| FailedEvent {
            sequence,
            id: Uuid::nil(),
            topic: "shop.order".to_owned(),
        });
        let columns = Fragment::text(FAILED_EVENT_COLUMNS);
        vec![
            page_statement(
                names,
                &Fragment::text(DEAD_LETTER_COLUMNS),
                &FailedEventFilter::default(),
                0,
                100,
            ),
            find_statement(names, &filter),
            page_statement(names, &columns, &filter, 7, 100),
            retry_statement(names, FailureState::DeadLettered, &events),
            remove_statement(names, &events),
            page_statement(names, &columns, &waiting, 7, 100),
            retry_statement(names, FailureState::AwaitingRetry, &events),
            nearby_statement(names, &columns, &FailedEventFilter::default(), 7, 100),
        ]
    }

    reviewed_queue_sql!(every_statement);

    mod across_subscriptions {
        use super::*;

        reviewed_sql!(|names| {
            let (names, filter) = (&names.across_subscriptions(), &FailedEventFilter::default());
            let columns = Fragment::text(DEAD_LETTER_COLUMNS);
            vec![
                page_statement(names, &columns, filter, 0, 100),
                subscriptions_statement(names, filter),
                nearby_statement(names, &columns, filter, 7, 100),
            ]
        });
    }
}
