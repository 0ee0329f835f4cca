//! Resolves `conflict(...)`, which lists the columns of the unique index on idempotency keys.

use darling::Result;
use darling::error::Accumulator;
use proc_macro2::Span;
use syn::Ident;

use super::arguments::ConflictArgument;
use super::columns::{
    ExtraField, ExtraFieldKind, idempotency_index_attribute, standard_column_names,
};
use crate::diagnostics::{self, Report};
use crate::occurrences::Occurrences;
use crate::syntax::ident_name;

const IDEMPOTENCY_KEY: &str = "idempotency_key";

/// Returns the `Column` variants of the unique index, and marks the index's extra fields with
/// SeaORM's `unique_key` attribute.
///
/// Without a `conflict` argument, the index covers only `idempotency_key`. An empty `conflict()`
/// yields no variants. Reports invalid and duplicate entries, and a non-empty list that omits
/// `idempotency_key`.
pub(super) fn resolve_columns(
    conflict: Option<&ConflictArgument>,
    extra_fields: &mut [ExtraField],
    errors: &mut Accumulator,
) -> Vec<Ident> {
    let key_variant = |span| Ident::new("IdempotencyKey", span);
    let Some(conflict) = conflict else {
        return vec![key_variant(Span::call_site())];
    };
    let mut seen = Occurrences::default();
    let mut variants = Vec::new();
    for entry in &conflict.columns {
        let name = ident_name(entry);
        seen.add(&name, entry.span());
        if name == IDEMPOTENCY_KEY {
            variants.push(key_variant(entry.span()));
        } else if let Some(variant) = errors.handle(add_to_index(entry, extra_fields)) {
            variants.push(variant);
        }
    }
    seen.report_duplicates(errors);
    let is_key = |entry| ident_name(entry) == IDEMPOTENCY_KEY;
    if !conflict.columns.is_empty() && !conflict.columns.iter().any(is_key) {
        errors.report(
            conflict.span,
            format!(
                "`conflict` must include `{IDEMPOTENCY_KEY}`; use `conflict()` for an outbox \
                 without idempotency keys"
            ),
        );
    }
    variants
}

/// Marks the extra field named `entry` as part of the unique index, and returns its `Column`
/// variant with the span of `entry`. Fails if there is no such field, if the field is not a column,
/// or if the column is nullable.
fn add_to_index(entry: &Ident, extra_fields: &mut [ExtraField]) -> Result<Ident> {
    let name = ident_name(entry);
    let reject = |message: String| Err(diagnostics::error(entry.span(), message));
    let Some(extra) = extra_fields.iter_mut().find(|extra| extra.name == name) else {
        return reject(not_an_extra_field_message(&name, extra_fields));
    };
    match &extra.kind {
        ExtraFieldKind::Column {
            is_nullable: true, ..
        } => reject(format!(
            "nullable column `{name}` cannot be used in `conflict`: NULLs are distinct in a unique \
             index, so duplicate idempotency keys would be accepted"
        )),
        ExtraFieldKind::Column { variant, .. } => {
            // SeaORM keeps a field's last `unique_key`. Insert the generated attribute first, so
            // that a `unique_key` that the user wrote takes precedence.
            let attribute = idempotency_index_attribute();
            extra.field.attrs.insert(0, syn::parse_quote!(#attribute));
            Ok(Ident::new(&variant.to_string(), entry.span()))
        }
        ExtraFieldKind::Ignored => reject(format!(
            "`{name}` is not a column: it is marked `#[sea_orm(ignore)]`"
        )),
        ExtraFieldKind::Relation => reject(format!(
            "`{name}` is a relation; list its foreign key columns instead"
        )),
    }
}

/// Returns the error message for an entry that names a standard column or no field at all.
fn not_an_extra_field_message(name: &str, extra_fields: &[ExtraField]) -> String {
    if standard_column_names().iter().any(|column| column == name) {
        return format!(
            "`{name}` cannot be used in `conflict`; expected `{IDEMPOTENCY_KEY}` or an extra column"
        );
    }
    let known = extra_fields
        .iter()
        .filter(|extra| matches!(extra.kind, ExtraFieldKind::Column { .. }))
        .map(|extra| extra.name.as_str())
        .chain([IDEMPOTENCY_KEY])
        .collect::<Vec<_>>();
    diagnostics::unknown_name_message(name, "column", &known)
}
