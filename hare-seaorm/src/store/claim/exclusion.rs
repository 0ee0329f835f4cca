//! Checks that a committed claim has its ordering keys to itself.
//!
//! An event can appear before a leased event of its key, because it commits late or is a retried
//! dead letter. It is then a head, and a second claim can take it. Two claims can also run at once,
//! each with a snapshot that lacks the other.
//!
//! Invariant: while leases are valid, at most one claim of a key passes the check. Each claim is
//! checked after its commit, so the later check sees the other claim. Tested in
//! `tests/relay/late_commits.rs`, and modelled in `tests/model/late_commits.pml`.
//!
//! A replica that lacks the claim may also lack the other one. Each query therefore reports whether
//! it sees the claim, and is otherwise repeated on the [primary](crate::store::run::primary).
//!
//! # Checkpoints
//!
//! No index has the leased events, and any number of late events can precede one. The check
//! therefore has to read the key's whole backlog, but only once. It remembers a sample of those
//! events as *checkpoints*, and later checks stop at the first one.
//!
//! That is safe, because a checkpoint was visible while no other claim had its key. Any claim that
//! passes the check afterwards has seen it, and so cannot start behind it while it is pending.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use itertools::Itertools;
use parking_lot::Mutex;
use sea_orm::{DbBackend, DbErr, QueryResult, Statement};
use tokio::time::Instant;
use uuid::Uuid;

use crate::error::Error;
use crate::store::run::{Store, sequence};
use crate::store::sql::table::TableNames;
use crate::store::sql::{
    Fragment, and_without_scan, in_batch, inline_number, max_list_len, selective, sql, statement,
    table_sql, unindexed,
};

/// The number of checkpoints above which a pipeline forgets them. They cover 16 million events.
const MAX_CHECKPOINTS: usize = 1 << 20;

/// How long a pipeline keeps its checkpoints after the last key with a backlog.
const CHECKPOINT_RETENTION: Duration = Duration::from_secs(60);

/// The limits on the number of sequences in a [page](pages), and on the number of pages.
const MIN_PAGE_LENGTH: i64 = 500_000;
const MAX_PAGES: i64 = 64;

/// The reason why a claim must not send a lane.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyConflict {
    /// An earlier event of the key has appeared since the claim.
    EarlierEvent,
    /// Another claim has leased a later event of the key.
    OtherClaim,
    /// The database does not show the claim. Its lease is lost, or a lagging server has answered.
    UnseenClaim,
}

/// The ids of the checkpoints that a pipeline knows. Forgetting them only costs time.
#[derive(Debug, Default)]
pub(crate) struct Checkpoints {
    ids: HashSet<Uuid>,
    used_at: Option<Instant>,
    /// The number of consecutive checks that did not see their claims.
    misses: u32,
}

impl Checkpoints {
    /// Records whether a check has missed its claim. Returns true at the third miss in a row,
    /// because a lost lease explains only single ones.
    fn count_miss(&mut self, has_missed: bool) -> bool {
        self.misses = if has_missed {
            self.misses.saturating_add(1)
        } else {
            0
        };
        self.misses == 3
    }

    /// Forgets the checkpoints if they are unused. `has_backlog` states whether the current check
    /// needs them.
    fn prune(&mut self, has_backlog: bool, now: Instant) {
        if has_backlog {
            self.used_at = Some(now);
        } else if self
            .used_at
            .is_some_and(|at| at + CHECKPOINT_RETENTION < now)
        {
            *self = Self::default();
        }
    }

    fn add(&mut self, ids: impl Iterator<Item = Uuid>) {
        if self.ids.len() > MAX_CHECKPOINTS {
            self.ids.clear();
        }
        self.ids.extend(ids);
    }

    fn contains(&self, event: &OtherEvent) -> bool {
        event.id.is_some_and(|id| self.ids.contains(&id))
    }
}

/// An event that shares the key of the claimed event `head`, and belongs to no lane of its claim.
struct OtherEvent {
    head: i64,
    sequence: i64,
    /// `None` if it cannot be decoded, which must fail only that event.
    id: Option<Uuid>,
    is_leased: bool,
}

impl OtherEvent {
    /// Returns `None` for the row of [`unless_claim_is_visible`].
    fn decode(row: &QueryResult) -> Result<Option<Self>, DbErr> {
        let Some(head) = row.try_get("", "head")? else {
            return Ok(None);
        };
        Ok(Some(Self {
            head,
            sequence: sequence(row)?,
            id: row.try_get("", "id").ok(),
            is_leased: row.try_get("", "is_leased")?,
        }))
    }

    /// Returns `None` for a possible checkpoint.
    fn conflict(&self) -> Option<KeyConflict> {
        if self.sequence < self.head {
            Some(KeyConflict::EarlierEvent)
        } else {
            self.is_leased.then_some(KeyConflict::OtherClaim)
        }
    }
}

/// The [`OtherEvent`]s of each key that a query returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Extent {
    First,
    /// Those whose sequences are above `after`, and at most `last`.
    Page {
        after: i64,
        last: i64,
    },
}

/// Divides all sequences into pages, so that no statement reads a huge backlog at once. The events
/// are expected between `first` and `newest`.
fn pages(first: i64, newest: i64) -> Vec<Extent> {
    let length = MIN_PAGE_LENGTH.max(newest.saturating_sub(first) / MAX_PAGES + 1);
    let ends = (1..).map(|number| first.saturating_add(number * length));
    let ends = ends.take_while(|end| *end < newest);
    let bounds = itertools::chain!([i64::MIN], ends, [i64::MAX]);
    bounds
        .tuple_windows()
        .map(|(after, last)| Extent::Page { after, last })
        .collect()
}

impl Store {
    /// Checks the lanes of the claim `token`, and returns the conflicts by head. `heads` has the
    /// first sequence of each lane that has an ordering key. Takes no locks.
    pub(crate) async fn key_conflicts(
        &self,
        token: Uuid,
        heads: &[i64],
        checkpoints: &Mutex<Checkpoints>,
    ) -> Result<HashMap<i64, KeyConflict>, Error> {
        let conflicts = self.conflicts_if_seen(token, heads, checkpoints).await?;
        if checkpoints.lock().count_miss(conflicts.is_none()) {
            self.warn_of_replica();
        }
        let unseen = heads.iter().map(|head| (*head, KeyConflict::UnseenClaim));
        Ok(conflicts.unwrap_or_else(|| unseen.collect()))
    }

    /// Returns `None` if the database does not show the claim.
    async fn conflicts_if_seen(
        &self,
        token: Uuid,
        heads: &[i64],
        checkpoints: &Mutex<Checkpoints>,
    ) -> Result<Option<HashMap<i64, KeyConflict>>, Error> {
        let mut conflicts = HashMap::new();
        let mut unchecked = Vec::new();
        let Some(first) = self.other_events(token, heads, Extent::First).await? else {
            return Ok(None);
        };
        let now = self.clock().monotonic();
        checkpoints.lock().prune(!first.is_empty(), now);
        for event in first {
            match event.conflict() {
                Some(conflict) => drop(conflicts.insert(event.head, conflict)),
                None if checkpoints.lock().contains(&event) => {}
                None => unchecked.push(event.head),
            }
        }
        unchecked.sort_unstable();
        let Some(&first_head) = unchecked.first() else {
            return Ok(Some(conflicts));
        };
        let mut all = Vec::new();
        for page in pages(first_head, self.for_outbox().newest_sequence().await?) {
            let Some(events) = self.other_events(token, &unchecked, page).await? else {
                return Ok(None);
            };
            all.extend(events);
        }
        conflicts.extend(all.iter().filter_map(|it| Some((it.head, it.conflict()?))));
        all.retain(|event| !conflicts.contains_key(&event.head));
        checkpoints.lock().add(all.iter().filter_map(|it| it.id));
        Ok(Some(conflicts))
    }

    /// Returns `None` if the database does not show the claim.
    async fn other_events(
        &self,
        token: Uuid,
        heads: &[i64],
        extent: Extent,
    ) -> Result<Option<Vec<OtherEvent>>, Error> {
        let (store, during) = match extent {
            Extent::First => (&self.bounded(), "checking claimed keys"),
            Extent::Page { .. } => (self, "checking the backlogs of claimed keys"),
        };
        let mut events = Vec::new();
        for chunk in heads.chunks(max_list_len(self.backend())) {
            let query = || other_events_statement(&self.names, token, chunk, extent);
            let mut rows = store.all(during, query(), OtherEvent::decode).await?;
            if rows.iter().any(Option::is_none) {
                let primary = self.pinned().on_primary();
                rows = primary.all(during, query(), OtherEvent::decode).await?;
                // A lagging node can be writable, so this answer may be out of date too.
                if rows.iter().any(Option::is_none) {
                    return Ok(None);
                }
                self.record_split_reads();
            }
            events.extend(rows.into_iter().flatten());
        }
        Ok(Some(events))
    }
}

/// Returns the condition that the event `e` is an [`OtherEvent`] of the head `o` that precedes it,
/// is leased or can be a checkpoint.
///
/// A multiplicative hash selects one event in 16, even if several keys take turns. An event that
/// has failed is no checkpoint, because it may have released its key as a dead letter.
fn is_relevant(names: &TableNames, token: Uuid) -> Fragment {
    let condition = table_sql!(
        names,
        "(e.lease_token IS NULL OR e.lease_token <> {token})\
         \n      AND (e.sequence < o.sequence OR e.lease_until >= {now}\
         \n        OR (e.sequence % 65521 * 40503 % 65521 < 4096 AND e.last_error IS NULL))",
        token,
    );
    table_sql!(
        names,
        "{e_holds_key}\n      AND {condition}",
        condition = unindexed(names.backend, &condition),
    )
}

/// Returns a further row of nulls, unless the server shows the first of `heads` as leased by
/// `token`. SQLite has no replicas.
fn unless_claim_is_visible(names: &TableNames, token: Uuid, heads: &[i64]) -> Fragment {
    let backend = names.backend;
    let Some(&head) = heads.first().filter(|_| backend != DbBackend::Sqlite) else {
        return Fragment::default();
    };
    table_sql!(
        names,
        "\nUNION ALL SELECT NULL, NULL, NULL, NULL FROM (SELECT 1) AS one WHERE NOT EXISTS (\
         \n  SELECT 1 FROM {table} AS o{by_primary}\
         \n  WHERE {o_scope}o.sequence = {head} AND {is_held}{without_scan})",
        head,
        is_held = unindexed(backend, &sql!("o.lease_token = {token}", token)),
        without_scan = and_without_scan(backend, "o.sequence"),
    )
}

/// Builds the query for the [`OtherEvent`]s of `heads`.
///
/// On PostgreSQL, a range and the order select the lane index. A limit that the planner cannot read
/// counts as a tenth of the rows, and `num_nulls` makes it estimate a single head. Both keep the
/// query from being [JIT-compiled](https://www.postgresql.org/docs/current/jit-decision.html).
fn other_events_statement(
    names: &TableNames,
    token: Uuid,
    heads: &[i64],
    extent: Extent,
) -> Statement {
    let backend = names.backend;
    let source = match (backend, extent) {
        (DbBackend::Postgres, _) => {
            "{table} AS o CROSS JOIN LATERAL (\
             \n    SELECT e.sequence, e.id, e.lease_until FROM {table} AS e{in_lane}\
             \n    WHERE {e_scope}e.ordering_key >= o.ordering_key AND e.ordering_key <= o.ordering_key{in_page} AND {is_relevant}\
             \n    ORDER BY e.ordering_key, e.sequence LIMIT {limit}\
             \n) AS e\
             \nWHERE {o_scope}{is_head} AND num_nulls(o.ordering_key) = 0"
        }
        // The outer limit cannot remove a row. It keeps the subquery from being merged.
        (_, Extent::First) => {
            "(\
             \n  SELECT o.sequence, (\
             \n    SELECT e.sequence FROM {table} AS e{in_lane}\
             \n    WHERE {e_scope}{has_key} AND {is_relevant}\
             \n    ORDER BY {lane_order} LIMIT 1) AS other\
             \n  FROM {table} AS o{by_primary} WHERE {o_scope}{is_head} LIMIT {max_heads}\
             \n) AS o {join} {table} AS e{by_primary} WHERE {e_scope}e.sequence = o.other"
        }
        (_, Extent::Page { .. }) => {
            "{table} AS o{by_primary} {join} {table} AS e{in_lane}\
             \nWHERE {o_scope}{is_head} AND {e_scope}{has_key}{in_page} AND {is_relevant}"
        }
    };
    // Both forms keep the planner from using the primary key.
    let in_page = match (extent, backend) {
        (Extent::First, _) => Fragment::default(),
        (Extent::Page { after, last }, DbBackend::Postgres) => sql!(
            "\n      AND (e.ordering_key, e.sequence) > (o.ordering_key, {after})\
             \n      AND (e.ordering_key, e.sequence) <= (o.ordering_key, {last})",
            after,
            last,
        ),
        (Extent::Page { after, last }, _) => {
            sql!(
                " AND +e.sequence > {after} AND +e.sequence <= {last}",
                after,
                last
            )
        }
    };
    let source = table_sql!(
        names,
        source,
        in_page,
        is_head = in_batch(backend, "o.sequence", heads),
        has_key = selective(backend, &sql!("e.ordering_key = o.ordering_key")),
        is_relevant = is_relevant(names, token),
        max_heads = inline_number(max_list_len(backend)),
        limit = Fragment::text(match extent {
            Extent::First => "1",
            Extent::Page { .. } => "(SELECT CAST(NULL AS bigint))",
        }),
        // Both keep the order of the tables.
        join = Fragment::text(match backend {
            DbBackend::MySql => "STRAIGHT_JOIN",
            _ => "CROSS JOIN",
        }),
    );
    statement!(
        names,
        "SELECT o.sequence AS head, e.sequence, e.id, (e.lease_until >= {now}) IS TRUE AS is_leased\
         \nFROM {source}{unless_visible}",
        source,
        unless_visible = unless_claim_is_visible(names, token, heads),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::sql::table::tests::assert_indexes_are_used;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let query = |extent| other_events_statement(names, Uuid::nil(), &[1, 3], extent);
        vec![
            query(Extent::First),
            query(Extent::Page { after: 0, last: 9 }),
        ]
    }

    reviewed_queue_sql!(every_statement);

    #[tokio::test]
    async fn the_queries_use_indexes_despite_statistics_of_a_long_queue() {
        assert_indexes_are_used(every_statement).await;
    }

    #[test]
    fn pages_cover_all_sequences() {
        let page = |after, last| Extent::Page { after, last };
        assert_eq!(pages(7, 9), [page(i64::MIN, i64::MAX)]);
        assert_eq!(
            pages(0, 600_000),
            [page(i64::MIN, 500_000), page(500_000, i64::MAX)]
        );
        assert_eq!(pages(0, 1 << 60).len(), 64);
    }

    #[test]
    fn checkpoints_are_kept_while_keys_have_backlogs() {
        let start = Instant::now();
        let mut checkpoints = Checkpoints::default();
        checkpoints.prune(true, start);
        checkpoints.ids.insert(Uuid::nil());
        for (has_backlog, periods, kept) in [(true, 2, 1), (false, 3, 1), (false, 4, 0)] {
            checkpoints.prune(has_backlog, start + periods * CHECKPOINT_RETENTION);
            assert_eq!(checkpoints.ids.len(), kept, "{periods}");
        }
    }
}
