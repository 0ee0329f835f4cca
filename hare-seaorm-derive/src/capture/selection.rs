//! Resolves `fields(...)`, `exclude(...)` and `ignore(...)` to the columns that events contain and
//! that `skip_unchanged` compares.

use darling::Result;
use darling::error::Accumulator;
use syn::Ident;

use super::columns::{Column, FieldKind, ModelField, stored_columns};
use crate::attributes::ColumnSelection;
use crate::diagnostics;
use crate::syntax::ident_name;

/// Returns the *captured* columns, without duplicates: those that `selection` does not leave out.
/// They include sensitive columns.
///
/// The columns are in declaration order, unless `fields(...)` lists them in another order. An
/// invalid entry is reported and skipped.
pub(super) fn captured_columns(
    selection: &ColumnSelection,
    fields: &[ModelField],
    errors: &mut Accumulator,
) -> Vec<Column> {
    let stored = stored_columns(fields).cloned();
    let resolve = |entry: &Ident| {
        errors
            .handle(resolve_entry(entry, fields))
            .unwrap_or_default()
    };
    match selection {
        ColumnSelection::Default => stored.collect(),
        ColumnSelection::Fields(entries) => {
            let mut selected = Vec::new();
            for column in entries.iter().flat_map(resolve) {
                if !selected.contains(&column) {
                    selected.push(column);
                }
            }
            selected
        }
        ColumnSelection::Exclude(entries) => {
            let excluded: Vec<_> = entries.iter().flat_map(resolve).collect();
            stored.filter(|column| !excluded.contains(column)).collect()
        }
    }
}

/// Returns the `captured` columns whose values events contain. A sensitive column is included only
/// if `fields(...)` lists it.
pub(super) fn selected_columns(selection: &ColumnSelection, captured: &[Column]) -> Vec<Column> {
    let is_listed = matches!(selection, ColumnSelection::Fields(_));
    captured
        .iter()
        .filter(|column| is_listed || !column.is_sensitive)
        .cloned()
        .collect()
}

/// Returns the columns that `skip_unchanged` compares: the `candidates` that are not in `ignored`,
/// the entries of `ignore(...)`. An invalid entry is reported and skipped.
pub(super) fn compared_columns<'a>(
    candidates: impl Iterator<Item = &'a Column>,
    ignored: &[Ident],
    fields: &[ModelField],
    errors: &mut Accumulator,
) -> Vec<Column> {
    let mut compared: Vec<Column> = candidates.cloned().collect();
    for entry in ignored {
        let columns = errors
            .handle(resolve_entry(entry, fields))
            .unwrap_or_default();
        if let Some(key) = columns.iter().find(|column| column.is_primary_key) {
            let message = format!(
                "cannot ignore `{}`: it is part of the primary key, and a changed key always \
                 produces an event",
                key.field_name
            );
            errors.push(diagnostics::error(entry.span(), message));
        }
        compared.retain(|column| !columns.contains(column));
    }
    compared
}

/// Returns the columns that an entry of `fields(...)`, `exclude(...)` or `ignore(...)` refers to.
///
/// The entry must name a column, or a `belongs_to` relation, which stands for its foreign key
/// columns.
pub(super) fn resolve_entry(entry: &Ident, fields: &[ModelField]) -> Result<Vec<Column>> {
    let name = ident_name(entry);
    let reject = |message: String| Err(diagnostics::error(entry.span(), message));
    let Some(field) = fields.iter().find(|field| field.name == name) else {
        let known = fields
            .iter()
            .filter(|field| matches!(field.kind, FieldKind::Stored(_) | FieldKind::BelongsTo(_)))
            .map(|field| field.name.as_str())
            .collect::<Vec<_>>();
        return reject(diagnostics::unknown_name_message(&name, "field", &known));
    };
    match &field.kind {
        FieldKind::Stored(column) => Ok(vec![(**column).clone()]),
        FieldKind::BelongsTo(variants) => match columns_by_variant(variants, fields) {
            Some(columns) => Ok(columns),
            None => reject(format!(
                "the `from` columns of relation `{name}` are not fields of this entity"
            )),
        },
        FieldKind::Undeclared => reject(format!(
            "relation `{name}` has no `from` attribute; list its foreign key columns instead"
        )),
        FieldKind::Reverse => reject(format!(
            "`{name}` is a reverse relation and has no column in this table"
        )),
        FieldKind::Ignored => reject(format!(
            "`{name}` is not a column: it is marked `#[sea_orm(ignore)]`"
        )),
    }
}

/// Returns the column of each `Column` variant, or `None` if any variant matches no column.
fn columns_by_variant(variants: &[Ident], fields: &[ModelField]) -> Option<Vec<Column>> {
    variants
        .iter()
        .map(|variant| {
            stored_columns(fields)
                .find(|column| column.variant == *variant)
                .cloned()
        })
        .collect()
}
