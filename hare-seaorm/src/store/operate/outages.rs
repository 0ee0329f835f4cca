//! Keeps an outage visible after an operator has dead-lettered the events that carry its error.
//!
//! The relay stores the error again only at its next probe. Until then, a waiting event carries it.
//!
//! Invariant: that event is due, and neither blocked nor paused. Its delivery therefore ends the
//! report once the receiver has recovered. Tested in `tests/dashboard/stuck_events.rs`.

use sea_orm::Statement;
use uuid::Uuid;

use crate::error::Error;
use crate::event::outage::Outage;
use crate::event::topics::{TopicFilter, TopicPattern, stored_patterns};
use crate::store::queue::backlog::is_pending;
use crate::store::run::{Store, sequence};
use crate::store::sql::conventions::last_error::outage_text;
use crate::store::sql::table::TableNames;
use crate::store::sql::topics::and_topics;
use crate::store::sql::{Fragment, statement, table_sql, unindexed};

const DURING: &str = "keeping the report of an outage";

impl Store {
    /// Copies the error of `outage` to an event that waits for the same receiver, if there is one.
    pub(crate) async fn copy_outage(&self, outage: &Outage) -> Result<(), Error> {
        let holds = self.active_holds(&self.name_in_operations().await?).await?;
        let paused = stored_patterns(&Vec::from_iter(holds.into_iter().map(|hold| hold.topic)));
        let topics = outage.topics.iter().cloned().map(TopicPattern::Name);
        let mut filters = vec![TopicFilter::including(topics.collect())];
        // With direct relays, another topic can have another receiver, or none.
        if self.subscription().is_some() {
            filters.push(TopicFilter::default());
        }
        for filter in filters {
            let query = waiting_statement(&self.names, &filter.without(&paused));
            let waiting = self
                .optional(DURING, query, |row| {
                    Ok((sequence(row)?, row.try_get("", "id")?))
                })
                .await?;
            if let Some((sequence, id)) = waiting {
                let update = copy_statement(&self.names, sequence, id, &outage.error);
                return self.execute(DURING, update).await.map(drop);
            }
        }
        Ok(())
    }
}

/// Returns the condition that a row is pending, and has no due time, no error and no lease.
fn is_untried(names: &TableNames, prefix: &str) -> Fragment {
    table_sql!(
        names,
        "{is_pending} AND {of}next_attempt_at IS NULL AND {of}last_error IS NULL\
         \n  AND ({of}lease_until IS NULL OR {of}lease_until < {now})",
        is_pending = is_pending(prefix),
        of = Fragment::text(prefix),
    )
}

/// Builds the query for an untried event that is the head of its ordering key.
fn waiting_statement(names: &TableNames, topics: &TopicFilter) -> Statement {
    statement!(
        names,
        "SELECT o.sequence, o.id FROM {table} AS o{no_primary}\
         \nWHERE {o_scope}{is_untried}{topics} AND NOT EXISTS (\
         \n  SELECT 1 FROM {table} AS e WHERE {e_scope}e.ordering_key = o.ordering_key AND e.sequence < o.sequence\
         \n    AND e.published_at IS NULL AND (e.dead_lettered_at IS NULL OR NOT e.releases_key)\
         \n) LIMIT 1",
        is_untried = is_untried(names, "o."),
        topics = and_topics(names.backend, "o.", topics),
    )
}

fn copy_statement(names: &TableNames, sequence: i64, id: Uuid, error: &str) -> Statement {
    statement!(
        names,
        "UPDATE {table}{by_primary} SET last_error = {error}\
         \nWHERE {scope}sequence = {sequence} AND id = {id} AND {is_untried}",
        error = outage_text(None, error),
        sequence,
        id,
        is_untried = unindexed(names.backend, &is_untried(names, "")),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_queue_sql!(|names| vec![
        waiting_statement(names, &TopicFilter::of_patterns(&["order"], &[])),
        copy_statement(names, 7, Uuid::nil(), "refused"),
    ]);
}
