//! `KafkaDelivery` and `KafkaWakeup` against a broker that speaks Kafka's protocol.
//!
//! librdkafka's mock cluster produces the errors that this broker never returns: a lost leader,
//! missing replicas and failed authorization. The mock speaks the protocol over real connections,
//! but enforces none of a broker's rules. A proxy in front of it adds two: quotas and SASL.

use std::collections::{BTreeMap, BTreeSet};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use hare_seaorm::delivery::{BatchLimits, DeliveryError, HeaderNames, Receipt};
use hare_seaorm::testing::deliveries::{Arrived, TestedDelivery};
use hare_seaorm::testing::event;
use hare_seaorm::testing::wakeups::TestedWakeup;
use hare_seaorm::{
    KafkaDelivery, KafkaWakeup, MemoryDelivery, OutboxDelivery, OutboxMessage, OutboxRelay,
    OutboxWakeup, delivery_contract, outbox, wakeup_contract,
};
use hare_seaorm_tests::{Backend, TestDb, free_port, freeze, unique_name, within};
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, ResourceSpecifier, TopicReplication};
use rdkafka::client::{ClientContext, DefaultClientContext};
use rdkafka::consumer::{Consumer, StreamConsumer};
use rdkafka::error::RDKafkaErrorCode;
use rdkafka::message::{Headers, OwnedMessage};
use rdkafka::mocking::MockCluster;
use rdkafka::producer::{FutureProducer, FutureRecord, Producer};
use rdkafka::types::{RDKafkaApiKey, RDKafkaRespErr};
use rdkafka::{ClientConfig, Message, Offset, TopicPartitionList};
use sea_orm::{DatabaseConnection, DbBackend};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;

use crate::headers::{FORWARDED, assert_filtered, assert_rejects_pattern, with_mixed_headers};
use crate::logs;
use crate::ordering::{
    assert_abandoned_send_is_reported, assert_no_warning, assert_one_warning, events_of,
};

/// The timeout for operations that are expected to succeed.
const MINUTE: Duration = Duration::from_secs(60);

type DeliveryResult = Result<Receipt, DeliveryError>;

pub(crate) fn brokers() -> String {
    let url = std::env::var("HARE_TEST_KAFKA_URL")
        .unwrap_or_else(|_| "kafka://127.0.0.1:9092".to_owned());
    url.trim_start_matches("kafka://").to_owned()
}

fn config(brokers: &str) -> ClientConfig {
    [("bootstrap.servers", brokers), ("group.id", "hare-test")]
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .into_iter()
        .collect()
}

fn admin(brokers: &str) -> AdminClient<DefaultClientContext> {
    config(brokers).create().unwrap()
}

/// Creates a topic, and retries until the broker is available.
pub(crate) async fn create(brokers: &str, topic: &str, partitions: i32) {
    let admin = admin(brokers);
    let options = AdminOptions::new().request_timeout(Some(Duration::from_secs(5)));
    let new = NewTopic::new(topic, partitions, TopicReplication::Fixed(1));
    let created = async {
        loop {
            match admin.create_topics([&new], &options).await {
                Ok(results) => match &results[0] {
                    Ok(_) | Err((_, RDKafkaErrorCode::TopicAlreadyExists)) => return,
                    Err(error) => panic!("the topic could not be created: {error:?}"),
                },
                Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
    };
    let waited = tokio::time::timeout(MINUTE, created).await;
    waited.unwrap_or_else(|_| {
        panic!("no broker at {brokers}: run `scripts/services up kafka` first")
    });
}

/// Returns a consumer of all partitions of a topic, from the beginning. There may be more
/// partitions than were requested, because the broker creates a topic automatically if a producer
/// uses it first.
pub(crate) fn reader(brokers: &str, topic: &str) -> StreamConsumer {
    let reader: StreamConsumer = config(brokers).create().unwrap();
    let metadata = reader.fetch_metadata(Some(topic), MINUTE).unwrap();
    let mut assigned = TopicPartitionList::new();
    for partition in metadata.topics()[0].partitions() {
        let beginning = assigned.add_partition_offset(topic, partition.id(), Offset::Beginning);
        beginning.unwrap();
    }
    assert!(assigned.count() > 0, "the topic `{topic}` does not exist");
    reader.assign(&assigned).unwrap();
    reader
}

pub(crate) async fn next(reader: &StreamConsumer) -> OwnedMessage {
    loop {
        // Errors are connection errors, after which the consumer reconnects.
        if let Ok(message) = reader.recv().await {
            return message.detach();
        }
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

fn arrived(message: &OwnedMessage) -> Arrived {
    let headers = message.headers().into_iter().flat_map(Headers::iter);
    Arrived {
        key: message.key().map(text),
        headers: headers
            .map(|header| (header.key.to_owned(), text(header.value.unwrap())))
            .collect(),
        body: text(message.payload().unwrap()),
    }
}

struct Tested {
    delivery: KafkaDelivery,
    reader: StreamConsumer,
}

#[async_trait::async_trait]
impl TestedDelivery for Tested {
    type Delivery = KafkaDelivery;

    fn delivery(&self) -> &KafkaDelivery {
        &self.delivery
    }

    async fn next(&self) -> Arrived {
        arrived(&next(&self.reader).await)
    }

    fn refused(&self) -> Option<outbox::Model> {
        Some(too_large())
    }
}

/// Returns an event that exceeds the default maximum message size.
fn too_large() -> outbox::Model {
    event("contract.too.large", &"x".repeat(1_100_000))
}

/// Returns a delivery to a new topic.
pub(crate) async fn tested() -> impl TestedDelivery {
    let topic = unique_name();
    create(&brokers(), &topic, 1).await;
    Tested {
        delivery: KafkaDelivery::new(brokers()).topic(&topic),
        reader: reader(&brokers(), &topic),
    }
}

async fn tested_wakeup() -> TestedWakeup {
    let topic = unique_name();
    let wakeup = || Arc::new(KafkaWakeup::new(brokers()).topic(&topic)) as Arc<dyn OutboxWakeup>;
    TestedWakeup {
        here: wakeup(),
        there: wakeup(),
        db: DatabaseConnection::default(),
    }
}

delivery_contract!(delivery, tested);
wakeup_contract!(wakeup, tested_wakeup);

async fn send(delivery: &KafkaDelivery, events: &[outbox::Model]) -> Vec<DeliveryResult> {
    send_within(delivery, events, Duration::from_secs(50)).await
}

async fn send_within(
    delivery: &KafkaDelivery,
    events: &[outbox::Model],
    timeout: Duration,
) -> Vec<DeliveryResult> {
    let results = delivery.deliver_batch(events, BatchLimits::new(10, timeout));
    within(results).await
}

fn is_failed(result: &DeliveryResult) -> bool {
    result.as_ref().is_err_and(|error| !error.is_unavailable())
}

fn is_unavailable(result: &DeliveryResult) -> bool {
    result.as_ref().is_err_and(DeliveryError::is_unavailable)
}

#[track_caller]
fn assert_error_contains(result: &DeliveryResult, part: &str) {
    let text = result.as_ref().unwrap_err().to_string();
    assert!(text.contains(part), "{text}");
}

fn with_key(topic: &str, key: &str, payload: usize) -> outbox::Model {
    let mut event = event(topic, &payload);
    event.ordering_key = Some(key.to_owned());
    event
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_event_arrives_in_its_topic_with_its_key_and_headers() {
    let topic = unique_name();
    create(&brokers(), &topic, 3).await;
    let reader = reader(&brokers(), &topic);
    let delivery = KafkaDelivery::new(brokers()).header_prefix("my-");
    let mut sent = Vec::new();
    for round in 0..3 {
        let mut events: Vec<_> = (0..8)
            .map(|key| with_key(&topic, &format!("é{key}"), round))
            .collect();
        // An empty ordering key counts as no key.
        events.push(with_key(&topic, "", round));
        let results = send(&delivery, &events).await;
        assert!(results.iter().all(Result::is_ok), "{results:?}");
        sent.extend(events);
    }
    let mut partitions: BTreeMap<String, Vec<(i32, String)>> = BTreeMap::new();
    let mut ids = BTreeSet::new();
    for _ in &sent {
        let message = within(next(&reader)).await;
        let arrived = arrived(&message);
        let names = HeaderNames::with_prefix("my-");
        assert_eq!(arrived.header(&names.topic()), Some(&*topic));
        ids.insert(arrived.header(&names.event_id()).unwrap().to_owned());
        let encoded_key = arrived.key.as_ref().map(|key| key.replace('é', "%c3%a9"));
        assert_eq!(
            arrived.header(&names.ordering_key()),
            encoded_key.as_deref()
        );
        if let Some(key) = arrived.key {
            let key_messages = partitions.entry(key).or_default();
            key_messages.push((message.partition(), arrived.body));
        }
    }
    assert_eq!(ids, sent.iter().map(|event| event.id.to_string()).collect());
    assert_eq!(partitions.len(), 8, "an empty key is no key");
    for (key, messages) in &partitions {
        let partition = messages[0].0;
        let in_order = ["0", "1", "2"].map(|round| (partition, round.to_owned()));
        assert_eq!(messages[..], in_order, "{key}");
    }
    let used: BTreeSet<i32> = partitions.values().map(|messages| messages[0].0).collect();
    assert!(
        used.len() > 1,
        "keys should use several partitions: {used:?}"
    );
}

#[tokio::test]
async fn a_cloud_event_with_filtered_headers_is_read_by_the_official_sdk_in_both_modes() {
    let topic = unique_name();
    create(&brokers(), &topic, 1).await;
    let reader = reader(&brokers(), &topic);
    for delivery in [
        KafkaDelivery::new(brokers()),
        KafkaDelivery::new(brokers()).binary_cloud_events(),
    ] {
        // The allow-list must not remove the content type or the attributes.
        let delivery = delivery.forward_headers(FORWARDED).header_prefix("x-");
        let event = with_mixed_headers(crate::cloud_events::written(&topic));
        send(&delivery, std::slice::from_ref(&event))
            .await
            .remove(0)
            .unwrap();
        let arrived = arrived(&next(&reader).await);
        assert_filtered(&arrived);
        assert_eq!(arrived.header("x-topic"), Some(&*topic));
        let message = serde_json::json!({
            "through": "kafka", "headers": arrived.headers, "body": arrived.body,
        });
        crate::cloud_events::assert_python_reads(&event, &message).await;
    }
    assert_rejects_pattern(&KafkaDelivery::new(brokers()).forward_headers(["trace*"]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rejected_event_does_not_fail_its_batch() {
    let topic = unique_name();
    create(&brokers(), &topic, 1).await;
    let reader = reader(&brokers(), &topic);
    let delivery = KafkaDelivery::new(brokers());
    let mut large = too_large();
    large.topic.clone_from(&topic);
    let events = [
        with_key(&topic, "a", 0),
        large,
        with_key("no topic:é", "c", 2),
        with_key(&topic, "d", 3),
    ];
    let results = send(&delivery, &events).await;
    assert!(results[0].is_ok() && results[3].is_ok(), "{results:?}");
    assert!(results[1..3].iter().all(is_failed), "{results:?}");
    for body in ["0", "3"] {
        assert_eq!(arrived(&within(next(&reader)).await).body, body);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_external_producer_is_left_open() {
    let topic = unique_name();
    create(&brokers(), &topic, 1).await;
    let reader = reader(&brokers(), &topic);
    let producer: FutureProducer = config(&brokers()).create().unwrap();
    let delivery = KafkaDelivery::with_producer(producer.clone()).topic(&topic);
    for _ in 0..2 {
        delivery.deliver(&event("a", &1)).await.unwrap();
        OutboxDelivery::<outbox::Model>::close(&delivery)
            .await
            .unwrap();
        let record = FutureRecord::<[u8], _>::to(&topic).payload("mine");
        producer.send(record, MINUTE).await.unwrap();
    }
    for body in ["1", "mine", "1", "mine"] {
        assert_eq!(arrived(&within(next(&reader)).await).body, body);
    }
}

#[test]
fn invalid_options_are_reported_without_secrets() {
    fn check(delivery: &KafkaDelivery) -> String {
        let problems = OutboxDelivery::<outbox::Model>::check(delivery);
        problems.map_or_else(|error| error.to_string(), |()| String::new())
    }
    let delivery = || KafkaDelivery::new("127.0.0.1:1,localhost:1");
    assert_eq!(check(&delivery()), "");
    assert_eq!(
        check(
            &delivery()
                .option("delivery.timeout.ms", "7000")
                .option("queue.buffering.max.ms", "3")
        ),
        ""
    );
    for (wrong, names) in [
        (delivery().topic("no topic"), "no topic"),
        (delivery().option("linger", "1"), "linger"),
        (delivery().option("acks", "1"), "acks"),
        (KafkaDelivery::new("127.0.0.1:1,"), "brokers"),
        (KafkaDelivery::new("me:hidden@127.0.0.1:1"), "brokers"),
        (
            delivery().option("sasl.oauthbearer.config", "hidden\0"),
            "option",
        ),
        (
            delivery()
                .option("ssl.key.password", "hidden")
                .option("ssl.ca.pem", "hidden"),
            "option",
        ),
        (
            KafkaDelivery::with_producer(config("127.0.0.1:1").create::<FutureProducer>().unwrap())
                .option("acks", "all"),
            "no effect with `with_producer`",
        ),
        (
            KafkaDelivery::with_producer(config("127.0.0.1:1").create::<FutureProducer>().unwrap())
                .client_context(DefaultClientContext),
            "`client_context`",
        ),
    ] {
        let report = check(&wrong);
        assert!(report.contains(names), "{names}: {report}");
        assert!(
            !report.contains("hidden") && !format!("{wrong:?}").contains("hidden"),
            "{report} {wrong:?}"
        );
    }
    let wakeup = KafkaWakeup::new("127.0.0.1:1")
        .topic("a b")
        .retention(Duration::ZERO)
        .option("x", "hidden");
    let report = wakeup.check(DbBackend::Postgres).unwrap_err().to_string();
    assert!(
        ["a b", "retention", "`KafkaWakeup`"]
            .iter()
            .all(|word| report.contains(word)),
        "{report}"
    );
    assert!(
        !report.contains("hidden") && !format!("{wakeup:?}").contains("hidden"),
        "{report} {wakeup:?}"
    );
    assert!(
        KafkaWakeup::new("127.0.0.1:1")
            .retention(None)
            .check(DbBackend::Sqlite)
            .is_ok()
    );
}

/// A private broker that a test can stop and start. It stores messages only in memory.
struct Broker {
    port: u16,
    process: Option<Child>,
}

impl Broker {
    /// Returns a broker that has not been started.
    fn absent() -> Self {
        Self {
            port: free_port(),
            process: None,
        }
    }

    fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Starts the broker and creates an empty topic.
    async fn start(&mut self, topic: &str) {
        let url = format!("tcp://{}", self.address());
        let process = Command::new("/var/tmp/hare-tansu/tansu")
            .args(["broker", "--storage-engine", "memory://tansu/"])
            .args(["--listener-url", &url, "--advertised-listener-url", &url])
            // The broker would connect to the URLs in these variables.
            .env_remove("OTEL_EXPORTER_OTLP_ENDPOINT")
            .env_remove("SCHEMA_REGISTRY")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        self.process =
            Some(process.expect("cannot start the broker: run `scripts/services up kafka` first"));
        create(&self.address(), topic, 1).await;
    }

    fn freeze(&self) {
        freeze(self.process.as_ref().unwrap());
    }

    fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill().unwrap();
            process.wait().unwrap();
        }
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        self.kill();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unavailable_broker_uses_no_attempts_and_order_is_preserved() {
    let t = TestDb::new(Backend::Sqlite).await;
    let (mut broker, topic) = (Broker::absent(), unique_name());
    let messages = (0..20).map(|number| {
        let message = OutboxMessage::new("numbered", &number).unwrap();
        message.ordering_key("one")
    });
    outbox::enqueue_many(&t.db, messages).await.unwrap();
    let delivery = KafkaDelivery::new(broker.address()).topic(&topic);
    let relay = OutboxRelay::new(t.db.clone(), delivery)
        .delivery_timeout(Duration::from_secs(50))
        .without_wakeup();
    let outcome = within(relay.poll_once()).await.unwrap();
    assert_eq!((outcome.delivered, outcome.failed), (0, 0));
    assert!(t.outbox().await.iter().all(|event| event.attempts == 0));

    broker.start(&topic).await;
    let reader = reader(&broker.address(), &topic);
    let relay = relay.start().await.unwrap();
    for number in 0..20 {
        let message = within(next(&reader)).await;
        assert_eq!(arrived(&message).body, number.to_string());
    }
    within(relay.stop()).await;
    assert!(
        t.outbox()
            .await
            .iter()
            .all(|event| event.attempts == 0 && event.published_at.is_some())
    );
}

/// The broker loses its messages when it exits, so the test cannot check earlier acknowledged
/// events afterwards. It checks that no event counts as delivered while the broker is down, that no
/// attempt is used, and that the same delivery reconnects after the restart.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_that_hangs_and_dies_during_a_batch_has_confirmed_nothing() {
    let (mut broker, topic) = (Broker::absent(), unique_name());
    broker.start(&topic).await;
    let delivery = KafkaDelivery::new(broker.address()).topic(&topic);
    let events: Vec<_> = (0..30)
        .map(|number| with_key("a", &number.to_string(), number))
        .collect();
    let results = send(&delivery, &events).await;
    assert!(results.iter().all(Result::is_ok), "{results:?}");

    broker.freeze();
    let started_at = Instant::now();
    let results = send(&delivery, &events).await;
    assert!(
        results.iter().all(is_unavailable),
        "while the broker hangs: {results:?}"
    );
    assert!(
        started_at.elapsed() < Duration::from_secs(40),
        "the hang should be detected before the timeout"
    );
    broker.kill();
    let results = send(&delivery, &events).await;
    assert!(
        results.iter().all(is_unavailable),
        "after the broker was killed: {results:?}"
    );

    broker.start(&topic).await;
    let results = send(&delivery, &events).await;
    assert!(
        results.iter().all(Result::is_ok),
        "after the restart: {results:?}"
    );
    let reader = reader(&broker.address(), &topic);
    let mut bodies = BTreeSet::new();
    for _ in &events {
        bodies.insert(arrived(&within(next(&reader)).await).body);
    }
    assert_eq!(
        bodies.len(),
        events.len(),
        "no stale message should arrive first"
    );
}

/// Starts librdkafka's mock cluster, with one broker and a topic with one partition.
fn cluster(topic: &str) -> MockCluster<'static, rdkafka::producer::DefaultProducerContext> {
    let cluster = MockCluster::new(1).unwrap();
    cluster.create_topic(topic, 1, 1).unwrap();
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rejected_batch_is_split_until_only_the_offending_event_fails() {
    let cluster = cluster("a");
    // Linger long enough for all events to go into one request.
    let delivery = KafkaDelivery::new(cluster.bootstrap_servers()).option("linger.ms", "500");
    let events: Vec<_> = (0..8)
        .map(|number| with_key("a", &number.to_string(), number))
        .collect();
    // Reject the whole batch, its first half, its first quarter, and then the offending event.
    cluster.request_errors(
        RDKafkaApiKey::Produce,
        &[RDKafkaRespErr::RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE; 4],
    );
    let results = send(&delivery, &events).await;
    assert!(is_failed(&results[0]), "{results:?}");
    assert!(results[1..].iter().all(Result::is_ok), "{results:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unacknowledged_or_unauthorized_event_fails() {
    let cluster = cluster("a");
    let delivery = KafkaDelivery::new(cluster.bootstrap_servers());
    let event = with_key("a", "a", 1);
    cluster.request_errors(
        RDKafkaApiKey::Produce,
        &[RDKafkaRespErr::RD_KAFKA_RESP_ERR_NOT_ENOUGH_REPLICAS; 1_000],
    );
    let results = send_within(
        &delivery,
        std::slice::from_ref(&event),
        Duration::from_secs(8),
    )
    .await;
    assert!(is_failed(&results[0]), "{results:?}");
    assert!(
        results[0]
            .as_ref()
            .unwrap_err()
            .to_string()
            .contains("did not acknowledge the message within 8s"),
        "{results:?}"
    );
    cluster.clear_request_errors(RDKafkaApiKey::Produce);
    delivery.deliver(&event).await.unwrap();
    cluster.request_errors(
        RDKafkaApiKey::Produce,
        &[RDKafkaRespErr::RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED],
    );
    let refused = delivery.deliver(&event).await;
    assert!(is_failed(&refused), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_topic_fails_its_events_until_it_exists() {
    let cluster = cluster("a");
    let missing = RDKafkaRespErr::RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART;
    cluster.topic_error("b", missing).unwrap();
    let delivery = KafkaDelivery::new(cluster.bootstrap_servers());
    let events = ["a", "b"].map(|topic| with_key(topic, topic, 1));
    let results = send(&delivery, &events).await;
    assert!(results[0].is_ok() && is_failed(&results[1]), "{results:?}");
    assert_error_contains(&results[1], "topic `b` does not exist: create it");
    let found = RDKafkaRespErr::RD_KAFKA_RESP_ERR_NO_ERROR;
    cluster.topic_error("b", found).unwrap();
    let retrying = async {
        while delivery.deliver(&events[1]).await.is_err() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    within(retrying).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_without_a_leader_is_unavailable_and_the_others_are_not() {
    let cluster = cluster("a");
    cluster.create_topic("b", 1, 1).unwrap();
    cluster.partition_leader("a", 0, None).unwrap();
    let delivery = KafkaDelivery::new(cluster.bootstrap_servers());
    let events = ["a", "b"].map(|topic| with_key(topic, topic, 1));
    let results = send(&delivery, &events).await;
    assert!(
        is_unavailable(&results[0]) && results[1].is_ok(),
        "{results:?}"
    );
    let receiver = |topic| OutboxDelivery::<outbox::Model>::receiver_of(&delivery, topic);
    assert_ne!(receiver("a"), receiver("b"));
    cluster.partition_leader("a", 0, Some(1)).unwrap();
    let results = send(&delivery, &events).await;
    assert!(results.iter().all(Result::is_ok), "{results:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn abandoning_a_leaderless_topic_does_not_interrupt_other_topics() {
    let cluster = cluster("a");
    cluster.create_topic("b", 1, 1).unwrap();
    cluster.partition_leader("a", 0, None).unwrap();
    // The latency keeps an event of `b` in flight nearly all the time.
    let slow = Duration::from_millis(300);
    cluster.broker_round_trip_time(1, slow).unwrap();
    let delivery = Arc::new(KafkaDelivery::new(cluster.bootstrap_servers()));
    let leaderless_send = tokio::spawn({
        let delivery = Arc::clone(&delivery);
        async move { send(&delivery, &[with_key("a", "a", 1)]).await }
    });
    let mut sent = 0;
    while !leaderless_send.is_finished() {
        let results = send(&delivery, &[with_key("b", "b", sent)]).await;
        assert!(results[0].is_ok(), "{results:?}");
        sent += 1;
    }
    let results = leaderless_send.await.unwrap();
    assert!(is_unavailable(&results[0]), "{results:?}");
    let reader: StreamConsumer = config(&cluster.bootstrap_servers()).create().unwrap();
    let (_, end) = reader.fetch_watermarks("b", 0, MINUTE).unwrap();
    assert_eq!(
        usize::try_from(end).unwrap(),
        sent,
        "each event should arrive once"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_event_lost_to_the_cancellation_of_another_call_is_resent() {
    let cluster = cluster("a");
    cluster.create_topic("b", 1, 1).unwrap();
    let delivery = KafkaDelivery::new(cluster.bootstrap_servers());
    let events = ["a", "b"].map(|topic| with_key(topic, topic, 1));
    let results = send(&delivery, &events).await;
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    let slow = Duration::from_millis(500);
    cluster.broker_round_trip_time(1, slow).unwrap();
    let cancelled = tokio::time::timeout(slow / 5, delivery.deliver(&events[0]));
    let (cancelled, results) = tokio::join!(cancelled, send(&delivery, &events[1..]));
    assert!(
        cancelled.is_err(),
        "the call should time out before the acknowledgement"
    );
    assert!(results[0].is_ok(), "{results:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_timed_out_or_cancelled_event_is_not_sent_later() {
    let (mut broker, topic) = (Broker::absent(), unique_name());
    let delivery = KafkaDelivery::new(broker.address()).topic(&topic);
    let results = send_within(&delivery, &[event("a", "given up")], Duration::from_secs(1)).await;
    assert!(is_unavailable(&results[0]), "{results:?}");
    let cancelled = event("a", "dropped");
    let cancelled = tokio::time::timeout(Duration::from_secs(1), delivery.deliver(&cancelled));
    assert!(
        cancelled.await.is_err(),
        "the call should time out without a broker"
    );
    broker.start(&topic).await;
    // Wait long enough for the old producers to reconnect, if they still exist.
    tokio::time::sleep(Duration::from_secs(3)).await;
    delivery.deliver(&event("a", "new")).await.unwrap();
    let reader = reader(&broker.address(), &topic);
    assert_eq!(arrived(&within(next(&reader)).await).body, "\"new\"");
    let partitions = reader.assignment().unwrap();
    let counts = partitions.elements().into_iter().map(|partition| {
        let (begin, end) = reader
            .fetch_watermarks(&topic, partition.partition(), MINUTE)
            .unwrap();
        end - begin
    });
    assert_eq!(counts.sum::<i64>(), 1, "messages in the topic");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_producer_is_replaced_after_a_fatal_error() {
    let cluster = cluster("a");
    let delivery = KafkaDelivery::new(cluster.bootstrap_servers());
    let event = with_key("a", "a", 1);
    cluster.request_errors(
        RDKafkaApiKey::Produce,
        &[RDKafkaRespErr::RD_KAFKA_RESP_ERR_OUT_OF_ORDER_SEQUENCE_NUMBER],
    );
    let result = delivery.deliver(&event).await;
    assert!(is_unavailable(&result), "{result:?}");
    delivery.deliver(&event).await.unwrap();
}

/// Delivers events 1 and 2 of a key, as a second relay does after the first has released event 1.
async fn take_over(brokers: &str) {
    let delivery = KafkaDelivery::new(brokers);
    for number in [1, 2] {
        delivery.deliver(&with_key("a", "k", number)).await.unwrap();
    }
}

/// Returns the values in the mock cluster's topic `a`.
async fn stored(brokers: &str) -> Vec<String> {
    let reader = reader(brokers, "a");
    let (begin, end) = reader.fetch_watermarks("a", 0, MINUTE).unwrap();
    let mut values = Vec::new();
    for _ in begin..end {
        values.push(arrived(&within(next(&reader)).await).body);
    }
    values
}

/// A rule of Apache Kafka that [`proxy`] enforces.
#[derive(Clone, Copy)]
enum Rule {
    /// After it has answered a produce request, the broker reads nothing from that connection for
    /// this long. See <https://kafka.apache.org/documentation/#design_quotasenforcement>.
    Quota(Duration),
    /// The broker answers `ApiVersions`, and disconnects a client that then does not authenticate.
    Sasl,
}

/// Starts a proxy for the only broker of a mock cluster, and returns the proxy's address.
async fn proxy(broker: &str, rule: Rule) -> String {
    let broker: std::net::SocketAddr = broker.parse().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            // An error means that one side has disconnected, which disconnects the other.
            tokio::spawn(serve(client, broker, rule));
        }
    });
    address.to_string()
}

/// Forwards one request at a time, as a broker processes them. See
/// <https://kafka.apache.org/protocol#protocol_network>.
async fn serve(
    mut client: TcpStream,
    broker: std::net::SocketAddr,
    rule: Rule,
) -> std::io::Result<()> {
    let advertised = |port: u16| [&b"127.0.0.1"[..], &u32::from(port).to_be_bytes()[..]].concat();
    let direct = advertised(broker.port());
    let proxied = advertised(client.local_addr()?.port());
    let mut server = TcpStream::connect(broker).await?;
    loop {
        let request = read_frame(&mut client).await?;
        let api_key = i16::from_be_bytes([request[4], request[5]]);
        if matches!(rule, Rule::Sasl) && api_key != RDKafkaApiKey::ApiVersion as i16 {
            return Ok(());
        }
        server.write_all(&request).await?;
        let mut response = read_frame(&mut server).await?;
        // Metadata must advertise the proxy, or the client would connect to the broker directly.
        if let Some(start) = response
            .windows(direct.len())
            .position(|part| part == direct)
        {
            response[start..start + direct.len()].copy_from_slice(&proxied);
        }
        client.write_all(&response).await?;
        if let Rule::Quota(muted) = rule
            && api_key == RDKafkaApiKey::Produce as i16
        {
            tokio::time::sleep(muted).await;
        }
    }
}

/// Reads a request or a response, including its length prefix.
async fn read_frame(stream: &mut TcpStream) -> std::io::Result<Vec<u8>> {
    let length = stream.read_u32().await?;
    let mut frame = length.to_be_bytes().to_vec();
    frame.resize(4 + usize::try_from(length).unwrap(), 0);
    stream.read_exact(&mut frame[4..]).await?;
    Ok(frame)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_quota_delays_events_without_an_outage_or_duplicates() {
    let cluster = cluster("a");
    let brokers = cluster.bootstrap_servers();
    // A batch abandons the messages of an unavailable topic sooner than this.
    let quota = Rule::Quota(Duration::from_secs(8));
    let delivery = KafkaDelivery::new(proxy(&brokers, quota).await);
    for number in [1, 2] {
        let results = send(&delivery, &[with_key("a", "k", number)]).await;
        assert!(results[0].is_ok(), "{results:?}");
    }
    assert_eq!(stored(&brokers).await, ["1", "2"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_quota_that_outlasts_the_timeout_defers_the_event() {
    let cluster = cluster("a");
    let quota = Rule::Quota(60 * MINUTE);
    let delivery = KafkaDelivery::new(proxy(&cluster.bootstrap_servers(), quota).await);
    let results = send(&delivery, &[with_key("a", "k", 1)]).await;
    assert!(results[0].is_ok(), "{results:?}");

    let events = [with_key("a", "k", 2)];
    let results = send_within(&delivery, &events, Duration::from_secs(10)).await;
    assert!(
        results[0].as_ref().is_err_and(DeliveryError::is_throttled),
        "{results:?}"
    );
    assert_error_contains(&results[0], "`delivery_timeout`");
    // The retry must use a new connection, because the old one could also be dead.
    let results = send(&delivery, &events).await;
    assert!(results[0].is_ok(), "{results:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_error_for_a_sasl_listener_names_the_missing_option() {
    let cluster = cluster("a");
    let delivery = KafkaDelivery::new(proxy(&cluster.bootstrap_servers(), Rule::Sasl).await);
    let results = send_within(&delivery, &[with_key("a", "k", 1)], Duration::from_secs(5)).await;
    assert!(is_unavailable(&results[0]), "{results:?}");
    assert_error_contains(&results[0], "`security.protocol`");
}

#[tokio::test]
async fn an_external_producer_sends_no_stale_copy_after_an_outage() {
    logs::listen();
    let cluster = cluster("a");
    let brokers = cluster.bootstrap_servers();
    cluster.partition_leader("a", 0, None).unwrap();
    // The timeout exceeds the outage after which a batch purges the delivery's own producer.
    let producer: FutureProducer = config(&brokers)
        .set("enable.idempotence", "true")
        .set("message.timeout.ms", "9000")
        .create()
        .unwrap();
    let delivery = KafkaDelivery::with_producer(producer.clone());
    let results = send(&delivery, &[with_key("a", "k", 1)]).await;
    assert!(is_unavailable(&results[0]), "{results:?}");

    cluster.partition_leader("a", 0, Some(1)).unwrap();
    take_over(&brokers).await;
    // Make the producer find the new leader, and send any message that it still has.
    producer.client().fetch_metadata(Some("a"), MINUTE).unwrap();
    producer.flush(MINUTE).unwrap();
    assert_eq!(stored(&brokers).await, ["1", "2"]);
    assert_eq!(logs::containing("hare.sends_abandoned"), [""; 0]);
}

#[tokio::test]
async fn a_message_that_stays_in_an_external_producer_is_reported() {
    let cluster = cluster("a");
    let producer: FutureProducer = config(&cluster.bootstrap_servers()).create().unwrap();
    let delivery = KafkaDelivery::with_producer(producer);
    let stall = async || cluster.broker_down(1).unwrap();
    assert_abandoned_send_is_reported(&delivery, "a", stall).await;

    logs::listen();
    let cancelled = delivery.deliver(&with_key("a", "k", 1)).now_or_never();
    assert!(cancelled.is_none());
    assert_eq!(logs::containing("`message.timeout.ms`").len(), 1);
}

#[tokio::test]
async fn a_producer_with_a_client_context_is_purged_and_replaced() {
    #[derive(Clone, Default)]
    struct Context(Arc<Notify>);

    impl ClientContext for Context {
        fn stats_raw(&self, _: &[u8]) {
            self.0.notify_waiters();
        }
    }

    logs::listen();
    let cluster = cluster("a");
    let (brokers, context) = (cluster.bootstrap_servers(), Context::default());
    cluster.partition_leader("a", 0, None).unwrap();
    let delivery = KafkaDelivery::new(&brokers)
        .option("statistics.interval.ms", "100")
        .client_context(context.clone());
    OutboxDelivery::<outbox::Model>::check(&delivery).unwrap();
    let results = send_within(&delivery, &[with_key("a", "k", 1)], Duration::from_secs(1)).await;
    assert!(results[0].is_err(), "{results:?}");

    cluster.partition_leader("a", 0, Some(1)).unwrap();
    take_over(&brokers).await;
    delivery.deliver(&with_key("a", "k", 3)).await.unwrap();
    assert_eq!(stored(&brokers).await, ["1", "2", "3"]);
    assert_eq!(logs::containing("hare.sends_abandoned"), [""; 0]);
    within(context.0.notified()).await;
}

async fn retention_of(topic: &str) -> Option<String> {
    let resources = [ResourceSpecifier::Topic(topic)];
    let results = admin(&brokers())
        .describe_configs(&resources, &AdminOptions::new())
        .await
        .unwrap();
    let resource = results.into_iter().next().unwrap().unwrap();
    resource
        .get("retention.ms")
        .and_then(|entry| entry.value.clone())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wakeup_creates_its_topic_and_writes_topics_in_order() {
    let (topic, unlimited) = (unique_name(), unique_name());
    for (topic, wakeup) in [
        (&topic, KafkaWakeup::new(brokers()).topic(&topic)),
        (
            &unlimited,
            KafkaWakeup::new(brokers())
                .topic(&unlimited)
                .retention(None),
        ),
    ] {
        wakeup
            .signal(&["b", "a", "b"].map(str::to_owned))
            .await
            .unwrap();
        within(wakeup.close()).await;
        let message = within(next(&reader(&brokers(), topic))).await;
        assert_eq!(
            (message.key(), message.payload()),
            (None, Some(&b"a\nb"[..]))
        );
    }
    assert_eq!(retention_of(&topic).await.as_deref(), Some("60000"));
    assert_ne!(retention_of(&unlimited).await.as_deref(), Some("60000"));
    let reader: StreamConsumer = config(&brokers()).create().unwrap();
    let metadata = reader.fetch_metadata(Some(&topic), MINUTE).unwrap();
    assert_eq!(metadata.topics()[0].partitions().len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relays_of_two_processes_are_woken_through_any_partition() {
    let t = TestDb::new(Backend::Postgres).await;
    let topic = unique_name();
    create(&brokers(), &topic, 3).await;
    let wakeup = || Arc::new(KafkaWakeup::new(brokers()).topic(&topic));
    let start = async |topics: &str, receiver: &MemoryDelivery| {
        OutboxRelay::new(t.db.clone(), receiver.clone())
            .topics([topics])
            .poll_interval(Duration::from_hours(1))
            .wakeup(wakeup())
            .start()
            .await
            .unwrap()
    };
    let receivers = [MemoryDelivery::new(), MemoryDelivery::new()];
    let relays = [
        start("a", &receivers[0]).await,
        start("b", &receivers[1]).await,
    ];
    let producer: FutureProducer = config(&brokers()).create().unwrap();
    for round in 0..4 {
        // Wait for the polls that happen without a signal: after the start and after a delivery.
        tokio::time::sleep(Duration::from_secs(1)).await;
        for topic in ["a", "b"] {
            let message = OutboxMessage::new(topic, &round).unwrap();
            outbox::enqueue(&t.db, message).await.unwrap();
        }
        if round < 3 {
            let record = FutureRecord::<[u8], _>::to(&topic)
                .partition(round)
                .payload("a\nb");
            producer.send(record, MINUTE).await.unwrap();
        } else {
            wakeup()
                .signal(&["a", "b"].map(str::to_owned))
                .await
                .unwrap();
        }
        for receiver in &receivers {
            within(receiver.wait_for(round as usize + 1)).await;
        }
    }
    for relay in relays {
        within(relay.stop()).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wakeup_recovers_when_the_broker_becomes_available() {
    let (mut broker, topic) = (Broker::absent(), unique_name());
    let wakeup = KafkaWakeup::new(broker.address()).topic(&topic);
    let signals = hare_seaorm::wakeup::Signals::default();
    let db = DatabaseConnection::default();
    wakeup.signal(&["lost".to_owned()]).await.unwrap();
    let listening = within(wakeup.listen(&db, &signals)).await;
    assert!(listening.is_err());
    within(wakeup.close()).await;

    broker.start(&unique_name()).await;
    wakeup.signal(&["heard".to_owned()]).await.unwrap();
    within(wakeup.close()).await;
    let message = within(next(&reader(&broker.address(), &topic))).await;
    assert_eq!(message.payload(), Some(&b"heard"[..]));
    let mut listening = Box::pin(wakeup.listen(&db, &signals));
    let ended = tokio::time::timeout(Duration::from_secs(2), &mut listening).await;
    assert!(
        ended.is_err(),
        "the listener should still be running: {ended:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relays_are_woken_again_after_a_restart_of_the_broker() {
    let t = TestDb::new(Backend::Sqlite).await;
    let (mut broker, topic, receiver) = (Broker::absent(), unique_name(), MemoryDelivery::new());
    broker.start(&topic).await;
    let wakeup = Arc::new(KafkaWakeup::new(broker.address()).topic(&topic));
    let relay = OutboxRelay::new(t.db.clone(), receiver.clone())
        .poll_interval(Duration::from_hours(1))
        .wakeup(wakeup.clone())
        .start()
        .await
        .unwrap();
    for count in 1..=4 {
        if count == 3 {
            broker.kill();
            broker.start(&topic).await;
        }
        // Wait for the polls that happen without a signal.
        tokio::time::sleep(Duration::from_secs(1)).await;
        let message = OutboxMessage::new("a", &count).unwrap();
        outbox::enqueue(&t.db, message).await.unwrap();
        let woken = async {
            // The first signals may be sent before the relay listens.
            while tokio::time::timeout(Duration::from_secs(1), receiver.wait_for(count))
                .await
                .is_err()
            {
                wakeup.signal(&["a".to_owned()]).await.unwrap();
            }
        };
        within(woken).await;
    }
    within(relay.stop()).await;
}

#[tokio::test]
async fn client_errors_omit_secrets_even_without_a_check() {
    let event = event("a", &1);
    let delivery = KafkaDelivery::new("127.0.0.1:1").option("sasl.pasword", "hidden");
    let wakeup = KafkaWakeup::new("127.0.0.1:1").option("sasl.pasword", "hidden");
    // The unknown option ensures that no client is created, so this name is never resolved.
    let with_password = KafkaDelivery::new("me:hidden@127.0.0.1:1").option("unknown", "1");
    let (db, signals) = Default::default();
    let errors = [
        format!("{:?}", delivery.deliver(&event).await),
        format!("{:?}", wakeup.listen(&db, &signals).await),
        format!("{:?}", with_password.deliver(&event).await),
    ];
    for (error, part) in errors
        .iter()
        .zip(["sasl.pasword", "sasl.pasword", "brokers"])
    {
        assert!(
            error.contains(part) && !error.contains("hidden"),
            "{errors:?}"
        );
    }
}

#[tokio::test]
async fn a_key_in_two_topics_is_reported_once() {
    let (first, second) = (unique_name(), unique_name());
    create(&brokers(), &first, 1).await;
    create(&brokers(), &second, 1).await;
    let events = events_of([&first, &second]);
    assert_no_warning(&KafkaDelivery::new(brokers()).topic(&first), &events).await;
    let delivery = KafkaDelivery::new(brokers());
    assert_no_warning(&delivery, &events_of([&first, &first])).await;
    assert_one_warning(&delivery, &events, &[&first, &second, "`topic`"]).await;
}

#[tokio::test]
async fn every_change_of_an_entity_goes_to_one_topic() {
    let entity = unique_name();
    create(&brokers(), &entity, 3).await;
    let reader = reader(&brokers(), &entity);
    let delivery: &dyn OutboxDelivery = &KafkaDelivery::new(brokers());
    let change = serde_json::json!({"model": "shop.Order", "operation": "update", "pk": 1});
    let events = [".inserted", ".snapshot", ".updated", ".deleted", ""]
        .map(|suffix| event(&format!("{entity}{suffix}"), &change));
    assert_no_warning(delivery, &events).await;
    for event in &events {
        let arrived = arrived(&within(next(&reader)).await);
        assert_eq!(arrived.header("hare-outbox-topic"), Some(&*event.topic));
        assert_eq!(
            delivery.receiver_of(&event.topic),
            delivery.receiver_of(&entity)
        );
    }
    for other in ["a.paid", "a.undeleted", "adeleted", "a.deleted.v2"] {
        assert_ne!(delivery.receiver_of(other), delivery.receiver_of("a"));
    }
}

#[tokio::test]
async fn encode_with_sets_the_record_and_fails_only_its_own_event() {
    let topic = unique_name();
    create(&brokers(), &topic, 1).await;
    let reader = reader(&brokers(), &topic);
    let delivery = KafkaDelivery::new(brokers())
        .topic(&topic)
        .forward_headers(FORWARDED)
        .encode_with(|event: &outbox::Model, record| {
            match event.topic.as_str() {
                "error" => return Err("no schema".into()),
                "panic" => panic!("no schema"),
                "binary" => {
                    record.key = Some(vec![0, 254]);
                    record.value = Some(vec![0, 255]);
                    record.headers = vec![("schema".to_owned(), vec![200])];
                }
                _ => {}
            }
            Ok(())
        });
    let events = ["error", "panic", "binary", "unchanged"]
        .map(|topic| with_mixed_headers(with_key(topic, topic, 7)));
    let results = send(&delivery, &events).await;
    for result in &results[..2] {
        assert!(is_failed(result) && format!("{result:?}").contains("no schema"));
    }
    assert!(results[2..].iter().all(Result::is_ok), "{results:?}");

    let binary = within(next(&reader)).await;
    assert_eq!(binary.key().unwrap(), [0, 254]);
    assert_eq!(binary.payload().unwrap(), [0, 255]);
    let header = binary.headers().unwrap().get(0);
    assert_eq!((header.key, header.value), ("schema", Some(&[200][..])));
    let unchanged = arrived(&within(next(&reader)).await);
    assert_filtered(&unchanged);
    assert_eq!(unchanged.key.unwrap(), "unchanged");
    assert_eq!(unchanged.body, "7");
}

#[tokio::test]
async fn encode_with_for_another_outbox_is_rejected() {
    use hare_seaorm_tests::shop::outbox::billing;

    let delivery = KafkaDelivery::new(brokers()).encode_with(|_: &billing::Model, _| Ok(()));
    let error = OutboxDelivery::<outbox::Model>::check(&delivery).unwrap_err();
    assert!(error.to_string().contains("another outbox"), "{error}");
    assert!(is_failed(
        &delivery.deliver(&event(&unique_name(), &1)).await
    ));
}
