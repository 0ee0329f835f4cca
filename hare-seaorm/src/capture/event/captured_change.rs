//! Converts a change to the form that an entity's functions receive.

use sea_orm::prelude::DateTimeUtc;

use crate::capture::data::typed_entity::{AnyChange, ChangeFacts};
use crate::capture::data::{Row, RowChange};

impl RowChange<'_> {
    /// Returns the `CapturedChange` that the entity's callbacks receive.
    ///
    /// The result contains clones of the images, unless the entity's payload mode is `"keys"`.
    pub(crate) fn to_captured_change(&self, occurred_at: DateTimeUtc) -> AnyChange {
        let has_images = self.entity.has_images();
        let rows = [self.before, self.after].map(|row| row.filter(|_| has_images).map(Row::parts));
        // The result may have no row to render the key from. If rendering fails, so does `draft`.
        let column_key = if self.entity.ordering_indexes.is_empty() {
            None
        } else {
            self.templated_ordering_key().ok().flatten()
        };
        let facts = ChangeFacts {
            operation: self.operation,
            key: self.key.clone(),
            previous_key: self.previous_key.clone(),
            changed: self.changed.clone(),
            tenant: self.tenant(),
            column_key,
            is_snapshot: self.snapshot.is_some(),
            occurred_at,
        };
        self.entity.typed.captured_change(facts, rows)
    }
}
