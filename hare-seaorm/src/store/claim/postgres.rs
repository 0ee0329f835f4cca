//! The claim for PostgreSQL, which is a single statement. The CTEs `ready`, `due` and `locked` lock
//! the rows that they return, so the UPDATE never waits for a row lock.
//!
//! A claim commits with the server's own durability if it takes an event with an ordering key.
//! Otherwise a crash could undo the claim, and a second relay could overtake the send in flight.
//! The flush also covers the earlier records of the key. The first claim of a scheduled event waits
//! too, because a lost lease would let a [cancellation](crate::store::schedule) report that the
//! event was never sent.
//!
//! Other claims use
//! [asynchronous commit](https://www.postgresql.org/docs/current/wal-async-commit.html). If a crash
//! undoes one, its events are delivered again, as if the relay had crashed.

use sea_orm::{DbErr, QueryResult, Statement};

use super::claimed::Claimed;
use super::parts::Parts;
use crate::store::queue::waiting::{DueRange, is_scheduled};
use crate::store::sql::{Fragment, inline_number, sql, statement, table_sql, unindexed};

/// Decodes the rows that the claim statement returned.
pub(super) fn read(rows: Vec<QueryResult>) -> Result<Claimed, DbErr> {
    let (heads, scanned_to) = match rows.first() {
        Some(row) => (
            row.try_get("", "hare_heads")?,
            row.try_get("", "hare_reached")?,
        ),
        None => (0_i64, None),
    };
    Claimed::new(rows, usize::try_from(heads).unwrap_or(0), scanned_to)
}

/// Builds the claim statement.
pub(super) fn statement(parts: &Parts<'_>) -> Statement {
    let names = parts.names;
    let request = parts.request;
    let ready = match request.scan.window {
        Some(window) => parts.listed_heads(&table_sql!(
            names,
            "o.sequence = ANY (ARRAY({heads})){without_scan}",
            heads = parts.heads_in_window(window),
        )),
        None if request.scan.is_obstructed && request.scan.from == 0 => {
            parts.heads(DueRange::Immediate, &is_head_when_obstructed(parts))
        }
        None => parts.heads(DueRange::Immediate, &parts.is_head()),
    };
    let stragglers = parts.straggling_heads().map(|heads| {
        sql!(
            " UNION ALL SELECT * FROM (\
             \n  SELECT o.sequence, o.ordering_key, o.next_attempt_at {heads}\
             \n  FOR NO KEY UPDATE OF o SKIP LOCKED) AS stragglers",
            heads,
        )
    });
    statement!(
        names,
        "WITH ready AS MATERIALIZED (\
         \n  SELECT o.sequence, o.ordering_key, o.next_attempt_at {ready}\
         \n  FOR NO KEY UPDATE OF o SKIP LOCKED\
         \n), due AS MATERIALIZED (\
         \n  SELECT o.sequence, o.ordering_key, o.next_attempt_at {due}\
         \n  FOR NO KEY UPDATE OF o SKIP LOCKED\
         \n), heads AS MATERIALIZED (\
         \n  SELECT * FROM ready UNION ALL SELECT * FROM due{stragglers} ORDER BY sequence LIMIT {heads}\
         \n){leasing}",
        ready,
        stragglers = stragglers.unwrap_or_default(),
        due = parts.heads(DueRange::Scheduled, &parts.is_head()),
        heads = inline_number(request.scan.heads),
        leasing = leasing(parts),
    )
}

/// Returns the part of the claim that follows the CTE `heads`. It leases the events, and returns
/// them.
fn leasing(parts: &Parts<'_>) -> Fragment {
    let names = parts.names;
    let update = table_sql!(
        names,
        "UPDATE {table} AS o SET {lease}\
         \nWHERE {o_scope}o.sequence = ANY (ARRAY({taken})){without_scan}{with_cached_plan}{without_flush}",
        lease = parts.lease(true),
        taken = sequences_to_lease(parts),
    );
    let output = sql!(
        "{columns},\
         \n  (SELECT COUNT(*) FROM heads AS h) AS hare_heads,\
         \n  (SELECT CASE WHEN COUNT(*) = {heads} THEN MAX(r.sequence) END FROM ready AS r) AS hare_reached,\
         \n  CASE WHEN o.ordering_key IS NOT NULL OR {is_scheduled}\
         \n    THEN set_config('synchronous_commit', NULL, true) END AS hare_flush",
        columns = parts.claimed_columns(),
        is_scheduled = is_scheduled("o."),
        heads = inline_number(parts.request.scan.heads),
    );
    let template = match names.subscription {
        None => "\n{update}\nRETURNING {output}",
        Some(_) => {
            ", leased AS (\n{update}\nRETURNING o.*\n)\nSELECT {output}\nFROM leased AS o{event_join}"
        }
    };
    table_sql!(names, template, update, output)
}

/// A variant of [`Parts::is_head`] for a claim that scans past many blocked events.
///
/// An event cannot be a head if it comes after the first 1,000 events of the queue and shares a key
/// with one of them. The server checks this in a hash table, without probing the lane index.
fn is_head_when_obstructed(parts: &Parts<'_>) -> Fragment {
    let front = table_sql!(
        parts.names,
        "(SELECT o.sequence, o.ordering_key FROM {table} AS o{in_queue_order}\
         \n      WHERE {o_scope}o.published_at IS NULL AND o.dead_lettered_at IS NULL AND {is_immediate}\
         \n      ORDER BY o.next_attempt_at, o.sequence LIMIT 1000) AS f",
        is_immediate = DueRange::Immediate.condition(parts.names),
    );
    sql!(
        "CASE WHEN o.sequence > (SELECT MAX(f.sequence) FROM {front})\
         \n      AND o.ordering_key IN (SELECT f.ordering_key FROM {front}) THEN false ELSE {is_head} END",
        front,
        is_head = parts.is_head(),
    )
}

/// Returns a query for the sequences to lease. It selects as many events from the lanes of `heads`
/// as fit into the batch, and ends each lane before its first event that cannot be locked.
fn sequences_to_lease(parts: &Parts<'_>) -> Fragment {
    if parts.request.scan.lane_length == 1 {
        return Fragment::text("SELECT h.sequence FROM heads AS h");
    }
    table_sql!(
        parts.names,
        "\nWITH lanes AS (\
         \n  {lanes}\
         \n), chosen AS MATERIALIZED (\
         \n  SELECT * FROM lanes AS l ORDER BY l.place, l.sequence LIMIT {limit}\
         \n), locked AS MATERIALIZED (\
         \n  SELECT o.sequence FROM {table} AS o\
         \n  WHERE {o_scope}o.sequence = ANY (ARRAY(SELECT c.sequence FROM chosen AS c WHERE NOT c.is_head)) AND {claimable}{without_scan}\
         \n  FOR NO KEY UPDATE OF o SKIP LOCKED\
         \n), left_out AS MATERIALIZED (\
         \n  SELECT * FROM chosen AS c WHERE NOT c.is_head AND c.sequence NOT IN (SELECT l.sequence FROM locked AS l)\
         \n)\
         \nSELECT c.sequence FROM chosen AS c\
         \nWHERE NOT EXISTS (SELECT FROM left_out AS l WHERE l.ordering_key = c.ordering_key AND l.sequence <= c.sequence)",
        lanes = lanes(parts),
        limit = inline_number(parts.request.scan.limit),
        claimable = unindexed(parts.names.backend, &parts.claimable("o")),
    )
}

/// Returns a query for the lane of each head.
///
/// The followers are selected with a
/// [row comparison](https://www.postgresql.org/docs/current/functions-comparisons.html#ROW-WISE-COMPARISON),
/// which only the lane index can serve. With an equality on the key, PostgreSQL scans the primary
/// key if there are few distinct keys.
///
/// `num_nulls` makes PostgreSQL estimate a single head. A plan with a high estimated cost would be
/// [JIT-compiled](https://www.postgresql.org/docs/current/jit-decision.html) for every claim, which
/// takes longer than a hundred claims.
fn lanes(parts: &Parts<'_>) -> Fragment {
    table_sql!(
        parts.names,
        "SELECT h.sequence AS place, h.sequence, h.ordering_key, true AS is_head FROM heads AS h\
         \n  UNION ALL\
         \n  SELECT CASE WHEN l.position < {lane_priority} THEN h.sequence ELSE l.sequence END, l.sequence, h.ordering_key, false\
         \n  FROM heads AS h CROSS JOIN LATERAL (\
         \n    SELECT s.sequence, row_number() OVER lane AS position, bool_and(s.claimable) OVER lane AS unbroken\
         \n    FROM (\
         \n      SELECT e.ordering_key, e.sequence, ({claimable}) AS claimable FROM {table} AS e{in_lane}\
         \n      WHERE {e_scope}(e.ordering_key, e.sequence) > (h.ordering_key, h.sequence) AND e.ordering_key <= h.ordering_key AND {e_holds_key}\
         \n      ORDER BY e.ordering_key, e.sequence LIMIT {followers}\
         \n    ) AS s\
         \n    WINDOW lane AS (ORDER BY s.ordering_key, s.sequence ROWS UNBOUNDED PRECEDING)\
         \n  ) AS l WHERE l.unbroken AND num_nulls(h.ordering_key) = 0 AND num_nulls(h.sequence) = 0",
        lane_priority = inline_number(parts.request.scan.lane_priority),
        claimable = parts.claimable("e"),
        followers = inline_number(parts.request.scan.lane_length - 1),
    )
}

#[cfg(test)]
mod tests {
    use sea_orm::DbBackend;

    use super::*;
    use crate::outbox;
    use crate::store::claim::parts::tests::request;
    use crate::store::sql::floor::Floor;
    use crate::store::sql::table::TableNames;

    #[test]
    fn reviewed_sql_postgres() {
        let claims = every_form(&TableNames::of::<outbox::Entity>(DbBackend::Postgres));
        let claims = Vec::from_iter(claims.into_iter().map(|claim| claim.sql));
        insta::assert_snapshot!(claims.join("\n\n-- next form\n"));
    }

    #[test]
    fn every_statement_is_restricted_to_its_subscription() {
        crate::store::sql::table::tests::assert_scoped(every_form);
    }

    fn every_form(names: &TableNames) -> Vec<Statement> {
        let mut requests = [(); 4].map(|()| request());
        requests[1].scan.window = Some(200);
        requests[2].scan.is_obstructed = true;
        requests[3].scan.from = 7;
        requests[3].scan.lane_length = 1;
        let with_floor = names.with_floor(Floor::example());
        let forms = requests.iter().map(|request| Parts::new(names, request));
        let forms = forms.chain([Parts::new(&with_floor, &requests[3])]);
        forms.map(|parts| statement(&parts)).collect()
    }
}
