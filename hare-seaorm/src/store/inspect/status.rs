//! Counts the changes in an audit log by topic.

use std::collections::BTreeMap;

use sea_orm::{DbErr, QueryResult, Statement};

use crate::error::Error;
use crate::event::RecordedChanges;
use crate::event::topics::TopicFilter;
use crate::store::run::{Store, count};
use crate::store::sql::statement;
use crate::store::sql::table::TableNames;
use crate::store::sql::topics::and_topics_indexed;

impl Store {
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

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_queue_sql!(|names| vec![recorded_statement(names, &TopicFilter::default()),]);
}
