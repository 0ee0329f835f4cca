//! Generates the constant assertions that keep secrets out of events. Unlike the macro, they can
//! read a profile. Tested in `tests/derive/tests/ui/conflict/secrets.rs`.

use proc_macro2::{Span, TokenStream};
use quote::{quote, quote_spanned};

use crate::attributes::{ChangeHandler, ColumnSelection};
use crate::capture::columns::Column;
use crate::capture::entity::CheckedEntity;

impl CheckedEntity<'_> {
    /// Generates `listed`, which names the entity or a column in the lists of its profile.
    pub(super) fn listed_impls(&self) -> Option<TokenStream> {
        self.attributes.profile.as_ref()?;
        let (vis, crate_path) = (self.vis, &self.attributes.crate_path.0);
        let entity = quote!(#crate_path::capture::ProfileEntity);
        let variants = self.stored_columns.iter().map(|column| &column.variant);
        let fields = self.stored_columns.iter().map(|column| &column.field_name);
        Some(quote! {
            const HARE_ENTRY: #entity = #entity::new::<Entity>(
                ::core::concat!(::core::module_path!(), ":", ::core::line!()),
            );
            #[allow(dead_code)]
            impl Entity {
                /// Returns this entity as an entry of its capture profile's lists.
                #vis const fn listed(self) -> #entity { HARE_ENTRY }
            }
            #[allow(dead_code, unreachable_patterns)]
            impl Column {
                /// Returns this column as an entry of its capture profile's lists.
                #vis const fn listed(self) -> #crate_path::capture::ProfileColumn {
                    HARE_ENTRY.field(match self { #(Self::#variants => #fields,)* _ => "" })
                }
            }
        })
    }

    /// Generates the assertions that fail if events would expose `column` by mistake.
    pub(super) fn secret_assertions(&self, column: &Column) -> TokenStream {
        let (private, attributes, variant) = (&self.private, &self.attributes, &column.variant);
        let profile = self.profile();
        let entry = quote!(Column::#variant.listed());
        let payload = self.payload();
        let has_rows = quote!(!::core::matches!(#payload, #private::Payload::Keys));
        let is_in_rows = self.selected_columns.contains(column) && column.json_with.is_none();
        let is_listed = is_in_rows && matches!(attributes.columns, ColumnSelection::Fields(_));

        let mut assertions = TokenStream::new();
        let mut refuse = |condition: TokenStream, why: &str| {
            let message = format!("events would contain `{}`, {why}", column.field_name);
            let span = Span::call_site().located_at(column.ident.span());
            assertions.extend(quote_spanned! {span=>
                const _: () = ::core::assert!(!(#condition), #message);
            });
        };
        let marked = "which is `sensitive`: remove it from `fields(...)`, mask it with \
                      `json_with`, or remove the mark";
        if is_listed && column.is_sensitive {
            refuse(has_rows.clone(), marked);
        } else if is_listed && let Some(profile) = &profile {
            let condition = quote!(#has_rows && #entry.is_in(#profile::SENSITIVE));
            refuse(condition, marked);
        }

        let is_sink = matches!(attributes.handler, Some(ChangeHandler::Sink(_)));
        let is_reviewed = column.is_sensitive || self.not_sensitive.contains(column);
        let hide = "mark it `#[hare(sensitive)]`, or list it in a profile's `SENSITIVE`";
        let (is_exposed, fix) = match column {
            _ if !column.looks_secret || is_reviewed || is_sink => return assertions,
            _ if column.is_primary_key => (quote!(true), "give the table another primary key"),
            _ if column.tenant.is_some() => (quote!(true), "mark another field as the tenant"),
            _ if self.ordering_columns.contains(column) => {
                (quote!(true), "remove it from `ordering_key`")
            }
            _ if self.copied_columns.iter().any(|it| it.source == *column) => {
                (quote!(true), "remove it from `outbox_columns`")
            }
            // In SeaORM's expanded format, any field can be the primary key.
            _ if !self.stored_columns.iter().any(|it| it.is_primary_key) => (quote!(true), hide),
            _ if is_listed => (has_rows, "remove it from `fields(...)`"),
            _ if is_in_rows => (has_rows, hide),
            _ => return assertions,
        };
        // `operations()` exempts no entity, because a backfill still emits its rows.
        let profile = profile.iter();
        let condition = quote! {
            #is_exposed #(&& #profile::ENTITIES.selects(#entry)
                && !#entry.is_in(#profile::SENSITIVE) && !#entry.is_in(#profile::NOT_SENSITIVE))*
        };
        let why = format!(
            "whose name suggests a secret: {fix}; to publish it, list it in `not_sensitive(...)` \
             or a profile's `NOT_SENSITIVE`"
        );
        refuse(condition, &why);
        assertions
    }
}
