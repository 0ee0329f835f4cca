//! The errors for changes that cannot be undone.
//!
//! The errors identify a change by its event id. They never contain the row's key or values, which
//! may be sensitive.

use sea_orm::DbErr;

use crate::capture::AnyEntity;
use crate::error::{Error, is_undecodable};
use crate::history::change::Change;

/// The advice for a change that cannot be undone automatically.
pub(super) const REVERT_MANUALLY: &str = "revert the change manually";

/// Returns a clause to append to "changed by a write", if `skip_unchanged` can change a column of
/// the entity's events without recording that anywhere.
pub(super) fn skipped_update_hint(entity: &AnyEntity) -> Option<&'static str> {
    const HINT: &str =
        ", or by an update that `skip_unchanged` ignored, which only `capture(history)` records";
    let mut columns = entity.image_columns();
    columns
        .any(|column| !column.is_ignored && entity.may_change_unrecorded(column))
        .then_some(HINT)
}

/// Converts an undo's error to a [`DbErr`]. `DbErr::from` is not used, because its message would
/// describe a failed write instead of a failed undo.
pub(super) fn undo_error(error: Error) -> DbErr {
    error.into_db_err("event", "undo")
}

impl Change {
    /// Returns the error "cannot undo event ...: {reason}" for this change.
    pub(super) fn cannot_undo(&self, reason: impl Into<String>) -> Error {
        let action = format!(
            "undo event {} ({} of `{}`)",
            self.event_id, self.operation, self.model
        );
        Error::cannot(action, reason)
    }

    /// Returns the error for a write between this change and the row's next undone change.
    pub(super) fn gap_error(&self, entity: &AnyEntity) -> Error {
        self.cannot_undo(match skipped_update_hint(entity) {
            Some(hint) => format!(
                "the row was changed between this event and the next one in the list by \
                 another write{hint}; include the write in the undo if it has an event, or \
                 {REVERT_MANUALLY}"
            ),
            None => format!(
                "another write changed the row between this event and the next one in the \
                 list; include that write in the undo, or {REVERT_MANUALLY}"
            ),
        })
    }

    /// Returns the error for an event that has a field which the entity does not know.
    pub(super) fn unknown_field_error(&self, field: &str) -> Error {
        self.cannot_undo(format!(
            "the event contains the field `{field}`, which the entity no longer has; declare it \
             in `renamed_from` or `removed_fields`, or {REVERT_MANUALLY}"
        ))
    }

    /// Returns the error for an event that lacks a value which the undo needs.
    pub(super) fn missing_value_error(&self, column: &str) -> Error {
        if self.erased_fields.iter().any(|name| name == column) {
            return self.cannot_undo(format!(
                "the column `{column}` was erased from the event; {REVERT_MANUALLY}"
            ));
        }
        self.cannot_undo(format!(
            "the event has no usable value for the column `{column}`, which is omitted \
             (`sensitive`, `exclude`, `fields`), is in `ignore`, uses `json_with`, or was added or \
             changed later; {REVERT_MANUALLY}"
        ))
    }

    /// Replaces a decoding error, which could quote a column value, with an error that does not.
    /// Returns any other error unchanged.
    pub(super) fn redact_decode_error(&self, error: DbErr) -> DbErr {
        if !is_undecodable(&error) {
            return error;
        }
        undo_error(self.cannot_undo(format!(
            "a row has, or would get, a value that the entity can no longer read, such as a \
             removed enum variant; {REVERT_MANUALLY}"
        )))
    }
}
