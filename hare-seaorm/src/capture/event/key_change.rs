//! Detects updates that give a row another ordering key. The row's later events could overtake its
//! earlier ones, which keep the old key.
//!
//! Invariant: no update changes the text of a [fixed column](AnyEntity::fixed_columns). The old and
//! new values are always compared, because a trigger or a generated column can change a value that
//! the statement does not assign. `engine/single_statement/key_change.rs` does the same in SQL.
//! Tested in `tests/it/capture/parent_keys.rs` and `tests/triggers/parent_keys.rs`.

use std::any::TypeId;
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use parking_lot::Mutex;
use sea_orm::prelude::DateTimeUtc;

use super::routing::column_text;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::column::Column;
use crate::capture::data::operation::Operation;
use crate::capture::data::options::Code;
use crate::capture::data::row::Row;
use crate::capture::data::row_change::RowChange;
use crate::error::Error;

/// Checks the updates among `changes`. Warns if the entity's function computes another key.
///
/// # Errors
/// Returns [`Error::Validation`] if an update changes a fixed column.
pub(crate) fn check_key_changes(
    entity: &AnyEntity,
    changes: &[RowChange<'_>],
    occurred_at: DateTimeUtc,
) -> Result<(), Error> {
    let mut updates = changes
        .iter()
        .filter(|change| change.operation == Operation::Update);
    if entity.has_fixed_columns() {
        return updates.try_for_each(reject_changed_columns);
    }
    let has_function = entity.ordering_key_with.is_some() && entity.code != Code::Sink;
    if has_function && entity.has_images() && !entity.ordering_key_may_change {
        for update in updates {
            warn_about_function(update, occurred_at);
        }
    }
    Ok(())
}

/// Returns the error for an update that changes the fixed `column`.
pub(crate) fn key_change_error(entity: &AnyEntity, column: &Column) -> Error {
    let reason = format!(
        "it changes `{}`, which is part of the ordering key, so the row's events could arrive out \
         of order; delete the row and insert one with a new primary key, or accept that with \
         `ordering_key_may_change` in `#[hare(capture(...))]`",
        column.field
    );
    Error::validation(format!("an update of `{}`", entity.label), reason)
}

fn reject_changed_columns(update: &RowChange<'_>) -> Result<(), Error> {
    let entity = update.entity;
    for column in entity.fixed_columns() {
        let old = column_text(entity, update.old_row, column)?;
        if old != column_text(entity, update.after, column)? {
            return Err(key_change_error(entity, column));
        }
    }
    Ok(())
}

/// Warns if the entity's function gives the old row another key than the new row, once per entity.
fn warn_about_function(update: &RowChange<'_>, occurred_at: DateTimeUtc) {
    /// The entities that were reported, or whose function panicked.
    static FINISHED: Mutex<BTreeSet<TypeId>> = Mutex::new(BTreeSet::new());

    let entity = update.entity;
    let Some((old, new)) = update.old_row.zip(update.after) else {
        return;
    };
    // A new primary key is expected to have a new ordering key, as with `{pk}`.
    if FINISHED.lock().contains(&entity.id) || old.key() != update.key {
        return;
    }
    // The two calls differ only in the row, so a function that depends on the operation or on
    // `changed` returns the same key. An error leaves the answer unknown, and does not fail the
    // write, whose event has its own call.
    let key_of = |row: &Row| {
        row.reject_zero_date().ok()?;
        let mut change = RowChange::synthetic(row, Operation::Update);
        change.changed.clone_from(&update.changed);
        change.set_old_row(Some(row));
        let captured_change = change.to_captured_change(occurred_at);
        change.ordering_key(Some(&captured_change)).ok()
    };
    let Ok(keys) = catch_unwind(AssertUnwindSafe(|| key_of(old).zip(key_of(new)))) else {
        // The panic hook has reported the panic, and would do so for every further row.
        FINISHED.lock().insert(entity.id);
        return;
    };
    if keys.is_some_and(|(old_key, new_key)| old_key != new_key)
        && FINISHED.lock().insert(entity.id)
    {
        tracing::warn!(
            name: "hare.ordering_key_changed",
            model = %entity.label,
            "an update changed the ordering key that a function computes for a row, so the row's \
             events can arrive out of order; compute the key from columns that never change, or \
             accept that with `ordering_key_may_change` in `#[hare(capture(...))]`"
        );
    }
}
