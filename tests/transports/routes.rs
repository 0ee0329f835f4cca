//! One ordering key whose events go to several receivers.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use hare_seaorm::delivery::{BatchLimits, DeliveryError, Receipt};
use hare_seaorm::testing::deliveries::TestedDelivery;
use hare_seaorm::{OutboxDelivery, OutboxMessage, OutboxRelay, TopicRouter, outbox};
use hare_seaorm_tests::{Backend, TestDb, within};

use crate::volume::Shared;

const EVENTS: usize = 60;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Started(usize),
    Delivered(usize),
}

/// Records the steps of each event. Event 10 fails on its first attempt.
struct Recording<D> {
    delivery: D,
    steps: Arc<Mutex<Vec<Step>>>,
}

#[async_trait::async_trait]
impl<D: OutboxDelivery> OutboxDelivery for Recording<D> {
    async fn deliver(&self, event: &outbox::Model) -> Result<Receipt, DeliveryError> {
        let number = event.payload.as_str().parse().unwrap();
        self.steps.lock().unwrap().push(Step::Started(number));
        if number == 10 && event.attempts == 0 {
            return Err(DeliveryError::failed("not yet"));
        }
        let limits = BatchLimits::new(1, Duration::from_secs(30));
        let mut results = self
            .delivery
            .deliver_batch(std::slice::from_ref(event), limits)
            .await;
        let receipt = results.remove(0)?;
        self.steps.lock().unwrap().push(Step::Delivered(number));
        Ok(receipt)
    }
}

async fn arrives_in_order(tested: &impl TestedDelivery, first: usize) {
    for number in (first..EVENTS).step_by(4) {
        let next = within(tested.next()).await;
        assert_eq!(next.body, number.to_string());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_that_is_spread_over_routes_keeps_its_order() {
    let t = TestDb::new(Backend::Postgres).await;
    let kafka = Arc::new(crate::kafka::tested().await);
    let rabbitmq = Arc::new(crate::rabbitmq::tested().await);
    let redis = Arc::new(crate::redis::tested().await);
    let webhook = Arc::new(crate::webhook::tested().await);
    let steps = Arc::new(Mutex::new(Vec::new()));
    macro_rules! recording {
        ($tested:ident) => {
            Recording {
                delivery: Shared(Arc::clone(&$tested)),
                steps: Arc::clone(&steps),
            }
        };
    }
    let router = TopicRouter::new()
        .route("to.0", recording!(kafka))
        .route("to.1", recording!(rabbitmq))
        .route("to.2", recording!(redis))
        .default_route(recording!(webhook));
    let messages = (0..EVENTS).map(|number| {
        let message = OutboxMessage::new(format!("to.{}", number % 4), &number).unwrap();
        message.ordering_key("one")
    });
    outbox::enqueue_many(&t.db, messages).await.unwrap();
    let relay = OutboxRelay::new(t.db.clone(), router).retry_base(Duration::from_millis(1));
    let relay = relay.start().await.unwrap();

    arrives_in_order(&*kafka, 0).await;
    arrives_in_order(&*rabbitmq, 1).await;
    arrives_in_order(&*redis, 2).await;
    arrives_in_order(&*webhook, 3).await;
    relay.stop().await;
    let mut expected: Vec<Step> = (0..EVENTS)
        .flat_map(|number| [Step::Started(number), Step::Delivered(number)])
        .collect();
    expected.insert(20, Step::Started(10));
    assert_eq!(*steps.lock().unwrap(), expected);
}
