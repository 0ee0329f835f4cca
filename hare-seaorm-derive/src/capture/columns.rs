//! Classifies an entity's fields as columns, relations or ignored fields, as SeaORM does.

use darling::error::Accumulator;
use proc_macro2::Span;
use syn::{Field, Ident, LitStr, Path, Type};

use super::secret_names::looks_secret;
use crate::attributes::FieldAttributes;
use crate::diagnostics::Report;
use crate::sea_orm::{SeaOrmAttributes, default_variant, is_relation};
use crate::syntax::{ident_name, is_type_named};

/// A field that is stored as a column of the entity's table.
#[derive(Debug, Clone)]
pub(super) struct Column {
    /// The field's identifier.
    pub(super) ident: Ident,
    /// The field's name, without `r#`.
    pub(super) field_name: String,
    pub(super) ty: Type,
    /// The variant of the entity's `Column` enum.
    pub(super) variant: Ident,
    /// Whether the field is marked `primary_key`. Always false in SeaORM's expanded format.
    pub(super) is_primary_key: bool,
    /// If true, events omit the value, unless `fields(...)` lists it and `json_with` masks it.
    pub(super) is_sensitive: bool,
    /// The span of the `tenant` key, if the field has it.
    pub(super) tenant: Option<Span>,
    /// Whether the name of the field or of its column suggests a secret.
    pub(super) looks_secret: bool,
    /// The user's function that converts the value for JSON output.
    pub(super) json_with: Option<Path>,
    /// The field's former names.
    pub(super) renamed_from: Vec<LitStr>,
    /// The column's former name in the database, from `#[sea_orm(renamed_from = "...")]`.
    pub(super) former_column: Option<LitStr>,
}

/// A column is identified by its variant.
impl PartialEq for Column {
    fn eq(&self, other: &Self) -> bool {
        self.variant == other.variant
    }
}

/// How a field maps to the entity's table.
#[derive(Debug)]
pub(super) enum FieldKind {
    Stored(Box<Column>),
    /// A field marked `#[sea_orm(ignore)]`.
    Ignored,
    /// A `BelongsTo` or `HasOne` relation whose foreign key is in this table. Holds the `Column`
    /// variants of the foreign key.
    BelongsTo(Vec<Ident>),
    /// A relation without a usable `from` attribute. Any foreign key is declared in a handwritten
    /// `Relation`, which the macro cannot see.
    Undeclared,
    /// A relation whose foreign key is in another table.
    Reverse,
}

/// A classified field of the `Model` or `ModelEx` struct.
#[derive(Debug)]
pub(super) struct ModelField {
    /// The field's name, without `r#`.
    pub(super) name: String,
    pub(super) kind: FieldKind,
}

impl ModelField {
    /// Classifies a field of `table`, and reports any errors in its `#[hare(...)]` attributes.
    ///
    /// Returns `None`, and reports an error, for a column whose name yields no valid `Column`
    /// variant. An unnamed field yields `None` without an error.
    pub(super) fn parse(table: &str, field: &Field, errors: &mut Accumulator) -> Option<Self> {
        let ident = field.ident.as_ref()?;
        let name = ident_name(ident);
        let hare = FieldAttributes::parse(&field.attrs, errors);
        let sea_orm = SeaOrmAttributes::parse(&field.attrs);

        let kind = if is_reverse_relation(&field.ty, &sea_orm) {
            FieldKind::Reverse
        } else if is_relation(&field.ty) {
            sea_orm
                .string_value("from")
                .and_then(foreign_key_variants)
                .map_or(FieldKind::Undeclared, FieldKind::BelongsTo)
        } else if sea_orm.has("ignore") {
            FieldKind::Ignored
        } else {
            let Some(variant) = sea_orm.column_variant(ident) else {
                let message = format!("cannot derive a `Column` variant name from `{name}`");
                errors.report(ident.span(), message);
                return None;
            };
            FieldKind::Stored(Box::new(Column {
                ident: ident.clone(),
                field_name: name.clone(),
                ty: field.ty.clone(),
                variant,
                is_primary_key: sea_orm.has("primary_key"),
                is_sensitive: hare.spans.contains_key("sensitive"),
                tenant: hare.spans.get("tenant").copied(),
                looks_secret: looks_secret(table, &name, &field.ty)
                    || (sea_orm.string_value("column_name"))
                        .is_some_and(|column| looks_secret(table, &column.value(), &field.ty)),
                json_with: hare.json_with.clone(),
                renamed_from: hare.renamed_from.clone(),
                former_column: sea_orm.string_value("renamed_from").cloned(),
            }))
        };

        let model_field = Self { name, kind };
        model_field.check_attributes(&hare, errors);
        Some(model_field)
    }

    /// Reports each `#[hare(...)]` key that is not allowed on this field.
    ///
    /// All keys require a stored column. `sensitive` and `json_with` are also not allowed on a
    /// primary key column.
    fn check_attributes(&self, hare: &FieldAttributes, errors: &mut Accumulator) {
        // Each key, with the reason to reject it on a primary key column.
        let keys = [
            (
                "sensitive",
                Some("every event contains the primary key in `pk`"),
            ),
            ("json_with", Some("its value must match the event's `pk`")),
            ("renamed_from", None),
            ("tenant", None),
        ];
        let name = &self.name;
        for (key, objection) in keys {
            let Some(&span) = hare.spans.get(key) else {
                continue;
            };
            let not_a_column =
                |reason| format!("`{key}` can only be used on a column, but `{name}` {reason}");
            let message = match (&self.kind, objection) {
                (FieldKind::Stored(column), Some(reason)) if column.is_primary_key => {
                    format!("`{key}` cannot be used on the primary key column `{name}`: {reason}")
                }
                (FieldKind::Stored(_), _) => continue,
                (FieldKind::Ignored, _) => not_a_column("is marked `#[sea_orm(ignore)]`"),
                (FieldKind::BelongsTo(_) | FieldKind::Undeclared, _) => {
                    not_a_column("is a relation; annotate its foreign key columns instead")
                }
                (FieldKind::Reverse, _) => not_a_column("is a reverse relation"),
            };
            errors.report(span, message);
        }
    }
}

/// Returns the fields that are columns, in declaration order.
pub(super) fn stored_columns(fields: &[ModelField]) -> impl Iterator<Item = &Column> {
    fields.iter().filter_map(|field| match &field.kind {
        FieldKind::Stored(column) => Some(&**column),
        _ => None,
    })
}

/// Returns true if a field with this type and these attributes is a relation whose foreign key is
/// in another table.
fn is_reverse_relation(ty: &Type, sea_orm: &SeaOrmAttributes) -> bool {
    // A `HasOne` field can be on either side of a foreign key. The key is in another table if the
    // field is marked `has_one`, or if it is a `self_ref` through a junction table (`via`).
    let is_marked_reverse =
        sea_orm.has("has_one") || (sea_orm.has("self_ref") && sea_orm.has("via"));
    is_type_named(ty, "HasMany") || (is_type_named(ty, "HasOne") && is_marked_reverse)
}

/// Returns the `Column` variants that a relation's `from` attribute lists, or `None` if the
/// attribute is empty or malformed. The attribute looks like `"book_id"`, `"Column::BookId"` or
/// `"(shelf, slot)"`.
fn foreign_key_variants(from: &LitStr) -> Option<Vec<Ident>> {
    let to_variant = |path: &str| {
        let path: Path = syn::parse_str(path).ok()?;
        default_variant(&ident_name(&path.segments.last()?.ident), from.span())
    };
    let variants = from
        .value()
        .split(['(', ',', ')'])
        .filter(|path| !path.trim().is_empty())
        .map(to_variant)
        .collect::<Option<Vec<_>>>()?;
    (!variants.is_empty()).then_some(variants)
}

#[cfg(test)]
mod tests {
    use darling::Error;
    use syn::parse_quote;

    use super::*;
    use crate::diagnostics;

    /// Returns a line for each field: its name, followed by its `Column` variant, its foreign key
    /// columns or its kind.
    fn summarize(item: syn::ItemStruct) -> Vec<String> {
        let mut errors = Error::accumulator();
        let lines = item
            .fields
            .iter()
            .map(|field| {
                let ModelField { name, kind } =
                    ModelField::parse("", field, &mut errors).expect("a name");
                match kind {
                    FieldKind::Stored(column) => format!("{name}: {}", column.variant),
                    FieldKind::BelongsTo(columns) => {
                        format!("{name}: by {}", diagnostics::quoted_list(&columns))
                    }
                    other => format!("{name}: {other:?}"),
                }
            })
            .collect();
        errors.finish_with(lines).expect("no errors")
    }

    #[test]
    fn variants_are_named_as_sea_orm_names_them() {
        let fields = summarize(parse_quote! {
            struct Model {
                id: i32,
                r#type: String,
                due_at: String,
                self_: i32,
                _private: i32,
                line2_text: String,
                #[sea_orm(column_name = "s", enum_name = "State", indexed)]
                status: String,
                #[sea_orm(column_type = "Decimal(Some((10, 2)))", default_value = 0)]
                fee: Decimal,
            }
        });
        let expected = [
            "id: Id",
            "type: Type",
            "due_at: DueAt",
            "self_: Self_",
            "_private: Private",
            "line2_text: Line2Text",
            "status: State",
            "fee: Fee",
        ];
        assert_eq!(fields, expected);
    }

    #[test]
    fn a_primary_key_is_not_sensitive() {
        let error_of = |field: syn::Field| {
            let mut errors = Error::accumulator();
            ModelField::parse("", &field, &mut errors);
            errors.finish().err().map(|error| error.to_string())
        };
        let error = error_of(
            parse_quote!(#[hare(sensitive)] #[sea_orm(primary_key, auto_increment = false)] iban: String),
        );
        assert!(error.is_some_and(|message| {
            message.contains("`sensitive` cannot be used on the primary key column `iban`")
        }));
        assert_eq!(
            error_of(parse_quote!(#[sea_orm(unique)] #[hare(sensitive)] iban: String)),
            None
        );
    }

    #[test]
    fn relations_are_classified_by_their_foreign_keys() {
        let fields = summarize(parse_quote! {
            struct ModelEx {
                #[sea_orm(belongs_to, from = "book_id", to = "id")]
                book: BelongsTo<super::book::Entity>,
                #[sea_orm(belongs_to, from = "(shelf, Column::Place)", to = "(a, b)")]
                spot: HasOne<super::spot::Entity>,
                #[sea_orm(self_ref, relation_enum = "Parent", from = "parent_id", to = "id")]
                parent: HasOne<Entity>,
                #[sea_orm(has_one)]
                fine: HasOne<super::fine::Entity>,
                #[sea_orm(has_many, via = "loan_tag")]
                tags: HasMany<super::tag::Entity>,
                member: BelongsTo<Option<super::member::Entity>>,
                #[sea_orm(ignore)]
                cached: i32,
            }
        });
        let expected = [
            "book: by `BookId`",
            "spot: by `Shelf`, `Place`",
            "parent: by `ParentId`",
            "fine: Reverse",
            "tags: Reverse",
            "member: Undeclared",
            "cached: Ignored",
        ];
        assert_eq!(fields, expected);
    }
}
