//! Converts an event's headers to the name and value strings that every transport sends.

use std::fmt::Write;

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

use super::DeliveryError;
use super::header_filter::{HeaderFilter, LIBRARY_PREFIX, has_library_prefix, parse_headers};
use crate::event::tenant::POSITION_HEADER;
use crate::json::{Token, tokens};
use crate::outbox::OutboxEvent;

/// The name and the value of a message header.
pub(crate) type Header = (String, String);

/// Builds the message headers that a delivery sends with an event.
///
/// A message carries the event's own headers, plus the library's headers for the event id, the
/// topic, the idempotency key and the [ordering key](Self::ordering_key). A key's header is absent
/// if the event has no such key. The names of the library's headers start with a prefix,
/// `hare-outbox-` by default.
///
/// To change the prefix of a built-in delivery, call its `header_prefix` method. A custom delivery
/// can use this type to send the same headers:
///
/// ```
/// use hare_seaorm::delivery::{DeliveryError, HeaderNames};
/// use hare_seaorm::outbox;
///
/// fn headers(event: &outbox::Model) -> Result<Vec<(String, String)>, DeliveryError> {
///     HeaderNames::default().headers_of(event)
/// }
/// # let _ = headers;
/// ```
///
/// # Allow-list
///
/// To send only some of the event's own headers, call the `forward_headers` method of a built-in
/// transport. For any other delivery, use
/// [`Receiver::forward_headers`](super::Receiver::forward_headers). The rules are the same:
///
/// - A name must match in full, ignoring ASCII case. It is compared with the event's header before
///   the transport encodes that.
/// - The library's headers are always sent, and so is any header that starts with `hare-outbox-`.
///   The exceptions are the ordering key and the tenant in a `WebhookDelivery`. Its own list and
///   that of an enclosing `Receiver` or `Subscription` each withhold them unless they are named.
/// - The [cause](crate::relay::CAUSE_ID_HEADER), its depth and `hare-undo` are sent only if they
///   are listed.
/// - An empty list, such as `Vec::<String>::new()`, sends no other header of the event.
/// - A second call replaces the list.
/// - [`check`](super::OutboxDelivery::check) rejects a name that is empty, starts or ends with
///   whitespace, or contains a control character, `*` or a comma.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeaderNames {
    pub(crate) prefix: String,
    pub(crate) filter: HeaderFilter,
}

impl Default for HeaderNames {
    fn default() -> Self {
        Self::with_prefix(LIBRARY_PREFIX)
    }
}

impl HeaderNames {
    /// Creates header names that start with `prefix`.
    pub fn with_prefix(prefix: impl Into<String>) -> Self {
        Self {
            prefix: prefix.into(),
            filter: HeaderFilter::default(),
        }
    }

    /// Returns the prefix.
    pub fn prefix(&self) -> &str {
        &self.prefix
    }

    /// Returns the prefix followed by `name`.
    pub fn name(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    /// Returns the name of the header for the event id, which consumers use to deduplicate events.
    pub fn event_id(&self) -> String {
        self.name("event-id")
    }

    /// Returns the name of the header for the topic.
    pub fn topic(&self) -> String {
        self.name("topic")
    }

    /// Returns the name of the header for the idempotency key.
    pub fn idempotency_key(&self) -> String {
        self.name("idempotency-key")
    }

    /// Returns the name of the header for the ordering key.
    ///
    /// Its value is percent-encoded, so that every transport carries it unchanged. The encoding
    /// affects `%` and each byte that is not visible ASCII: `shop.Order:7` stays as it is, and
    /// `Zoë 7` becomes `Zo%c3%ab%207`. Two values are equal exactly if their keys are, so a
    /// consumer need not decode them.
    pub fn ordering_key(&self) -> String {
        self.name("ordering-key")
    }

    /// Returns the headers to send with `event`, as pairs of name and value.
    ///
    /// The event's own headers come first, followed by the library's. String values are unchanged.
    /// Other values are encoded as ASCII JSON, such as `2`, `true`, `null` or `[1, 2]`. An event's
    /// own header is omitted if it has the name of a library header, ignoring case. The exception
    /// is the ordering key's name with a custom prefix, where the event's own header is sent.
    ///
    /// # Errors
    ///
    /// Returns [`DeliveryError::failed`] if the stored headers are not a JSON object. This can only
    /// happen if another program wrote them.
    pub fn headers_of<M: OutboxEvent>(
        &self,
        event: &M,
    ) -> Result<Vec<(String, String)>, DeliveryError> {
        let (mut headers, ordering_key) = self.headers_and_ordering_key(event)?;
        headers.extend(ordering_key);
        Ok(headers)
    }

    /// Returns the header for the ordering key of `event`, unless that is missing or empty.
    pub(crate) fn ordering_key_header<M: OutboxEvent>(&self, event: &M) -> Option<Header> {
        let key = event.ordering_key().filter(|key| !key.is_empty())?;
        // HTTP drops the whitespace around a value, and a server need not accept other bytes than
        // ASCII (<https://www.rfc-editor.org/rfc/rfc9110.html#name-field-values>).
        let value = percent_encode(key, const { &CONTROLS.add(b' ').add(b'%') });
        Some((self.ordering_key(), value))
    }

    /// Like [`headers_of`](Self::headers_of), but returns the ordering key's header separately.
    pub(super) fn headers_and_ordering_key<M: OutboxEvent>(
        &self,
        event: &M,
    ) -> Result<(Vec<Header>, Option<Header>), DeliveryError> {
        let mut stored = parse_headers(event.headers())?;
        stored.retain(|name, _| self.filter.allows(name) && name != POSITION_HEADER);
        let library_headers = [
            (self.event_id(), Some(event.id().to_string())),
            (self.topic(), Some(event.topic().to_owned())),
            (
                self.idempotency_key(),
                event.idempotency_key().map(str::to_owned),
            ),
        ];
        // Omit the event's headers that have the name of a library header. The name of the
        // idempotency key header is reserved even if the event has no such key.
        stored.retain(|name, _| {
            !library_headers
                .iter()
                .any(|(reserved, _)| reserved.eq_ignore_ascii_case(name))
        });
        // Applications share a custom prefix with the library, so one may already send a header
        // such as `x-ordering-key`. Its consumers must keep getting that value.
        let key_name = self.ordering_key();
        if has_library_prefix(&key_name) {
            stored.retain(|name, _| !name.eq_ignore_ascii_case(&key_name));
        }
        let is_name_taken = stored
            .keys()
            .any(|name| name.eq_ignore_ascii_case(&key_name));
        let ordering_key = self.ordering_key_header(event).filter(|_| !is_name_taken);
        let event_headers = stored
            .into_iter()
            .map(|(name, json)| (name, header_value(json.get())));
        let library_headers = library_headers
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)));
        Ok((event_headers.chain(library_headers).collect(), ordering_key))
    }
}

/// Converts a JSON value to a header value. A string is unquoted, and any other value stays JSON.
fn header_value(json: &str) -> String {
    serde_json::from_str::<String>(json).unwrap_or_else(|_| to_ascii_json(json))
}

/// Reformats valid JSON as a single line of ASCII.
///
/// Outside strings, the only whitespace is one space after each comma and colon. Inside strings,
/// non-ASCII characters are escaped. Numbers are copied verbatim, so they lose no precision.
fn to_ascii_json(json: &str) -> String {
    let mut output = String::with_capacity(json.len());
    for token in tokens(json) {
        match token {
            Token::String(string) => {
                for character in string.chars() {
                    push_ascii(&mut output, character);
                }
            }
            Token::Char(separator @ (',' | ':')) => output.extend([separator, ' ']),
            Token::Char(character) => output.push(character),
        }
    }
    output
}

/// Appends `character`, as JSON `\uXXXX` escapes if it is not ASCII.
fn push_ascii(output: &mut String, character: char) {
    if character.is_ascii() {
        output.push(character);
        return;
    }
    for unit in character.encode_utf16(&mut [0; 2]) {
        // Writing to a string cannot fail.
        let _ = write!(output, "\\u{unit:04x}");
    }
}

/// Percent-encodes `text` with lower-case digits, which are part of the wire format: consumers
/// compare ordering keys without decoding them. `encoded` must contain `%`.
fn percent_encode(text: &str, encoded: &'static AsciiSet) -> String {
    let parts = utf8_percent_encode(text, encoded);
    parts.fold(String::new(), |text, part| match part.starts_with('%') {
        true => text + &part.to_ascii_lowercase(),
        false => text + part,
    })
}

/// Percent-encodes each byte of `name` that is [not
/// allowed](https://www.rfc-editor.org/rfc/rfc9110.html#name-tokens) in an HTTP header name.
#[cfg(any(feature = "nats", feature = "webhook"))]
pub(super) fn encoded_name(name: &str) -> String {
    #[rustfmt::skip]
    const ENCODED: &AsciiSet = &CONTROLS
        .add(b' ').add(b'"').add(b'%').add(b'(').add(b')').add(b',').add(b'/').add(b':').add(b';')
        .add(b'<').add(b'=').add(b'>').add(b'?').add(b'@').add(b'[').add(b'\\').add(b']')
        .add(b'{').add(b'}');
    let parts = name.split('%').map(|part| percent_encode(part, ENCODED));
    Vec::from_iter(parts).join("%")
}

/// Returns `value` in a form that is valid in an HTTP header.
///
/// A value that contains an ASCII control character other than tab, such as a line break, becomes a
/// quoted JSON string. Any other value is unchanged.
#[cfg(any(feature = "nats", feature = "webhook"))]
pub(super) fn encoded_value(value: String) -> String {
    let is_allowed = |character: char| character == '\t' || !character.is_ascii_control();
    if value.chars().all(is_allowed) {
        return value;
    }
    // `serde_json` escapes every ASCII control character except DEL (U+007F), so escape DEL here.
    serde_json::Value::from(value)
        .to_string()
        .replace('\u{7f}', "\\u007f")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_that_is_not_a_string_becomes_ascii_json() {
        for (value, text) in [
            (r#""as it is, é""#, "as it is, é"),
            ("2", "2"),
            ("1180591620717411303424", "1180591620717411303424"),
            ("true", "true"),
            ("null", "null"),
            ("[1,2]", "[1, 2]"),
            (
                r#"{ "a:b" : "é,\"😀\\" ,"c":0.10}"#,
                r#"{"a:b": "\u00e9,\"\ud83d\ude00\\", "c": 0.10}"#,
            ),
        ] {
            assert_eq!(header_value(value), text);
        }
    }

    #[cfg(feature = "testing")]
    #[test]
    fn only_a_custom_prefix_lets_an_event_replace_the_ordering_key() {
        let sent = |names: HeaderNames, key: Option<&str>| {
            let mut event = crate::testing::event("a", &1);
            event.ordering_key = key.map(str::to_owned);
            let own = r#"{"Hare-Outbox-Ordering-Key": "own", "X-Ordering-Key": "own"}"#;
            event.headers = crate::json::JsonText::from_text(own).unwrap();
            let mut headers = names.headers_of(&event).unwrap();
            headers.retain(|(name, _)| name.eq_ignore_ascii_case(&names.ordering_key()));
            Vec::from_iter(headers.into_iter().map(|(_, value)| value))
        };
        let key = Some("shop.Order:7");
        assert_eq!(sent(HeaderNames::default(), key), ["shop.Order:7"]);
        assert_eq!(sent(HeaderNames::default(), None), [""; 0]);
        assert_eq!(sent(HeaderNames::default(), Some("")), [""; 0]);
        assert_eq!(sent(HeaderNames::with_prefix("x-"), key), ["own"]);
        assert_eq!(sent(HeaderNames::with_prefix("y-"), key), ["shop.Order:7"]);
    }

    #[cfg(any(feature = "nats", feature = "webhook"))]
    #[test]
    fn invalid_header_characters_are_encoded() {
        for (name, encoded) in [
            ("x-user_7", "x-user_7"),
            ("user name", "user%20name"),
            ("é:", "%c3%a9%3a"),
            ("%AB!#$&'*+.^`|~", "%AB!#$&'*+.^`|~"),
            (
                r#""(),/;<=>?@[\]{}"#,
                "%22%28%29%2c%2f%3b%3c%3d%3e%3f%40%5b%5c%5d%7b%7d",
            ),
        ] {
            assert_eq!(encoded_name(name), encoded);
        }
        let value = |value: &str| encoded_value(value.to_owned());
        assert_eq!(value("Zoë, \"Z\"\t7"), "Zoë, \"Z\"\t7");
        assert_eq!(
            value("Zoë\r\nx-admin: 1\u{7f}"),
            r#""Zoë\r\nx-admin: 1\u007f""#
        );
    }
}
