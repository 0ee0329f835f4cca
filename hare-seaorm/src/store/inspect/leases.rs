//! Reports which relays hold leases, to help operators find out why events are waiting. These
//! queries neither lock nor write.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbErr, QueryResult, Statement};

use crate::error::Error;
use crate::event::topics::TopicFilter;
use crate::store::queue::backlog::is_pending;
use crate::store::queue::waiting::DueRange;
use crate::store::run::{Store, count, or_default};
use crate::store::sql::table::TableNames;
use crate::store::sql::topics::and_topics;
use crate::store::sql::{number, statement, table_sql};

/// The maximum number of events to scan in each [`DueRange`]. Relays claim from the front of the
/// queue, so that is where leased events are.
const MAX_SCANNED_EVENTS: usize = 10_000;

/// A summary of the leases that one relay holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RelayLeases {
    pub(crate) relay: String,
    /// The number of leased events.
    pub(crate) events: u64,
    /// The time until the relay's last lease expires, unless it is renewed.
    pub(crate) ends_in: Duration,
}

impl Store {
    /// Returns the unexpired leases on `topics` at the front of the queue (see
    /// [`MAX_SCANNED_EVENTS`]), grouped by relay. The relay whose leases expire last comes first.
    pub(crate) async fn leases_by_relay(
        &self,
        topics: &TopicFilter,
    ) -> Result<Vec<RelayLeases>, Error> {
        let statement = by_relay_statement(&self.names, topics);
        self.all("looking for leases", statement, decode_leases)
            .await
    }

    /// Returns true if any event of `topics` has an unexpired lease, anywhere in the queue. May
    /// scan all pending events.
    pub(crate) async fn has_leases(&self, topics: &TopicFilter) -> Result<bool, Error> {
        let statement = has_leases_statement(&self.names, topics);
        self.exists("looking for leases", statement).await
    }
}

fn has_leases_statement(names: &TableNames, topics: &TopicFilter) -> Statement {
    statement!(
        names,
        "SELECT 1 AS held FROM {table} AS o{no_primary}\
         \nWHERE {o_scope}{is_pending} AND o.lease_until >= {now}{topics}\
         \nLIMIT 1",
        is_pending = is_pending("o."),
        topics = and_topics(names.backend, "o.", topics),
    )
}

fn decode_leases(row: &QueryResult) -> Result<RelayLeases, DbErr> {
    let now: DateTimeUtc = row.try_get("", "hare_now")?;
    let ends_at: DateTimeUtc = row.try_get("", "ends_at")?;
    Ok(RelayLeases {
        relay: or_default(row, "leased_by")?,
        events: count(row, "events")?,
        ends_in: (ends_at - now).to_std().unwrap_or_default(),
    })
}

/// Builds the query that groups the unexpired leases at the start of both [`DueRange`]s by relay.
fn by_relay_statement(names: &TableNames, topics: &TopicFilter) -> Statement {
    let window = |due: DueRange| {
        table_sql!(
            names,
            "SELECT w.leased_by, w.lease_until FROM (\
             \n    SELECT o.leased_by, o.lease_until FROM {table} AS o{in_queue_order}\
             \n    WHERE {o_scope}{is_pending} AND {due}{topics}\
             \n    ORDER BY {order} LIMIT {limit}\
             \n  ) AS w",
            is_pending = is_pending("o."),
            due = due.condition(names),
            topics = and_topics(names.backend, "o.", topics),
            order = due.order(names.backend),
            limit = number(MAX_SCANNED_EVENTS),
        )
    };
    statement!(
        names,
        "SELECT h.leased_by, COUNT(*) AS events, MAX(h.lease_until) AS ends_at, {now} AS hare_now\
         \nFROM (\
         \n  {always}\
         \n  UNION ALL\
         \n  {by_now}\
         \n) AS h WHERE h.lease_until >= {now} GROUP BY h.leased_by ORDER BY 3 DESC, 1",
        always = window(DueRange::Immediate),
        by_now = window(DueRange::Scheduled),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let topics = TopicFilter::default();
        vec![
            by_relay_statement(names, &topics),
            has_leases_statement(names, &topics),
        ]
    }

    reviewed_queue_sql!(every_statement);
}
