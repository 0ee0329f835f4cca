//! The statements with which `history::erase` takes subscriptions into account.
//!
//! They run on the caller's connection.

use sea_orm::{ConnectionTrait, DbBackend, DbErr, FromQueryResult, Statement};
use uuid::Uuid;

use super::retention::is_unneeded;
use crate::connection::Conn;
use crate::store::history::{ReadMode, STORED_EVENT_COLUMNS, StoredEvent, Unpublished};
use crate::store::queue::publish::{EventRef, RowFilter};
use crate::store::run::{all, model};
use crate::store::sql::conventions::backfill::BACKFILL_HEADER;
use crate::store::sql::table::{TableNames, json_contains};
use crate::store::sql::{Fragment, MAX_CHUNK_ROWS, number, padded, statement, table_sql};

/// The maximum number of events that [`backfill_events`] returns.
pub(crate) const BACKFILL_PAGE_SIZE: usize = 256;

/// The maximum number of ordering keys that [`backfill_events`] accepts.
pub(crate) const MAX_SEARCHED_KEYS: usize = MAX_CHUNK_ROWS;

/// An event that is pending or a dead letter in a subscription.
#[derive(Debug, FromQueryResult)]
pub(crate) struct Undelivered {
    pub(crate) id: Uuid,
    pub(crate) subscription: String,
}

/// Returns the name of a subscription that is still to copy the retained events, if there is one.
pub(crate) async fn copying_subscription(
    conn: Conn<'_>,
    names: &TableNames,
) -> Result<Option<String>, DbErr> {
    let row = conn
        .query_one_raw(copying_query(names).into_statement(names.backend))
        .await?;
    row.map(|row| row.try_get("", "name")).transpose()
}

/// Builds the query for a subscription that is still to copy the retained events. One that is
/// getting its missed events omits the erased ones, so an erasure does not wait for it.
fn copying_query(names: &TableNames) -> Fragment {
    table_sql!(
        names,
        "SELECT s.name FROM {subscription_table} AS s\
         \nWHERE s.outbox = {outbox_key} AND s.start_mode = 'retained' AND NOT s.is_started LIMIT 1",
    )
}

/// Returns those of `events` that a cleanup would keep for a current or later subscription, such as
/// a reminder that is not due. Accepts 1 to [`MAX_CHUNK_ROWS`] events.
pub(crate) async fn needed(
    conn: Conn<'_>,
    names: &TableNames,
    events: &[EventRef],
) -> Result<Vec<Unpublished>, DbErr> {
    all(&conn, needed_statement(names, events), model).await
}

fn needed_statement(names: &TableNames, events: &[EventRef]) -> Statement {
    statement!(
        names,
        "SELECT o.id, o.published_at IS NULL AND o.dead_lettered_at IS NOT NULL AS is_dead\
         \nFROM {table} AS o{by_primary}\
         \nWHERE {is_listed} AND (o.published_at IS NOT NULL AND {is_unneeded}\
         \n  AND NOT EXISTS ({copying})) IS NOT TRUE",
        is_listed = RowFilter::ById(events).condition(names.backend, "o."),
        is_unneeded = is_unneeded(names, std::time::Duration::ZERO),
        copying = copying_query(names),
    )
}

/// Returns one of `events` that a subscription has not received, if there is one. The rows that a
/// removed subscription has left behind do not count.
pub(crate) async fn find_undelivered(
    conn: Conn<'_>,
    names: &TableNames,
    events: &[EventRef],
) -> Result<Option<Undelivered>, DbErr> {
    for chunk in events.chunks(MAX_CHUNK_ROWS) {
        let statement = undelivered_statement(names, chunk);
        if let Some(undelivered) = all(&conn, statement, model::<Undelivered>).await?.pop() {
            return Ok(Some(undelivered));
        }
    }
    Ok(None)
}

fn undelivered_statement(names: &TableNames, events: &[EventRef]) -> Statement {
    statement!(
        names,
        "SELECT d.id, s.name AS subscription FROM {delivery_table} AS d{by_primary}\
         \nJOIN {subscription_table} AS s ON s.id = d.subscription_id\
         \nWHERE {is_listed} AND d.published_at IS NULL AND s.outbox = {outbox_key} LIMIT 1",
        is_listed = RowFilter::ById(events).condition(names.backend, "d."),
    )
}

/// Like [`find_undelivered`], but returns all such events, once or twice each. Accepts 1 to
/// [`MAX_CHUNK_ROWS`] events.
pub(crate) async fn unpublished(
    conn: Conn<'_>,
    names: &TableNames,
    events: &[EventRef],
    mode: ReadMode,
) -> Result<Vec<Unpublished>, DbErr> {
    all(&conn, unpublished_statement(names, events, mode), model).await
}

fn unpublished_statement(names: &TableNames, events: &[EventRef], mode: ReadMode) -> Statement {
    let (join, lock) = match (names.backend, mode) {
        // In the other order, the join would lock every subscription.
        (DbBackend::MySql, ReadMode::LatestCommitted) => ("STRAIGHT_JOIN", "\nLOCK IN SHARE MODE"),
        _ => ("JOIN", ""),
    };
    statement!(
        names,
        "SELECT DISTINCT d.id, d.dead_lettered_at IS NOT NULL AS is_dead\
         \nFROM {delivery_table} AS d{by_primary}\
         \n{join} {subscription_table} AS s ON s.id = d.subscription_id\
         \nWHERE {is_listed} AND d.published_at IS NULL AND s.outbox = {outbox_key}{lock}",
        join = Fragment::text(join),
        is_listed = RowFilter::ById(events).condition(names.backend, "d."),
        lock = Fragment::text(lock),
    )
}

/// Returns true in a PostgreSQL transaction above READ COMMITTED. Unlike on MySQL, not even a
/// locking read finds the rows that were inserted after its snapshot.
pub(crate) async fn misses_later_commits(conn: Conn<'_>) -> Result<bool, DbErr> {
    if conn.backend() != DbBackend::Postgres {
        return Ok(false);
    }
    let sql = "SELECT 1 WHERE current_setting('transaction_isolation') NOT LIKE 'read %'";
    let statement = Statement::from_string(DbBackend::Postgres, sql);
    Ok(conn.query_one_raw(statement).await?.is_some())
}

/// Sets the isolation level of a PostgreSQL transaction that has run no query yet.
pub(crate) async fn use_read_committed(conn: Conn<'_>) -> Result<(), DbErr> {
    let sql = "SET TRANSACTION ISOLATION LEVEL READ COMMITTED";
    conn.execute_unprepared(sql).await.map(drop)
}

/// Sets a nullable `column` of `events` to `NULL` in every subscription.
pub(crate) async fn clear(
    conn: Conn<'_>,
    names: &TableNames,
    column: &'static str,
    events: &[EventRef],
) -> Result<(), DbErr> {
    for chunk in events.chunks(MAX_CHUNK_ROWS) {
        conn.execute_raw(clear_statement(names, column, chunk))
            .await?;
    }
    Ok(())
}

fn clear_statement(names: &TableNames, column: &'static str, events: &[EventRef]) -> Statement {
    statement!(
        names,
        "UPDATE {delivery_table}{by_primary} SET {column} = NULL\
         \nWHERE {is_listed} AND {column} IS NOT NULL",
        column = Fragment::text(column),
        is_listed = RowFilter::ById(events).condition(names.backend, ""),
    )
}

/// Returns the next events after the sequence `after` that may belong to a subscription's backfill,
/// in sequence order.
///
/// `keys` restricts the search to 1 to [`MAX_SEARCHED_KEYS`] ordering keys. Without it, the query
/// scans the outbox.
pub(crate) async fn backfill_events(
    conn: Conn<'_>,
    names: &TableNames,
    keys: Option<&[String]>,
    after: i64,
) -> Result<Vec<StoredEvent>, DbErr> {
    let statement = backfill_events_statement(names, keys, after);
    all(&conn, statement, model::<StoredEvent>).await
}

fn backfill_events_statement(names: &TableNames, keys: Option<&[String]>, after: i64) -> Statement {
    let source = match keys {
        Some(keys) => table_sql!(
            names,
            "{outbox_table} AS o{no_primary} WHERE o.ordering_key IN ({keys}) AND",
            keys = padded(keys),
        ),
        None => table_sql!(names, "{outbox_table} AS o WHERE"),
    };
    statement!(
        names,
        "SELECT {columns} FROM {source} o.sequence > {after}\
         \n  AND {has_header} ORDER BY o.sequence LIMIT {limit}",
        columns = Fragment::text(STORED_EVENT_COLUMNS),
        source,
        after,
        has_header = json_contains(names.backend, "headers", BACKFILL_HEADER),
        limit = number(BACKFILL_PAGE_SIZE),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let events = [1, 3].map(|sequence| EventRef {
            sequence,
            id: Uuid::nil(),
        });
        let keys = ["library.Loan:7".to_owned()];
        vec![
            copying_query(names).into_statement(names.backend),
            needed_statement(names, &events),
            undelivered_statement(names, &events),
            unpublished_statement(names, &events, ReadMode::LatestCommitted),
            clear_statement(names, "last_error", &events),
            backfill_events_statement(names, Some(&keys), 0),
            backfill_events_statement(names, None, 0),
        ]
    }

    reviewed_sql!(every_statement);
}
