//! Counts undelivered events, or the changes in an audit log, by topic.

use std::collections::BTreeMap;
use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbErr, QueryResult, Statement};

use crate::error::Error;
use crate::event::RecordedChanges;
use crate::event::backlog::Counts;
use crate::event::topics::TopicFilter;
use crate::store::queue::backlog::{
    grouped_statement, is_dead, is_pending, oldest_pending_age, undelayed_since,
};
use crate::store::queue::waiting::{due_since, has_been_due};
use crate::store::run::{Store, count};
use crate::store::sql::conventions::last_error::{postponed_condition, unsuccessful_condition};
use crate::store::sql::table::TableNames;
use crate::store::sql::topics::{and_topics, and_topics_indexed, unindexed_topic};
use crate::store::sql::{sql, statement, table_sql};

impl Store {
    /// Counts the unpublished events of these topics. Topics that have none are omitted. Takes no
    /// locks.
    ///
    /// The counts come from one statement. A second one measures the ages if the first due event of
    /// a topic was delayed, because another event may then have been due for longer.
    pub(crate) async fn backlog_by_topic(
        &self,
        topics: &TopicFilter,
    ) -> Result<BTreeMap<String, Counts>, Error> {
        const DURING: &str = "counting the backlog";
        let statement = backlog_statement(&self.names, topics);
        let mut backlogs: BTreeMap<String, Counts> = BTreeMap::new();
        let mut are_ages_known = true;
        // A topic has up to three rows: for its pending events, blocked events and dead letters.
        for (topic, counts, is_age_known) in self.all(DURING, statement, read_backlog).await? {
            backlogs.entry(topic).or_default().add(&counts);
            are_ages_known &= is_age_known;
        }
        if !are_ages_known {
            let statement = ages_statement(&self.names, topics);
            for (topic, age) in self.all(DURING, statement, read_age).await? {
                // Events may have been written or delivered between the two statements.
                if let Some(counts) = backlogs.get_mut(&topic).filter(|counts| counts.pending > 0) {
                    counts.oldest_pending_age = age;
                }
            }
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

/// Decodes a topic, its counts, and whether their age is known. An unknown age is zero.
fn read_backlog(row: &QueryResult) -> Result<(String, Counts, bool), DbErr> {
    let count = |column| count(row, column);
    let (topic, oldest_pending_age) = read_age(row)?;
    let counts = Counts {
        pending: count("pending")?,
        leased: count("leased")?,
        waiting: count("waiting")?,
        retrying: count("retrying")?,
        retry_due: count("unsuccessful")?.saturating_sub(count("retrying")?),
        held_back: count("held_back")?,
        oldest_pending_age,
        dead_lettered: count("dead_lettered")?,
    };
    let first_due: Option<i64> = row.try_get("", "lowest")?;
    let oldest: Option<DateTimeUtc> = row.try_get("", "oldest")?;
    Ok((topic, counts, first_due.is_none() || oldest.is_some()))
}

fn read_age(row: &QueryResult) -> Result<(String, Option<Duration>), DbErr> {
    Ok((row.try_get("", "topic")?, oldest_pending_age(row)?))
}

fn ages_statement(names: &TableNames, topics: &TopicFilter) -> Statement {
    let topic = sql!(
        "{topic} AS topic",
        topic = unindexed_topic(names.backend, "o.")
    );
    grouped_statement(names, topics, &topic)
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
        since = undelayed_since(&due_since(names, "f"), "f"),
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
        ages_statement(names, &TopicFilter::default()),
    ]);
}
