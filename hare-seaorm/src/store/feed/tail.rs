//! Maps sequences to event ids, so that a reader that follows the outbox can detect reused
//! sequences.
//!
//! Nothing here locks or writes.

use std::panic::{AssertUnwindSafe, catch_unwind};

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, DbErr, QueryResult, Statement};
use uuid::Uuid;

use super::Visibility;
use crate::error::Error;
use crate::event::topics::TopicFilter;
use crate::store::run::{Store, sequence};
use crate::store::sql::clock::time_value;
use crate::store::sql::table::TableNames;
use crate::store::sql::topics::and_topics;
use crate::store::sql::{Fragment, number, sql, statement};
use crate::store::write::not_before;

/// Identifies the event that currently has a sequence. After a failover or restore, another event
/// can reuse the same sequence.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NumberedEvent {
    pub(crate) sequence: i64,
    /// Nil if the value cannot be decoded.
    pub(crate) id: Uuid,
    /// `None` if the value cannot be decoded.
    pub(crate) created_at: Option<DateTimeUtc>,
    /// Whether it was written with a due time. A cancellation deletes such an event without a
    /// trace.
    pub(crate) is_scheduled: bool,
}

impl Store {
    /// Returns up to `limit` events of any topic whose sequence is at most `max_sequence`, highest
    /// first.
    pub(crate) async fn refs_down_from(
        &self,
        max_sequence: i64,
        limit: u64,
    ) -> Result<Vec<NumberedEvent>, Error> {
        let statement = down_from_statement(&self.names, max_sequence, limit);
        self.all(
            "looking for reused sequences",
            statement,
            read_numbered_event,
        )
        .await
    }

    /// Returns the event with the highest sequence up to `sequence`.
    pub(crate) async fn last_through(&self, sequence: i64) -> Result<Option<NumberedEvent>, Error> {
        if sequence <= 0 {
            return Ok(None);
        }
        Ok(self.refs_down_from(sequence, 1).await?.pop())
    }

    /// Returns the newest unscheduled event of `topics` among the 10,000 sequences up to `last`.
    pub(crate) async fn last_of_topics(
        &self,
        topics: &TopicFilter,
        last: i64,
    ) -> Result<Option<NumberedEvent>, Error> {
        let statement = last_of_topics_statement(&self.names, topics, last);
        self.optional(
            "looking for the last event of some topics",
            statement,
            read_numbered_event,
        )
        .await
    }

    /// Returns the committed event with the highest sequence.
    pub(crate) async fn newest_committed(&self) -> Result<Option<NumberedEvent>, Error> {
        const DURING: &str = "looking for new events";
        let statement = down_from_statement(&self.names, i64::MAX, 1);
        let rows = self
            .visible_rows(DURING, statement, Visibility::Committed)
            .await?;
        let newest = rows.first().map(read_numbered_event).transpose();
        newest.map_err(|error| Error::database(DURING, error))
    }

    /// Returns the highest sequence among the events that were created before `time`, or 0.
    pub(crate) async fn last_created_before(&self, time: DateTimeUtc) -> Result<i64, Error> {
        let statement = created_before_statement(&self.names, time);
        let found = self.all("dating a sequence", statement, sequence).await?;
        Ok(found.first().copied().unwrap_or(0))
    }
}

/// Returns the column that a [`NumberedEvent`] needs in addition to those of the event `o`.
pub(super) fn is_scheduled(backend: DbBackend) -> Fragment {
    let due = not_before::expression(backend, "o");
    sql!("({due}) IS NOT NULL AS hare_is_scheduled", due)
}

/// Decodes a row. Only the sequence is required, so that a corrupt row cannot stop a reader.
pub(super) fn read_numbered_event(row: &QueryResult) -> Result<NumberedEvent, DbErr> {
    // sqlx panics on PostgreSQL's infinite timestamps.
    let created_at = AssertUnwindSafe(|| row.try_get::<DateTimeUtc>("", "created_at").ok());
    Ok(NumberedEvent {
        sequence: sequence(row)?,
        id: row.try_get::<Uuid>("", "id").unwrap_or_default(),
        created_at: catch_unwind(created_at).ok().flatten(),
        is_scheduled: row.try_get("", "hare_is_scheduled")?,
    })
}

fn down_from_statement(names: &TableNames, max_sequence: i64, limit: u64) -> Statement {
    statement!(
        names,
        "SELECT o.sequence, o.id, o.created_at, {is_scheduled}\
         \nFROM {table} AS o WHERE o.sequence <= {last} ORDER BY o.sequence DESC LIMIT {limit}",
        is_scheduled = is_scheduled(names.backend),
        last = max_sequence,
        limit = number(limit),
    )
}

fn last_of_topics_statement(names: &TableNames, topics: &TopicFilter, last: i64) -> Statement {
    statement!(
        names,
        "SELECT o.sequence, o.id, o.created_at, {is_scheduled} FROM {table} AS o{by_primary}\
         \nWHERE o.sequence BETWEEN {first} AND {last}{topics} AND ({due}) IS NULL ORDER BY o.sequence DESC LIMIT 1",
        is_scheduled = is_scheduled(names.backend),
        first = last - 10_000,
        last,
        topics = and_topics(names.backend, "o.", topics),
        due = not_before::expression(names.backend, "o"),
    )
}

fn created_before_statement(names: &TableNames, time: DateTimeUtc) -> Statement {
    statement!(
        names,
        "SELECT o.sequence FROM {table} AS o{by_primary} WHERE o.created_at < {time}\
         \nORDER BY o.sequence DESC LIMIT 1",
        time = time_value(names.backend, Some(time)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        vec![
            last_of_topics_statement(names, &TopicFilter::of_patterns(&["shop.*"], &[]), 7),
            down_from_statement(names, 7, 1),
            created_before_statement(names, DateTimeUtc::UNIX_EPOCH),
        ]
    }

    reviewed_sql!(every_statement);
}
