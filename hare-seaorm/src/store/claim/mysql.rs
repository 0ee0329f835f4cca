//! MariaDB and MySQL: no RETURNING, no lateral query in MariaDB, and a join's range is not read from an index. So heads are
//! locked, their lanes read without locks, followers locked and looked at again, and all of them leased and read.

use std::collections::BTreeMap;

use sea_orm::{ConnectionTrait, DatabaseTransaction, DbErr, Statement, Value};

use super::{Claimed, Parts, Request, Row, lease, reached};
use crate::store::clock::Clock;
use crate::store::layout::PENDING_COLUMNS;
use crate::store::sql::{CHUNK, Fragment, no_primary, number, padded, sql, statement};
use crate::store::table::TableNames;
use crate::store::waiting::{Due, holds};

pub(super) async fn in_steps(
    transaction: &DatabaseTransaction,
    names: &TableNames,
    clock: &Clock,
    request: &Request,
) -> Result<Claimed, DbErr> {
    let mut parts = Parts::new(names, clock, request);
    if request.from > 0
        && let Some(index) = pending_index(transaction, names).await?
    {
        parts.hint = sql!(" FORCE INDEX ({index})", index = names.column(&index));
    }
    if let Some(window) = request.window {
        // Unless it knows this before, MariaDB reads the index to its end.
        let last = transaction.query_one_raw(last(&parts, window)).await?;
        let last = last
            .map(|row| row.try_get::<Option<i64>>("", "last"))
            .transpose()?;
        parts.end_with(&Fragment::value(last.flatten()));
    }
    let found = transaction
        .query_all_raw(lock_heads(&parts, request.heads))
        .await?;
    let heads = found
        .iter()
        .map(|row| Ok((row.try_get("", "sequence")?, row.try_get("", "ordering_key")?)))
        .collect::<Result<Vec<(i64, Option<String>)>, DbErr>>()?;
    let mut chosen = choose_in_steps(transaction, &parts, request, &heads).await?;

    chosen.sort_unstable_by_key(|place| place.sequence);
    let followers: Vec<i64> = chosen
        .iter()
        .filter(|place| place.position > 1)
        .map(|place| place.sequence)
        .collect();
    let mut taken: Vec<i64> = chosen
        .iter()
        .filter(|place| place.position == 1)
        .map(|place| place.sequence)
        .collect();
    for chunk in followers.chunks(CHUNK) {
        for row in transaction.query_all_raw(lock_followers(&parts, chunk)).await? {
            taken.push(row.try_get("", "sequence")?);
        }
    }
    taken.sort_unstable();

    let mut rows = Vec::with_capacity(taken.len());
    for chunk in taken.chunks(CHUNK) {
        transaction
            .execute_raw(lease_locked(names, clock, request, chunk))
            .await?;
        for row in transaction.query_all_raw(read_leased(&parts, chunk)).await? {
            let sequence: i64 = row.try_get("", "sequence")?;
            let place = chosen.binary_search_by_key(&sequence, |place| place.sequence);
            rows.push(Row::new(row, place.map_or(0, |index| chosen[index].position))?);
        }
    }
    Ok(Claimed {
        rows,
        heads: Some(found.len()),
        reached: reached(found.iter(), request.heads),
    })
}

/// The name of the index that heads are read from. Unless it is forced, MariaDB reads that from the beginning of what is pending, also
/// where a claim begins further on.
async fn pending_index(
    transaction: &DatabaseTransaction,
    names: &TableNames,
) -> Result<Option<String>, DbErr> {
    let statement = sql!("SHOW INDEX FROM {table}", table = names.table);
    let mut indexes: BTreeMap<String, Vec<Option<String>>> = BTreeMap::new();
    for row in transaction
        .query_all_raw(statement.into_statement(names.backend))
        .await?
    {
        // In the order of the index. MySQL's index of an expression has no column.
        let columns = indexes.entry(row.try_get("", "Key_name")?).or_default();
        columns.push(row.try_get("", "Column_name")?);
    }
    let is_it =
        |columns: &[Option<String>]| columns.iter().map(Option::as_deref).eq(PENDING_COLUMNS.map(Some));
    Ok(indexes
        .into_iter()
        .find_map(|(name, columns)| is_it(&columns).then_some(name)))
}

/// A row's place in its lane.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    /// The sequence in whose place it is taken: its head's, or its own.
    place: i64,
    sequence: i64,
    position: i64,
}

/// The `limit` first places of the lanes behind `heads` (in order), in order.
async fn choose_in_steps(
    transaction: &DatabaseTransaction,
    parts: &Parts<'_>,
    request: &Request,
    heads: &[(i64, Option<String>)],
) -> Result<Vec<Place>, DbErr> {
    let mut chosen: Vec<Place> = heads
        .iter()
        .map(|(sequence, _)| Place {
            place: *sequence,
            sequence: *sequence,
            position: 1,
        })
        .collect();
    if request.lane_length > 1 {
        let keyed: Vec<(i64, &str)> = heads
            .iter()
            .filter_map(|(at, key)| Some((*at, key.as_deref()?)))
            .collect();
        for chunk in keyed.chunks(lanes_per_statement(parts)) {
            // What would only be cut off again is not read.
            let chunk: Vec<_> = match chosen.get(request.limit.saturating_sub(1)) {
                Some(last) => chunk
                    .iter()
                    .filter(|(head, _)| *head < last.place)
                    .copied()
                    .collect(),
                None => chunk.to_vec(),
            };
            if chunk.is_empty() {
                break;
            }
            let rows = transaction
                .query_all_raw(read_lanes(parts, request.lane_length, &chunk))
                .await?;
            let rows = rows
                .iter()
                .map(|row| {
                    Ok((
                        row.try_get("", "lane")?,
                        row.try_get("", "sequence")?,
                        // A `bool` is read of whatever integer it is: newer servers of MySQL call a comparison unsigned.
                        row.try_get("", "claimable")?,
                    ))
                })
                .collect::<Result<Vec<(i64, i64, bool)>, DbErr>>()?;
            chosen.extend(followers(rows, request.together));
            chosen.sort_unstable();
            chosen.truncate(request.limit);
        }
    }
    Ok(chosen)
}

/// What follows the head in each lane, up to the first row that is not claimable, of rows (lane, sequence, claimable).
fn followers(mut rows: Vec<(i64, i64, bool)>, together: usize) -> Vec<Place> {
    let together = i64::try_from(together).unwrap_or(i64::MAX);
    rows.sort_unstable();
    let mut places = Vec::new();
    for lane in rows.chunk_by(|a, b| a.0 == b.0) {
        let head = lane[0].1;
        let unbroken = lane
            .iter()
            .zip(1..)
            .take_while(|((_, _, claimable), _)| *claimable);
        places.extend(unbroken.skip(1).map(|((_, sequence, _), position)| Place {
            place: if position <= together { head } else { *sequence },
            sequence: *sequence,
            position,
        }));
    }
    places
}

/// How many lanes one statement reads: 64, or fewer where many topics are named, because each lane binds them all and a statement
/// of MySQL binds at most 65,535 values. A power of two, as lanes are padded to one.
fn lanes_per_statement(parts: &Parts<'_>) -> usize {
    const MOST_LANES: usize = 64;
    const MOST_VALUES: usize = 60_000;
    let lane = 4 + parts.claimable("e").values();
    1 << (MOST_VALUES / lane).clamp(1, MOST_LANES).ilog2()
}

/// Where the beginning ends.
fn last(parts: &Parts<'_>, window: usize) -> Statement {
    statement!(
        parts.names,
        "SELECT MAX(b.sequence) AS last FROM (\n  {beginning}\n) AS b",
        beginning = parts.beginning(window),
    )
}

fn lock_heads(parts: &Parts<'_>, limit: usize) -> Statement {
    // The subqueries are not locking: they read committed rows, skipping none.
    statement!(
        parts.names,
        "({ready} FOR UPDATE SKIP LOCKED)\
         \nUNION ALL\
         \n({due} FOR UPDATE SKIP LOCKED)\
         \nORDER BY sequence LIMIT {limit}",
        ready = parts.heads(Due::Always, limit),
        due = parts.heads(Due::ByNow, limit),
        limit = number(limit),
    )
}

/// Reads the lanes behind some heads, without locks: one index range each. Padded to few lengths with lanes of no key.
fn read_lanes(parts: &Parts<'_>, lane_length: usize, heads: &[(i64, &str)]) -> Statement {
    let heads = heads.iter().map(|(head, key)| (*head, Some((*key).to_owned())));
    let padding = std::iter::repeat((0, None));
    let lanes = heads
        .clone()
        .chain(padding)
        .take(heads.len().next_power_of_two())
        .zip(0_i64..)
        .map(|((head, key), lane)| {
            sql!(
                "(SELECT {lane} AS lane, e.sequence, ({claimable}) AS claimable FROM {table} AS e{hint}\
             \n  WHERE e.ordering_key = {key} AND e.sequence >= {head} AND {holds}\
             \n  ORDER BY e.sequence LIMIT {lane_length})",
                lane = Fragment::value(lane),
                claimable = parts.claimable("e"),
                table = parts.names.table,
                hint = no_primary(parts.names.backend),
                key = Fragment::value(Value::String(key)),
                head = Fragment::value(head),
                holds = holds("e"),
                lane_length = number(lane_length),
            )
        });
    Fragment::joined("\nUNION ALL\n", lanes).into_statement(parts.names.backend)
}

/// Locks the followers that are still claimable, as they are now.
fn lock_followers(parts: &Parts<'_>, sequences: &[i64]) -> Statement {
    statement!(
        parts.names,
        "SELECT o.sequence FROM {table} AS o FORCE INDEX (PRIMARY)\
         \nWHERE o.sequence IN ({sequences}) AND {claimable}\
         \nFOR UPDATE SKIP LOCKED",
        sequences = padded(sequences),
        claimable = parts.claimable("o"),
    )
}

/// Leases rows that this transaction has locked. `FORCE INDEX`: on a small table the optimizer would scan, lock and wait for
/// all of its rows.
fn lease_locked(names: &TableNames, clock: &Clock, request: &Request, sequences: &[i64]) -> Statement {
    statement!(
        names,
        "UPDATE {table} FORCE INDEX (PRIMARY) SET {lease}\nWHERE sequence IN ({sequences})",
        lease = lease(names.backend, clock, request),
        sequences = padded(sequences),
    )
}

fn read_leased(parts: &Parts<'_>, sequences: &[i64]) -> Statement {
    statement!(
        parts.names,
        "SELECT {columns}, {now} AS hare_claimed_at FROM {table} FORCE INDEX (PRIMARY)\nWHERE sequence IN ({sequences})",
        columns = parts.names.columns(None),
        now = parts.now,
        sequences = padded(sequences),
    )
}

#[cfg(test)]
mod tests {
    use sea_orm::DbBackend;

    use super::*;
    use crate::outbox;
    use crate::outbox::topics::{TopicFilter, TopicPattern};
    use crate::store::claim::tests::request;

    #[test]
    fn reviewed_sql_mysql() {
        let names = TableNames::of::<outbox::Entity>(DbBackend::MySql);
        let (clock, request) = (Clock::default(), request());
        let parts = Parts::new(&names, &clock, &request);
        let steps = [
            last(&parts, 200),
            lock_heads(&parts, request.heads),
            read_lanes(&parts, request.lane_length, &[(1, "a")]),
            lock_followers(&parts, &[2, 3]),
            lease_locked(&names, &clock, &request, &[1, 2]),
            read_leased(&parts, &[1, 2]),
        ];
        insta::assert_snapshot!(steps.map(|step| step.sql).join("\n\n-- next step\n"));
    }

    #[test]
    fn a_statement_reads_no_more_lanes_than_it_can_bind() {
        let names = TableNames::of::<outbox::Entity>(DbBackend::MySql);
        let lanes = |topics: usize| {
            let topic = |number| TopicPattern::Name(format!("topic.{number}"));
            let topics = TopicFilter {
                included: Some((0..topics).map(topic).collect()),
                excluded: vec![],
            };
            let request = Request { topics, ..request() };
            let clock = Clock::default();
            let parts = Parts::new(&names, &clock, &request);
            let lanes = lanes_per_statement(&parts);
            let statement = read_lanes(&parts, 25, &vec![(1, "key"); lanes]);
            let values = statement.values.map_or(0, |values| values.0.len());
            assert!(values <= 65_535, "{values} for {lanes} lanes");
            lanes
        };
        assert_eq!(
            [lanes(1), lanes(900), lanes(1_200), lanes(40_000)],
            [64, 64, 32, 1]
        );
    }

    #[test]
    fn a_lane_ends_before_the_first_row_that_is_not_claimable() {
        let rows = vec![
            (1, 12, true),
            (0, 10, true),
            (0, 11, true),
            (0, 13, false),
            (0, 14, true),
            (1, 15, true),
            (2, 16, false),
        ];
        let places = [(10, 11, 2), (12, 15, 2)].map(|(place, sequence, position)| Place {
            place,
            sequence,
            position,
        });
        assert_eq!(followers(rows, 2), places);
    }
}
