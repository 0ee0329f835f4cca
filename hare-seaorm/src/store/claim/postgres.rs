//! PostgreSQL: everything in one statement. `ready`, `due` and `locked` lock what they return, so the UPDATE waits for nothing.
//!
//! Its commit does not wait for the disk
//! ([asynchronous commit](https://www.postgresql.org/docs/current/wal-async-commit.html), for this transaction only): a server that goes
//! down may forget leases, and their events are delivered again, as if the relay had gone down.

use sea_orm::{DbErr, QueryResult, Statement};

use super::{Claimed, Parts, Request, Row, lease};
use crate::store::clock::Clock;
use crate::store::sql::{Fragment, fixed, of_found, sql, statement};
use crate::store::table::TableNames;
use crate::store::waiting::{Due, first_of_key, holds};

pub(super) fn read(found: Vec<QueryResult>) -> Result<Claimed, DbErr> {
    let (heads, reached) = match found.first() {
        Some(row) => (row.try_get("", "hare_heads")?, row.try_get("", "hare_reached")?),
        None => (0_i64, None),
    };
    Ok(Claimed {
        rows: found
            .into_iter()
            .map(|row| {
                let position = row.try_get("", "hare_position")?;
                Row::new(row, position)
            })
            .collect::<Result<_, DbErr>>()?,
        heads: usize::try_from(heads).ok(),
        reached,
    })
}

pub(super) fn statement(names: &TableNames, clock: &Clock, request: &Request) -> Statement {
    let parts = Parts::new(names, clock, request);
    let (ready, lanes) = match request.window {
        Some(window) => (
            ready_at_the_beginning(&parts, request, window),
            lanes_at_the_beginning(&parts, request, window),
        ),
        None => (ready(&parts, request), lanes(&parts, request)),
    };
    statement!(
        names,
        "WITH {ready}\
         \n  FOR NO KEY UPDATE OF o SKIP LOCKED\
         \n), due AS MATERIALIZED (\
         \n  {due}\
         \n  FOR NO KEY UPDATE OF o SKIP LOCKED\
         \n), heads AS MATERIALIZED (\
         \n  SELECT * FROM ready UNION ALL SELECT * FROM due ORDER BY sequence LIMIT {heads}\
         \n), {lanes}\
         \n), chosen AS MATERIALIZED (\
         \n  SELECT l.sequence, l.position FROM lanes AS l ORDER BY l.place, l.sequence LIMIT {limit}\
         \n), locked AS MATERIALIZED (\
         \n  SELECT o.sequence FROM {table} AS o\
         \n  WHERE o.sequence = ANY (ARRAY(SELECT c.sequence FROM chosen AS c)) AND {claimable_o}\
         \n  FOR NO KEY UPDATE OF o SKIP LOCKED\
         \n), claimed AS (\
         \n  UPDATE {table} AS o SET {lease}\
         \n  WHERE o.sequence = ANY (ARRAY(SELECT l.sequence FROM locked AS l))\
         \n    AND (SELECT set_config('synchronous_commit', 'off', true)) = 'off'\
         \n  RETURNING o.*\
         \n)\
         \nSELECT {columns}, p.position AS hare_position, {now} AS hare_claimed_at,\
         \n  (SELECT COUNT(*) FROM heads AS h) AS hare_heads,\
         \n  (SELECT CASE WHEN COUNT(*) = {heads} THEN MAX(r.sequence) END FROM ready AS r) AS hare_reached\
         \nFROM claimed AS c JOIN chosen AS p ON p.sequence = c.sequence",
        ready,
        due = parts.heads(Due::ByNow, request.heads),
        heads = fixed(request.heads),
        lanes,
        claimable_o = of_found(names.backend, &parts.claimable("o")),
        limit = fixed(request.limit),
        lease = lease(names.backend, clock, request),
        columns = names.columns(Some("c")),
        now = parts.now,
    )
}

fn ready(parts: &Parts<'_>, request: &Request) -> Fragment {
    sql!(
        "ready AS MATERIALIZED (\
         \n  {heads}",
        heads = parts.heads(Due::Always, request.heads),
    )
}

fn lanes(parts: &Parts<'_>, request: &Request) -> Fragment {
    let each = lane_of_each(parts, request, "heads");
    sql!("lanes AS (\n  {each}", each)
}

/// The lane of each of these heads by itself. In a form by which PostgreSQL takes them for few: a plan that looks dear is
/// [compiled](https://www.postgresql.org/docs/current/jit-decision.html) at each claim, which takes longer than a hundred claims.
fn lane_of_each(parts: &Parts<'_>, request: &Request, heads: &str) -> Fragment {
    sql!(
        "SELECT h.sequence AS place, h.sequence, CAST(1 AS bigint) AS position FROM {heads} AS h WHERE h.ordering_key IS NULL\
         \n  UNION ALL\
         \n  SELECT CASE WHEN l.position <= {together} THEN h.sequence ELSE l.sequence END, l.sequence, l.position FROM {heads} AS h CROSS JOIN LATERAL (\
         \n    SELECT s.sequence, row_number() OVER (ORDER BY s.sequence) AS position,\
         \n      bool_and(s.claimable) OVER (ORDER BY s.sequence) AS unbroken\
         \n    FROM (\
         \n      SELECT e.sequence, ({claimable}) AS claimable FROM {table} AS e\
         \n      WHERE e.ordering_key = h.ordering_key AND e.sequence >= h.sequence AND {holds}\
         \n      ORDER BY e.sequence LIMIT {lane_length}\
         \n    ) AS s\
         \n  ) AS l WHERE l.unbroken AND num_nulls(h.ordering_key) = 0",
        heads = Fragment::text(heads),
        together = fixed(request.together),
        claimable = parts.claimable("e"),
        table = parts.names.table,
        holds = holds("e"),
        lane_length = fixed(request.lane_length),
    )
}

/// Where few keys have what stands at the beginning, only the first event of each there is asked whether it is the first of all.
fn ready_at_the_beginning(parts: &Parts<'_>, request: &Request, window: usize) -> Fragment {
    sql!(
        "beginning AS MATERIALIZED (\
         \n  {beginning}\
         \n), firsts AS MATERIALIZED (\
         \n  SELECT f.sequence FROM (\
         \n    SELECT b.*, row_number() OVER (PARTITION BY b.ordering_key ORDER BY b.sequence) AS place FROM beginning AS b\
         \n  ) AS f\
         \n  WHERE CASE WHEN f.ordering_key IS NULL THEN true WHEN f.place = 1 THEN f.sequence = ({first}) END\
         \n  ORDER BY f.sequence LIMIT {heads}\
         \n), ready AS MATERIALIZED (\
         \n  SELECT o.sequence, o.ordering_key, o.next_attempt_at FROM {table} AS o\
         \n  WHERE o.sequence = ANY (ARRAY(SELECT f.sequence FROM firsts AS f)) AND {open}\
         \n    AND {due}",
        beginning = parts.beginning(window),
        first = first_of_key(parts.names, "f.ordering_key"),
        heads = fixed(request.heads),
        table = parts.names.table,
        open = of_found(parts.names.backend, &parts.open("o")),
        due = Due::Always.condition(parts.names.backend, &parts.now),
    )
}

/// The lanes of few keys together, by one walk over the beginning: they have most of what is there. Many keys keep a lane each, as do a head that
/// had to wait, and one so far before the others that the walk would be long.
fn lanes_at_the_beginning(parts: &Parts<'_>, request: &Request, window: usize) -> Fragment {
    sql!(
        "near AS MATERIALIZED (\
         \n  SELECT h.sequence, h.ordering_key FROM heads AS h\
         \n  WHERE h.ordering_key IS NOT NULL AND h.next_attempt_at IS NULL AND (SELECT COUNT(*) FROM heads AS h) <= {few}\
         \n    AND h.sequence >= (SELECT MAX(b.sequence) - {far} FROM beginning AS b)\
         \n), others AS MATERIALIZED (\
         \n  SELECT * FROM heads AS h WHERE h.sequence NOT IN (SELECT n.sequence FROM near AS n)\
         \n), lanes AS (\
         \n  {each}\
         \n  UNION ALL\
         \n  SELECT l.sequence, l.sequence, l.position FROM (\
         \n    SELECT s.sequence, row_number() OVER lane AS position, bool_and(s.claimable) OVER lane AS unbroken\
         \n    FROM (\
         \n      SELECT e.sequence, e.ordering_key, ({claimable}) AS claimable FROM {table} AS e\
         \n      WHERE e.sequence >= (SELECT MIN(n.sequence) FROM near AS n) AND e.sequence <= (SELECT MAX(b.sequence) FROM beginning AS b)\
         \n        AND e.ordering_key = ANY (ARRAY(SELECT n.ordering_key FROM near AS n)) AND {holds}\
         \n    ) AS s\
         \n    WINDOW lane AS (PARTITION BY s.ordering_key ORDER BY s.sequence)\
         \n  ) AS l WHERE l.unbroken AND l.position <= {lane_length}",
        few = fixed(request.limit / 4),
        far = fixed(10 * window),
        each = lane_of_each(parts, request, "others"),
        claimable = parts.claimable("e"),
        table = parts.names.table,
        holds = holds("e"),
        lane_length = fixed(request.lane_length),
    )
}

#[cfg(test)]
mod tests {
    use sea_orm::DbBackend;

    use crate::store::claim::tests::every_claim;

    #[test]
    fn reviewed_sql_postgres() {
        insta::assert_snapshot!(every_claim(DbBackend::Postgres, super::statement));
    }
}
