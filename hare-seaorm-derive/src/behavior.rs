//! Implements `#[behavior]`.
//!
//! `#[derive(ChangeCapture)]` implements `ActiveModelBehavior` itself, so the user cannot. This
//! macro turns the user's impl into an impl of `CaptureBehavior`, which the derived impl calls.

use darling::Error;
use darling::error::Accumulator;
use proc_macro2::{Span, TokenStream};
use quote::quote;
use syn::spanned::Spanned;
use syn::{Attribute, ImplItem, ItemImpl, Path, Type, parse_quote_spanned};

use crate::crate_path::CratePath;
use crate::diagnostics::Report;
use crate::item::parse_item;
use crate::keys::for_each_argument;
use crate::syntax::{ident_name, path_ends_with};

const EXPECTED_ITEM: &str =
    "`behavior` can only be used on `impl ActiveModelBehavior for ActiveModel`";

/// The types of an entity that a user might write in place of `ActiveModel`.
const OTHER_ENTITY_TYPES: [&str; 4] = ["ActiveModelEx", "Entity", "Model", "ModelEx"];

/// Expands the attribute. If `item` does not parse as an impl, returns the compile errors followed
/// by the unchanged `item`.
pub(crate) fn expand(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let mut errors = Error::accumulator();
    let mut crate_path = CratePath::default();
    errors.handle(for_each_argument(arguments, |key, _| {
        if key.name != "crate" {
            return Err(key.unknown_error("argument", &["crate"]));
        }
        crate_path = key.crate_path()?;
        Ok(())
    }));
    let output = match errors.handle(parse_item(&item, "impl", EXPECTED_ITEM)) {
        Some(item_impl) => to_capture_behavior(item_impl, &crate_path.0, &mut errors),
        None => item,
    };
    let compile_errors = errors.finish().err().map(Error::write_errors);
    quote!(#compile_errors #output)
}

/// Rewrites an `impl ActiveModelBehavior` as an `impl CaptureBehavior`, and adds `#[async_trait]`
/// if it is needed.
///
/// Reports an error for any other impl. An inherent impl or an impl of another trait is returned
/// unchanged, and an impl for the wrong type is removed.
fn to_capture_behavior(
    mut item: ItemImpl,
    crate_path: &Path,
    errors: &mut Accumulator,
) -> TokenStream {
    let mut report =
        |span, problem: &str| errors.report(span, format!("{EXPECTED_ITEM}, {problem}"));
    let Some((trait_path, _)) = item.trait_.as_mut() else {
        report(item.self_ty.span(), "not on an inherent impl");
        return quote!(#item);
    };
    if let Some(last) = trait_path.segments.last()
        && last.ident != "ActiveModelBehavior"
    {
        let name = ident_name(&last.ident);
        report(last.ident.span(), &format!("not on an impl of `{name}`"));
        return quote!(#item);
    }
    if let Some((description, span)) = describe_wrong_self_type(&item.self_ty) {
        report(span, &format!("not on an impl for {description}"));
        // Drop the impl. The trait cannot be implemented for this type, so the compiler would
        // report a second error.
        return TokenStream::new();
    }

    let original_trait = trait_path.clone();
    *trait_path =
        parse_quote_spanned!(original_trait.span()=> #crate_path::__private::CaptureBehavior);
    if needs_async_trait(&item) {
        item.attrs
            .push(syn::parse_quote!(#[#crate_path::__private::async_trait]));
    }
    quote! {
        // Refer to the original trait, so that the user's import of `ActiveModelBehavior` is not
        // reported as unused.
        const _: () = {
            #[allow(unused_imports)]
            use #original_trait as _;
        };
        #item
    }
}

/// Returns true if the impl has an `async fn` and the user did not write `#[async_trait]`.
///
/// An `#[async_trait]` above `#[behavior]` has already run, so no `async fn` remains. An
/// `#[async_trait]` below `#[behavior]` is still among the impl's attributes.
fn needs_async_trait(item: &ItemImpl) -> bool {
    let is_async = |it: &ImplItem| matches!(it, ImplItem::Fn(it) if it.sig.asyncness.is_some());
    let is_async_trait = |it: &Attribute| path_ends_with(it.path(), "async_trait");
    item.items.iter().any(is_async) && !item.attrs.iter().any(is_async_trait)
}

/// If `ty` is clearly not an active model, returns its description and span for an error message.
///
/// A type is clearly wrong if it is not a path, or if its name is in [`OTHER_ENTITY_TYPES`]. Any
/// other name yields `None`, because it may be an alias of `ActiveModel`.
fn describe_wrong_self_type(ty: &Type) -> Option<(String, Span)> {
    let Type::Path(path) = ty else {
        return Some(("this type".to_owned(), ty.span()));
    };
    let last = path.path.segments.last()?;
    let name = ident_name(&last.ident);
    OTHER_ENTITY_TYPES
        .contains(&name.as_str())
        .then(|| (format!("`{name}`"), last.ident.span()))
}
