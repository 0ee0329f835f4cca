//! Inspects the columns that an UPDATE or an upsert assigns.

use super::write::Write;
use crate::capture::data::AnyEntity;
use crate::capture::sql::Assignment;

/// Returns the field names of the columns that an UPDATE assigns.
pub(super) fn updated_fields(entity: &AnyEntity, update: &Write) -> Vec<&'static str> {
    entity.fields_where(|column| update.assignment(column).is_some())
}

/// Returns the field names of the columns that an upsert assigns on a conflict.
pub(super) fn upserted_fields(entity: &AnyEntity, assignments: &[Assignment]) -> Vec<&'static str> {
    entity.fields_where(|column| assignments.iter().any(|it| it.column == column.name))
}
