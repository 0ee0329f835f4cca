//! Conformance tests for deliveries. See [`delivery_contract!`](crate::delivery_contract).

use std::collections::BTreeSet;
use std::time::Duration;

use itertools::Itertools;
use uuid::Uuid;

use super::timeout::wait_for;
use super::{event, to_json_text};
use crate::delivery::{
    BatchLimits, DeliveryResult, HeaderNames, OutboxDelivery, REPLAY_ID_HEADER, Sender,
};
use crate::json::JsonText;
use crate::outbox;

/// An event as it arrived at the receiver.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Arrived {
    /// The key that the transport orders by, such as a Kafka message key, if there is one.
    pub key: Option<String>,
    /// The headers, as name and value pairs. Extra headers that the transport adds are allowed.
    pub headers: Vec<(String, String)>,
    /// The payload.
    pub body: String,
}

impl Arrived {
    /// Returns the value of a header. The name is case-insensitive.
    ///
    /// # Panics
    ///
    /// Panics if the header appears more than once.
    pub fn header(&self, name: &str) -> Option<&str> {
        let has_name = |(header, _): &&(String, String)| header.eq_ignore_ascii_case(name);
        match self.headers.iter().filter(has_name).at_most_one() {
            Ok(found) => found.map(|(_, value)| value.as_str()),
            Err(_) => panic!("the header `{name}` arrived more than once"),
        }
    }
}

/// The delivery under test, together with access to its receiver.
#[async_trait::async_trait]
pub trait TestedDelivery: Send + Sync {
    /// The type of the delivery.
    type Delivery: OutboxDelivery;

    /// Whether the transport passes ordering keys to the receiver in [`Arrived::key`]. The
    /// [header](HeaderNames::ordering_key) does not count.
    const HAS_KEYS: bool = true;

    /// Returns the delivery.
    ///
    /// It must always send to the same receiver, and that receiver must be empty when the test
    /// starts.
    fn delivery(&self) -> &Self::Delivery;

    /// Waits for the next event, in the order in which the receiver stored them.
    async fn next(&self) -> Arrived;

    /// Returns an event that the receiver rejects while it still accepts others.
    ///
    /// The default is `None`, which skips [`a_refused_event_fails_alone`].
    fn refused(&self) -> Option<outbox::Model> {
        None
    }

    /// Returns whether the receiver drops a message whose id it has recently seen, as JetStream
    /// does.
    ///
    /// The default is `false`, with which [`copies_arrive_and_retries_are_deduplicated`] accepts a
    /// retry that arrives twice.
    fn deduplicates(&self) -> bool {
        false
    }
}

/// Generates conformance tests for a delivery.
///
/// `delivery_contract!(name, make)` creates a test module called `name`. `make` is an async
/// function without arguments that returns a [`TestedDelivery`] with its own receiver. The tests
/// require tokio with the features `macros` and `rt-multi-thread`.
///
/// ```
/// use hare_seaorm::testing::deliveries::{Arrived, TestedDelivery};
/// use hare_seaorm::{CallableDelivery, OutboxDelivery, outbox};
/// use tokio::sync::{Mutex, mpsc};
///
/// struct Tested<D> {
///     delivery: D,
///     arrived: Mutex<mpsc::UnboundedReceiver<Arrived>>,
/// }
///
/// #[async_trait::async_trait]
/// impl<D: OutboxDelivery> TestedDelivery for Tested<D> {
///     type Delivery = D;
///     fn delivery(&self) -> &D {
///         &self.delivery
///     }
///     async fn next(&self) -> Arrived {
///         self.arrived.lock().await.recv().await.expect("the delivery is still alive")
///     }
/// }
///
/// async fn make() -> impl TestedDelivery {
///     let (sender, arrived) = mpsc::unbounded_channel();
///     let names = hare_seaorm::delivery::HeaderNames::default();
///     let delivery = CallableDelivery::new(move |event: outbox::Model| {
///         let sent = names.headers_of(&event).map(|headers| {
///             let key = event.ordering_key.clone();
///             sender.send(Arrived { key, headers, body: event.payload.as_str().to_owned() })
///         });
///         async move { sent?.map_err(hare_seaorm::delivery::DeliveryError::failed) }
///     });
///     Tested { delivery, arrived: Mutex::new(arrived) }
/// }
///
/// hare_seaorm::delivery_contract!(a_function, make);
/// # fn main() {}
/// ```
///
/// Each test is named after the function in [`deliveries`](crate::testing::deliveries) that it
/// calls.
#[macro_export]
macro_rules! delivery_contract {
    ($name:ident, $make:expr) => {
        $crate::__contract! { $name, $make, deliveries:
            a_payload_arrives_unchanged,
            headers_arrive_and_cannot_override_reserved_ones,
            an_ordering_key_arrives,
            events_sent_one_after_the_other_arrive_in_order,
            a_batch_returns_one_result_per_event,
            a_refused_event_fails_alone,
            copies_arrive_and_retries_are_deduplicated,
            a_closed_delivery_can_be_reused,
        }
    };
}

/// Delivers one event, and panics if the delivery fails.
async fn send(tested: &impl TestedDelivery, event: &outbox::Model) {
    let result = wait_for("`deliver` to return", tested.delivery().deliver(event)).await;
    result.unwrap_or_else(|error| panic!("the event was not delivered: {}", error.text()));
}

/// Delivers `events` as one batch and returns the results, asserting that there is one per event.
async fn send_batch(tested: &impl TestedDelivery, events: &[outbox::Model]) -> Vec<DeliveryResult> {
    let limits = BatchLimits::new(10, Duration::from_secs(30));
    let results = wait_for(
        "`deliver_batch` to return",
        tested.delivery().deliver_batch(events, limits),
    )
    .await;
    assert_eq!(
        results.len(),
        events.len(),
        "`deliver_batch` must return one result per event"
    );
    results
}

/// Waits for the next event to arrive at the receiver.
async fn receive(tested: &impl TestedDelivery) -> Arrived {
    wait_for("the next event at the receiver", tested.next()).await
}

/// Returns an event with the payload `number` and the ordering key `key`.
fn numbered_event(number: usize, key: &str) -> outbox::Model {
    let mut event = event("contract.numbered", &number);
    event.ordering_key = Some(key.to_owned());
    event
}

/// Checks that the payload arrives byte for byte, including its digits, whitespace and key order.
pub async fn a_payload_arrives_unchanged(tested: impl TestedDelivery) {
    const UNUSUAL_JSON: &str = r#"{"b": 0.1000, "a":1180591620717411303424,"é😀":"\"\\\n","b":[]}"#;
    let mut event = event("contract.odd", "");
    event.payload = JsonText::from_text(UNUSUAL_JSON).unwrap_or_else(|error| panic!("{error}"));
    send(&tested, &event).await;
    assert_eq!(receive(&tested).await.body, UNUSUAL_JSON);
}

/// Checks that string headers arrive unchanged and other values arrive as JSON.
///
/// The test also checks that an event's own headers cannot override the event id or the topic.
pub async fn headers_arrive_and_cannot_override_reserved_ones(tested: impl TestedDelivery) {
    let mut event = event("contract.with.headers", &1);
    event.idempotency_key = Some("once".to_owned());
    event.headers = to_json_text(&serde_json::json!({
        "x-text": "as it is", "x-number": 2, "x-yes": true, "x-nothing": null, "x-list": [1, 2], "x-other": "é",
        "hare-outbox-event-id": "forged", "Hare-Outbox-Topic": "forged",
    }));
    send(&tested, &event).await;
    let arrived = receive(&tested).await;
    let names = HeaderNames::default();
    for (name, value) in [
        ("x-text", "as it is"),
        ("x-number", "2"),
        ("x-yes", "true"),
        ("x-nothing", "null"),
        ("x-list", "[1, 2]"),
        ("x-other", "é"),
        (&names.event_id(), &event.id.to_string()),
        (&names.topic(), &event.topic),
        (&names.idempotency_key(), "once"),
    ] {
        assert_eq!(
            arrived.header(name),
            Some(value),
            "wrong value for the header `{name}`"
        );
    }
}

/// Checks that an event arrives with its ordering key, and without a key if it has none.
pub async fn an_ordering_key_arrives(tested: impl TestedDelivery) {
    send(&tested, &numbered_event(1, "order:é")).await;
    send(&tested, &event("contract.without.key", &2)).await;
    let keys = [receive(&tested).await.key, receive(&tested).await.key];
    let expected_key = has_keys(&tested).then(|| "order:é".to_owned());
    assert_eq!(keys, [expected_key, None]);
}

/// Returns `T::HAS_KEYS`, for callers that take an `impl TestedDelivery` and cannot name its type.
fn has_keys<T: TestedDelivery>(_: &T) -> bool {
    T::HAS_KEYS
}

/// Checks that events that are delivered one at a time arrive in order.
pub async fn events_sent_one_after_the_other_arrive_in_order(tested: impl TestedDelivery) {
    for number in 0..20 {
        send(&tested, &numbered_event(number, "one")).await;
    }
    for number in 0..20 {
        assert_eq!(receive(&tested).await.body, number.to_string());
    }
}

/// Checks that every event of a batch arrives, and that the delivery returns one result per event.
pub async fn a_batch_returns_one_result_per_event(tested: impl TestedDelivery) {
    assert!(send_batch(&tested, &[]).await.is_empty());
    let events: Vec<_> = (0..50)
        .map(|number| numbered_event(number, &number.to_string()))
        .collect();
    for (event, result) in events.iter().zip(send_batch(&tested, &events).await) {
        assert!(
            result.is_ok(),
            "the event with the payload {:?} was not delivered: {result:?}",
            event.payload.as_str()
        );
    }
    let mut bodies = BTreeSet::new();
    for _ in &events {
        bodies.insert(receive(&tested).await.body);
    }
    assert_eq!(
        bodies,
        (0..50).map(|number: usize| number.to_string()).collect()
    );
}

/// Checks that a rejected event does not affect the rest of its batch.
///
/// The error must be a failure of that event, not a report that the receiver is unavailable.
pub async fn a_refused_event_fails_alone(tested: impl TestedDelivery) {
    let Some(refused) = tested.refused() else {
        return;
    };
    let events = [numbered_event(1, "a"), refused, numbered_event(3, "c")];
    let results = send_batch(&tested, &events).await;
    assert!(
        results[0].is_ok() && results[2].is_ok(),
        "a rejected event must not fail the rest of its batch: {results:?}"
    );
    assert!(
        results[1]
            .as_ref()
            .is_err_and(|error| !error.is_unavailable()),
        "a rejected event must fail without reporting the receiver as unavailable: {results:?}"
    );
    let arrived = BTreeSet::from([receive(&tested).await.body, receive(&tested).await.body]);
    assert_eq!(arrived, BTreeSet::from(["1", "3"].map(str::to_owned)));
}

/// Returns `event` as a new replay sends it.
fn replayed(event: &outbox::Model) -> outbox::Model {
    let headers = serde_json::json!({
        "hare-outbox-replay": true,
        REPLAY_ID_HEADER: Uuid::now_v7(),
    });
    outbox::Model {
        headers: to_json_text(&headers),
        ..event.clone()
    }
}

/// Checks that an event arrives once for each subscription, replay and catch-up that sends it.
///
/// If the receiver [deduplicates](TestedDelivery::deduplicates), a retry or a retried dead letter
/// must not arrive again. To pass, use [`deduplication_id`](crate::delivery::deduplication_id) as
/// the message id. The test needs no database, because it calls the delivery as a relay does.
pub async fn copies_arrive_and_retries_are_deduplicated(tested: impl TestedDelivery) {
    let [shared, past, repeated, dead, last] = [0, 1, 2, 3, 4].map(|n| numbered_event(n, "one"));
    let dead_letter = outbox::Model {
        attempts: 9,
        ..dead.clone()
    };
    let replays = [past.clone(), replayed(&past), replayed(&past)];
    let [billing, search, caught_up] =
        [(1, 1), (2, 1), (1, 2)].map(|(id, revision)| Sender::subscription(id, revision));
    // Each case has its sends, and the number of them that are not retries.
    let cases = [
        (
            "two subscriptions",
            vec![(billing, &shared), (search, &shared)],
            2,
        ),
        (
            "two replays",
            Vec::from_iter(replays.iter().map(|event| (Sender::default(), event))),
            3,
        ),
        (
            "a catch-up",
            vec![(billing, &repeated), (caught_up, &repeated)],
            2,
        ),
        (
            "a retried dead letter",
            vec![(billing, &dead_letter), (billing, &dead)],
            1,
        ),
    ];
    for (_, sends, _) in &cases {
        for (sender, event) in sends {
            sender.scope(send(&tested, event)).await;
        }
    }
    send(&tested, &last).await;

    let mut event_ids = Vec::new();
    loop {
        let arrived = receive(&tested).await;
        if arrived.body == last.payload.as_str() {
            break;
        }
        let event_id = arrived.header(&HeaderNames::default().event_id());
        event_ids.extend(event_id.map(str::to_owned));
    }
    for (case, sends, copies) in cases {
        let event_id = sends[0].1.id.to_string();
        let count = event_ids.iter().filter(|id| **id == event_id).count();
        let max = if tested.deduplicates() {
            copies
        } else {
            sends.len()
        };
        assert!(
            (copies..=max).contains(&count),
            "with {case}, {count} messages arrived instead of {copies}: call `deduplication_id` in \
             the delivery's own task, use it as the message id, and send the event id in its header"
        );
    }
}

/// Checks that `close` can be called twice, and that the delivery can be used again afterwards.
///
/// A relay closes its delivery when it stops, and reuses the delivery after a restart.
pub async fn a_closed_delivery_can_be_reused(tested: impl TestedDelivery) {
    for number in 0..2 {
        send(&tested, &numbered_event(number, "one")).await;
        assert_eq!(receive(&tested).await.body, number.to_string());
        for _ in 0..2 {
            let closed = wait_for("`close` to return", tested.delivery().close()).await;
            assert!(closed.is_ok(), "`close` failed: {closed:?}");
        }
    }
}
