//! Collects the values that an undo may lose, so that one error can name them all.

use std::collections::BTreeMap;

use itertools::Itertools;
use sea_orm::DbBackend;
use uuid::Uuid;

use super::parsed_change::ParsedChange;
use super::step::Step;
use super::unwritable::Tables;
use crate::capture::{Action, Column, ForeignKey, Operation, TableName, same_name};
use crate::error::Error;
use crate::history::change::Change;
use crate::history::change::keys::is_respelling;

const UNMAPPED: &str = "the entity has no field for the column, so events do not record it";

const NOT_RECORDED: &str = "the event lacks the column, so the restored row would get its default";

const UNCHECKED: &str = "`skip_unchanged` may have hidden an update of the row that the undo \
    deletes, which only `capture(history)` records";

const RESPELLED: &str = "only the key's spelling changes, which also cascades to references that \
    had the newer spelling all along";

const REFORMATTED: &str = "the time would be stored in SeaORM's text format, which sorts \
    differently from others, such as that of `CURRENT_TIMESTAMP`";

#[derive(Default)]
pub(super) struct Losses {
    /// One affected event and the reason, by `table.column`.
    columns: BTreeMap<String, (Uuid, &'static str)>,
}

impl Losses {
    pub(super) fn add(
        &mut self,
        table: &TableName,
        change: &Change,
        column: &str,
        reason: &'static str,
    ) {
        let name = format!("{}.{column}", table.table);
        let loss = (change.event_id, reason);
        self.columns.entry(name).or_insert(loss);
    }

    /// Adds the columns that the entity lacks. The undo of an update leaves them alone, which is
    /// wrong if the update set them by name. That shows only if it set no field.
    pub(super) fn add_unmapped(&mut self, parsed: &ParsedChange, tables: &Tables) {
        if parsed.change.changed.as_ref().is_none_or(Vec::is_empty) {
            for column in &tables[&parsed.entity.id].unmapped {
                self.add(&parsed.entity.table, &parsed.change, column, UNMAPPED);
            }
        }
    }

    /// Adds the columns for which the events cannot show that `steps` restore them.
    pub(super) fn add_steps(
        &mut self,
        steps: &[Step],
        tables: &Tables,
        foreign_keys: &[ForeignKey],
        backend: DbBackend,
    ) {
        for step in steps {
            for column in step.entity.model_columns() {
                if let Some(reason) = loss_reason(step, column, tables, foreign_keys, backend) {
                    self.add(&step.entity.table, &step.change, column.name, reason);
                }
            }
        }
    }

    /// Fails if there is a loss in a column that is not `accepted`.
    pub(super) fn check(mut self, accepted: &[String]) -> Result<(), Error> {
        self.columns.retain(|name, _| !accepted.contains(name));
        if self.columns.is_empty() {
            return Ok(());
        }
        let losses = self.columns.iter();
        let mut losses = losses.map(|(name, (id, why))| format!("`{name}` (event {id}): {why}"));
        let fix = "to undo them anyway, pass these columns to `history::undo_accepting_loss`";
        let reason = format!("{}; {fix}", losses.join("; "));
        Err(Error::cannot(
            "undo the changes without losing data",
            reason,
        ))
    }
}

fn loss_reason(
    step: &Step,
    column: &Column,
    tables: &Tables,
    foreign_keys: &[ForeignKey],
    backend: DbBackend,
) -> Option<&'static str> {
    let (entity, value) = (step.entity, step.to.json(column));
    let is_written = step.columns().contains(&column.name);
    let is_named = |name: &String| same_name(name, column.name, backend);
    let table = &tables[&entity.id];
    let cascades = |key: &ForeignKey| {
        key.on_update == Action::Cascade
            && key.parent.is(&entity.table, backend)
            && key.referenced.iter().any(is_named)
    };
    if is_written && table.reformatted.iter().any(is_named) && value?.get() != "null" {
        return Some(REFORMATTED);
    }
    match step.operation {
        Operation::Insert => {
            let is_lost = value.is_none() && !is_written && !table.generated.iter().any(is_named);
            is_lost.then_some(NOT_RECORDED)
        }
        Operation::Delete => {
            let is_unchecked = !column.is_ignored
                && step.from.json(column).is_none()
                && entity.may_change_unrecorded(column);
            is_unchecked.then_some(UNCHECKED)
        }
        Operation::Update => {
            let respells = is_written
                && is_respelling(&step.from.value(column)?, &step.to.value(column)?)
                && foreign_keys.iter().any(cascades);
            respells.then_some(RESPELLED)
        }
    }
}
