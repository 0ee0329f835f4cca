//! The event and the assertions with which each transport's `forward_headers` is tested.

use hare_seaorm::json::JsonText;
use hare_seaorm::testing::deliveries::Arrived;
use hare_seaorm::{OutboxDelivery, outbox};
use serde_json::json;

/// The list under test. Its case differs from that of the event's header.
pub(crate) const FORWARDED: [&str; 2] = ["TraceParent", "absent"];

/// The value of each header that the list excludes.
const PRIVATE: &str = "not for receivers";

/// Gives `event` a listed header, a header that a relay adds, and excluded headers.
///
/// `x-user` has the prefix that tests pass to `header_prefix`. `user name` is not a valid SQS
/// attribute, so it would make SQS and SNS send all headers in one JSON attribute.
pub(crate) fn with_mixed_headers(mut event: outbox::Model) -> outbox::Model {
    event.headers = JsonText::of(&json!({
        "traceparent": "00-1", "hare-outbox-replay": true,
        "user": PRIVATE, "user name": PRIVATE, "x-user": PRIVATE,
    }))
    .unwrap();
    event
}

/// Asserts that an event from [`with_mixed_headers`] arrived with only the allowed headers.
#[track_caller]
pub(crate) fn assert_filtered(arrived: &Arrived) {
    assert_eq!(arrived.header("traceparent"), Some("00-1"));
    assert_eq!(arrived.header("hare-outbox-replay"), Some("true"));
    assert_eq!(arrived.header("absent"), None);
    assert!(!format!("{arrived:?}").contains(PRIVATE), "{arrived:?}");
}

/// Asserts that `check` reports the list `["trace*"]` of `delivery`, and nothing else.
#[track_caller]
pub(crate) fn assert_rejects_pattern(delivery: &dyn OutboxDelivery) {
    let problems = delivery.check().unwrap_err().problems;
    assert!(
        problems.len() == 1 && problems[0].contains("`trace*` in `forward_headers`"),
        "{problems:?}"
    );
}
