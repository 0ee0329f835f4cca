//! The headers that link an event to the event whose handler wrote it.
//!
//! Their names do not start with `hare-outbox-`, because relays of every version forward such
//! headers despite an allow-list. Any program can write an outbox, so a malformed value counts as
//! absent.

use std::str::FromStr;

use super::stored_headers::find_header;
use crate::json::JsonText;

/// The header that contains the id of the event whose handler wrote this event.
///
/// It is also set for the function of a direct relay, and during a `flush` or a replay. The
/// events of capture triggers get it only together with another header or a trace, so that the
/// cause alone adds no round trip.
///
/// Like an application's own headers, it is removed by a `forward_headers` list that omits it.
#[doc(alias = "causation id", alias = "parent")]
pub const CAUSE_ID_HEADER: &str = "hare-cause-id";

/// The header that contains the number of handlers in the chain that led to this event.
///
/// An event without this header has depth 0, and the events that its handler writes have depth 1.
/// An event that is [scheduled](crate::OutboxMessage::not_before) for the future has depth 0 again.
/// The header is removed by a `forward_headers` list that omits it.
#[doc(alias = "hop count")]
pub const CAUSE_DEPTH_HEADER: &str = "hare-cause-depth";

/// Returns whether `name` is one of the two cause headers, ignoring ASCII case.
pub(crate) fn is_cause_header(name: &str) -> bool {
    name.eq_ignore_ascii_case(CAUSE_ID_HEADER) || name.eq_ignore_ascii_case(CAUSE_DEPTH_HEADER)
}

/// Returns the depth of the event that has `headers`.
pub(crate) fn depth(headers: &JsonText) -> u32 {
    parse_header(headers, CAUSE_DEPTH_HEADER).unwrap_or(0)
}

/// Parses the value of a header. A number can be quoted, as it is after passing through a broker.
pub(crate) fn parse_header<T: FromStr>(headers: &JsonText, name: &str) -> Option<T> {
    let json = find_header(headers.as_str(), name)?;
    json.trim_matches('"').parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_malformed_depth_is_zero() {
        let depth_in = |text: &str| depth(&JsonText::from_text(text).unwrap());
        let depth_of = |value| depth_in(&format!(r#"{{"{CAUSE_DEPTH_HEADER}": {value} }}"#));
        assert_eq!(["7", r#""7""#].map(depth_of), [7, 7]);
        for value in ["-1", "1.5", "1e400", "4294967296", "null", "[1]", r#""x""#] {
            assert_eq!(depth_of(value), 0, "{value}");
        }
        assert_eq!(depth_in(r#"["hare-cause-depth"]"#), 0);
        assert_eq!(depth_in(r#"{"a": {"hare-cause-depth": 3}}"#), 0);
    }
}
