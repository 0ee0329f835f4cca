//! Validates the former names in `renamed_from` and `removed_fields`, and adds those that
//! SeaORM's own `renamed_from` implies.

use darling::error::Accumulator;
use heck::ToSnakeCase;
use syn::LitStr;

use super::columns::Column;
use crate::attributes::StructAttributes;
use crate::diagnostics::Report;
use crate::occurrences::Occurrences;

/// Checks the entity's former names (`Loan`) and labels (`library.Loan`) in `renamed_from(...)`.
/// Reports each entry that is repeated, malformed or equal to the current name or label.
///
/// Entries are compared with the current name only if the `name` option is set, because a derive
/// cannot see the default, which is the module's name. They are compared with the current label
/// only if the `app` option is set too.
pub(super) fn check_labels(attributes: &StructAttributes, errors: &mut Accumulator) {
    let mut seen = Occurrences::default();
    for literal in &attributes.renamed_from {
        let former = literal.value();
        seen.add(&former, literal.span());
        let is_current = attributes.name.as_ref().is_some_and(|name| {
            let label = attributes.app.as_ref().map(|app| format!("{app}.{name}"));
            former == *name || label.as_ref() == Some(&former)
        });
        let problem = if is_current {
            "is the entity's current name; list only its former names"
        } else if former.starts_with('.') || former.ends_with('.') {
            "is neither a name nor a label; write `\"OldName\"` or `\"old_app.OldName\"`"
        } else {
            continue;
        };
        errors.report(literal.span(), format!("`{former}` {problem}"));
    }
    seen.report_duplicates(errors);
}

/// Checks that every field name in an old event has only one meaning.
///
/// Reports each renamed or removed field name that is listed twice or belongs to a current column.
pub(super) fn check_fields(
    attributes: &StructAttributes,
    stored: &[Column],
    errors: &mut Accumulator,
) {
    let renamed = stored
        .iter()
        .flat_map(|column| &column.renamed_from)
        .map(|literal| ("renamed_from", literal));
    let removed = attributes
        .removed_fields
        .iter()
        .map(|literal| ("removed_fields", literal));
    let mut seen = Occurrences::default();
    for (key, literal) in renamed.chain(removed) {
        let former = literal.value();
        seen.add(&former, literal.span());
        if stored.iter().any(|column| column.field_name == former) {
            let message =
                format!("`{key}` cannot list `{former}`, which is a current field of this entity");
            errors.report(literal.span(), message);
        }
    }
    seen.report_duplicates(errors);
}

/// Adds the former field name that each `#[sea_orm(renamed_from = "...")]` implies, and returns the
/// added names.
///
/// SeaORM's attribute names a database column, but events have field names. The field is assumed to
/// have had the column's name in snake case, as it does by default, with `rename_all` and in
/// generated entities. A name that has another meaning is skipped. It is no error, because the
/// attribute is valid for SeaORM.
///
/// A field is also skipped if another column was renamed from its name. In an old event, that name
/// has the other column's value, and only an unknown field keeps the event from being misread.
pub(super) fn add_former_columns(
    attributes: &StructAttributes,
    stored: &mut [Column],
) -> Vec<LitStr> {
    let implied = |column: &Column| {
        let former = column.former_column.as_ref()?;
        Some(LitStr::new(&former.value().to_snake_case(), former.span()))
    };
    let mut names: Vec<String> = attributes
        .removed_fields
        .iter()
        .map(LitStr::value)
        .collect();
    for column in stored.iter() {
        names.push(column.field_name.clone());
        names.extend(column.renamed_from.iter().map(LitStr::value));
    }
    let implied_names = Vec::from_iter(stored.iter().filter_map(implied).map(|name| name.value()));
    names.extend_from_slice(&implied_names);
    let mut added = Vec::new();
    for column in stored {
        let Some(former) = implied(column) else {
            continue;
        };
        let name = former.value();
        let is_unique = names.iter().filter(|other| **other == name).count() == 1;
        if !name.is_empty() && is_unique && !implied_names.contains(&column.field_name) {
            column.renamed_from.push(former.clone());
            added.push(former);
        }
    }
    added
}

#[cfg(test)]
mod tests {
    use darling::Error;
    use proc_macro2::TokenStream;
    use quote::quote;
    use syn::{DeriveInput, FieldsNamed, parse_quote};

    /// Returns the errors for an entity with these capture options and these attributes on
    /// `status`.
    fn errors(options: TokenStream, on_status: TokenStream) -> Vec<String> {
        let fields: FieldsNamed = parse_quote!({
            #[sea_orm(primary_key)]
            #[hare(renamed_from("number"))]
            id: i32,
            #on_status
            status: String,
        });
        let input: DeriveInput = parse_quote! {
            #[hare(capture(app = "library", name = "Loan", #options))]
            struct Model #fields
        };
        let mut errors = Error::accumulator();
        crate::capture::check_entity(&input, &fields, &mut errors);
        errors
            .into_inner()
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    #[track_caller]
    fn assert_rejected(options: TokenStream, on_status: TokenStream, expected: &str) {
        let found = errors(options, on_status);
        assert!(
            found.iter().any(|error| error.contains(expected)),
            "{found:?}"
        );
    }

    #[test]
    fn former_names_are_accepted() {
        let options = quote!(
            history,
            renamed_from("Lending", "old_app.Loan"),
            removed_fields("fax")
        );
        let found = errors(options, quote!(#[hare(renamed_from("state", "phase"))]));
        assert!(found.is_empty(), "{found:?}");
    }

    #[test]
    fn a_former_column_name_is_a_former_field_name_unless_it_has_another_meaning() {
        let fields: FieldsNamed = parse_quote!({
            #[sea_orm(primary_key, renamed_from = "number")]
            #[hare(renamed_from("serial"))]
            id: i32,
            #[sea_orm(column_name = "endsAt", renamed_from = "dueAt")]
            ends_at: String,
            #[sea_orm(renamed_from = "label")]
            #[hare(renamed_from("caption"))]
            title: String,
            #[sea_orm(renamed_from = "state")]
            #[hare(renamed_from("state"))]
            status: String,
            #[sea_orm(column_name = "body", renamed_from = "text")]
            text: String,
            #[sea_orm(renamed_from = "title")]
            subtitle: String,
            #[sea_orm(renamed_from = "caption")]
            legend: String,
            #[sea_orm(renamed_from = "cents")]
            euros: i32,
        });
        let input: DeriveInput = parse_quote! {
            #[hare(capture(app = "library", removed_fields("cents")))]
            struct Model #fields
        };
        let mut errors = Error::accumulator();
        let entity = crate::capture::check_entity(&input, &fields, &mut errors);
        errors.finish().expect("no errors");
        let mut found = Vec::new();
        for column in &entity.stored_columns {
            for former in &column.renamed_from {
                found.push(format!("{} -> {}", former.value(), column.field_name));
            }
        }
        let expected = [
            "serial -> id",
            "number -> id",
            "due_at -> ends_at",
            "caption -> title",
            "state -> status",
        ];
        assert_eq!(found, expected);
        let implied = Vec::from_iter(entity.implied_fields.iter().map(syn::LitStr::value));
        assert_eq!(implied, ["number", "due_at"]);
    }

    #[test]
    fn invalid_options_are_rejected() {
        for (options, expected) in [
            (quote!(renamed_from("Loan")), "current name"),
            (quote!(renamed_from("library.Loan")), "current name"),
            (
                quote!(renamed_from("library.")),
                "neither a name nor a label",
            ),
            (quote!(renamed_from("A", "A")), "more than once"),
            (quote!(renamed_from("")), "empty name"),
            (quote!(renamed_from()), "at least one name"),
            (quote!(renamed_from(Lending)), "expected a string literal"),
            (quote!(renamed_from = "Lending"), "expects a list"),
            (quote!(removed_fields("status")), "current field"),
            (quote!(removed_fields("number")), "more than once"),
            (quote!(history = true), "does not take a value"),
            (
                quote!(history, sink = Audit),
                "cannot be combined with `sink`",
            ),
        ] {
            assert_rejected(options, quote!(), expected);
        }
    }

    #[test]
    fn invalid_field_attributes_are_rejected() {
        for (on_status, expected) in [
            (quote!(#[hare(renamed_from("status"))]), "current field"),
            (quote!(#[hare(renamed_from("id"))]), "current field"),
            (quote!(#[hare(renamed_from("number"))]), "more than once"),
            (quote!(#[hare(renamed_from(" "))]), "empty name"),
            (
                quote!(#[sea_orm(ignore)] #[hare(renamed_from("state"))]),
                "can only be used on a column",
            ),
        ] {
            assert_rejected(quote!(), on_status, expected);
        }
    }
}
