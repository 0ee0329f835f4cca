//! Generates the code for an entity whose capture options have been validated.
//!
//! All items are wrapped in one `const _` block and use absolute paths, so that they neither
//! collide with the user's names nor trigger the user's lints.

use proc_macro2::TokenStream;
use quote::{format_ident, quote};

use super::entity::CheckedEntity;

mod declaration;
mod methods;
mod secrets;

impl CheckedEntity<'_> {
    /// Generates the whole expansion of the derive.
    pub(super) fn to_tokens(&self) -> TokenStream {
        let manifest_dependency = self.manifest_dependency();
        let captured_entity = self.captured_entity_impl();
        let active_model_behavior = self.active_model_behavior_impl();
        let capture_behavior = self.default_capture_behavior_impl();
        let methods = self.shadowing_impls();
        let listed = self.listed_impls();
        let secrets = (self.stored_columns.iter()).map(|column| self.secret_assertions(column));
        let private = &self.private;
        quote! {
            const _: () = {
                #manifest_dependency
                // An outbox must not be captured. Each of its events would produce another event,
                // in an endless loop if the entity is its own outbox. `IS_OUTBOX` is an inherent
                // `true` for an outbox. For any other entity, the `NoOutbox` trait supplies
                // `false`.
                const _: () = {
                    use #private::NoOutbox as _;
                    ::core::assert!(
                        !#private::Probe::<Entity>::IS_OUTBOX,
                        "an outbox cannot be captured, because each event would produce another; \
                         remove `ChangeCapture`",
                    );
                };
                #listed
                #(#secrets)*
                #captured_entity
                #private::inventory::submit! { #private::Registered::of::<Entity>() }
                #active_model_behavior
                #capture_behavior
                #methods
            };
        }
    }

    /// Generates an `include_bytes!` of the manifest, if one was read for the default `app`.
    ///
    /// The bytes are unused, but including them makes Cargo rebuild the crate when `app` changes in
    /// `[package.metadata.hare]`. Cargo does not otherwise rebuild after a metadata change.
    fn manifest_dependency(&self) -> Option<TokenStream> {
        let path = self.app.manifest_path.as_ref()?.to_str()?;
        Some(quote!(
            const _: &[u8] = ::core::include_bytes!(#path);
        ))
    }

    /// Generates `impl ActiveModelBehavior`, which forwards to the library's hooks.
    ///
    /// The library's hooks call the user's `CaptureBehavior`. They also capture writes from generic
    /// code, which calls SeaORM's trait methods instead of the generated inherent methods.
    ///
    /// The signatures are what `#[async_trait]` makes of SeaORM's `async fn`s. They are written out
    /// so that each method can return the library's boxed future, without an `async` block of its
    /// own to compile and to allocate.
    fn active_model_behavior_impl(&self) -> TokenStream {
        let (private, sea_orm) = (&self.private, &self.sea_orm);
        let hook = |name: &str, receiver, value, ok_type| {
            // Only the hooks of a save have the parameter `insert`.
            let insert = Vec::from_iter(name.ends_with("_save").then(|| quote!(insert)));
            let name = format_ident!("{name}");
            quote! {
                fn #name<'db, 'future, C>(
                    #receiver, db: &'db C #(, #insert: bool)*
                ) -> #private::BoxFuture<'future, ::core::result::Result<#ok_type, #sea_orm::DbErr>>
                where
                    C: #sea_orm::ConnectionTrait + 'future,
                    'db: 'future,
                    Self: 'future,
                {
                    #private::hooks::#name::<Self, C>(#value, db #(, #insert)*)
                }
            }
        };
        let method = |name| hook(name, quote!(self), quote!(self), quote!(Self));
        let hooks = [
            method("before_save"),
            hook(
                "after_save",
                quote!(model: Model),
                quote!(model),
                quote!(Model),
            ),
            method("before_delete"),
            method("after_delete"),
        ];
        quote! {
            #[automatically_derived]
            impl #sea_orm::ActiveModelBehavior for ActiveModel {
                fn new() -> Self {
                    <Self as #private::CaptureBehavior>::new()
                }

                #(#hooks)*
            }
        }
    }

    /// Generates an empty `impl CaptureBehavior`, or `None` if the `hooks` option says that the
    /// user provides the impl.
    fn default_capture_behavior_impl(&self) -> Option<TokenStream> {
        let private = &self.private;
        (!self.attributes.hooks).then(|| {
            quote! {
                #[automatically_derived]
                impl #private::CaptureBehavior for ActiveModel {}
            }
        })
    }
}
