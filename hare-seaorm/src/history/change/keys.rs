//! Converts primary keys to and from the JSON in which events record them.

use itertools::Itertools;
use sea_orm::Value;
use serde_json::value::RawValue;

use super::image::Image;
use crate::capture::{AnyEntity, Column, Key, RowChange, value_from_json};
use crate::error::Error;
use crate::json::JsonText;

/// Returns a primary key as the JSON text that events have in `pk`.
///
/// Rows are identified by this text instead of by [`Key`]. Two `Key` values for the same row can
/// differ in details that the database does not store, such as the nanoseconds of a timestamp.
pub(in crate::history) fn key_text(entity: &'static AnyEntity, key: Key) -> Result<String, Error> {
    let mut text = String::new();
    RowChange::deleted_key(entity, key).write_key(&mut text)?;
    Ok(text)
}

/// Normalises an event's `pk`, so that it can be compared with the result of [`key_text`]. Returns
/// `None` if it is not a valid key of the entity.
pub(in crate::history) fn key_text_from_pk(
    entity: &'static AnyEntity,
    pk: &JsonText,
) -> Option<String> {
    key_text(entity, key_from_pk(entity, pk)?).ok()
}

/// Parses an event's `pk`, which is a single value, or an object for a composite key. Returns
/// `None` if it does not fit the entity's key columns.
pub(in crate::history) fn key_from_pk(entity: &AnyEntity, pk: &JsonText) -> Option<Key> {
    if let Ok(column) = entity.key().exactly_one() {
        let text: Box<RawValue> = pk.parse().ok()?;
        let value = value_from_json(column, text.get(), false)?;
        return Some(Key::from_iter([value]));
    }
    key_from_members(entity, &pk.parse().ok()?)
}

/// Extracts the primary key from a row's image, the JSON object in which an event records the row.
///
/// Returns `None` if a key column is missing, does not fit its type, or uses `json_with`, whose
/// output cannot be converted back to a value.
pub(in crate::history) fn key_from_image(entity: &AnyEntity, image: &Image) -> Option<Key> {
    if entity.key().any(|column| column.json_with.is_some()) {
        return None;
    }
    key_from_members(entity, image)
}

/// Builds a key from the members that are named after the key's fields. Returns `None` if one is
/// missing or does not fit its type.
fn key_from_members(entity: &AnyEntity, members: &Image) -> Option<Key> {
    let value = |column: &Column| value_from_json(column, members.get(column.field)?.get(), false);
    entity.key().map(value).collect()
}

/// Returns true if two values are different texts that are equal apart from case and trailing
/// spaces, which a collation may ignore.
pub(in crate::history) fn is_respelling(a: &Value, b: &Value) -> bool {
    let fold = |text: &str| text.trim_end_matches(' ').to_lowercase();
    matches!((a, b), (Value::String(Some(a)), Value::String(Some(b))) if a != b && fold(a) == fold(b))
}
