//! Counts the backlog, and defines *pending*, *dead* and *oldest* for all reporting statements.
//!
//! [`is_pending`] and [`is_dead`] repeat the predicates of the partial indexes, so that the planner
//! can use those indexes.
//!
//! The *oldest* pending event is the one that has been due for the [longest time](earliest_due). A
//! scheduled or retried event can have a lower sequence, although it became due later. Tested in
//! `tests/subscriptions/reminder_lag.rs`.

use std::collections::HashMap;
use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbErr, QueryResult, Statement};

use super::waiting::{due_since, has_been_due};
use crate::error::Error;
use crate::event::Backlog;
use crate::event::topics::TopicFilter;
use crate::store::run::{Store, count};
use crate::store::sql::table::TableNames;
use crate::store::sql::topics::and_topics;
use crate::store::sql::{Fragment, inline_number, sql, statement, table_sql};

/// Returns the condition that a row is pending. `prefix` is a table alias with a dot, or empty.
pub(in crate::store) fn is_pending(prefix: &str) -> Fragment {
    sql!(
        "{of}published_at IS NULL AND {of}dead_lettered_at IS NULL",
        of = Fragment::text(prefix)
    )
}

/// Returns the condition that a row is a dead letter. For `prefix`, see [`is_pending`].
pub(in crate::store) fn is_dead(prefix: &str) -> Fragment {
    sql!(
        "{of}published_at IS NULL AND {of}dead_lettered_at IS NOT NULL",
        of = Fragment::text(prefix)
    )
}

/// Returns an aggregate for the time at which the oldest of the pending rows `o` became due, or
/// null if none is due. `since` is their [`due_since`].
pub(in crate::store) fn earliest_due(names: &TableNames, since: &Fragment) -> Fragment {
    sql!(
        "MIN(CASE WHEN {is_due} THEN {since} END)",
        is_due = has_been_due(names, "o"),
        since
    )
}

/// Returns an expression for `since`, the [`due_since`] of the row `alias`, or null if the row
/// became due later than it was written.
///
/// On the first due row by sequence, it is a shortcut for [`earliest_due`], because the other rows
/// were written later. In a subscription, that aggregate looks up the event of almost every row.
pub(in crate::store) fn undelayed_since(since: &Fragment, alias: &str) -> Fragment {
    sql!(
        "CASE WHEN {since} = {of}.created_at THEN {of}.created_at END",
        since,
        of = Fragment::text(alias)
    )
}

impl Store {
    /// Counts the unpublished events of these topics. Takes no locks.
    pub(crate) async fn backlog(&self, topics: &TopicFilter) -> Result<Backlog, Error> {
        let statement = backlog_statement(&self.names, topics);
        self.one("counting the backlog", statement, |row| {
            Ok(Backlog {
                pending: count(row, "pending")?,
                oldest_pending_age: oldest_pending_age(row)?,
                dead_lettered: count(row, "dead_lettered")?,
            })
        })
        .await
    }

    /// Measures the pending events of `topics` for each of `receivers`, with one scan. The filters
    /// in `receivers` must not overlap. Takes no locks.
    pub(crate) async fn receiver_backlogs(
        &self,
        topics: &TopicFilter,
        receivers: &[TopicFilter],
    ) -> Result<Vec<ReceiverBacklog>, Error> {
        let statement = receiver_backlogs_statement(&self.names, topics, receivers);
        let read = |row: &QueryResult| {
            let backlog = ReceiverBacklog {
                pending: count(row, "pending")?,
                lag: oldest_pending_age(row)?.unwrap_or_default(),
            };
            Ok((row.try_get::<i32>("", "receiver")?, backlog))
        };
        let rows = self.all("measuring the lag", statement, read).await?;
        let by_index: HashMap<i32, ReceiverBacklog> = rows.into_iter().collect();
        let backlogs = (0..).map(|index| by_index.get(&index).copied().unwrap_or_default());
        Ok(backlogs.take(receivers.len()).collect())
    }
}

/// The pending events of one receiver.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ReceiverBacklog {
    pub(crate) pending: u64,
    /// The longest time that one of them has been due, or zero if none is due.
    pub(crate) lag: Duration,
}

/// Builds a query with a row for each receiver that has pending events. The `receiver` column is
/// an index into `receivers`, which must not be empty.
fn receiver_backlogs_statement(
    names: &TableNames,
    topics: &TopicFilter,
    receivers: &[TopicFilter],
) -> Statement {
    let cases = receivers.iter().enumerate().map(|(index, filter)| {
        sql!(
            " WHEN true{topics} THEN {index}",
            topics = and_topics(names.backend, "o.", filter),
            index = inline_number(index),
        )
    });
    let receiver = sql!(
        "CASE{cases} ELSE -1 END AS receiver",
        cases = Fragment::joined("", cases)
    );
    grouped_statement(names, topics, &receiver)
}

/// Builds a query for the [age](oldest_pending_age) of the pending events `o`, grouped by `column`.
pub(in crate::store) fn grouped_statement(
    names: &TableNames,
    topics: &TopicFilter,
    column: &Fragment,
) -> Statement {
    statement!(
        names,
        "SELECT {column}, COUNT(*) AS pending,\
         \n  {oldest} AS oldest, {now} AS hare_now\
         \n{pending} GROUP BY 1",
        column,
        oldest = earliest_due(names, &due_since(names, "o")),
        pending = from_queue(names, &is_pending("o."), topics),
    )
}

/// Returns how long the oldest pending event has been due, or `None` if no event is pending.
///
/// Reads the columns `pending` (a count), `oldest` (when that event became due) and `hare_now` (the
/// database's time).
pub(in crate::store) fn oldest_pending_age(row: &QueryResult) -> Result<Option<Duration>, DbErr> {
    let oldest: Option<DateTimeUtc> = row.try_get("", "oldest")?;
    let now: DateTimeUtc = row.try_get("", "hare_now")?;
    // The age is zero if all pending events are delayed (`oldest` is null), or if the oldest was
    // written with a clock that is ahead of the database's.
    let age = oldest.and_then(|oldest| (now - oldest).to_std().ok());
    Ok((count(row, "pending")? > 0).then_some(age.unwrap_or_default()))
}

fn backlog_statement(names: &TableNames, topics: &TopicFilter) -> Statement {
    // Sort instead of using `earliest_due`. For that aggregate, MariaDB scans all published events
    // if the backlog is large, or if an old snapshot keeps its index entries alive.
    statement!(
        names,
        "SELECT (SELECT COUNT(*) {pending}) AS pending,\
         \n  (SELECT {since} {pending} AND {is_due} ORDER BY 1 LIMIT 1) AS oldest,\
         \n  (SELECT COUNT(*) {dead}) AS dead_lettered,\
         \n  {now} AS hare_now",
        pending = from_queue(names, &is_pending("o."), topics),
        dead = from_queue(names, &is_dead("o."), topics),
        since = due_since(names, "o"),
        is_due = has_been_due(names, "o"),
    )
}

/// Returns the `FROM` and `WHERE` clauses for the rows `o` of these topics that are in `state`.
fn from_queue(names: &TableNames, state: &Fragment, topics: &TopicFilter) -> Fragment {
    table_sql!(
        names,
        "FROM {table} AS o{no_primary} WHERE {o_scope}{state}{topics}",
        state,
        topics = and_topics(names.backend, "o.", topics),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let all = TopicFilter::default();
        let receivers = ["a", "b.*"].map(|pattern| TopicFilter::of_patterns(&[pattern], &[]));
        vec![
            backlog_statement(names, &all),
            receiver_backlogs_statement(names, &all, &receivers),
        ]
    }

    reviewed_queue_sql!(every_statement);
}
