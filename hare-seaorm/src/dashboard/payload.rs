//! Summarises event payloads, and compares the old and new row of a captured change.

use std::collections::BTreeMap;

use maud::{Html, html};
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use super::format::{preview, truncated};
use super::json::display_value;
use crate::capture::OperationFormat;
use crate::json::OrderedObject;

/// The number of fields in the summary of an insert, a delete or a snapshot.
const MAX_SUMMARY_FIELDS: usize = 3;

/// The number of changed fields in the summary of an update.
const MAX_SUMMARY_CHANGES: usize = 2;

/// The top-level keys of a payload, with their unparsed values.
type RawEnvelope = BTreeMap<String, Box<RawValue>>;

/// The parts of a change-capture event's payload that the dashboard displays.
#[derive(Debug)]
pub(super) struct CapturedChange {
    pub(super) model: String,
    /// The operation in its default spelling, such as `update`. An unknown operation is kept as
    /// written.
    pub(super) operation: String,
    /// The names of the fields that the payload lists as changed.
    changed: Vec<String>,
    /// The old row. An update has it only if its entity captures old rows.
    pub(super) before: Option<OrderedObject>,
    /// The new row. A delete has none.
    after: Option<OrderedObject>,
}

/// The old and new value of one field, as display text. A value is `None` if the payload does not
/// include it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct FieldDiff {
    pub(super) name: String,
    pub(super) before: Option<String>,
    pub(super) after: Option<String>,
    pub(super) is_changed: bool,
}

impl FieldDiff {
    /// Returns the new value, or the old value if there is no new one, as after a delete.
    pub(super) fn latest_value(&self) -> &str {
        let latest = self.after.as_ref().or(self.before.as_ref());
        latest.map_or("", String::as_str)
    }
}

impl CapturedChange {
    /// Parses an event's payload, which may be wrapped in a CloudEvent. Returns `None` if it is not
    /// a captured change.
    pub(super) fn parse(payload: &str) -> Option<Self> {
        let mut envelope: RawEnvelope = serde_json::from_str(payload).ok()?;
        if envelope.contains_key("specversion") {
            envelope = parse_entry(&envelope, "data")?;
        }
        if !envelope.contains_key("pk") {
            return None;
        }
        let operation: String = parse_entry(&envelope, "operation")?;
        let image = |key| OrderedObject::parse(envelope.get(key)?.get());
        Some(Self {
            model: parse_entry(&envelope, "model")?,
            operation: OperationFormat::parse(&operation)
                .map_or(operation, |known| known.to_string()),
            changed: parse_entry(&envelope, "changed").unwrap_or_default(),
            before: image("before"),
            after: image("after"),
        })
    }

    /// Returns a diff for every field of the new row, or of the old row if there is no new one.
    /// Unchanged fields are included.
    ///
    /// Values are compared as JSON text. If either is missing, the payload's `changed` list decides
    /// whether the field changed.
    pub(super) fn field_diffs(&self) -> Vec<FieldDiff> {
        let diff = |(name, value): &(String, String)| {
            let (before, after) = match (&self.before, &self.after) {
                (_, None) => (Some(&**value), None),
                (old, Some(_)) => (old.as_ref().and_then(|row| row.get(name)), Some(&**value)),
            };
            let differs = before.zip(after).map(|(before, after)| before != after);
            FieldDiff {
                name: name.clone(),
                before: before.map(display_value),
                after: after.map(display_value),
                is_changed: differs.unwrap_or_else(|| self.changed.contains(name)),
            }
        };
        let row = self.after.as_ref().or(self.before.as_ref());
        row.iter().flat_map(|row| &row.0).map(diff).collect()
    }

    /// Renders the first few fields of the row on one line.
    fn row_summary(&self) -> Html {
        html! {
            @if self.operation == "delete" { "deleted: " }
            @for field in self.field_diffs().iter().take(MAX_SUMMARY_FIELDS) {
                span.change { (preview(&field.name)) " " b { (preview(field.latest_value())) } } " "
            }
        }
    }

    /// Renders the first few changed fields of an update on one line, with old and new values.
    fn update_summary(&self) -> Html {
        let mut fields = self.field_diffs();
        fields.retain(|field| field.is_changed);
        html! {
            @for field in fields.iter().take(MAX_SUMMARY_CHANGES) {
                span.change {
                    (preview(&field.name)) " "
                    @if let Some(before) = &field.before { del { (preview(before)) } " " }
                    ins { (preview(field.after.as_deref().unwrap_or_default())) }
                }
                " "
            }
            @if fields.len() > MAX_SUMMARY_CHANGES {
                "and " (fields.len() - MAX_SUMMARY_CHANGES) " more"
            } @else if fields.is_empty() {
                // A payload may list changed fields without including their values.
                @if self.changed.is_empty() { "no changes" }
                (truncated(&self.changed.join(", ")))
            }
        }
    }
}

/// Deserializes the value of `key`. Returns `None` if it is missing or is not a `T`.
fn parse_entry<T: DeserializeOwned>(envelope: &RawEnvelope, key: &str) -> Option<T> {
    serde_json::from_str(envelope.get(key)?.get()).ok()
}

/// Renders a payload on one line: a few fields of a captured change, or the start of any other
/// payload. Pass `None` for a payload that was too large to load.
pub(super) fn payload_summary(payload: Option<&str>) -> Html {
    let Some(payload) = payload else {
        return html! { span.soft { "payload too large to preview" } };
    };
    match CapturedChange::parse(payload) {
        Some(change) if change.operation == "update" => change.update_summary(),
        Some(change) => change.row_summary(),
        None => html! { code { (preview(payload)) } },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_update_is_summarised_by_its_changed_fields() {
        let payload = r#"{"model":"shop.Product","operation":"update","pk":7,"changed":["price"],
            "before":{"id":7,"price":12.00,"name":"<b>"},"after":{"id":7,"price":14.50,"name":"<b>"}}"#;
        let change = CapturedChange::parse(payload).unwrap();
        let diffs = change.field_diffs();
        let changed: Vec<_> = diffs
            .iter()
            .map(|field| (&*field.name, field.is_changed))
            .collect();
        assert_eq!(changed, [("id", false), ("price", true), ("name", false)]);
        let expected = "<span class=\"change\">price <del>12.00</del> <ins>14.50</ins></span> ";
        assert_eq!(payload_summary(Some(payload)).into_string(), expected);
        let past_tense = payload.replace(r#""update""#, r#""updated""#);
        assert_eq!(payload_summary(Some(&past_tense)).into_string(), expected);
        let wrapped = format!(r#"{{"specversion":"1.0","data":{payload}}}"#);
        assert_eq!(payload_summary(Some(&wrapped)).into_string(), expected);
        assert!(
            CapturedChange::parse(r#"{"model":1}"#).is_none()
                && CapturedChange::parse("[]").is_none()
        );
    }

    #[test]
    fn a_delete_is_summarised_by_the_old_row() {
        let payload = r#"{"model":"m","operation":"delete","pk":7,"changed":null,"before":{"id":7},"after":null}"#;
        let diffs = CapturedChange::parse(payload).unwrap().field_diffs();
        assert_eq!(
            (diffs[0].before.as_deref(), &diffs[0].after),
            (Some("7"), &None)
        );
        assert_eq!(
            payload_summary(Some(payload)).into_string(),
            "deleted: <span class=\"change\">id <b>7</b></span> "
        );
    }
}
