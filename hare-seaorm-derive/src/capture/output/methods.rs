//! Generates the inherent methods that shadow SeaORM's write methods.
//!
//! Rust prefers an inherent method to a trait method of the same name. An existing call such as
//! `loan.update(&db)` therefore resolves to the generated method, which captures the write.

use proc_macro2::TokenStream;
use quote::{format_ident, quote};

use crate::attributes::SHADOWING_METHODS;
use crate::capture::entity::CheckedEntity;

/// The doc comment of `ActiveModel::delete` and `Model::delete`.
const DELETE_DOC: &str = "Deletes the row and writes its outbox event atomically.";

/// A generated method, after the name by which `no_shadow(...)` refers to it. That name may carry a
/// `model_` or `entity_` prefix that the method's own name lacks.
type Method = (&'static str, TokenStream);

impl CheckedEntity<'_> {
    /// Generates the inherent impls of `ActiveModel`, `Model` and `Entity`, and of `ActiveModelEx`
    /// if the entity has one.
    pub(super) fn shadowing_impls(&self) -> TokenStream {
        let links = self.link_methods();
        let methods = [&self.write_methods()[..], &links].concat();
        let active_model = self.inherent_impl("ActiveModel", &methods);
        let active_model_ex = self.inherent_impl("ActiveModelEx", &links);
        let active_model_ex = active_model_ex.filter(|_| self.has_model_ex);
        let model = self.inherent_impl("Model", &[self.model_delete_method()]);
        let entity = self.inherent_impl("Entity", &self.builder_methods());
        quote!(#active_model #active_model_ex #model #entity)
    }

    /// Generates an impl block for `type_name` with the methods that `no_shadow(...)` does not
    /// list. Returns `None` if no method remains.
    fn inherent_impl(&self, type_name: &str, methods: &[Method]) -> Option<TokenStream> {
        let mut enabled = Vec::new();
        for (name, tokens) in methods {
            debug_assert!(SHADOWING_METHODS.contains(name));
            if !self.attributes.no_shadow.iter().any(|it| it == name) {
                enabled.push(tokens);
            }
        }
        let ty = format_ident!("{type_name}");
        (!enabled.is_empty()).then(|| quote!(#[allow(dead_code)] impl #ty { #(#enabled)* }))
    }

    /// Generates the `ActiveModel` methods that write a single row.
    fn write_methods(&self) -> [Method; 5] {
        let insert = "Inserts the row and writes its outbox event atomically.";
        let update = "Updates the row and writes its outbox event atomically.";
        let save = "Inserts the row, or updates it if its primary key is set, and writes its \
                    outbox event atomically.";
        let count = "Updates the row and writes its outbox event atomically, without returning the \
                     model.";
        let sea_orm = &self.sea_orm;
        let methods = [
            ("insert", insert, quote!(Model)),
            ("update", update, quote!(Model)),
            ("save", save, quote!(Self)),
            ("delete", DELETE_DOC, quote!(#sea_orm::DeleteResult)),
            (
                "update_without_returning",
                count,
                quote!(#sea_orm::UpdateResult),
            ),
        ];
        methods.map(|(name, doc, ok)| (name, self.write_method(name, doc, &ok, &quote!(self))))
    }

    /// Generates `Model::delete`, which converts the model to an active model and deletes that.
    fn model_delete_method(&self) -> Method {
        let sea_orm = &self.sea_orm;
        let ok_type = quote!(#sea_orm::DeleteResult);
        let active_model =
            quote!(<Self as #sea_orm::IntoActiveModel<ActiveModel>>::into_active_model(self));
        let method = self.write_method("delete", DELETE_DOC, &ok_type, &active_model);
        ("model_delete", method)
    }

    /// Generates a method `name(self, db)` that returns a boxed future of `Result<ok_type, DbErr>`.
    ///
    /// The method passes the expression `active_model` to the function of the same name in
    /// `__private::write`.
    fn write_method(
        &self,
        name: &str,
        doc: &str,
        ok_type: &TokenStream,
        active_model: &TokenStream,
    ) -> TokenStream {
        let (vis, private, sea_orm) = (self.vis, &self.private, &self.sea_orm);
        let name = format_ident!("{name}");
        quote! {
            #[doc = #doc]
            #vis fn #name<'a, C>(
                self,
                db: &'a C,
            ) -> #private::BoxFuture<'a, ::core::result::Result<#ok_type, #sea_orm::DbErr>>
            where
                C: #sea_orm::ConnectionTrait,
            {
                #private::write::#name(#active_model, db)
            }
        }
    }

    /// Generates the methods that add and remove rows of a many-to-many junction table. SeaORM's
    /// nested writes call them.
    ///
    /// In their signatures, `J` is the junction entity, `R` is the related entity, and `M` is the
    /// related entity's active model.
    fn link_methods(&self) -> [Method; 5] {
        let sea_orm = &self.sea_orm;
        let junction_bounds = quote!(J: #sea_orm::EntityTrait + #sea_orm::Related<Entity>,);
        let self_junction_bounds = quote! {
            J: #sea_orm::EntityTrait,
            Entity: #sea_orm::RelatedSelfVia<J>,
        };
        let write_bounds = quote! {
            M: ::core::marker::Sync,
            J::Model: #sea_orm::IntoActiveModel<J::ActiveModel>,
            J::ActiveModel: #sea_orm::ActiveModelBehavior + ::core::marker::Send,
        };
        let establish_bounds = quote! {
            #junction_bounds
            J: #sea_orm::Related<R>,
            R: #sea_orm::EntityTrait,
            M: #sea_orm::ActiveModelTrait<Entity = R>,
            #write_bounds
        };
        let establish_self_bounds = quote! {
            #self_junction_bounds
            M: #sea_orm::ActiveModelTrait<Entity = Entity>,
            #write_bounds
        };
        let delete = "Deletes this row's links from a junction table, and writes their events if \
                      the junction entity is captured.";
        let delete_self = "Like `delete_links`, for a self-referencing relation.";
        let establish = "Links this row to related rows through a junction table, and writes the \
                         events of the links if the junction entity is captured.";
        let to_self = "Like `establish_links`, for a self-referencing relation.";
        let reverse = "Like `establish_links_self`, in the reverse direction.";
        let of_self =
            |name, doc| self.link_method(name, doc, Some(quote!(M,)), &establish_self_bounds);
        [
            self.link_method("delete_links", delete, None, &junction_bounds),
            self.link_method(
                "delete_links_self",
                delete_self,
                None,
                &self_junction_bounds,
            ),
            self.link_method(
                "establish_links",
                establish,
                Some(quote!(R, M,)),
                &establish_bounds,
            ),
            of_self("establish_links_self", to_self),
            of_self("establish_links_self_rev", reverse),
        ]
    }

    /// Generates one link method, with `bounds` added to its `where` clause.
    ///
    /// The method forwards to the function of the same name in `__private::links`. A method that
    /// adds links has `related_types`, which are type parameters with a trailing comma.
    fn link_method(
        &self,
        name: &'static str,
        doc: &str,
        related_types: Option<TokenStream>,
        bounds: &TokenStream,
    ) -> Method {
        let (vis, private, sea_orm) = (self.vis, &self.private, &self.sea_orm);
        let ident = format_ident!("{name}");
        let (parameters, arguments, ok_type) = match related_types {
            Some(_) => (
                quote!(related: &'a [M], delete_leftover: bool,),
                quote!(related, delete_leftover,),
                quote!(()),
            ),
            None => (quote!(), quote!(), quote!(#sea_orm::DeleteResult)),
        };
        let method = quote! {
            #[doc = #doc]
            #vis fn #ident<'a, J, #related_types C>(
                &'a self,
                junction: J,
                #parameters
                db: &'a C,
            ) -> #private::BoxFuture<'a, ::core::result::Result<#ok_type, #sea_orm::DbErr>>
            where
                #bounds
                C: #sea_orm::ConnectionTrait,
                // `Self` is a concrete type, so a plain `Self: Sync` bound would fail to compile
                // for a model that is not `Sync`. The unused `for<'__hare>` defers the check to the
                // call site. As in SeaORM, such a model compiles but cannot use the link methods.
                for<'__hare> Self: ::core::marker::Sync,
            {
                #private::links::#ident(self, junction, #arguments db)
            }
        };
        (name, method)
    }

    /// Generates the `Entity` methods that start a statement. They have SeaORM's names and
    /// parameters, but return the library's builders, which write events as well as rows.
    fn builder_methods(&self) -> Vec<Method> {
        let (vis, private, sea_orm) = (self.vis, &self.private, &self.sea_orm);
        let builders = quote!(#private::builders);
        let is_model = quote!(A: #sea_orm::ActiveModelTrait<Entity = Self>);
        let is_sendable_model = quote!(#is_model + ::core::marker::Send);
        let key_type = quote!(<<Self as #sea_orm::EntityTrait>::PrimaryKey as #sea_orm::PrimaryKeyTrait>::ValueType);

        let insert = quote! {
            /// Builds a captured insert of one row.
            #vis fn insert<A>(model: A) -> #builders::Insert<A> where #is_sendable_model, {
                #builders::Insert::one(model)
            }
        };
        let insert_many = quote! {
            /// Builds a captured bulk insert, which writes one event per row.
            #vis fn insert_many<A, I>(models: I) -> #builders::InsertMany<A>
            where
                #is_sendable_model,
                I: ::core::iter::IntoIterator<Item = A>,
            {
                #builders::InsertMany::many(models)
            }
        };
        let update = quote! {
            /// Builds a captured update of one row.
            #vis fn update<A>(model: A) -> #builders::UpdateOne<A> where #is_sendable_model, {
                #builders::UpdateOne::new(model)
            }
        };
        let update_many = quote! {
            /// Builds a captured bulk update, which writes one event per row.
            #vis fn update_many() -> #builders::UpdateMany<Self> {
                #builders::UpdateMany::new(::core::default::Default::default())
            }
        };
        let delete = quote! {
            /// Builds a captured delete of one row.
            #vis fn delete<A>(model: A) -> #builders::DeleteOne<Self> where #is_model, {
                #builders::DeleteOne::new(model)
            }
        };
        let delete_many = quote! {
            /// Builds a captured bulk delete, which writes one event per row.
            #vis fn delete_many() -> #builders::DeleteMany<Self> {
                #builders::DeleteMany::new(::core::default::Default::default())
            }
        };
        let delete_by_id = quote! {
            /// Builds a captured delete of the row with this primary key.
            #vis fn delete_by_id<T>(key: T) -> #builders::ValidatedDeleteOne<Self>
            where
                T: ::core::convert::Into<#key_type>,
            {
                #builders::ValidatedDeleteOne::by_id(key)
            }
        };
        vec![
            ("entity_insert", insert),
            ("insert_many", insert_many),
            ("entity_update", update),
            ("update_many", update_many),
            ("entity_delete", delete),
            ("delete_many", delete_many),
            ("delete_by_id", delete_by_id),
        ]
    }
}
