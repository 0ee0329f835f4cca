//! Checks the column placeholders of `ordering_key`. The library checks field types and a profile's
//! `SENSITIVE` at run time, because a macro cannot see them.

use darling::error::Accumulator;

use super::columns::{Column, FieldKind, ModelField, stored_columns};
use crate::attributes::{OrderingKeySource, StructAttributes};
use crate::diagnostics;
use crate::template::{Piece, TemplateKind, invalid_placeholder_message};

/// Returns the columns that `ordering_key` names. Reports and skips each invalid placeholder.
pub(super) fn columns(
    attributes: &StructAttributes,
    fields: &[ModelField],
    errors: &mut Accumulator,
) -> Vec<Column> {
    let mut columns = Vec::new();
    if let Some(OrderingKeySource::Template(template, span)) = &attributes.ordering_key {
        for piece in template {
            if let Piece::Column(name) = piece {
                let column =
                    resolve(name, fields).map_err(|problem| diagnostics::error(*span, problem));
                columns.extend(errors.handle(column));
            }
        }
    }
    columns
}

/// Returns the column of the placeholder `{name}`, or an error message.
fn resolve(name: &str, fields: &[ModelField]) -> Result<Column, String> {
    let Some(field) = fields.iter().find(|field| field.name == name) else {
        let known: Vec<&str> = stored_columns(fields)
            .filter(|column| !column.is_sensitive)
            .map(|column| column.field_name.as_str())
            .collect();
        let message = invalid_placeholder_message(name, TemplateKind::OrderingKey, &known);
        return Err(message);
    };
    let reason = match &field.kind {
        FieldKind::Stored(column) if column.is_sensitive => {
            "it is marked `sensitive`, and every event includes the key; use another column"
        }
        FieldKind::Stored(column) => return Ok((**column).clone()),
        FieldKind::Ignored => "it is marked `#[sea_orm(ignore)]`; use a column",
        FieldKind::BelongsTo(_) | FieldKind::Undeclared | FieldKind::Reverse => {
            "it is a relation; use a column of this table, such as a foreign key"
        }
    };
    Err(format!(
        "cannot use `{{{name}}}` in an ordering key: {reason}"
    ))
}
