//! Tracks the rows that a walk over foreign keys has already reached.

use std::any::TypeId;
use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use super::uncaptured_rows::UncapturedRow;
use crate::capture::data::{Key, Operation, Row, TableName};
use crate::capture::engine::find::keys::non_unique_key;
use crate::capture::schema::foreign_keys::{AssignedColumn, ParentChange};
use crate::error::Error;

/// The rows that a walk has reached, each with the columns that foreign keys assign in it.
///
/// Several foreign keys can lead to the same row, and each can assign different columns.
#[derive(Default)]
pub(super) struct VisitedRows {
    captured: HashMap<VisitKey, VisitedRow>,
    uncaptured: HashMap<(TableName, ParentChange), HashSet<UncapturedRow>>,
    /// The number of [excluded](Self::exclude) rows that the walk has reached.
    pub(super) excluded_and_reached: u64,
}

struct VisitedRow {
    /// The result of [`hash_of`], which distinguishes two rows whose declared keys are equal.
    /// `None` if the statement itself writes several rows with this key.
    hash: Option<u64>,
    assigned: Vec<AssignedColumn>,
    /// False for an excluded row until the walk reaches it.
    is_reached: bool,
}

/// The result of [`VisitedRows::visit`].
pub(super) enum Visit {
    /// The row had not been reached with this operation.
    First,
    /// The row had been reached, but this change assigns additional columns.
    AssignsMoreColumns,
    /// The row had been reached, and this change adds nothing.
    Duplicate,
}

impl VisitedRows {
    /// Records a row to which the statement applies `operation` directly.
    pub(super) fn exclude(&mut self, row: &Row, foreign_keys: &[String], operation: Operation) {
        self.captured
            .entry(visit_key(row, operation))
            .and_modify(|visited| visited.hash = None)
            .or_insert_with(|| VisitedRow {
                hash: Some(hash_of(row, foreign_keys)),
                assigned: Vec::new(),
                is_reached: false,
            });
    }

    /// Records that a foreign key applies `change` to `rows` of the uncaptured `table`, and removes
    /// those for which that was known.
    pub(super) fn retain_unvisited(
        &mut self,
        table: &TableName,
        change: &ParentChange,
        rows: &mut Vec<UncapturedRow>,
    ) {
        let visited = self
            .uncaptured
            .entry((table.clone(), change.clone()))
            .or_default();
        rows.retain(|row| visited.insert(row.clone()));
    }

    /// Records that a foreign key applies `change` to `row`. A column that is assigned more than
    /// once keeps its first value. `foreign_keys` are the columns of the table's cascading keys.
    ///
    /// # Errors
    /// Fails if a different row with the same key was reached before.
    pub(super) fn visit(
        &mut self,
        row: &Row,
        foreign_keys: &[String],
        change: &ParentChange,
    ) -> Result<Visit, Error> {
        let hash = hash_of(row, foreign_keys);
        let recorded = match self.captured.entry(visit_key(row, change.operation())) {
            Entry::Vacant(entry) => {
                let assigned = change.assigned().to_vec();
                entry.insert(VisitedRow {
                    hash: Some(hash),
                    assigned,
                    is_reached: true,
                });
                return Ok(Visit::First);
            }
            Entry::Occupied(entry) if entry.get().hash.is_some_and(|known| known != hash) => {
                return Err(non_unique_key(row.entity));
            }
            Entry::Occupied(entry) => entry.into_mut(),
        };
        self.excluded_and_reached += u64::from(!recorded.is_reached);
        recorded.is_reached = true;
        let recorded = &mut recorded.assigned;
        let mut visit = Visit::Duplicate;
        for (column, value) in change.assigned() {
            if recorded.iter().all(|(name, _)| name != column) {
                recorded.push((column.clone(), value.clone()));
                visit = Visit::AssignsMoreColumns;
            }
        }
        Ok(visit)
    }

    /// Returns the columns that foreign keys assign in `row`, or an empty slice if none does.
    pub(super) fn assigned_columns(&self, row: &Row) -> &[AssignedColumn] {
        self.captured
            .get(&visit_key(row, Operation::Update))
            .map(|visited| visited.assigned.as_slice())
            .unwrap_or_default()
    }
}

/// Hashes the stored forms of the key of `row`, and its values in the columns `foreign_keys` as far
/// as the model has them. Rows that are equal in all of those are in one batch, which has its own
/// check for duplicate keys.
fn hash_of(row: &Row, foreign_keys: &[String]) -> u64 {
    let mut hasher = DefaultHasher::new();
    row.key().stored_forms().hash(&mut hasher);
    for column in row.entity.model_columns() {
        if foreign_keys
            .iter()
            .any(|name| name.eq_ignore_ascii_case(column.name))
        {
            row.get(column).hash(&mut hasher);
        }
    }
    hasher.finish()
}

/// Identifies a row and the operation on it. One foreign key can update a row that another deletes,
/// so the two operations are tracked separately.
type VisitKey = (TypeId, Operation, Key);

fn visit_key(row: &Row, operation: Operation) -> VisitKey {
    (row.entity.id, operation, row.key())
}
