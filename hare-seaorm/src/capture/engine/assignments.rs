//! Inspects the columns that an UPDATE or an upsert assigns.

use sea_orm::DbBackend;
use sea_orm::sea_query::{Expr, Query, TableRef, UpdateStatement};

use super::find::LockFor;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::column::Column;
use crate::capture::sql::{Assignment, may_change};

/// Returns the expression that `statement` assigns to `column`, if any.
///
/// If the column is assigned more than once, the last assignment wins, as it does in the databases
/// that allow repeated assignments.
pub(super) fn assigned_expr<'s>(
    statement: &'s UpdateStatement,
    column: &Column,
) -> Option<&'s Expr> {
    statement
        .get_values()
        .iter()
        .rev()
        .find(|(name, _)| name.inner() == column.name)
        .map(|(_, expr)| &**expr)
}

/// Returns the field names of the columns that `statement` assigns.
pub(super) fn updated_fields(entity: &AnyEntity, statement: &UpdateStatement) -> Vec<&'static str> {
    entity.fields_where(|column| assigned_expr(statement, column).is_some())
}

/// Returns the lock to take on the rows of `statement` before it runs.
///
/// An update of the primary key needs the same lock as a delete, so that no other transaction can
/// add a reference to the old key.
pub(super) fn lock_for(
    entity: &AnyEntity,
    statement: &UpdateStatement,
    backend: DbBackend,
) -> LockFor {
    if entity
        .key()
        .any(|column| may_change(statement, column.name, backend))
    {
        LockFor::Delete
    } else {
        LockFor::Update
    }
}

/// Returns an UPDATE of `table` that has the `SET` clause of `statement` and no other clause.
pub(super) fn without_condition(table: TableRef, statement: &UpdateStatement) -> UpdateStatement {
    let mut unconditional = Query::update().table(table).take();
    for (column, expr) in statement.get_values() {
        unconditional.value(column.clone(), (**expr).clone());
    }
    unconditional
}

/// Returns the field names of the columns that an upsert assigns on a conflict.
pub(super) fn upserted_fields(entity: &AnyEntity, assignments: &[Assignment]) -> Vec<&'static str> {
    entity.fields_where(|column| is_assigned(column, assignments))
}

/// Returns true if an upsert assigns `column` on a conflict.
fn is_assigned(column: &Column, assignments: &[Assignment]) -> bool {
    assignments
        .iter()
        .any(|assignment| assignment.column == column.name)
}
