//! Generates the code for a custom outbox whose definition has been validated.
//!
//! SeaORM's macros refer to its prelude by unqualified names, so the output imports the prelude. It
//! uses a glob import, so that the user's names take precedence. The impls are wrapped in
//! `const _` blocks, and use absolute paths or the imports of their own block.

use proc_macro2::{Span, TokenStream};
use quote::{quote, quote_spanned};
use syn::spanned::Spanned;
use syn::{Attribute, Ident, LitStr, Visibility};

use super::arguments::Arguments;
use super::columns::{ExtraField, ExtraFieldKind, standard_fields};
use crate::sea_orm::SeaOrmAttributes;
use crate::syntax::{none, optional};

/// Everything that code generation needs to know about a custom outbox.
///
/// Any problems have already been reported, and unusable attributes and fields removed.
#[derive(Debug)]
pub(super) struct CheckedOutbox {
    pub(super) vis: Visibility,
    /// The user's attributes to copy to the generated struct.
    pub(super) attributes: Vec<Attribute>,
    pub(super) extra_fields: Vec<ExtraField>,
    /// The `Column` variants of the unique index on idempotency keys. Empty if there is no index.
    pub(super) conflict_columns: Vec<Ident>,
    pub(super) arguments: Arguments,
}

impl CheckedOutbox {
    /// Generates the whole expansion of the attribute.
    pub(super) fn to_tokens(&self) -> TokenStream {
        let model = self.model_struct();
        let private = self.arguments.crate_path.private_module();
        // With the `hooks` argument, the user provides this impl.
        let behavior = (!self.arguments.hooks).then(|| {
            quote! {
                #[automatically_derived]
                impl #private::sea_orm::ActiveModelBehavior for ActiveModel {}
            }
        });
        let outbox_entity = self.outbox_entity_impl();
        let outbox_event = self.outbox_event_impl();
        quote! {
            #model
            const _: () = {
                #behavior
                #outbox_entity
                #outbox_event
            };
        }
    }

    /// Generates the `Model` struct, with the standard fields followed by the extra fields, and
    /// its `Entity`.
    fn model_struct(&self) -> TokenStream {
        let private = self.arguments.crate_path.private_module();
        let sea_orm = quote!(#private::sea_orm);
        let (vis, attributes) = (&self.vis, &self.attributes);
        let table_name = &self.arguments.table_name;
        let schema_name = self.arguments.schema_name.iter();
        let has_index = !self.conflict_columns.is_empty();
        let standard = standard_fields(&self.arguments.crate_path, has_index);
        let extra_fields = self.extra_fields.iter().map(|extra| &extra.field);
        // SeaORM generates and registers an `Entity` only for a model with a `table_name`. It also
        // needs that name for the `Column::Table` variant of `table_iden`. The user's own
        // `table_name` is an error, which a second `Entity` would bury under many more.
        let own = SeaOrmAttributes::parse(attributes);
        let (naming, entity) = if own.has("table_iden") || own.has("table_name") {
            let naming = quote!(table_name = #table_name #(, schema_name = #schema_name)*);
            (naming, None)
        } else {
            // This restates a default. SeaORM's `DeriveModel` parses only the first attribute, and
            // rejects the marker that `#[sea_orm::model]` appends.
            (quote!(entity = Entity), Some(self.unregistered_entity()))
        };
        quote! {
            #[allow(unused_imports)]
            use #sea_orm::entity::prelude::*;

            #[#sea_orm::model]
            #[derive(::core::clone::Clone, ::core::fmt::Debug, ::core::cmp::PartialEq, DeriveEntityModel)]
            #[sea_orm(#naming)]
            #(#attributes)*
            #vis struct Model {
                #standard
                #(#extra_fields,)*
            }

            #entity
        }
    }

    /// Generates the `Entity` as SeaORM would, but without adding it to SeaORM's entity registry.
    /// Schema sync would create a registered outbox without its defaults, or drop its indexes.
    fn unregistered_entity(&self) -> TokenStream {
        let private = self.arguments.crate_path.private_module();
        let option = quote!(::core::option::Option);
        let vis = &self.vis;
        let table_name = &self.arguments.table_name;
        let schema_name = optional(self.arguments.schema_name.as_ref());
        let attributes = SeaOrmAttributes::parse(&self.attributes);
        let comment = optional(attributes.string_value("comment").map(LitStr::value));
        quote! {
            /// The entity of this outbox.
            #[derive(
                ::core::marker::Copy,
                ::core::clone::Clone,
                ::core::default::Default,
                ::core::fmt::Debug
            )]
            #vis struct Entity;

            const _: () = {
                use #private::sea_orm;
                #private::unregistered_entity! {
                    #table_name, ModelEx, ActiveModelEx,
                    fn schema_name(&self) -> #option<&str> {
                        #schema_name
                    }
                    fn comment(&self) -> #option<&str> {
                        #comment
                    }
                }
            };
        }
    }

    /// Generates `impl OutboxEntity`, which provides the outbox's wakeup and special columns, and
    /// registers the outbox.
    fn outbox_entity_impl(&self) -> TokenStream {
        let private = self.arguments.crate_path.private_module();
        let wakeup_type = quote!(::std::sync::Arc<dyn #private::OutboxWakeup>);
        let wakeup_body = match &self.arguments.wakeup {
            None => none(),
            // Cache the wakeup, so that writers signal the same instance that the relays listen to.
            Some(path) => {
                // Give `make` an explicit span. Inside `quote_spanned!`, a literal `make` would get
                // the span of `path`, which may come from a `macro_rules!` argument. Macro hygiene
                // would then hide the variable from the `quote!` below.
                let make = Ident::new("make", Span::mixed_site());
                let declare_make =
                    quote_spanned!(path.span()=> let #make: fn() -> #wakeup_type = #path;);
                quote! {
                    static WAKEUP: ::std::sync::OnceLock<#wakeup_type> = ::std::sync::OnceLock::new();
                    #declare_make
                    ::core::option::Option::Some(::std::sync::Arc::clone(WAKEUP.get_or_init(#make)))
                }
            }
        };
        let conflict_columns = &self.conflict_columns;
        let marked = self.extra_fields.iter().find(|it| it.tenant.is_some());
        let tenant_column = marked.and_then(|extra| {
            let (ExtraFieldKind::Column { variant, .. }, ty) = (&extra.kind, &extra.field.ty)
            else {
                return None;
            };
            let sea_query = quote!(#private::sea_orm::sea_query);
            let option = quote!(::core::option::Option);
            Some(quote! {
                fn tenant_column() -> #option<(Self::Column, #sea_query::ArrayType)> {
                    #option::Some((Column::#variant, #private::value_kind::<#ty>().element))
                }
            })
        });
        quote! {
            #private::inventory::submit! { #private::RegisteredOutbox::of::<Entity>() }

            #[automatically_derived]
            impl #private::OutboxEntity for Entity {
                fn wakeup() -> ::core::option::Option<#wakeup_type> {
                    #wakeup_body
                }

                fn conflict_columns() -> ::std::vec::Vec<Self::Column> {
                    ::std::vec![#(Column::#conflict_columns),*]
                }

                #tenant_column
            }
        }
    }

    /// Generates `impl OutboxEvent`, which provides getters for the standard columns.
    fn outbox_event_impl(&self) -> TokenStream {
        let private = self.arguments.crate_path.private_module();
        // The imports get their own block, so that they cannot shadow the type of a user's field.
        quote! {
            const _: () = {
                use ::core::option::Option;
                use #private::{JsonText, Uuid, sea_orm::prelude::DateTimeUtc};

                #[automatically_derived]
                impl #private::OutboxEvent for Model {
                    #private::library_column_getters!();

                    fn tenant_value(&self) -> Option<#private::sea_orm::Value> {
                        let (column, _) = <Entity as #private::OutboxEntity>::tenant_column()?;
                        Option::Some(#private::sea_orm::ModelTrait::get(self, column))
                    }
                }
            };
        }
    }
}
