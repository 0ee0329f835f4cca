//! Statements on the inbox table, which records the events that each consumer has processed.
//!
//! Invariant: an id is reported as new only if this call's `INSERT` added it. That `INSERT` waits
//! for any transaction that is adding the same id.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{ConnectionTrait, DatabaseConnection, DbBackend, DbErr, Statement};

use crate::connection::reservation::Reserve;
use crate::connection::{Conn, attribution};
use crate::error::{is_duplicate, is_invisible_conflict};
use crate::store::run::pool::StorePool;
use crate::store::sql::clock::{Clock, time_value};
use crate::store::sql::{Fragment, number, padded, sql};

/// Records that `consumer` processes `event_id`, and returns true if the id is new. Touches no
/// other row.
///
/// On PostgreSQL the caller's transaction may be aborted even if the result is `Ok(false)`. If
/// another transaction added the id after the caller's snapshot, the `INSERT` fails, and this
/// function reports that failure as a duplicate.
pub(crate) async fn add(conn: Conn<'_>, consumer: &str, event_id: &str) -> Result<bool, DbErr> {
    let backend = conn.backend();
    let insert = conn.execute_raw(add_statement(backend, consumer, event_id));
    match attribution::as_library(insert).await {
        Ok(added) => Ok(added.rows_affected() > 0),
        Err(error) if is_invisible_conflict(&error) => Ok(false),
        // The only unique key of `hare_inbox` is `(consumer, event_id)`, so a duplicate means that
        // `event_id` is already recorded. MySQL rolls back only the statement, and the transaction
        // stays usable.
        Err(error) if backend == DbBackend::MySql && is_duplicate(&error) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Builds the `INSERT` for [`add`]. On MySQL the statement fails on a duplicate. It avoids
/// `INSERT IGNORE`, which would also suppress the error for an id that is too long.
fn add_statement(backend: DbBackend, consumer: &str, event_id: &str) -> Statement {
    let template = match backend {
        DbBackend::MySql => {
            "INSERT INTO hare_inbox (consumer, event_id) VALUES ({consumer}, {event_id})"
        }
        _ => {
            "INSERT INTO hare_inbox (consumer, event_id) VALUES ({consumer}, {event_id})\
             \nON CONFLICT (consumer, event_id) DO NOTHING"
        }
    };
    sql!(template, consumer, event_id).into_statement(backend)
}

/// The result of [`lookup`].
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct LookupResult {
    /// The consumer has processed the event.
    pub(crate) is_processed: bool,
    /// The inbox still has an id that the consumer processed before the event was written.
    pub(crate) has_older_records: bool,
}

/// Returns whether `consumer` has processed `event_id`, and whether the inbox still has an id that
/// `consumer` processed before `written_at`. `written_at` is when the event `event_id` was written.
pub(crate) async fn lookup(
    conn: Conn<'_>,
    consumer: &str,
    event_id: &str,
    written_at: DateTimeUtc,
) -> Result<LookupResult, DbErr> {
    let statement = lookup_statement(conn.backend(), consumer, event_id, written_at);
    match conn.query_one_raw(statement).await? {
        Some(row) => Ok(LookupResult {
            is_processed: row.try_get("", "this")?,
            has_older_records: row.try_get("", "earlier")?,
        }),
        None => Ok(LookupResult::default()),
    }
}

fn lookup_statement(
    backend: DbBackend,
    consumer: &str,
    event_id: &str,
    written_at: DateTimeUtc,
) -> Statement {
    sql!(
        "SELECT EXISTS (SELECT 1 FROM hare_inbox AS i WHERE i.consumer = {consumer} AND i.event_id = {event_id}) AS this,\
         \n  EXISTS (SELECT 1 FROM hare_inbox AS i WHERE i.consumer = {consumer} AND i.processed_at < {written_at}) AS earlier",
        consumer,
        event_id,
        written_at = time_value(backend, Some(written_at)),
    )
    .into_statement(backend)
}

/// The result of one cleanup batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DeletedBatch {
    pub(crate) deleted: u64,
    /// The `processed_at` where the next batch starts, so that it does not scan the deleted range
    /// again. `None` if the cleanup is finished.
    pub(crate) next: Option<DateTimeUtc>,
}

/// Selects the ids that a cleanup deletes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CleanupFilter<'a> {
    pub(crate) consumer: &'a str,
    pub(crate) older_than: Duration,
    /// The [`DeletedBatch::next`] of the previous batch, or `None` for the first batch.
    pub(crate) from: Option<DateTimeUtc>,
}

/// Deletes up to `limit` of the ids that match `filter`, oldest first.
pub(crate) async fn delete(
    db: DatabaseConnection,
    filter: CleanupFilter<'_>,
    limit: u64,
) -> Result<DeletedBatch, DbErr> {
    let conn = StorePool {
        db,
        reserve: Reserve::DEFAULT,
    };
    let backend = conn.get_database_backend();
    let rows = conn
        .query_all_raw(batch_statement(backend, filter, limit))
        .await?;
    let mut deleted = rows.len() as u64;
    // On MySQL the first statement only selected the batch.
    if backend == DbBackend::MySql && !rows.is_empty() {
        let ids: Result<Vec<String>, DbErr> =
            rows.iter().map(|row| row.try_get("", "event_id")).collect();
        let statement = mysql_delete_statement(filter, &ids?);
        deleted = conn.execute_raw(statement).await?.rows_affected();
    }
    let mut next = None;
    // A batch that is not full is the last.
    if rows.len() as u64 >= limit {
        for row in &rows {
            next = next.max(Some(row.try_get("", "processed_at")?));
        }
    }
    Ok(DeletedBatch { deleted, next })
}

/// Returns `filter` as a condition on the table alias `i`.
fn condition(backend: DbBackend, filter: CleanupFilter<'_>) -> Fragment {
    let from = filter.from.map_or_default(|from| {
        let from = time_value(backend, Some(from));
        sql!(" AND i.processed_at >= {from}", from)
    });
    sql!(
        "i.consumer = {consumer} AND i.processed_at < {before}{from}",
        consumer = filter.consumer,
        before = Clock::default().before(backend, filter.older_than),
        from,
    )
}

/// Builds the statement that deletes one batch and returns each row's `processed_at`. On MySQL it
/// only selects the batch, for [`mysql_delete_statement`] to delete.
fn batch_statement(backend: DbBackend, filter: CleanupFilter<'_>, limit: u64) -> Statement {
    let batch = sql!(
        "FROM hare_inbox AS i\n  WHERE {condition}\n  ORDER BY i.processed_at LIMIT {limit}",
        condition = condition(backend, filter),
        limit = number(limit),
    );
    let template = match backend {
        DbBackend::Postgres => {
            "DELETE FROM hare_inbox WHERE consumer = {consumer} AND event_id = ANY (ARRAY(\
             \n  SELECT i.event_id {batch}\
             \n  FOR UPDATE OF i SKIP LOCKED))\
             \nRETURNING processed_at"
        }
        // Only select the rows. A `DELETE` locks every row that it scans, so it could block on an
        // id that a consumer has inserted and not yet committed.
        DbBackend::MySql => "SELECT i.event_id, i.processed_at {batch}",
        _ => {
            "DELETE FROM hare_inbox WHERE consumer = {consumer} AND event_id IN (\
             \n  SELECT i.event_id {batch})\
             \nRETURNING processed_at"
        }
    };
    sql!(template, consumer = filter.consumer, batch).into_statement(backend)
}

/// Builds the statement that deletes `ids` on MySQL.
///
/// It uses the multi-table syntax, the only `DELETE` that accepts an index hint. Under
/// `sql_safe_updates` MariaDB may reject that syntax, so the statement turns the setting off, in a
/// comment that only MariaDB executes.
fn mysql_delete_statement(filter: CleanupFilter<'_>, ids: &[String]) -> Statement {
    sql!(
        "/*M! SET STATEMENT sql_safe_updates = 0 FOR */ DELETE i FROM hare_inbox AS i FORCE INDEX (PRIMARY)\
         \nWHERE i.event_id IN ({ids}) AND {condition}",
        ids = padded(ids),
        condition = condition(DbBackend::MySql, filter),
    )
    .into_statement(DbBackend::MySql)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(backend: DbBackend) -> Vec<Statement> {
        let filter = |from| CleanupFilter {
            consumer: "billing",
            older_than: Duration::from_secs(60),
            from,
        };
        let mut statements = vec![
            add_statement(backend, "billing", "1"),
            lookup_statement(backend, "billing", "1", DateTimeUtc::UNIX_EPOCH),
        ];
        for filter in [filter(None), filter(Some(DateTimeUtc::UNIX_EPOCH))] {
            statements.push(batch_statement(backend, filter, 1000));
            if backend == DbBackend::MySql {
                statements.push(mysql_delete_statement(
                    filter,
                    &["1".to_owned(), "2".to_owned()],
                ));
            }
        }
        statements
    }

    reviewed_sql!(|names| every_statement(names.backend));
}
