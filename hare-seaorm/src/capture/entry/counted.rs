//! Captured updates and deletes that return only the number of affected rows.
//!
//! The model methods and the builders share these functions. They are not generic, so they are
//! compiled once instead of once per entity. If a function returns [`Handled::Passthrough`], the
//! statement has not run, and the caller must run it through SeaORM.

use sea_orm::sea_query::{DeleteStatement, UpdateStatement};
use sea_orm::{DbErr, DeleteResult, UpdateResult};

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::engine::run::{Handled, count};
use crate::capture::engine::write::Write;
use crate::connection::Conn;

/// Runs an update and emits its events.
///
/// Returns [`Handled::Passthrough`] if the update sets no column or cannot produce an event.
pub(super) async fn capture_update(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    statement: &UpdateStatement,
) -> Result<Handled<UpdateResult>, DbErr> {
    if statement.get_values().is_empty() {
        return Ok(Handled::Passthrough);
    }
    let affected = count(conn, entity, Write::update(statement, conn.backend())).await?;
    Ok(affected.map(|rows| {
        let mut result = UpdateResult::default();
        result.rows_affected = rows;
        result
    }))
}

/// Like [`capture_update`], but fails with [`DbErr::RecordNotUpdated`] if no row matches.
pub(super) async fn capture_update_one(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    statement: &UpdateStatement,
) -> Result<Handled<UpdateResult>, DbErr> {
    match capture_update(conn, entity, statement).await? {
        Handled::Captured(result) if result.rows_affected == 0 => Err(DbErr::RecordNotUpdated),
        handled => Ok(handled),
    }
}

/// Runs a delete and emits its events.
///
/// Returns [`Handled::Passthrough`] if the delete cannot produce an event.
pub(super) async fn capture_delete(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    statement: &DeleteStatement,
) -> Result<Handled<DeleteResult>, DbErr> {
    let affected = count(conn, entity, Write::delete(statement, conn.backend())).await?;
    Ok(affected.map(|rows| {
        let mut result = DeleteResult::empty();
        result.rows_affected = rows;
        result
    }))
}
