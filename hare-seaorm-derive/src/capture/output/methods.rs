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

/// One generated method.
struct Method {
    /// The name by which `no_shadow(...)` refers to the method. It may carry a `model_` or
    /// `entity_` prefix that the method's own name lacks.
    no_shadow_name: &'static str,
    tokens: TokenStream,
}

/// The effect of a link method, which determines its signature.
enum LinkAction {
    /// Removes links, and returns a `DeleteResult`.
    Delete,
    /// Adds links to a slice of related active models.
    Establish {
        /// The method's additional type parameters, with a trailing comma.
        type_parameters: TokenStream,
    },
}

impl CheckedEntity<'_> {
    /// Generates the inherent impls of `ActiveModel`, `Model` and `Entity`, and of `ActiveModelEx`
    /// if the entity has one.
    pub(super) fn shadowing_impls(&self) -> TokenStream {
        let active_model_methods = self.write_methods().into_iter().chain(self.link_methods());
        let active_model = self.inherent_impl("ActiveModel", active_model_methods);
        let active_model_ex = if self.has_model_ex {
            self.inherent_impl("ActiveModelEx", self.link_methods())
        } else {
            None
        };
        let model = self.inherent_impl("Model", [self.model_delete_method()]);
        let entity = self.inherent_impl("Entity", self.builder_methods());
        quote!(#active_model #active_model_ex #model #entity)
    }

    /// Generates an impl block for `type_name` with the methods that `no_shadow(...)` does not
    /// list. Returns `None` if no method remains.
    fn inherent_impl(
        &self,
        type_name: &str,
        methods: impl IntoIterator<Item = Method>,
    ) -> Option<TokenStream> {
        let no_shadow = &self.attributes.no_shadow;
        let mut enabled = Vec::new();
        for method in methods {
            debug_assert!(SHADOWING_METHODS.contains(&method.no_shadow_name));
            if !no_shadow.iter().any(|name| name == method.no_shadow_name) {
                enabled.push(method.tokens);
            }
        }
        if enabled.is_empty() {
            return None;
        }
        let ty = format_ident!("{type_name}");
        Some(quote!(#[allow(dead_code)] impl #ty { #(#enabled)* }))
    }

    /// Generates the `ActiveModel` methods that write a single row.
    fn write_methods(&self) -> [Method; 5] {
        let private = &self.private;
        let sea_orm = quote!(#private::sea_orm);
        let methods = [
            (
                "insert",
                "Inserts the row and writes its outbox event atomically.",
                quote!(Model),
            ),
            (
                "update",
                "Updates the row and writes its outbox event atomically.",
                quote!(Model),
            ),
            (
                "save",
                "Inserts the row, or updates it if its primary key is set, and writes its outbox event \
                 atomically.",
                quote!(Self),
            ),
            ("delete", DELETE_DOC, quote!(#sea_orm::DeleteResult)),
            (
                "update_without_returning",
                "Updates the row and writes its outbox event atomically, without returning the model.",
                quote!(#sea_orm::UpdateResult),
            ),
        ];
        methods.map(|(name, doc, ok_type)| Method {
            no_shadow_name: name,
            tokens: self.write_method(name, doc, &ok_type, &quote!(self)),
        })
    }

    /// Generates `Model::delete`, which converts the model to an active model and deletes that.
    fn model_delete_method(&self) -> Method {
        let private = &self.private;
        let sea_orm = quote!(#private::sea_orm);
        let ok_type = quote!(#sea_orm::DeleteResult);
        let active_model =
            quote!(<Self as #sea_orm::IntoActiveModel<ActiveModel>>::into_active_model(self));
        Method {
            no_shadow_name: "model_delete",
            tokens: self.write_method("delete", DELETE_DOC, &ok_type, &active_model),
        }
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
        let private = &self.private;
        let sea_orm = quote!(#private::sea_orm);
        let vis = self.vis;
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
        let private = &self.private;
        let sea_orm = quote!(#private::sea_orm);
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
        let methods = [
            (
                "delete_links",
                "Deletes this row's links from a junction table, and writes their events if the junction \
                 entity is captured.",
                LinkAction::Delete,
                &junction_bounds,
            ),
            (
                "delete_links_self",
                "Like `delete_links`, for a self-referencing relation.",
                LinkAction::Delete,
                &self_junction_bounds,
            ),
            (
                "establish_links",
                "Links this row to related rows through a junction table, and writes the events of the \
                 links if the junction entity is captured.",
                LinkAction::Establish {
                    type_parameters: quote!(R, M,),
                },
                &establish_bounds,
            ),
            (
                "establish_links_self",
                "Like `establish_links`, for a self-referencing relation.",
                LinkAction::Establish {
                    type_parameters: quote!(M,),
                },
                &establish_self_bounds,
            ),
            (
                "establish_links_self_rev",
                "Like `establish_links_self`, in the reverse direction.",
                LinkAction::Establish {
                    type_parameters: quote!(M,),
                },
                &establish_self_bounds,
            ),
        ];
        methods.map(|(name, doc, action, bounds)| Method {
            no_shadow_name: name,
            tokens: self.link_method(name, doc, action, bounds),
        })
    }

    /// Generates one link method, with `bounds` added to its `where` clause.
    ///
    /// The method forwards to the function of the same name in `__private::links`.
    fn link_method(
        &self,
        name: &str,
        doc: &str,
        action: LinkAction,
        bounds: &TokenStream,
    ) -> TokenStream {
        let private = &self.private;
        let sea_orm = quote!(#private::sea_orm);
        let vis = self.vis;
        let name = format_ident!("{name}");
        let (type_parameters, parameters, arguments, ok_type) = match action {
            LinkAction::Establish { type_parameters } => (
                type_parameters,
                quote!(related: &'a [M], delete_leftover: bool,),
                quote!(related, delete_leftover,),
                quote!(()),
            ),
            LinkAction::Delete => (quote!(), quote!(), quote!(), quote!(#sea_orm::DeleteResult)),
        };
        quote! {
            #[doc = #doc]
            #vis fn #name<'a, J, #type_parameters C>(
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
                #private::links::#name(self, junction, #arguments db)
            }
        }
    }

    /// Generates the `Entity` methods that start a statement. They have SeaORM's names and
    /// parameters, but return the library's builders, which write events as well as rows.
    fn builder_methods(&self) -> [Method; 7] {
        let private = &self.private;
        let sea_orm = quote!(#private::sea_orm);
        let vis = self.vis;
        let active_model_bound =
            quote!(A: #sea_orm::ActiveModelTrait<Entity = Self> + ::core::marker::Send);
        let key_type = quote!(<<Self as #sea_orm::EntityTrait>::PrimaryKey as #sea_orm::PrimaryKeyTrait>::ValueType);
        [
            Method {
                no_shadow_name: "entity_insert",
                tokens: quote! {
                    /// Builds a captured insert of one row.
                    #vis fn insert<A>(model: A) -> #private::builders::Insert<A>
                    where
                        #active_model_bound,
                    {
                        #private::builders::Insert::one(model)
                    }
                },
            },
            Method {
                no_shadow_name: "insert_many",
                tokens: quote! {
                    /// Builds a captured bulk insert, which writes one event per row.
                    #vis fn insert_many<A, I>(models: I) -> #private::builders::InsertMany<A>
                    where
                        #active_model_bound,
                        I: ::core::iter::IntoIterator<Item = A>,
                    {
                        #private::builders::InsertMany::many(models)
                    }
                },
            },
            Method {
                no_shadow_name: "entity_update",
                tokens: quote! {
                    /// Builds a captured update of one row.
                    #vis fn update<A>(model: A) -> #private::builders::UpdateOne<A>
                    where
                        #active_model_bound,
                    {
                        #private::builders::UpdateOne::new(model)
                    }
                },
            },
            Method {
                no_shadow_name: "update_many",
                tokens: quote! {
                    /// Builds a captured bulk update, which writes one event per row.
                    #vis fn update_many() -> #private::builders::UpdateMany<Self> {
                        #private::builders::UpdateMany::new(::core::default::Default::default())
                    }
                },
            },
            Method {
                no_shadow_name: "entity_delete",
                tokens: quote! {
                    /// Builds a captured delete of one row.
                    #vis fn delete<A>(model: A) -> #private::builders::DeleteOne<Self>
                    where
                        A: #sea_orm::ActiveModelTrait<Entity = Self>,
                    {
                        #private::builders::DeleteOne::new(model)
                    }
                },
            },
            Method {
                no_shadow_name: "delete_many",
                tokens: quote! {
                    /// Builds a captured bulk delete, which writes one event per row.
                    #vis fn delete_many() -> #private::builders::DeleteMany<Self> {
                        #private::builders::DeleteMany::new(::core::default::Default::default())
                    }
                },
            },
            Method {
                no_shadow_name: "delete_by_id",
                tokens: quote! {
                    /// Builds a captured delete of the row with this primary key.
                    #vis fn delete_by_id<T>(key: T) -> #private::builders::ValidatedDeleteOne<Self>
                    where
                        T: ::core::convert::Into<#key_type>,
                    {
                        #private::builders::ValidatedDeleteOne::by_id(key)
                    }
                },
            },
        ]
    }
}
