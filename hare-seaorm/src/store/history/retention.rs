//! Finds and deletes the recorded events that are older than a given age.

use std::time::Duration;

use sea_orm::{ConnectionTrait, DbErr, FromQueryResult, Statement};

use crate::connection::Conn;
use crate::store::queue::settle;
use crate::store::run::{all, model};
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, max_list_len, number, padded, statement};

/// A row of [`event_ages`].
#[derive(Debug, FromQueryResult)]
pub(crate) struct EventAge {
    pub(crate) sequence: i64,
    /// Whether the event is older than the requested age.
    pub(crate) is_old: bool,
}

/// Returns the first `limit` events with a sequence above `after`, and whether each is older than
/// `older_than`.
///
/// The scan follows the primary key because `created_at` has no index. `created_at` increases with
/// the sequence, so the oldest events come first.
pub(crate) async fn event_ages(
    conn: Conn<'_>,
    names: &TableNames,
    older_than: Duration,
    after: i64,
    limit: u64,
) -> Result<Vec<EventAge>, DbErr> {
    let statement = event_ages_statement(names, older_than, after, limit);
    all(&conn, statement, model).await
}

fn event_ages_statement(
    names: &TableNames,
    older_than: Duration,
    after: i64,
    limit: u64,
) -> Statement {
    statement!(
        names,
        "SELECT o.sequence, o.created_at < {before} AS is_old FROM {table} AS o\
         \nWHERE o.sequence > {after} ORDER BY o.sequence LIMIT {limit}",
        before = names.before(older_than),
        after,
        limit = number(limit),
    )
}

/// Deletes the events with these sequences that are older than `older_than`, and returns how many
/// were deleted. The age check protects a new event that has reused one of `sequences` after a
/// failover.
pub(crate) async fn delete(
    conn: Conn<'_>,
    names: &TableNames,
    sequences: &[i64],
    older_than: Duration,
) -> Result<u64, DbErr> {
    let mut deleted = 0;
    for chunk in sequences.chunks(max_list_len(names.backend)) {
        let result = conn
            .execute_raw(delete_statement(names, chunk, older_than))
            .await?;
        deleted += result.rows_affected();
    }
    Ok(deleted)
}

fn delete_statement(names: &TableNames, sequences: &[i64], older_than: Duration) -> Statement {
    let (delete, prefix) = settle::delete_clause(names);
    statement!(
        names,
        "{delete} WHERE {of}sequence IN ({list}) AND {of}created_at < {before}",
        delete,
        of = Fragment::text(prefix),
        list = padded(sequences),
        before = names.before(older_than)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let names = &TableNames::of::<history::Entity>(names.backend);
        vec![
            event_ages_statement(names, Duration::from_secs(60), 0, 1000),
            delete_statement(names, &[1, 2], Duration::from_secs(60)),
        ]
    }

    reviewed_sql!(every_statement);
}
