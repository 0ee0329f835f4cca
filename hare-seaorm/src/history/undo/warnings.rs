//! Warns about the values that an undo may not restore exactly.

use std::collections::BTreeMap;

use itertools::Itertools;
use sea_orm::DbBackend;
use uuid::Uuid;

use super::parsed_change::ParsedChange;
use super::step::Step;
use crate::capture::{Action, AnyEntity, Column, ForeignKey, Operation, same_name};
use crate::history::change::Change;
use crate::history::change::keys::is_respelling;

pub(super) const OVERWRITTEN: &str = "the database stored another value than the recorded one, for \
    example because a trigger sets the column";

const UNMAPPED: &str = "the table has a column that the entity lacks or ignores, so events do not \
    record it; add a field for it";

const REFORMATTED: &str = "SQLite stores a time as text, and the undo writes it in SeaORM's \
    format; if it had another, such as that of `CURRENT_TIMESTAMP`, it now sorts differently";

const LOST_CAST: &str = "on SQLite, earlier versions recorded every `select_as` field of a deleted \
    row as null; if the event is that old, restore the value from a backup";

/// The values that one undo may not restore exactly.
#[derive(Default)]
pub(super) struct UndoWarnings {
    /// The id of one affected event for each entity label, field or column, and reason.
    events: BTreeMap<(&'static str, String, &'static str), Uuid>,
}

impl UndoWarnings {
    pub(super) fn add(
        &mut self,
        entity: &'static AnyEntity,
        change: &Change,
        field: &str,
        reason: &'static str,
    ) {
        self.events
            .entry((entity.label.as_str(), field.to_owned(), reason))
            .or_insert(change.event_id);
    }

    /// Adds the `columns` that the entity lacks. An update can set them too, by name, and its event
    /// does not show that.
    pub(super) fn add_unmapped(&mut self, parsed: &ParsedChange, columns: &[String]) {
        for column in columns {
            self.add(parsed.entity, &parsed.change, column, UNMAPPED);
        }
    }

    /// Adds those of `columns` to which `step` writes a value.
    pub(super) fn add_reformatted(&mut self, step: &Step, columns: &[&Column]) {
        for column in columns {
            if step.columns().contains(&column.name)
                && step
                    .to
                    .json(column)
                    .is_some_and(|json| json.get() != "null")
            {
                self.add(step.entity, &step.change, column.field, REFORMATTED);
            }
        }
    }

    /// Adds the fields for which the events cannot show that `steps` restore them.
    pub(super) fn add_steps(
        &mut self,
        steps: &[Step],
        foreign_keys: &[ForeignKey],
        backend: DbBackend,
    ) {
        for step in steps {
            for column in step.entity.model_columns() {
                if let Some(reason) = inexact_reason(step, column, foreign_keys, backend) {
                    self.add(step.entity, &step.change, column.field, reason);
                }
            }
        }
    }

    pub(super) fn log(self) {
        for ((model, name, reason), event_id) in self.events {
            tracing::warn!(
                name: "hare.undo_inexact",
                model = %model,
                event_id = %event_id,
                reason,
                "an undo may lose a value of `{name}`"
            );
        }
    }
}

/// Returns true if `step` restores a `NULL` that may stand for a value of a `select_as` field.
///
/// A stored delete event can have `null` in all such fields, whatever the row had. One value shows
/// that the event is correct.
fn may_be_lost_cast(step: &Step, column: &Column, backend: DbBackend) -> bool {
    let is_null = |column: &Column| step.to.json(column).map(|json| json.get() == "null");
    backend == DbBackend::Sqlite
        && column.has_select_as()
        && is_null(column) == Some(true)
        && step
            .entity
            .model_columns()
            .all(|other| !other.has_select_as() || is_null(other) != Some(false))
}

fn inexact_reason(
    step: &Step,
    column: &Column,
    foreign_keys: &[ForeignKey],
    backend: DbBackend,
) -> Option<&'static str> {
    let entity = step.entity;
    match step.operation {
        Operation::Insert => {
            if may_be_lost_cast(step, column, backend) {
                return Some(LOST_CAST);
            }
            let is_missing = step.to.json(column).is_none()
                && entity
                    .image_columns()
                    .any(|recorded| recorded.field == column.field);
            is_missing.then_some(
                "the event lacks the column, so the restored row gets its default; that is wrong \
                 if the column existed but was not captured",
            )
        }
        Operation::Delete => {
            let is_unchecked = !column.is_ignored
                && step.from.json(column).is_none()
                && entity.may_change_unrecorded(column);
            is_unchecked.then_some(
                "the undo deletes a row, and `skip_unchanged` may have hidden a later update of \
                 this column; add `history` to the capture options to detect such updates",
            )
        }
        Operation::Update
            if step
                .change
                .erased_fields
                .iter()
                .any(|field| field == column.field) =>
        {
            Some("the column was erased from the event, so a trigger's change to it is not undone")
        }
        Operation::Update => {
            let cascades = |key: &ForeignKey| {
                key.on_update == Action::Cascade
                    && key.parent.is(&entity.table, backend)
                    && key
                        .referenced
                        .iter()
                        .any(|name| same_name(name, column.name, backend))
            };
            let respells = step.columns().contains(&column.name)
                && is_respelling(&step.from.value(column)?, &step.to.value(column)?)
                && foreign_keys.iter().any(cascades);
            respells.then_some(
                "the undo changes only the spelling of a key, which also cascades to references \
                 that had the newer spelling all along",
            )
        }
    }
}
