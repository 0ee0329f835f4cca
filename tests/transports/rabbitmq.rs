//! RabbitMQ: message properties, rejected messages, and brokers that stop, hang or run low on
//! memory.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::io::{Read, Seek};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use hare_seaorm::delivery::{BatchLimits, DeliveryError, Receipt};
use hare_seaorm::outbox::{self, enqueue};
use hare_seaorm::relay::ReceiverState;
use hare_seaorm::testing::deliveries::{Arrived, TestedDelivery};
use hare_seaorm::testing::event;
use hare_seaorm::testing::wakeups::TestedWakeup;
use hare_seaorm::{
    MemoryDelivery, OutboxDelivery, OutboxMessage, OutboxRelay, OutboxWakeup, RabbitMqDelivery,
    RabbitMqWakeup, delivery_contract, wakeup_contract,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, TestDb, unique_name, within};
use lapin::message::Delivery;
use lapin::options::{
    BasicConsumeOptions, BasicPublishOptions, ConfirmSelectOptions, ExchangeDeclareOptions,
    QueueBindOptions, QueueDeclareOptions,
};
use lapin::types::{AMQPValue, FieldTable};
use lapin::{
    BasicProperties, Channel, Confirmation, Connection, ConnectionProperties, Consumer,
    ExchangeKind,
};
use sea_orm::DbBackend;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;

use crate::headers::{
    FORWARDED, assert_filtered, assert_ordering_key_arrives, assert_rejects_pattern,
    with_mixed_headers,
};
use crate::node::{Forwarder, Node};
use crate::ordering::{
    assert_abandoned_send_is_reported, assert_no_warning, assert_one_warning, events_of,
};

const HOUR: Duration = Duration::from_hours(1);

pub(crate) fn url() -> String {
    std::env::var("HARE_TEST_RABBITMQ_URL")
        .unwrap_or_else(|_| "amqp://guest:guest@127.0.0.1:5672/%2f".to_owned())
}

/// Formats an error with its chain of sources.
fn chain(error: &(dyn Error + 'static)) -> String {
    let causes = std::iter::successors(Some(error), |error| (**error).source());
    causes
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(": ")
}

pub(crate) async fn connect(url: &str) -> Arc<Connection> {
    let connected = within(Connection::connect(url, ConnectionProperties::default())).await;
    Arc::new(connected.unwrap_or_else(|error| {
        panic!("no RabbitMQ at {url}: run `scripts/services up` first ({error})")
    }))
}

/// An exclusive queue and its consumer. The queue is deleted when its connection closes.
pub(crate) struct Queue {
    pub(crate) name: String,
    channel: Channel,
    arriving: Mutex<Consumer>,
    _connection: Arc<Connection>,
}

impl Queue {
    pub(crate) async fn new() -> Self {
        let connection = connect(&url()).await;
        let channel = connection.create_channel().await.unwrap();
        let name = unique_name();
        let options = QueueDeclareOptions::exclusive();
        let declared = channel.queue_declare(name.as_str().into(), options, FieldTable::default());
        declared.await.unwrap();
        let arriving = Mutex::new(consume(&channel, &name).await);
        Self {
            name,
            channel,
            arriving,
            _connection: connection,
        }
    }

    /// Declares an exchange that routes every message to this queue, and is deleted with it.
    pub(crate) async fn bind(&self, exchange: &str) {
        let options = ExchangeDeclareOptions {
            auto_delete: true,
            ..Default::default()
        };
        let (kind, none) = (ExchangeKind::Topic, FieldTable::default());
        let declared = self
            .channel
            .exchange_declare(exchange.into(), kind, options, none.clone());
        declared.await.unwrap();
        self.listen_to(exchange).await;
    }

    async fn listen_to(&self, exchange: &str) {
        self.bind_to(exchange, "#").await;
    }

    /// Binds this queue to an existing exchange with `routing_key`.
    pub(crate) async fn bind_to(&self, exchange: &str, routing_key: &str) {
        let (queue, options) = (self.name.as_str().into(), QueueBindOptions::default());
        let bound = self.channel.queue_bind(
            queue,
            exchange.into(),
            routing_key.into(),
            options,
            FieldTable::default(),
        );
        bound.await.unwrap();
    }

    pub(crate) async fn next(&self) -> Delivery {
        within(async { self.arriving.lock().await.next().await })
            .await
            .expect("the queue should still exist")
            .unwrap()
    }

    async fn next_body(&self) -> String {
        String::from_utf8(self.next().await.data).unwrap()
    }
}

async fn consume(channel: &Channel, queue: &str) -> Consumer {
    let options = BasicConsumeOptions {
        no_ack: true,
        ..Default::default()
    };
    let consuming = channel.basic_consume(queue.into(), "".into(), options, FieldTable::default());
    consuming.await.unwrap()
}

fn headers(message: &Delivery) -> Vec<(String, String)> {
    let headers = message.properties.headers().as_ref().unwrap();
    let text = |value: &AMQPValue| value.as_long_string().unwrap().to_string();
    let headers = headers.inner().iter();
    headers
        .map(|(name, value)| (name.to_string(), text(value)))
        .collect()
}

async fn send_all(
    delivery: &RabbitMqDelivery,
    events: &[outbox::Model],
) -> Vec<Result<Receipt, DeliveryError>> {
    let limits = BatchLimits::new(10, Duration::from_secs(45));
    let results = within(delivery.deliver_batch(events, limits)).await;
    assert_eq!(results.len(), events.len());
    results
}

async fn send(
    delivery: &RabbitMqDelivery,
    event: &outbox::Model,
) -> Result<Receipt, DeliveryError> {
    within(delivery.deliver(event)).await
}

/// Asserts that the event failed with `reason`. A failure uses an attempt.
#[track_caller]
fn assert_failed(result: &Result<Receipt, DeliveryError>, reason: &str) {
    let error = result.as_ref().expect_err("the event should be rejected");
    assert!(
        !error.is_unavailable() && chain(error).contains(reason),
        "{}",
        chain(error)
    );
}

/// Asserts that the broker was unavailable with `reason`. This uses no attempt.
#[track_caller]
fn assert_unavailable(result: &Result<Receipt, DeliveryError>, reason: &str) {
    let error = result
        .as_ref()
        .expect_err("the broker should be unavailable");
    assert!(
        error.is_unavailable() && chain(error).contains(reason),
        "{}",
        chain(error)
    );
}

struct Tested {
    delivery: RabbitMqDelivery,
    queue: Queue,
}

#[async_trait::async_trait]
impl TestedDelivery for Tested {
    type Delivery = RabbitMqDelivery;

    const HAS_KEYS: bool = false;

    fn delivery(&self) -> &RabbitMqDelivery {
        &self.delivery
    }

    async fn next(&self) -> Arrived {
        let message = self.queue.next().await;
        Arrived {
            key: None,
            headers: headers(&message),
            body: String::from_utf8(message.data).unwrap(),
        }
    }

    fn refused(&self) -> Option<outbox::Model> {
        Some(with_header(2, "x-long", &"x".repeat(200_000)))
    }
}

fn with_header(payload: usize, name: &str, value: &str) -> outbox::Model {
    let mut event = event("contract.refused", &payload);
    event.headers = hare_seaorm::json::JsonText::of(&BTreeMap::from([(name, value)])).unwrap();
    event
}

/// Returns a delivery to a new exchange, with a queue bound to it.
pub(crate) async fn tested() -> impl TestedDelivery {
    let (queue, exchange) = (Queue::new().await, unique_name());
    queue.bind(&exchange).await;
    Tested {
        delivery: RabbitMqDelivery::new(&url()).exchange(exchange),
        queue,
    }
}

async fn wakeups() -> TestedWakeup {
    let exchange = unique_name();
    TestedWakeup {
        here: Arc::new(RabbitMqWakeup::new(&url()).exchange(&exchange)),
        there: Arc::new(RabbitMqWakeup::new(&url()).exchange(&exchange)),
        db: sea_orm::DatabaseConnection::default(),
    }
}

delivery_contract!(delivery, tested);
wakeup_contract!(wakeup, wakeups);

#[tokio::test]
async fn the_ordering_key_is_in_a_header() {
    assert_ordering_key_arrives(tested().await).await;
}

#[tokio::test]
async fn a_message_has_the_properties_and_routing_key_of_its_event() {
    let queue = Queue::new().await;
    // Without `exchange`, the delivery uses the default exchange.
    let event_to_queue = event(&queue.name, &serde_json::json!({"id": 7}));
    send(&RabbitMqDelivery::new(&url()), &event_to_queue)
        .await
        .unwrap();
    let message = queue.next().await;
    let properties = &message.properties;
    assert_eq!(message.routing_key.as_str(), event_to_queue.topic);
    assert_eq!(properties.content_type(), &Some("application/json".into()));
    assert_eq!(properties.delivery_mode(), &Some(2));
    assert_eq!(
        properties.message_id(),
        &Some(event_to_queue.id.to_string().into())
    );
    let written_at = u64::try_from(event_to_queue.created_at.timestamp()).unwrap();
    assert_eq!(properties.timestamp(), &Some(written_at));

    let exchange = unique_name();
    queue.bind(&exchange).await;
    let delivery = RabbitMqDelivery::new(&url())
        .exchange(exchange)
        .routing_key("for all")
        .header_prefix("x-");
    send(&delivery, &event("a.topic", &1)).await.unwrap();
    let message = queue.next().await;
    assert_eq!(message.routing_key.as_str(), "for all");
    assert!(headers(&message).contains(&("x-topic".to_owned(), "a.topic".to_owned())));
}

#[tokio::test]
async fn only_the_listed_headers_are_forwarded() {
    let queue = Queue::new().await;
    let delivery = RabbitMqDelivery::new(&url())
        .binary_cloud_events()
        .forward_headers(FORWARDED)
        .header_prefix("x-");
    let event = with_mixed_headers(crate::cloud_events::written(&queue.name));
    send(&delivery, &event).await.unwrap();
    let message = queue.next().await;
    let arrived = Arrived {
        key: None,
        headers: headers(&message),
        body: String::from_utf8(message.data.clone()).unwrap(),
    };
    assert_filtered(&arrived);
    assert_eq!(arrived.header("x-event-id"), Some(&*event.id.to_string()));
    assert_eq!(arrived.header("ce-specversion"), Some("1.0"));
    assert_rejects_pattern(&delivery.forward_headers(["trace*"]));
}

#[tokio::test]
async fn a_cloud_event_is_read_by_the_official_sdk_in_both_modes() {
    let queue = Queue::new().await;
    for delivery in [
        RabbitMqDelivery::new(&url()),
        RabbitMqDelivery::new(&url()).binary_cloud_events(),
    ] {
        let event = crate::cloud_events::written(&queue.name);
        send(&delivery, &event).await.unwrap();
        let arrived = queue.next().await;
        let content_type = arrived.properties.content_type();
        let message = serde_json::json!({
            "through": "rabbitmq", "headers": headers(&arrived),
            "body": String::from_utf8(arrived.data.clone()).unwrap(),
            "content_type": content_type.as_ref().map(ToString::to_string),
        });
        crate::cloud_events::assert_python_reads(&event, &message).await;
    }
}

#[tokio::test]
async fn only_unroutable_events_fail() {
    let queue = Queue::new().await;
    let delivery = RabbitMqDelivery::new(&url());
    let missing_queue = unique_name();
    for round in 0..5 {
        let is_unroutable = |number: usize| number % 3 == round % 3;
        let events: Vec<_> = (0..60)
            .map(|number| {
                event(
                    if is_unroutable(number) {
                        &missing_queue
                    } else {
                        &queue.name
                    },
                    &number,
                )
            })
            .collect();
        let mut arriving = BTreeSet::new();
        for (number, result) in send_all(&delivery, &events).await.iter().enumerate() {
            if is_unroutable(number) {
                assert_failed(result, "not routed to any queue");
            } else {
                assert!(result.is_ok(), "{number}: {result:?}");
                arriving.insert(number.to_string());
            }
        }
        let mut arrived = BTreeSet::new();
        for _ in &arriving {
            arrived.insert(queue.next_body().await);
        }
        assert_eq!(arrived, arriving);
    }
}

#[tokio::test]
async fn events_fail_until_their_exchange_exists() {
    let (queue, exchange) = (Queue::new().await, unique_name());
    let delivery = RabbitMqDelivery::new(&url()).exchange(&exchange);
    let events: Vec<_> = (0..30).map(|number| event("a", &number)).collect();
    for result in send_all(&delivery, &events).await {
        assert_failed(&result, "no exchange");
    }
    queue.bind(&exchange).await;
    for result in send_all(&delivery, &events).await {
        assert!(result.is_ok(), "{result:?}");
    }
}

#[tokio::test]
async fn an_event_that_closes_the_channel_does_not_fail_its_batch() {
    let queue = Queue::new().await;
    let delivery = RabbitMqDelivery::new(&url());
    let mut events: Vec<_> = (0..50).map(|number| event(&queue.name, &number)).collect();
    // RabbitMQ reads additional routing keys from the `CC` header, and closes the channel if its
    // value is not a list.
    events[20] = with_header(20, "CC", "somebody");
    events[20].topic.clone_from(&queue.name);
    events[30] = event(&"x".repeat(256), &30);
    events[31] = event("a\0b", &31);
    let wrong = [
        (20, "unacceptable_type_in_header"),
        (30, "at most 255 bytes"),
        (31, "no NUL"),
    ];
    let results = send_all(&delivery, &events).await;
    for (number, result) in results.iter().enumerate() {
        match wrong.iter().find(|(index, _)| *index == number) {
            Some((_, reason)) => assert_failed(result, reason),
            None => assert!(result.is_ok(), "{number}: {result:?}"),
        }
    }
    // Some events may arrive twice, because the channel closed before they were confirmed.
    let mut missing: BTreeSet<String> = (0..50).map(|number: usize| number.to_string()).collect();
    for (number, _) in wrong {
        missing.remove(&number.to_string());
    }
    while !missing.is_empty() {
        missing.remove(&queue.next_body().await);
    }
}

#[tokio::test]
async fn a_full_queue_is_unavailable() {
    let connection = connect(&url()).await;
    let channel = connection.create_channel().await.unwrap();
    let name = unique_name();
    let mut arguments = FieldTable::default();
    arguments.insert("x-max-length".into(), AMQPValue::LongInt(3));
    arguments.insert(
        "x-overflow".into(),
        AMQPValue::LongString("reject-publish".into()),
    );
    let options = QueueDeclareOptions::exclusive();
    channel
        .queue_declare(name.as_str().into(), options, arguments.clone())
        .await
        .unwrap();
    let events: Vec<_> = (0..20).map(|number| event(&name, &number)).collect();
    let results = send_all(&RabbitMqDelivery::new(&url()), &events).await;
    let (taken, refused): (Vec<_>, Vec<_>) = results.iter().partition(|result| result.is_ok());
    assert!(!refused.is_empty(), "{results:?}");
    refused
        .into_iter()
        .for_each(|result| assert_unavailable(result, "a queue rejected the message"));
    let declared = channel
        .queue_declare(name.as_str().into(), options, arguments)
        .await
        .unwrap();
    assert_eq!(
        usize::try_from(declared.message_count()).unwrap(),
        taken.len()
    );
}

/// Forwards one connection to the shared broker, and drops the broker's `basic.ack` frames.
async fn forward_without_acks(listener: TcpListener) -> std::io::Result<()> {
    const METHOD_FRAME: u8 = 1;
    /// The class id and the method id.
    const BASIC_ACK: [u8; 4] = [0, 60, 0, 80];
    let (mut from_client, mut to_client) = listener.accept().await?.0.into_split();
    let (mut from_broker, mut to_broker) = TcpStream::connect(address()).await?.into_split();
    let responses = async {
        // A frame is a type, a channel, the payload's size, the payload and an end marker.
        let mut header = [0_u8; 7];
        while from_broker.read_exact(&mut header).await.is_ok() {
            let size = u32::from_be_bytes(header[3..].try_into().unwrap());
            let mut rest = vec![0_u8; usize::try_from(size).unwrap() + 1];
            from_broker.read_exact(&mut rest).await?;
            if header[0] != METHOD_FRAME || !rest.starts_with(&BASIC_ACK) {
                to_client.write_all(&header).await?;
                to_client.write_all(&rest).await?;
            }
        }
        Ok::<(), std::io::Error>(())
    };
    tokio::select! {
        copied = tokio::io::copy(&mut from_client, &mut to_broker) => copied.map(drop),
        result = responses => result,
    }
}

#[tokio::test]
async fn a_nack_opens_the_circuit_while_other_confirms_are_pending() {
    let (t, queue) = (TestDb::new(Backend::Sqlite).await, Queue::new().await);
    let full = unique_name();
    let mut arguments = FieldTable::default();
    arguments.insert("x-max-length".into(), AMQPValue::LongInt(0));
    arguments.insert(
        "x-overflow".into(),
        AMQPValue::LongString("reject-publish".into()),
    );
    let options = QueueDeclareOptions::exclusive();
    let declared = queue
        .channel
        .queue_declare(full.as_str().into(), options, arguments);
    declared.await.unwrap();
    // The rejected event comes first, because a nack can cover all earlier unconfirmed messages.
    for topic in [full.as_str(), queue.name.as_str()] {
        let message = OutboxMessage::new(topic, &1).unwrap();
        enqueue(&t.db, message).await.unwrap();
    }

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let delivery = RabbitMqDelivery::new(&url_through(listener.local_addr().unwrap().port()));
    let relay = OutboxRelay::new(t.db.clone(), delivery).delivery_timeout(HOUR);
    // The second event is never confirmed, so the batch cannot end. An open circuit keeps further
    // batches from starting.
    let is_open = async || relay.health().receivers[0].state == ReceiverState::Unavailable;
    let checking = async {
        assert_eq!(queue.next_body().await, "1");
        eventually(is_open).await;
    };
    tokio::select! {
        biased;
        outcome = relay.poll_once() => panic!("the batch has ended: {outcome:?}"),
        result = forward_without_acks(listener) => panic!("the proxy has ended: {result:?}"),
        () = checking => {}
    }
}

#[tokio::test]
async fn the_applications_own_connection_is_left_open() {
    let (connection, queue) = (connect(&url()).await, Queue::new().await);
    let delivery = RabbitMqDelivery::with_connection(Arc::clone(&connection));
    for number in 0..2 {
        send(&delivery, &event(&queue.name, &number)).await.unwrap();
        assert_eq!(queue.next_body().await, number.to_string());
        within(OutboxDelivery::<outbox::Model>::close(&delivery))
            .await
            .unwrap();
        assert!(connection.status().connected());
    }
    connection.close(200, "".into()).await.unwrap();
    assert_unavailable(
        &send(&delivery, &event(&queue.name, &2)).await,
        "cannot be reached",
    );
}

#[tokio::test]
async fn a_delivery_outlives_the_runtime_that_connected_it() {
    let queue = Queue::new().await;
    let delivery = Arc::new(RabbitMqDelivery::new(&url()));
    for number in 0..3 {
        let (delivery, event) = (Arc::clone(&delivery), event(&queue.name, &number));
        let sending = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build();
            runtime.unwrap().block_on(async {
                // The delivery may only now detect that the previous runtime's connection is dead.
                while let Err(error) = send(&delivery, &event).await {
                    assert!(error.is_unavailable(), "{}", chain(&error));
                }
            });
        });
        within(tokio::task::spawn_blocking(|| sending.join().unwrap()))
            .await
            .unwrap();
        assert_eq!(queue.next_body().await, number.to_string());
    }
}

/// Returns the host and port of the shared broker.
fn address() -> String {
    let uri: lapin::uri::AMQPUri = url().parse().unwrap();
    format!("{}:{}", uri.authority.host, uri.authority.port)
}

/// Returns the URL of the shared broker, with its address replaced by a loopback `port`.
fn url_through(port: u16) -> String {
    let mut uri: lapin::uri::AMQPUri = url().parse().unwrap();
    uri.authority.host = "127.0.0.1".to_owned();
    uri.authority.port = port;
    uri.to_string()
}

#[tokio::test]
async fn errors_are_classified_as_unavailable_or_failed() {
    let queue = Queue::new().await;
    let mut forwarder = Forwarder::closed(address());
    let delivery = RabbitMqDelivery::new(&url_through(forwarder.port));
    let number = |number: usize| event(&queue.name, &number);
    assert_unavailable(&send(&delivery, &number(0)).await, "refused");

    forwarder.open().await;
    send(&delivery, &number(1)).await.unwrap();
    forwarder.cut().await;
    assert_unavailable(&send(&delivery, &number(2)).await, "");
    forwarder.open().await;
    send(&delivery, &number(3)).await.unwrap();

    // The broker may have received the messages, but its confirmations do not arrive.
    forwarder.silence(true);
    let short_limits = || BatchLimits::new(10, Duration::from_millis(300));
    let late = [number(4), number(5)];
    for result in within(delivery.deliver_batch(&late, short_limits())).await {
        assert_failed(&result, "did not confirm the message within 300ms");
    }
    // This call needs a new connection, so it cannot have sent anything.
    for result in within(delivery.deliver_batch(&late, short_limits())).await {
        assert_unavailable(&result, "within 300ms");
    }
    forwarder.silence(false);
    send(&delivery, &number(6)).await.unwrap();
    while queue.next_body().await != "6" {}
}

#[tokio::test]
async fn errors_and_logs_contain_no_password() {
    let uri: lapin::uri::AMQPUri = url().parse().unwrap();
    let (host, port) = (uri.authority.host, uri.authority.port);
    let log = Arc::new(tempfile::tempfile().unwrap());
    let subscriber = tracing_subscriber::fmt()
        .with_max_level(tracing::Level::DEBUG)
        .with_writer(Arc::clone(&log))
        .finish();
    let _logging = tracing::subscriber::set_default(subscriber);
    let wrong = format!("amqp://guest:my-secret@{host}:{port}/%2f");
    let delivery = RabbitMqDelivery::new(&wrong);
    let refused = send(&delivery, &event("a", &1)).await;
    assert_unavailable(&refused, "ACCESS_REFUSED");
    let wakeup = RabbitMqWakeup::new(&wrong);
    wakeup.signal(&["a".to_owned()]).await.unwrap();
    within(wakeup.close()).await;
    let listen_result =
        within(wakeup.listen(&sea_orm::DatabaseConnection::default(), &Default::default())).await;

    let unusable = "amqp:/guest:my-secret@127.0.0.1:1";
    let problem = |delivery: &RabbitMqDelivery| {
        let checked = OutboxDelivery::<outbox::Model>::check(delivery);
        checked.unwrap_err().to_string()
    };
    let unusable = (
        RabbitMqDelivery::new(unusable),
        RabbitMqWakeup::new(unusable),
    );
    let problems = (
        problem(&unusable.0),
        unusable.1.check(DbBackend::Sqlite).unwrap_err().to_string(),
    );
    let shown = format!(
        "{delivery:?} {wakeup:?} {unusable:?} {} {refused:?} {listen_result:?} {problems:?}",
        chain(refused.as_ref().unwrap_err())
    );
    let mut logged = String::new();
    let mut log = &*log;
    log.rewind().unwrap();
    log.read_to_string(&mut logged).unwrap();
    assert!(logged.contains("relays could not be notified"), "{logged}");
    for text in [shown, logged] {
        assert!(!text.contains("my-secret"), "{text}");
    }
}

#[test]
fn invalid_options_are_rejected() {
    let long = "é".repeat(128);
    let delivery = RabbitMqDelivery::new("http://127.0.0.1:1")
        .exchange(&long)
        .routing_key("a\0b")
        .header_prefix(&long);
    let problems = OutboxDelivery::<outbox::Model>::check(&delivery)
        .unwrap_err()
        .problems;
    for (problem, option) in
        problems
            .iter()
            .zip(["URL", "`exchange`", "`routing_key`", "`header_prefix`"])
    {
        assert!(
            problem.contains(option) && problem.contains("`RabbitMqDelivery`"),
            "{problem}"
        );
    }
    assert_eq!(problems.len(), 4);
    for name in ["", "amq.fanout", &long] {
        let wakeup = RabbitMqWakeup::new(&url()).exchange(name);
        let problem = wakeup.check(DbBackend::Postgres).unwrap_err().to_string();
        assert!(
            problem.contains("`exchange` of `RabbitMqWakeup`"),
            "{problem}"
        );
    }
    for good in [
        RabbitMqWakeup::new(&url()),
        RabbitMqWakeup::new("amqps://127.0.0.1:1"),
    ] {
        good.check(DbBackend::MySql).unwrap();
    }
}

/// Returns the messages of a durable queue in order, up to and including `last`.
async fn consume_until(url: &str, queue: &str, last: &str) -> Vec<String> {
    let connection = connect(url).await;
    let channel = connection.create_channel().await.unwrap();
    let mut arriving = consume(&channel, queue).await;
    let mut taken = Vec::new();
    while taken.last().is_none_or(|body| body != last) {
        let message = within(arriving.next()).await.unwrap().unwrap();
        taken.push(String::from_utf8(message.data).unwrap());
    }
    taken
}

async fn declare_durable(url: &str, queue: &str) {
    let connection = connect(url).await;
    let channel = connection.create_channel().await.unwrap();
    let declared = channel.queue_declare(
        queue.into(),
        QueueDeclareOptions::durable(),
        FieldTable::default(),
    );
    declared.await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_broker_loses_and_reorders_nothing() {
    const KEYS: usize = 20;
    let mut node = Node::start().await;
    declare_durable(&node.url(), "events").await;
    node.sync().await;
    let delivery = Arc::new(RabbitMqDelivery::new(&node.url()));

    // Like a relay, send the next event of each key in one batch, and retry undelivered events.
    let (progress, mut delivered) = tokio::sync::watch::channel(0);
    let sending = tokio::spawn({
        let delivery = Arc::clone(&delivery);
        async move {
            let mut next = [0_usize; KEYS];
            let mut unavailable_count = 0;
            while !progress.is_closed() {
                let events: Vec<_> = next
                    .iter()
                    .enumerate()
                    .map(|(key, number)| event("events", &format!("{key} {number}")))
                    .collect();
                for (next, result) in next.iter_mut().zip(send_all(&delivery, &events).await) {
                    match result {
                        Ok(_) => *next += 1,
                        Err(error) => {
                            assert!(error.is_unavailable(), "{}", chain(&error));
                            unavailable_count += 1;
                        }
                    }
                }
                progress.send_replace(next.iter().sum());
                // A relay would back off for longer while the broker is unavailable.
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            (next, unavailable_count)
        }
    });
    for _ in 0..2 {
        let before = *delivered.borrow();
        let has_progressed = |now: &usize| *now > before + 20 * KEYS;
        within(delivered.wait_for(has_progressed)).await.unwrap();
        node.kill();
        node.start_again().await;
    }
    let before = *delivered.borrow();
    within(delivered.wait_for(|now| *now > before))
        .await
        .unwrap();
    drop(delivered);
    let (next, unavailable_count) = within(sending).await.unwrap();
    assert!(
        unavailable_count > 0,
        "the broker should have been killed during a send"
    );

    send(&delivery, &event("events", "end")).await.unwrap();
    let mut arrived = [0; KEYS];
    for body in consume_until(&node.url(), "events", "\"end\"").await {
        let Some((key, number)) = body.trim_matches('"').split_once(' ') else {
            continue;
        };
        let (key, number): (usize, usize) = (key.parse().unwrap(), number.parse().unwrap());
        // Duplicates are allowed, but gaps are not.
        assert!(
            number <= arrived[key],
            "{number} of {key} came before {}",
            arrived[key]
        );
        arrived[key] = arrived[key].max(number + 1);
    }
    for (key, next) in next.into_iter().enumerate() {
        assert!(
            arrived[key] >= next,
            "key {key}: {next} events were confirmed, but {} arrived",
            arrived[key]
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_memory_alarm_makes_the_broker_unavailable_without_a_timeout() {
    let node = Node::start().await;
    declare_durable(&node.url(), "events").await;
    let delivery = RabbitMqDelivery::new(&node.url());
    let events: Vec<_> = (0..20).map(|number| event("events", &number)).collect();
    assert!(send_all(&delivery, &events).await.iter().all(Result::is_ok));

    node.limit_memory("0.00001").await;
    // The broker may still accept the first messages. `within` expires before the batch timeout, so
    // the delivery must detect the alarm.
    let long_limits = || BatchLimits::new(10, HOUR);
    let blocked = within(async {
        loop {
            let results = delivery.deliver_batch(&events, long_limits()).await;
            if results.iter().any(Result::is_err) {
                return results;
            }
        }
    })
    .await;
    let refused = |result: &&Result<_, _>| result.is_err();
    blocked
        .iter()
        .filter(refused)
        .for_each(|result| assert_unavailable(result, "low on memory"));
    // The delivery now knows about the alarm, and sends nothing more.
    for result in within(delivery.deliver_batch(&events, long_limits())).await {
        assert_unavailable(&result, "low on memory");
    }
    within(OutboxDelivery::<outbox::Model>::close(&delivery))
        .await
        .unwrap();

    node.limit_memory("0.4").await;
    let last = event("events", "last");
    within(async { while send(&delivery, &last).await.is_err() {} }).await;
    let arrived = BTreeSet::from_iter(consume_until(&node.url(), "events", "\"last\"").await);
    assert_eq!(arrived.len(), events.len() + 1);
}

#[tokio::test]
async fn a_signal_lists_its_topics_in_sorted_order() {
    let (queue, exchange) = (Queue::new().await, unique_name());
    let wakeup = RabbitMqWakeup::new(&url()).exchange(&exchange);
    // The first signal declares the exchange. No queue receives it.
    wakeup.signal(&["first".to_owned()]).await.unwrap();
    within(wakeup.close()).await;
    queue.listen_to(&exchange).await;
    for (topics, body) in [(["b", "a"].as_slice(), "a\nb"), (&[], "")] {
        let topics: Vec<String> = topics.iter().map(|topic| (*topic).to_owned()).collect();
        wakeup.signal(&topics).await.unwrap();
        assert_eq!(queue.next_body().await, body);
    }
    let durable = ExchangeDeclareOptions {
        durable: true,
        ..Default::default()
    };
    // The broker would reject a declaration that differs from the wakeup's.
    let (kind, none) = (ExchangeKind::Fanout, FieldTable::default());
    let same = queue
        .channel
        .exchange_declare(exchange.as_str().into(), kind, durable, none);
    same.await.unwrap();
    delete_exchange(&exchange).await;
}

async fn delete_exchange(name: &str) {
    let connection = connect(&url()).await;
    let channel = connection.create_channel().await.unwrap();
    channel
        .exchange_delete(name.into(), Default::default())
        .await
        .unwrap();
}

/// Returns `true` if any queue is bound to the exchange.
async fn has_queues(exchange: &str) -> bool {
    let connection = connect(&url()).await;
    let channel = connection.create_channel().await.unwrap();
    channel
        .confirm_select(ConfirmSelectOptions::default())
        .await
        .unwrap();
    let mandatory = BasicPublishOptions {
        mandatory: true,
        ..Default::default()
    };
    let properties = BasicProperties::default();
    let published = channel.basic_publish(exchange.into(), "".into(), mandatory, b"", properties);
    let confirmed = published.await.unwrap().await.unwrap();
    matches!(confirmed, Confirmation::Ack(None))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relays_are_woken_and_leave_no_queue_behind() {
    let (t, exchange) = (TestDb::new(Backend::Sqlite).await, unique_name());
    let wakeup =
        || -> Arc<dyn OutboxWakeup> { Arc::new(RabbitMqWakeup::new(&url()).exchange(&exchange)) };
    let writer = wakeup();
    let mut relays = Vec::new();
    for topic in ["a", "b"] {
        let receiver = MemoryDelivery::new();
        let relay = OutboxRelay::new(t.db.clone(), receiver.clone())
            .topics([topic])
            .poll_interval(HOUR)
            .wakeup(wakeup());
        relays.push((topic, receiver, relay.start().await.unwrap()));
    }
    for count in 1..=5 {
        for (topic, receiver, _) in &relays {
            let message = OutboxMessage::new(*topic, &count).unwrap();
            enqueue(&t.db, message.wakeup(Arc::clone(&writer)))
                .await
                .unwrap();
            within(receiver.wait_for(count)).await;
        }
    }
    assert!(has_queues(&exchange).await);
    for (.., relay) in relays {
        within(relay.stop()).await;
    }
    within(async { while has_queues(&exchange).await {} }).await;
    within(writer.close()).await;
    delete_exchange(&exchange).await;
}

#[tokio::test]
async fn a_signal_does_not_fail_while_the_broker_is_unavailable() {
    let log = Arc::new(tempfile::tempfile().unwrap());
    let subscriber = tracing_subscriber::fmt()
        .with_writer(Arc::clone(&log))
        .finish();
    let _logging = tracing::subscriber::set_default(subscriber);
    let (queue, exchange) = (Queue::new().await, unique_name());
    let mut forwarder = Forwarder::closed(address());
    let wakeup = RabbitMqWakeup::new(&url_through(forwarder.port)).exchange(&exchange);
    let signal = async |topic: &str| {
        wakeup.signal(&[topic.to_owned()]).await.unwrap();
        within(wakeup.close()).await;
    };
    signal("nobody is there").await;
    let mut logged = String::new();
    let mut log = &*log;
    log.rewind().unwrap();
    log.read_to_string(&mut logged).unwrap();
    assert!(
        logged.contains("relays could not be notified") && logged.contains(&exchange),
        "{logged}"
    );

    forwarder.open().await;
    signal("declares the exchange").await;
    queue.listen_to(&exchange).await;
    // Do not close the wakeup here, so that it has a connection to lose.
    wakeup.signal(&["a".to_owned()]).await.unwrap();
    assert_eq!(queue.next_body().await, "a");
    forwarder.cut().await;
    wakeup.signal(&["b".to_owned()]).await.unwrap();
    forwarder.open().await;
    // The first signals may be lost with the old connection.
    let signalling = async {
        loop {
            signal("c").await;
        }
    };
    let receiving = async { while queue.next_body().await != "c" {} };
    within(async {
        tokio::select! { _ = signalling => {}, () = receiving => {} }
    })
    .await;
    delete_exchange(&exchange).await;
}

#[tokio::test]
async fn a_listener_returns_an_error_when_it_loses_the_broker() {
    let mut forwarder = Forwarder::closed(address());
    forwarder.open().await;
    let exchange = unique_name();
    let wakeup = RabbitMqWakeup::new(&url_through(forwarder.port)).exchange(&exchange);
    let (db, signals) = (sea_orm::DatabaseConnection::default(), Default::default());
    let mut listening = std::pin::pin!(wakeup.listen(&db, &signals));
    let is_bound = async { while !has_queues_yet(&exchange).await {} };
    tokio::select! {
        ended = &mut listening => panic!("{ended:?}"),
        () = within(is_bound) => {}
    }
    forwarder.cut().await;
    assert!(within(listening).await.is_err());
    delete_exchange(&exchange).await;
}

/// Like [`has_queues`], for an exchange that may not exist yet.
async fn has_queues_yet(exchange: &str) -> bool {
    let connection = connect(&url()).await;
    let channel = connection.create_channel().await.unwrap();
    let passive = ExchangeDeclareOptions {
        passive: true,
        ..Default::default()
    };
    let (kind, none) = (ExchangeKind::Fanout, FieldTable::default());
    let found = channel
        .exchange_declare(exchange.into(), kind, passive, none)
        .await;
    found.is_ok() && has_queues(exchange).await
}

#[tokio::test]
async fn a_change_goes_to_the_queue_of_its_entity_but_keeps_its_topic_on_an_exchange() {
    let queue = Queue::new().await;
    let topic = format!("{}.updated", queue.name);
    let change = serde_json::json!({"model": "shop.Order", "operation": "update", "pk": 1});
    let change = event(&topic, &change);
    send(&RabbitMqDelivery::new(&url()), &change).await.unwrap();
    let per_topic = RabbitMqDelivery::new(&url()).unordered_destination_per_topic();
    assert_failed(&send(&per_topic, &change).await, "not routed to any queue");
    queue.bind_to("amq.direct", &topic).await;
    let on_exchange = RabbitMqDelivery::new(&url()).exchange("amq.direct");
    send(&on_exchange, &change).await.unwrap();
}

#[tokio::test]
async fn a_key_in_two_queues_is_reported_once() {
    let (first, second) = (Queue::new().await, Queue::new().await);
    let exchange = unique_name();
    first.bind(&exchange).await;
    let events = events_of([&first.name, &second.name]);
    let delivery = || RabbitMqDelivery::new(&url());
    assert_no_warning(&delivery().exchange(exchange), &events).await;
    assert_no_warning(&delivery().routing_key(&first.name), &events).await;
    assert_one_warning(&delivery(), &events, &[&first.name, &second.name]).await;
}

#[tokio::test]
async fn an_unconfirmed_message_is_reported_as_abandoned() {
    let queue = Queue::new().await;
    let mut forwarder = Forwarder::closed(address());
    forwarder.open().await;
    let delivery = RabbitMqDelivery::with_connection(connect(&url_through(forwarder.port)).await);
    let stall = async || forwarder.silence(true);
    assert_abandoned_send_is_reported(&delivery, &queue.name, stall).await;
}
