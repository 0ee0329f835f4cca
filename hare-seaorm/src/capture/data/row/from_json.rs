//! Decodes rows, keys and column values from JSON.
//!
//! During an upsert, the database reports the previous contents of each conflicting row as a JSON
//! object. The object's keys are field names, and its values are encoded like those in an event's
//! `before` and `after`.

use std::collections::HashMap;

use sea_orm::Value;
use serde_json::value::RawValue;

use super::{Row, compared_json_columns, json_columns};
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::column::Column;
use crate::capture::data::key::Key;
use crate::capture::data::stored_form::StoredForm;
use crate::error::Error;
use crate::json::{JsonText, column_value};

impl Row {
    /// Decodes a row from a JSON object that has a value for every field of the model.
    ///
    /// `prototype` is any row of the same entity. A type-erased model cannot be created from
    /// nothing, so this clones the prototype's model and overwrites its fields.
    ///
    /// In `json`, the document of a nullable JSON column must be wrapped in an array: `[null]` is
    /// the document `null`, and a bare `null` is SQL NULL.
    ///
    /// # Errors
    /// Returns [`Error::Unsupported`], naming the column, if a value is missing or does not fit the
    /// type of its field.
    pub(crate) fn from_json(prototype: &Self, json: &str) -> Result<Self, Error> {
        let entity = prototype.entity;
        let fields = parse_object(json);
        let mut model = prototype.model.clone_box();
        for column in entity.model_columns() {
            let text = field_text(&fields, column).ok_or_else(|| decode_error(entity, column))?;
            let document = unwrap_document(column, text);
            let mut try_set = |null_is_sql_null: bool| {
                value_from_json(column, document.unwrap_or(text), null_is_sql_null)
                    .is_some_and(|value| column.typed.set(&mut *model, value).is_ok())
            };
            // First read `[null]` as the JSON document `null`, and a bare `null` as SQL NULL. If
            // the field rejects the result, retry with the opposite meaning. A `Json` field that is
            // not an `Option` needs the retry: its documents are never wrapped, so its bare `null`
            // is the document.
            let null_is_sql_null = document.is_none();
            if !try_set(null_is_sql_null) && !try_set(!null_is_sql_null) {
                return Err(decode_error(entity, column));
            }
        }
        let stored_text = |column: &Column| {
            let text = field_text(&fields, column)?;
            let text = unwrap_document(column, text).unwrap_or(text);
            (text != "null").then(|| (column.field, JsonText::from_trusted(text.to_owned())))
        };
        let documents = json_columns(entity).filter_map(stored_text);
        let compared_documents = compared_json_columns(entity).filter_map(stored_text);
        Ok(Self {
            compared_documents: compared_documents.collect(),
            ..Self::new(entity, model, documents.collect())
        })
    }
}

/// Decodes the primary key from a JSON object that has a value for every key field. The object
/// can also have the [forms](AnyEntity::key_forms) that MySQL has selected, under their aliases.
///
/// # Errors
/// Returns [`Error::Unsupported`], naming the column, if a value is missing or has the wrong type.
pub(crate) fn key_from_json(entity: &AnyEntity, json: &str) -> Result<Key, Error> {
    let fields = parse_object(json);
    let stored_form = |column: &Column| {
        let form: &str = serde_json::from_str(fields.get(&column.form_alias())?.get()).ok()?;
        Some(StoredForm::parse_mysql(form))
    };
    let forms = entity.key().map(|column| stored_form(column).transpose());
    let forms = forms.collect::<Result<_, _>>()?;
    entity
        .key()
        .map(|column| {
            field_text(&fields, column)
                .and_then(|text| value_from_json(column, text, false))
                .ok_or_else(|| decode_error(entity, column))
        })
        .collect::<Result<Key, _>>()
        .map(|key| key.with_stored_forms(forms))
}

/// Decodes a value of `column` from its JSON text.
///
/// `null_is_sql_null` matters only for a JSON column. If it is true, `null` is decoded as SQL NULL,
/// and otherwise as the JSON document `null`.
///
/// Returns `None` if the text does not match the column's type, or if the column has no field.
pub(crate) fn value_from_json(
    column: &Column,
    text: &str,
    null_is_sql_null: bool,
) -> Option<Value> {
    let kind = column.kind.as_ref()?;
    #[cfg(feature = "postgres-vector")]
    if matches!(kind.column, sea_orm::ColumnType::Vector(_)) {
        return crate::json::vector_value(text);
    }
    // A `Vec<Json>` cannot hold SQL NULL, so an element `null` is always a document.
    let null_is_sql_null = null_is_sql_null && !(kind.is_list && kind.is_document);
    column_value(text, &kind.element, kind.is_list, null_is_sql_null)
}

/// Splits a JSON object into its keys and unparsed values.
///
/// Returns an empty map for invalid JSON. The caller then finds no value for the first column that
/// it looks up, and reports that column as undecodable.
fn parse_object(json: &str) -> HashMap<String, &RawValue> {
    serde_json::from_str(json).unwrap_or_default()
}

/// Returns the JSON text of the column's field, or `None` if the object has no such key.
fn field_text<'a>(fields: &HashMap<String, &'a RawValue>, column: &Column) -> Option<&'a str> {
    fields.get(column.field).copied().map(RawValue::get)
}

/// Removes the array that wraps the document of a nullable JSON column.
///
/// Returns `None` for any other column, and for SQL NULL, which is not wrapped.
fn unwrap_document<'a>(column: &Column, text: &'a str) -> Option<&'a str> {
    if !column.is_nullable_json() {
        return None;
    }
    Some(text.strip_prefix('[')?.strip_suffix(']')?.trim())
}

/// Returns the error for a column of an upsert's conflicting row that cannot be decoded.
fn decode_error(entity: &AnyEntity, column: &Column) -> Error {
    Error::cannot(
        format!("capture an upsert of `{entity}`"),
        format!(
            "the column `{}` of a conflicting row has a value that the field's type cannot hold; \
             correct the value or change the field's type",
            column.field
        ),
    )
}
