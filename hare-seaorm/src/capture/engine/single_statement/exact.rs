//! SQL for the optional envelope key `hare_exact`, which holds values that an event's before and
//! after images cannot represent exactly. The result must match `capture/event/exact.rs` byte for
//! byte.
//!
//! Here, each *entry* of `hare_exact` marks a column that holds the JSON document `null`, which an
//! image cannot distinguish from SQL NULL. The Rust encoder also writes entries for times with
//! nanoseconds, but PostgreSQL does not store nanoseconds.

use itertools::Itertools;

use crate::capture::data::{AnyEntity, Column, Payload};

/// Returns true if an event of the entity may need `hare_exact`.
pub(super) fn is_possible(entity: &AnyEntity) -> bool {
    entity.payload != Payload::Keys && entity.image_columns().any(Column::is_nullable_json)
}

/// Returns SQL for one image's entries, as the text of a JSON object. The SQL evaluates to NULL if
/// there are no entries.
///
/// `column_sql` returns SQL for a column of that image. If `column_sql` returns `None`, so does
/// this function. [`is_possible`] must be true for the entity.
pub(super) fn entries(
    entity: &AnyEntity,
    column_sql: impl Fn(&Column) -> Option<String>,
) -> Option<String> {
    let member = |column: &Column| {
        // `json_typeof` accepts only `json`, so `to_json` converts a `jsonb` column first. A field
        // name is a Rust identifier and needs no escaping.
        Some(format!(
            "CASE WHEN json_typeof(to_json({})) = 'null' THEN ',\"{}\":null' END",
            column_sql(column)?,
            column.field
        ))
    };
    let columns = entity
        .image_columns()
        .filter(|column| column.is_nullable_json());
    Some(object(&columns.map(member).collect::<Option<Vec<_>>>()?))
}

/// Returns SQL for the value of `hare_exact`, from SQL for the [`entries`] of the two images. It
/// evaluates to NULL if both are NULL.
pub(super) fn value(before: &str, after: &str) -> String {
    let members = [("before", before), ("after", after)]
        .map(|(name, entries)| format!("',\"{name}\":' || {entries}"));
    format!("CAST({} AS json)", object(&members))
}

/// Returns SQL for the text of a JSON object, which evaluates to NULL if all `members` do.
///
/// Each member is SQL for a text of the form `,"key":value`. The first comma is removed.
fn object(members: &[String]) -> String {
    // This uses `||` because `concat` takes at most 100 arguments.
    let joined = members
        .iter()
        .map(|member| format!("coalesce({member}, '')"))
        .join(" || ");
    format!("('{{' || substr(nullif({joined}, ''), 2) || '}}')")
}
