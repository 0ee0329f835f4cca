//! Statistics for the dashboard: the backlog, its errors, and the activity of the last hour.
//!
//! The table may hold millions of events. Each statement therefore reads a range of sequences, or a
//! limited number of rows (see [`MAX_SCANNED_EVENTS`] and [`MAX_COUNTED_EVENTS`]). Callers must
//! report when a result may be incomplete.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, DbErr, FromQueryResult, QueryResult, Statement};

use super::search::{State, rows_by_sequence, scanned_qualifier};
use super::status::read_recorded;
use crate::error::Error;
use crate::event::RecordedChanges;
use crate::store::operate::cleanup::FinalState;
use crate::store::queue::waiting::{due_since, has_been_due};
use crate::store::run::{Store, count, model, or_default};
use crate::store::sql::conventions::last_error::postponed_condition;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, inline_number, number, sql, statement, table_sql};
use crate::store::subscriptions::listing::SubscriptionGroup;

/// The maximum number of pending events whose rows are read for statistics. The same limit applies
/// separately to dead letters.
pub(crate) const MAX_SCANNED_EVENTS: usize = 20_000;

/// The maximum number of events that a count scans through an index.
pub(crate) const MAX_COUNTED_EVENTS: usize = 200_000;

const DURING_LAST_HOUR: &str = "counting events of the last hour";

const HOUR: Duration = Duration::from_hours(1);

impl Store {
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
        _ => "{each_subscription}{table} AS o{by_state} WHERE {o_scope}{state} LIMIT {limit}",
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
         \n  SELECT o.{column}, {due_since} AS due_since FROM {each_subscription}{table} AS o{by_state} WHERE {o_scope}{state} AND o.{column} >= {since}\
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

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        vec![
            pending_statement(names),
            undelivered_statement(names),
            errors_statement(names, 10),
            written_statement(names, 7, 100),
            finished_statement(names, FinalState::Published),
            finished_statement(names, FinalState::DeadLettered),
            retained_range_statement(names),
            recorded_statement(names),
            activity_statement(names, 7),
            first_written_statement(names, 7),
        ]
    }

    reviewed_queue_sql!(every_statement);

    mod across_subscriptions {
        use super::*;

        reviewed_sql!(|outbox| {
            let names = &outbox.across_subscriptions();
            vec![
                pending_by_minute_statement(outbox),
                pending_statement(names),
                undelivered_statement(names),
                errors_statement(names, 10),
                finished_statement(names, FinalState::DeadLettered),
                activity_statement(names, 7),
            ]
        });
    }
}
