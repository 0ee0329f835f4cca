//! The header that marks the events of an undo.
//!
//! Like the [cause headers](super::cause), its name does not start with `hare-outbox-`, and a
//! malformed value counts as absent.

use super::cause::parse_header;
use crate::json::JsonText;

/// The header that has the value `true` in every event that an undo writes.
pub(crate) const UNDO_HEADER: &str = "hare-undo";

/// Returns whether the event that has `headers` was written by an undo.
pub(crate) fn is_undo(headers: &JsonText) -> bool {
    parse_header(headers, UNDO_HEADER).unwrap_or(false)
}
