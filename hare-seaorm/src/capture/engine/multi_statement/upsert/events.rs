//! Builds the events of an upsert on PostgreSQL or SQLite.

use std::collections::HashMap;

use crate::capture::data::{AnyEntity, Key};
use crate::capture::engine::assignments::upserted_fields;
use crate::capture::engine::emit::{EventBatch, build_events};
use crate::capture::engine::find::RowOrKey;
use crate::capture::sql::Assignment;
use crate::error::Error;

/// A row that an upsert wrote.
pub(super) struct UpsertedRow {
    /// The after image.
    pub(super) row: RowOrKey,
    /// `true` if the row was inserted, and `false` if it was updated.
    pub(super) is_new: bool,
}

/// The rows that an upsert updated, as they were before the statement.
pub(super) type BeforeImages = HashMap<Key, RowOrKey>;

/// Builds the insert events and then the update events, for the operations that `entity` captures.
///
/// If a key occurs twice in `upserted`, the first write's after image is the second write's before
/// image.
pub(super) fn upsert_events(
    entity: &'static AnyEntity,
    upserted: Vec<UpsertedRow>,
    before_images: BeforeImages,
    assignments: &[Assignment],
) -> Result<EventBatch, Error> {
    let assigned_fields = upserted_fields(entity, assignments);
    let assigns_key = entity.key().any(|key| assigned_fields.contains(&key.field));
    let mut latest_images: HashMap<Key, &RowOrKey> = before_images
        .iter()
        .map(|(key, row)| (key.clone(), row))
        .collect();
    let mut changes = Vec::new();
    let mut updates = Vec::new();
    for UpsertedRow { row, is_new } in &upserted {
        if *is_new {
            latest_images.insert(row.key(), row);
            changes.push(row.inserted(entity));
        } else {
            let mut update = row.updated(entity);
            update.changed = Some(assigned_fields.clone());
            let before = latest_images.insert(update.key.clone(), row);
            if let Some(before) = before.filter(|_| assigns_key) {
                update.set_old_key(before.key())?;
            }
            update.set_old_row(before.and_then(RowOrKey::row));
            updates.push(update);
        }
    }
    changes.extend(updates);
    changes.retain(|change| entity.observes(change.operation));
    build_events(entity, &changes)
}
