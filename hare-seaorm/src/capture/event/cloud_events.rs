//! Wraps an event's payload in a [CloudEvent 1.0] in structured JSON mode.
//!
//! [CloudEvent 1.0]: https://github.com/cloudevents/spec/blob/v1.0.2/cloudevents/formats/json-format.md

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sea_orm::Value;
use sea_orm::prelude::DateTimeUtc;

use crate::error::Error;
use crate::json::{EncodeError, MAX_JSON_DEPTH, check_depth, write_string, write_value};
use crate::store::write::insert::NewEvent;

/// The data for the attributes of a CloudEvent, other than the event's id and topic.
#[derive(Debug)]
pub(super) struct CloudEvent {
    /// The first segment of the `source` attribute. `name`, the entity's name, is the second.
    pub(super) app: &'static str,
    pub(super) name: &'static str,
    /// The primary key as text. It is omitted if CloudEvents does not allow it, which is if it is
    /// empty or has a [forbidden](is_forbidden) character. The `data` still has the key.
    pub(super) subject: String,
    pub(super) occurred_at: DateTimeUtc,
}

impl CloudEvent {
    /// Replaces the event's payload with a CloudEvent that has the previous payload as its `data`.
    ///
    /// # Errors
    /// Returns [`Error::Validation`] if the result is nested deeper than [`MAX_JSON_DEPTH`].
    pub(super) fn wrap(&self, event: &mut NewEvent) -> Result<(), Error> {
        let validation_error = |error: EncodeError| error.into_validation("the CloudEvent");
        let mut text = String::with_capacity(event.payload.len() + 256);
        text.push_str("{\"specversion\":\"1.0\",\"id\":");
        write_string(&mut text, &event.id.to_string());
        text.push_str(",\"source\":");
        write_string(&mut text, &source_of(self.app, self.name));
        text.push_str(",\"type\":");
        write_string(&mut text, &type_of(&event.topic));
        if !self.subject.is_empty() && !self.subject.contains(is_forbidden) {
            text.push_str(",\"subject\":");
            write_string(&mut text, &self.subject);
        }
        text.push_str(",\"time\":");
        write_value(&mut text, &Value::from(self.occurred_at)).map_err(validation_error)?;
        text.push_str(",\"datacontenttype\":\"application/json\",\"data\":");
        text.push_str(&event.payload);
        text.push('}');
        check_depth(&text, MAX_JSON_DEPTH).map_err(validation_error)?;
        event.payload = text;
        Ok(())
    }
}

/// Returns the `source` attribute for an entity, such as `/library/Loan`.
pub(crate) fn source_of(app: &str, name: &str) -> String {
    format!("/{}/{}", encode_segment(app), encode_segment(name))
}

/// Returns the `type` attribute for a topic. The attribute is required, so
/// [forbidden](is_forbidden) characters are percent-encoded.
pub(crate) fn type_of(topic: &str) -> String {
    let mut encoded = String::with_capacity(topic.len());
    for character in topic.chars() {
        if is_forbidden(character) {
            encoded.push_str(&encode_segment(character.encode_utf8(&mut [0; 4])));
        } else {
            encoded.push(character);
        }
    }
    encoded
}

/// Returns `true` for control characters and Unicode noncharacters, which a [string
/// attribute](https://github.com/cloudevents/spec/blob/v1.0.2/cloudevents/spec.md#type-system) must
/// not contain. `capture/engine/single_statement/event.rs` has the same test in SQL.
fn is_forbidden(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{fdd0}'..='\u{fdef}')
        || matches!(u32::from(character) & 0xffff, 0xfffe | 0xffff)
}

/// Percent-encodes all but the unreserved characters, so that `text` is a single URI path segment.
/// See <https://www.rfc-editor.org/rfc/rfc3986#section-3.3>.
fn encode_segment(text: &str) -> String {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'.')
        .remove(b'_')
        .remove(b'~');
    utf8_percent_encode(text, ENCODED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_segments_are_percent_encoded() {
        assert_eq!(encode_segment("a-1.b_c~"), "a-1.b_c~");
        assert_eq!(encode_segment("a b/ä?"), "a%20b%2F%C3%A4%3F");
    }
}
