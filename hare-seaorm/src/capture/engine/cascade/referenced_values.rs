//! Extracts from parent rows the values that their children's foreign keys reference.

use std::collections::HashMap;

use itertools::Itertools;
use sea_orm::DbBackend;
use sea_orm::sea_query::Expr;

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::column::Column;
use crate::capture::data::row::Row;
use crate::capture::data::table_name::same_name;
use crate::capture::schema::foreign_keys::ForeignKeys;
use crate::error::Error;

/// Maps each list of referenced columns to the tuples of values that the parent rows have in them.
///
/// For example, `["id"]` maps to `[[7], [8]]` for two rows with the ids 7 and 8.
pub(super) type ReferencedValues = HashMap<Vec<String>, Vec<Vec<Expr>>>;

/// Returns the values in `rows` that the foreign keys in `keys` reference. All rows must belong to
/// one entity.
///
/// The values are copied, so that they can be held across an `await`. A borrowed row cannot,
/// because a model does not have to be `Sync`.
///
/// # Errors
/// Returns [`Error::Unsupported`] if the entity lacks a column that a foreign key references.
pub(super) fn referenced_values<'m>(
    rows: impl Iterator<Item = &'m Row> + Clone,
    keys: &ForeignKeys,
) -> Result<ReferencedValues, Error> {
    let mut values = ReferencedValues::new();
    let Some(entity) = rows.clone().next().map(|row| row.entity) else {
        return Ok(values);
    };
    let column_lists = keys.referencing(&entity.table).map(|key| &key.referenced);
    for names in column_lists.unique() {
        let columns = names
            .iter()
            .map(|name| find_column(entity, name, keys.backend))
            .collect::<Result<Vec<_>, _>>()?;
        let tuples = rows.clone().filter_map(|row| tuple_of(row, &columns));
        values.insert(names.clone(), tuples.collect());
    }
    Ok(values)
}

/// Returns the entity's column called `name`, or an error if the entity does not have it.
fn find_column<'e>(
    entity: &'e AnyEntity,
    name: &str,
    backend: DbBackend,
) -> Result<&'e Column, Error> {
    entity
        .columns
        .iter()
        .find(|column| same_name(column.name, name, backend))
        .ok_or_else(|| missing_column_error(entity, name))
}

/// Returns the values of `columns` in `row`, or `None` if one of them is null.
fn tuple_of(row: &Row, columns: &[&Column]) -> Option<Vec<Expr>> {
    let value_of = |column: &&Column| {
        let stored = row.stored_value(column);
        (stored != stored.as_null()).then(|| column.value_expr(stored))
    };
    columns.iter().map(value_of).collect()
}

fn missing_column_error(entity: &AnyEntity, column: &str) -> Error {
    Error::unsupported(
        format!(
            "a write to `{}`, whose column `{column}` is referenced by a foreign key,",
            entity.label
        ),
        "the entity does not have that column, so the referencing rows cannot be found; add the \
         column to the model",
    )
}
