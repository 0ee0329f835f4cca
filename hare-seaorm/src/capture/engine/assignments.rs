//! Inspects the columns that an UPDATE or an upsert assigns.

use super::write::Write;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::column::Column;
use crate::capture::sql::Assignment;

/// Returns the field names of the columns that an UPDATE assigns.
pub(super) fn updated_fields(entity: &AnyEntity, update: &Write) -> Vec<&'static str> {
    entity.fields_where(|column| update.assignment(column).is_some())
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
