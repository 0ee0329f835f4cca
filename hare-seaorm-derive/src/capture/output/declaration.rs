//! Generates `impl CapturedEntity`, whose `Declaration` passes the capture options to the library.
//!
//! Most options are resolved in the same order: the entity's attribute, then its profile, then the
//! default. A *profile* is a type that implements `CaptureProfile` and holds shared defaults. The
//! macro cannot read those defaults, so the generated code refers to the profile's associated
//! items.

use proc_macro2::{Span, TokenStream};
use quote::{ToTokens, format_ident, quote, quote_spanned};
use syn::spanned::Spanned;
use syn::{Ident, Path};

use crate::attributes::{
    ChangeHandler, ColumnSelection, OPERATIONS, OrderingKeySource, TopicSource,
};
use crate::capture::columns::Column;
use crate::capture::entity::CheckedEntity;
use crate::syntax::{none, optional};
use crate::template::{self, Piece, Template, TemplateKind};

const DEFAULT_TOPIC: &str = "{app}.{model}.{tenant}.{operation}";
/// The template of an entity with `topic_with`, whose function alone decides about the tenant.
const FUNCTION_TOPIC: &str = "{app}.{model}.{operation}";
const DEFAULT_ORDERING_KEY: &str = "{label}:{pk}";

impl CheckedEntity<'_> {
    /// Generates `impl CapturedEntity for Entity`, preceded by the checks of the profile, if any.
    pub(super) fn captured_entity_impl(&self) -> TokenStream {
        let (private, attributes) = (&self.private, &self.attributes);
        let outbox = self.outbox_type();
        let (app, is_package_name) = (&self.app.expression, &self.app.is_package_name);
        let name = match &attributes.name {
            Some(name) => quote!(::std::string::String::from(#name)),
            None => quote!(#private::name_of_module(::core::module_path!())),
        };
        let renamed_from = &attributes.renamed_from;
        let removed_fields = &attributes.removed_fields;
        let former_fields = self.former_fields();
        let implied_fields = &self.implied_fields;
        let history = self.flag(attributes.history.then_some(true), "HISTORY");
        let triggers = self.flag(attributes.triggers.map(|(value, _)| value), "TRIGGERS");
        let payload = self.payload();
        let operations = self.operations();
        let stored = column_slice(&self.stored_columns);
        let types = self.stored_columns.iter().map(|column| &column.ty);
        let selected = column_slice(&self.selected_columns);
        let json_with = self.json_with();
        let compared = self.compared();
        let ignored = self.ignored_columns.iter().map(|column| &column.field_name);
        let coverage = self.coverage();
        let tenant = optional(self.tenant());
        let outbox_columns = self.outbox_columns();
        let sensitive = column_slice(self.stored_columns.iter().filter(|it| it.is_sensitive));
        let (topic, topic_with) = self.topic();
        let (ordering_key, ordering_key_with) = self.ordering_key();
        let may_change = attributes.ordering_key_may_change.then_some(true);
        let ordering_key_may_change = self.flag(may_change, "ORDERING_KEY_MAY_CHANGE");
        let envelope = self.variant("EnvelopeForm", attributes.envelope, "ENVELOPE", "Plain");
        let format = attributes.operation_format;
        let format = self.variant("OperationFormat", format, "OPERATION_FORMAT", "Imperative");
        let on_pool = self.variant("OnPool", attributes.on_pool, "ON_POOL", "Refuse");
        let strategy = self.variant("Strategy", attributes.strategy, "STRATEGY", "Auto");
        let (handler_kind, handler_method) = self.change_handler();
        let profile_checks = self.profile_checks();
        let before_undo = optional(attributes.before_undo.as_ref());
        quote! {
            #profile_checks

            #[automatically_derived]
            impl #private::CapturedEntity for Entity {
                type Outbox = #outbox;

                fn declaration() -> #private::Declaration<Self> {
                    #private::Declaration {
                        app: #app,
                        has_default_app: #is_package_name,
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
                        operation_format: #format,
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
        let crate_path = &self.attributes.crate_path.0;
        let explicit = self.attributes.outbox.as_ref();
        self.inherited(explicit, "Outbox", quote!(#crate_path::outbox::Entity))
    }

    /// Generates the value of an option: `explicit` if the attribute sets it, or else the profile's
    /// `item`, or `default` if there is no profile.
    fn inherited(
        &self,
        explicit: Option<impl ToTokens>,
        item: &str,
        default: TokenStream,
    ) -> TokenStream {
        let item = format_ident!("{item}");
        match (explicit, self.profile()) {
            (Some(value), _) => quote!(#value),
            (None, Some(profile)) => quote!(#profile::#item),
            (None, None) => default,
        }
    }

    /// Like [`inherited`](Self::inherited), for the variants of the library's enum `ty`.
    fn variant(&self, ty: &str, explicit: Option<&str>, item: &str, default: &str) -> TokenStream {
        let (private, ty) = (&self.private, format_ident!("{ty}"));
        let path = |variant: &str| {
            let variant = format_ident!("{variant}");
            quote!(#private::#ty::#variant)
        };
        self.inherited(explicit.map(path), item, path(default))
    }

    pub(super) fn payload(&self) -> TokenStream {
        self.variant("Payload", self.attributes.payload, "PAYLOAD", "After")
    }

    /// Generates the value of a Boolean option that is off by default.
    fn flag(&self, explicit: Option<bool>, constant: &str) -> TokenStream {
        self.inherited(explicit, constant, quote!(false))
    }

    /// Generates the qualified path of the profile's constants, if the entity has a profile.
    pub(super) fn profile(&self) -> Option<TokenStream> {
        let (private, profile) = (&self.private, self.attributes.profile.as_ref()?);
        Some(quote!(<#profile as #private::CaptureProfile>))
    }

    /// Generates a slice of `(current name, former names)` with an entry for each renamed field.
    fn former_fields(&self) -> TokenStream {
        let renamed = (self.stored_columns.iter()).filter(|column| !column.renamed_from.is_empty());
        let entries = renamed.map(|column| {
            let (field_name, former_names) = (&column.field_name, &column.renamed_from);
            quote!((#field_name, &[#(#former_names),*]))
        });
        quote!(&[#(#entries),*])
    }

    /// Generates the `Coverage`. The library applies the profile's lists at run time.
    fn coverage(&self) -> TokenStream {
        let private = &self.private;
        let empty = quote!(#private::ProfileLists::EMPTY);
        let profile = self.profile().map_or(empty, |it| quote!(#it::LISTS));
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

    /// Generates an `Option` of the columns that `skip_unchanged` compares. It evaluates to `None`
    /// unless the attribute or the profile enables that option. `ignore` implies it.
    fn compared(&self) -> TokenStream {
        let some = optional(Some(column_slice(&self.compared_columns)));
        let none = none();
        match self.profile() {
            _ if self.attributes.skip_unchanged || !self.ignored_columns.is_empty() => some,
            Some(profile) => quote!(if #profile::SKIP_UNCHANGED { #some } else { #none }),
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
        let explicit = self.attributes.operations.as_ref().map(|listed| {
            let [insert, update, delete] =
                OPERATIONS.map(|it| listed.iter().any(|name| name == it));
            quote!(#private::Operations { insert: #insert, update: #update, delete: #delete })
        });
        self.inherited(explicit, "OPERATIONS", quote!(#private::Operations::ALL))
    }

    /// Generates compile-time checks of the profile's templates, or `None` if there is no profile.
    /// A failed check points at the profile's path in the attribute.
    fn profile_checks(&self) -> Option<TokenStream> {
        let private = &self.private;
        let profile = self.attributes.profile.as_ref()?;
        let is_sink = matches!(self.attributes.handler, Some(ChangeHandler::Sink(_)));
        let inherits_topic = self.attributes.topic.is_none() && !is_sink;
        let tenant_check = self.tenant().filter(|_| inherits_topic).map(|_| {
            let constants = self.profile();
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
        let name = format_ident!("{name}");
        self.profile_functions_path().map_or_else(
            none,
            |functions| quote!((!#functions::ARE_NONE).then_some(#functions::#name::<Entity>)),
        )
    }

    /// Generates the `topic` template, and the optional function `topic_with` that overrides it.
    fn topic(&self) -> (TokenStream, TokenStream) {
        let private = &self.private;
        let parsed = |text| self.built_in_template(text, TemplateKind::Topic);
        match (&self.attributes.topic, self.profile()) {
            (Some(TopicSource::Template(template, _)), _) => {
                (self.template_pieces(template), none())
            }
            (Some(TopicSource::Function(function)), _) => (
                parsed(FUNCTION_TOPIC),
                self.user_function(function, "topic_of"),
            ),
            (None, Some(profile)) => (
                quote!(::std::borrow::Cow::Owned(#private::topic_pieces(#profile::TOPIC))),
                self.profile_function("topic"),
            ),
            (None, None) => (parsed(DEFAULT_TOPIC), none()),
        }
    }

    /// Like [`topic`](Self::topic), for `ordering_key` and `ordering_key_with`. The template is an
    /// `Option`, in which `None` means unordered.
    fn ordering_key(&self) -> (TokenStream, TokenStream) {
        let private = &self.private;
        let default = self.built_in_template(DEFAULT_ORDERING_KEY, TemplateKind::OrderingKey);
        let default = optional(Some(default));
        match (&self.attributes.ordering_key, self.profile()) {
            (Some(OrderingKeySource::Unordered), _) => (none(), none()),
            (Some(OrderingKeySource::Template(template, _)), _) => {
                (optional(Some(self.template_pieces(template))), none())
            }
            (Some(OrderingKeySource::Function(function)), _) => {
                (default, self.user_function(function, "ordering_key_of"))
            }
            (None, Some(profile)) => (
                quote! {
                    #profile::ORDERING_KEY
                        .map(|template| ::std::borrow::Cow::Owned(#private::ordering_key_pieces(template)))
                },
                self.profile_function("ordering_key"),
            ),
            (None, None) => (default, none()),
        }
    }

    fn built_in_template(&self, text: &str, kind: TemplateKind) -> TokenStream {
        self.template_pieces(&template::parse(text, kind).unwrap_or_default())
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

    /// Generates `Declaration::code`, and the method that passes a statement's changes to the
    /// entity's `extend`, `extend_many` or `sink`. An entity that sets none of them falls back to
    /// its profile's `extend_many`, if any.
    fn change_handler(&self) -> (TokenStream, Option<TokenStream>) {
        let Self {
            private, sea_orm, ..
        } = self;
        let (db, changes) = (hygienic_ident("db"), hygienic_ident("changes"));
        // Converts the handler's error to a `DbErr`, whose message names `option`.
        let map_err =
            |option: &str| quote!(map_err(|error| #private::refused::<Entity>(#option, error)));

        let mut code = quote!(#private::Code::Extend);
        let (mut name, mut ok_type) = (quote!(extend_changes), quote!(#private::Extensions<Self>));
        let body = match (&self.attributes.handler, self.profile_functions_path()) {
            (Some(ChangeHandler::Extend(function)), _) => {
                let map_err = map_err("extend");
                let (change, extensions) = (hygienic_ident("change"), hygienic_ident("extensions"));
                let call = quote_spanned!(function.span()=> #function(#db, #change).await);
                quote! {
                    let mut #extensions = ::std::vec::Vec::with_capacity(#changes.len());
                    for #change in #changes {
                        #extensions.push(#call.#map_err?);
                    }
                    ::core::result::Result::Ok(#extensions)
                }
            }
            (Some(ChangeHandler::ExtendMany(function)), _) => {
                let map_err = map_err("extend_many");
                let call = quote_spanned!(function.span()=> #function(#db, #changes).await);
                quote!(#call.#map_err)
            }
            (Some(ChangeHandler::Sink(sink)), _) => {
                (code, name, ok_type) = (
                    quote!(#private::Code::Sink),
                    quote!(sink_changes),
                    quote!(()),
                );
                let map_err = map_err("sink");
                let call = quote_spanned!(sink.span()=> <#sink as #private::ChangeSink<Entity>>::write(#db, #changes));
                quote!(#call.await.#map_err)
            }
            (None, Some(functions)) => {
                code = quote!(if #functions::ARE_NONE { #private::Code::None } else { #code });
                let map_err = map_err("profile");
                quote!(#functions::extend_many(#db, #changes).await.#map_err)
            }
            (None, None) => return (quote!(#private::Code::None), None),
        };
        let method = quote! {
            fn #name<'c, C: #sea_orm::ConnectionTrait>(
                #db: &'c C,
                #changes: ::std::vec::Vec<#private::CapturedChange<Self>>,
            ) -> #private::BoxFuture<'c, ::core::result::Result<#ok_type, #sea_orm::DbErr>> {
                ::std::boxed::Box::pin(async move { #body })
            }
        };
        (code, Some(method))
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
