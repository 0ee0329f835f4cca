//! The optional envelope key `hare_exact`, which holds values that the images cannot represent.
//!
//! An *image* is the JSON of a row in an event's `before` or `after`. It writes both SQL NULL and
//! the JSON document `null` as `null`, and truncates times to microseconds. Consumers rely on that
//! format, so the lost information goes in a separate key:
//!
//! ```json
//! "hare_exact":{"before":{"doc":null},"after":{"at":"2026-12-01T12:00:00.123456789+00:00"}}
//! ```
//!
//! Invariant: the single-statement strategy writes the same text, in
//! `engine/single_statement/exact.rs`. Tested in `tests/history/both.rs` and
//! `tests/programs/strategies/`.

use sea_orm::Value;

use crate::capture::data::{Column, Row};
use crate::error::Error;
use crate::json::{has_time_of_day, nanosecond_time, object_text};

/// The name of the envelope key.
pub(crate) const EXACT: &str = "hare_exact";

/// Appends the `hare_exact` key to an envelope whose closing brace is not yet written.
///
/// Appends nothing if the images already represent every value exactly.
pub(super) fn write_exact(
    out: &mut String,
    before: Option<&Row>,
    after: Option<&Row>,
) -> Result<(), Error> {
    let mut entries = Vec::new();
    for (name, row) in [("before", before), ("after", after)] {
        if let Some(row) = row
            && let Some(values) = exact_values(row)?
        {
            entries.push(format!("\"{name}\":{values}"));
        }
    }
    if !entries.is_empty() {
        out.push_str(&format!(",\"{EXACT}\":{{{}}}", entries.join(",")));
    }
    Ok(())
}

/// Returns a JSON object with the values that the row's image cannot represent, or `None` if there
/// are none. Columns with a `json_with` function are skipped.
///
/// # Errors
/// Returns [`Error::Validation`], naming the column, if a value cannot be encoded as JSON.
pub(crate) fn exact_values(row: &Row) -> Result<Option<String>, Error> {
    let mut members = Vec::new();
    let columns = row.entity.image_columns();
    for column in columns.filter(|column| column.json_with.is_none()) {
        members.extend(exact_value(row, column)?.map(|value| (column.field, value)));
    }
    Ok((!members.is_empty()).then(|| object_text(members)))
}

/// Returns the column's exact value as JSON, or `None` if the image already represents it exactly.
///
/// Two kinds of value need an exact form: the document `null` in a nullable JSON column, and a time
/// with digits beyond microseconds.
///
/// `Row::get` clones the value, so it is only called for nullable JSON columns and for columns with
/// a time of day.
fn exact_value(row: &Row, column: &Column) -> Result<Option<String>, Error> {
    if column.is_nullable_json() {
        let is_json_null = match row.document(column.field) {
            Some(document) => document.as_str().trim() == "null",
            None => matches!(row.get(column), Value::Json(Some(document)) if document.is_null()),
        };
        return Ok(is_json_null.then(|| "null".to_owned()));
    }
    match &column.kind {
        Some(kind) if has_time_of_day(&kind.element) => nanosecond_time(&row.get(column))
            .map_err(|error| error.into_validation(format!("the column `{}`", column.field))),
        _ => Ok(None),
    }
}
