//! Implements `#[derive(ChangeCapture)]`: checks the capture options against the entity's fields,
//! and generates the impls.
//!
//! `#[sea_orm::model]` copies the derive to two structs. `Model` is marked `#[sea_orm(model_ex)]`
//! and has no relation fields, while `ModelEx` has all fields. The derive on `ModelEx` generates
//! the impls, so that `fields` and `exclude` can name relations. SeaORM's other entity formats have
//! no `ModelEx`, so there the derive on `Model` generates them.

use darling::Error;
use darling::error::Accumulator;
use proc_macro2::{Span, TokenStream};
use quote::quote;
use syn::{Attribute, DeriveInput, FieldsNamed};

use self::columns::{Column, ModelField, stored_columns};
use self::entity::{CheckedEntity, ResolvedApp};
use self::package::Package;
use crate::attributes::StructAttributes;
use crate::diagnostics::Report;
use crate::item::model_fields;
use crate::sea_orm::SeaOrmAttributes;

mod columns;
mod entity;
mod ordering_key;
mod outbox_columns;
mod output;
mod package;
mod renames;
mod secret_names;
mod selection;
mod tenant;
mod triggers;

const EXPECTED_ITEM: &str = "`ChangeCapture` can only be used on the `Model` struct of an entity";

/// Expands the derive into any compile errors, followed by the generated impls.
pub(crate) fn expand(input: &DeriveInput) -> TokenStream {
    let mut errors = Error::accumulator();
    // If the item is not a model, generate no impls. They would only cause more errors.
    let fields = model_fields(input, EXPECTED_ITEM, ", which must have fields");
    let output = errors.handle(fields).map(|fields| {
        if input.ident == "Model" && SeaOrmAttributes::parse(&input.attrs).has_model_ex() {
            captured_entity_assertion(&input.attrs)
        } else {
            check_entity(input, &fields, &mut errors).to_tokens()
        }
    });
    let compile_errors = errors.finish().err().map(Error::write_errors);
    quote!(#compile_errors #output)
}

/// Generates a compile-time assertion that `Entity` implements `CapturedEntity`.
///
/// This is the whole expansion for a `Model` that has a `ModelEx`, because the derive on `ModelEx`
/// generates the impls. With `model_attrs(derive(ChangeCapture))`, only `Model` gets the derive, so
/// no impls are generated. Without the assertion, that mistake would compile and capture nothing.
fn captured_entity_assertion(attributes: &[Attribute]) -> TokenStream {
    let mut errors = Error::accumulator();
    let private = StructAttributes::parse(attributes, &mut errors)
        .crate_path
        .private_module();
    // Discard the errors, because the derive on `ModelEx` reports the same ones.
    let _ = errors.finish();
    quote! {
        const _: () = {
            const fn is_captured<E: #private::CapturedEntity>() {}
            is_captured::<Entity>();
        };
    }
}

/// Parses and validates the attributes of the struct and its fields.
///
/// Problems go to `errors`. The returned entity can be used for code generation regardless.
fn check_entity<'a>(
    input: &'a DeriveInput,
    fields: &FieldsNamed,
    errors: &mut Accumulator,
) -> CheckedEntity<'a> {
    let attributes = StructAttributes::parse(&input.attrs, errors);
    let sea_orm = SeaOrmAttributes::parse(&input.attrs);
    let table = sea_orm.string_value("table_name");
    let table = table.map_or_default(|name| name.value());
    let fields: Vec<_> = fields
        .named
        .iter()
        .filter_map(|field| ModelField::parse(&table, field, errors))
        .collect();
    let mut stored: Vec<_> = stored_columns(&fields).cloned().collect();
    let captured = selection::captured_columns(&attributes.columns, &fields, errors);
    let selected = selection::selected_columns(&attributes.columns, &captured);
    let copied = outbox_columns::copied_columns(&attributes.outbox_columns, &fields, errors);
    let in_ordering_key = ordering_key::columns(&attributes, &fields, errors);
    // These values are part of the event, even if `fields` or `exclude` omit them from the payload.
    let sources = copied.iter().map(|column| &column.source);
    let candidates = captured.iter().chain(sources).chain(&in_ordering_key);
    let uncompared = selection::ignored_columns(&attributes.uncompared, &fields, |_| None, errors);
    let compared = candidates.filter(|column| !uncompared.contains(column));
    let compared = compared.cloned().collect();
    let conflict = |column: &Column| {
        if in_ordering_key.contains(column) {
            Some("it is part of the ordering key; remove it from `ignore`")
        } else {
            uncompared.contains(column).then_some(
                "`skip_unchanged(ignore(...))` keeps its updates in the history; list it only once",
            )
        }
    };
    let ignored = selection::ignored_columns(&attributes.ignored, &fields, conflict, errors);
    let not_sensitive = selection::resolve_entries(&attributes.not_sensitive, &fields, errors);
    renames::check_labels(&attributes, errors);
    renames::check_fields(&attributes, &stored, errors);
    let implied_fields = renames::add_former_columns(&attributes, &mut stored);
    tenant::check(&attributes, &stored, errors);
    triggers::check_conflicts(&attributes, &selected, errors);
    let app = resolve_app(&attributes, errors);
    let private = attributes.crate_path.private_module();
    CheckedEntity {
        vis: &input.vis,
        sea_orm: quote!(#private::sea_orm),
        private,
        has_model_ex: input.ident == "ModelEx",
        stored_columns: stored,
        implied_fields,
        selected_columns: selected,
        compared_columns: compared,
        ignored_columns: ignored,
        copied_columns: copied,
        ordering_columns: in_ordering_key,
        not_sensitive,
        app,
        attributes,
    }
}

/// Resolves the entity's `app`, the service name in a label such as `library.Loan`.
///
/// The `app` option takes precedence. Next is the `APP` constant of the entity's profile (a type
/// that holds shared capture options), and last the package's default. It is a compile error if
/// none of the three provides a name.
fn resolve_app(attributes: &StructAttributes, errors: &mut Accumulator) -> ResolvedApp {
    if let Some(app) = &attributes.app {
        return ResolvedApp {
            expression: quote!(#app),
            is_package_name: quote!(false),
            manifest_path: None,
        };
    }
    let package = Package::current();
    let private = attributes.crate_path.private_module();
    let profile_app_or = |profile, fallback| {
        quote! {
            match <#profile as #private::CaptureProfile>::APP {
                ::core::option::Option::Some(app) => app,
                _ => #fallback,
            }
        }
    };
    let expression = match (package.default_app(), &attributes.profile) {
        (Ok(app), None) => quote!(#app),
        (Ok(app), Some(profile)) => profile_app_or(profile, quote!(#app)),
        // The package has no usable default, which is an error only if the profile does not set
        // `APP`. The macro cannot read `APP`, so generate a `const` block that panics at compile
        // time if `APP` is `None`.
        (Err(problem), Some(profile)) => {
            let app = profile_app_or(profile, quote!(::core::panic!(#problem)));
            quote!(const { #app })
        }
        (Err(problem), None) => {
            errors.report(Span::call_site(), problem);
            quote!("")
        }
    };
    let is_package_name = match (package.app_in_manifest(), &attributes.profile) {
        (Some(_), _) => quote!(false),
        (None, Some(profile)) => quote!(<#profile as #private::CaptureProfile>::APP.is_none()),
        (None, None) => quote!(true),
    };
    ResolvedApp {
        expression,
        is_package_name,
        manifest_path: package.manifest.map(|manifest| manifest.path),
    }
}
