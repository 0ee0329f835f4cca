//! Determines which fields of a row a cascade has changed, by comparing its before and after
//! images.

use sea_orm::DbBackend;

use crate::capture::data::{Column, Row, same_name};
use crate::capture::schema::lookup::Cascades;

impl Cascades {
    /// Returns the changed fields of a row that an update wrote directly.
    ///
    /// These are the `assigned` fields, and the foreign key fields that differ between the images.
    /// A cascade can change a foreign key field if the row references itself or another updated
    /// row.
    pub(crate) fn changed_fields(
        &self,
        assigned: &[&'static str],
        before: &Row,
        after: &Row,
    ) -> Vec<&'static str> {
        let columns = self.keys.child_columns(&self.table);
        let cascaded = differing_fields(before, after, &columns, self.keys.backend);
        let is_changed = |field| assigned.contains(&field) || cascaded.contains(&field);
        before
            .entity
            .fields_where(|column| is_changed(column.field))
    }
}

/// Returns the field names of those `columns` whose values differ between `before` and `after`.
pub(super) fn differing_fields(
    before: &Row,
    after: &Row,
    columns: &[String],
    backend: DbBackend,
) -> Vec<&'static str> {
    let is_listed = |column: &Column| {
        columns
            .iter()
            .any(|name| same_name(column.name, name, backend))
    };
    let differs = |column: &Column| before.get(column) != after.get(column);
    before
        .entity
        .fields_where(|column| is_listed(column) && differs(column))
}
