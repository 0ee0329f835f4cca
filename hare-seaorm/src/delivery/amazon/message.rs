//! Converts an event into an SQS or SNS message, without any I/O.
//!
//! The services restrict the characters in a message, and the names and number of its attributes:
//! <https://docs.aws.amazon.com/AWSSimpleQueueService/latest/SQSDeveloperGuide/quotas-messages.html>.

use std::collections::BTreeMap;

use sha2::{Digest, Sha256};

use crate::delivery::headers::Header;
use crate::delivery::{DeliveryError, HeaderNames, REPLAY_ID_HEADER, deduplication_id};
use crate::event::cause::is_cause_header;
use crate::event::tenant::TENANT_HEADER;
use crate::event::transaction::TRANSACTION_ID_HEADER;
use crate::event::undo::UNDO_HEADER;
use crate::outbox::OutboxEvent;
use crate::store::write::not_before;

/// The maximum number of attributes in a message. SNS accepts more, but then does not deliver the
/// message to subscribed queues
/// (<https://docs.aws.amazon.com/sns/latest/dg/sns-large-payload-raw-message-delivery.html>).
const MAX_ATTRIBUTES: usize = 10;

const MAX_GROUP_ID_LEN: usize = 128;

/// A message in a form that is independent of the SDK.
pub(super) struct Message {
    pub(super) body: String,
    pub(super) attributes: Vec<Header>,
    /// `None` if the queue or topic is not FIFO.
    pub(super) fifo: Option<FifoIds>,
}

/// The ids that a FIFO queue or topic requires for each message.
pub(super) struct FifoIds {
    /// The service preserves the order of messages with the same group id.
    pub(super) group_id: String,
    /// The service drops a message if it has recently accepted one with the same deduplication id.
    pub(super) deduplication_id: String,
}

impl Message {
    /// Builds the message for `event`. Fails if the event's stored headers are not a JSON object.
    pub(super) fn from_event<M: OutboxEvent>(
        event: &M,
        names: &HeaderNames,
        is_fifo: bool,
    ) -> Result<Self, DeliveryError> {
        let (mut headers, ordering_key) = names.headers_and_ordering_key(event)?;
        // Omit the header that identifies a replay. Headers become message attributes, of which
        // only ten fit. So this header could displace an attribute on which an SNS subscription
        // filters.
        headers.retain(|(name, _)| name != REPLAY_ID_HEADER);
        let mut optional = Vec::from_iter(ordering_key);
        for header in [UNDO_HEADER, TRANSACTION_ID_HEADER, TENANT_HEADER] {
            optional.extend(headers.extract_if(.., |(name, _)| *name == header));
        }
        Ok(Self {
            body: escape_json(event.payload().as_str()),
            attributes: to_attributes(headers, optional, &names.name("headers")),
            fifo: is_fifo.then(|| FifoIds {
                // An event without an ordering key uses its event id as the group id, so it is
                // ordered with no other event.
                group_id: event
                    .ordering_key()
                    .map_or_else(|| event.id().to_string(), group_id),
                deduplication_id: deduplication_id(event),
            }),
        })
    }
}

/// Returns the message group id for an ordering key: the key itself if it is a valid group id, and
/// its SHA-256 hash otherwise.
fn group_id(key: &str) -> String {
    let is_valid =
        (1..=MAX_GROUP_ID_LEN).contains(&key.len()) && key.chars().all(|c| c.is_ascii_graphic());
    if is_valid {
        return key.to_owned();
    }
    hex::encode(Sha256::digest(key))
}

/// Converts headers into message attributes.
///
/// Each header normally becomes one attribute. That is not possible if there are too many headers,
/// or if a header is not a valid attribute. All headers are then sent as a JSON object in an
/// attribute named `json_name`. As many valid headers as fit are also sent as separate attributes.
///
/// The cause headers and the due time are omitted if there are too many headers. The application
/// has not set them, so they must not displace an attribute on which an SNS subscription filters.
///
/// For the same reason, the `optional` headers only fill the attributes that remain free, in their
/// order. If there is a JSON attribute, it has all of them.
fn to_attributes(mut headers: Vec<Header>, optional: Vec<Header>, json_name: &str) -> Vec<Header> {
    if headers.len() > MAX_ATTRIBUTES {
        headers.retain(|(name, _)| !is_cause_header(name) && name != not_before::HEADER);
    }
    let is_valid = |(name, value): &Header| {
        is_valid_attribute_name(name) && !value.is_empty() && value.chars().all(is_allowed_char)
    };
    if headers.len() > MAX_ATTRIBUTES || !headers.iter().all(is_valid) {
        let by_name: BTreeMap<_, _> = headers.iter().chain(&optional).cloned().collect();
        let json = escape_json(&serde_json::json!(by_name).to_string());
        // Take from the end of `headers`. The library's own headers, such as the event id, come
        // last there, and must remain separate attributes.
        headers = headers
            .into_iter()
            .rev()
            .filter(is_valid)
            .take(MAX_ATTRIBUTES - 1)
            .chain([(json_name.to_owned(), json)])
            .collect();
    }
    headers.extend(optional.into_iter().filter(is_valid));
    headers.truncate(MAX_ATTRIBUTES);
    headers
}

/// Returns `true` if `name` follows the [rules for attribute
/// names](https://docs.aws.amazon.com/AWSSimpleQueueService/latest/SQSDeveloperGuide/sqs-message-metadata.html#message-attribute-components).
fn is_valid_attribute_name(name: &str) -> bool {
    let is_name_char = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
    let lower = name.to_ascii_lowercase();
    (1..=256).contains(&name.len())
        && name.chars().all(is_name_char)
        && !name.split('.').any(str::is_empty)
        && !lower.starts_with("aws.")
        && !lower.starts_with("amazon.")
}

/// Returns `true` if a message body or an attribute value may contain `c`.
fn is_allowed_char(c: char) -> bool {
    matches!(c, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..)
}

/// Escapes U+FFFE and U+FFFF, which a message must not contain. The other forbidden characters are
/// control characters, which valid JSON already escapes.
fn escape_json(json: &str) -> String {
    json.replace('\u{fffe}', "\\ufffe")
        .replace('\u{ffff}', "\\uffff")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
        pairs
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect()
    }

    #[test]
    fn valid_headers_become_attributes_unchanged() {
        let all = headers(&[
            ("user-id", "7"),
            ("x.y_z", "Zoë\t\r\n"),
            ("hare-outbox-topic", "a"),
        ]);
        assert_eq!(to_attributes(all.clone(), Vec::new(), "all"), all);
    }

    #[test]
    fn an_invalid_header_is_sent_in_the_json_attribute() {
        for invalid in [
            ("user name", "7"),
            ("", "7"),
            (".x", "7"),
            ("x..y", "7"),
            ("AWS.x", "7"),
            ("x", ""),
            ("x", "\u{1}"),
            ("x", "\u{ffff}"),
        ] {
            let original = headers(&[invalid, ("hare-outbox-topic", "a")]);
            let sent = to_attributes(original.clone(), Vec::new(), "all");
            assert_eq!(sent.len(), 2, "{invalid:?}");
            assert_eq!(sent[0], original[1]);
            assert!(sent[1].1.chars().all(is_allowed_char), "{invalid:?}");
            let decoded: BTreeMap<String, String> = serde_json::from_str(&sent[1].1).unwrap();
            assert_eq!(decoded, original.into_iter().collect());
        }
    }

    #[test]
    fn attributes_are_limited_to_ten_and_keep_the_last_headers() {
        let many: Vec<_> = (0..12)
            .map(|number| (format!("x-{number:02}"), "1".to_owned()))
            .collect();
        assert_eq!(
            to_attributes(many[..10].to_vec(), Vec::new(), "all"),
            many[..10]
        );
        let sent = to_attributes(many.clone(), Vec::new(), "all");
        assert_eq!(sent.len(), 10);
        assert_eq!(sent[0], many[11]);
        assert_eq!(sent[9].0, "all");
    }

    #[test]
    fn the_cause_displaces_no_other_attribute() {
        let cause = headers(&[("hare-cause-depth", "1"), ("hare-cause-id", "7")]);
        let own: Vec<_> = (0..9).map(|n| (format!("a{n}"), "1".to_owned())).collect();
        let fitting = [&own[..8], &cause].concat();
        assert_eq!(to_attributes(fitting.clone(), Vec::new(), "all"), fitting);
        assert_eq!(
            to_attributes([&own[..], &cause].concat(), Vec::new(), "all"),
            own
        );
    }

    /// Builds the message of an event with an ordering key, a transaction id and `count` headers.
    #[cfg(feature = "testing")]
    fn message(count: usize, key: &str) -> Message {
        let names = (0..count).map(|number| format!("x-{number}"));
        let names = names.chain([TRANSACTION_ID_HEADER.to_owned()]);
        let headers: BTreeMap<_, _> = names.map(|name| (name, "1")).collect();
        let mut event = crate::testing::event("a", &1);
        event.headers = crate::json::JsonText::of(&headers).unwrap();
        event.ordering_key = Some(key.to_owned());
        Message::from_event(&event, &HeaderNames::default(), false).unwrap()
    }

    #[cfg(feature = "testing")]
    #[test]
    fn the_ordering_key_and_the_transaction_id_displace_no_other_attribute() {
        const KEY: &str = "hare-outbox-ordering-key";
        // The event id and the topic take two attributes.
        for (count, has_key, has_id) in [(6, true, true), (7, true, false), (8, false, false)] {
            let sent = message(count, "order:7");
            let has = |wanted: &str| sent.attributes.iter().any(|(name, _)| name == wanted);
            assert_eq!(sent.attributes.len(), MAX_ATTRIBUTES);
            assert!((0..count).all(|number| has(&format!("x-{number}"))));
            assert_eq!((has(KEY), has(TRANSACTION_ID_HEADER)), (has_key, has_id));
        }

        let packed = message(9, "order:7");
        let all: BTreeMap<String, String> = serde_json::from_str(&packed.attributes[9].1).unwrap();
        assert_eq!((&*all[KEY], &*all[TRANSACTION_ID_HEADER]), ("order:7", "1"));
    }

    #[test]
    fn a_key_that_is_not_a_valid_group_id_is_hashed() {
        assert_eq!(group_id("shop.Order:7"), "shop.Order:7");
        let longest = "k".repeat(MAX_GROUP_ID_LEN);
        assert_eq!(group_id(&longest), longest);
        for key in ["", "order 7", "é", &"k".repeat(MAX_GROUP_ID_LEN + 1)] {
            let group = group_id(key);
            assert!(group.len() == 64 && group != key, "{key:?}: {group}");
        }
        assert_ne!(group_id("order 7"), group_id("order 8"));
    }
}
