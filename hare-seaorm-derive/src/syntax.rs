//! Helpers for inspecting identifiers, paths and types.
//!
//! A macro cannot resolve names, so paths and types are recognised by their last segment. A type
//! alias or a renamed import is not recognised.

use proc_macro2::TokenStream;
use quote::{ToTokens, quote};
use syn::ext::IdentExt;
use syn::{Ident, Path, Type};

/// Returns the identifier as a string without the `r#` prefix, such as `type` for `r#type`.
pub(crate) fn ident_name(ident: &Ident) -> String {
    ident.unraw().to_string()
}

/// Returns true if the last segment of `path` is `name`.
pub(crate) fn path_ends_with(path: &Path, name: &str) -> bool {
    path.segments.last().is_some_and(|last| last.ident == name)
}

/// Returns true if `ty` is a path whose last segment is `name`, with any generic arguments.
pub(crate) fn is_type_named(ty: &Type, name: &str) -> bool {
    matches!(ty, Type::Path(path) if path_ends_with(&path.path, name))
}

/// Generates `Some(value)` or `None`.
pub(crate) fn optional(value: Option<impl ToTokens>) -> TokenStream {
    value.map_or_else(none, |value| quote!(::core::option::Option::Some(#value)))
}

pub(crate) fn none() -> TokenStream {
    quote!(::core::option::Option::None)
}
