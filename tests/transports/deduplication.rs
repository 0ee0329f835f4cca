//! The tests for brokers that deduplicate: retries are stored once, and every copy that a
//! subscription, a replay or a catch-up sends is stored.

use std::collections::HashSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::delivery::{DeliveryError, Receipt};
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::testing::deliveries::{Arrived, TestedDelivery};
use hare_seaorm::{OutboxDelivery, OutboxMessage, OutboxRelay, Subscription, outbox};
use hare_seaorm_tests::subscriptions::admin;
use hare_seaorm_tests::{Backend, TestDb, within};
use uuid::Uuid;

use crate::volume::Shared;

/// With the event id, the topic and `hare-outbox-replay`, these fill an SQS message's attributes.
const HEADERS: [&str; 7] = ["a", "b", "c", "d", "e", "f", "g"];

const SUBSCRIPTIONS: [&str; 2] = ["billing", "search"];

/// Sends every event, but loses the acknowledgement of every other attempt.
struct LosesAcks<D> {
    delivery: D,
    unacknowledged: Mutex<HashSet<Uuid>>,
}

#[async_trait::async_trait]
impl<D: OutboxDelivery> OutboxDelivery for LosesAcks<D> {
    async fn deliver(&self, event: &outbox::Model) -> Result<Receipt, DeliveryError> {
        let receipt = self.delivery.deliver(event).await.unwrap();
        let mut unacknowledged = self.unacknowledged.lock().unwrap();
        if unacknowledged.remove(&event.id) {
            return Ok(receipt);
        }
        unacknowledged.insert(event.id);
        Err(DeliveryError::failed("the acknowledgement was lost"))
    }
}

async fn enqueue(t: &TestDb, max_attempts: u32) -> String {
    let mut message = OutboxMessage::new("shop.order", &1).unwrap();
    for name in HEADERS {
        message = message.header(name, "1").unwrap();
    }
    let message = message.ordering_key("order-7").max_attempts(max_attempts);
    let enqueued = outbox::enqueue(&t.db, message).await.unwrap();
    enqueued.event.id.to_string()
}

/// Delivers all events, and returns how many dead letters had to be retried.
async fn deliver_all(t: &TestDb, relay: &OutboxRelay) -> u64 {
    let mut retried = 0;
    while t
        .outbox()
        .await
        .iter()
        .any(|event| event.published_at.is_none())
    {
        relay.flush(10).await.unwrap();
        retried += admin(t)
            .dead_letters()
            .retry(&DeadLetterFilter::all())
            .await
            .unwrap();
    }
    retried
}

/// `next` returns the next message that the broker stored for the topic `shop.order`.
pub(crate) async fn replays_arrive_and_retries_do_not(
    delivery: impl OutboxDelivery,
    mut next: impl AsyncFnMut() -> Arrived,
) {
    let t = TestDb::new(Backend::Sqlite).await;
    let delivery = LosesAcks {
        delivery,
        unacknowledged: Mutex::default(),
    };
    let relay = OutboxRelay::new(t.db.clone(), delivery).retry_base(Duration::ZERO);
    // Only the first event of a claim's key becomes a dead letter without another send.
    let (dead_lettered, retried) = (enqueue(&t, 1).await, enqueue(&t, 2).await);
    assert_eq!(within(deliver_all(&t, &relay)).await, 1);
    for _ in 0..2 {
        assert_eq!(relay.replay().to_another_receiver().await.unwrap(), 2);
    }
    let last = enqueue(&t, 2).await;
    within(deliver_all(&t, &relay)).await;

    let mut stored = Vec::new();
    loop {
        let message = within(next()).await;
        for name in HEADERS {
            assert_eq!(message.header(name), Some("1"), "{name}");
        }
        let id = message.header("hare-outbox-event-id").unwrap().to_owned();
        if id == last {
            break;
        }
        stored.push((id, message.header("hare-outbox-replay").is_some()));
    }
    let both = |is_replay| {
        [
            (dead_lettered.clone(), is_replay),
            (retried.clone(), is_replay),
        ]
    };
    assert_eq!(stored, [both(false), both(true), both(true)].concat());
}

/// Delivers all events of the [`SUBSCRIPTIONS`], and retries their dead letters.
async fn deliver_to_subscriptions(t: &TestDb, relay: &OutboxRelay) {
    loop {
        Box::pin(relay.flush(10)).await.unwrap();
        if t.count("hare_delivery WHERE published_at IS NULL").await == 0 {
            return;
        }
        for name in SUBSCRIPTIONS {
            let subscription = admin(t).subscription(name).await.unwrap();
            let all = DeadLetterFilter::all();
            subscription.dead_letters().retry(&all).await.unwrap();
        }
    }
}

/// Runs two subscriptions against one broker. Each message is sent twice, and must be stored once.
pub(crate) async fn each_subscription_stores_its_copies(tested: impl TestedDelivery + 'static) {
    let t = TestDb::new(Backend::Sqlite).await;
    let tested = Arc::new(tested);
    let relay_of = |topic: &str| {
        let mut relay = OutboxRelay::with_subscriptions(t.db.clone()).retry_base(Duration::ZERO);
        for name in SUBSCRIPTIONS {
            let delivery = LosesAcks {
                delivery: Shared(Arc::clone(&tested)),
                unacknowledged: Mutex::default(),
            };
            relay = relay.subscribe(Subscription::new(name, delivery).topics([topic]));
        }
        relay
    };
    let write = async |topic: &str, number: u32, max_attempts: u32| {
        let message = OutboxMessage::new(topic, &number).unwrap();
        let message = message.ordering_key("order-7").max_attempts(max_attempts);
        outbox::enqueue(&t.db, message).await.unwrap();
    };
    write("missed", 1, 2).await;
    // This event becomes a dead letter at its first delivery.
    write("had", 2, 1).await;
    write("had", 3, 2).await;
    within(deliver_to_subscriptions(&t, &relay_of("had"))).await;

    let relay = relay_of("*");
    relay.register_subscriptions().await.unwrap();
    let billing = relay.subscription("billing").await.unwrap();
    assert_eq!(billing.replay().to_another_receiver().await.unwrap(), 2);

    let admin = OutboxAdmin::new(t.db.clone());
    let catch_up = admin.catch_up_subscription("billing", ["missed"]);
    within(catch_up.include_outdated().into_future())
        .await
        .unwrap();
    within(deliver_to_subscriptions(&t, &relay)).await;
    write("had", 4, 2).await;
    within(deliver_to_subscriptions(&t, &relay)).await;

    let mut stored = Vec::new();
    loop {
        match within(tested.next()).await.body {
            body if body == "4" => break,
            body => stored.push(body),
        }
    }
    // The subscriptions send their first copies concurrently.
    stored[..4].sort();
    let expected = [&["2", "2", "3", "3"][..], &["2", "3"], &["1", "2", "3"]];
    assert_eq!(stored, expected.concat());
}
