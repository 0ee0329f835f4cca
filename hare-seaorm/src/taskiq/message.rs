//! Converts the payload of a task event into the message that taskiq workers read.
//!
//! The format is the one that taskiq's
//! [`AsyncKicker`](https://github.com/taskiq-python/taskiq/blob/master/taskiq/kicker.py) and its
//! default formatter produce.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use uuid::Uuid;

use crate::delivery::DeliveryError;
use crate::outbox::OutboxEvent;

/// The Python type of a label. The discriminants must match `LabelType` in
/// <https://github.com/taskiq-python/taskiq/blob/master/taskiq/labels.py>.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LabelType {
    Any = 1,
    Int,
    Str,
    Float,
    Bool,
    Bytes,
}

/// The form of a `bytes` label in an event payload: `{"base64": "AP8="}`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct BytesLabel {
    pub(super) base64: String,
}

/// The payload of a task event. Any program may have written it, so only `name` is required.
#[derive(Deserialize)]
struct TaskPayload {
    name: String,
    args: Option<Box<RawValue>>,
    kwargs: Option<Box<RawValue>>,
    #[serde(default)]
    labels: BTreeMap<String, Box<RawValue>>,
}

/// A task in the wire format of taskiq.
#[derive(Debug, Serialize)]
pub(super) struct TaskMessage {
    pub(super) task_id: Uuid,
    pub(super) task_name: String,
    /// The value of each label as a string, which the worker parses according to `labels_types`.
    pub(super) labels: BTreeMap<String, String>,
    /// The [`LabelType`] of each label.
    labels_types: BTreeMap<String, u8>,
    args: Box<RawValue>,
    kwargs: Box<RawValue>,
}

impl TaskMessage {
    /// Builds the message from an event's payload. The event id becomes the task id.
    ///
    /// # Errors
    ///
    /// Returns [`DeliveryError::failed`] if the payload is not a task.
    pub(super) fn from_event<M: OutboxEvent>(event: &M) -> Result<Self, DeliveryError> {
        // Discard the parse error. It can quote the payload, and delivery errors are logged and
        // stored.
        let payload: TaskPayload = event.payload().parse().map_err(|_| not_a_task_error())?;
        let mut labels = BTreeMap::new();
        let mut labels_types = BTreeMap::new();
        for (name, value) in payload.labels {
            let (text, label_type) = encode_label(value.get());
            labels_types.insert(name.clone(), label_type as u8);
            labels.insert(name, text);
        }
        Ok(Self {
            task_id: event.id(),
            task_name: payload.name,
            labels,
            labels_types,
            args: arguments_or_empty(payload.args, "[]")?,
            kwargs: arguments_or_empty(payload.kwargs, "{}")?,
        })
    }

    /// Adds a `str` label, unless the task already has a label of that name.
    pub(super) fn add_default_label(&mut self, name: String, value: String) {
        self.labels_types
            .entry(name.clone())
            .or_insert(LabelType::Str as u8);
        self.labels.entry(name).or_insert(value);
    }

    pub(super) fn to_json(&self) -> Result<Vec<u8>, DeliveryError> {
        serde_json::to_vec(self).map_err(DeliveryError::failed)
    }

    /// Returns the value of a label, or `None` if it is missing or empty.
    pub(super) fn label(&self, name: &str) -> Option<&str> {
        let value = self.labels.get(name)?.as_str();
        (!value.is_empty()).then_some(value)
    }

    /// Parses the value of a label as a number.
    ///
    /// Returns `None` if the label is missing or is not a valid `T`. taskiq ignores an invalid
    /// number too.
    pub(super) fn numeric_label<T: std::str::FromStr>(&self, name: &str) -> Option<T> {
        self.label(name)?.trim().parse().ok()
    }
}

/// Returns the error for a payload that does not have the shape of a task.
fn not_a_task_error() -> DeliveryError {
    DeliveryError::failed(
        "the payload is not a task: expected an object with `name` and, optionally, `args` (an array), \
         `kwargs` and `labels` (objects)",
    )
}

/// Returns the `args` or `kwargs` of a payload unchanged, or `empty` if there are none.
///
/// `empty` is `[]` or `{}`, and also determines the expected JSON type: a value that does not start
/// with the same bracket is an error.
fn arguments_or_empty(
    value: Option<Box<RawValue>>,
    empty: &str,
) -> Result<Box<RawValue>, DeliveryError> {
    match value {
        Some(value) if value.get().starts_with(&empty[..1]) => Ok(value),
        Some(_) => Err(not_a_task_error()),
        None => RawValue::from_string(empty.to_owned()).map_err(DeliveryError::failed),
    }
}

/// Converts the JSON value of a label into the string that is sent and the Python type that the
/// worker parses it as.
fn encode_label(json: &str) -> (String, LabelType) {
    let verbatim = |label_type| (json.to_owned(), label_type);
    match json.as_bytes().first() {
        Some(b'"') => match serde_json::from_str(json) {
            Ok(text) => (text, LabelType::Str),
            // Parsing fails for a lone surrogate such as `"\ud800"`, which a Rust `String` cannot
            // hold. Send the JSON text as it is.
            Err(_) => verbatim(LabelType::Any),
        },
        Some(b't') => ("True".to_owned(), LabelType::Bool),
        Some(b'f') => ("False".to_owned(), LabelType::Bool),
        Some(b'-' | b'0'..=b'9') if json.contains(['.', 'e', 'E']) => verbatim(LabelType::Float),
        Some(b'-' | b'0'..=b'9') => verbatim(LabelType::Int),
        // Send `{"base64": ...}` as `bytes` only if the base64 is valid. The worker would skip the
        // whole task if it could not decode the label.
        Some(b'{') => match serde_json::from_str::<BytesLabel>(json) {
            Ok(BytesLabel { base64 }) if BASE64_STANDARD.decode(&base64).is_ok() => {
                (base64, LabelType::Bytes)
            }
            _ => verbatim(LabelType::Any),
        },
        _ => verbatim(LabelType::Any),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_is_encoded_as_a_string_and_a_type() {
        for (json, text, label_type) in [
            (r#""5""#, "5", LabelType::Str),
            (r#""é\n""#, "é\n", LabelType::Str),
            (r#""\ud800""#, r#""\ud800""#, LabelType::Any),
            ("-5", "-5", LabelType::Int),
            (
                "1180591620717411303424",
                "1180591620717411303424",
                LabelType::Int,
            ),
            ("0.10", "0.10", LabelType::Float),
            ("1e3", "1e3", LabelType::Float),
            ("true", "True", LabelType::Bool),
            ("false", "False", LabelType::Bool),
            (r#"{"base64":"AP8="}"#, "AP8=", LabelType::Bytes),
            (r#"{"base64":"AP8"}"#, r#"{"base64":"AP8"}"#, LabelType::Any),
            (
                r#"{"base64":"AP8=","a":1}"#,
                r#"{"base64":"AP8=","a":1}"#,
                LabelType::Any,
            ),
            ("[1, 2]", "[1, 2]", LabelType::Any),
            (r#"["mail"]"#, r#"["mail"]"#, LabelType::Any),
            ("null", "null", LabelType::Any),
        ] {
            assert_eq!(encode_label(json), (text.to_owned(), label_type), "{json}");
        }
    }
}
