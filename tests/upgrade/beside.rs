//! A rolling deploy: a baseline's writers and relays run next to current ones, on migrated tables.

use std::collections::BTreeMap;
use std::time::Duration;

use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay, Subscription, outbox};
use hare_seaorm_tests::{TestDb, on_every_backend};
use serde_json::Value as Json;

use crate::baseline::{Baseline, is_soak};

/// The minimum number of events that each version writes.
const MIN_EVENTS: i64 = 40;

/// The current version writes up to this many events in a soak, or while its relay has had none.
const MAX_EVENTS: i64 = 200;

/// The numbers that one relay delivered for each key, in order.
type Delivered = BTreeMap<String, Vec<i64>>;

/// Returns an event's number: the payload of a custom event, or the status of the captured row.
fn number(payload: &str) -> i64 {
    let payload: Json = serde_json::from_str(payload).unwrap();
    match &payload["after"]["status"] {
        Json::String(status) => status.parse().unwrap(),
        _ => payload.as_i64().unwrap(),
    }
}

/// Checks that each relay kept the order of `key`, and that together they delivered `expected`.
fn check(relays: &[Delivered], key: &str, expected: impl Iterator<Item = i64>) {
    let mut all = Vec::new();
    for delivered in relays {
        let numbers = delivered.get(key).cloned().unwrap_or_default();
        assert!(numbers.is_sorted(), "{key}: {numbers:?}");
        all.extend(numbers);
    }
    all.sort_unstable();
    all.dedup();
    assert!(all.iter().copied().eq(expected), "{key}: {all:?}");
}

/// Runs the baseline's writer and its `command` next to a current writer and `relay`.
async fn deploy_beside(
    baseline: Baseline,
    t: &TestDb,
    command: &str,
    relay: impl Fn(MemoryDelivery) -> OutboxRelay,
) {
    let mut old_writer = baseline.start("write", t);
    old_writer.line().await;
    let mut old_relay = baseline.start(command, t);
    let first = old_relay.line().await;
    let delivery = MemoryDelivery::new();
    let new_relay = relay(delivery.clone())
        .poll_interval(Duration::from_millis(10))
        .start()
        .await
        .unwrap();
    let needs_more = || is_soak() || delivery.topics().is_empty();
    let mut written = 0;
    while written < MIN_EVENTS || (written < MAX_EVENTS && needs_more()) {
        old_writer.line().await;
        let message = OutboxMessage::new("today", &written)
            .unwrap()
            .ordering_key("today");
        outbox::enqueue(&t.db, message).await.unwrap();
        written += 1;
    }
    let last = old_writer
        .end()
        .await
        .pop()
        .map_or(written, |last| last.parse().unwrap());

    let mut old = Delivered::new();
    let record = |line: String| {
        let mut parts = line.splitn(3, ' ');
        let (_, key, payload) = (parts.next(), parts.next().unwrap(), parts.next().unwrap());
        old.entry(key.to_owned()).or_default().push(number(payload));
    };
    // The old relay stops first, as it does in a deploy.
    std::iter::once(first)
        .chain(old_relay.end().await)
        .for_each(record);
    new_relay.stop().await;
    relay(delivery.clone()).flush(usize::MAX).await.unwrap();
    let mut new = Delivered::new();
    for event in delivery.take() {
        new.entry(event.ordering_key.unwrap())
            .or_default()
            .push(number(event.payload.as_str()));
    }
    let relays = [old, new];
    check(&relays, "today", 0..written);
    check(&relays, "released", (1..=last).step_by(2));
    check(&relays, "library.Loan:1", (0..=last).step_by(2));
}

#[on_every_backend]
async fn old_and_new_processes_lose_nothing(t: TestDb) {
    for (baseline, t) in Baseline::programs_with_databases("543e947", t).await {
        let relay = |delivery| OutboxRelay::new(t.db.clone(), delivery);
        deploy_beside(baseline, &t, "relay", relay).await;
    }
}

#[on_every_backend]
async fn old_and_new_relays_share_a_subscription(t: TestDb) {
    for (baseline, t) in Baseline::programs_with_databases("e9e1b68", t).await {
        let relay = |delivery| {
            let search = Subscription::new("search", delivery);
            OutboxRelay::with_subscriptions(t.db.clone()).subscribe(search)
        };
        deploy_beside(baseline, &t, "subscribe", relay).await;
    }
}
