//! Starts, kills and freezes the relay processes.

use std::collections::HashMap;
use std::io::{Read, Write};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Model;
use hare_seaorm::{
    CallableDelivery, DeadLetterPolicy, FailedEvent, OutboxRelay, Receiver, Start, Subscription,
    TopicRouter,
};
use hare_seaorm_tests::server::send;
use hare_seaorm_tests::within;
use sea_orm::{ConnectOptions, Database};
use tempfile::NamedTempFile;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use uuid::Uuid;

use crate::consumers::Consumers;
use crate::failure_events::Failure;
use crate::handlers::{self, Mode};
use crate::lost_leases::OnLostLease;
use crate::receiver::{ACCEPTED, DECLINED, Sent, THROTTLED, UNAVAILABLE};
use crate::routes::{HANGING_TOPIC, QUOTA_PERIOD, Route, THROTTLING_TOPIC};
use crate::subscribers::Subscriber;

const PROCESSES: usize = 4;
pub(crate) const LEASE: Duration = Duration::from_millis(1500);
const DELIVERY_TIMEOUT: Duration = Duration::from_millis(500);
const MAX_FREEZE: Duration = Duration::from_hours(1);

const URL: &str = "HARE_TEST_RELAY_URL";
const RECEIVER: &str = "HARE_TEST_RELAY_RECEIVER";
const NUMBER: &str = "HARE_TEST_RELAY_NUMBER";
/// A JSON array of the subscriptions to declare. If it is empty, the relay has a router.
const SUBSCRIBERS: &str = "HARE_TEST_RELAY_SUBSCRIBERS";

/// Starts a line of the log that has the token of a lost lease and the relay's time, as JSON.
const LOST_LEASE: &str = "lost lease: ";

/// The entry point of a relay process. It runs until its stdin is closed.
#[test]
#[ignore = "run by the campaign, in a separate process"]
fn relay_process() {
    let (Ok(url), Ok(receiver), Ok(number), Ok(subscribers)) = (
        std::env::var(URL),
        std::env::var(RECEIVER),
        std::env::var(NUMBER),
        std::env::var(SUBSCRIBERS),
    ) else {
        return;
    };
    let (receiver, number) = (receiver.parse().unwrap(), number.parse().unwrap());
    let subscribers: Vec<Subscriber> = serde_json::from_str(&subscribers).unwrap();
    tracing_subscriber::fmt()
        .with_max_level(tracing::Level::WARN)
        .with_ansi(false)
        .with_writer(std::io::stderr)
        .finish()
        .with(OnLostLease(log_lost_lease))
        .init();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(async {
        let mut options = ConnectOptions::new(url);
        options
            .max_connections(4)
            .connect_lazy(true)
            .sqlx_logging(false);
        let db = Database::connect(options).await.unwrap();
        let mut relay = if subscribers.is_empty() {
            OutboxRelay::new(db, router(number, receiver))
        } else {
            OutboxRelay::with_subscriptions(db)
        };
        for subscriber in subscribers {
            relay = relay.subscribe(subscription(subscriber, number, receiver));
        }
        let relay = relay
            .name(format!("relay {number}"))
            .lease(LEASE)
            .delivery_timeout(DELIVERY_TIMEOUT)
            .statement_timeout(Duration::from_secs(1))
            .poll_interval(Duration::from_millis(200))
            .retry_base(Duration::from_millis(100))
            .retry_max(Duration::from_secs(1))
            // Refusals and timeouts count as attempts, and must not create dead letters.
            .max_delivery_attempts(10_000);
        let input_ends = async {
            drop(
                tokio::task::spawn_blocking(|| std::io::stdin().read_to_end(&mut Vec::new())).await,
            );
        };
        if Mode::of(number) == Mode::Inline {
            tokio::pin!(input_ends);
            while let Err(error) = relay.run_until(&mut input_ends).await {
                before_restart(error).await;
            }
        } else {
            let handle = loop {
                match relay.start().await {
                    Ok(handle) => break handle,
                    Err(error) => before_restart(error).await,
                }
            };
            input_ends.await;
            handle.stop().await;
        }
    });
    std::process::exit(0);
}

/// Backs off like a supervisor, because a relay cannot start while the database is unavailable.
async fn before_restart(error: hare_seaorm::Error) {
    assert!(!matches!(error, hare_seaorm::Error::Config(_)), "{error}");
    tokio::time::sleep(Duration::from_millis(100)).await;
}

fn log_lost_lease(token: Uuid) {
    let loss = serde_json::to_string(&(token, SystemTime::now())).unwrap();
    // All relays share the log, so the line must be a single write.
    let line = format!("{LOST_LEASE}{loss}\n");
    std::io::stderr().write_all(line.as_bytes()).unwrap();
}

/// Returns the delivery of the relay with the number `relay`.
fn router(relay: u32, port: u16) -> TopicRouter {
    let delivery = |route: Route| {
        let function =
            move |event: Model| deliver(event, None, Call::new(1), None, route, relay, port);
        Mode::of(relay).wrap(CallableDelivery::new(function))
    };
    // Hanging events are held for long, so kills often hit them. The limit keeps the number of
    // possible poison events small, because each of those is delivered alone.
    let hanging = Receiver::new("hanging", delivery(Route::Hanging)).max_in_flight(10);
    // The limit is far above the receiver's quota, so the receiver still throttles.
    let throttling = Receiver::new("throttling", delivery(Route::Throttling))
        .rate_limit(500, Duration::from_secs(1))
        .burst(20);
    TopicRouter::new()
        .route(HANGING_TOPIC, hanging)
        .route(THROTTLING_TOPIC, throttling)
        .default_route(delivery(Route::Default))
}

/// Returns a subscription of the relay with the number `relay`. Its limits have the same purpose as
/// those in [`router`].
fn subscription(subscriber: Subscriber, relay: u32, port: u16) -> Subscription {
    let send = move |event: Model, failure: Option<Failure>, call: Call| {
        let route = subscriber.route(&event.topic);
        deliver(event, failure, call, Some(subscriber), route, relay, port)
    };
    let handle = move |event: Model, call: Call| send(event, None, call);
    let subscription = if subscriber == Subscriber::Failures {
        let report = move |failed: FailedEvent<Model>| {
            send(
                failed.event().clone(),
                Some(Failure::of(&failed)),
                Call::new(1),
            )
        };
        Subscription::typed(subscriber.name(), report)
    } else if subscriber == Subscriber::Search && Mode::of(relay) != Mode::Inline {
        let handle_all = move |events: Vec<Model>| async move {
            let call = Call::new(events.len());
            for event in events {
                handle(event, call).await?;
            }
            Ok::<_, DeliveryError>(())
        };
        Subscription::typed(subscriber.name(), handle_all).batch_size(10)
    } else {
        let delivery = CallableDelivery::new(move |event| handle(event, Call::new(1)));
        Subscription::new(subscriber.name(), Mode::of(relay).wrap(delivery))
    };
    let subscription = subscription.topics(subscriber.topics());
    match subscriber {
        Subscriber::Search => subscription,
        Subscriber::Partner => subscription.max_in_flight(30),
        Subscriber::Sms => subscription
            .rate_limit(500, Duration::from_secs(1))
            .burst(20),
        Subscriber::Archive => subscription.start_at(Start::Retained),
        Subscriber::Billing => subscription
            .max_in_flight(30)
            .max_delivery_attempts(2)
            .dead_letter_policy(DeadLetterPolicy::Skip),
        Subscriber::Failures => subscription.failures_of([Subscriber::Billing.name()]),
    }
}

/// A call of a handler.
#[derive(Clone, Copy)]
struct Call {
    started_at: Instant,
    size: usize,
}

impl Call {
    fn new(size: usize) -> Self {
        Self {
            started_at: Instant::now(),
            size,
        }
    }
}

async fn deliver(
    event: Model,
    failure: Option<Failure>,
    call: Call,
    subscriber: Option<Subscriber>,
    route: Route,
    relay: u32,
    port: u16,
) -> Result<(), DeliveryError> {
    let (lease_token, lease_until) = match (event.lease_token, event.lease_until) {
        (Some(token), Some(until)) => (token, until.into()),
        _ if failure.is_some() => (Uuid::nil(), SystemTime::UNIX_EPOCH),
        _ => panic!("a claimed event has a lease"),
    };
    let mut sent = Sent {
        relay,
        subscriber,
        route,
        topic: event.topic,
        at: SystemTime::now(),
        duration: Duration::ZERO,
        call_size: call.size,
        lease_until,
        sequence: event.sequence,
        id: event.id,
        key: event.ordering_key,
        lease_token,
        failure,
    };
    let duration = handlers::duration(sent.id, sent.key.as_deref());
    if !duration.is_zero() {
        tokio::time::sleep(duration).await;
    }
    let connection = TcpStream::connect(("127.0.0.1", port)).await;
    let mut connection = BufReader::new(connection.map_err(DeliveryError::unavailable)?);
    // After a freeze, the relay polls this call once more before it times out. It may then be
    // killed before it can log its lost lease, so the late duplicate would have no explanation.
    // The margin lets the event arrive before a batch that has timed out is sent again.
    if call.started_at.elapsed() > DELIVERY_TIMEOUT.mul_f64(0.9) {
        return std::future::pending().await;
    }
    sent.duration = sent.at.elapsed().unwrap_or_default();
    let line = serde_json::to_string(&sent).unwrap() + "\n";
    let mut answer = String::new();
    connection
        .write_all(line.as_bytes())
        .await
        .map_err(DeliveryError::failed)?;
    connection
        .read_line(&mut answer)
        .await
        .map_err(DeliveryError::failed)?;
    match answer.as_str() {
        ACCEPTED => Ok(()),
        DECLINED => Err(DeliveryError::failed("declined").permanent()),
        THROTTLED => Err(DeliveryError::throttled("over quota", QUOTA_PERIOD)),
        UNAVAILABLE => Err(DeliveryError::unavailable("over quota").retry_after(QUOTA_PERIOD)),
        other => Err(DeliveryError::failed(format!(
            "the receiver said {other:?}"
        ))),
    }
}

/// A fixed number of relay processes. A process that is killed is replaced.
#[derive(Debug)]
pub(crate) struct Relays {
    /// The processes are spread over these.
    urls: Vec<String>,
    receiver: u16,
    /// The subscriptions so far. A new process declares those that belong to its slot.
    pub(crate) subscribers: Vec<Subscriber>,
    log: NamedTempFile,
    started: u32,
    processes: Vec<Relay>,
    /// When each relay was killed, by its number.
    pub(crate) killed: HashMap<u32, Instant>,
}

#[derive(Debug)]
struct Relay {
    number: u32,
    process: Child,
    frozen_until: Option<Instant>,
}

impl Relays {
    pub(crate) fn start(urls: Vec<String>, receiver: u16, consumers: Consumers) -> Self {
        let mut relays = Self {
            urls,
            receiver,
            subscribers: match consumers {
                Consumers::Router => Vec::new(),
                Consumers::Subscriptions => Subscriber::INITIAL.to_vec(),
            },
            log: NamedTempFile::new().unwrap(),
            started: 0,
            processes: Vec::new(),
            killed: HashMap::new(),
        };
        for slot in 0..PROCESSES {
            let relay = relays.start_one(slot);
            relays.processes.push(relay);
        }
        relays
    }

    pub(crate) fn count(&self) -> usize {
        self.processes.len()
    }

    /// Starts a relay process. The clock of the one in slot 0 is an hour ahead or behind.
    fn start_one(&mut self, slot: usize) -> Relay {
        self.started += 1;
        let mut declared = self.subscribers.clone();
        declared.retain(|subscriber| subscriber.slots().contains(&slot));
        let mut command = Command::new(std::env::current_exe().unwrap());
        command
            .args([
                "relays::relay_process",
                "--exact",
                "--ignored",
                "--nocapture",
            ])
            .env(URL, &self.urls[slot % self.urls.len()])
            .env(RECEIVER, self.receiver.to_string())
            .env(NUMBER, self.started.to_string())
            .env(SUBSCRIBERS, serde_json::to_string(&declared).unwrap())
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(self.log.as_file().try_clone().unwrap());
        if slot == 0 {
            command
                .env("LD_PRELOAD", find_libfaketime())
                .env(
                    "FAKETIME",
                    if self.started % 2 == 1 { "+1h" } else { "-1h" },
                )
                .env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
        }
        Relay {
            number: self.started,
            process: command.spawn().unwrap(),
            frozen_until: None,
        }
    }

    /// Kills the relay in `slot`, and starts its replacement.
    pub(crate) fn kill(&mut self, slot: usize) {
        self.processes[slot].kill();
        self.killed
            .insert(self.processes[slot].number, Instant::now());
        self.processes[slot] = self.start_one(slot);
    }

    pub(crate) fn freeze(&mut self, slot: usize, time: Duration) {
        let relay = &mut self.processes[slot];
        send("STOP", &relay.process);
        relay.frozen_until = Some(Instant::now() + time);
    }

    /// Freezes all relays until [`thaw_all`](Self::thaw_all).
    pub(crate) fn freeze_all(&mut self) {
        for slot in 0..self.count() {
            self.freeze(slot, MAX_FREEZE);
        }
    }

    pub(crate) fn thaw_all(&mut self) {
        self.thaw(Instant::now() + MAX_FREEZE);
    }

    /// Resumes the relays whose freeze has ended by `now`.
    pub(crate) fn thaw(&mut self, now: Instant) {
        for relay in &mut self.processes {
            if relay.frozen_until.is_some_and(|until| until <= now) {
                send("CONT", &relay.process);
                relay.frozen_until = None;
            }
        }
    }

    /// Panics if a relay has exited unexpectedly.
    pub(crate) fn check(&mut self) {
        for relay in &mut self.processes {
            let exit_status = relay.process.try_wait().unwrap();
            assert!(
                exit_status.is_none(),
                "relay {} exited unexpectedly: {exit_status:?}",
                relay.number
            );
        }
    }

    /// Returns when each claim was last logged to have lost leases, by its relay's clock.
    pub(crate) fn lost_leases(&self) -> HashMap<Uuid, SystemTime> {
        let log = std::fs::read_to_string(self.log.path()).unwrap();
        let losses = log.lines().filter_map(|line| line.strip_prefix(LOST_LEASE));
        losses
            .map(|loss| serde_json::from_str(loss).unwrap())
            .collect()
    }

    /// Shuts down all relays gracefully.
    pub(crate) async fn stop(&mut self) {
        for relay in &mut self.processes {
            drop(relay.process.stdin.take());
        }
        for relay in &mut self.processes {
            within(async {
                while relay.process.try_wait().unwrap().is_none() {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
            })
            .await;
            assert!(
                relay.process.wait().unwrap().success(),
                "relay {}",
                relay.number
            );
        }
    }
}

impl Drop for Relays {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.log.disable_cleanup(true);
            eprintln!("the relays' log is in {}", self.log.path().display());
        }
    }
}

impl Relay {
    fn kill(&mut self) {
        // The process may already have exited.
        let _ = self.process.kill();
        let _ = self.process.wait();
        // The files that libfaketime leaves would stop a later process with this id from starting.
        for prefix in ["faketime_shm_", "sem.faketime_sem_"] {
            let _ = std::fs::remove_file(format!("/dev/shm/{prefix}{}", self.process.id()));
        }
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Returns the path of libfaketime, which shifts the clock of a process.
fn find_libfaketime() -> PathBuf {
    std::fs::read_dir("/usr/lib")
        .into_iter()
        .flatten()
        .map(|architecture| {
            architecture
                .unwrap()
                .path()
                .join("faketime/libfaketimeMT.so.1")
        })
        .find(|library| library.is_file())
        .expect("libfaketime is not on this machine: run `scripts/services up` first")
}
