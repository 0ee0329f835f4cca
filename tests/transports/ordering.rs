//! The assertions with which each transport's warnings about order are tested.

use std::time::Duration;

use hare_seaorm::delivery::BatchLimits;
use hare_seaorm::testing::event;
use hare_seaorm::{OutboxDelivery, outbox};
use hare_seaorm_tests::within;

use crate::logs;

/// An ordering key can contain personal data, so it must not be logged.
const KEY: &str = "ada@example.com";

/// Returns one event for each topic.
pub(crate) fn events_of<const N: usize>(topics: [&str; N]) -> [outbox::Model; N] {
    topics.map(|topic| event(topic, &1))
}

/// Delivers `events` twice under one ordering key, and returns the warnings.
async fn warnings(delivery: &dyn OutboxDelivery, events: &[outbox::Model]) -> Vec<String> {
    logs::listen();
    for mut event in events.iter().chain(events).cloned() {
        event.ordering_key = Some(KEY.to_owned());
        within(delivery.deliver(&event)).await.unwrap();
    }
    logs::containing("hare.order_not_preserved")
}

pub(crate) async fn assert_no_warning(delivery: &dyn OutboxDelivery, events: &[outbox::Model]) {
    assert_eq!(warnings(delivery, events).await, [""; 0]);
}

/// Asserts that `events` cause exactly one warning, which contains all `parts`.
pub(crate) async fn assert_one_warning(
    delivery: &dyn OutboxDelivery,
    events: &[outbox::Model],
    parts: &[&str],
) {
    let warnings = warnings(delivery, events).await;
    assert_eq!(warnings.len(), 1, "{warnings:?}");
    let warning = &warnings[0];
    assert!(parts.iter().all(|part| warning.contains(part)), "{warning}");
    assert!(!warning.contains(KEY), "{warning}");
}

/// Asserts that an acknowledged send to `topic` is not reported as abandoned, and that one is after
/// `stall` has made the broker unresponsive. Also asserts that an event without a key is left out.
pub(crate) async fn assert_abandoned_send_is_reported(
    delivery: &dyn OutboxDelivery,
    topic: &str,
    stall: impl AsyncFnOnce(),
) {
    logs::listen();
    let mut events = events_of([topic; 2]);
    events[0].ordering_key = Some(KEY.to_owned());
    within(delivery.deliver(&events[0])).await.unwrap();
    assert_eq!(logs::containing("hare.sends_abandoned"), [""; 0]);

    stall().await;
    let limits = BatchLimits::new(10, Duration::from_secs(1));
    let results = within(delivery.deliver_batch(&events, limits)).await;
    assert!(results.iter().all(Result::is_err), "{results:?}");
    let warnings = logs::containing("hare.sends_abandoned");
    let fields = format!("events=1 event_id={}", events[0].id);
    assert!(
        matches!(&warnings[..], [one] if one.contains(&fields) && !one.contains(KEY)),
        "{warnings:?}"
    );
}
