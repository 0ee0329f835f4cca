//! Maps sequences to event ids, so that a reader that follows the outbox can detect reused
//! sequences.
//!
//! Nothing here locks or writes.

use std::panic::{AssertUnwindSafe, catch_unwind};

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbErr, QueryResult, Statement};
use uuid::Uuid;

use crate::error::Error;
use crate::store::run::{Store, sequence};
use crate::store::sql::table::TableNames;
use crate::store::sql::{number, statement};

/// Identifies the event that currently has a sequence. After a failover or restore, another event
/// can reuse the same sequence.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NumberedEvent {
    pub(crate) sequence: i64,
    /// Nil if the value cannot be decoded.
    pub(crate) id: Uuid,
    /// `None` if the value cannot be decoded.
    pub(crate) created_at: Option<DateTimeUtc>,
}

impl Store {
    /// Returns up to `limit` events of any topic whose sequence is at most `max_sequence`, highest
    /// first.
    pub(crate) async fn refs_down_from(
        &self,
        max_sequence: i64,
        limit: u64,
    ) -> Result<Vec<NumberedEvent>, Error> {
        let statement = down_from_statement(&self.names, max_sequence, limit);
        self.all(
            "looking for reused sequences",
            statement,
            read_numbered_event,
        )
        .await
    }
}

/// Decodes a row. Only the sequence is required, so that a corrupt row cannot stop a reader.
pub(super) fn read_numbered_event(row: &QueryResult) -> Result<NumberedEvent, DbErr> {
    // sqlx panics on PostgreSQL's infinite timestamps.
    let created_at = AssertUnwindSafe(|| row.try_get::<DateTimeUtc>("", "created_at").ok());
    Ok(NumberedEvent {
        sequence: sequence(row)?,
        id: row.try_get::<Uuid>("", "id").unwrap_or_default(),
        created_at: catch_unwind(created_at).ok().flatten(),
    })
}

fn down_from_statement(names: &TableNames, max_sequence: i64, limit: u64) -> Statement {
    statement!(
        names,
        "SELECT o.sequence, o.id, o.created_at FROM {table} AS o WHERE o.sequence <= {last} ORDER BY o.sequence DESC LIMIT {limit}",
        last = max_sequence,
        limit = number(limit),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        vec![down_from_statement(names, 7, 1)]
    }

    reviewed_sql!(every_statement);
}
