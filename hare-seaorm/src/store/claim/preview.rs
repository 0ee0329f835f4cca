//! Counts the events that a claim could take, without locking or leasing them.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, FromQueryResult, Statement};

use super::parts::Parts;
use super::request::ClaimRequest;
use crate::error::Error;
use crate::store::queue::waiting::DueRange;
use crate::store::run::{Store, model};
use crate::store::sql::{Fragment, and_without_scan, sql, statement, table_sql};

/// The largest preview that gets [`and_without_scan`]. For a larger one, the estimated cost could
/// make PostgreSQL [compile](https://www.postgresql.org/docs/current/jit-decision.html) the query.
const MAX_GUARDED_EVENTS: usize = 1_500;

/// The first events of a queue that are due, not leased and not parked.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Preview {
    /// The number of events whose key has a head that can be claimed.
    pub(crate) claimable: usize,
    /// The number of the other events.
    pub(crate) blocked: usize,
    /// The time since the oldest claimable event was written or, if it was scheduled, became due.
    /// `None` if that is in the future, or if one of them is a retry or has been parked.
    pub(crate) age: Option<Duration>,
}

/// The claimable events, or the blocked ones.
#[derive(FromQueryResult)]
struct Group {
    is_claimable: bool,
    events: i64,
    delayed_keys: i64,
    waiting_since: DateTimeUtc,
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
                let age = (group.hare_now - group.waiting_since).to_std().ok();
                preview.age = age.filter(|_| group.delayed_keys == 0);
                preview.claimable = events;
            } else {
                preview.blocked = events;
            }
        }
        Ok(preview)
    }
}

/// Returns an expression for the due time of the row `o`, unless its writer has set that time. The
/// outbox keeps the writer's due time after a dispatch.
fn delayed_until(parts: &Parts<'_>) -> Fragment {
    let names = parts.names;
    table_sql!(
        names,
        "NULLIF(o.next_attempt_at,\
         \n      (SELECT w.next_attempt_at FROM {outbox_table} AS w{by_primary} WHERE w.sequence = o.sequence{without_scan}))",
        without_scan = if parts.request.scan.heads <= MAX_GUARDED_EVENTS {
            and_without_scan(names.backend, "w.sequence")
        } else {
            Fragment::default()
        },
    )
}

/// Builds the query for the [`Group`]s.
fn preview_statement(parts: &Parts<'_>) -> Statement {
    let any_event = Fragment::text("true");
    let immediate = |range| (range, Fragment::text("o.next_attempt_at"));
    let ranges = [
        Some(immediate(parts.heads(DueRange::Immediate, &any_event))),
        Some((
            parts.heads(DueRange::Scheduled, &any_event),
            delayed_until(parts),
        )),
        parts.straggling_heads().map(immediate),
    ];
    let ranges = ranges.into_iter().flatten().map(|(range, delayed_until)| {
        sql!(
            "SELECT * FROM (SELECT o.sequence, o.ordering_key, {delayed_until} AS delayed_until,\
             \n    CASE WHEN o.next_attempt_at > o.created_at THEN o.next_attempt_at ELSE o.created_at END AS waiting_since\
             \n  {range}) AS r",
            delayed_until,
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
        "SELECT k.is_claimable, CAST(SUM(k.events) AS {integer}) AS events, COUNT(k.delayed_until) AS delayed_keys,\
         \n  MIN(k.waiting_since) AS waiting_since, {now} AS hare_now\
         \nFROM (SELECT o.events, o.delayed_until, o.waiting_since, {is_head} IS TRUE AS is_claimable FROM (\
         \n  SELECT MIN(b.sequence) AS sequence, b.ordering_key, COUNT(*) AS events,\
         \n    MIN(b.delayed_until) AS delayed_until, MIN(b.waiting_since) AS waiting_since\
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
