//! Finds the event that precedes a claimed event with the same topic and ordering key.
//!
//! Invariant: with the `previous` index, a lookup reads only a few index entries, however many
//! events the key has. Tested in `tests/relay/cost.rs`.

use std::collections::HashMap;

use sea_orm::{DbBackend, DbErr, FromQueryResult, QueryResult, Statement};
use uuid::Uuid;

use crate::error::Error;
use crate::store::run::{Store, model};
use crate::store::sql::layout::{PREVIOUS_COLUMNS, PREVIOUS_DELIVERY_COLUMNS};
use crate::store::sql::table::{DELIVERY_TABLE, TableNames};
use crate::store::sql::{Fragment, max_list_len, padded, statement, table_sql};

const DURING: &str = "looking for previous events";

/// The maximum number of lookups in one statement on MariaDB and MySQL.
const MAX_LOOKUPS: usize = 64;

/// The columns of a claimed event that its lookup needs.
#[derive(Debug, Default, FromQueryResult)]
struct Position {
    id: Uuid,
    sequence: i64,
    topic: String,
    ordering_key: Option<String>,
    lease_token: Option<Uuid>,
}

/// The optional index that the lookups in one queue need.
pub(crate) struct PreviousIndex {
    pub(crate) schema: Option<String>,
    pub(crate) table: String,
    pub(crate) columns: Vec<&'static str>,
    /// The method of `OutboxTable` that creates the index.
    pub(crate) method: &'static str,
}

impl Store {
    /// Returns the index that [`previous`](Self::previous) needs.
    pub(crate) fn previous_index(&self) -> PreviousIndex {
        let (table, columns, method): (&str, &[_], _) = match self.names.subscription {
            Some(_) => (
                DELIVERY_TABLE,
                &PREVIOUS_DELIVERY_COLUMNS,
                "index_previous_deliveries",
            ),
            None => (&self.names.name, &PREVIOUS_COLUMNS, "index_previous"),
        };
        PreviousIndex {
            schema: self.names.schema.clone(),
            table: table.to_owned(),
            columns: columns.to_vec(),
            method,
        }
    }

    /// Returns the id of the preceding event for each event in `sequences` that has one.
    ///
    /// The preceding event is the latest earlier event with the same topic and ordering key. Only
    /// events that are published, dead-lettered or leased by the same claim count. The map is keyed
    /// by event id rather than by sequence. After a failover a sequence may belong to another
    /// event, whose predecessor the caller must not use.
    pub(crate) async fn previous(&self, sequences: &[i64]) -> Result<HashMap<Uuid, Uuid>, Error> {
        let names = &self.names;
        let mut previous = HashMap::new();
        for chunk in sequences.chunks(max_list_len(self.backend())) {
            let statements = if self.backend() == DbBackend::MySql {
                let statement = positions_statement(names, chunk);
                let positions = self.all(DURING, statement, model).await?;
                let lookups = |events| lookups_statement(names, events);
                positions.chunks(MAX_LOOKUPS).map(lookups).collect()
            } else {
                vec![correlated_statement(names, chunk)]
            };
            for statement in statements {
                let pairs = self.all(DURING, statement, decode_pair).await?;
                previous.extend(pairs.into_iter().flatten());
            }
        }
        Ok(previous)
    }
}

/// Decodes a row as `(event id, preceding event's id)`, or as `None` if no event precedes it.
fn decode_pair(row: &QueryResult) -> Result<Option<(Uuid, Uuid)>, DbErr> {
    let previous: Option<Uuid> = row.try_get("", "previous")?;
    let id: Uuid = row.try_get("", "id")?;
    Ok(previous.map(|previous| (id, previous)))
}

/// Builds the lookup for PostgreSQL and SQLite, with a correlated subquery for each event.
fn correlated_statement(names: &TableNames, sequences: &[i64]) -> Statement {
    statement!(
        names,
        "SELECT o.id, (\
         \n  SELECT p.id FROM {table} AS p\
         \n  WHERE {p_scope}p.ordering_key = o.ordering_key AND p.topic = o.topic AND p.sequence < o.sequence\
         \n    AND (p.published_at IS NOT NULL OR p.dead_lettered_at IS NOT NULL OR p.lease_token = o.lease_token)\
         \n  ORDER BY p.sequence DESC LIMIT 1\
         \n) AS previous\
         \nFROM {table} AS o WHERE {o_scope}o.sequence IN ({sequences})",
        sequences = padded(sequences),
    )
}

/// Builds the first step on MariaDB and MySQL, which reads the [`Position`] of each event.
fn positions_statement(names: &TableNames, sequences: &[i64]) -> Statement {
    statement!(
        names,
        "SELECT o.id, o.sequence, o.topic, o.ordering_key, o.lease_token\
         \nFROM {table} AS o{by_primary} WHERE {o_scope}o.sequence IN ({sequences})",
        sequences = padded(sequences),
    )
}

/// Builds the second step on MariaDB and MySQL: a `UNION ALL` of one lookup per event.
///
/// These databases use an index range only with constant bounds
/// (<https://dev.mysql.com/doc/refman/8.4/en/range-optimization.html>). A correlated subquery would
/// read all events of the key for each lookup.
fn lookups_statement(names: &TableNames, events: &[Position]) -> Statement {
    // Pad the list to a power of two, to keep the number of distinct statements small. The padding
    // has a null key, which matches no row.
    let padding = Position::default();
    let padded_events = events.iter().chain(std::iter::repeat(&padding));
    let lookups = padded_events.take(events.len().next_power_of_two()).map(|event| {
        table_sql!(
            names,
            "(SELECT CAST({id} AS BINARY(16)) AS id, p.id AS previous FROM {table} AS p{no_primary}\
             \n  WHERE {p_scope}p.ordering_key = {key} AND p.topic = {topic} AND p.sequence < {sequence}\
             \n    AND (p.published_at IS NOT NULL OR p.dead_lettered_at IS NOT NULL OR p.lease_token = {token})\
             \n  ORDER BY p.sequence DESC LIMIT 1)",
            id = event.id,
            key = event.ordering_key,
            topic = event.topic,
            sequence = event.sequence,
            token = event.lease_token,
        )
    });
    Fragment::joined("\nUNION ALL\n", lookups).into_statement(names.backend)
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_queue_sql!(|names| match names.backend {
        DbBackend::MySql => vec![
            positions_statement(names, &[1, 2]),
            lookups_statement(names, &[Position::default(), Position::default()]),
        ],
        _ => vec![correlated_statement(names, &[1, 2])],
    });
}
