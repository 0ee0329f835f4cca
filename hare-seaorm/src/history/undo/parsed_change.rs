//! A change in the parsed form that an undo works with.

use std::sync::Arc;

use super::errors::REVERT_MANUALLY;
use crate::capture::{AnyEntity, Key, Operation};
use crate::error::Error;
use crate::history::change::Change;
use crate::history::change::keys::{key_from_image, key_from_pk};
use crate::history::change::recorded::RecordedRow;

/// A change with its entity looked up, and its keys and images parsed. An *image* is the JSON
/// object in which an event records the row before or after the change.
pub(super) struct ParsedChange {
    pub(super) entity: &'static AnyEntity,
    pub(super) change: Arc<Change>,
    /// The row's primary key after the change. For a delete, the key that the row had.
    pub(super) key: Key,
    /// The row's primary key before the change. It equals `key` unless the before image has a
    /// different key.
    pub(super) old_key: Key,
    /// The row before the change. `None` for an insert.
    pub(super) before: Option<RecordedRow>,
    /// The row after the change. `None` for a delete.
    pub(super) after: Option<RecordedRow>,
}

impl ParsedChange {
    /// Decodes a change. Fails if its entity is unknown, its event lacks an image that the undo
    /// needs, or its key does not fit the entity's primary key.
    pub(super) fn new(change: Change) -> Result<Self, Error> {
        let entity = change.entity().ok_or_else(|| {
            change.cannot_undo(
                "this program has no captured entity with that label; if it was renamed, declare \
                 `renamed_from`",
            )
        })?;
        // `without` is the operation whose events have no image of this `side`.
        let image = |side: &str, row: Option<RecordedRow>, without: Operation| match row {
            _ if change.operation == without => Ok(None),
            Some(row) => Ok(Some(row)),
            None => Err(change.cannot_undo(format!(
                "the event does not contain the row {side} the change; it was erased, or was not \
                 written with `payload = \"before_and_after\"`"
            ))),
        };
        let before = image("before", change.recorded_before(), Operation::Insert)?;
        let after = image("after", change.recorded_after(), Operation::Delete)?;
        let key = key_from_pk(entity, &change.pk).ok_or_else(|| {
            change.cannot_undo(format!(
                "the type of the primary key has changed; {REVERT_MANUALLY}"
            ))
        })?;
        let old_key = before
            .as_ref()
            .and_then(|before| key_from_image(entity, &before.image))
            .unwrap_or_else(|| key.clone());
        Ok(Self {
            entity,
            change: Arc::new(change),
            key,
            old_key,
            before,
            after,
        })
    }
}
