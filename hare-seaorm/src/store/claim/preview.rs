//! Counts the events that a claim could take, without locking or leasing them.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, FromQueryResult, Statement};

use super::parts::Parts;
use super::request::ClaimRequest;
use crate::error::Error;
use crate::store::queue::waiting::DueRange;
use crate::store::run::{Store, model};
use crate::store::sql::{Fragment, sql, statement};

/// The first events of a queue that are due, not leased and not parked.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Preview {
    /// The number of events whose key has a head that can be claimed.
    pub(crate) claimable: usize,
    /// The number of the other events.
    pub(crate) blocked: usize,
    /// The time since the oldest claimable event was written. `None` if that is in the future, or
    /// if one of them has had a due time, as a retried, scheduled or unparked event has.
    pub(crate) age: Option<Duration>,
}

/// The claimable events, or the blocked ones.
#[derive(FromQueryResult)]
struct Group {
    is_claimable: bool,
    events: i64,
    keys_with_due_time: i64,
    created_at: DateTimeUtc,
    hare_now: DateTimeUtc,
}

impl Store {
    /// Previews the claim `request`. It reads up to `request.scan.heads` events with a due time and
    /// as many without one, and probes the lane index once for each of their keys.
    pub(crate) async fn preview_claim(&self, request: &ClaimRequest) -> Result<Preview, Error> {
        let statement = preview_statement(&Parts::new(&self.names_with_floor(), request));
        let groups = self.all("previewing a claim", statement, model::<Group>);
        let mut preview = Preview::default();
        for group in groups.await? {
            let events = usize::try_from(group.events).unwrap_or(0);
            if group.is_claimable {
                let age = (group.hare_now - group.created_at).to_std().ok();
                preview.age = age.filter(|_| group.keys_with_due_time == 0);
                preview.claimable = events;
            } else {
                preview.blocked = events;
            }
        }
        Ok(preview)
    }
}

/// Builds the query for the [`Group`]s.
fn preview_statement(parts: &Parts<'_>) -> Statement {
    let any_event = Fragment::text("true");
    let ranges = [
        Some(parts.heads(DueRange::Immediate, &any_event)),
        Some(parts.heads(DueRange::Scheduled, &any_event)),
        parts.straggling_heads(),
    ];
    let ranges = ranges.into_iter().flatten().map(|range| {
        sql!(
            "SELECT * FROM (SELECT o.sequence, o.ordering_key, o.next_attempt_at, o.created_at {range}) AS r",
            range,
        )
    });
    // PostgreSQL and MySQL return a decimal for the sum of integers.
    let integer = match parts.names.backend {
        DbBackend::MySql => "SIGNED",
        _ => "bigint",
    };
    // If MariaDB merges `k` into the outer query, only the first execution of the prepared
    // statement succeeds. Later ones fail with "Unknown column 'o.ordering_key'". A limit prevents
    // the merge: https://mariadb.com/kb/en/derived-table-merge-optimization/
    let no_merge = match parts.names.backend {
        DbBackend::MySql => " LIMIT 2147483647",
        _ => "",
    };
    statement!(
        parts.names,
        "SELECT k.is_claimable, CAST(SUM(k.events) AS {integer}) AS events, COUNT(k.due_at) AS keys_with_due_time,\
         \n  MIN(k.created_at) AS created_at, {now} AS hare_now\
         \nFROM (SELECT o.events, o.due_at, o.created_at, {is_head} IS TRUE AS is_claimable FROM (\
         \n  SELECT MIN(b.sequence) AS sequence, b.ordering_key, COUNT(*) AS events,\
         \n    MIN(b.next_attempt_at) AS due_at, MIN(b.created_at) AS created_at\
         \n  FROM ({ranges}) AS b\
         \n  GROUP BY b.ordering_key, CASE WHEN b.ordering_key IS NULL THEN b.sequence END\
         \n) AS o{no_merge}) AS k GROUP BY k.is_claimable",
        integer = Fragment::text(integer),
        is_head = parts.is_head(),
        no_merge = Fragment::text(no_merge),
        ranges = Fragment::joined("\n  UNION ALL ", ranges),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::claim::parts::tests::request;
    use crate::store::sql::table::TableNames;
    use crate::store::sql::table::tests::assert_indexes_are_used;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        vec![preview_statement(&Parts::new(names, &request()))]
    }

    reviewed_queue_sql!(every_statement);

    #[tokio::test]
    async fn the_query_uses_indexes_despite_statistics_of_a_long_queue() {
        assert_indexes_are_used(every_statement).await;
    }
}
