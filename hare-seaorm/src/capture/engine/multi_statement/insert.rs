//! Runs a captured INSERT, or passes an upsert to the implementation for its database.
//!
//! PostgreSQL and SQLite return the new rows with `RETURNING`. On MySQL they are read back by key.

use sea_orm::sea_query::Query;
use sea_orm::{DbBackend, DbErr};

use super::mysql_insert::insert_and_read;
use super::resolve::ResolvedInsert;
use super::upsert;
use super::writer::Writer;
use crate::capture::data::AnyEntity;
use crate::capture::engine::emit::{EventBatch, build_events, emit};
use crate::capture::engine::find::RowOrKey;
use crate::capture::engine::outcome::Outcome;
use crate::capture::engine::scope::Failure;
use crate::capture::sql::{Conflict, InsertParts};
use crate::error::Error;
use crate::transaction::Written;

/// Runs an insert or upsert and emits its events.
pub(super) async fn run(
    writer: &Writer<'_>,
    insert: &ResolvedInsert<'_>,
) -> Result<Written<Outcome>, Failure> {
    let parts = insert.parts;
    let written = match (writer.conn.backend(), &parts.conflict) {
        (DbBackend::MySql, Conflict::Fails) => return run_on_mysql(writer, parts).await,
        (DbBackend::MySql, _) => upsert::mysql::run(writer, insert).await,
        // The caller needs the driver's `ExecResult`. Only SQLite takes this arm, because
        // `needs_result` is false on PostgreSQL.
        _ if writer.needs_result() => upsert::sqlite::run_with_exec_result(writer, parts).await,
        (_, Conflict::Updates(assignments)) if insert.is_on_citus => {
            upsert::citus::run(writer, assignments).await
        }
        (DbBackend::Postgres, Conflict::Updates(assignments)) => {
            upsert::postgres::run(writer, assignments).await
        }
        (_, Conflict::Updates(assignments)) => upsert::sqlite::run(writer, assignments).await,
        (_, Conflict::Fails | Conflict::Skips) => run_with_returning(writer).await,
    };
    Ok(written?)
}

/// Runs an insert with `RETURNING`, and emits an event for each returned row, in that order.
async fn run_with_returning(writer: &Writer<'_>) -> Result<Written<Outcome>, DbErr> {
    let Writer { conn, entity, .. } = *writer;
    let returning = Query::returning().exprs(writer.inserted_columns());
    let returned = writer.query_all(returning).await?;
    let rows = writer.stored(writer.reader().read_all(&returned)?).await?;
    let events = insert_events(entity, &rows);
    emit(conn, events, Outcome::from_rows(returned, writer.mode)).await
}

/// Runs an insert without a conflict clause on MySQL, reads its rows back and emits their events.
async fn run_on_mysql(
    writer: &Writer<'_>,
    parts: &InsertParts,
) -> Result<Written<Outcome>, Failure> {
    let Writer { conn, entity, .. } = *writer;
    let (write, is_on_pool) = (&writer.plan.write, writer.attempt.is_on_pool);
    let inserted = insert_and_read(&writer.reader(), write, parts, is_on_pool).await?;
    let events = insert_events(entity, &inserted.rows);
    Ok(emit(conn, events, inserted.into_outcome(entity, writer.mode)?).await?)
}

fn insert_events(entity: &'static AnyEntity, rows: &[RowOrKey]) -> Result<EventBatch, Error> {
    let changes: Vec<_> = rows.iter().map(|row| row.inserted(entity)).collect();
    build_events(entity, &changes)
}
