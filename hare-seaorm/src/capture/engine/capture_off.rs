//! Handles the writes inside [`without_capture`](crate::without_capture).
//!
//! Most writes pass through to SeaORM unchanged. A write that may fire a capture trigger runs here
//! instead, with a [`mark`] for all tables.
//!
//! Invariant: the triggers skip only that statement. Their off switch would also affect concurrent
//! statements of a plain transaction, and would stay set after a cancellation. Tested in
//! `tests/triggers/without_capture.rs`.

use sea_orm::DbErr;
use sea_orm::sea_query::Expr;

use super::mark;
use super::outcome::Outcome;
#[cfg(feature = "rbac")]
use super::route::check_permission;
use super::uncaptured::StatementOutput;
use super::write::{Action, ResultMode, Write};
#[cfg(feature = "rbac")]
use crate::capture::data::table_ref;
use crate::capture::data::{AnyEntity, TableName};
use crate::capture::schema::registry;
use crate::connection::Conn;
use crate::context::is_capture_off;
use crate::sql::Fragment;

/// Runs a write of `entity` without events. Returns `None` if the caller has to run it unchanged.
pub(super) async fn run_for_entity(
    conn: Conn<'_>,
    entity: &AnyEntity,
    mut write: Write,
    mode: ResultMode,
) -> Result<Option<Outcome>, DbErr> {
    let returns_rows = mode == ResultMode::Rows;
    if returns_rows {
        let backend = conn.backend();
        write.returning = Fragment::of_returning(entity.returning(backend, true), backend);
    }
    let output = run(conn, &entity.table, &write, returns_rows).await?;
    Ok(output.map(|output| match output {
        StatementOutput::Result(result) => Outcome::from_result(result),
        StatementOutput::Rows(rows) => Outcome::from_rows(rows, mode),
    }))
}

/// Returns true if `conn` rejects a `WITH` clause that writes captured rows.
///
/// Inside `without_capture`, it does so only if triggers may capture them. The main statement may
/// be unable to set a mark.
pub(crate) fn checks_with_clauses(conn: Conn<'_>) -> bool {
    conn.captures_statements()
        && !conn.is_mock()
        && (!is_capture_off() || mark::may_have_triggers(conn))
}

/// Runs a write to `table` so that capture triggers skip it. Returns `None` if it can fire none,
/// and the caller has to run it unchanged.
///
/// # Errors
/// Returns SeaORM's `AccessDenied` if the connection's RBAC user may not perform the write.
pub(crate) async fn run(
    conn: Conn<'_>,
    table: &TableName,
    write: &Write,
    returns_rows: bool,
) -> Result<Option<StatementOutput>, DbErr> {
    // A `Conn` runs its statements on the unrestricted connection.
    #[cfg(feature = "rbac")]
    check_permission(conn, &table_ref(table), write.operation)?;
    if !mark::may_have_triggers(conn) {
        return Ok(None);
    }
    let mark = mark::condition_for_all_tables();
    let wants_triggers = || {
        registry::possible_tables(table, conn.backend())
            .any(|found| registry::wants_triggers(&found.name))
    };
    let sql = match write.action() {
        // Only an upsert can cascade to another table.
        Action::Insert(parts) if !parts.may_update() && !wants_triggers() => return Ok(None),
        // An insert has no `WHERE`, so its mark goes at the end of `RETURNING`.
        Action::Insert(_) | Action::OpaqueInsert => {
            let start = if write.returning.is_empty() {
                " RETURNING"
            } else {
                ","
            };
            let mark = Fragment::text(format!("{start} {mark} AS hare_mark"));
            write
                .body
                .clone()
                .with_clause(write.returning.clone())
                .followed_by(mark)
        }
        Action::Update(clauses) | Action::Delete(clauses) => {
            let marked = clauses.clone().and_where(Some(Expr::cust(mark)));
            marked.into_sql(None).with_clause(write.returning.clone())
        }
    };
    write.check_syntax(table)?;
    let (output, _) = StatementOutput::of(conn, write, sql, returns_rows).await?;
    Ok(Some(output))
}
