//! Passes what the events need of each old row through the extra column `was` of `hare_written`.
//!
//! `was` is empty for an inserted row. For an updated row, it holds the before image, or a
//! placeholder if events have no before image. It can have several parts: the image, its
//! `hare_exact` entries, the [`Fingerprints`] of `skip_unchanged`, those of the fixed columns, and
//! the primary key. They are separated by `chr(1)`, which JSON cannot contain.

use super::event::{Changed, EventSpec, JsonImage};
use super::returned::{ReturnedColumns, RowVersion};
use super::unchanged::{ChangeConditions, Fingerprints};
use super::{exact, key_change};
use crate::capture::data::{AnyEntity, Column, Operation, Payload};
use crate::capture::engine::postgres::json::json_of;
use crate::capture::engine::postgres::old_row::{self, PLACEHOLDER_IMAGE};

/// A condition on `hare_written` that selects the updated rows.
pub(super) const WAS_UPDATED: &str = "\"hare_written\".\"was\" <> ''";

/// The SQL that writes and reads `was`.
pub(super) struct SavedRow {
    /// Builds the text from the old row.
    pub(super) text: String,
    pub(super) event: EventSpec,
    /// Conditions that raise an error if a fixed column has changed.
    pub(super) postconditions: Vec<String>,
}

/// Builds the SQL for a write that assigns `fields` in `table`, and adds the columns that it needs
/// to `returned`. Returns `None` if a value of the old row cannot be encoded in SQL.
pub(super) fn save_old_row<'e>(
    entity: &'e AnyEntity,
    table: &str,
    fields: Vec<&'static str>,
    assigns_key: bool,
    returned: &mut ReturnedColumns<'e>,
) -> Option<SavedRow> {
    let has_parts = entity.compares_rows() || assigns_key;
    let (mut saved, before) = if entity.payload == Payload::BeforeAndAfter {
        let (save, read) = before_image(entity, table, has_parts)?;
        (save, Some(read))
    } else if has_parts {
        (format!("{PLACEHOLDER_IMAGE} || chr(1)"), None)
    } else {
        (PLACEHOLDER_IMAGE.to_owned(), None)
    };
    // Appends a part to `was`, and returns SQL that reads it back. The image has the first two.
    let mut part_count = 2;
    let mut passed = Vec::new();
    let mut pass = |fingerprint: String| {
        passed.push(fingerprint);
        part_count += 1;
        format!("split_part(\"hare_written\".\"was\", chr(1), {part_count})")
    };
    let old_value = |column: &Column| Some(old_row::old_value(table, column));
    let mut changes = None;
    if entity.skips_unchanged() {
        let old = Fingerprints::of(entity, old_value)?;
        let compared = pass(old.compared);
        // Without history copies, both fingerprints cover the same columns.
        let tracked = if entity.history.is_some() {
            pass(old.tracked)
        } else {
            compared.clone()
        };
        let read = Fingerprints { compared, tracked };
        returned.add(RowVersion::Written, entity.tracked_columns());
        changes = Some(ChangeConditions::new(entity, returned, &read)?);
    }
    let mut old_key = None;
    if assigns_key && entity.ordering_key_may_change {
        old_key = Some(pass(key_change::key_json(entity, old_value)?));
    }
    let mut postconditions = Vec::new();
    let checked = key_change::checked_columns(entity, assigns_key);
    let old = key_change::fingerprints(checked.clone(), old_value)?;
    if !old.is_empty() {
        let read: Vec<String> = old.into_iter().map(pass).collect();
        let condition = key_change::postcondition(checked, returned, &read, WAS_UPDATED)?;
        postconditions.push(condition);
    }
    if !passed.is_empty() {
        saved = format!("concat({saved}, chr(1), {})", passed.join(", chr(1), "));
    }
    let event = EventSpec {
        changed: Some(Changed::Assigned(fields)),
        before,
        changes,
        old_key,
        ..EventSpec::for_all_rows(Operation::Update)
    };
    Some(SavedRow {
        text: saved,
        event,
        postconditions,
    })
}

/// Passes the before image of an updated row of `table` through the text column `was`.
///
/// Returns SQL that builds the text from the old row, and SQL that reads the image back. Returns
/// `None` if a column can only be encoded in Rust.
fn before_image(entity: &AnyEntity, table: &str, has_parts: bool) -> Option<(String, JsonImage)> {
    let image = old_row::image(table, entity.image_columns(), json_of)?;
    let has_entries = exact::is_possible(entity);
    if !has_entries && !has_parts {
        let read = JsonImage {
            json: "CAST(\"hare_written\".\"was\" AS json)",
            exact: "NULL",
        };
        return Some((image, read));
    }
    // The text also has to carry the image's `hare_exact` entries, which list the columns that
    // hold JSON `null` rather than SQL NULL. JSON text cannot contain `chr(1)`, so that
    // character can separate the two parts. The second part may be empty, but must exist if
    // fingerprints follow it.
    let entries = if has_entries {
        exact::entries(entity, |column| Some(old_row::old_value(table, column)))?
    } else {
        "''".to_owned()
    };
    let read = JsonImage {
        json: "CAST(split_part(\"hare_written\".\"was\", chr(1), 1) AS json)",
        exact: "nullif(split_part(\"hare_written\".\"was\", chr(1), 2), '')",
    };
    Some((format!("concat({image}, chr(1), {entries})"), read))
}
