//! The events and the assertions with which each transport's headers are tested.

use hare_seaorm::json::JsonText;
use hare_seaorm::testing::deliveries::{Arrived, TestedDelivery};
use hare_seaorm::testing::event;
use hare_seaorm::{OutboxDelivery, outbox};
use hare_seaorm_tests::within;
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

/// Asserts that the ordering key arrives in its header, even if no header could hold it verbatim.
pub(crate) async fn assert_ordering_key_arrives(tested: impl TestedDelivery) {
    let (longest, longest_header) = ("😀".repeat(255), "%f0%9f%98%80".repeat(255));
    for (key, header) in [
        (Some("shop.Order:7"), Some("shop.Order:7")),
        (Some(" Zoë\r\n\0%20 "), Some("%20Zo%c3%ab%0d%0a%00%2520%20")),
        (Some(&*longest), Some(&*longest_header)),
        (None, None),
    ] {
        let mut sent = event("contract.with.key", &1);
        sent.ordering_key = key.map(str::to_owned);
        within(tested.delivery().deliver(&sent)).await.unwrap();
        let arrived = within(tested.next()).await;
        assert_eq!(arrived.header("hare-outbox-ordering-key"), header);
    }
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
