//! Counts undelivered events, or the changes in an audit log, by topic.

use std::collections::BTreeMap;

use sea_orm::{DbErr, QueryResult, Statement};

use crate::error::Error;
use crate::event::RecordedChanges;
use crate::event::backlog::Counts;
use crate::event::topics::TopicFilter;
use crate::store::queue::backlog::{is_dead, is_pending, oldest_pending_age};
use crate::store::queue::waiting::{due_since, has_been_due};
use crate::store::run::{Store, count};
use crate::store::sql::conventions::last_error::{postponed_condition, unsuccessful_condition};
use crate::store::sql::table::TableNames;
use crate::store::sql::topics::{and_topics, and_topics_indexed, unindexed_topic};
use crate::store::sql::{statement, table_sql};

/// The unpublished events of one topic.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct TopicBacklog {
    pub(crate) counts: Counts,
    /// The lowest sequence among the pending events that are not delayed. `None` if there are none.
    pub(crate) first_due_sequence: Option<i64>,
}

impl Store {
    /// Counts the unpublished events of these topics in a single statement. Topics that have none
    /// are omitted. Takes no locks.
    pub(crate) async fn backlog_by_topic(
        &self,
        topics: &TopicFilter,
    ) -> Result<BTreeMap<String, TopicBacklog>, Error> {
        let statement = backlog_statement(&self.names, topics);
        let read = |row: &QueryResult| Ok((row.try_get("", "topic")?, read_backlog(row)?));
        let mut backlogs: BTreeMap<String, TopicBacklog> = BTreeMap::new();
        for (topic, partial) in self.all("counting the backlog", statement, read).await? {
            // The query returns up to three rows per topic: for its pending events, its blocked
            // events and its dead letters. Add up their counts. Only the row of pending events sets
            // `oldest_pending_age` and `first_due_sequence`, so `or` picks that row's values.
            let total = backlogs.entry(topic).or_default();
            total.counts.add(&partial.counts);
            total.counts.oldest_pending_age = total
                .counts
                .oldest_pending_age
                .or(partial.counts.oldest_pending_age);
            total.first_due_sequence = total.first_due_sequence.or(partial.first_due_sequence);
        }
        Ok(backlogs)
    }

    /// Counts all events of these topics, whatever their status. Takes no locks.
    pub(crate) async fn recorded_by_topic(
        &self,
        topics: &TopicFilter,
    ) -> Result<BTreeMap<String, RecordedChanges>, Error> {
        let statement = recorded_statement(&self.names, topics);
        let read = |row: &QueryResult| Ok((row.try_get("", "topic")?, read_recorded(row)?));
        let rows: Vec<(String, RecordedChanges)> = self
            .all("counting recorded changes", statement, read)
            .await?;
        Ok(rows.into_iter().collect())
    }
}

/// Decodes the columns `events`, `oldest_at` and `newest_at`.
pub(super) fn read_recorded(row: &QueryResult) -> Result<RecordedChanges, DbErr> {
    Ok(RecordedChanges {
        count: count(row, "events")?,
        oldest_at: row.try_get("", "oldest_at")?,
        newest_at: row.try_get("", "newest_at")?,
    })
}

/// Builds the query for each topic's number of events and the times of its first and last event.
///
/// The index on topics covers the count, so only two rows per topic are read from the table.
fn recorded_statement(names: &TableNames, topics: &TopicFilter) -> Statement {
    statement!(
        names,
        "SELECT s.topic, s.events,\
         \n  (SELECT f.created_at FROM {table} AS f WHERE {f_scope}f.sequence = s.lowest) AS oldest_at,\
         \n  (SELECT f.created_at FROM {table} AS f WHERE {f_scope}f.sequence = s.highest) AS newest_at\
         \nFROM (\
         \n  SELECT o.topic, COUNT(*) AS events, MIN(o.sequence) AS lowest, MAX(o.sequence) AS highest\
         \n  FROM {table} AS o WHERE {o_scope}1 = 1{topics} GROUP BY o.topic\
         \n) AS s",
        topics = and_topics_indexed(names.backend, "o.", topics),
    )
}

fn read_backlog(row: &QueryResult) -> Result<TopicBacklog, DbErr> {
    let count = |column| count(row, column);
    Ok(TopicBacklog {
        counts: Counts {
            pending: count("pending")?,
            leased: count("leased")?,
            waiting: count("waiting")?,
            retrying: count("retrying")?,
            retry_due: count("unsuccessful")?.saturating_sub(count("retrying")?),
            held_back: count("held_back")?,
            oldest_pending_age: oldest_pending_age(row)?,
            dead_lettered: count("dead_lettered")?,
        },
        first_due_sequence: row.try_get("", "lowest")?,
    })
}

/// Builds the query for the backlog of each topic. It is a union of three counts: pending events,
/// pending events that are blocked by a failed event of their key (`held_back`), and dead letters.
///
/// The branches group by [`unindexed_topic`] to avoid the index on topics, which also contains
/// every published event.
fn backlog_statement(names: &TableNames, topics: &TopicFilter) -> Statement {
    let waits = table_sql!(
        names,
        "o.next_attempt_at > {now} AND o.next_attempt_at <> {parked} AND (o.lease_until IS NULL OR o.lease_until < {now})",
    );
    statement!(
        names,
        "SELECT s.topic, s.pending, s.leased, s.waiting, s.retrying, s.unsuccessful, s.held_back, s.dead_lettered, s.lowest,\
         \n  (SELECT {since} FROM {table} AS f WHERE {f_scope}f.sequence = s.lowest) AS oldest, {now} AS hare_now\
         \nFROM (\
         \n  SELECT {topic} AS topic, COUNT(*) AS pending,\
         \n    COUNT(CASE WHEN o.lease_until >= {now} THEN 1 END) AS leased,\
         \n    COUNT(CASE WHEN {waits} THEN 1 END) AS waiting,\
         \n    COUNT(CASE WHEN {postponed} AND {waits} THEN 1 END) AS retrying,\
         \n    COUNT(CASE WHEN {unsuccessful} THEN 1 END) AS unsuccessful,\
         \n    0 AS held_back, 0 AS dead_lettered, MIN(CASE WHEN {is_due} THEN o.sequence END) AS lowest\
         \n  FROM {table} AS o{no_primary} WHERE {o_scope}{is_pending}{topics} GROUP BY 1\
         \n  UNION ALL\
         \n  SELECT {topic}, 0, 0, 0, 0, 0, COUNT(*), 0, NULL\
         \n  FROM (\
         \n    SELECT d.ordering_key, MIN(d.sequence) AS sequence FROM {table} AS d{no_primary}\
         \n    WHERE {d_scope}d.published_at IS NULL AND d.ordering_key IS NOT NULL\
         \n      AND (d.dead_lettered_at IS NULL AND {blocker_unsuccessful} OR d.dead_lettered_at IS NOT NULL AND NOT d.releases_key)\
         \n    GROUP BY d.ordering_key\
         \n  ) AS b JOIN {table} AS o{no_primary} ON o.ordering_key = b.ordering_key AND o.sequence > b.sequence\
         \n  WHERE {o_scope}{is_pending}{topics} GROUP BY 1\
         \n  UNION ALL\
         \n  SELECT {topic}, 0, 0, 0, 0, 0, 0, COUNT(*), NULL\
         \n  FROM {table} AS o{no_primary} WHERE {o_scope}{is_dead}{topics} GROUP BY 1\
         \n) AS s",
        is_pending = is_pending("o."),
        is_dead = is_dead("o."),
        since = due_since(names, "f"),
        is_due = has_been_due(names, "o"),
        postponed = postponed_condition("o."),
        unsuccessful = unsuccessful_condition("o."),
        blocker_unsuccessful = unsuccessful_condition("d."),
        waits,
        topic = unindexed_topic(names.backend, "o."),
        topics = and_topics(names.backend, "o.", topics),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_queue_sql!(|names| vec![
        backlog_statement(names, &TopicFilter::default()),
        recorded_statement(names, &TopicFilter::default()),
    ]);
}
