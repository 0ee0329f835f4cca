//! Refuses updates that give a row another tenant, ordering key or primary key. The row's later
//! events could overtake its earlier ones, and a consumer's copy would keep the old row.
//!
//! Invariant: no update changes the text of a [fixed column](AnyEntity::fixed_columns). The old and
//! new values are always compared, because a trigger or a generated column can change a value that
//! the statement does not assign. `engine/single_statement/key_change.rs` does the same in SQL.
//! Tested in `tests/capture/parent_keys.rs` and `tests/triggers/parent_keys.rs`.

use std::iter::zip;

use sea_orm::prelude::DateTimeUtc;

use super::routing::column_text;
use super::unchanged::{has_same_value, is_same};
use crate::capture::data::{AnyEntity, Column, Key, Operation, RowChange};
use crate::error::Error;

impl RowChange<'_> {
    /// Keeps `old`, the primary key before this update, if the update has changed it. Fails with
    /// [`Error::Validation`] if the key is [fixed](AnyEntity::has_fixed_key).
    pub(crate) fn set_old_key(&mut self, old: Key) -> Result<(), Error> {
        let changed = zip(self.entity.key(), zip(old.iter(), self.key.iter()))
            .find_map(|(column, (old, new))| (!is_same(old, new)).then_some(column));
        if let Some(column) = changed.filter(|_| self.entity.has_fixed_key()) {
            return Err(key_change_error(self.entity, column));
        }
        self.previous_key = changed.map(|_| old);
        Ok(())
    }
}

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
    if entity.tenant_index == Some(column.index) {
        let reason = format!(
            "it changes `{}`, so its event would show one tenant the row of another; to move a \
             row, delete it and insert it again in one transaction; if a foreign key has changed \
             it, give that `ON DELETE CASCADE` or `RESTRICT`",
            column.field
        );
        return Error::validation(format!("an update of `{entity}`"), reason);
    }
    let key = if column.is_key { "primary" } else { "ordering" };
    let what = format!("`{}`, which is part of the {key} key", column.field);
    refusal(entity, &what)
}

fn refusal(entity: &AnyEntity, changed: &str) -> Error {
    let reason = format!(
        "it changes {changed}, so consumers could get the row's events out of order or keep a \
         stale copy; delete the row and insert one with a new primary key, or accept that with \
         `ordering_key_may_change` in `#[hare(capture(...))]`"
    );
    Error::validation(format!("an update of `{entity}`"), reason)
}

/// Fails if `change` is an update for whose old row the entity's function computes another key than
/// `event_key`. Calls the function at most once.
pub(crate) fn reject_computed_key_change(
    change: &RowChange<'_>,
    event_key: Option<&str>,
    occurred_at: DateTimeUtc,
) -> Result<(), Error> {
    let entity = change.entity;
    let Some((old, new)) = change.old_row.zip(change.after) else {
        return Ok(());
    };
    if entity.ordering_key_with.is_none()
        || entity.ordering_key_may_change
        || !entity.has_images()
        || (entity.model_columns()).all(|column| has_same_value(old, new, column))
        || old.reject_zero_date().is_err()
    {
        return Ok(());
    }
    // Swap the rows, so that the function sees the other one whether it reads `before` or `after`.
    // Everything else stays, because the key may depend on the operation or on `changed`.
    let mut reversed = RowChange::synthetic(old, Operation::Update);
    reversed.changed.clone_from(&change.changed);
    reversed.set_old_row(Some(new));
    let old_key = reversed.ordering_key(Some(&reversed.to_captured_change(occurred_at)));
    // An error leaves the answer unknown. It does not fail the write, which needs only `event_key`.
    if old_key.is_ok_and(|key| key.as_deref() != event_key) {
        return Err(refusal(entity, "the ordering key that a function computes"));
    }
    Ok(())
}
