//! Finds unavailable receivers, from the errors that relays have left on pending events.

use sea_orm::{QueryResult, Statement};

use crate::error::Error;
use crate::event::outage::Outage;
use crate::event::topics::TopicFilter;
use crate::store::queue::backlog::is_pending;
use crate::store::queue::waiting::due_since;
use crate::store::run::Store;
use crate::store::sql::conventions::last_error::{outage_condition, outage_error};
use crate::store::sql::table::TableNames;
use crate::store::sql::topics::and_topics;
use crate::store::sql::{Fragment, inline_number, sql, statement};

/// The maximum number of combinations of an error and a topic that one query returns.
const MAX_GROUPS: usize = 100;

impl Store {
    /// Returns one outage for each distinct error among the pending events of these topics, oldest
    /// first. It reads `max_scanned` events, or the whole backlog for `None`. Takes no locks.
    pub(crate) async fn find_outages(
        &self,
        topics: &TopicFilter,
        max_scanned: Option<usize>,
    ) -> Result<Vec<Outage>, Error> {
        let read = |row: &QueryResult| {
            let last_error: String = row.try_get("", "last_error")?;
            Ok(Outage {
                subscription: None,
                topics: vec![row.try_get("", "topic")?],
                error: outage_error(&last_error).unwrap_or(&last_error).to_owned(),
                waiting_since: row.try_get("", "waiting_since")?,
            })
        };
        let statement = outages_statement(&self.names, topics, max_scanned);
        let mut outages: Vec<Outage> = Vec::new();
        for group in self.all("looking for outages", statement, read).await? {
            match outages.iter_mut().find(|known| known.error == group.error) {
                Some(known) => known.topics.extend(group.topics),
                None => outages.push(group),
            }
        }
        for outage in &mut outages {
            outage.subscription = self.subscription_name().map(str::to_owned);
            outage.topics.sort_unstable();
            outage.topics.dedup();
        }
        Ok(outages)
    }
}

fn outages_statement(
    names: &TableNames,
    topics: &TopicFilter,
    max_scanned: Option<usize>,
) -> Statement {
    let limit = |events| sql!(" LIMIT {events}", events = inline_number(events));
    statement!(
        names,
        "SELECT p.last_error, p.topic, MIN(p.since) AS waiting_since FROM (\
         \n  SELECT o.last_error, o.topic, CASE WHEN {outage} THEN {since} END AS since\
         \n  FROM {table} AS o{no_primary}\
         \n  WHERE {o_scope}{is_pending}{topics}{limit}\
         \n) AS p WHERE p.since IS NOT NULL\
         \nGROUP BY p.last_error, p.topic ORDER BY waiting_since, p.topic LIMIT {max_groups}",
        is_pending = is_pending("o."),
        outage = outage_condition(),
        since = due_since(names, "o"),
        topics = and_topics(names.backend, "o.", topics),
        limit = max_scanned.map_or_else(Fragment::default, limit),
        max_groups = inline_number(MAX_GROUPS),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_queue_sql!(|names| vec![
        outages_statement(names, &TopicFilter::default(), None),
        outages_statement(names, &TopicFilter::default(), Some(100)),
    ]);
}
