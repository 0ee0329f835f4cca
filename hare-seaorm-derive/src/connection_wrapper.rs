//! Implements `#[derive(ConnectionWrapper)]`.

use darling::error::Accumulator;
use darling::{Error, Result};
use proc_macro2::{Ident, Span, TokenStream, TokenTree};
use quote::quote;
use syn::{Data, DeriveInput, Field, Fields, Member, parse_quote};

use crate::crate_path::CratePath;
use crate::diagnostics::{self, Report};
use crate::keys::hare_keys;

pub(crate) fn expand(input: &DeriveInput) -> TokenStream {
    let mut errors = Error::accumulator();
    let mut crate_path = CratePath::default();
    for key in hare_keys(&input.attrs, &mut errors) {
        if key.name == "crate" {
            crate_path = errors.handle(key.crate_path()).unwrap_or_default();
        } else {
            errors.push(key.unknown_error("attribute", &["crate"]));
        }
    }
    let private = crate_path.private_module();
    let name = &input.ident;
    let variants = match &input.data {
        Data::Struct(data) => vec![(quote!(Self), name, &data.fields)],
        Data::Enum(data) => Vec::from_iter(data.variants.iter().map(|variant| {
            let name = &variant.ident;
            (quote!(Self::#name), name, &variant.fields)
        })),
        Data::Union(data) => {
            let message = "`ConnectionWrapper` can only be derived for a struct or an enum";
            errors.report(data.union_token.span, message);
            Vec::new()
        }
    };

    let mut generics = input.generics.clone();
    let mut arms = Vec::new();
    for (path, name, fields) in variants {
        let found = connection_field(fields, name.span(), &mut errors);
        if let Some((member, Field { ty, .. })) = errors.handle(found) {
            // Bounds on other types would be cyclic for a recursive type, and ambiguous for two
            // references that differ only in their lifetimes.
            let mut parameters = input.generics.type_params();
            if parameters.any(|parameter| mentions(quote!(#ty), &parameter.ident)) {
                let bound = parse_quote!(#ty: #private::ConnectionWrapper);
                generics.make_where_clause().predicates.push(bound);
            }
            // Naming the type rules out `Deref` coercion, which would run the user's code.
            arms.push(quote! {
                #path { #member: field, .. } => <#ty as #private::ConnectionWrapper>::wrapped(field)
            });
        }
    }
    let body = match errors.finish() {
        Ok(()) => quote!(match self { #(#arms,)* }),
        Err(errors) => errors.write_errors(),
    };
    let (impl_generics, type_generics, where_clause) = generics.split_for_impl();
    quote! {
        #[automatically_derived]
        unsafe impl #impl_generics #private::ConnectionWrapper for #name #type_generics
        #where_clause
        {
            fn wrapped(&self) -> #private::Wrapped<'_> {
                #body
            }
        }
    }
}

fn mentions(tokens: TokenStream, name: &Ident) -> bool {
    tokens.into_iter().any(|token| match token {
        TokenTree::Ident(ident) => ident == *name,
        TokenTree::Group(group) => mentions(group.stream(), name),
        _ => false,
    })
}

/// Returns the only field, or the one that is marked `#[hare(connection)]`.
fn connection_field<'f>(
    fields: &'f Fields,
    span: Span,
    errors: &mut Accumulator,
) -> Result<(Member, &'f Field)> {
    let mut candidates = Vec::new();
    for (member, field) in fields.members().zip(fields) {
        let keys = hare_keys(&field.attrs, errors);
        for key in &keys {
            if key.name == "connection" {
                key.flag(errors);
            } else {
                errors.push(key.unknown_error("attribute", &["connection"]));
            }
        }
        if fields.len() == 1 || !keys.is_empty() {
            candidates.push((member, field));
        }
    }
    candidates.pop().filter(|_| candidates.is_empty()).ok_or_else(|| {
        let message = "mark exactly one field with `#[hare(connection)]`: the pool or transaction \
                       that runs the statements";
        diagnostics::error(span, message)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_input_gets_an_error_that_names_the_fix() {
        for (input, expected) in [
            ("struct Db(A, B);", "mark exactly one field"),
            ("enum Db { Pool(A), Closed }", "mark exactly one field"),
            (
                "struct Db(#[hare(connection)] A, #[hare(connection)] B);",
                "mark exactly one field",
            ),
            (
                "struct Db(#[hare(conection)] A, B);",
                "did you mean `connection`",
            ),
            ("union Db { a: A }", "a struct or an enum"),
        ] {
            let output = expand(&syn::parse_str(input).unwrap()).to_string();
            assert!(output.contains(expected), "{input}: {output}");
        }
    }
}
