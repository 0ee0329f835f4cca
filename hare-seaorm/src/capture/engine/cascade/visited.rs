//! Tracks the rows that a walk over foreign keys has already reached.

use std::any::TypeId;
use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};

use super::uncaptured_rows::UncapturedRow;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::key::Key;
use crate::capture::data::operation::Operation;
use crate::capture::data::row::Row;
use crate::capture::data::table_name::TableName;
use crate::capture::schema::foreign_keys::{AssignedColumn, ParentChange};

/// The rows that a walk has reached, each with the columns that foreign keys assign in it.
///
/// Several foreign keys can lead to the same row, and each can assign different columns.
#[derive(Default)]
pub(super) struct VisitedRows {
    captured: HashMap<VisitKey, Vec<AssignedColumn>>,
    uncaptured: HashMap<(TableName, ParentChange), HashSet<UncapturedRow>>,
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
    /// Records the rows to which the statement applies `operation` directly.
    pub(super) fn exclude(&mut self, entity: &AnyEntity, operation: Operation, keys: Vec<Key>) {
        for primary_key in keys {
            let key = VisitKey {
                entity: entity.id,
                operation,
                primary_key,
            };
            self.captured.insert(key, Vec::new());
        }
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
    /// once keeps its first value.
    pub(super) fn visit(&mut self, row: &Row, change: &ParentChange) -> Visit {
        let recorded = match self.captured.entry(VisitKey::new(row, change.operation())) {
            Entry::Vacant(entry) => {
                entry.insert(change.assigned().to_vec());
                return Visit::First;
            }
            Entry::Occupied(entry) => entry.into_mut(),
        };
        let mut visit = Visit::Duplicate;
        for (column, value) in change.assigned() {
            if recorded.iter().all(|(name, _)| name != column) {
                recorded.push((column.clone(), value.clone()));
                visit = Visit::AssignsMoreColumns;
            }
        }
        visit
    }

    /// Returns the columns that foreign keys assign in `row`, or an empty slice if none does.
    pub(super) fn assigned_columns(&self, row: &Row) -> &[AssignedColumn] {
        self.captured
            .get(&VisitKey::new(row, Operation::Update))
            .map(Vec::as_slice)
            .unwrap_or_default()
    }
}

/// Identifies a row and the operation on it. One foreign key can update a row that another deletes,
/// so the two operations are tracked separately.
#[derive(PartialEq, Eq, Hash)]
struct VisitKey {
    entity: TypeId,
    operation: Operation,
    primary_key: Key,
}

impl VisitKey {
    fn new(row: &Row, operation: Operation) -> Self {
        Self {
            entity: row.entity.id,
            operation,
            primary_key: row.key(),
        }
    }
}
