//! Resolves `fields(...)`, `exclude(...)` and both forms of `ignore(...)` to the columns that
//! events contain, that updates compare, and that are ignored.

use darling::Result;
use darling::error::Accumulator;
use syn::Ident;

use super::columns::{Column, FieldKind, ModelField, stored_columns};
use crate::attributes::ColumnSelection;
use crate::diagnostics::{self, Report};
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
    match selection {
        ColumnSelection::Default => stored.collect(),
        ColumnSelection::Fields(entries) => {
            let mut selected = Vec::new();
            for column in resolve_entries(entries, fields, errors) {
                if !selected.contains(&column) {
                    selected.push(column);
                }
            }
            selected
        }
        ColumnSelection::Exclude(entries) => {
            let excluded = resolve_entries(entries, fields, errors);
            stored.filter(|column| !excluded.contains(column)).collect()
        }
    }
}

/// Returns the `captured` columns whose values events contain. A sensitive column is included only
/// if `fields(...)` lists it, which needs a `json_with` mask.
pub(super) fn selected_columns(selection: &ColumnSelection, captured: &[Column]) -> Vec<Column> {
    let is_listed = matches!(selection, ColumnSelection::Fields(_));
    captured
        .iter()
        .filter(|column| is_listed || !column.is_sensitive)
        .cloned()
        .collect()
}

/// Returns the columns that `entries`, the list of an `ignore(...)`, refer to. Reports an invalid
/// entry, a primary key column, and a column for which `conflict` returns a reason.
pub(super) fn ignored_columns(
    entries: &[Ident],
    fields: &[ModelField],
    conflict: impl Fn(&Column) -> Option<&'static str>,
    errors: &mut Accumulator,
) -> Vec<Column> {
    const IS_KEY: &str = "it is part of the primary key, and a changed key always produces an \
                          event; remove it from `ignore`";
    let mut ignored = Vec::new();
    for entry in entries {
        let columns = errors.handle(resolve_entry(entry, fields));
        for column in columns.into_iter().flatten() {
            let is_key = column.is_primary_key.then_some(IS_KEY);
            if let Some(reason) = is_key.or_else(|| conflict(&column)) {
                let message = format!("cannot ignore `{}`: {reason}", column.field_name);
                errors.report(entry.span(), message);
            }
            ignored.push(column);
        }
    }
    ignored
}

/// Returns the columns that `entries` refer to. An invalid entry is reported and skipped.
pub(super) fn resolve_entries(
    entries: &[Ident],
    fields: &[ModelField],
    errors: &mut Accumulator,
) -> Vec<Column> {
    let resolve = |entry| errors.handle(resolve_entry(entry, fields));
    entries.iter().filter_map(resolve).flatten().collect()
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
    let column = |variant: &Ident| {
        stored_columns(fields)
            .find(|it| it.variant == *variant)
            .cloned()
    };
    variants.iter().map(column).collect()
}

#[cfg(test)]
mod tests {
    use darling::Error;
    use proc_macro2::TokenStream;
    use quote::quote;
    use syn::{DeriveInput, FieldsNamed, parse_quote};

    /// Returns the errors for an entity with these capture options and these attributes on `views`.
    fn errors(options: &TokenStream, on_views: &TokenStream) -> Vec<String> {
        let fields: FieldsNamed = parse_quote!({
            #[sea_orm(primary_key)]
            id: i32,
            shop_id: i32,
            #on_views
            views: i32,
        });
        let input: DeriveInput = parse_quote! {
            #[hare(capture(app = "catalog", name = "Product", #options))]
            struct Model #fields
        };
        let mut errors = Error::accumulator();
        crate::capture::check_entity(&input, &fields, &mut errors);
        let errors = errors.into_inner();
        errors.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn ignore_combines_with_other_options() {
        for other in [
            quote!(skip_unchanged),
            quote!(skip_unchanged(ignore(shop_id))),
            quote!(exclude(views)),
            quote!(fields(views)),
            quote!(operations(insert, delete)),
            quote!(profile = Catalog),
            quote!(sink = Index),
            quote!(ordering_key = "Shop:{shop_id}"),
        ] {
            let found = errors(&quote!(ignore(views), #other), &quote!(#[hare(sensitive)]));
            assert!(found.is_empty(), "{other}: {found:?}");
        }
    }

    #[test]
    fn misuse_of_ignore_names_the_fix() {
        let none = TokenStream::new;
        for (options, on_views, expected) in [
            (quote!(ignore), none(), "`ignore(views, updated_at)`"),
            (quote!(ignore()), none(), "or use `skip_unchanged`"),
            (quote!(ignore(view)), none(), "did you mean `views`?"),
            (quote!(ignored(views)), none(), "did you mean `ignore`?"),
            (quote!(ignore(id)), none(), "remove it from `ignore`"),
            (
                quote!(ignore(shop_id), ordering_key = "Shop:{shop_id}"),
                none(),
                "part of the ordering key",
            ),
            (
                quote!(ignore(views), skip_unchanged(ignore(views))),
                none(),
                "list it only once",
            ),
            (none(), quote!(#[hare(ignore)]), "capture(ignore(views))"),
            // The list of all options is not truncated.
            (quote!(volatile(views)), none(), "`unordered`"),
        ] {
            let found = errors(&options, &on_views);
            assert!(
                found.len() == 1 && found[0].contains(expected),
                "{options}: {found:?}"
            );
        }
    }
}
