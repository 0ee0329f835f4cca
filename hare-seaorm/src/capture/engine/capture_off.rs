//! Handles the writes inside [`without_capture`](crate::without_capture).
//!
//! Most writes pass through to SeaORM unchanged. A write that may fire a capture trigger runs here
//! instead, with a [`mark`] for all tables.
//!
//! Invariant: the triggers skip only that statement. Their off switch would also affect concurrent
//! statements of a plain transaction, and would stay set after a cancellation. Tested in
//! `tests/triggers/without_capture.rs`.

use sea_orm::sea_query::{Expr, InsertStatement};
use sea_orm::{ConnectionTrait, DbBackend, DbErr};

use super::mark;
use super::outcome::Outcome;
#[cfg(feature = "rbac")]
use super::route::check_permission;
use super::uncaptured::StatementOutput;
use super::write::{ResultMode, Write};
use super::written_tables::check_written_tables;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::table_name::TableName;
#[cfg(feature = "rbac")]
use crate::capture::data::{operation::Operation, table_name::table_ref};
use crate::capture::schema::registry;
use crate::capture::sql::InsertParts;
use crate::connection::{Conn, DataStatement};
use crate::sql::returning_clause;

/// Runs a write of `entity` without events. Returns `None` if the caller has to run it unchanged.
pub(super) async fn run_for_entity(
    conn: Conn<'_>,
    entity: &AnyEntity,
    mut write: Write,
    mode: ResultMode,
) -> Result<Option<Outcome>, DbErr> {
    reject_unmarkable_with_clause(conn, write.statement(), true).await?;
    let returns_rows = mode == ResultMode::Rows;
    if returns_rows {
        write.set_returning(entity.returning(conn.backend(), true));
    }
    let output = run(conn, &entity.table, write, returns_rows).await?;
    Ok(output.map(|output| match output {
        StatementOutput::Result(result) => Outcome::from_result(result),
        StatementOutput::Rows(rows) => Outcome::from_rows(rows, mode),
    }))
}

/// Rejects a `WITH` clause that writes captured rows, but only if triggers may capture them. The
/// main statement may be unable to set a mark.
pub(crate) async fn reject_unmarkable_with_clause(
    conn: Conn<'_>,
    statement: DataStatement<'_>,
    is_entity_write: bool,
) -> Result<(), DbErr> {
    if mark::may_have_triggers(conn) {
        check_written_tables(conn, statement, is_entity_write).await?;
    }
    Ok(())
}

/// Runs a write to `table` so that capture triggers skip it. Returns `None` if it can fire none,
/// and the caller has to run it unchanged.
///
/// # Errors
/// Returns SeaORM's `AccessDenied` if the connection's RBAC user may not perform the write.
pub(crate) async fn run(
    conn: Conn<'_>,
    table: &TableName,
    mut write: Write,
    returns_rows: bool,
) -> Result<Option<StatementOutput>, DbErr> {
    // A `Conn` runs its statements on the unrestricted connection.
    #[cfg(feature = "rbac")]
    check_permission(conn, &table_ref(table), operation_of(&write))?;
    if !mark::may_have_triggers(conn) {
        return Ok(None);
    }
    if let Write::Insert(insert) = &write {
        if !may_fire_trigger(table, insert) {
            return Ok(None);
        }
        return run_insert(conn, insert, returns_rows).await.map(Some);
    }
    write.and_where(Some(Expr::cust(mark::condition_for_all_tables())));
    Ok(Some(if returns_rows {
        StatementOutput::Rows(write.query_all(conn).await?)
    } else {
        StatementOutput::Result(write.execute(conn).await?)
    }))
}

#[cfg(feature = "rbac")]
fn operation_of(write: &Write) -> Operation {
    match write {
        Write::Insert(_) => Operation::Insert,
        Write::Update(_) => Operation::Update,
        Write::Delete(_) => Operation::Delete,
    }
}

/// Returns true if `table` may have capture triggers, or if `insert` may cascade as an upsert.
fn may_fire_trigger(table: &TableName, insert: &InsertStatement) -> bool {
    let backend = DbBackend::Postgres;
    registry::possible_tables(table, backend).any(|found| registry::wants_triggers(&found.name))
        || InsertParts::of(insert, backend).is_none_or(|parts| parts.may_update())
}

/// Runs `insert` with the mark at the end of its `RETURNING` clause, because it has no `WHERE`.
async fn run_insert(
    conn: Conn<'_>,
    insert: &InsertStatement,
    returns_rows: bool,
) -> Result<StatementOutput, DbErr> {
    let backend = conn.backend();
    let has_returning = !returning_clause(insert, backend).is_empty();
    // sea-query can replace the clause, but cannot extend it. It renders the clause last.
    let mut statement = backend.build(insert);
    statement.sql += if has_returning { ", " } else { " RETURNING " };
    statement.sql += &mark::condition_for_all_tables();
    statement.sql += " AS hare_mark";
    if returns_rows && has_returning {
        return conn
            .query_all_raw(statement)
            .await
            .map(StatementOutput::Rows);
    }
    let result = conn.execute_raw(statement).await?;
    Ok(if returns_rows {
        StatementOutput::Rows(Vec::new())
    } else {
        StatementOutput::Result(result)
    })
}
