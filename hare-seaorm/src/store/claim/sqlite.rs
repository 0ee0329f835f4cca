//! SQLite: one statement, which takes the database's write lock before it reads. The span of a lane ends at its `lane_length`-th event, found
//! by a probe of the lane index.

use std::collections::HashMap;

use sea_orm::{DbErr, QueryResult, Statement};

use super::{Claimed, Parts, Request, Row, lease, reached};
use crate::store::clock::Clock;
use crate::store::sql::{Fragment, number, rare, sql};
use crate::store::table::TableNames;
use crate::store::waiting::{Due, holds};

pub(super) fn read(found: Vec<QueryResult>, request: &Request) -> Result<Claimed, DbErr> {
    let mut rows = found
        .into_iter()
        .map(|row| Row::new(row, 1))
        .collect::<Result<Vec<_>, DbErr>>()?;
    rows.sort_unstable_by_key(|row| row.sequence);
    // One writer: what was chosen was taken, so there are no gaps.
    let mut lengths = HashMap::new();
    for row in &mut rows {
        if let Some(key) = &row.ordering_key {
            let length = lengths.entry(key.clone()).or_insert(0);
            *length += 1;
            row.position = *length;
        }
    }
    let heads = rows.iter().filter(|row| row.position == 1);
    let reached = reached(heads.map(|head| &head.event), request.heads);
    Ok(Claimed {
        rows,
        // What follows one in its lane may have taken the room of others, which are then not known.
        heads: None,
        reached,
    })
}

pub(super) fn statement(names: &TableNames, clock: &Clock, request: &Request) -> Statement {
    let mut parts = Parts::new(names, clock, request);
    if let Some(window) = request.window {
        parts.end_with(&sql!(
            "(SELECT MAX(b.sequence) FROM (\n  {beginning}\n  ) AS b)",
            beginning = parts.beginning(window),
        ));
    }
    Fragment::fill(
        "WITH heads AS MATERIALIZED (\
         \n  SELECT * FROM ({ready})\
         \n  UNION ALL SELECT * FROM ({due})\
         \n  ORDER BY 1 LIMIT {heads}\
         \n), spans AS (\
         \n  SELECT h.ordering_key, h.sequence AS first, COALESCE((\
         \n    SELECT e.sequence FROM {table} AS e\
         \n    WHERE {of_head} AND e.sequence >= h.sequence AND {holds}\
         \n    ORDER BY e.sequence LIMIT 1 OFFSET {further}), 9223372036854775807) AS last\
         \n  FROM heads AS h WHERE h.ordering_key IS NOT NULL\
         \n), lanes AS (\
         \n  SELECT e.sequence, s.first, ROW_NUMBER() OVER lane AS position, MIN({claimable_e}) OVER lane AS unbroken\
         \n  FROM spans AS s CROSS JOIN {table} AS e\
         \n  WHERE {of_span} AND likelihood(e.sequence >= s.first, 0.9) AND likelihood(e.sequence <= s.last, 0.9) AND {holds}\
         \n  WINDOW lane AS (PARTITION BY e.ordering_key ORDER BY e.sequence)\
         \n), chosen AS (\
         \n  SELECT h.sequence AS place, h.sequence FROM heads AS h WHERE h.ordering_key IS NULL\
         \n  UNION ALL\
         \n  SELECT CASE WHEN l.position <= {together} THEN l.first ELSE l.sequence END, l.sequence FROM lanes AS l WHERE l.unbroken\
         \n  ORDER BY 1, 2 LIMIT {limit}\
         \n)\
         \nUPDATE {table} SET {lease}\
         \nWHERE sequence IN (SELECT c.sequence FROM chosen AS c)\
         \nRETURNING {columns}, {now} AS hare_claimed_at",
        &[
            ("ready", &parts.heads(Due::Always, request.heads)),
            ("due", &parts.heads(Due::ByNow, request.heads)),
            ("heads", &number(request.heads)),
            ("claimable_e", &parts.claimable("e")),
            ("holds", &holds("e")),
            ("of_head", &rare(names.backend, &Fragment::text("e.ordering_key = h.ordering_key"))),
            // For a list, though it is of one value, no filter is made, which takes a look at all keys. And the key is what finds few rows, not the range.
            ("of_span", &rare(names.backend, &Fragment::text("e.ordering_key IN (SELECT s.ordering_key)"))),
            ("table", &names.table),
            ("further", &number(request.lane_length.saturating_sub(1))),
            ("together", &number(request.together)),
            ("limit", &number(request.limit)),
            ("lease", &lease(names.backend, clock, request)),
            ("columns", &names.columns(None)),
            ("now", &parts.now),
        ],
    )
    .into_statement(names.backend)
}

#[cfg(test)]
mod tests {
    use sea_orm::DbBackend;

    use crate::store::claim::tests::{every_claim, requests};
    use crate::store::clock::Clock;
    use crate::store::table::tests::assert_indexes_are_used;

    #[test]
    fn reviewed_sql_sqlite() {
        insta::assert_snapshot!(every_claim(DbBackend::Sqlite, super::statement));
    }

    #[tokio::test]
    async fn statistics_of_a_long_queue_make_no_claim_read_all_of_it() {
        assert_indexes_are_used(|names| {
            requests()
                .map(|request| super::statement(names, &Clock::default(), &request))
                .to_vec()
        })
        .await;
    }
}
