//! Defines the standard columns that every outbox has, and validates the user's extra fields.

use darling::error::Accumulator;
use proc_macro2::{Span, TokenStream};
use quote::quote;
use syn::{Field, FieldsNamed, Ident};

use crate::crate_path::CratePath;
use crate::diagnostics::Report;
use crate::keys::hare_keys;
use crate::sea_orm::{SeaOrmAttributes, default_variant, is_relation};
use crate::syntax::{ident_name, is_type_named};

/// Returns the field names in [`standard_fields`].
pub(crate) fn standard_column_names() -> Vec<String> {
    let fields = standard_fields(&CratePath::default(), false);
    let fields: FieldsNamed = syn::parse_quote!({ #fields });
    let idents = fields.named.iter().filter_map(|field| field.ident.as_ref());
    idents.map(ident_name).collect()
}

/// Generates the struct fields of the standard columns, in the order of the built-in outbox.
///
/// If `has_idempotency_index` is true, `idempotency_key` is marked as part of a unique index.
pub(super) fn standard_fields(crate_path: &CratePath, has_idempotency_index: bool) -> TokenStream {
    let private = crate_path.private_module();
    let json = quote!(#private::JsonText);
    let uuid = quote!(#private::Uuid);
    let time = quote!(#private::sea_orm::prelude::DateTimeUtc);
    let idempotency_index = has_idempotency_index.then(idempotency_index_attribute);
    // `String` and `Option` are unqualified, because SeaORM recognises them only in that form.
    //
    // `id` has a named `unique_key` instead of `unique`. With `unique`, SeaORM would generate an
    // `Entity::find_by_id` that shadows the lookup by primary key.
    quote! {
        /// The number that defines the delivery order, assigned by the database.
        #[sea_orm(primary_key)]
        pub sequence: i64,
        /// The event id, a UUIDv7. Consumers use it for deduplication.
        #[sea_orm(column_type = "Uuid", unique_key = "event_id")]
        pub id: #uuid,
        /// The kind of event, used for routing. At most 255 characters.
        pub topic: String,
        /// The JSON payload, preserved byte for byte.
        #[sea_orm(column_type = "Json")]
        pub payload: #json,
        /// The headers as a JSON object, or `{}` if there are none.
        #[sea_orm(column_type = "Json")]
        pub headers: #json,
        /// The ordering key. Events that share a key are delivered in order. `None` means that the
        /// event is unordered.
        pub ordering_key: Option<String>,
        /// The idempotency key, which prevents the event from being stored twice.
        #idempotency_index
        pub idempotency_key: Option<String>,
        /// When the event was written, by the database's clock.
        #[sea_orm(column_type = "TimestampWithTimeZone")]
        pub created_at: #time,
        /// The number of failed delivery attempts.
        pub attempts: i32,
        /// The attempt limit for this event, or `None` to use the relay's limit.
        pub max_attempts: Option<i32>,
        /// The error of the last failed attempt.
        #[sea_orm(column_type = "Text", nullable)]
        pub last_error: Option<String>,
        /// The earliest time of the next attempt, or `None` if the event is due immediately.
        #[sea_orm(column_type = "TimestampWithTimeZone")]
        pub next_attempt_at: Option<#time>,
        /// When the lease of the relay in `leased_by` expires.
        #[sea_orm(column_type = "TimestampWithTimeZone")]
        pub lease_until: Option<#time>,
        /// The relay that holds the lease.
        pub leased_by: Option<String>,
        /// The token of the current lease. Each claim sets a new token.
        #[sea_orm(column_type = "Uuid")]
        pub lease_token: Option<#uuid>,
        /// How many times the event was claimed since its last recorded outcome. Detects poison
        /// events.
        pub claims: i32,
        /// Whether this is a dead letter that no longer blocks its ordering key.
        pub releases_key: bool,
        /// When the event was delivered.
        #[sea_orm(column_type = "TimestampWithTimeZone")]
        pub published_at: Option<#time>,
        /// When the event became a dead letter.
        #[sea_orm(column_type = "TimestampWithTimeZone")]
        pub dead_lettered_at: Option<#time>,
    }
}

/// Generates the attribute that adds a column to the unique index on idempotency keys. SeaORM uses
/// the attribute when it creates a schema from the entity.
pub(super) fn idempotency_index_attribute() -> TokenStream {
    quote!(#[sea_orm(unique_key = "idempotency_key")])
}

/// A field of the user's struct, which the outbox has in addition to the standard columns.
#[derive(Debug)]
pub(super) struct ExtraField {
    pub(super) field: Field,
    /// The field's name, without `r#`.
    pub(super) name: String,
    pub(super) kind: ExtraFieldKind,
    /// The span of the `tenant` key, if the field has it.
    pub(super) tenant: Option<Span>,
}

#[derive(Debug)]
pub(super) enum ExtraFieldKind {
    Column {
        /// The variant of the entity's `Column` enum.
        variant: Ident,
        is_nullable: bool,
    },
    /// A field marked `#[sea_orm(ignore)]`.
    Ignored,
    Relation,
}

impl ExtraField {
    /// Validates and classifies `field`. `primary_key` and `#[hare]` are reported as errors, and
    /// `#[hare]` is removed from the field.
    ///
    /// Returns `None`, and reports an error, if the field collides with a standard column or its
    /// name yields no valid `Column` variant. An unnamed field yields `None` without an error.
    pub(super) fn parse(mut field: Field, errors: &mut Accumulator) -> Option<Self> {
        let ident = field.ident.clone()?;
        let name = ident_name(&ident);
        let mut tenant = None;
        for key in hare_keys(&field.attrs, errors) {
            if key.name == "tenant" {
                tenant = key.flag(errors).then_some(key.span);
            } else {
                errors.push(key.error("cannot be used on an outbox's fields; only `tenant` can"));
            }
        }
        field.attrs.retain(|it| !it.path().is_ident("hare"));
        let sea_orm = SeaOrmAttributes::parse(&field.attrs);
        if let Some(key) = sea_orm.find("primary_key") {
            errors.report(
                key.ident.span(),
                "the primary key of an outbox is always `sequence`; remove `primary_key`",
            );
        }
        if let Some((span, column)) = find_collision(&ident, &sea_orm) {
            errors.report(
                span,
                format!("`{column}` is a standard outbox column; remove or rename this field"),
            );
            return None;
        }
        let kind = if is_relation(&field.ty) {
            ExtraFieldKind::Relation
        } else if sea_orm.has("ignore") {
            ExtraFieldKind::Ignored
        } else {
            let Some(variant) = sea_orm.column_variant(&ident) else {
                let message = format!(
                    "cannot derive a `Column` variant name from `{name}`; start it with a letter"
                );
                errors.report(ident.span(), message);
                return None;
            };
            ExtraFieldKind::Column {
                variant,
                is_nullable: sea_orm.has("nullable") || is_type_named(&field.ty, "Option"),
            }
        };
        Some(Self {
            field,
            name,
            kind,
            tenant,
        })
    }
}

/// Checks whether a field collides with a standard column. If so, returns the span to report and
/// the name of the standard column.
///
/// The field's name and its `column_name` are compared case-insensitively. Its `Column` variant is
/// compared exactly, so `enum_name = "Topic"` collides with `topic`.
fn find_collision(ident: &Ident, sea_orm: &SeaOrmAttributes) -> Option<(Span, String)> {
    let standard_columns = standard_column_names();
    let column_name = sea_orm.string_value("column_name");
    let mut names = vec![(ident.span(), ident_name(ident))];
    names.extend(column_name.map(|name| (name.span(), name.value())));
    for (span, name) in names {
        let is_same = |column: &&String| column.eq_ignore_ascii_case(&name);
        if let Some(column) = standard_columns.iter().find(is_same) {
            return Some((span, column.clone()));
        }
    }
    let variant = sea_orm.column_variant(ident)?;
    let column = standard_columns
        .into_iter()
        .find(|column| default_variant(column, variant.span()).as_ref() == Some(&variant))?;
    Some((variant.span(), column))
}

#[cfg(test)]
mod tests {
    use syn::parse_quote;

    use super::*;

    #[test]
    fn a_field_collides_by_name_column_name_or_variant() {
        let collision_of = |field: Field| {
            let ident = field.ident.clone().expect("a name");
            find_collision(&ident, &SeaOrmAttributes::parse(&field.attrs)).map(|(_, column)| column)
        };
        for field in [
            parse_quote!(pub topic: String),
            parse_quote!(pub r#topic: String),
            parse_quote!(#[sea_orm(column_name = "Topic")] pub theme: String),
            parse_quote!(#[sea_orm(enum_name = "Topic")] pub theme: String),
        ] {
            assert_eq!(collision_of(field).as_deref(), Some("topic"));
        }
        let same_variant = parse_quote!(pub lease__until: String);
        assert_eq!(collision_of(same_variant).as_deref(), Some("lease_until"));
        assert_eq!(collision_of(parse_quote!(pub theme: String)), None);
    }
}
