//! Describes the rows that an UPDATE or DELETE has to lock before it runs.

use sea_orm::DbBackend;

use super::errors::unsupported_statement;
use super::mysql_update::digest;
use crate::capture::data::Operation;
use crate::capture::engine::find::{LockFor, Reader, Target};
use crate::capture::engine::plan::Plan;
use crate::capture::engine::retry::Attempt;
use crate::capture::engine::write::ResultMode;
use crate::capture::sql::{Clauses, Volatility};
use crate::connection::Conn;
use crate::error::Error;

/// Describes the rows of the planned write, which has `clauses`.
///
/// # Errors
/// Fails if a separate SELECT cannot find them.
pub(super) fn target_of<'c>(
    conn: Conn<'c>,
    plan: &Plan,
    clauses: &'c Clauses,
    mode: ResultMode,
    attempt: Attempt,
) -> Result<Target<'c>, Error> {
    let (entity, write) = (plan.entity, &plan.write);
    let is_delete = write.operation == Operation::Delete;
    if plan.is_redirected || !clauses.is_selectable() {
        let description = match (plan.is_redirected, is_delete) {
            (true, _) => "a write that is redirected to another table",
            (false, true) => "a delete with a WITH clause",
            (false, false) => "an update with a join or a WITH clause",
        };
        return Err(unsupported_statement(entity, description));
    }
    let whole_rows = if is_delete {
        mode.needs_whole_rows(entity)
    } else {
        entity.needs_old_rows()
    };
    // No other transaction may add a reference to a key that is about to change.
    let lock_for = if is_delete || entity.key().any(|column| write.may_change(column)) {
        LockFor::Delete
    } else {
        LockFor::Update
    };
    let needs_digest = conn.backend() == DbBackend::MySql
        && !is_delete
        && !clauses.filter.is_stable()
        && clauses.filter.volatility != Volatility::Volatile
        && !clauses.filter.names_one_key(entity);
    Ok(Target {
        reader: Reader::new(conn, entity, whole_rows),
        clauses,
        lock_for,
        is_on_pool: attempt.is_on_pool,
        digest: needs_digest.then(|| digest(entity, write)),
    })
}
