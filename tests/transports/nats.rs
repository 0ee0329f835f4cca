//! NATS JetStream, with a server for each test.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use async_nats::jetstream::consumer::pull;
use async_nats::jetstream::context::ContextBuilder;
use async_nats::jetstream::stream::{self, Config, DiscardPolicy, Stream};
use async_nats::jetstream::{self, Context};
use futures_util::StreamExt;
use futures_util::future::join_all;
use hare_seaorm::delivery::{BatchLimits, DeliveryError, Receipt};
use hare_seaorm::testing::deliveries::{Arrived, TestedDelivery};
use hare_seaorm::testing::event;
use hare_seaorm::{
    NatsDelivery, OutboxDelivery, OutboxMessage, OutboxRelay, delivery_contract, outbox,
};
use hare_seaorm_tests::{Backend, TestDb, free_port, freeze, unique_name, within};
use tempfile::TempDir;
use tokio::sync::Mutex;

use crate::deduplication::{
    each_subscription_stores_its_copies, replays_arrive_and_retries_do_not,
};
use crate::headers::{
    FORWARDED, assert_filtered, assert_ordering_key_arrives, assert_rejects_pattern,
    with_mixed_headers,
};
use crate::ordering::{
    assert_abandoned_send_is_reported, assert_no_warning, assert_one_warning, events_of,
};

const START_TIMEOUT: Duration = Duration::from_secs(60);

/// A private NATS server, which is killed when dropped.
struct NatsServer {
    port: u16,
    process: Child,
    folder: TempDir,
}

impl NatsServer {
    async fn start() -> Self {
        Self::with_settings("").await
    }

    /// Starts a server whose configuration file has `settings` in addition to the storage
    /// directory.
    async fn with_settings(settings: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let settings = format!(
            "jetstream {{ store_dir: \"{}\" }}\n{settings}",
            folder.path().display()
        );
        std::fs::write(folder.path().join("settings"), settings).unwrap();
        let port = free_port();
        let process = spawn(port, folder.path());
        let mut server = Self {
            port,
            process,
            folder,
        };
        // Another test may have taken the port since.
        for _ in 0..5 {
            if server.wait_until_ready().await {
                return server;
            }
            server.port = free_port();
            server.process = spawn(server.port, server.folder.path());
        }
        panic!("{}", server.log());
    }

    fn url(&self) -> String {
        format!("nats://127.0.0.1:{}", self.port)
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.folder.path().join("log")).unwrap_or_default()
    }

    fn kill(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
        std::fs::remove_file(self.folder.path().join("log")).unwrap();
    }

    async fn start_again(&mut self) {
        self.process = spawn(self.port, self.folder.path());
        assert!(self.wait_until_ready().await, "{}", self.log());
    }

    /// Waits until the server is ready. Returns `false` if it has exited.
    async fn wait_until_ready(&mut self) -> bool {
        let started_at = Instant::now();
        while self.process.try_wait().unwrap().is_none() {
            if self.log().contains("Server is ready") {
                return true;
            }
            assert!(started_at.elapsed() < START_TIMEOUT, "{}", self.log());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        false
    }

    async fn context(&self) -> Context {
        jetstream::new(async_nats::connect(self.url()).await.unwrap())
    }

    async fn stream(&self, config: Config) -> Stream {
        let name = unique_name();
        let config = Config { name, ..config };
        self.context().await.create_stream(config).await.unwrap()
    }
}

impl Drop for NatsServer {
    fn drop(&mut self) {
        // The server may have exited already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn spawn(port: u16, folder: &Path) -> Child {
    Command::new("nats-server")
        .current_dir(folder)
        .args([
            "-a",
            "127.0.0.1",
            "-p",
            &port.to_string(),
            "-c",
            "settings",
            "-l",
            "log",
        ])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap_or_else(|error| {
            panic!("no `nats-server`: run `scripts/services up` first ({error})")
        })
}

fn with_subjects(subjects: &str) -> Config {
    Config {
        subjects: vec![subjects.to_owned()],
        ..Config::default()
    }
}

async fn arriving(stream: &Stream) -> pull::Stream {
    let consumer = stream
        .create_consumer(pull::Config::default())
        .await
        .unwrap();
    consumer.messages().await.unwrap()
}

async fn next(arriving: &mut pull::Stream) -> Arrived {
    let message = within(arriving.next()).await.unwrap().unwrap();
    let headers = message.headers.iter().flat_map(|headers| headers.iter());
    let headers = headers.flat_map(|(name, values)| {
        values
            .iter()
            .map(|value| (name.to_string(), value.as_str().to_owned()))
    });
    Arrived {
        key: None,
        headers: headers.collect(),
        body: String::from_utf8(message.payload.to_vec()).unwrap(),
    }
}

async fn send_all(
    delivery: &NatsDelivery,
    events: &[outbox::Model],
) -> Vec<Result<Receipt, DeliveryError>> {
    let limits = BatchLimits::new(1, Duration::from_secs(3));
    within(delivery.deliver_batch(events, limits)).await
}

async fn error_of(delivery: &NatsDelivery, topic: &str) -> DeliveryError {
    let result = send_all(delivery, &[event(topic, &1)]).await.pop().unwrap();
    result.expect_err("the event should be rejected")
}

struct Tested {
    delivery: NatsDelivery,
    arriving: Mutex<pull::Stream>,
    _server: NatsServer,
}

#[async_trait::async_trait]
impl TestedDelivery for Tested {
    type Delivery = NatsDelivery;

    const HAS_KEYS: bool = false;

    fn delivery(&self) -> &NatsDelivery {
        &self.delivery
    }

    async fn next(&self) -> Arrived {
        next(&mut *self.arriving.lock().await).await
    }

    fn refused(&self) -> Option<outbox::Model> {
        Some(event("contract.refused", &"x".repeat(200_000)))
    }

    fn deduplicates(&self) -> bool {
        true
    }
}

async fn tested() -> impl TestedDelivery {
    let server = NatsServer::start().await;
    let config = Config {
        max_message_size: 100_000,
        ..with_subjects("events.>")
    };
    let stream = server.stream(config).await;
    Tested {
        delivery: NatsDelivery::new(server.url()).subject_prefix("events"),
        arriving: Mutex::new(arriving(&stream).await),
        _server: server,
    }
}

delivery_contract!(delivery, tested);

#[tokio::test]
async fn the_ordering_key_is_in_a_header() {
    assert_ordering_key_arrives(tested().await).await;
}

#[tokio::test]
async fn a_message_has_the_event_headers() {
    let server = NatsServer::start().await;
    let stream = server.stream(with_subjects("shop.>")).await;
    let delivery = NatsDelivery::with_context(server.context().await).header_prefix("x-");
    let mut event = event("shop.order", &7);
    event.headers = hare_seaorm::json::JsonText::of(&serde_json::json!({
        "user name": "Zoë\r\nNats-Rollup: all", "Nats-Expected-Stream": "another",
    }))
    .unwrap();
    within(delivery.deliver(&event)).await.unwrap();
    let arrived = next(&mut arriving(&stream).await).await;
    assert_eq!(arrived.body, "7");
    for (name, value) in [
        ("x-event-id", &*event.id.to_string()),
        ("Content-Type", "application/json"),
        ("x-topic", "shop.order"),
        ("user%20name", r#""Zoë\r\nNats-Rollup: all""#),
    ] {
        assert_eq!(arrived.header(name), Some(value), "{name}");
    }
    assert_eq!(arrived.header("Nats-Expected-Stream"), None);
    // The application's own connection stays open.
    OutboxDelivery::<outbox::Model>::close(&delivery)
        .await
        .unwrap();
    within(delivery.deliver(&event)).await.unwrap();
}

#[tokio::test]
async fn only_the_listed_headers_are_forwarded() {
    let server = NatsServer::start().await;
    let stream = server.stream(with_subjects("shop.>")).await;
    let delivery = NatsDelivery::with_context(server.context().await)
        .forward_headers(FORWARDED)
        .header_prefix("x-");
    let event = with_mixed_headers(event("shop.order", &7));
    within(delivery.deliver(&event)).await.unwrap();
    let arrived = next(&mut arriving(&stream).await).await;
    assert_filtered(&arrived);
    for name in ["x-event-id", "Nats-Msg-Id"] {
        let value = arrived.header(name).unwrap();
        assert!(value.starts_with(&event.id.to_string()), "{name}");
    }
    assert_eq!(arrived.header("Content-Type"), Some("application/json"));
    assert_rejects_pattern(&delivery.forward_headers(["trace*"]));
}

#[tokio::test]
async fn errors_are_classified_as_unavailable_or_failed() {
    let server = NatsServer::with_settings(
        r#"
        max_payload: 1000
        authorization {
            users: [
                {user: all, password: s3cret}
                {user: some, password: "s3c@ret", permissions: {publish: {deny: "a.hidden"}}}
            ]
        }
        no_auth_user: all
        "#,
    )
    .await;
    server.stream(with_subjects("a.>")).await;
    let full = Config {
        max_messages: 1,
        discard: DiscardPolicy::New,
        storage: stream::StorageType::Memory,
        ..with_subjects("full")
    };
    server.stream(full).await;
    let delivery = NatsDelivery::new(server.url());

    let error = error_of(&delivery, "elsewhere").await;
    assert!(
        !error.is_unavailable() && error.to_string().contains("no stream matches"),
        "{error}"
    );
    let error = error_of(&delivery, "a.b c").await;
    assert!(
        !error.is_unavailable() && error.to_string().contains("`a.b c`"),
        "{error}"
    );
    let long = event("a.long", &"x".repeat(2_000));
    let results = send_all(&delivery, &[long, event("a.short", &1)]).await;
    assert!(
        matches!(&results[..], [Err(error), Ok(_)] if !error.is_unavailable()),
        "{results:?}"
    );

    let results = send_all(&delivery, &[event("full", &1), event("full", &2)]).await;
    assert!(
        matches!(&results[..], [Ok(_), Err(error)] if error.is_busy()),
        "{results:?}"
    );

    let address = format!("127.0.0.1:{}", server.port);
    let some = NatsDelivery::new(format!("nats://some:s3c%40ret@{address}"));
    let error = error_of(&some, "a.hidden").await;
    assert!(
        !error.is_unavailable() && error.to_string().contains("the user may publish"),
        "{error}"
    );
    let wrong_password = NatsDelivery::new(format!("nats://some:wr0ng@{address}"));
    let error = error_of(&wrong_password, "a").await;
    assert!(error.is_unavailable(), "{error}");
    assert!(
        !format!("{error:?} {wrong_password:?}").contains("wr0ng"),
        "{error:?}"
    );

    let without_jetstream = NatsServer::with_settings("jetstream: disabled").await;
    let error = error_of(&NatsDelivery::new(without_jetstream.url()), "a").await;
    assert!(error.is_busy(), "{error}");
}

#[tokio::test]
async fn a_replay_is_not_deduplicated() {
    let server = NatsServer::start().await;
    let mut arriving = arriving(&server.stream(with_subjects("shop.>")).await).await;
    let delivery = NatsDelivery::new(server.url());
    replays_arrive_and_retries_do_not(delivery, async || next(&mut arriving).await).await;
}

#[tokio::test]
async fn subscriptions_can_share_a_stream() {
    each_subscription_stores_its_copies(tested().await).await;
}

/// Sends an event to `a` while a core NATS subscriber, which never replies, listens on `subject`.
/// The server then sends no "no responders" status.
async fn error_with_subscriber(server: &NatsServer, subject: &'static str) -> DeliveryError {
    // On one connection, the subscription reaches the server before the event.
    let context = server.context().await;
    let _subscriber = context.client().subscribe(subject).await.unwrap();
    error_of(&NatsDelivery::with_context(context), "a").await
}

#[tokio::test]
async fn a_plain_subscriber_does_not_hide_that_jetstream_is_off() {
    // `>` also receives the requests to the JetStream API.
    let errors = ["a", ">"].map(async |subject| {
        let server = NatsServer::with_settings("jetstream: disabled").await;
        error_with_subscriber(&server, subject).await
    });
    for error in join_all(errors).await {
        assert!(
            error.is_busy() && error.to_string().contains("JetStream"),
            "{error}"
        );
    }
}

#[tokio::test]
async fn a_plain_subscriber_does_not_hide_that_the_stream_is_missing() {
    let error = error_with_subscriber(&NatsServer::start().await, "a").await;
    assert!(
        !error.is_unavailable() && error.to_string().contains("no stream matches"),
        "{error}"
    );
}

#[tokio::test]
async fn a_plain_subscriber_does_not_hide_that_the_stream_is_offline() {
    let ports = [free_port(), free_port(), free_port()];
    let routes = ports
        .map(|port| format!("\"nats://127.0.0.1:{port}\""))
        .join(", ");
    let mut servers = Vec::new();
    for (number, port) in ports.into_iter().enumerate() {
        let cluster =
            format!("cluster {{ name: hare, listen: \"127.0.0.1:{port}\", routes: [{routes}] }}");
        servers
            .push(NatsServer::with_settings(&format!("server_name: n{number}\n{cluster}")).await);
    }
    let mut context = servers[0].context().await;
    context.set_timeout(Duration::from_millis(500));
    let config = Config {
        name: unique_name(),
        ..with_subjects("a")
    };
    // Fails until the cluster has elected a leader.
    let stream = within(async {
        loop {
            if let Ok(stream) = context.create_stream(config.clone()).await {
                break stream;
            }
        }
    });
    let leader = stream
        .await
        .cached_info()
        .cluster
        .clone()
        .unwrap()
        .leader
        .unwrap();
    drop(servers.remove(leader[1..].parse().unwrap()));

    let error = error_with_subscriber(&servers[0], "a").await;
    assert!(error.is_busy(), "{error}");
}

#[tokio::test]
async fn a_silent_server_is_unavailable() {
    let server = NatsServer::start().await;
    server.stream(with_subjects("a")).await;
    let delivery = NatsDelivery::new(server.url());
    within(delivery.deliver(&event("a", &1))).await.unwrap();
    freeze(&server.process);
    let error = error_of(&delivery, "a").await;
    assert!(error.is_unavailable(), "{error}");
}

/// Returns a context that allows `max_pending_acks` unacknowledged messages. At that limit,
/// publishing blocks if `waits` is true, and fails otherwise.
async fn limited_context(server: &NatsServer, max_pending_acks: usize, waits: bool) -> Context {
    ContextBuilder::new()
        .max_ack_inflight(max_pending_acks)
        .backpressure_on_inflight(waits)
        .build(async_nats::connect(server.url()).await.unwrap())
}

#[tokio::test]
async fn a_batch_may_exceed_the_clients_limit_of_pending_acks() {
    let server = NatsServer::start().await;
    let stream = server.stream(with_subjects("a")).await;
    let mut arriving = arriving(&stream).await;
    for waits in [true, false] {
        let delivery = NatsDelivery::with_context(limited_context(&server, 2, waits).await);
        let events: Vec<_> = (0..5).map(|number| event("a", &number)).collect();
        let results = send_all(&delivery, &events).await;
        assert!(results.iter().all(Result::is_ok), "{results:?}");
        for number in 0..events.len() {
            assert_eq!(next(&mut arriving).await.body, number.to_string());
        }
    }
}

#[tokio::test]
async fn an_event_that_gets_no_ack_slot_in_time_is_not_sent_and_reported_as_busy() {
    let server = NatsServer::start().await;
    let mut stream = server.stream(with_subjects("a")).await;
    for waits in [true, false] {
        let context = limited_context(&server, 1, waits).await;
        // This message occupies the only slot until its acknowledgement is awaited.
        let ack = context.publish("a", "0".into()).await.unwrap();
        let delivery = NatsDelivery::with_context(context);
        let results = send_all(&delivery, &[event("a", &1), event("a", &2)]).await;
        let is_busy =
            |result: &Result<_, DeliveryError>| result.as_ref().is_err_and(DeliveryError::is_busy);
        assert!(results.iter().all(is_busy), "{results:?}");
        ack.await.unwrap();
        within(delivery.deliver(&event("a", &3))).await.unwrap();
    }
    assert_eq!(stream.info().await.unwrap().state.messages, 4);
}

#[tokio::test]
async fn a_429_stops_the_rest_of_the_batch() {
    const REJECTION: &str =
        r#"{"error":{"code":429,"err_code":10167,"description":"too many requests"}}"#;
    let server = NatsServer::start().await;
    for waits in [true, false] {
        let t = TestDb::new(Backend::Sqlite).await;
        let subject = unique_name();
        let messages = (0..3).map(|number| OutboxMessage::new(subject.as_str(), &number).unwrap());
        outbox::enqueue_many(&t.db, messages).await.unwrap();
        // With one slot, the second event waits for the response to the first.
        let context = limited_context(&server, 1, waits).await;
        // A subscriber stands in for an overloaded stream. On one connection, the subscription
        // reaches the server before the events.
        let client = context.client();
        let mut subscriber = client.subscribe(subject).await.unwrap();
        let published = AtomicUsize::new(0);
        let rejecting = async {
            while let Some(message) = subscriber.next().await {
                published.fetch_add(1, Ordering::SeqCst);
                let reply = message.reply.unwrap();
                client.publish(reply, REJECTION.into()).await.unwrap();
            }
        };

        let relay = OutboxRelay::new(t.db.clone(), NatsDelivery::with_context(context));
        let outcome = tokio::select! {
            outcome = within(relay.poll_once()) => outcome.unwrap(),
            () = rejecting => panic!("the subscription has ended"),
        };
        assert_eq!(published.load(Ordering::SeqCst), 1, "waits: {waits}");
        assert_eq!((outcome.claimed, outcome.released), (3, 3), "{outcome:?}");
    }
}

#[test]
fn invalid_options_are_rejected() {
    let delivery = NatsDelivery::new("http://s3cret@127.0.0.1:1").subject_prefix("shop.");
    let error = OutboxDelivery::<outbox::Model>::check(&delivery).unwrap_err();
    assert_eq!(error.problems.len(), 2, "{error}");
    assert!(!error.to_string().contains("s3cret"), "{error}");
}

#[tokio::test]
async fn killing_the_server_neither_loses_nor_reorders_acknowledged_events() {
    let mut server = NatsServer::start().await;
    let stream = server.stream(with_subjects("a")).await;
    let name = stream.cached_info().config.name.clone();
    let delivery = NatsDelivery::new(server.url());
    let events: Vec<_> = (0..200).map(|number| event("a", &number)).collect();
    let mut next_event = 0;
    while next_event < events.len() {
        if next_event == 100 {
            server.kill();
            let error = error_of(&delivery, "a").await;
            assert!(error.is_unavailable() && !error.is_busy(), "{error}");
            server.start_again().await;
        }
        // Send each event only after the previous one is acknowledged, as a relay does for a key.
        match within(delivery.deliver(&events[next_event])).await {
            Ok(_) => next_event += 1,
            Err(error) => assert!(error.is_unavailable(), "{error}"),
        }
    }
    let stream = server.context().await.get_stream(name).await.unwrap();
    let mut arriving = arriving(&stream).await;
    for number in 0..events.len() {
        assert_eq!(next(&mut arriving).await.body, number.to_string());
    }
}

#[tokio::test]
async fn one_attempt_tries_every_url() {
    let server = NatsServer::start().await;
    server.stream(with_subjects("a")).await;
    let refusing = tokio::net::TcpSocket::new_v4().unwrap();
    refusing.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let urls = format!(
        "nats://{},nats://{},{}",
        refusing.local_addr().unwrap(),
        silent.local_addr().unwrap(),
        server.url()
    );
    // Each delivery tries the URLs in a random order.
    let attempts =
        (0..12).map(|_| async { NatsDelivery::new(&urls).deliver(&event("a", &1)).await });
    let results = within(join_all(attempts)).await;
    assert!(results.iter().all(Result::is_ok), "{results:?}");
}

#[tokio::test]
async fn one_tls_url_requires_tls_for_every_url() {
    let server = NatsServer::start().await;
    server.stream(with_subjects("a")).await;
    let urls = format!("{},tls://127.0.0.1:{}", server.url(), server.port);
    let error = error_of(&NatsDelivery::new(urls), "a").await;
    assert!(error.is_unavailable(), "{error}");
}

#[tokio::test]
async fn the_clients_debug_log_omits_secrets() {
    let server = NatsServer::start().await;
    server.stream(with_subjects("a")).await;
    crate::logs::listen();
    for credentials in ["me:hidden", "hidden"] {
        let delivery = NatsDelivery::new(format!("nats://{credentials}@127.0.0.1:{}", server.port));
        within(delivery.deliver(&event("a", &1))).await.unwrap();
    }
    assert!(!crate::logs::containing(&server.port.to_string()).is_empty());
    assert_eq!(crate::logs::containing("hidden"), [""; 0]);
}

#[tokio::test]
async fn a_key_in_two_streams_is_reported_once() {
    let server = NatsServer::start().await;
    let first = server.stream(with_subjects("a.>")).await;
    let second = server.stream(with_subjects("b.>")).await;
    let names = [&first, &second].map(|stream| stream.cached_info().config.name.as_str());
    let delivery = NatsDelivery::new(server.url());
    assert_no_warning(&delivery, &events_of(["a.inserted", "a.deleted"])).await;
    assert_one_warning(&delivery, &events_of(["a.inserted", "b.deleted"]), &names).await;
}

#[tokio::test]
async fn an_unacknowledged_message_is_reported_as_abandoned() {
    let server = NatsServer::start().await;
    server.stream(with_subjects("a")).await;
    let delivery = NatsDelivery::with_context(server.context().await);
    assert_abandoned_send_is_reported(&delivery, "a", async || freeze(&server.process)).await;
}
