//! A rolling deploy: writers and relays of the released version beside today's, on a table that was
//! migrated.

use std::collections::BTreeMap;
use std::time::Duration;

use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay, outbox};
use hare_seaorm_tests::{TestDb, on_every_backend};
use serde_json::Value as Json;

use crate::baseline::Baseline;

/// So many events that the released version has written when it stops.
const EVENTS: i64 = 200;

/// What one relay delivered: each key's numbers, in order.
type Delivered = BTreeMap<String, Vec<i64>>;

/// The number in an event: its own payload, or what the captured row holds.
fn number(payload: &str) -> i64 {
    let payload: Json = serde_json::from_str(payload).unwrap();
    match &payload["after"]["status"] {
        Json::String(status) => status.parse().unwrap(),
        _ => payload.as_i64().unwrap(),
    }
}

/// Each is delivered in order, and none is missing from both.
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

async fn deploy_beside(baseline: Baseline, t: &TestDb) {
    let mut old_writer = baseline.start("write", t);
    old_writer.line().await;
    let mut old_relay = baseline.start("relay", t);
    let first = old_relay.line().await;
    let delivery = MemoryDelivery::new();
    let new_relay = OutboxRelay::new(t.db.clone(), delivery.clone());
    let new_relay = new_relay
        .poll_interval(Duration::from_millis(10))
        .start()
        .unwrap();
    for number in 0..EVENTS {
        old_writer.line().await;
        let message = OutboxMessage::new("today", &number)
            .unwrap()
            .ordering_key("today");
        outbox::enqueue(&t.db, message).await.unwrap();
    }
    let last = old_writer
        .end()
        .await
        .pop()
        .map_or(EVENTS, |last| last.parse().unwrap());

    let mut old = Delivered::new();
    let tell = |line: String| {
        let mut parts = line.splitn(3, ' ');
        let (_, key, payload) = (parts.next(), parts.next().unwrap(), parts.next().unwrap());
        old.entry(key.to_owned()).or_default().push(number(payload));
    };
    // The old relay goes first, as it does in a deploy.
    std::iter::once(first)
        .chain(old_relay.end().await)
        .for_each(tell);
    new_relay.stop().await;
    let rest = OutboxRelay::new(t.db.clone(), delivery.clone());
    rest.flush(usize::MAX).await.unwrap();
    let mut new = Delivered::new();
    for event in delivery.take() {
        new.entry(event.ordering_key.unwrap())
            .or_default()
            .push(number(event.payload.as_str()));
    }
    let relays = [old, new];
    check(&relays, "today", 0..EVENTS);
    check(&relays, "released", (1..=last).step_by(2));
    check(&relays, "library.Loan:1", (0..=last).step_by(2));
}

#[on_every_backend]
async fn old_and_new_processes_lose_nothing(t: TestDb) {
    for baseline in Baseline::all() {
        deploy_beside(baseline, &t.twin().await).await;
    }
}
