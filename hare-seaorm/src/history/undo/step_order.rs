//! Sorts the steps of an undo by the dependencies that their recorded values reveal. A *step* is
//! the write that reverses one change.
//!
//! Sorting is only an optimisation that avoids retries. It can miss a dependency, such as a
//! reference that matches its parent only under a collation. The step then fails, and `apply.rs`
//! retries it.

use std::collections::HashMap;

use itertools::Itertools;
use sea_orm::DbBackend;

use super::step::{Step, column_named};
use crate::capture::{ForeignKey, Operation};
use crate::history::change::recorded::RecordedRow;

/// Sorts steps so that a parent is inserted before its children. An update that overwrites a value
/// comes before an update that writes the same value to that column, in case the column is unique.
///
/// Steps that are in a cycle or depend on one come last. Each step must be of a different row.
pub(super) fn sort_steps(
    steps: Vec<Step>,
    foreign_keys: &[ForeignKey],
    backend: DbBackend,
) -> Vec<Step> {
    let resources = |step| StepResources::of(step, foreign_keys, backend);
    let depths = dependency_depths(&Vec::from_iter(steps.iter().map(resources)));
    let mut steps: Vec<_> = depths.into_iter().zip(steps).collect();
    // The sort is stable, so similar steps of equal depth stay adjacent and can share a statement.
    steps.sort_by_key(|(depth, _)| *depth);
    steps.into_iter().map(|(_, step)| step).collect()
}

/// Returns, for each step, the length of the longest chain of steps that must run before it. A step
/// that is in a cycle or depends on one gets `usize::MAX`.
fn dependency_depths(steps: &[StepResources]) -> Vec<usize> {
    let mut providers: HashMap<&Resource, usize> = HashMap::new();
    for (index, step) in steps.iter().enumerate() {
        providers.extend(step.provides.iter().map(|resource| (resource, index)));
    }
    let mut dependents = vec![Vec::new(); steps.len()];
    let mut unmet_needs = vec![0_usize; steps.len()];
    for (index, step) in steps.iter().enumerate() {
        for &provider in step.needs.iter().filter_map(|need| providers.get(need)) {
            if provider != index {
                dependents[provider].push(index);
                unmet_needs[index] += 1;
            }
        }
    }
    // Kahn's algorithm, one depth at a time.
    let mut depths = vec![usize::MAX; steps.len()];
    let mut ready = Vec::from_iter(unmet_needs.iter().positions(|&count| count == 0));
    let mut depth = 0;
    while !ready.is_empty() {
        for index in std::mem::take(&mut ready) {
            depths[index] = depth;
            for &dependent in &dependents[index] {
                unmet_needs[dependent] -= 1;
                if unmet_needs[dependent] == 0 {
                    ready.push(dependent);
                }
            }
        }
        depth += 1;
    }
    depths
}

/// Something that one step provides and another step needs.
#[derive(PartialEq, Eq, Hash)]
enum Resource {
    /// A row that children can reference. An insert provides it.
    ParentRow {
        foreign_key_index: usize,
        /// The JSON of the referenced columns.
        values: Vec<String>,
    },
    /// A value in a column that may be unique. An update frees the value by overwriting it, so that
    /// another row can take it.
    FreeValue {
        table: &'static str,
        column: &'static str,
        json: String,
    },
}

/// What a step needs from other steps, and what it provides to them.
#[derive(Default)]
struct StepResources {
    needs: Vec<Resource>,
    provides: Vec<Resource>,
}

impl StepResources {
    /// Derives a step's resources from its recorded values. `NULL` is ignored, because it
    /// references no row and normally does not violate a unique constraint.
    fn of(step: &Step, foreign_keys: &[ForeignKey], backend: DbBackend) -> Self {
        let entity = step.entity;
        let non_null_json = |row: &RecordedRow, name: &str| {
            let json = row.json(column_named(entity, name, backend)?)?.get();
            (json != "null").then(|| json.to_owned())
        };
        let mut resources = Self::default();
        match step.operation {
            Operation::Insert => {
                for (foreign_key_index, key) in foreign_keys.iter().enumerate() {
                    let parent_row = |names: &[String]| {
                        let values = names.iter().map(|name| non_null_json(&step.to, name));
                        Some(Resource::ParentRow {
                            foreign_key_index,
                            values: values.collect::<Option<_>>()?,
                        })
                    };
                    if key.child.is(&entity.table, backend) {
                        resources.needs.extend(parent_row(&key.columns));
                    }
                    if key.parent.is(&entity.table, backend) {
                        resources.provides.extend(parent_row(&key.referenced));
                    }
                }
            }
            Operation::Update => {
                for column in step.columns() {
                    let free_value = |row: &RecordedRow| {
                        Some(Resource::FreeValue {
                            table: &entity.table.table,
                            column,
                            json: non_null_json(row, column)?,
                        })
                    };
                    resources.needs.extend(free_value(&step.to));
                    resources.provides.extend(free_value(&step.from));
                }
            }
            Operation::Delete => {}
        }
        resources
    }
}
