//! Implements `skip_unchanged`: compares an updated row with its old version.
//!
//! Two values are the same if they have the same JSON form, as in an event. SQL's `=` would be
//! wrong in both directions. A collation can ignore case or trailing spaces, NaN may differ from
//! itself, and some types have no equality. A `json_with` function is not applied, because it may
//! mask a change or return different JSON for the same value. A JSON column is compared by its
//! stored text, whatever the type of its field.
//!
//! Invariant: the single-statement strategy skips the same updates, in
//! `engine/single_statement/unchanged.rs`. Tested in `tests/capture/unchanged.rs` and
//! `tests/programs/strategies/`.

use sea_orm::Value;

use crate::capture::data::{Column, Operation, Row, RowChange};
use crate::json::{nanosecond_time, write_value};

/// Where the event of a change goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Recording {
    /// To the entity's outbox or sink, and to `hare_history` if the entity copies events there.
    Everywhere,
    /// Only to `hare_history`.
    HistoryOnly,
    /// The change has no event.
    Nowhere,
}

impl RowChange<'_> {
    /// Returns where this change's event goes.
    pub(crate) fn recording(&self) -> Recording {
        let entity = self.entity;
        // Such an update was only read to check its ordering key.
        if self.operation == Operation::Update && !entity.operations.update {
            return Recording::Nowhere;
        }
        let rows = self.old_row.zip(self.after);
        let Some((old, new)) = rows.filter(|_| entity.skips_unchanged()) else {
            return Recording::Everywhere;
        };
        let is_changed = |column: &Column| !has_same_value(old, new, column);
        if entity.compared_columns().any(is_changed) {
            Recording::Everywhere
        } else if entity.history.is_some() && entity.tracked_columns().any(is_changed) {
            Recording::HistoryOnly
        } else {
            Recording::Nowhere
        }
    }
}

/// Returns true if `column` has the same value in both rows.
pub(super) fn has_same_value(old: &Row, new: &Row, column: &Column) -> bool {
    let (old_text, new_text) = (stored_text(old, column), stored_text(new, column));
    if old_text.is_some() || new_text.is_some() {
        return old_text == new_text;
    }
    let field = column.field;
    match (old.compared_document(field), new.compared_document(field)) {
        (Some(old_json), Some(new_json)) => old_json.as_str().trim() == new_json.as_str().trim(),
        _ => is_same(&old.get(column), &new.get(column)),
    }
}

/// Returns the database's text of a JSON document or a zero date, which the model may not represent
/// exactly.
///
/// Returns `None` for the document `null`, because a row that an upsert has saved as JSON keeps no
/// text for it.
fn stored_text<'r>(row: &'r Row, column: &Column) -> Option<&'r str> {
    let text = row.document(column.field)?.as_str().trim();
    (text != "null").then_some(text)
}

/// Returns true if two values of one column have the same JSON form. Uses `==` for values that have
/// no such form.
pub(super) fn is_same(old: &Value, new: &Value) -> bool {
    // For text and bytes, `==` gives the same result without encoding them.
    if matches!(old, Value::String(_) | Value::Bytes(_)) {
        return old == new;
    }
    // The JSON form does not distinguish SQL NULL from the document `null`.
    let is_null = |value: &Value| *value == value.as_null();
    match (exact_json(old), exact_json(new)) {
        (Some(old_json), Some(new_json)) => old_json == new_json && is_null(old) == is_null(new),
        _ => old == new,
    }
}

/// Returns the JSON form of `value`, with all digits of a time.
fn exact_json(value: &Value) -> Option<String> {
    if let Some(json) = nanosecond_time(value).ok()? {
        return Some(json);
    }
    let mut json = String::new();
    write_value(&mut json, value).ok()?;
    Some(json)
}

#[cfg(test)]
mod tests {
    use sea_orm::prelude::{DateTimeUtc, Json};

    use super::*;

    #[test]
    fn each_value_is_the_same_only_as_itself() {
        let time = |nanoseconds| Value::from(DateTimeUtc::from_timestamp(0, nanoseconds));
        let columns: [Vec<Value>; 4] = [
            vec![
                f64::NAN.into(),
                0.0_f64.into(),
                (-0.0_f64).into(),
                Value::Double(None),
            ],
            vec!["a".into(), "A".into(), "a ".into(), Value::String(None)],
            vec![Json::Null.into(), Json::from(1).into(), Value::Json(None)],
            vec![time(0), time(1), time(2), time(1_000)],
        ];
        for values in &columns {
            for (old_index, old) in values.iter().enumerate() {
                for (new_index, new) in values.iter().enumerate() {
                    assert_eq!(is_same(old, new), old_index == new_index, "{old:?} {new:?}");
                }
            }
        }
    }
}
