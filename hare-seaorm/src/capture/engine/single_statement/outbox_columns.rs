//! SQL that copies values from the written row to the custom columns of its outbox. This module is
//! the counterpart of `capture/event/outbox_columns.rs`.

use sea_orm::sea_query::{ArrayType, Expr, PostgresQueryBuilder};

use super::returned::{ReturnedColumns, RowVersion};
use super::target::Target;
use crate::capture::data::AnyEntity;
use crate::capture::sql::{expr_text, quoted};

/// Returns the quoted names of the entity's `outbox_columns`, each preceded by a comma.
pub(super) fn names(entity: &AnyEntity) -> String {
    let columns = entity.outbox_columns();
    join(columns.map(|(target, _)| quoted(target.name)))
}

/// Returns aliases for the [`values`], each preceded by a comma. Unlike the [`names`], they cannot
/// collide with the other columns of a CTE.
pub(super) fn aliases(entity: &AnyEntity) -> String {
    let count = entity.outbox_columns().count();
    join((0..count).map(|index| format!("\"copied_{index}\"")))
}

/// Returns SQL for the value of each column in [`names`], each preceded by a comma.
///
/// Returns `None` if a value can only be converted in Rust.
pub(super) fn values(
    entity: &AnyEntity,
    outbox: &Target,
    returned: &ReturnedColumns<'_>,
) -> Option<String> {
    let mut values = Vec::new();
    for (target, source) in entity.outbox_columns() {
        let kind = source.kind.as_ref()?;
        let value = match kind.element {
            // The multi-statement strategy stores the document as the model has parsed it.
            ArrayType::Json => return None,
            // This yields the text that the model reads, with the padding of a `char(n)`.
            ArrayType::String | ArrayType::Char if !kind.is_list => {
                returned.json(RowVersion::Written, source)?
            }
            _ => returned.value(RowVersion::Written, source)?,
        };
        if let Some(column_type) = outbox.column_types.get(target.name) {
            values.push(format!("CAST({value} AS {column_type})"));
            continue;
        }
        let saved = (target.save_as)(Expr::cust(value));
        values.push(expr_text(saved, PostgresQueryBuilder));
    }
    Some(join(values.into_iter()))
}

/// Concatenates `items`, with a comma before each.
fn join(items: impl Iterator<Item = String>) -> String {
    items.fold(String::new(), |list, item| list + ", " + item.as_str())
}
