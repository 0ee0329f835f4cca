//! The events and the assertions with which each transport's headers are tested.

use hare_seaorm::json::JsonText;
use hare_seaorm::testing::deliveries::{Arrived, TestedDelivery};
use hare_seaorm::testing::event;
use hare_seaorm::{OutboxDelivery, outbox};
use hare_seaorm_tests::bench::{at, set, write, write_keys};
use hare_seaorm_tests::cli::{objects, redis_url, run};
use hare_seaorm_tests::{TestDb, on_backends, unique_name, within};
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

#[on_backends(sqlite_with_services)]
async fn a_replay_of_events_with_headers_sends_nothing_without_an_allow_list(t: TestDb) {
    // The event with a header is not in the first batch.
    let keys = write_keys(&t, ["a"; 101]).await;
    let last = write(&t, "mail.sent", None).await;
    set(&t, last, r#"headers = '{"user":"ada"}'"#).await;
    let published = format!("UPDATE hare_outbox SET published_at = {}", at(&t, 0.0));
    t.execute(&published).await;
    let (redis, stream) = (redis_url(), unique_name());
    let replay = ["replay", "--to", &redis, "--destination", &stream];
    let (code, _, errors) = run(&t.url, &replay).await;
    assert!(
        code == 2 && errors.contains("--forward-headers") && errors.contains("`user`"),
        "{errors}"
    );
    let client = redis::Client::open(&*redis).unwrap();
    let mut connection = client.get_multiplexed_async_connection().await.unwrap();
    let arrived: usize = redis::cmd("XLEN")
        .arg(&stream)
        .query_async(&mut connection)
        .await
        .unwrap();
    assert_eq!(arrived, 0);
    assert_eq!(
        objects(&t.url, &[&replay[..], &["--key", "a"]].concat()).await,
        [json!({"replayed": keys.len(), "skipped": 0})]
    );
}
