//! The databases, relays and assertions that the tests of subscriptions share.

use std::collections::HashMap;
use std::fmt::Debug;
use std::time::Duration;

use hare_seaorm::admin::{OutboxAdmin, SubscriptionStatus};
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::{DeadLetter, Model};
use hare_seaorm::relay::{DeadLetterFilter, ReceiverHealth, RelayHealth};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{Error, MemoryDelivery, OutboxRelay, PollOutcome, Subscription};
use sea_orm::DatabaseConnection;

use crate::bench::{MINUTE, SECOND, message, sequences, write, write_messages};
use crate::{Backend, TestDb, numbers, within};

pub const HOUR: Duration = Duration::from_hours(1);

/// Returns a relay that has no subscription yet. It has no wakeup, polls once a day and retries
/// after exactly a minute.
pub fn empty_relay(db: &DatabaseConnection) -> OutboxRelay {
    OutboxRelay::with_subscriptions(db.clone())
        .without_wakeup()
        .poll_interval(24 * HOUR)
        .retry_base(MINUTE)
        .retry_jitter(0.0)
}

/// Returns an [`empty_relay`] with subscriptions to all topics, and their deliveries.
pub fn relay_for<const N: usize>(
    db: &DatabaseConnection,
    names: [&str; N],
) -> (OutboxRelay, [MemoryDelivery; N]) {
    let deliveries = names.map(|_| MemoryDelivery::new());
    let mut relay = empty_relay(db);
    for (name, delivery) in names.into_iter().zip(&deliveries) {
        relay = relay.subscribe(Subscription::new(name, delivery.clone()));
    }
    (relay, deliveries)
}

/// Returns an [`empty_relay`] with one subscription to `topics`, and its delivery.
pub fn relay_of(t: &TestDb, name: &str, topics: &[&str]) -> (OutboxRelay, MemoryDelivery) {
    let delivery = MemoryDelivery::new();
    let subscription = Subscription::new(name, delivery.clone()).topics(topics.iter().copied());
    (empty_relay(&t.db).subscribe(subscription), delivery)
}

pub fn permanent() -> DeliveryError {
    DeliveryError::failed("refused").permanent()
}

/// Asserts that `result` is an error whose message has all `parts`.
#[track_caller]
pub fn assert_error<T: Debug>(result: Result<T, Error>, parts: &[&str]) {
    let error = result.unwrap_err().to_string();
    assert!(parts.iter().all(|part| error.contains(part)), "{error}");
}

/// Writes an event that is due in an hour, and returns its sequence.
pub async fn write_scheduled(t: &TestDb, topic: &str, key: &str) -> i64 {
    let scheduled = message(topic)
        .ordering_key(key)
        .not_before(chrono::Utc::now() + HOUR);
    write_messages(t, [scheduled]).await[0]
}

pub fn admin(t: &TestDb) -> OutboxAdmin {
    OutboxAdmin::new(t.db.clone())
}

/// Delivers all events that are due.
pub async fn flush(relay: &OutboxRelay) -> PollOutcome {
    within(Box::pin(relay.flush(10_000))).await.unwrap()
}

/// Deletes the published events that no subscription needs, and returns their number. `clock` must
/// be that of the relay.
pub async fn clean_up(t: &TestDb, clock: &TestClock) -> u64 {
    clock.advance(SECOND);
    let admin = admin(t).clock(clock.clone());
    admin.cleanup_published(Duration::ZERO).await.unwrap()
}

/// Removes the events of `delivery`, and returns their sequences in the order of delivery.
pub fn taken(delivery: &MemoryDelivery) -> Vec<i64> {
    sequences(&delivery.take())
}

/// Asserts that `events` are in order per key, and returns them sorted by sequence.
#[track_caller]
pub fn in_key_order(mut events: Vec<Model>) -> Vec<Model> {
    let mut latest = HashMap::new();
    for event in &events {
        if let Some(key) = event.ordering_key.clone() {
            let previous = latest.insert(key, event.sequence);
            assert!(
                previous < Some(event.sequence),
                "{} arrived after {previous:?}",
                event.sequence
            );
        }
    }
    events.sort_by_key(|event| event.sequence);
    events
}

/// Like [`taken`], but sorted. Asserts that the events were in order per key.
#[track_caller]
pub fn taken_by_key(delivery: &MemoryDelivery) -> Vec<i64> {
    sequences(&in_key_order(delivery.take()))
}

pub async fn status_of(t: &TestDb, name: &str) -> SubscriptionStatus {
    let all = admin(t).subscriptions().await.unwrap();
    all.into_iter()
        .find(|status| status.name == name)
        .expect("the subscription exists")
}

/// Lets the subscription `hook` receive one event, and disables it after another has kept failing
/// with `error`. Returns its relay and its delivery, which works again.
pub async fn disable_hook(t: &TestDb, error: &'static str) -> (OutboxRelay, MemoryDelivery) {
    let (clock, delivery) = (TestClock::new(), MemoryDelivery::new());
    let hook = Subscription::new("hook", delivery.clone())
        .topics(["order"])
        .retry_delays([HOUR; 3])
        .disable_after(HOUR);
    let relay = empty_relay(&t.db).clock(clock.clone()).subscribe(hook);
    write(t, "order", None).await;
    flush(&relay).await;
    assert_eq!(taken(&delivery).len(), 1);
    delivery.fail_when(move |_| Some(DeliveryError::failed(error)));
    write(t, "order", None).await;
    for _ in 0..2 {
        clock.advance(HOUR + MINUTE);
        flush(&relay).await;
    }
    assert!(status_of(t, "hook").await.disabled.is_some());
    delivery.recover();
    (relay, delivery)
}

/// Lets an event expire that the disabled `hook` has missed, and writes another.
pub async fn expire_missed_event(t: &TestDb, relay: &OutboxRelay) {
    let clock = TestClock::new();
    clock.advance(24 * HOUR);
    let deleted = admin(t).clock(clock).cleanup_published(HOUR).await;
    assert_eq!(deleted.unwrap(), 3, "two orders and the notice");
    write(t, "order", None).await;
    flush(relay).await;
}

pub fn health_of(health: RelayHealth, name: &str) -> Option<ReceiverHealth> {
    let mut receivers = health.receivers.into_iter();
    receivers.find(|receiver| receiver.name == name)
}

pub async fn dead_letters_of(t: &TestDb, name: &str) -> Vec<DeadLetter> {
    let subscription = admin(t).subscription(name).await.unwrap();
    let dead_letters = subscription.dead_letters();
    let filter = DeadLetterFilter::all();
    dead_letters.list(&filter, 100, None).await.unwrap()
}

/// Writes `count` events of the topic `bulk` with one statement. They have `keys` ordering keys.
pub async fn write_bulk(t: &TestDb, count: usize, keys: usize) {
    let id = match t.backend {
        Backend::Postgres => "gen_random_uuid()",
        Backend::MariaDb | Backend::MySql => "UNHEX(REPLACE(UUID(), '-', ''))",
        Backend::Sqlite => "randomblob(16)",
    };
    t.execute(&format!(
        "INSERT INTO hare_outbox (id, topic, payload, headers, ordering_key) \
         SELECT {id}, 'bulk', '{{}}', '{{}}', n % {keys} FROM {}",
        numbers(count)
    ))
    .await;
}
