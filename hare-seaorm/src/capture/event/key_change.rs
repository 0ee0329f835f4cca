//! Detects updates that give a row another ordering key. The row's later events could overtake its
//! earlier ones, which keep the old key.
//!
//! Invariant: no update changes the text of a [fixed column](AnyEntity::fixed_columns). The old and
//! new values are always compared, because a trigger or a generated column can change a value that
//! the statement does not assign. `engine/single_statement/key_change.rs` does the same in SQL.
//! Tested in `tests/capture/parent_keys.rs` and `tests/triggers/parent_keys.rs`.

use std::panic::{AssertUnwindSafe, catch_unwind};

use sea_orm::prelude::DateTimeUtc;

use super::routing::column_text;
use super::unchanged::has_same_value;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::column::Column;
use crate::capture::data::operation::Operation;
use crate::capture::data::row_change::RowChange;
use crate::error::Error;

/// Fails with [`Error::Validation`] if `change` is an update that changes a fixed column.
pub(crate) fn reject_key_change(change: &RowChange<'_>) -> Result<(), Error> {
    if change.operation != Operation::Update {
        return Ok(());
    }
    let entity = change.entity;
    for column in entity.fixed_columns() {
        let old = column_text(entity, change.old_row, column)?;
        if old != column_text(entity, change.after, column)? {
            return Err(key_change_error(entity, column));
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

/// Warns once per entity if `change` is an update for whose old row the entity's function computes
/// another key than `event_key`. Calls the function at most once.
pub(crate) fn warn_if_key_changed(
    change: &RowChange<'_>,
    event_key: Option<&str>,
    occurred_at: DateTimeUtc,
) {
    let entity = change.entity;
    let Some((old, new)) = change.old_row.zip(change.after) else {
        return;
    };
    let is_unchanged = |column: &Column| has_same_value(old, new, column);
    if entity.ordering_key_with.is_none()
        || entity.ordering_key_may_change
        || !entity.has_images()
        || entity.key_change_warning.is_closed()
        // A new primary key is expected to have a new ordering key, as with `{pk}`.
        || !entity.key().all(is_unchanged)
        || entity.model_columns().all(is_unchanged)
        || old.reject_zero_date().is_err()
    {
        return;
    }
    // Swap the rows, so that the function sees the other one whether it reads `before` or `after`.
    // Everything else stays, because the key may depend on the operation or on `changed`.
    let mut reversed = RowChange::synthetic(old, Operation::Update);
    reversed.changed.clone_from(&change.changed);
    reversed.set_old_row(Some(new));
    let call = || reversed.ordering_key(Some(&reversed.to_captured_change(occurred_at)));
    let Ok(result) = catch_unwind(AssertUnwindSafe(call)) else {
        // The panic hook has reported the panic, and would do so for every further row.
        entity.key_change_warning.close();
        return;
    };
    // An error leaves the answer unknown. It does not fail the write, which needs only `event_key`.
    if result.is_ok_and(|key| key.as_deref() != event_key) && entity.key_change_warning.allows() {
        tracing::warn!(
            name: "hare.ordering_key_changed",
            model = %entity.label,
            "an update changed the ordering key that a function computes for a row, so the row's \
             events can arrive out of order; compute the key from columns that never change, or \
             accept that with `ordering_key_may_change` in `#[hare(capture(...))]`"
        );
    }
}
