//! Keeps a stored row between the hooks of a generic delete, if its model is not exact.
//!
//! SeaORM passes only the model from the before-hook to the after-hook, and a model rounds the
//! numbers of a JSON column. The after-hook cannot read the deleted row again.
//!
//! Tested in `tests/databases/json_digits.rs`.

use std::collections::VecDeque;

use parking_lot::Mutex;

use crate::capture::data::row::{Row, json_columns};
use crate::connection::attribution::Origin;

/// The capacity of [`ROWS`]. A failed or cancelled delete leaves its row behind, so the oldest row
/// is evicted when the queue is full.
const MAX_ROWS: usize = 1_024;

/// The kept rows and the tasks that are deleting them, oldest first.
static ROWS: Mutex<VecDeque<(Origin, Row)>> = Mutex::new(VecDeque::new());

/// Keeps a copy of `stored` for [`take_stored_row`] if its model has lost digits.
pub(super) fn keep_stored_row(stored: &Row) {
    // An earlier attempt may have left an outdated copy.
    take_stored_row(stored);
    if !stored.model_has_other_digits() {
        return;
    }
    let parts = stored.parts();
    let copy = Row::new(
        stored.entity,
        parts.model.clone_box(),
        parts.documents.to_vec(),
    );
    let mut rows = ROWS.lock();
    if rows.len() >= MAX_ROWS {
        rows.pop_front();
    }
    rows.push_back((Origin::current(), copy));
}

/// Removes and returns the row that the current task has kept for the model of `row`.
pub(super) fn take_stored_row(row: &Row) -> Option<Row> {
    let entity = row.entity;
    json_columns(entity).next()?;
    let origin = Origin::current();
    let mut rows = ROWS.lock();
    let index = rows.iter().position(|(kept_by, kept)| {
        *kept_by == origin
            && std::ptr::eq(kept.entity, entity)
            && entity
                .model_columns()
                .all(|column| kept.get(column) == row.get(column))
    })?;
    rows.remove(index).map(|(_, kept)| kept)
}
