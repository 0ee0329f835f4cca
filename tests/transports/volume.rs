//! Sends many events from the outbox to each receiver. Nothing fails, so each event must arrive
//! exactly once, and in order per key. `scripts/soak transports` sends 100,000.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use hare_seaorm::delivery::{BatchLimits, DeliveryError, Receipt};
use hare_seaorm::testing::deliveries::TestedDelivery;
use hare_seaorm::{OutboxDelivery, OutboxMessage, OutboxRelay, outbox};
use hare_seaorm_tests::{Backend, TestDb, within};

const KEYS: usize = 1_000;

/// Wraps the delivery of a [`TestedDelivery`], so that a relay can own it.
pub(crate) struct Shared<T>(pub(crate) Arc<T>);

#[async_trait::async_trait]
impl<T: TestedDelivery + 'static> OutboxDelivery for Shared<T> {
    async fn deliver(&self, event: &outbox::Model) -> Result<Receipt, DeliveryError> {
        self.0.delivery().deliver(event).await
    }
    async fn deliver_batch(
        &self,
        events: &[outbox::Model],
        limits: BatchLimits,
    ) -> Vec<Result<Receipt, DeliveryError>> {
        self.0.delivery().deliver_batch(events, limits).await
    }
    fn keeps_key_order(&self) -> bool {
        self.0.delivery().keeps_key_order()
    }
    async fn close(&self) -> Result<(), DeliveryError> {
        self.0.delivery().close().await
    }
}

async fn all_arrive(transport: &str, tested: impl TestedDelivery + 'static) {
    let events: usize = std::env::var("HARE_TEST_EVENTS")
        .map_or(3_000, |events| events.parse().expect("a number of events"));
    let t = TestDb::new(Backend::Postgres).await;
    let numbers: Vec<usize> = (0..events).collect();
    for chunk in numbers.chunks(5_000) {
        let messages = chunk.iter().map(|number| {
            let key = number % KEYS;
            let message = OutboxMessage::new("volume", &(key, number)).unwrap();
            message.ordering_key(format!("key:{key}"))
        });
        outbox::enqueue_many(&t.db, messages).await.unwrap();
    }

    let tested = Arc::new(tested);
    let started_at = Instant::now();
    let relay = OutboxRelay::new(t.db.clone(), Shared(Arc::clone(&tested)))
        .batch_size(1_000)
        .concurrency(50)
        .start()
        .await
        .unwrap();
    let mut arrived: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for _ in &numbers {
        let next = within(tested.next()).await;
        let (key, number) = serde_json::from_str(&next.body).unwrap();
        arrived.entry(key).or_default().push(number);
    }
    let elapsed = started_at.elapsed();
    relay.stop().await;
    for (key, numbers) in &arrived {
        let expected: Vec<usize> = (*key..events).step_by(KEYS).collect();
        assert_eq!(*numbers, expected, "the key {key}");
    }
    assert_eq!(arrived.len(), KEYS.min(events));
    assert_eq!(
        t.count("hare_outbox WHERE published_at IS NOT NULL").await,
        i64::try_from(events).unwrap()
    );
    println!(
        "{transport}: {events} events, {:.0} a second",
        events as f64 / elapsed.as_secs_f64()
    );
}

macro_rules! all_arrive {
    ($($transport:ident),+) => {
        $(
            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn $transport() {
                all_arrive(stringify!($transport), super::$transport::tested().await).await;
            }
        )+
    };
}

all_arrive!(kafka, rabbitmq, redis, webhook);
