//! The assertions with which each transport's `hare.order_not_preserved` warning is tested.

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
