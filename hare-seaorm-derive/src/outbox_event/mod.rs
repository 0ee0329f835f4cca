//! Implements `#[outbox_event]`, which defines a custom outbox.
//!
//! The user's struct contains only extra columns and relations. The macro inserts the standard
//! columns before those fields and applies `#[sea_orm::model]`. Users therefore never copy the
//! standard columns, and a column that the library adds later reaches every outbox.

use darling::Error;
use darling::error::Accumulator;
use proc_macro2::{Span, TokenStream};
use quote::quote;
use syn::spanned::Spanned;
use syn::{Attribute, Data, DeriveInput};

use self::arguments::Arguments;
use self::columns::{ExtraField, ExtraFieldKind};
use self::output::CheckedOutbox;
use crate::diagnostics::{self, Report};
use crate::item::{model_fields, parse_item};
use crate::sea_orm::{SeaOrmAttributes, SeaOrmKey};
use crate::syntax::path_ends_with;

mod arguments;
mod columns;
mod conflict;
mod output;

pub(crate) use self::columns::standard_column_names;

const EXPECTED_ITEM: &str = "`outbox_event` can only be used on the `Model` struct of an outbox";
const MODEL_ALREADY_APPLIED: &str = "`outbox_event` already applies `#[sea_orm::model]`";
const OUTBOX_NOT_CAPTURABLE: &str =
    "an outbox cannot be captured, because each event would produce another";

/// Expands the attribute into any compile errors, followed by the generated entity.
pub(crate) fn expand(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let mut errors = Error::accumulator();
    let arguments = Arguments::parse(arguments, &mut errors);
    let outbox = check_outbox(&item, arguments, &mut errors);
    let output = errors.handle(outbox).map(|outbox| outbox.to_tokens());
    let compile_errors = errors.finish().err().map(Error::write_errors);
    quote!(#compile_errors #output)
}

/// Parses and validates the annotated struct.
///
/// Fails if the item is not a plain `Model` struct, in which case nothing can be generated. All
/// other problems go to `errors`.
fn check_outbox(
    item: &TokenStream,
    arguments: Arguments,
    errors: &mut Accumulator,
) -> darling::Result<CheckedOutbox> {
    let input: DeriveInput = parse_item(item, "struct", EXPECTED_ITEM)?;
    // Reject a `#[sea_orm::model]` above `#[outbox_event]`. That macro has already run and its
    // attribute is gone, so detect its output: a `ModelEx`, or a `Model` marked `model_ex`.
    let is_expanded_model =
        input.ident == "ModelEx" || SeaOrmAttributes::parse(&input.attrs).has_model_ex();
    if is_expanded_model && matches!(input.data, Data::Struct(_)) {
        let message = format!("{MODEL_ALREADY_APPLIED}; remove `#[sea_orm::model]`");
        return Err(diagnostics::error(Span::call_site(), message));
    }
    let unit_struct_hint = "; for an outbox without extra columns, write `struct Model {}`";
    let fields = model_fields(&input, EXPECTED_ITEM, unit_struct_hint)?;
    let mut attributes = input.attrs;
    attributes.retain(|attribute| check_struct_attribute(attribute, errors));
    let mut extra_fields = fields
        .named
        .into_iter()
        .filter_map(|field| ExtraField::parse(field, errors))
        .collect::<Vec<_>>();
    let conflict_columns =
        conflict::resolve_columns(arguments.conflict.as_ref(), &mut extra_fields, errors);
    let tenants = extra_fields.iter().filter_map(|it| Some((it, it.tenant?)));
    for (index, (extra, span)) in tenants.enumerate() {
        if index > 0 || !matches!(extra.kind, ExtraFieldKind::Column { .. }) {
            let message = "`tenant` can only be used on one column of an outbox";
            errors.report(span, message);
        }
    }
    Ok(CheckedOutbox {
        vis: input.vis,
        attributes,
        extra_fields,
        conflict_columns,
        arguments,
    })
}

/// Reports any problems with one attribute of the struct. Returns true if the attribute should be
/// copied to the generated struct.
///
/// Most attributes are copied. `#[hare]` is not, because an outbox cannot be captured. `#[derive]`
/// and SeaORM's model macros are not, because they would conflict with the attributes that this
/// macro adds.
fn check_struct_attribute(attribute: &Attribute, errors: &mut Accumulator) -> bool {
    let path = attribute.path();
    if path.is_ident("derive") {
        report_derives(attribute, errors);
        return false;
    }
    let reason = if path.is_ident("hare") {
        OUTBOX_NOT_CAPTURABLE
    } else if path_ends_with(path, "model") || path_ends_with(path, "compact_model") {
        MODEL_ALREADY_APPLIED
    } else {
        report_renaming_keys(attribute, errors);
        return true;
    };
    errors.report(path.span(), format!("{reason}; remove this attribute"));
    false
}

/// Reports the keys of a `#[sea_orm(...)]` that would rename the table or the standard columns.
fn report_renaming_keys(attribute: &Attribute, errors: &mut Accumulator) {
    for SeaOrmKey { ident: key, .. } in
        SeaOrmAttributes::parse(std::slice::from_ref(attribute)).keys
    {
        if key == "table_name" || key == "schema_name" {
            let message = format!("`{key}` must be set in `#[outbox_event({key} = \"...\")]`");
            errors.report(key.span(), message);
        } else if key == "rename_all" {
            let message =
                "`rename_all` cannot be used on an outbox; rename extra columns with `column_name`";
            errors.report(key.span(), message);
        }
    }
}

/// Reports a `#[derive(...)]` on the struct. `ChangeCapture` gets an error of its own, and all
/// other derives share a single error.
fn report_derives(attribute: &Attribute, errors: &mut Accumulator) {
    let mut has_other_derives = false;
    let parsed = attribute.parse_nested_meta(|derive| {
        if path_ends_with(&derive.path, "ChangeCapture") {
            let message = format!("{OUTBOX_NOT_CAPTURABLE}; remove `ChangeCapture`");
            errors.report(derive.path.span(), message);
        } else {
            has_other_derives = true;
        }
        Ok(())
    });
    if has_other_derives || parsed.is_err() {
        errors.report(
            attribute.path().span(),
            "`outbox_event` already derives `Clone`, `Debug`, `PartialEq` and `DeriveEntityModel`; remove \
             this attribute and put other derives in `#[sea_orm(model_attrs(derive(...)))]`",
        );
    }
}
