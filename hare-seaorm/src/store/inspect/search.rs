//! Event search and statistics for the dashboard. Nothing here writes.
//!
//! No index covers the search criteria, and the table may hold millions of events. Each statement
//! therefore reads a bounded part of the table: a range of sequences, or a limited number of rows
//! (see [`MAX_SCANNED_EVENTS`] and [`MAX_COUNTED_EVENTS`]). Callers must tell the user when a
//! result may be incomplete.
//!
//! In `hare_delivery`, a range of sequences holds the rows of all subscriptions, and delivered rows
//! have no other index on PostgreSQL and SQLite. A scan of one subscription therefore follows the
//! outbox table: see [`rows_by_sequence`].
//!
//! On a store [across subscriptions](Store::across_subscriptions), an event has a row for each
//! subscription, and the results name that subscription.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, DbErr, FromQueryResult, QueryResult, Statement};
use uuid::Uuid;

use super::events::{LISTED_COLUMNS, read_listed};
use super::status::read_recorded;
use crate::error::Error;
use crate::event::RecordedChanges;
use crate::event::listed::ListedEvent;
use crate::event::subscription::SubscriptionRef;
use crate::event::topics::TopicFilter;
use crate::json::JsonText;
use crate::store::operate::cleanup::FinalState;
use crate::store::operate::dead_letters::read_subscription;
use crate::store::operate::operations::{OutboxName, belongs_to_outbox};
use crate::store::queue::backlog::{is_dead, is_pending};
use crate::store::queue::waiting::{due_since, has_been_due};
use crate::store::run::{Store, count, model, or_default};
use crate::store::sql::conventions::dispatched::{self, is_dispatched};
use crate::store::sql::conventions::last_error::postponed_condition;
use crate::store::sql::conventions::operation::parse_subscription_name;
use crate::store::sql::table::TableNames;
use crate::store::sql::topics::{and_topics, and_topics_indexed};
use crate::store::sql::{Fragment, inline_number, number, padded, sql, statement, table_sql};
use crate::store::subscriptions::listing::{SubscriptionGroup, deliveries_by_sequence};

/// The maximum number of pending events whose rows are read for statistics. The same limit applies
/// separately to dead letters.
pub(crate) const MAX_SCANNED_EVENTS: usize = 20_000;

/// The maximum number of events that a count scans through an index.
pub(crate) const MAX_COUNTED_EVENTS: usize = 200_000;

pub(crate) const MAX_LISTED_OPERATIONS: usize = 100;

/// Search results omit a payload or headers larger than this.
const MAX_LISTED_BODY_BYTES: usize = 16 * 1024;

const DURING_LAST_HOUR: &str = "counting events of the last hour";

const HOUR: Duration = Duration::from_secs(60 * 60);

/// The delivery state to search for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    /// Neither delivered nor dead-lettered. This includes events that are being retried.
    Pending,
    /// Pending, after at least one failed attempt or deferral.
    Retrying,
    /// Dead-lettered.
    Dead,
    Delivered,
}

impl State {
    /// Returns the condition that the row `o` is in this state.
    fn condition(self) -> Fragment {
        match self {
            Self::Pending => is_pending("o."),
            Self::Retrying => sql!(
                "{pending} AND {postponed}",
                pending = Self::Pending.condition(),
                postponed = postponed_condition("o."),
            ),
            Self::Dead => is_dead("o."),
            Self::Delivered => Fragment::text("o.published_at IS NOT NULL"),
        }
    }
}

/// Selects the events that match all of these fields. The default matches every event.
#[derive(Debug, Clone, Default)]
pub(crate) struct SearchFilter {
    pub(crate) state: Option<State>,
    pub(crate) topics: TopicFilter,
    pub(crate) ordering_key: Option<String>,
    /// A case-insensitive substring of the topic, the ordering key or the last error.
    pub(crate) text: Option<String>,
    /// A case-insensitive substring of the payload or the headers.
    pub(crate) body: Option<String>,
    /// The transaction id in the headers.
    pub(crate) transaction_id: Option<Uuid>,
    /// The events' ids. The list must not be empty.
    pub(crate) ids: Option<Vec<Uuid>>,
    /// Whether a search of an outbox includes its subscriptions. A dispatched event then does not
    /// count as delivered, and `text` also matches its errors in subscriptions.
    pub(crate) covers_subscriptions: bool,
    /// The end of the previous page, whose last event may have further rows in other subscriptions.
    pub(crate) after: Option<Cursor>,
}

impl SearchFilter {
    /// Returns whether the search reads payloads or headers.
    pub(crate) fn reads_bodies(&self) -> bool {
        self.body.is_some() || self.transaction_id.is_some()
    }

    /// Returns whether a search of the outbox table looks up each event's errors in subscriptions.
    pub(crate) fn reads_subscription_errors(&self) -> bool {
        self.covers_subscriptions && self.state.is_none() && self.text.is_some()
    }
}

/// A position in search results, which are in descending order of these fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cursor {
    pub(crate) sequence: i64,
    /// 0 unless the row is from a search across subscriptions.
    pub(crate) subscription_id: i64,
}

impl Cursor {
    /// Returns the position after all rows whose sequence is at least `sequence`.
    pub(crate) fn below(sequence: i64) -> Self {
        Self {
            sequence,
            subscription_id: 0,
        }
    }
}

/// The part of the table that is searched.
#[derive(Debug, Clone, Copy)]
pub(crate) enum SearchScope {
    /// All events in the filter's state with a sequence less than `below`, found through a partial
    /// index. The filter must have a state other than [`State::Delivered`].
    Undelivered { below: i64 },
    /// The sequences in `from..below`, found through the primary key.
    Sequences { from: i64, below: i64 },
}

/// A search result. Its payload and headers are each `None` if they exceed
/// [`MAX_LISTED_BODY_BYTES`] or are not valid JSON.
#[derive(Debug, Clone)]
pub(crate) struct SearchHit {
    pub(crate) event: ListedEvent,
    pub(crate) headers: Option<JsonText>,
    /// Whether the row was published by a dispatch instead of a delivery.
    pub(crate) is_dispatched: bool,
    /// The row's subscription, in a search across subscriptions.
    pub(crate) subscription: Option<SubscriptionRef>,
    /// The subscriptions whose state `event` shows, if the hit stands for all rows of an event.
    pub(crate) summarised: Option<SubscriptionGroup>,
}

impl SearchHit {
    pub(crate) fn cursor(&self) -> Cursor {
        Cursor {
            sequence: self.event.sequence,
            subscription_id: self.subscription.as_ref().map_or(0, |found| found.id),
        }
    }
}

/// Identifies an event in one queue.
#[derive(Debug, Clone)]
pub(crate) struct QueuedEvent {
    pub(crate) id: Uuid,
    /// The row's subscription, in a search across subscriptions.
    pub(crate) subscription: Option<SubscriptionRef>,
}

impl Store {
    /// Returns the last `limit` events in `scope` that match `filter`, newest first.
    pub(crate) async fn search(
        &self,
        filter: &SearchFilter,
        scope: SearchScope,
        limit: usize,
    ) -> Result<Vec<SearchHit>, Error> {
        let statement = hits_statement(&self.names, filter, scope, limit);
        self.all("searching events", statement, |row| {
            let leased_by: Option<String> = row.try_get("", "leased_by")?;
            Ok(SearchHit {
                is_dispatched: is_dispatched(leased_by.as_deref()),
                event: read_listed(row)?,
                headers: row.try_get("", "headers").ok(),
                subscription: read_subscription(row).ok(),
                summarised: None,
            })
        })
        .await
    }

    /// Like [`search`](Self::search), but returns only the ids.
    pub(crate) async fn search_ids(
        &self,
        filter: &SearchFilter,
        scope: SearchScope,
        limit: usize,
    ) -> Result<Vec<QueuedEvent>, Error> {
        let statement = ids_statement(&self.names, filter, scope, limit);
        self.all("searching events", statement, |row| {
            Ok(QueuedEvent {
                id: row.try_get("", "id")?,
                subscription: read_subscription(row).ok(),
            })
        })
        .await
    }

    /// Counts the pending events. The count stops at [`MAX_COUNTED_EVENTS`] plus one.
    pub(crate) async fn count_pending(&self) -> Result<u64, Error> {
        let statement = pending_statement(&self.names);
        self.one("counting the backlog", statement, |row| {
            count(row, "pending")
        })
        .await
    }

    /// Counts the pending events by the minute of `created_at`. The count stops at
    /// [`MAX_COUNTED_EVENTS`] plus one.
    pub(crate) async fn count_pending_by_minute(&self) -> Result<CountsByMinute, Error> {
        let statement = pending_by_minute_statement(&self.names);
        self.all(DURING_LAST_HOUR, statement, read_minute).await
    }

    /// Returns the number and time span of all events. The count stops at [`MAX_COUNTED_EVENTS`]
    /// plus one.
    pub(crate) async fn count_recorded(&self) -> Result<RecordedChanges, Error> {
        let statement = recorded_statement(&self.names);
        self.one("counting recorded changes", statement, read_recorded)
            .await
    }

    /// Returns the outbox's lowest and highest sequence, or `(0, 0)` if its table is empty.
    pub(crate) async fn sequence_range(&self) -> Result<(i64, i64), Error> {
        let statement = sequence_range_statement(&self.names);
        self.one("looking for the newest event", statement, |row| {
            Ok((or_default(row, "lowest")?, or_default(row, "highest")?))
        })
        .await
    }

    /// Counts the undelivered events of each topic, within a [bounded sample](undelivered_sample).
    pub(crate) async fn count_undelivered(&self) -> Result<Vec<UndeliveredCounts>, Error> {
        let statement = undelivered_statement(&self.names);
        self.all("counting the backlog", statement, |row| {
            Ok(UndeliveredCounts {
                topic: row.try_get("", "topic")?,
                pending: count(row, "pending")?,
                retrying: count(row, "retrying")?,
                dead: count(row, "dead")?,
                due_since: row.try_get("", "due_since")?,
                first: row.try_get("", "first")?,
                subscription: row.try_get("", "subscription").ok(),
            })
        })
        .await
    }

    /// Returns the `limit` most frequent values of `last_error`, within a [bounded
    /// sample](undelivered_sample) of the undelivered events.
    pub(crate) async fn top_errors(&self, limit: usize) -> Result<Vec<ErrorGroup>, Error> {
        let statement = errors_statement(&self.names, limit);
        self.all("counting errors", statement, |row| {
            Ok(ErrorGroup {
                error: row.try_get("", "error")?,
                retrying: count(row, "retrying")?,
                dead: count(row, "dead")?,
                topic: row.try_get("", "topic")?,
                topics: count(row, "topics")?,
                retrying_topic: or_default(row, "retrying_topic")?,
                retrying_topics: count(row, "retrying_topics")?,
                subscriptions: SubscriptionGroup::read(row).ok(),
            })
        })
        .await
    }

    /// Counts the outbox's events with a sequence in `from..below`, by the minute of `created_at`.
    pub(crate) async fn count_written_by_minute(
        &self,
        from: i64,
        below: i64,
    ) -> Result<CountsByMinute, Error> {
        let statement = written_statement(&self.names, from, below);
        self.all(DURING_LAST_HOUR, statement, read_minute).await
    }

    /// Counts the events that reached `final_state` in the last hour, grouped by minute. Counting
    /// starts with the latest event and stops at [`MAX_COUNTED_EVENTS`] plus one.
    ///
    /// For a subscription's delivered events, use [`count_activity`](Self::count_activity).
    pub(crate) async fn count_finished_by_minute(
        &self,
        final_state: FinalState,
    ) -> Result<Vec<FinishedCount>, Error> {
        let statement = finished_statement(&self.names, final_state);
        self.all(DURING_LAST_HOUR, statement, |row| {
            Ok(FinishedCount {
                minute: row.try_get("", "minute")?,
                events: count(row, "events")?,
                due_since: row.try_get("", "due_since")?,
            })
        })
        .await
    }

    /// Counts the events that were written or delivered in the last hour, among those with a
    /// sequence of at least `from`.
    pub(crate) async fn count_activity(&self, from: i64) -> Result<Vec<ActivityCount>, Error> {
        let statement = activity_statement(&self.names, from);
        self.all(DURING_LAST_HOUR, statement, |row| {
            Ok(ActivityCount {
                written_minute: row.try_get("", "written_minute")?,
                delivered_minute: row.try_get("", "delivered_minute")?,
                events: count(row, "events")?,
                due_since: row.try_get("", "due_since")?,
            })
        })
        .await
    }

    /// Returns when the outbox's first event with a sequence of at least `from` was written.
    pub(crate) async fn first_written_at(&self, from: i64) -> Result<Option<DateTimeUtc>, Error> {
        let statement = first_written_statement(&self.names, from);
        self.optional(DURING_LAST_HOUR, statement, |row| {
            row.try_get("", "created_at")
        })
        .await
    }

    /// Returns the period for which the outbox table still holds published events.
    pub(crate) async fn retained_range(&self) -> Result<RetainedRange, Error> {
        let statement = retained_range_statement(&self.names);
        self.one(DURING_LAST_HOUR, statement, model).await
    }

    /// Returns the last [`MAX_LISTED_OPERATIONS`] operator actions on this outbox and on the
    /// store's subscriptions, newest first.
    pub(crate) async fn recent_operations(
        &self,
        outbox: &OutboxName,
    ) -> Result<Vec<Operation>, Error> {
        let statement = operations_statement(&self.names, outbox);
        self.all("reading operations", statement, model).await
    }
}

/// Builds the search for [`SearchHit`]s. It selects null in place of a *body* (the payload or the
/// headers) that is too large.
fn hits_statement(
    names: &TableNames,
    filter: &SearchFilter,
    scope: SearchScope,
    limit: usize,
) -> Statement {
    let length_template = match names.backend {
        DbBackend::Postgres => "octet_length({of}{body}::text)",
        DbBackend::MySql => "length({of}{body})",
        // SQLite's `length` counts characters for text, and bytes for a blob.
        _ => "length(CAST({of}{body} AS BLOB))",
    };
    let of = Fragment::text(event_qualifier(names));
    let bodies = ["payload", "headers"].map(|column| {
        let body = Fragment::text(column);
        let fits = sql!(
            "{length} <= {longest}",
            length = sql!(length_template, of, body),
            longest = inline_number(MAX_LISTED_BODY_BYTES),
        );
        sql!(
            ", CASE WHEN {fits} THEN {of}{body} END AS {body}",
            fits,
            of,
            body
        )
    });
    let listed = Fragment::text(format!("{LISTED_COLUMNS}, o.leased_by"));
    let columns = Fragment::joined("", [listed].into_iter().chain(bodies));
    search_statement(names, &columns, filter, scope, limit)
}

fn ids_statement(
    names: &TableNames,
    filter: &SearchFilter,
    scope: SearchScope,
    limit: usize,
) -> Statement {
    search_statement(names, &Fragment::text("o.id"), filter, scope, limit)
}

/// Builds a query for `columns` of the last `limit` events in `scope` that match `filter`.
fn search_statement(
    names: &TableNames,
    columns: &Fragment,
    filter: &SearchFilter,
    scope: SearchScope,
    limit: usize,
) -> Statement {
    let backend = names.backend;
    let of = scanned_qualifier(names);
    // For undelivered events, `{no_primary}` (a MySQL index hint) and `sequence + 0` keep the
    // planner off the primary key. Scanning that key would read the delivered events too.
    let events = if filter.reads_bodies() {
        table_sql!(names, "{event_join}")
    } else {
        Fragment::default()
    };
    let (rows, order, bounds, topics) = match scope {
        SearchScope::Undelivered { below } => (
            table_sql!(
                names,
                "{each_subscription}{table} AS o{no_primary}{events}",
                events
            ),
            "o.sequence + 0".to_owned(),
            table_sql!(names, "{o_scope}o.sequence + 0 < {below}", below),
            and_topics(backend, "o.", &filter.topics),
        ),
        SearchScope::Sequences { from, below } => (
            rows_by_sequence(names, &events),
            format!("{of}sequence"),
            sql!(
                "{of}sequence >= {from} AND {of}sequence < {below}",
                of = Fragment::text(of),
                from,
                below
            ),
            and_topics_indexed(backend, of, &filter.topics),
        ),
    };
    // The subquery selects only sequences, so `columns` are read only for the rows in the result.
    let is_same_queue = if names.spans_subscriptions {
        Fragment::text("o.subscription_id = p.subscription_id AND ")
    } else {
        names.scope("o.")
    };
    statement!(
        names,
        "SELECT {columns}{found_subscription}\
         \nFROM (\
         \n  SELECT o.sequence{subscription} FROM {rows}\
         \n  WHERE {bounds}{more}{topics}\
         \n  ORDER BY {order} DESC{by_subscription} LIMIT {limit}\
         \n) AS p JOIN {table} AS o ON {is_same_queue}o.sequence = p.sequence{event_join} ORDER BY p.sequence DESC{by_subscription}",
        columns,
        found_subscription = names.if_spanning(", p.subscription_id, p.subscription"),
        subscription = names.subscription_columns(),
        by_subscription = names.if_spanning(", o.subscription_id DESC"),
        is_same_queue,
        rows,
        bounds,
        more = and_filter(names, filter),
        topics,
        order = Fragment::text(order),
        limit = number(limit),
    )
}

/// Returns the alias of the outbox table, followed by a dot.
fn event_qualifier(names: &TableNames) -> &'static str {
    if names.has_delivery_rows() {
        "x."
    } else {
        "o."
    }
}

/// Returns the alias of the table that [`rows_by_sequence`] scans, followed by a dot.
fn scanned_qualifier(names: &TableNames) -> &'static str {
    match names.subscription {
        Some(_) => "x.",
        None => "o.",
    }
}

/// Returns the `FROM` list for scanning the queue's rows `o` in sequence order.
///
/// For a subscription, it reads the outbox first and looks up one row per event. The cost is then
/// independent of the number of subscriptions. A scan across subscriptions does not read the
/// outbox, unless `events` joins it.
fn rows_by_sequence(names: &TableNames, events: &Fragment) -> Fragment {
    if names.spans_subscriptions {
        return sql!(
            "{rows}{events}",
            rows = deliveries_by_sequence(names),
            events
        );
    }
    let template = match names.backend {
        _ if names.subscription.is_none() => "{table} AS o",
        // The limit keeps PostgreSQL from choosing another join order or a hash join.
        DbBackend::Postgres => {
            "{outbox_table} AS x JOIN LATERAL (SELECT * FROM {table} AS o WHERE {o_scope}o.sequence = x.sequence LIMIT 1) AS o ON o.id = x.id"
        }
        DbBackend::MySql => {
            "{outbox_table} AS x STRAIGHT_JOIN {table} AS o{by_primary} ON {o_scope}o.sequence = x.sequence AND o.id = x.id"
        }
        // SQLite never reorders a `CROSS JOIN`:
        // <https://www.sqlite.org/optoverview.html#crossjoin>.
        _ => {
            "{outbox_table} AS x CROSS JOIN {table} AS o ON {o_scope}o.sequence = x.sequence AND o.id = x.id"
        }
    };
    table_sql!(names, template)
}

/// Returns ` AND ...` for each field of `filter` that is set, except for its topics.
fn and_filter(names: &TableNames, filter: &SearchFilter) -> Fragment {
    let backend = names.backend;
    let text_columns = ["o.topic", "o.ordering_key", "o.last_error"];
    let of = event_qualifier(names);
    let body_columns = ["payload", "headers"].map(|column| match backend {
        DbBackend::Postgres => format!("{of}{column}::text"),
        _ => format!("{of}{column}"),
    });
    let body_columns = body_columns.each_ref().map(String::as_str);
    let state = filter.state.map(State::condition);
    let key = filter.ordering_key.as_deref();
    let text = filter.text.as_deref();
    let body = filter.body.as_deref();
    let has_text = |text: &str| {
        let matches = any_contains(backend, &text_columns, text);
        if !filter.reads_subscription_errors() {
            return matches;
        }
        // PostgreSQL could run an `EXISTS` as a hash of the whole table.
        table_sql!(
            names,
            "{matches} OR (\
             \n    SELECT 1 FROM {delivery_table} AS d{by_primary} WHERE d.sequence = o.sequence AND d.id = o.id AND {has_error} LIMIT 1\
             \n  ) IS NOT NULL",
            matches,
            has_error = any_contains(backend, &["d.last_error"], text),
        )
    };
    let omits_dispatched = filter.covers_subscriptions
        && filter.state == Some(State::Delivered)
        && !names.has_delivery_rows();
    let after = filter.after.filter(|_| names.spans_subscriptions);
    let conditions = [
        state,
        omits_dispatched.then(dispatched::negated_condition),
        after.map(|cursor| {
            sql!(
                "(o.sequence + 0 < {sequence} OR o.subscription_id + 0 < {id})",
                sequence = cursor.sequence,
                id = cursor.subscription_id
            )
        }),
        (filter.ids.as_deref()).map(|ids| sql!("o.id IN ({ids})", ids = padded(ids))),
        key.map(|key| sql!("o.ordering_key = {key}", key)),
        text.map(|text| sql!("({any})", any = has_text(text))),
        // Payloads and headers are large. Test them last, so that they are read only if the other
        // conditions match.
        filter
            .transaction_id
            .map(|id| any_contains(backend, &body_columns[1..], &id.to_string())),
        body.map(|body| sql!("({any})", any = any_contains(backend, &body_columns, body))),
    ];
    let and = |condition: Fragment| sql!(" AND {condition}", condition);
    Fragment::joined("", conditions.into_iter().flatten().map(and))
}

/// Returns the condition that any of `columns` contains `text`, ignoring case.
///
/// It avoids `LIKE`, which would treat `_` and `%` in `text` as wildcards.
fn any_contains(backend: DbBackend, columns: &[&str], text: &str) -> Fragment {
    let template = match backend {
        DbBackend::Postgres => "strpos(lower({column}), lower({text})) > 0",
        DbBackend::MySql => {
            "locate(lower({text}), lower(CONVERT({column} USING utf8mb4)) COLLATE utf8mb4_bin) > 0"
        }
        _ => "instr(lower({column}), lower({text})) > 0",
    };
    let column_contains = |column: &&str| sql!(template, column = Fragment::text(*column), text);
    Fragment::joined(" OR ", columns.iter().map(column_contains))
}

/// Returns the clauses after `FROM` that select any `limit` rows `o` in `state`.
fn limited_rows(names: &TableNames, state: State, limit: usize) -> Fragment {
    let template = match (names.backend, state) {
        // With a large backlog, PostgreSQL would expect a table scan to reach the limit early. That
        // scan reads all delivered rows first. The order selects the index of pending rows.
        (DbBackend::Postgres, State::Pending) if names.spans_subscriptions => {
            "{subscription_table} AS s CROSS JOIN LATERAL (\
             \n      SELECT o.* FROM {table} AS o{in_queue_order} WHERE o.subscription_id = s.id AND {state}\
             \n      ORDER BY o.next_attempt_at, o.sequence LIMIT {limit}\
             \n    ) AS o WHERE s.outbox = {outbox_key} LIMIT {limit}"
        }
        _ => "{each_subscription}{table} AS o{no_primary} WHERE {o_scope}{state} LIMIT {limit}",
    };
    table_sql!(
        names,
        template,
        state = state.condition(),
        limit = inline_number(limit),
    )
}

fn pending_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT COUNT(*) AS pending FROM (SELECT 1 AS one FROM {rows}) AS p",
        rows = limited_rows(names, State::Pending, MAX_COUNTED_EVENTS + 1),
    )
}

fn pending_by_minute_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT {minute} AS minute, COUNT(*) AS events FROM (\
         \n  SELECT o.created_at FROM {rows}\
         \n) AS o GROUP BY 1",
        minute = epoch_minute(names.backend, "created_at"),
        rows = limited_rows(names, State::Pending, MAX_COUNTED_EVENTS + 1),
    )
}

fn recorded_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT (SELECT COUNT(*) FROM (SELECT 1 AS one FROM {outbox_table} AS o LIMIT {limit}) AS p) AS events,\
         \n  (SELECT o.created_at FROM {outbox_table} AS o ORDER BY o.sequence LIMIT 1) AS oldest_at,\
         \n  (SELECT o.created_at FROM {outbox_table} AS o ORDER BY o.sequence DESC LIMIT 1) AS newest_at",
        limit = inline_number(MAX_COUNTED_EVENTS + 1),
    )
}

fn sequence_range_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT (SELECT MIN(o.sequence) FROM {outbox_table} AS o) AS lowest, (SELECT MAX(o.sequence) FROM {outbox_table} AS o) AS highest",
    )
}

/// The undelivered events of one topic, within a [bounded sample](undelivered_sample).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct UndeliveredCounts {
    pub(crate) topic: String,
    pub(crate) pending: u64,
    pub(crate) retrying: u64,
    pub(crate) dead: u64,
    /// The earliest time at which a pending event became due. `None` if all pending events are
    /// still delayed, or there are none.
    pub(crate) due_since: Option<DateTimeUtc>,
    /// The lowest sequence among the pending events, ignoring events that are still delayed.
    pub(crate) first: Option<i64>,
    /// The events' subscription, in a count across subscriptions.
    pub(crate) subscription: Option<String>,
}

fn undelivered_statement(names: &TableNames) -> Statement {
    let columns = sql!(
        "o.topic, o.attempts, o.last_error, o.dead_lettered_at, o.next_attempt_at, o.sequence, {since} AS due_since",
        since = due_since(names, "o"),
    );
    statement!(
        names,
        "SELECT o.topic{subscription}, COUNT(CASE WHEN o.dead_lettered_at IS NULL THEN 1 END) AS pending,\
         \n  COUNT(CASE WHEN o.dead_lettered_at IS NULL AND {postponed} THEN 1 END) AS retrying,\
         \n  COUNT(o.dead_lettered_at) AS dead,\
         \n  MIN(CASE WHEN o.dead_lettered_at IS NULL AND {is_due} THEN o.due_since END) AS due_since,\
         \n  MIN(CASE WHEN o.dead_lettered_at IS NULL AND {is_due} THEN o.sequence END) AS first\
         \nFROM {events} GROUP BY o.topic{subscription} ORDER BY o.topic{subscription}",
        subscription = names.if_spanning(", o.subscription"),
        postponed = postponed_condition("o."),
        is_due = has_been_due(names, "o"),
        events = undelivered_sample(names, &columns),
    )
}

/// Returns a derived table `o` with `columns` of a bounded sample of undelivered events: pending
/// events and dead letters, each limited to [`MAX_SCANNED_EVENTS`] plus one. The extra row lets
/// callers detect that the sample is incomplete.
fn undelivered_sample(names: &TableNames, columns: &Fragment) -> Fragment {
    let sample = |state: State| {
        table_sql!(
            names,
            "SELECT p.* FROM (\
             \n    SELECT {columns}{subscription} FROM {rows}\
             \n  ) AS p",
            columns,
            subscription = names.subscription_columns(),
            rows = limited_rows(names, state, MAX_SCANNED_EVENTS + 1),
        )
    };
    sql!(
        "(\n  {pending}\n  UNION ALL\n  {dead}\n) AS o",
        pending = sample(State::Pending),
        dead = sample(State::Dead),
    )
}

/// The undelivered events that have the same last error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ErrorGroup {
    pub(crate) error: String,
    pub(crate) retrying: u64,
    pub(crate) dead: u64,
    /// One of the events' topics.
    pub(crate) topic: String,
    /// The number of distinct topics.
    pub(crate) topics: u64,
    /// One of the topics of the events that are being retried. Empty if there are none.
    pub(crate) retrying_topic: String,
    /// The number of distinct topics among the events that are being retried.
    pub(crate) retrying_topics: u64,
    /// The events' subscriptions, in a count across subscriptions.
    pub(crate) subscriptions: Option<SubscriptionGroup>,
}

/// Builds the query for the `limit` largest [`ErrorGroup`]s.
fn errors_statement(names: &TableNames, limit: usize) -> Statement {
    const COLUMNS: &str = "o.topic, o.attempts, o.dead_lettered_at, o.last_error";
    // A dead letter that an operator has retried keeps its old `last_error`, and must not count.
    statement!(
        names,
        "SELECT o.last_error AS error, COUNT(CASE WHEN o.dead_lettered_at IS NULL THEN 1 END) AS retrying,\
         \n  COUNT(o.dead_lettered_at) AS dead, MIN(o.topic) AS topic, COUNT(DISTINCT o.topic) AS topics,\
         \n  MIN(CASE WHEN o.dead_lettered_at IS NULL THEN o.topic END) AS retrying_topic,\
         \n  COUNT(DISTINCT CASE WHEN o.dead_lettered_at IS NULL THEN o.topic END) AS retrying_topics{subscriptions}\
         \nFROM {events} WHERE o.last_error IS NOT NULL AND ({postponed} OR o.dead_lettered_at IS NOT NULL)\
         \nGROUP BY o.last_error ORDER BY COUNT(*) DESC, o.last_error LIMIT {limit}",
        subscriptions = names.if_spanning(
            ",\n  MIN(o.subscription) AS subscription, COUNT(DISTINCT o.subscription_id) AS subscriptions"
        ),
        events = undelivered_sample(names, &Fragment::text(COLUMNS)),
        postponed = postponed_condition("o."),
        limit = number(limit),
    )
}

/// Pairs of a minute since the Unix epoch and the number of events in that minute.
pub(crate) type CountsByMinute = Vec<(i64, u64)>;

fn read_minute(row: &QueryResult) -> Result<(i64, u64), DbErr> {
    Ok((row.try_get("", "minute")?, count(row, "events")?))
}

/// Returns an expression for the timestamp `o.{column}` in whole minutes since the Unix epoch.
fn epoch_minute(backend: DbBackend, column: &'static str) -> Fragment {
    let template = match backend {
        DbBackend::Postgres => "CAST(floor(extract(epoch FROM o.{column}) / 60) AS bigint)",
        DbBackend::MySql => "TIMESTAMPDIFF(MINUTE, '1970-01-01', o.{column})",
        _ => "strftime('%s', o.{column}) / 60",
    };
    sql!(template, column = Fragment::text(column))
}

fn written_statement(names: &TableNames, from: i64, below: i64) -> Statement {
    statement!(
        names,
        "SELECT {minute} AS minute, COUNT(*) AS events FROM {outbox_table} AS o\
         \nWHERE o.sequence >= {from} AND o.sequence < {below} GROUP BY 1",
        minute = epoch_minute(names.backend, "created_at"),
        from,
        below,
    )
}

/// The events that reached a [`FinalState`] in the same minute.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FinishedCount {
    /// Minutes since the Unix epoch.
    pub(crate) minute: i64,
    pub(crate) events: u64,
    /// The earliest time at which one of these events became due.
    pub(crate) due_since: Option<DateTimeUtc>,
}

/// Builds the query for the [`FinishedCount`]s of the last hour.
fn finished_statement(names: &TableNames, final_state: FinalState) -> Statement {
    let column = final_state.column();
    let state = match final_state {
        FinalState::Published => State::Delivered,
        FinalState::DeadLettered => State::Dead,
    };
    statement!(
        names,
        "SELECT {minute} AS minute, COUNT(*) AS events, MIN(o.due_since) AS due_since FROM (\
         \n  SELECT o.{column}, {due_since} AS due_since FROM {each_subscription}{table} AS o{no_primary} WHERE {o_scope}{state} AND o.{column} >= {since}\
         \n  ORDER BY o.{column} DESC LIMIT {limit}\
         \n) AS o GROUP BY 1",
        minute = epoch_minute(names.backend, column),
        due_since = due_since(names, "o"),
        column = Fragment::text(column),
        state = state.condition(),
        since = names.before(HOUR),
        limit = inline_number(MAX_COUNTED_EVENTS + 1),
    )
}

/// The events that were written in the same minute and delivered in the same minute. Minutes are
/// numbered from the Unix epoch, and are `None` unless they are in the last hour.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ActivityCount {
    pub(crate) written_minute: Option<i64>,
    pub(crate) delivered_minute: Option<i64>,
    pub(crate) events: u64,
    /// The earliest time at which one of these events became due, if `delivered_minute` is set.
    pub(crate) due_since: Option<DateTimeUtc>,
}

fn activity_statement(names: &TableNames, from: i64) -> Statement {
    statement!(
        names,
        "SELECT CASE WHEN o.created_at >= {since} THEN {written} END AS written_minute,\
         \n  CASE WHEN o.published_at >= {since} THEN {delivered} END AS delivered_minute,\
         \n  COUNT(*) AS events, MIN(CASE WHEN o.published_at >= {since} THEN {due_since} END) AS due_since\
         \nFROM {rows}\
         \nWHERE {of}sequence >= {from} AND (o.created_at >= {since} OR o.published_at >= {since}) GROUP BY 1, 2",
        since = names.before(HOUR),
        written = epoch_minute(names.backend, "created_at"),
        delivered = epoch_minute(names.backend, "published_at"),
        due_since = due_since(names, "o"),
        rows = rows_by_sequence(names, &Fragment::default()),
        of = Fragment::text(scanned_qualifier(names)),
        from,
    )
}

fn first_written_statement(names: &TableNames, from: i64) -> Statement {
    statement!(
        names,
        "SELECT o.created_at FROM {outbox_table} AS o WHERE o.sequence >= {from} ORDER BY o.sequence LIMIT 1",
        from,
    )
}

/// The period for which the outbox table still holds published events.
#[derive(Debug, Clone, Copy, FromQueryResult)]
pub(crate) struct RetainedRange {
    /// The earliest `published_at` in the table. `None` if it holds no delivered event.
    pub(crate) since: Option<DateTimeUtc>,
    /// The database's current time.
    #[sea_orm(from_alias = "hare_now")]
    pub(crate) now: DateTimeUtc,
}

fn retained_range_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT (\
         \n  SELECT o.published_at FROM {outbox_table} AS o{no_primary} WHERE o.published_at IS NOT NULL ORDER BY o.published_at LIMIT 1\
         \n) AS since, {now} AS hare_now",
    )
}

/// An operator action, as recorded in `hare_operation`.
#[derive(Debug, Clone, PartialEq, Eq, FromQueryResult)]
pub(crate) struct Operation {
    /// The name of the outbox, followed by `#` and an id for a subscription.
    outbox: String,
    pub(crate) action: String,
    pub(crate) topic: Option<String>,
    pub(crate) operator: Option<String>,
    pub(crate) reason: Option<String>,
    pub(crate) events: Option<i64>,
    pub(crate) began_at: DateTimeUtc,
    pub(crate) holds_until: Option<DateTimeUtc>,
    pub(crate) ended_at: Option<DateTimeUtc>,
    pub(crate) ended_by: Option<String>,
}

impl Operation {
    /// Returns the id of the subscription, if the action applied to only one.
    pub(crate) fn subscription_id(&self) -> Option<i64> {
        parse_subscription_name(&self.outbox).map(|(_, id)| id)
    }
}

fn operations_statement(names: &TableNames, outbox: &OutboxName) -> Statement {
    statement!(
        names,
        "SELECT outbox, action, topic, operator, reason, events, began_at, holds_until, ended_at, ended_by FROM hare_operation AS o\
         \nWHERE {of_outbox} ORDER BY began_at DESC, id DESC LIMIT {limit}",
        of_outbox = belongs_to_outbox(names, outbox),
        limit = inline_number(MAX_LISTED_OPERATIONS),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let narrow = SearchFilter {
            state: Some(State::Retrying),
            topics: TopicFilter::of_patterns(&["shop.order.created"], &[]),
            ordering_key: Some("k".to_owned()),
            text: Some("refused".to_owned()),
            body: Some("order 7".to_owned()),
            ..SearchFilter::default()
        };
        let outbox = OutboxName {
            qualified: "public.hare_outbox".to_owned(),
            is_external: false,
        };
        let range = SearchScope::Sequences {
            from: 7,
            below: 100,
        };
        vec![
            hits_statement(names, &SearchFilter::default(), range, 50),
            hits_statement(names, &narrow, SearchScope::Undelivered { below: 100 }, 50),
            ids_statement(names, &narrow, SearchScope::Undelivered { below: 100 }, 50),
            pending_statement(names),
            sequence_range_statement(names),
            undelivered_statement(names),
            errors_statement(names, 10),
            written_statement(names, 7, 100),
            finished_statement(names, FinalState::Published),
            finished_statement(names, FinalState::DeadLettered),
            retained_range_statement(names),
            operations_statement(names, &outbox),
            recorded_statement(names),
            hits_statement(names, &narrow, range, 50),
            activity_statement(names, 7),
            first_written_statement(names, 7),
        ]
    }

    reviewed_queue_sql!(every_statement);

    mod across_subscriptions {
        use super::*;

        reviewed_sql!(|outbox| {
            let names = &outbox.across_subscriptions();
            let filter = |state| SearchFilter {
                state,
                text: Some("refused".to_owned()),
                transaction_id: Some(Uuid::nil()),
                ids: Some(vec![Uuid::nil()]),
                covers_subscriptions: true,
                after: Some(Cursor::below(99)),
                ..SearchFilter::default()
            };
            let (dead, delivered) = (filter(Some(State::Dead)), filter(Some(State::Delivered)));
            let range = SearchScope::Sequences {
                from: 7,
                below: 100,
            };
            let name = OutboxName {
                qualified: "public.hare_outbox".to_owned(),
                is_external: false,
            };
            vec![
                hits_statement(outbox, &filter(None), range, 50),
                ids_statement(outbox, &delivered, range, 50),
                pending_by_minute_statement(outbox),
                hits_statement(names, &delivered, range, 50),
                ids_statement(names, &dead, SearchScope::Undelivered { below: 100 }, 50),
                pending_statement(names),
                undelivered_statement(names),
                errors_statement(names, 10),
                finished_statement(names, FinalState::DeadLettered),
                activity_statement(names, 7),
                operations_statement(names, &name),
            ]
        });
    }
}
