//! Reads a bounded sample of an outbox for the startup check, on the caller's connection.

use sea_orm::{DbErr, Statement};

use crate::connection::Conn;
use crate::store::history::{Direction, EventSize, StoredEvent, events_at, text_condition};
use crate::store::run::{all, model};
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, MAX_CHUNK_ROWS, inline_number, statement};

/// The number of events that the database inspects for one sample.
const MAX_INSPECTED_EVENTS: usize = 1_000;

/// The maximum total size of a sample's payloads.
const MAX_SAMPLE_BYTES: i64 = 4 * 1024 * 1024;

/// Returns the events at one end of the table whose payloads mention one of `labels`, which must
/// not be empty. Events that do not fit in [`MAX_SAMPLE_BYTES`] are skipped.
pub(crate) async fn events(
    conn: Conn<'_>,
    names: &TableNames,
    labels: &[String],
    direction: Direction,
) -> Result<Vec<StoredEvent>, DbErr> {
    let statement = sizes_statement(names, labels, direction);
    let mut remaining_bytes = MAX_SAMPLE_BYTES;
    let mut sequences = Vec::new();
    for event in all(&conn, statement, model::<EventSize>).await? {
        if (1..=remaining_bytes).contains(&event.payload_bytes) {
            remaining_bytes -= event.payload_bytes;
            sequences.push(event.sequence);
        }
    }
    let mut events = Vec::new();
    for chunk in sequences.chunks(MAX_CHUNK_ROWS) {
        events.extend(events_at(conn, names, chunk).await?);
    }
    Ok(events)
}

/// Builds the query for the payload sizes, which are 0 for events without one of `labels`. The
/// labels are matched after the `LIMIT`, or a table without matches would be read in full.
fn sizes_statement(names: &TableNames, labels: &[String], direction: Direction) -> Statement {
    let direction = match direction {
        Direction::OldestFirst => "",
        Direction::NewestFirst => " DESC",
    };
    statement!(
        names,
        "SELECT p.sequence, COALESCE((SELECT {size} FROM {table} AS o\
         \n  WHERE o.sequence = p.sequence AND {has_label}), 0) AS payload_bytes\
         \nFROM (SELECT o.sequence FROM {table} AS o{by_primary}\
         \n  ORDER BY o.sequence{direction} LIMIT {limit}) AS p\
         \nORDER BY p.sequence{direction}",
        size = names.payload_bytes(),
        has_label = text_condition(names.backend, labels, &[]),
        direction = Fragment::text(direction),
        limit = inline_number(MAX_INSPECTED_EVENTS),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let labels = ["library.Loan".to_owned()];
        vec![sizes_statement(names, &labels, Direction::NewestFirst)]
    }

    reviewed_sql!(every_statement);
}
