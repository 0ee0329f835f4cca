//! Generates `impl CapturedEntity`, whose `Declaration` passes the capture options to the library.
//!
//! Most options are resolved in the same order: the entity's attribute, then its profile, then the
//! default. A *profile* is a type that implements `CaptureProfile` and holds shared defaults. The
//! macro cannot read those defaults, so the generated code refers to the profile's associated
//! items.

use proc_macro2::{Span, TokenStream};
use quote::{format_ident, quote, quote_spanned};
use syn::spanned::Spanned;
use syn::{Ident, Path};

use crate::attributes::{
    ChangeHandler, ColumnSelection, OPERATIONS, OrderingKeySource, TopicSource,
};
use crate::capture::columns::Column;
use crate::capture::entity::CheckedEntity;
use crate::template::{self, Piece, Template, TemplateKind};

const DEFAULT_TOPIC: &str = "{app}.{model}.{tenant}.{operation}";
/// The template of an entity with `topic_with`, whose function alone decides about the tenant.
const FUNCTION_TOPIC: &str = "{app}.{model}.{operation}";
const DEFAULT_ORDERING_KEY: &str = "{label}:{pk}";

/// The two `Declaration` fields that define a topic or an ordering key.
struct TemplatedFields {
    /// The expression for `topic` or `ordering_key`.
    template: TokenStream,
    /// The expression for `topic_with` or `ordering_key_with`. It evaluates to an optional function
    /// that overrides the template.
    function: TokenStream,
}

/// The generated code for `extend`, `extend_many` or `sink`.
struct HandlerTokens {
    /// The expression for `Declaration::code`, which selects the method that the library calls.
    kind: TokenStream,
    /// The `extend_changes` or `sink_changes` method, or `None` if there is no handler or profile.
    method: Option<TokenStream>,
}

impl CheckedEntity<'_> {
    /// Generates `impl CapturedEntity for Entity`, preceded by the checks of the profile, if any.
    pub(super) fn captured_entity_impl(&self) -> TokenStream {
        let private = &self.private;
        let outbox = self.outbox_type();
        let app = &self.app.expression;
        let name = match &self.attributes.name {
            Some(name) => quote!(::std::string::String::from(#name)),
            None => quote!(#private::name_of_module(::core::module_path!())),
        };
        let renamed_from = &self.attributes.renamed_from;
        let removed_fields = &self.attributes.removed_fields;
        let former_fields = self.former_fields();
        let implied_fields = &self.implied_fields;
        let history = self.flag(self.attributes.history, "HISTORY");
        let triggers = self.triggers();
        let payload = self.enum_option("Payload", self.attributes.payload, "PAYLOAD", "After");
        let operations = self.operations();
        let stored = column_slice(&self.stored_columns);
        let types = self.stored_columns.iter().map(|column| &column.ty);
        let selected = column_slice(&self.selected_columns);
        let json_with = self.json_with();
        let compared = self.compared();
        let ignored = self.ignored_columns.iter().map(|column| &column.field_name);
        let coverage = self.coverage();
        let tenant = match self.tenant() {
            Some(field) => quote!(::core::option::Option::Some(#field)),
            None => quote!(::core::option::Option::None),
        };
        let outbox_columns = self.outbox_columns();
        let sensitive = column_slice(
            self.stored_columns
                .iter()
                .filter(|column| column.is_sensitive),
        );
        let TemplatedFields {
            template: topic,
            function: topic_with,
        } = self.topic();
        let TemplatedFields {
            template: ordering_key,
            function: ordering_key_with,
        } = self.ordering_key();
        let ordering_key_may_change = self.flag(
            self.attributes.ordering_key_may_change,
            "ORDERING_KEY_MAY_CHANGE",
        );
        let envelope = self.enum_option(
            "EnvelopeForm",
            self.attributes.envelope,
            "ENVELOPE",
            "Plain",
        );
        let operation_format = self.enum_option(
            "OperationFormat",
            self.attributes.operation_format,
            "OPERATION_FORMAT",
            "Imperative",
        );
        let on_pool = self.enum_option("OnPool", self.attributes.on_pool, "ON_POOL", "Refuse");
        let strategy = self.enum_option("Strategy", self.attributes.strategy, "STRATEGY", "Auto");
        let HandlerTokens {
            kind: handler_kind,
            method: handler_method,
        } = self.change_handler();
        let profile_checks = self.profile_checks();
        let before_undo = match &self.attributes.before_undo {
            Some(function) => quote!(::core::option::Option::Some(#function)),
            None => quote!(::core::option::Option::None),
        };
        quote! {
            #profile_checks

            #[automatically_derived]
            impl #private::CapturedEntity for Entity {
                type Outbox = #outbox;

                fn declaration() -> #private::Declaration<Self> {
                    #private::Declaration {
                        app: #app,
                        name: #name,
                        renamed_from: &[#(#renamed_from),*],
                        removed_fields: &[#(#removed_fields),*],
                        former_fields: #former_fields,
                        implied_fields: &[#(#implied_fields),*],
                        history: #history,
                        payload: #payload,
                        operations: #operations,
                        stored: #stored,
                        kinds: &[#(#private::value_kind::<#types>),*],
                        held: #selected,
                        json_with: #json_with,
                        compared: #compared,
                        ignored: &[#(#ignored),*],
                        before_undo: #before_undo,
                        outbox_columns: #outbox_columns,
                        sensitive: #sensitive,
                        coverage: #coverage,
                        tenant: #tenant,
                        topic: #topic,
                        topic_with: #topic_with,
                        ordering_key: #ordering_key,
                        ordering_key_with: #ordering_key_with,
                        ordering_key_may_change: #ordering_key_may_change,
                        code: #handler_kind,
                        envelope: #envelope,
                        operation_format: #operation_format,
                        on_pool: #on_pool,
                        strategy: #strategy,
                        triggers: #triggers,
                    }
                }

                fn captured() -> &'static #private::AnyEntity {
                    static CAPTURED: ::std::sync::LazyLock<#private::AnyEntity> =
                        ::std::sync::LazyLock::new(#private::AnyEntity::of::<Entity, #private::HistoryEntity>);
                    &CAPTURED
                }

                #handler_method
            }
        }
    }

    /// Generates the path of the outbox entity that receives the events.
    fn outbox_type(&self) -> TokenStream {
        let private = &self.private;
        let crate_path = &self.attributes.crate_path.0;
        match (&self.attributes.outbox, &self.attributes.profile) {
            (Some(path), _) => quote!(#path),
            (None, Some(profile)) => quote!(<#profile as #private::CaptureProfile>::Outbox),
            (None, None) => quote!(#crate_path::outbox::Entity),
        }
    }

    /// Generates the value of an option whose type is the enum `enum_name`.
    ///
    /// The value is `explicit_variant` if the attribute sets one. Otherwise it is the profile's
    /// constant `profile_constant`, or `default_variant` if there is no profile.
    pub(super) fn enum_option(
        &self,
        enum_name: &str,
        explicit_variant: Option<&str>,
        profile_constant: &str,
        default_variant: &str,
    ) -> TokenStream {
        let private = &self.private;
        if explicit_variant.is_none()
            && let Some(profile) = &self.attributes.profile
        {
            let constant = format_ident!("{profile_constant}");
            return quote!(<#profile as #private::CaptureProfile>::#constant);
        }
        let ty = format_ident!("{enum_name}");
        let variant = format_ident!("{}", explicit_variant.unwrap_or(default_variant));
        quote!(#private::#ty::#variant)
    }

    /// Generates a slice of `(current name, former names)` with an entry for each renamed field.
    fn former_fields(&self) -> TokenStream {
        let entries = self
            .stored_columns
            .iter()
            .filter(|column| !column.renamed_from.is_empty())
            .map(|column| {
                let field_name = &column.field_name;
                let former_names = &column.renamed_from;
                quote!((#field_name, &[#(#former_names),*]))
            });
        quote!(&[#(#entries),*])
    }

    /// Generates a `bool` that is true if the attribute `is_set`, or the profile's `constant` is.
    fn flag(&self, is_set: bool, constant: &str) -> TokenStream {
        let (private, constant) = (&self.private, format_ident!("{constant}"));
        match &self.attributes.profile {
            Some(profile) if !is_set => quote!(<#profile as #private::CaptureProfile>::#constant),
            _ => quote!(#is_set),
        }
    }

    /// Generates the `Coverage`. The library applies the profile's lists at run time.
    fn coverage(&self) -> TokenStream {
        let private = &self.private;
        let profile = self.enum_option("ProfileLists", None, "LISTS", "EMPTY");
        let lists_fields = matches!(self.attributes.columns, ColumnSelection::Fields(_));
        let uncaptured_columns = &self.attributes.uncaptured_columns;
        quote! {
            #private::Coverage {
                profile: #profile,
                lists_fields: #lists_fields,
                uncaptured_columns: &[#(#uncaptured_columns),*],
            }
        }
    }

    /// Returns the name of the field that is marked `tenant`.
    fn tenant(&self) -> Option<&str> {
        let marked = self.stored_columns.iter().find(|it| it.tenant.is_some());
        Some(&marked?.field_name)
    }

    /// Generates the `bool` for `triggers`.
    fn triggers(&self) -> TokenStream {
        let private = &self.private;
        match (self.attributes.triggers, &self.attributes.profile) {
            (Some((value, _)), _) => quote!(#value),
            (None, Some(profile)) => quote!(<#profile as #private::CaptureProfile>::TRIGGERS),
            (None, None) => quote!(false),
        }
    }

    /// Generates an `Option` of the columns that `skip_unchanged` compares. It evaluates to `None`
    /// unless the attribute or the profile enables that option. `ignore` implies it.
    fn compared(&self) -> TokenStream {
        let private = &self.private;
        let columns = column_slice(&self.compared_columns);
        let some = quote!(::core::option::Option::Some(#columns));
        let none = quote!(::core::option::Option::None);
        match &self.attributes.profile {
            _ if self.attributes.skip_unchanged || !self.ignored_columns.is_empty() => some,
            Some(profile) => quote! {
                if <#profile as #private::CaptureProfile>::SKIP_UNCHANGED { #some } else { #none }
            },
            None => none,
        }
    }

    /// Generates a `Vec` with an `OutboxColumn` for each entry of `outbox_columns(...)`.
    fn outbox_columns(&self) -> TokenStream {
        let private = &self.private;
        let outbox = quote!(<Entity as #private::CapturedEntity>::Outbox);
        let target_columns = quote!(<#outbox as #private::sea_orm::EntityTrait>::Column);
        let event = hygienic_ident("event");
        let entries = self.copied_columns.iter().map(|column| {
            let target = &column.target;
            let target_variant = &column.target_variant;
            let source_type = &column.source.ty;
            let source_variant = &column.source.variant;
            quote! {
                #private::outbox_column::<#outbox, #source_type, _>(
                    Column::#source_variant,
                    <#target_columns>::#target_variant,
                    |#event| &#event.#target,
                )
            }
        });
        quote!(::std::vec![#(#entries),*])
    }

    /// Generates the `Operations` value that selects which operations produce events.
    fn operations(&self) -> TokenStream {
        let private = &self.private;
        match (&self.attributes.operations, &self.attributes.profile) {
            (Some(listed), _) => {
                let [insert, update, delete] =
                    OPERATIONS.map(|operation| listed.iter().any(|name| name == operation));
                quote!(#private::Operations { insert: #insert, update: #update, delete: #delete })
            }
            (None, Some(profile)) => quote!(<#profile as #private::CaptureProfile>::OPERATIONS),
            (None, None) => quote!(#private::Operations::ALL),
        }
    }

    /// Generates compile-time checks of the profile's templates, or `None` if there is no profile.
    /// A failed check points at the profile's path in the attribute.
    fn profile_checks(&self) -> Option<TokenStream> {
        let private = &self.private;
        let profile = self.attributes.profile.as_ref()?;
        let is_sink = matches!(self.attributes.handler, Some(ChangeHandler::Sink(_)));
        let inherits_topic = self.attributes.topic.is_none() && !is_sink;
        let tenant_check = self.tenant().filter(|_| inherits_topic).map(|_| {
            let constants = quote!(<#profile as #private::CaptureProfile>);
            quote_spanned! {profile.span()=>
                const _: () = #private::check_tenant_topic(#constants::TOPIC, #constants::TENANT);
            }
        });
        Some(quote_spanned! {profile.span()=>
            #tenant_check
            const _: () = #private::check_topic(<#profile as #private::CaptureProfile>::TOPIC);
            const _: () = #private::check_ordering_key(<#profile as #private::CaptureProfile>::ORDERING_KEY);
        })
    }

    /// Generates the qualified path through which the profile's `ProfileFunctions` are called.
    /// Returns `None` if the entity has no profile.
    fn profile_functions_path(&self) -> Option<TokenStream> {
        let private = &self.private;
        let profile = self.attributes.profile.as_ref()?;
        Some(quote_spanned! {profile.span()=>
            <<#profile as #private::CaptureProfile>::Functions as #private::ProfileFunctions<
                <Entity as #private::CapturedEntity>::Outbox,
            >>
        })
    }

    /// Generates an `Option` of the profile's function `name`.
    ///
    /// The generated expression evaluates to `None` if there is no profile, or if the profile
    /// defines no functions (`Functions = ()`).
    fn profile_function(&self, name: &str) -> TokenStream {
        match self.profile_functions_path() {
            Some(functions) => {
                let name = format_ident!("{name}");
                quote!((!#functions::ARE_NONE).then_some(#functions::#name::<Entity>))
            }
            None => quote!(::core::option::Option::None),
        }
    }

    /// Generates the `topic` and `topic_with` fields.
    fn topic(&self) -> TemplatedFields {
        let private = &self.private;
        let none = quote!(::core::option::Option::None);
        let parsed = |text| {
            let pieces = template::parse(text, TemplateKind::Topic);
            self.template_pieces(&pieces.unwrap_or_default())
        };
        match (&self.attributes.topic, &self.attributes.profile) {
            (Some(TopicSource::Template(template, _)), _) => TemplatedFields {
                template: self.template_pieces(template),
                function: none,
            },
            (Some(TopicSource::Function(function)), _) => TemplatedFields {
                template: parsed(FUNCTION_TOPIC),
                function: self.user_function(function, "topic_of"),
            },
            (None, Some(profile)) => TemplatedFields {
                template: quote! {
                    ::std::borrow::Cow::Owned(#private::topic_pieces(<#profile as #private::CaptureProfile>::TOPIC))
                },
                function: self.profile_function("topic"),
            },
            (None, None) => TemplatedFields {
                template: parsed(DEFAULT_TOPIC),
                function: none,
            },
        }
    }

    /// Generates the `ordering_key` and `ordering_key_with` fields.
    ///
    /// The `ordering_key` template is an `Option`, in which `None` means unordered.
    fn ordering_key(&self) -> TemplatedFields {
        let private = &self.private;
        let none = quote!(::core::option::Option::None);
        let some = |pieces: TokenStream| quote!(::core::option::Option::Some(#pieces));
        let default_template = || {
            let pieces = template::parse(DEFAULT_ORDERING_KEY, TemplateKind::OrderingKey);
            some(self.template_pieces(&pieces.unwrap_or_default()))
        };
        match (&self.attributes.ordering_key, &self.attributes.profile) {
            (Some(OrderingKeySource::Unordered), _) => TemplatedFields {
                template: none.clone(),
                function: none,
            },
            (Some(OrderingKeySource::Template(template, _)), _) => TemplatedFields {
                template: some(self.template_pieces(template)),
                function: none,
            },
            (Some(OrderingKeySource::Function(function)), _) => TemplatedFields {
                template: default_template(),
                function: self.user_function(function, "ordering_key_of"),
            },
            (None, Some(profile)) => TemplatedFields {
                template: quote! {
                    <#profile as #private::CaptureProfile>::ORDERING_KEY
                        .map(|template| ::std::borrow::Cow::Owned(#private::ordering_key_pieces(template)))
                },
                function: self.profile_function("ordering_key"),
            },
            (None, None) => TemplatedFields {
                template: default_template(),
                function: none,
            },
        }
    }

    /// Generates `Some(closure)`, where the closure calls the user's `topic_with` or
    /// `ordering_key_with` function.
    ///
    /// `adapter` names the function in `__private` that normalises the return value to a `Result`.
    /// The user's function may return either a plain value or a `Result`.
    fn user_function(&self, function: &Path, adapter: &str) -> TokenStream {
        let private = &self.private;
        let adapter = format_ident!("{adapter}");
        let change = hygienic_ident("change");
        // The span makes type errors point at the function's path in the attribute.
        let call = quote_spanned!(function.span()=> #private::#adapter(#function(#change)));
        quote!(::core::option::Option::Some(|#change: &#private::CapturedChange<Entity>| #call))
    }

    /// Generates the code that passes a statement's changes to the entity's `extend`, `extend_many`
    /// or `sink`. An entity that sets none of them falls back to its profile's `extend_many`, if
    /// any.
    fn change_handler(&self) -> HandlerTokens {
        let private = &self.private;
        // `db` and `changes` are the parameters that `handler_method` declares.
        let db = hygienic_ident("db");
        let changes = hygienic_ident("changes");
        // Generates a closure that converts the handler's error to a `DbErr`. `option` names the
        // capture option for the error message.
        let error_mapper =
            |option: &str| quote!(|error| #private::refused::<Entity>(#option, error));
        let extensions_type = quote!(#private::Extensions<Self>);
        let make_extend_method =
            |body: TokenStream| self.handler_method("extend_changes", &extensions_type, &body);
        match &self.attributes.handler {
            Some(ChangeHandler::Extend(function)) => {
                let to_db_err = error_mapper("extend");
                let change = hygienic_ident("change");
                let extensions = hygienic_ident("extensions");
                let call = quote_spanned!(function.span()=> #function(#db, #change).await);
                let body = quote! {
                    let mut #extensions = ::std::vec::Vec::with_capacity(#changes.len());
                    for #change in #changes {
                        #extensions.push(#call.map_err(#to_db_err)?);
                    }
                    ::core::result::Result::Ok(#extensions)
                };
                HandlerTokens {
                    kind: quote!(#private::Code::Extend),
                    method: Some(make_extend_method(body)),
                }
            }
            Some(ChangeHandler::ExtendMany(function)) => {
                let to_db_err = error_mapper("extend_many");
                let call = quote_spanned!(function.span()=> #function(#db, #changes).await);
                let body = quote!(#call.map_err(#to_db_err));
                HandlerTokens {
                    kind: quote!(#private::Code::Extend),
                    method: Some(make_extend_method(body)),
                }
            }
            Some(ChangeHandler::Sink(sink)) => {
                let to_db_err = error_mapper("sink");
                let call = quote_spanned!(sink.span()=> <#sink as #private::ChangeSink<Entity>>::write(#db, #changes));
                let body = quote!(#call.await.map_err(#to_db_err));
                HandlerTokens {
                    kind: quote!(#private::Code::Sink),
                    method: Some(self.handler_method("sink_changes", &quote!(()), &body)),
                }
            }
            None => match self.profile_functions_path() {
                Some(functions) => {
                    let to_db_err = error_mapper("profile");
                    let body =
                        quote!(#functions::extend_many(#db, #changes).await.map_err(#to_db_err));
                    HandlerTokens {
                        kind: quote! {
                            if #functions::ARE_NONE { #private::Code::None } else { #private::Code::Extend }
                        },
                        method: Some(make_extend_method(body)),
                    }
                }
                None => HandlerTokens {
                    kind: quote!(#private::Code::None),
                    method: None,
                },
            },
        }
    }

    /// Generates the `CapturedEntity` method `name`, which returns a boxed future of
    /// `Result<ok_type, DbErr>`. `body` can refer to the method's parameters as
    /// `hygienic_ident("db")` and `hygienic_ident("changes")`.
    fn handler_method(&self, name: &str, ok_type: &TokenStream, body: &TokenStream) -> TokenStream {
        let private = &self.private;
        let sea_orm = quote!(#private::sea_orm);
        let name = format_ident!("{name}");
        let db = hygienic_ident("db");
        let changes = hygienic_ident("changes");
        quote! {
            fn #name<'c, C: #sea_orm::ConnectionTrait>(
                #db: &'c C,
                #changes: ::std::vec::Vec<#private::CapturedChange<Self>>,
            ) -> #private::BoxFuture<'c, ::core::result::Result<#ok_type, #sea_orm::DbErr>> {
                ::std::boxed::Box::pin(async move { #body })
            }
        }
    }

    /// Generates a slice of `(field name, closure)` with an entry for each `json_with` column. The
    /// closure passes the model's field to the user's function and serialises the result.
    fn json_with(&self) -> TokenStream {
        let private = &self.private;
        let model = hygienic_ident("model");
        let entries = self.stored_columns.iter().filter_map(|column| {
            let function = column.json_with.as_ref()?;
            let name = &column.field_name;
            // Give the argument `&(model).field` the span of the function's path, so that type
            // errors point at the attribute. `model` must keep its own span, or it would no longer
            // resolve to the closure's parameter. The parentheses around it carry the path's span
            // instead.
            let mut field = column.ident.clone();
            field.set_span(function.span());
            let value = quote_spanned!(function.span()=> &#function(&(#model).#field));
            let json = quote_spanned!(function.span()=> #private::json_form(#name, #value));
            Some(quote!((#name, |#model: &Model| #json)))
        });
        quote!(&[#(#entries),*])
    }

    /// Generates a `Cow<'static, [Piece]>` with the pieces of `template`.
    fn template_pieces(&self, template: &Template) -> TokenStream {
        let private = &self.private;
        let pieces = template.iter().map(|piece| match piece {
            Piece::Text(text) => quote!(#private::Piece::Text(#text)),
            Piece::Column(field) => quote!(#private::Piece::Column(#field)),
            Piece::Placeholder(variant) => {
                let variant = format_ident!("{variant}");
                quote!(#private::Piece::#variant)
            }
        });
        quote!(::std::borrow::Cow::Borrowed(&[#(#pieces),*]))
    }
}

/// Returns an identifier for a generated local variable.
///
/// Its `mixed_site` span stops it from shadowing a user's path of the same name, such as a function
/// called `change`.
fn hygienic_ident(name: &str) -> Ident {
    Ident::new(name, Span::mixed_site())
}

/// Generates a slice of `(field name, Column::Variant)` pairs.
fn column_slice<'a>(columns: impl IntoIterator<Item = &'a Column>) -> TokenStream {
    let entries = columns.into_iter().map(|column| {
        let field_name = &column.field_name;
        let variant = &column.variant;
        quote!((#field_name, Column::#variant))
    });
    quote!(&[#(#entries),*])
}
