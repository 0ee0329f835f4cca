//! Extracts from parent rows the values that their children's foreign keys reference.

use std::collections::HashMap;

use itertools::Itertools;
use sea_orm::DbBackend;
use sea_orm::sea_query::Expr;

use crate::capture::data::{AnyEntity, Column, Key, Row, same_name};
use crate::capture::schema::foreign_keys::{ForeignKeys, ParentChange};

/// Maps each list of referenced columns to the tuples of values that the parent rows have in them.
///
/// For example, `["id"]` maps to `[[7], [8]]` for two rows with the ids 7 and 8.
pub(super) type ReferencedValues = HashMap<Vec<String>, Vec<Vec<Expr>>>;

/// Locked rows of one entity, as far as they are needed to find their children.
///
/// The values are copied, so that they can be held across an `await`. A borrowed row cannot,
/// because a model does not have to be `Sync`.
pub(super) enum Parents {
    Values(ReferencedValues),
    /// The rows lack a referenced column or its stored form, which must be read by these keys.
    Keys(Vec<Key>),
}

impl Parents {
    /// Copies from `rows` of `entity` what the foreign keys need that `change` triggers.
    pub(super) fn of<'m>(
        entity: &AnyEntity,
        rows: impl Iterator<Item = &'m Row> + Clone,
        keys: &ForeignKeys,
        change: &ParentChange,
    ) -> Self {
        let mut values = ReferencedValues::new();
        let followed = keys.leading_to_events(&entity.table, change).into_iter();
        for names in followed.map(|(key, _)| &key.referenced).unique() {
            let column = |name: &String| exact_column(entity, name, keys.backend);
            let Some(columns) = names.iter().map(column).collect::<Option<Vec<_>>>() else {
                return Self::Keys(rows.map(Row::key).collect());
            };
            // No child references a tuple with a NULL.
            let tuple = |row: &Row| columns.iter().map(|column| row.operand(column)).collect();
            values.insert(names.clone(), rows.clone().filter_map(tuple).collect());
        }
        Self::Values(values)
    }
}

/// Returns the entity's column called `name`, if its [operand](Row::operand) is exact.
fn exact_column<'e>(entity: &'e AnyEntity, name: &str, backend: DbBackend) -> Option<&'e Column> {
    let mut columns = entity.model_columns();
    let column = columns.find(|column| same_name(column.name, name, backend))?;
    (column.is_key || !column.needs_selected_form(backend)).then_some(column)
}
