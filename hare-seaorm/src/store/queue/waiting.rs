//! Pending events that cannot be claimed yet: due times, parking and unparking.
//!
//! An event that waits for a time stores it in `next_attempt_at`. The index that claims read is
//! ordered by that column first, so claims never scan such an event.
//!
//! An event can also be *blocked* by an earlier event of its ordering key. The *head* of a key is
//! its earliest event that is pending, or is a dead letter that does not release the key. Blocked
//! events are due, so every claim would scan and skip them. If there are many, they are *parked*:
//! their `next_attempt_at` is set to [a time that never
//! comes](crate::store::sql::conventions::parked).
//!
//! Invariant: parking never stalls a key. A claim takes parked events together with the head of
//! their key, so it is enough to ensure that no head stays parked. A parked head is
//! [unparked](Store::unpark) in these cases:
//!
//! * A relay has recorded deliveries, or dead letters that release their keys.
//! * An operator has deleted dead letters.
//! * A relay has just parked events. Another relay may have recorded deliveries concurrently, and
//!   seen nothing parked. Each of the two relays checks after its own write, so at least one of
//!   them sees both writes.
//! * Every relay [scans all parked events](Store::unpark_page), a page at a time. This covers
//!   processes that crashed before unparking, and rows that were changed by hand.

use std::collections::BTreeSet;

use sea_orm::{DbBackend, FromQueryResult, QueryResult, Statement};

use crate::error::Error;
use crate::event::topics::TopicFilter;
use crate::store::run::{Store, model};
use crate::store::sql::conventions::last_error::postponed_condition;
use crate::store::sql::table::TableNames;
use crate::store::sql::topics::and_topics;
use crate::store::sql::{
    Fragment, MAX_CHUNK_ROWS, and_from_sequence, in_sequences, inline_number, max_list_len, number,
    pad, selective, sql, statement, table_sql, unindexed,
};
use crate::store::write::not_before;

/// The number of parked events that one statement scans for heads.
const PAGE_SIZE: usize = 1_000;

/// Up to this many keys, it is not worth checking first whether any event is parked.
const MAX_KEYS_WITHOUT_PROBE: usize = 4;

const DURING_PARKING: &str = "parking blocked events";
const DURING_UNPARKING: &str = "checking parked events";

/// Returns the condition that a row has a due time and no error, as a scheduled or unparked event
/// has before its first outcome. `prefix` is a table alias with a dot, or empty.
pub(in crate::store) fn is_scheduled(prefix: &str) -> Fragment {
    sql!(
        "{of}next_attempt_at IS NOT NULL AND {of}last_error IS NULL",
        of = Fragment::text(prefix),
    )
}

/// Returns the condition that the pending row `alias` has been due at some point, that is, it was
/// never delayed or its delay has elapsed. Events that are parked, deferred or await a retry count
/// too.
pub(in crate::store) fn has_been_due(names: &TableNames, alias: &str) -> Fragment {
    table_sql!(
        names,
        "({postponed} OR {of}.next_attempt_at IS NULL OR {of}.next_attempt_at <= {now} OR {of}.next_attempt_at = {parked})",
        postponed = postponed_condition(&format!("{alias}.")),
        of = Fragment::text(alias),
    )
}

/// Returns an expression for the time at which the row `alias` became due, provided that it [has
/// been due](has_been_due).
///
/// The time is `created_at`, or the row's [due time](due_time) if that is later.
pub(in crate::store) fn due_since(names: &TableNames, alias: &str) -> Fragment {
    if !names.has_delivery_rows() {
        return due_or_created_at(names, alias, &not_before::expression(names.backend, alias));
    }
    // A dispatch leaves the due time in the outbox unchanged, so look it up if the row has none.
    let of = Fragment::text(alias);
    let original = table_sql!(
        names,
        "(SELECT {due} FROM {outbox_table} AS w{by_primary} WHERE w.sequence = {of}.sequence AND {is_same})",
        due = due_time(names, "w", &not_before::expression(names.backend, "w")),
        of,
        is_same = unindexed(names.backend, &sql!("w.id = {of}.id", of)),
    );
    due_or_created_at(names, alias, &original)
}

fn due_or_created_at(names: &TableNames, alias: &str, original: &Fragment) -> Fragment {
    sql!(
        "{later}({of}.created_at, COALESCE({due}, {of}.created_at))",
        later = Fragment::text(match names.backend {
            DbBackend::Sqlite => "MAX",
            _ => "GREATEST",
        }),
        of = Fragment::text(alias),
        due = due_time(names, alias, original),
    )
}

/// Returns an expression for the `next_attempt_at` of the row `alias`. It yields `original` if a
/// failure, a deferral or parking may have overwritten that column.
fn due_time(names: &TableNames, alias: &str, original: &Fragment) -> Fragment {
    table_sql!(
        names,
        "CASE WHEN {of}.next_attempt_at <> {parked} AND {postponed} IS NOT TRUE THEN {of}.next_attempt_at\
         \n    ELSE {original} END",
        of = Fragment::text(alias),
        postponed = postponed_condition(&format!("{alias}.")),
        original,
    )
}

/// A range of due events in the index of pending events.
#[derive(Debug, Clone, Copy)]
pub(crate) enum DueRange {
    /// Events without a `next_attempt_at`, which are always due.
    Immediate,
    /// Events whose `next_attempt_at` has been reached.
    Scheduled,
}

impl DueRange {
    /// Returns the condition that the row `o` is in this range. `Immediate` starts at the floor of
    /// `names`, if it has one.
    pub(in crate::store) fn condition(self, names: &TableNames) -> Fragment {
        match self {
            Self::Immediate => sql!(
                "{is_immediate}{from}",
                is_immediate =
                    selective(names.backend, &Fragment::text("o.next_attempt_at IS NULL")),
                from =
                    and_from_sequence(names.backend, names.floor.as_ref().map(|floor| floor.from)),
            ),
            Self::Scheduled => table_sql!(names, "o.next_attempt_at <= {now}"),
        }
    }

    /// Returns the `ORDER BY` list that makes the database read this range in index order.
    pub(in crate::store) fn order(self, backend: DbBackend) -> Fragment {
        Fragment::text(match (self, backend) {
            // Leave out `next_attempt_at`, which is null throughout this range. If it were listed,
            // MySQL would sort the rows instead of using the index order.
            (Self::Immediate, DbBackend::MySql) => "o.sequence",
            // Start with `next_attempt_at`, as the index does. With `sequence` alone, the database
            // might scan the primary key and read all published events before the first pending
            // one.
            _ => "o.next_attempt_at, o.sequence",
        })
    }
}

/// Returns a subquery for the sequence of the head of a key. `key` is an SQL expression. The
/// subquery costs one probe of the *lane index*, which orders events by key and sequence.
pub(in crate::store) fn head_of_key(names: &TableNames, key: &str) -> Fragment {
    select_from_head(names, &Fragment::text("e.sequence"), &Fragment::text(key))
}

/// Returns a subquery that evaluates `expression` on the head `e` of `key`.
fn select_from_head(names: &TableNames, expression: &Fragment, key: &Fragment) -> Fragment {
    // On PostgreSQL, compare the key with `= ANY`. With a plain `=`, PostgreSQL reduces the
    // `ORDER BY` to `e.sequence`, and may scan the primary key past all published events. With
    // `= ANY`, the order still includes `e.ordering_key`, so only the index on
    // `(ordering_key, sequence)` provides it.
    let template = match names.backend {
        // After the subscription's column, PostgreSQL 15 does not use `= ANY` as an index
        // condition.
        DbBackend::Postgres if names.subscription.is_some() => {
            "\
         \n      SELECT {what} FROM {table} AS e{in_lane}\
         \n      WHERE {e_scope}e.ordering_key >= {key} AND e.ordering_key <= {key} AND {e_holds_key}\
         \n      ORDER BY e.ordering_key, e.sequence LIMIT 1"
        }
        DbBackend::Postgres => {
            "\
         \n      SELECT {what} FROM {table} AS e{in_lane}\
         \n      WHERE {e_scope}e.ordering_key = ANY (ARRAY[{key}]) AND {e_holds_key}\
         \n      ORDER BY e.ordering_key, e.sequence LIMIT 1"
        }
        _ => {
            "\
         \n      SELECT {what} FROM {table} AS e{in_lane}\
         \n      WHERE {e_scope}{is_of_key} AND {e_holds_key}\
         \n      ORDER BY {lane_order} LIMIT 1"
        }
    };
    let is_of_key = selective(names.backend, &sql!("e.ordering_key = {key}", key));
    table_sql!(names, template, what = expression, key, is_of_key)
}

/// The part at the front of the queue that is scanned for blocked events.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ParkingWindow {
    /// The number of events to scan in each [`DueRange`].
    pub(crate) length: usize,
    /// The number of heads after which a claim is assumed to stop scanning. Blocked events behind
    /// that many heads do not slow claims down.
    pub(crate) heads: usize,
    /// The highest sequence that recent claims scanned. If it is beyond the window, claims have
    /// scanned the whole window, so `heads` is ignored.
    pub(crate) reached: i64,
}

impl Store {
    /// Returns the sequence and ordering key of each blocked event that claims have to skip in this
    /// window of `range`. Takes no locks.
    async fn blocked_events(
        &self,
        topics: &TopicFilter,
        range: DueRange,
        window: ParkingWindow,
    ) -> Result<Vec<(i64, String)>, Error> {
        let statement = window_statement(&self.names_with_floor(), topics, range, window.length);
        let events = self
            .all(DURING_PARKING, statement, model::<QueuedEvent>)
            .await?;
        let claims_passed_window = events
            .last()
            .is_some_and(|last| last.sequence < window.reached);
        // A claim normally stops once it has found `window.heads` heads, so ignore the events
        // behind that point. Consider all `events` if recent claims scanned past the last one. For
        // `Scheduled`, always consider all `events`. They are ordered by due time, so the sequence
        // `window.reached` does not show how far claims got.
        let mut remaining_heads = match range {
            DueRange::Immediate if !claims_passed_window => window.heads,
            _ => usize::MAX,
        };
        let scanned_by_claims = events.into_iter().take_while(|event| {
            remaining_heads -= usize::from(event.is_head());
            remaining_heads > 0
        });
        Ok(scanned_by_claims
            .filter(|event| !event.is_head())
            .filter_map(|event| Some((event.sequence, event.ordering_key?)))
            .collect())
    }

    /// Scans the window of each [`DueRange`] in turn. At the first range with more than `tolerated`
    /// blocked events, parks those events and returns the range. Returns `None` if neither range
    /// exceeds `tolerated`.
    ///
    /// Only events of `topics` are scanned.
    /// Events that have been claimed since the scan, or are no longer due, are not parked.
    pub(crate) async fn park_blocked(
        &self,
        topics: &TopicFilter,
        window: ParkingWindow,
        tolerated: usize,
    ) -> Result<Option<DueRange>, Error> {
        // Check `Scheduled` first, because its blocked events slow down every claim. Claims always
        // scan that range from its start, but can resume `Immediate` at a later sequence.
        for range in [DueRange::Scheduled, DueRange::Immediate] {
            let blocked = self.blocked_events(topics, range, window).await?;
            if blocked.len() > tolerated {
                let (sequences, keys): (Vec<i64>, BTreeSet<String>) = blocked.into_iter().unzip();
                let statement = |chunk: &[i64]| park_statement(&self.names, chunk);
                self.in_chunks(DURING_PARKING, &sequences, statement)
                    .await?;
                // A blocking event may have been delivered since the scan, so an event that was
                // just parked may now be the head of its key. Unpark any such head, or its key
                // would stall until a relay's periodic scan of parked events.
                self.unpark_heads(&Vec::from_iter(keys)).await?;
                return Ok(Some(range));
            }
        }
        Ok(None)
    }

    /// Unparks the head of each of these keys if it is parked, and returns whether any was.
    pub(crate) async fn unpark_heads(&self, keys: &[String]) -> Result<bool, Error> {
        // With many keys, check first whether any event is parked. Usually none is, and a statement
        // with many keys is slow to prepare.
        let probe = || any_parked(&self.names_with_floor()).into_statement(self.backend());
        let store = self.bounded();
        if keys.len() > MAX_KEYS_WITHOUT_PROBE && !store.exists(DURING_UNPARKING, probe()).await? {
            return Ok(false);
        }
        let mut has_unparked = false;
        for chunk in keys.chunks(MAX_CHUNK_ROWS) {
            let statement = parked_heads_statement(&self.names_with_floor(), chunk);
            let read = |row: &QueryResult| row.try_get::<Option<i64>>("", "sequence");
            let heads = store.all(DURING_UNPARKING, statement, read).await?;
            let heads = Vec::from_iter(heads.into_iter().flatten());
            self.unpark(&heads).await?;
            has_unparked |= !heads.is_empty();
        }
        Ok(has_unparked)
    }

    /// Returns the head of each of these keys that has one. Takes no locks.
    pub(crate) async fn heads_of_keys(&self, keys: &[String]) -> Result<Vec<KeyHead>, Error> {
        let mut heads = Vec::new();
        for chunk in keys.chunks(MAX_CHUNK_ROWS) {
            let statement = heads_of_keys_statement(&self.names, chunk);
            heads.extend(
                self.bounded()
                    .all("finding the next events of keys", statement, model)
                    .await?,
            );
        }
        Ok(heads)
    }

    /// Scans the next [`PAGE_SIZE`] parked events with a sequence above `after`, and unparks those
    /// that are no longer blocked.
    pub(crate) async fn unpark_page(&self, after: i64) -> Result<ParkedPage, Error> {
        let statement = parked_page_statement(&self.names_with_floor(), after, PAGE_SIZE);
        let events = self
            .all(DURING_UNPARKING, statement, model::<QueuedEvent>)
            .await?;
        let unparked: Vec<i64> = events
            .iter()
            .filter(|event| event.is_head())
            .map(|event| event.sequence)
            .collect();
        self.unpark(&unparked).await?;
        let next = events.get(PAGE_SIZE - 1).map(|last| last.sequence);
        Ok(ParkedPage { unparked, next })
    }

    /// Runs [`unpark_page`](Self::unpark_page) over all parked events, and returns whether any was
    /// unparked.
    ///
    /// Call it after deleting dead letters, when their keys are no longer known. If the call fails,
    /// relays unpark the events in their periodic scan.
    pub(crate) async fn unpark_all_heads(&self) -> Result<bool, Error> {
        let mut next = Some(0);
        let mut has_unparked = false;
        while let Some(after) = next {
            let page = self.unpark_page(after).await?;
            has_unparked |= !page.unparked.is_empty();
            next = page.next;
        }
        Ok(has_unparked)
    }

    /// Makes these events due immediately, if they are still parked.
    ///
    /// `next_attempt_at` is set to the current time instead of null. A claim may skip the low
    /// sequences in [`DueRange::Immediate`], but it always scans [`DueRange::Scheduled`] from the
    /// start.
    async fn unpark(&self, sequences: &[i64]) -> Result<(), Error> {
        let statement = |chunk: &[i64]| unpark_statement(&self.names, chunk);
        self.in_chunks(DURING_UNPARKING, sequences, statement).await
    }
}

/// Builds the scan of the first `limit` unleased events of `topics` in `range`.
fn window_statement(
    names: &TableNames,
    topics: &TopicFilter,
    range: DueRange,
    limit: usize,
) -> Statement {
    let condition = sql!(
        "{is_queued}{topics}",
        is_queued = is_unleased_and(names, &range.condition(names)),
        topics = and_topics(names.backend, "o.", topics),
    );
    queue_scan_statement(names, &condition, range, limit)
}

/// A row of [`queue_scan_statement`].
#[derive(FromQueryResult)]
struct QueuedEvent {
    sequence: i64,
    ordering_key: Option<String>,
    /// The sequence of the head of this event's key. It is looked up only for each key's earliest
    /// event in the scan. It is `None` for the key's later events, which cannot be the head.
    first: Option<i64>,
}

impl QueuedEvent {
    /// Returns whether no earlier event blocks this one. That is always true without an ordering
    /// key.
    fn is_head(&self) -> bool {
        self.ordering_key.is_none() || self.first == Some(self.sequence)
    }
}

/// Builds a query for the first `limit` [`QueuedEvent`]s that match `condition`, in the order of
/// `range`.
///
/// The head is looked up only once per key, because the lookup is expensive if many events of the
/// key were delivered recently. On PostgreSQL, their index entries remain until the next vacuum.
fn queue_scan_statement(
    names: &TableNames,
    condition: &Fragment,
    range: DueRange,
    limit: usize,
) -> Statement {
    statement!(
        names,
        "SELECT o.sequence, o.ordering_key, CASE WHEN o.place = 1 THEN ({first}) END AS first\
         \nFROM (\
         \n  SELECT p.*, ROW_NUMBER() OVER (PARTITION BY p.ordering_key ORDER BY p.sequence) AS place\
         \n  FROM (\
         \n    SELECT o.sequence, o.ordering_key, o.next_attempt_at FROM {table} AS o{in_queue_order}\
         \n    WHERE {o_scope}{condition}\
         \n    ORDER BY {order} LIMIT {limit}\
         \n  ) AS p\
         \n) AS o ORDER BY {order}",
        first = head_of_key(names, "o.ordering_key"),
        condition,
        order = range.order(names.backend),
        limit = number(limit),
    )
}

/// Returns the condition that the row `o` is pending, is not leased, and matches `condition`.
fn is_unleased_and(names: &TableNames, condition: &Fragment) -> Fragment {
    table_sql!(
        names,
        "o.published_at IS NULL AND o.dead_lettered_at IS NULL AND (o.lease_until IS NULL OR o.lease_until < {now}) AND {condition}",
        condition,
    )
}

/// Builds the `UPDATE` that parks these events, if they are still pending, unleased and due.
fn park_statement(names: &TableNames, sequences: &[i64]) -> Statement {
    let is_due = table_sql!(
        names,
        "(o.next_attempt_at IS NULL OR o.next_attempt_at <= {now})"
    );
    let is_due = is_unleased_and(names, &is_due);
    set_due_time(names, sequences, &is_due, table_sql!(names, "{parked}"))
}

/// Builds the `UPDATE` that sets the due time of those of these events that match `condition`.
///
/// It skips locked rows, because an open [cancellation](crate::store::schedule) would otherwise
/// keep the pipeline from claiming. A later pass parks or unparks them.
fn set_due_time(
    names: &TableNames,
    sequences: &[i64],
    condition: &Fragment,
    time: Fragment,
) -> Statement {
    let template = match names.backend {
        DbBackend::Postgres => {
            "UPDATE {table} AS o SET next_attempt_at = {time}\
             \nWHERE {o_scope}o.sequence = ANY (ARRAY(\
             \n  SELECT o.sequence FROM {table} AS o WHERE {o_scope}{is_one} AND {condition}\
             \n  FOR NO KEY UPDATE OF o SKIP LOCKED)){without_scan}"
        }
        // The limit cannot remove a row. It keeps the subquery from being merged.
        DbBackend::MySql => {
            "{by_key_is_safe}UPDATE (\
             \n  SELECT o.sequence FROM {table} AS o{by_primary} WHERE {o_scope}{is_one} AND {condition}\
             \n  LIMIT {limit} FOR UPDATE SKIP LOCKED\
             \n) AS l STRAIGHT_JOIN {table} AS o{by_primary} ON {o_scope}o.sequence = l.sequence\
             \nSET o.next_attempt_at = {time}"
        }
        _ => {
            "UPDATE {table} AS o SET next_attempt_at = {time}\nWHERE {o_scope}{is_one} AND {condition}"
        }
    };
    statement!(
        names,
        template,
        time,
        is_one = in_sequences(names.backend, "o.sequence", sequences),
        condition = unindexed(names.backend, condition),
        limit = inline_number(max_list_len(names.backend)),
    )
}

/// Builds a query with a row for each key: the sequence of the key's head if the head is parked, or
/// else null. If no event is parked at all, the query skips the lookups and returns no rows.
fn parked_heads_statement(names: &TableNames, keys: &[String]) -> Statement {
    let keys = pad(keys).map(|key| sql!("SELECT {key} AS ordering_key", key));
    let if_parked = table_sql!(
        names,
        "CASE WHEN e.next_attempt_at = {parked} THEN e.sequence END",
    );
    statement!(
        names,
        "SELECT ({first}) AS sequence\
         \nFROM ({keys}) AS k\
         \nWHERE ({any_parked}) = 1",
        first = select_from_head(names, &if_parked, &Fragment::text("k.ordering_key")),
        keys = Fragment::joined(" UNION ALL ", keys),
        any_parked = any_parked(names),
    )
}

/// The head of an ordering key.
#[derive(Debug, FromQueryResult)]
pub(crate) struct KeyHead {
    pub(crate) sequence: i64,
    pub(crate) topic: String,
}

fn heads_of_keys_statement(names: &TableNames, keys: &[String]) -> Statement {
    let keys = pad(keys).map(|key| sql!("SELECT {key} AS ordering_key", key));
    // The limit cannot remove a row. It keeps the planner from merging the subquery into the outer
    // query, which would look up each head several times.
    statement!(
        names,
        "SELECT h.sequence, (SELECT o.topic FROM {table} AS o WHERE {o_scope}o.sequence = h.sequence) AS topic\
         \nFROM (SELECT ({first}) AS sequence FROM ({keys}) AS k LIMIT {limit}) AS h\
         \nWHERE h.sequence IS NOT NULL",
        first = head_of_key(names, "k.ordering_key"),
        keys = Fragment::joined(" UNION ALL ", keys),
        limit = inline_number(MAX_CHUNK_ROWS),
    )
}

/// Returns a query that yields one row if any event is parked.
pub(super) fn any_parked(names: &TableNames) -> Fragment {
    table_sql!(
        names,
        "SELECT 1 FROM {table} AS o{in_queue_order} WHERE {o_scope}{is_parked} ORDER BY o.next_attempt_at LIMIT 1",
        is_parked = is_parked(names),
    )
}

/// Returns the condition that the row `o` is parked.
fn is_parked(names: &TableNames) -> Fragment {
    let template = match names.backend {
        // Use `BETWEEN` as an equality. Queries order by `next_attempt_at` to make PostgreSQL use
        // the index on that column. With `=`, it would treat the column as constant and drop it
        // from the `ORDER BY`.
        DbBackend::Postgres => "o.next_attempt_at BETWEEN {parked} AND {parked}",
        _ => "o.next_attempt_at = {parked}",
    };
    let is_parked = table_sql!(names, template);
    sql!(
        "o.published_at IS NULL AND o.dead_lettered_at IS NULL AND {is_parked}",
        is_parked = selective(names.backend, &is_parked),
    )
}

/// The result of [`Store::unpark_page`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ParkedPage {
    /// The sequences of the events that were parked although nothing blocked them.
    pub(crate) unparked: Vec<i64>,
    /// The `after` for the next page, or `None` if this was the last.
    pub(crate) next: Option<i64>,
}

/// Builds the scan of the first `limit` parked events with a sequence above `after`.
fn parked_page_statement(names: &TableNames, after: i64, limit: usize) -> Statement {
    let is_parked = is_parked(names);
    let is_next = sql!("{is_parked} AND o.sequence > {after}", is_parked, after);
    // Pass `Immediate` only for its `ORDER BY`. Like immediate events, parked events all have the
    // same `next_attempt_at`, so the index orders them by sequence.
    queue_scan_statement(names, &is_next, DueRange::Immediate, limit)
}

fn unpark_statement(names: &TableNames, sequences: &[i64]) -> Statement {
    set_due_time(
        names,
        sequences,
        &is_parked(names),
        table_sql!(names, "{now}"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::sql::table::tests::assert_indexes_are_used;

    fn read_statements(names: &TableNames) -> Vec<Statement> {
        let topics = TopicFilter::default();
        vec![
            window_statement(names, &topics, DueRange::Immediate, 2000),
            window_statement(names, &topics, DueRange::Scheduled, 2000),
            parked_heads_statement(names, &["a", "b"].map(str::to_owned)),
            parked_page_statement(names, 7, 1000),
            heads_of_keys_statement(names, &["a", "b"].map(str::to_owned)),
        ]
    }

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let write_statements = vec![
            park_statement(names, &[1, 2]),
            unpark_statement(names, &[1, 2]),
        ];
        [read_statements(names), write_statements].concat()
    }

    reviewed_queue_sql!(every_statement);

    #[tokio::test]
    async fn scans_use_indexes_despite_statistics_of_a_long_queue() {
        assert_indexes_are_used(read_statements).await;
    }
}
