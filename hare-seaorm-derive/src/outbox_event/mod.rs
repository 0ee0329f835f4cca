//! `#[outbox_event]`: an outbox of a project's own, from a struct of its extra columns and relations.
//!
//! The struct becomes a SeaORM entity in the format of `#[sea_orm::model]`, the library's columns before the extra ones, so that
//! no project copies them by hand, and a new one of the library's reaches every outbox.

use darling::Error;
use darling::error::Accumulator;
use proc_macro2::{Span, TokenStream};
use quote::quote;
use syn::spanned::Spanned;
use syn::{Attribute, Data, DeriveInput};

use self::arguments::Arguments;
use self::columns::Extra;
use self::output::Outbox;
use crate::capture::columns::{each_sea_orm_key, is_split};
use crate::item::{ends_in, model_fields, parse};
use crate::words;

mod arguments;
mod columns;
mod output;

const EXPECTED: &str = "`outbox_event` goes on the `Model` struct of an outbox";
const MODEL_ABOVE: &str = "`outbox_event` writes `#[sea_orm::model]` itself: remove that line";

/// Expands the attribute. With mistakes, to their errors and to what could be made of the rest.
pub(crate) fn expand(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let mut errors = Error::accumulator();
    let arguments = Arguments::read(arguments, &mut errors);
    let outbox = check(&item, arguments, &mut errors);
    let output = errors.handle(outbox).map(|outbox| outbox.to_tokens());
    let mistakes = errors.finish().err().map(Error::write_errors);
    quote!(#mistakes #output)
}

/// Fails if no outbox can be made of the item; other mistakes go to `errors`.
fn check(item: &TokenStream, arguments: Arguments, errors: &mut Accumulator) -> darling::Result<Outbox> {
    let input: DeriveInput = parse(item, "struct", EXPECTED)?;
    if matches!(input.data, Data::Struct(_)) && (input.ident == "ModelEx" || is_split(&input.attrs)) {
        return Err(words::error(Span::call_site(), MODEL_ABOVE));
    }
    let if_unit = "; one without extra columns is `struct Model {}`";
    let fields = model_fields(&input, EXPECTED, if_unit)?;
    let mut attributes = input.attrs;
    attributes.retain(|attribute| is_kept(attribute, errors));
    let mut extras = fields
        .named
        .into_iter()
        .filter_map(|field| Extra::read(field, errors))
        .collect::<Vec<_>>();
    let conflict = columns::conflict(arguments.conflict.as_ref(), &mut extras, errors);
    Ok(Outbox {
        vis: input.vis,
        attributes,
        extras,
        conflict,
        arguments,
    })
}

/// Whether an attribute of the struct is kept; those that the macro writes itself are refused and left out.
fn is_kept(attribute: &Attribute, errors: &mut Accumulator) -> bool {
    let path = attribute.path();
    if path.is_ident("derive") {
        refuse_derives(attribute, errors);
        return false;
    }
    if path.is_ident("hare") {
        errors.push(words::error(
            path.span(),
            "an outbox captures no writes, its events would make events: remove this line",
        ));
        return false;
    }
    let last = path.segments.last().map(|last| words::plain(&last.ident));
    if matches!(last.as_deref(), Some("model" | "compact_model")) {
        errors.push(words::error(
            path.span(),
            "`outbox_event` writes `#[sea_orm::model]` itself: remove this line",
        ));
        return false;
    }
    each_sea_orm_key(attribute, |key| {
        if key.is_ident("table_name") || key.is_ident("schema_name") {
            let word = key.get_ident().map(words::plain).unwrap_or_default();
            errors.push(words::error(
                key.span(),
                format!("`{word}` goes into `#[outbox_event({word} = \"...\")]`"),
            ));
        } else if key.is_ident("rename_all") {
            errors.push(words::error(
                key.span(),
                "the columns that every outbox has keep their names: rename extra ones with `column_name`",
            ));
        }
    });
    true
}

fn refuse_derives(attribute: &Attribute, errors: &mut Accumulator) {
    let mut others = false;
    let parsed = attribute.parse_nested_meta(|derive| {
        if ends_in(&derive.path, "ChangeCapture") {
            errors.push(words::error(
                derive.path.span(),
                "an outbox captures no writes, its events would make events: remove `ChangeCapture`",
            ));
        } else {
            others = true;
        }
        Ok(())
    });
    if others || parsed.is_err() {
        errors.push(words::error(
            attribute.path().span(),
            "`outbox_event` derives `Clone`, `Debug`, `PartialEq` and `DeriveEntityModel` itself: remove this line; others go into \
             `#[sea_orm(model_attrs(derive(...)))]`",
        ));
    }
}
