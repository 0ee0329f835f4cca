//! Counts the backlog, and defines its terms for all statements that report on it.
//!
//! [`is_pending`] and [`is_dead`] repeat the predicates of the partial indexes, so that the planner
//! can use those indexes.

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
    statement!(
        names,
        "SELECT CASE{cases} ELSE -1 END AS receiver, COUNT(*) AS pending,\
         \n  MIN(CASE WHEN {is_due} THEN {since} END) AS oldest, {now} AS hare_now\
         \n{pending} GROUP BY 1",
        cases = Fragment::joined("", cases),
        is_due = has_been_due(names, "o"),
        since = due_since(names, "o"),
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

/// Builds the query for the [`Backlog`]. Its `oldest` column is the time at which the first pending
/// event became due, ignoring events that are still delayed.
fn backlog_statement(names: &TableNames, topics: &TopicFilter) -> Statement {
    // Order by `sequence + 0`, which cannot use the primary key. A scan in primary key order would
    // read all older published events before it reached a pending one.
    statement!(
        names,
        "SELECT (SELECT COUNT(*) {pending}) AS pending,\
         \n  (SELECT {since} {pending} AND {is_due} ORDER BY o.sequence + 0 LIMIT 1) AS oldest,\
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
