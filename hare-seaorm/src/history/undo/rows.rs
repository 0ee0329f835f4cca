//! Reads and writes the rows of an undo through the capture engine.

use std::collections::HashMap;

use sea_orm::DbErr;

use super::errors::undo_error;
use crate::capture::triggers::RawContext;
use crate::capture::{
    AnyEntity, Handled, Key, LockFor, Write, count, read_by_keys, resolve_stored_keys,
};
use crate::connection::Conn;
use crate::history::change::keys::key_text;
use crate::history::change::recorded::RecordedRow;

/// Locks and reads the rows with these primary keys, and returns the rows that exist. The map's
/// keys are the primary keys as [JSON text](key_text). The rows lack the entity's ignored columns.
pub(super) async fn lock_rows(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    keys: Vec<Key>,
) -> Result<HashMap<String, RecordedRow>, DbErr> {
    let keys = resolve_stored_keys(conn, entity, keys).await?;
    let found = read_by_keys(conn, entity, &keys, true, Some(LockFor::Delete)).await?;
    let mut rows = HashMap::with_capacity(found.len());
    for (key, row_or_key) in found {
        let row = row_or_key.row().map(RecordedRow::from_row).transpose();
        let mut row = row.map_err(undo_error)?.unwrap_or_default();
        for column in entity.ignored_columns() {
            row.remove_column(column);
        }
        rows.insert(key_text(entity, key).map_err(undo_error)?, row);
    }
    Ok(rows)
}

/// Like [`execute`], but also passes the context headers, which mark the undo, to any capture
/// triggers. `conn` must be inside a write.
pub(super) async fn execute_with_headers(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    write: Write,
) -> Result<u64, DbErr> {
    let Some(context) = RawContext::of_write(conn) else {
        return execute(conn, entity, write).await;
    };
    let result = context.around(conn, (entity, write), |conn, (entity, write)| {
        Box::pin(execute(conn, entity, write))
    });
    result.await
}

/// Runs a write and returns the number of rows that it affected. The write emits events if the
/// entity captures its operation.
pub(super) async fn execute(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    write: Write,
) -> Result<u64, DbErr> {
    if let Handled::Captured(rows) = count(conn, entity, write.clone()).await? {
        return Ok(rows);
    }
    // The entity does not capture this operation, and `count` has not run the write. Run the plain
    // statement.
    Ok(write.execute(conn).await?.rows_affected())
}
