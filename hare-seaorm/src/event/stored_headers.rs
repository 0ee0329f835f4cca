//! Reads single headers of a stored event.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

/// Returns the JSON text of the header `name` in an event's stored `headers`.
pub(crate) fn find_header<'h>(headers: &'h str, name: &str) -> Option<&'h str> {
    // Most events lack the header. A substring search avoids parsing their headers.
    if !headers.contains(name) {
        return None;
    }
    let members: BTreeMap<String, &'h RawValue> = serde_json::from_str(headers).ok()?;
    members.get(name).copied().map(RawValue::get)
}
