//! Runs an upsert on SQLite. A plain insert also runs here if the caller needs its `ExecResult`.
//!
//! A dry run executes the statement in a savepoint and rolls it back, which yields the keys that it
//! writes. The rows that exist under those keys are read, and then the statement runs again. SQLite
//! has a single writer, so no other transaction changes the rows in between.

use std::collections::HashSet;

use itertools::Itertools;
use sea_orm::sea_query::ReturningClause;
use sea_orm::{ConnectionTrait, DbErr};

use super::events::{BeforeImages, UpsertedRow, upsert_events};
use crate::capture::data::{AnyEntity, Key};
use crate::capture::engine::emit::emit;
use crate::capture::engine::find::keys::DistinctKeys;
use crate::capture::engine::find::{LockFor, read_by_keys};
use crate::capture::engine::multi_statement::errors::inserted_row_not_found;
use crate::capture::engine::multi_statement::writer::Writer;
use crate::capture::engine::outcome::Outcome;
use crate::capture::sql::{Assignment, InsertParts};
use crate::error::Error;
use crate::transaction::Written;

const DRY_RUN_SAVEPOINT: &str = "hare_rehearsal";

/// Runs an upsert and emits its events, for a caller that wants the rows or their count.
pub(crate) async fn run(
    writer: &Writer<'_>,
    assignments: &[Assignment],
) -> Result<Written<Outcome>, DbErr> {
    let Writer { conn, entity, .. } = *writer;
    let before_images = {
        // These keys only serve to find existing rows. New rows may get other keys in the real run.
        let keys = dry_run(writer, writer.returning()).await?;
        read_before_images(writer, &keys).await?
    };
    let returned = writer.query_all(writer.returning()).await?;

    let mut seen_keys = HashSet::with_capacity(returned.len());
    let mut upserted = Vec::with_capacity(returned.len());
    for row in writer.stored(writer.reader().read_all(&returned)?).await? {
        let key = row.key();
        let existed = before_images.contains_key(&key);
        let is_first_write = seen_keys.insert(key);
        let is_new = !existed && is_first_write;
        upserted.push(UpsertedRow { row, is_new });
    }
    let events = upsert_events(entity, upserted, before_images, assignments);
    emit(conn, events, Outcome::from_rows(returned, writer.mode)).await
}

/// Runs an insert or upsert and emits its events, for a caller that needs its `ExecResult`.
///
/// A statement with `RETURNING` yields no `ExecResult`, so the statement runs twice. A dry run with
/// `RETURNING` finds the keys and is rolled back. The real run has no `RETURNING`, and its rows are
/// read back by those keys.
pub(crate) async fn run_with_exec_result(
    writer: &Writer<'_>,
    parts: &InsertParts,
) -> Result<Written<Outcome>, DbErr> {
    let (conn, entity, whole_rows) = (writer.conn, writer.entity, writer.reader().whole_rows);
    let keys = dry_run(writer, entity.returning(conn.backend(), false)).await?;
    let before_images = if parts.may_update() {
        read_before_images(writer, &keys).await?
    } else {
        BeforeImages::new()
    };
    let result = writer.plan.write.execute(conn).await?;
    let distinct_keys: Vec<Key> = keys.iter().unique().cloned().collect();
    let mut after_images = read_by_keys(conn, entity, &distinct_keys, whole_rows, None).await?;

    let mut upserted = Vec::with_capacity(keys.len());
    let mut seen_keys = HashSet::new();
    for key in keys {
        if !seen_keys.insert(key.clone()) {
            return Err(repeated_key_error(entity).into());
        }
        let Some(row) = after_images.remove(&key) else {
            return Err(inserted_row_not_found(entity).into());
        };
        let is_new = !before_images.contains_key(&key);
        upserted.push(UpsertedRow { row, is_new });
    }
    let events = upsert_events(entity, upserted, before_images, parts.assignments());
    emit(conn, events, Outcome::from_result(result)).await
}

/// Runs the caller's statement with `returning`, and rolls it back. Returns the keys of the rows
/// that it wrote.
async fn dry_run(writer: &Writer<'_>, returning: ReturningClause) -> Result<Vec<Key>, DbErr> {
    let Writer { conn, entity, .. } = *writer;
    conn.execute_unprepared(&format!("SAVEPOINT {DRY_RUN_SAVEPOINT}"))
        .await?;
    let rows = writer.query_all(returning).await?;
    let keys: Vec<Key> = rows.iter().map(|row| entity.read_key(row)).try_collect()?;
    DistinctKeys::default().check(entity, &keys)?;
    let rollback =
        format!("ROLLBACK TO SAVEPOINT {DRY_RUN_SAVEPOINT}; RELEASE SAVEPOINT {DRY_RUN_SAVEPOINT}");
    conn.execute_unprepared(&rollback).await?;
    Ok(keys)
}

/// Reads the rows that exist under `keys`. Reads only their keys unless the old values are needed.
async fn read_before_images(writer: &Writer<'_>, keys: &[Key]) -> Result<BeforeImages, DbErr> {
    let Writer { conn, entity, .. } = *writer;
    let whole_rows = entity.needs_old_rows();
    read_by_keys(conn, entity, keys, whole_rows, Some(LockFor::Update)).await
}

/// Returns the error for a key that is written twice, whose first after image cannot be read back.
fn repeated_key_error(entity: &AnyEntity) -> Error {
    Error::unsupported(
        format!("returning the result of an upsert of `{entity}` that writes the same key twice"),
        "the rows are read after the statement, when the first write has already been \
         overwritten; use the entity's own `insert_many`",
    )
}
