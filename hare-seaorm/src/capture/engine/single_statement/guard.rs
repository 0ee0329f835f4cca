//! The foreign key guard: a condition that stops a write if it would trigger a foreign key action.
//!
//! The guard *fires* when it stops a write. On a pool, the write then fails with an error that
//! [`is_guard_error`] recognises. In a transaction, the write matches no rows instead, because an
//! error would abort the transaction.

use sea_orm::sea_query::{Expr, PostgresQueryBuilder, Query};
use sea_orm::{ConnectionTrait, DbBackend, DbErr};

use super::request::Request;
use super::shape::StatementShape;
use crate::capture::schema::catalog::no_cascade_condition;
use crate::capture::schema::foreign_keys::ParentChange;
use crate::connection::{Conn, Kind, attribution};
use crate::error::is_unknown_setting;

/// The name of a setting that does not exist. The guard reads it to raise a recognisable error.
const CASCADE_DETECTED: &str = "hare_seaorm.retrying_with_foreign_keys";

/// Returns the guard for an UPDATE or a DELETE, or `None` if the request needs none.
pub(super) fn for_update_or_delete(request: &Request<'_>, shape: &StatementShape) -> Option<Expr> {
    let condition = guard_condition(request)?;
    if shape.is_on_pool {
        Some(raise_unless(condition))
    } else {
        Some(condition)
    }
}

/// Returns the guard for an upsert that updates `columns`, or `None` if it needs none.
///
/// Upserts always look up foreign keys first. They need a guard only on a pool, where that lookup
/// holds no lock and cannot see a foreign key that another session is adding.
pub(super) fn for_upsert(
    request: &Request<'_>,
    shape: &StatementShape,
    columns: &[String],
) -> Option<String> {
    if !shape.is_on_pool || columns.is_empty() {
        return None;
    }
    let cause = ParentChange::update_of(columns);
    let guard = raise_unless(no_cascade_condition(request.entity, &cause));
    Some(format!(
        "({})",
        Query::select().expr(guard).to_string(PostgresQueryBuilder)
    ))
}

/// Returns true if `error` was raised by a guard that fired on a pool.
pub(super) fn is_guard_error(error: &DbErr) -> bool {
    is_unknown_setting(error, CASCADE_DETECTED)
}

/// Returns true if the guard is the reason why a successful write affected no rows.
///
/// A write also affects no rows if none matched, or if a trigger handled the rows itself. The
/// caller repeats a write that the guard stopped. Repeating a write that a trigger handled would
/// run the trigger twice.
///
/// To distinguish these cases, this function evaluates the guard's condition again. The result is
/// reliable in a transaction, where the write's table lock keeps foreign keys from changing. On a
/// pool, the result is always false, because a guard that fires there raises an error.
pub(super) async fn fired_silently(conn: Conn<'_>, request: &Request<'_>) -> Result<bool, DbErr> {
    if matches!(conn.kind(), Kind::Pool(_)) {
        return Ok(false);
    }
    let Some(condition) = guard_condition(request) else {
        return Ok(false);
    };
    let query = Query::select().expr(condition).take();
    let row =
        attribution::as_library(conn.query_one_raw(DbBackend::Postgres.build(&query))).await?;
    let condition_holds: Option<bool> = row.map(|row| row.try_get_by_index(0)).transpose()?;
    Ok(condition_holds == Some(false))
}

/// Returns a condition that is true if the write triggers no foreign key action.
///
/// Returns `None` if the write cannot trigger one, or if its foreign keys were already looked up.
fn guard_condition(request: &Request<'_>) -> Option<Expr> {
    let cause = request
        .write
        .parent_change()
        .filter(|_| request.checks_cascades)?;
    Some(no_cascade_condition(request.entity, &cause))
}

/// Returns an expression that is true if `condition` holds. Otherwise it raises an error by reading
/// the setting [`CASCADE_DETECTED`].
fn raise_unless(condition: Expr) -> Expr {
    let sql = format!(
        "current_setting(CASE WHEN $1 THEN 'server_version' ELSE '{CASCADE_DETECTED}' END) \
         IS NOT NULL"
    );
    Expr::cust_with_expr(sql, condition)
}
