//! Decides whether a write is captured on a connection, before anything runs.
//!
//! Invariant: a write whose events cannot be written on its connection is rejected before it runs.
//! Tested in `tests/it/connection.rs`.

use sea_orm::DbErr;
#[cfg(feature = "rbac")]
use sea_orm::sea_query::{Query, TableRef};

use super::write::{Action, Write};
use crate::capture::data::{AnyEntity, Code, Operation};
use crate::connection::{Conn, Kind, check_driver, unknown_connection};
use crate::context::is_capture_off;
use crate::error::Error;

/// Whether an operation on an entity is captured on a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    /// The write emits no events for its rows, because the entity does not capture this operation
    /// or the connection is a mock.
    Plain,
    /// The write emits an event for each row, or is an update whose rows are only checked.
    Captured,
}

/// Decides whether `operation` on `entity` is captured on `conn`. Runs no SQL.
///
/// # Errors
/// Returns SeaORM's `AccessDenied` if the connection's RBAC user may not perform the operation. For
/// a captured operation, also returns the errors of [`check_capture`].
pub(crate) fn route(
    conn: Conn<'_>,
    entity: &AnyEntity,
    operation: Operation,
) -> Result<Route, DbErr> {
    #[cfg(feature = "rbac")]
    check_permission(conn, &entity.table_ref, operation)?;
    if !entity.observes(operation) || conn.is_mock() {
        return Ok(Route::Plain);
    }
    check_capture(conn, entity)?;
    Ok(Route::Captured)
}

/// Rejects an unsupported or forbidden update of `entity`. Inside `without_capture`, every
/// connection is supported.
pub(crate) fn check_update(conn: Conn<'_>, entity: &AnyEntity) -> Result<(), DbErr> {
    if is_capture_off() {
        #[cfg(feature = "rbac")]
        check_permission(conn, &entity.table_ref, Operation::Update)?;
        return Ok(());
    }
    route(conn, entity, Operation::Update).map(drop)
}

/// Checks that the connection's RBAC user, if it has one, may perform `operation` on `table`.
///
/// # Errors
/// Returns SeaORM's `AccessDenied` if the user lacks a permission.
#[cfg(feature = "rbac")]
pub(crate) fn check_permission(
    conn: Conn<'_>,
    table: &TableRef,
    operation: Operation,
) -> Result<(), DbErr> {
    let Some(user) = conn.user() else {
        return Ok(());
    };
    let table = table.clone();
    match operation {
        // Inserts and updates return the row, so the user must also be allowed to read it.
        Operation::Insert => {
            user.user_can_run(&Query::insert().into_table(table).returning_all().take())
        }
        Operation::Update => {
            user.user_can_run(&Query::update().table(table).returning_all().take())
        }
        Operation::Delete => user.user_can_run(&Query::delete().from_table(table).take()),
    }
}

/// Checks that events of `entity` can be written on `conn`.
///
/// # Errors
/// - [`Error::Unsupported`] if the connection has a type that the library does not know.
/// - [`Error::Config`] if the entity's declaration is invalid, the Cargo feature for the database's
///   driver is disabled, or the outbox's wakeup does not support the database.
pub(crate) fn check_capture(conn: Conn<'_>, entity: &AnyEntity) -> Result<(), DbErr> {
    if let Some(config_error) = &entity.config_error {
        return Err(Error::from(config_error.clone()).into());
    }
    if let Kind::Unknown(type_name) = conn.kind() {
        return Err(unknown_connection(type_name).into());
    }
    check_driver(conn.backend()).map_err(Error::from)?;
    if entity.code != Code::Sink
        && let Some(wakeup) = (entity.outbox.wakeup)()
    {
        wakeup.check(conn.backend()).map_err(Error::from)?;
    }
    Ok(())
}

/// Returns true if `entity` captures any operation that `write` may perform on its rows, or if
/// `write` assigns a [fixed key](AnyEntity::has_fixed_key).
///
/// An insert can perform several: an upsert also updates rows, and a `REPLACE` deletes them.
///
/// # Errors
/// Returns the errors of [`route`].
pub(super) fn is_captured(
    conn: Conn<'_>,
    entity: &AnyEntity,
    write: &Write,
) -> Result<bool, DbErr> {
    let captures = |operation| route(conn, entity, operation).map(|route| route == Route::Captured);
    if captures(write.operation)? {
        return Ok(true);
    }
    if entity.has_fixed_key() && write.may_change_key(entity) && !conn.is_mock() {
        return check_capture(conn, entity).map(|()| true);
    }
    match write.action() {
        Action::Insert(parts) => Ok(parts.may_update() && captures(Operation::Update)?),
        Action::OpaqueInsert => Ok(captures(Operation::Update)? || captures(Operation::Delete)?),
        Action::Update(_) | Action::Delete(_) => Ok(false),
    }
}
