//! Orders the steps that undo an `ON UPDATE CASCADE` whose events were written by triggers.
//!
//! Triggers write the parent's event first, so an undo would start with the children. If another
//! parent has taken the old key in the same statement, the children would reference that parent,
//! and follow it when its own key is restored. Tested in `tests/triggers/history.rs`.

use std::collections::HashMap;

use sea_orm::DbBackend;

use super::apply::row_ids;
use super::step::{Step, column_named};
use crate::capture::{Action, ForeignKey};

/// Moves each step that reverses a cascaded update directly behind the step of its cause, unless
/// that would reorder the steps of one row. `steps` must be sorted newest change first.
pub(super) fn undo_causes_first(steps: Vec<Step>, foreign_keys: &[ForeignKey]) -> Vec<Step> {
    // Only PostgreSQL has capture triggers.
    let backend = DbBackend::Postgres;
    // A position is the index of the step that started the cascade, and whether the step is one of
    // its effects.
    let mut positions = vec![(0, false); steps.len()];
    let mut older_position_of_row = HashMap::new();
    let mut causes = HashMap::new();
    for (index, step) in steps.iter().enumerate().rev() {
        let table = &step.entity.table;
        let keys = foreign_keys.iter().enumerate();
        let keys = keys.filter(|(_, key)| key.on_update == Action::Cascade);
        let keeps_row_order = |position: &(usize, bool)| {
            let mut older = row_ids(step).filter_map(|row| older_position_of_row.get(&row));
            older.all(|older| position <= older)
        };
        let position = keys
            .clone()
            .filter(|(_, key)| key.child.is(table, backend))
            .find_map(|(id, key)| causes.get(&(id, changed_values(step, &key.columns)?)))
            .map(|&cause| (cause, true))
            .filter(keeps_row_order)
            .unwrap_or((index, false));
        for (id, key) in keys.filter(|(_, key)| key.parent.is(table, backend)) {
            if let Some(values) = changed_values(step, &key.referenced) {
                causes.insert((id, values), position.0);
            }
        }
        older_position_of_row.extend(row_ids(step).map(|row| (row, position)));
        positions[index] = position;
    }
    let mut steps: Vec<_> = positions.into_iter().zip(steps).collect();
    steps.sort_by_key(|(position, _)| *position);
    steps.into_iter().map(|(_, step)| step).collect()
}

/// Returns the JSON of `columns` before and after the step, if the step updates any of them.
fn changed_values<'s>(step: &'s Step, columns: &[String]) -> Option<Vec<(&'s str, &'s str)>> {
    let values = columns.iter().map(|name| {
        let column = column_named(step.entity, name, DbBackend::Postgres)?;
        Some((step.from.json(column)?.get(), step.to.json(column)?.get()))
    });
    let values = values.collect::<Option<Vec<_>>>()?;
    values.iter().any(|(from, to)| from != to).then_some(values)
}
