//! Recognises the payloads that [`history::erase`](crate::history::erase) has rewritten.
//!
//! No column marks an erased event. Instead, the order of the keys in the *envelope*, the JSON
//! object that describes a change, identifies one. Erasing keeps five keys and writes them in
//! sorted order, whereas an envelope that has not been erased always starts with `model`.
//!
//! A custom payload can have the same form, so `enqueue` marks such an event with a header. Marking
//! erased events instead would miss the stored ones that have no mark.
//!
//! Invariant: every erased event is recognised, and no event that `enqueue` has checked is mistaken
//! for one. Tested in `tests/relay/replay.rs` and `tests/subscriptions/replays.rs`.

use std::collections::BTreeMap;

use sea_orm::DbBackend;
use serde_json::value::RawValue;
use uuid::Uuid;

use crate::json::JsonText;
use crate::store::sql::table::json_text;
use crate::store::sql::{Fragment, inline_number, sql};

/// The envelope keys that remain after erasure, in sorted order.
pub(crate) const KEPT_KEYS: [&str; 5] = ["changed", "model", "occurred_at", "operation", "pk"];

/// The payload of every event that `history::erase_tenant` has erased. It has the form of an erased
/// envelope, so replays and copies skip a custom event too.
pub(crate) const TOMBSTONE: &str = r#"{"changed":null,"model":"hare.Erased","occurred_at":"1970-01-01T00:00:00+00:00","operation":"delete","pk":null}"#;

/// The label in a [`TOMBSTONE`]. No entity has it, so it leaves the other histories complete.
pub(crate) const TOMBSTONE_LABEL: &str = "hare.Erased";

/// The start of an erased envelope.
const ENVELOPE_START: &str = r#"{"changed":"#;

/// The start of a CloudEvent that contains an erased envelope.
const CLOUD_EVENT_START: &str = r#"{"data":{"changed":"#;

/// The operation names of an envelope, in every `operation_format`.
const OPERATIONS: [&str; 7] = [
    "insert", "inserted", "update", "updated", "delete", "deleted", "snapshot",
];

/// Marks a custom event that [looks erased](looks_erased). The value is the event's id, so the
/// header has no effect if a consumer copies it to another event.
pub(crate) const NOT_ERASED_HEADER: &str = "hare-outbox-not-erased";

/// Returns true if the event with this id, payload and headers has been erased.
pub(crate) fn is_erased(id: Uuid, payload: &JsonText, headers: &JsonText) -> bool {
    looks_erased(payload.as_str()) && marked_id(headers) != Some(id)
}

/// Returns a condition on the event `o` that holds for every erased event, and for few others.
pub(crate) fn may_be_erased(backend: DbBackend) -> Fragment {
    let length = ENVELOPE_START.len();
    sql!(
        "SUBSTR({payload_text}, 1, {length}) IN ({prefixes})",
        payload_text = json_text(backend, "payload"),
        length = inline_number(length),
        prefixes = Fragment::list([ENVELOPE_START, &CLOUD_EVENT_START[..length]]),
    )
}

fn marked_id(headers: &JsonText) -> Option<Uuid> {
    let headers: BTreeMap<String, Box<RawValue>> = headers.parse().ok()?;
    serde_json::from_str(headers.get(NOT_ERASED_HEADER)?.get()).ok()
}

/// Returns true if the payload has the form of an erased envelope, plain or inside a CloudEvent.
///
/// Erasing sorts the keys, so an erased envelope starts with `changed`, and its CloudEvent with
/// `data`. A payload that starts differently is rejected without being parsed.
pub(crate) fn looks_erased(text: &str) -> bool {
    if !text.starts_with(CLOUD_EVENT_START) {
        return is_erased_envelope(text);
    }
    parse_sorted_object(text).is_some_and(|event| {
        event.contains_key("specversion") && is_erased_envelope(event["data"].get())
    })
}

/// Returns true if `text` is a compact object with exactly the [`KEPT_KEYS`], in that order, and
/// its values have the types that an envelope uses.
fn is_erased_envelope(text: &str) -> bool {
    if !text.starts_with(ENVELOPE_START) {
        return false;
    }
    parse_sorted_object(text).is_some_and(|envelope| {
        let is_string = |key: &str| envelope[key].get().starts_with('"');
        envelope.keys().map(String::as_str).eq(KEPT_KEYS)
            && OPERATIONS.contains(&envelope["operation"].get().trim_matches('"'))
            && ["model", "occurred_at"].into_iter().all(is_string)
            && serde_json::from_str::<Option<Vec<String>>>(envelope["changed"].get()).is_ok()
    })
}

/// Parses a JSON object. The keys must be sorted and distinct, and there must be no whitespace
/// outside the values. Returns `None` for any other text.
fn parse_sorted_object(text: &str) -> Option<BTreeMap<String, Box<RawValue>>> {
    let object: BTreeMap<String, Box<RawValue>> = serde_json::from_str(text).ok()?;
    // A `BTreeMap` sorts and deduplicates keys, so only an object that meets these conditions
    // serialises back to the same text.
    (serde_json::to_string(&object).ok()? == text).then_some(object)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ERASED: &str = r#"{"changed":["status"],"model":"a.Loan","occurred_at":"2026-12-01T12:00:00+00:00","operation":"update","pk":7}"#;

    fn cloud_event(data: &str) -> String {
        format!(r#"{{"data":{data},"id":"1","specversion":"1.0"}}"#)
    }

    #[test]
    fn erased_envelopes_are_recognised() {
        for text in [
            ERASED.to_owned(),
            TOMBSTONE.to_owned(),
            ERASED.replace(r#"["status"]"#, "null"),
            ERASED.replace(":7", r#":{"z": 1, "a": "b"}"#),
        ] {
            assert!(
                looks_erased(&text) && looks_erased(&cloud_event(&text)),
                "{text}"
            );
        }
    }

    #[test]
    fn the_marker_applies_only_to_its_own_event() {
        let payload = JsonText::from_text(ERASED).unwrap();
        let id = Uuid::now_v7();
        let headers = JsonText::of(&BTreeMap::from([(NOT_ERASED_HEADER, id)])).unwrap();
        assert!(!is_erased(id, &payload, &headers));
        assert!(is_erased(Uuid::now_v7(), &payload, &headers));
    }

    #[test]
    fn similar_payloads_are_not_erased() {
        let keys_only =
            r#"{"model":"a.Loan","operation":"insert","pk":7,"changed":null,"occurred_at":"x"}"#;
        for text in [
            keys_only.to_owned(),
            "null".to_owned(),
            r#"{"changed":null}"#.to_owned(),
            ERASED.replace(":7", r#":7,"reader":"Ada""#),
            ERASED.replace(r#","pk":7"#, ""),
            ERASED.replace(r#""a.Loan""#, "1"),
            ERASED.replace("update", "renew"),
            ERASED.replace(r#"["status"]"#, "true"),
            r#"{"changed":null,"pk":7,"model":"a","occurred_at":"x","operation":"insert"}"#
                .to_owned(),
        ] {
            assert!(
                !looks_erased(&text) && !looks_erased(&cloud_event(&text)),
                "{text}"
            );
        }
        assert!(!looks_erased(&format!(r#"{{"data":{ERASED},"id":"1"}}"#)));
    }
}
