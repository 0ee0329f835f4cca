//! A row as an event records it, and the conversion of its JSON back to column values.

use sea_orm::sea_query::{ArrayType, ColumnType, Expr, ExprTrait};
use sea_orm::{DbBackend, Value};
use serde_json::value::RawValue;

use super::image::{Image, json_eq, parse_object};
use crate::capture::{AnyEntity, Column, Row, exact_values, value_from_json, write_image};
use crate::error::Error;
use crate::json::{JsonText, write_value};

/// The values that an event records for a row before or after a change, by field name.
#[derive(Clone, Default)]
pub(in crate::history) struct RecordedRow {
    /// The event's `before` or `after` object, called its *image*.
    pub(in crate::history) image: Image,
    /// The *exact entries*, from the payload's `hare_exact` key. They hold the values that the
    /// image cannot represent: times with nanoseconds, and the JSON document `null` as opposed to
    /// SQL `NULL`. Events written by release `31edf3e` have none.
    pub(super) exact: Image,
    /// The fields that the image had until they were erased.
    pub(in crate::history) erased: Vec<String>,
}

impl RecordedRow {
    pub(in crate::history) fn new(image: &JsonText, exact: Option<&JsonText>) -> Self {
        Self {
            image: parse_object(Some(image)),
            exact: parse_object(exact),
            erased: Vec::new(),
        }
    }

    /// Returns the values that an event of this row would record.
    pub(in crate::history) fn from_row(row: &Row) -> Result<Self, Error> {
        let exact = exact_values(row)?.map(JsonText::from_trusted);
        let mut image = String::new();
        write_image(&mut image, Some(row))?;
        Ok(Self::new(&JsonText::from_trusted(image), exact.as_ref()))
    }

    /// Returns a column's JSON, preferring its exact entry. Returns `None` if the image does not
    /// have the column.
    pub(in crate::history) fn json(&self, column: &Column) -> Option<&RawValue> {
        let in_image = self.image.get(column.field)?;
        Some(self.exact.get(column.field).unwrap_or(in_image))
    }

    /// Returns true if the event was written without the column, as opposed to losing it later.
    pub(in crate::history) fn never_had(&self, column: &Column) -> bool {
        !self.image.contains_key(column.field)
            && !self.erased.iter().any(|name| name == column.field)
    }

    /// Returns true if a `null` in this column means SQL `NULL`, and not the JSON document `null`.
    pub(in crate::history) fn may_be_sql_null(&self, column: &Column) -> bool {
        !self.exact.contains_key(column.field)
            && column.kind.as_ref().is_some_and(|kind| kind.may_be_null)
    }

    /// Returns the value of a column. Returns `None` if the column is not recorded, uses
    /// `json_with`, is a vector, or has a value that does not fit the field's current type.
    pub(in crate::history) fn value(&self, column: &Column) -> Option<Value> {
        parse_value(column, self.json(column)?, self.may_be_sql_null(column))
    }

    /// Returns an expression that writes the recorded value to the column. Returns `None` if the
    /// value cannot be restored, for the reasons listed at [`value`](Self::value).
    pub(in crate::history) fn expr(&self, column: &Column, backend: DbBackend) -> Option<Expr> {
        let kind = column.kind.as_ref()?;
        let text = self.json(column)?.get();
        if !kind.is_document || column.json_with.is_some() || text == "null" {
            return Some(column.value_expr(self.value(column)?));
        }
        // Bind the value of a JSON column as text. Parsing it into a `serde_json::Value` would
        // round numbers beyond 64 bits.
        let document = Expr::val(text);
        Some(match backend {
            DbBackend::Postgres if kind.is_list => Expr::cust_with_expr(
                "ARRAY(SELECT json_array_elements(CAST($1 AS json)))",
                document,
            ),
            DbBackend::Postgres => document.cast_as("json"),
            _ => document,
        })
    }

    /// Returns true if both rows record the same JSON for a column, including its exact entry.
    /// Returns false if either row lacks the column.
    pub(in crate::history) fn has_same_json(&self, other: &Self, column: &Column) -> bool {
        let both = self.json(column).zip(other.json(column));
        both.is_some_and(|(a, b)| json_eq(a, b))
            && self.may_be_sql_null(column) == other.may_be_sql_null(column)
    }

    /// Returns true if the two images have equal values in `columns`. A column that either image
    /// lacks is skipped, and exact entries are ignored.
    ///
    /// Texts that differ are parsed and compared as values, because equal values can have different
    /// texts. PostgreSQL and Rust format floats differently, and a migration can change the scale
    /// of a decimal.
    pub(in crate::history) fn agrees_with<'c>(
        &self,
        other: &Self,
        mut columns: impl Iterator<Item = &'c Column>,
    ) -> bool {
        columns.all(|column| {
            let both = (self.image.get(column.field)).zip(other.image.get(column.field));
            both.is_none_or(|(a, b)| json_eq(a, b) || is_equal_value(column, a, b))
        })
    }

    /// Returns the columns in which the two images do not [agree](Self::agrees_with).
    pub(in crate::history) fn differing_columns<'e>(
        &self,
        other: &Self,
        entity: &'e AnyEntity,
    ) -> Vec<&'e Column> {
        entity
            .model_columns()
            .filter(|column| !self.agrees_with(other, std::iter::once(*column)))
            .collect()
    }

    /// Replaces a column's value with the one in `other`.
    pub(in crate::history) fn copy_column(&mut self, other: &Self, column: &Column) {
        for (to, from) in [
            (&mut self.image, &other.image),
            (&mut self.exact, &other.exact),
        ] {
            match from.get(column.field) {
                Some(json) => to.insert(column.field.to_owned(), json.clone()),
                None => to.remove(column.field),
            };
        }
    }

    /// Removes a column's value.
    pub(in crate::history) fn remove_column(&mut self, column: &Column) {
        self.image.remove(column.field);
        self.exact.remove(column.field);
    }

    /// Returns true if both rows have the same exact entries.
    pub(in crate::history) fn has_same_exact_values(&self, other: &Self) -> bool {
        let mut values = self.exact.values().zip(other.exact.values());
        self.exact.keys().eq(other.exact.keys()) && values.all(|(a, b)| json_eq(a, b))
    }

    /// Returns the first recorded field that the entity neither has nor declares as removed.
    pub(in crate::history) fn unknown_field(&self, entity: &AnyEntity) -> Option<&str> {
        let mut fields = self.image.keys().chain(&self.erased).map(String::as_str);
        fields.find(|field| !is_known_field(entity, field))
    }
}

/// Returns true if the entity has this field, or declares it as removed.
pub(in crate::history) fn is_known_field(entity: &AnyEntity, field: &str) -> bool {
    entity.model_columns().any(|column| column.field == field)
        || entity.removed_fields.contains(&field)
}

/// Converts a column's JSON back to its value. Returns `None` if the column uses `json_with` or is
/// a vector, or if the JSON does not fit the column's type.
fn parse_value(column: &Column, json: &RawValue, may_be_sql_null: bool) -> Option<Value> {
    if column.json_with.is_some() || matches!(column.kind.as_ref()?.column, ColumnType::Vector(_)) {
        return None;
    }
    value_from_json(column, json.get(), may_be_sql_null)
}

/// Returns true if both texts parse to the same value of the column's type.
///
/// JSON columns are not compared in that way, because parsing rounds long numbers and could make
/// two different documents look equal.
fn is_equal_value(column: &Column, a: &RawValue, b: &RawValue) -> bool {
    let kind = column.kind.as_ref();
    if kind.is_some_and(|kind| kind.is_document && kind.is_list) {
        // A stored event can contain a `Vec<Json>` in its parsed form.
        return is_parsed_form(column, a, b) || is_parsed_form(column, b, a);
    }
    if kind.is_none_or(|kind| kind.element == ArrayType::Json) {
        return false;
    }
    let values = parse_value(column, a, true).zip(parse_value(column, b, true));
    values.is_some_and(|(a, b)| a == b)
}

/// Returns true if parsing `stored` and encoding it again yields `recorded`.
fn is_parsed_form(column: &Column, recorded: &RawValue, stored: &RawValue) -> bool {
    let mut text = String::new();
    parse_value(column, stored, true)
        .is_some_and(|value| write_value(&mut text, &value).is_ok() && text == recorded.get())
}
