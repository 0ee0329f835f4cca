//! librdkafka options and lazily created producers, shared by the Kafka delivery and the Kafka
//! wakeup, which notifies relays of new events.
//!
//! librdkafka blocks while it flushes, and joins its threads when a client is dropped. This module
//! therefore flushes and drops clients outside the async runtime's worker threads.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rdkafka::client::ClientContext;
use rdkafka::config::{ClientConfig, FromClientConfigAndContext};
use rdkafka::consumer::ConsumerContext;
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::metadata::{Metadata, MetadataTopic};
use rdkafka::producer::future_producer::DeliveryFuture;
use rdkafka::producer::{FutureProducer, FutureRecord, Producer as _, PurgeConfig};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::logs::Chain;

/// The maximum length of a topic name. See <https://kafka.apache.org/documentation/#topicconfigs>.
const MAX_TOPIC_LEN: usize = 249;

/// How long to wait for a *purge*, which discards a producer's queued and in-flight messages. A
/// purge that takes longer continues in the background.
const PURGE_TIMEOUT: Duration = Duration::from_millis(300);

/// How long a closing producer may take to send its remaining messages.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// The advice for invalid brokers. Errors never quote them, because they can contain a password.
const BROKERS_ADVICE: &str = "use the form `host1:9092,host2:9092`";

/// The advice for brokers that do not respond. librdkafka reports no error if a broker disconnects
/// it for lack of SASL or TLS, so that cause cannot be told from an outage.
const CONNECTION_ADVICE: &str = "check that the brokers are running, and that the option \
    `security.protocol` matches their listener, which may require SASL or TLS";

/// Options that we set defaults for, each with the alias that librdkafka also accepts.
const ALIASES: [(&str, &str); 2] = [
    ("linger.ms", "queue.buffering.max.ms"),
    ("message.timeout.ms", "delivery.timeout.ms"),
];

/// Returns `true` if `name` is a valid Kafka topic name.
pub(crate) fn is_valid_topic(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    (1..=MAX_TOPIC_LEN).contains(&name.len())
        && ![".", ".."].contains(&name)
        && name.bytes().all(is_allowed)
}

/// Returns a configuration error message if `name` is not a valid topic name. `owner` is the public
/// type that has the `topic` option.
pub(crate) fn topic_problem(owner: &str, name: &str) -> Option<String> {
    (!is_valid_topic(name)).then(|| {
        format!(
            "the `topic` of `{owner}` is {name:.300?}: it must consist of 1 to {MAX_TOPIC_LEN} ASCII \
             letters, digits, dots, underscores and hyphens"
        )
    })
}

/// The librdkafka options set by the user. Values can be secrets, so `Debug` shows only names.
#[derive(Clone, Default)]
pub(crate) struct Options(BTreeMap<String, String>);

impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl Options {
    pub(crate) fn new(brokers: String) -> Self {
        Self(BTreeMap::from([("bootstrap.servers".to_owned(), brokers)]))
    }

    pub(crate) fn set(&mut self, name: String, value: String) {
        self.0.insert(name, value);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns a client configuration with the user's options and the `defaults`. A default is
    /// skipped if the user has set the option, by its name or by its alias.
    fn config(&self, defaults: &[(&str, &str)]) -> ClientConfig {
        let is_set = |name: &str| {
            let alias = ALIASES.iter().find(|(option, _)| *option == name);
            self.0.contains_key(name) || alias.is_some_and(|(_, alias)| self.0.contains_key(*alias))
        };
        let defaults = defaults
            .iter()
            .filter(|(name, _)| !is_set(name))
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        self.0.clone().into_iter().chain(defaults).collect()
    }

    fn brokers(&self) -> &str {
        self.0.get("bootstrap.servers").map_or("", String::as_str)
    }

    /// Creates a client with these options, which override `defaults`. Unlike librdkafka's errors,
    /// the error quotes no secret.
    pub(crate) fn create_client<X: ClientContext, C: FromClientConfigAndContext<X>>(
        &self,
        defaults: &[(&str, &str)],
        context: X,
    ) -> KafkaResult<C> {
        // librdkafka would treat `user:password@` as part of the host name, and quote it in errors.
        if self.brokers().contains('@') {
            let message = format!("the brokers are not valid: {BROKERS_ADVICE}");
            return Err(KafkaError::ClientCreation(message));
        }
        let created = self.config(defaults).create_with_context(context);
        created.map_err(|error| KafkaError::ClientCreation(self.redacted_message(&error)))
    }

    /// Validates the options and returns a message for each problem. `owner` is the public type
    /// that has the options.
    ///
    /// librdkafka validates options when it creates a client, so this creates a temporary producer.
    /// `bootstrap.servers` is removed for that producer, so it opens no connection.
    pub(crate) fn problems(&self, owner: &str, defaults: &[(&str, &str)]) -> Vec<String> {
        let is_address = |broker: &str| !broker.trim().is_empty() && !broker.contains('@');
        let mut problems = Vec::new();
        if !self.brokers().split(',').all(is_address) {
            problems.push(format!(
                "the brokers of `{owner}` are not valid: {BROKERS_ADVICE}"
            ));
        }
        let mut config = self.config(defaults);
        config.remove("bootstrap.servers");
        match config.create_with_context::<_, FutureProducer<LastError>>(LastError::default()) {
            Ok(client) => drop(Detached::new(client)),
            Err(error) => problems.push(format!(
                "an `option` of `{owner}` is not valid: {}",
                self.redacted_message(&error)
            )),
        }
        problems
    }

    /// Returns the message of `error`. librdkafka quotes the value of an invalid option, so the
    /// value is redacted if the option may be a secret.
    fn redacted_message(&self, error: &KafkaError) -> String {
        let (text, name) = match error {
            KafkaError::ClientConfig(_, text, name, _) => (text, name),
            KafkaError::ClientCreation(text) => return text.clone(),
            other => return other.to_string(),
        };
        match self.0.get(name).filter(|value| !value.is_empty()) {
            Some(value) if is_secret(name) => text.replace(value, "[redacted]"),
            _ => text.clone(),
        }
    }
}

/// Returns `true` if the name of an option suggests that its value is a secret.
fn is_secret(name: &str) -> bool {
    ["password", "secret", "pem", "key", "username", "config"]
        .iter()
        .any(|word| name.contains(word))
}

/// A client context that keeps librdkafka's most recent client error, which explains why a broker
/// is unreachable.
#[derive(Debug, Clone, Default)]
pub(crate) struct LastError(Arc<Mutex<Option<String>>>);

impl ClientContext for LastError {
    fn error(&self, error: KafkaError, reason: &str) {
        // Ignore `AllBrokersDown`, which reports only how many brokers are down, not why.
        if error.rdkafka_error_code() != Some(RDKafkaErrorCode::AllBrokersDown) {
            *self.0.lock() = Some(reason.to_owned());
        }
    }
}

impl ConsumerContext for LastError {}

/// Wraps a client so that it is dropped on a new thread. Dropping a client blocks until
/// librdkafka's threads have exited.
pub(crate) struct Detached<T: Send + 'static>(Option<T>);

impl<T: Send + 'static> Detached<T> {
    pub(crate) fn new(client: T) -> Self {
        Self(Some(client))
    }
}

impl<T: Send + 'static> Deref for Detached<T> {
    type Target = T;
    #[expect(clippy::expect_used, reason = "only `drop` takes it")]
    fn deref(&self) -> &T {
        self.0.as_ref().expect("the client is only taken in `drop`")
    }
}

impl<T: Send + 'static> Drop for Detached<T> {
    fn drop(&mut self) {
        let client = self.0.take();
        // If no thread can be started, the client is dropped on this one.
        drop(std::thread::Builder::new().spawn(move || drop(client)));
    }
}

/// An object-safe interface to a [`FutureProducer`] with any client context.
pub(crate) trait DynProducer: Send + Sync {
    /// Adds a message to the producer's queue. Use [`wait_for_ack`] to wait for the result.
    fn send(&self, record: FutureRecord<'_, [u8], [u8]>) -> KafkaResult<DeliveryFuture>;

    /// Fetches the metadata of `topic`. Blocks for at most `timeout`.
    fn metadata(&self, topic: &str, timeout: Duration) -> KafkaResult<Metadata>;

    /// Returns the error that has permanently stopped the producer, if any. An idempotent producer
    /// stops rather than risk a gap in the messages.
    fn fatal_error(&self) -> Option<(RDKafkaErrorCode, String)>;

    /// Blocks until no message is queued or in flight, for at most `timeout`.
    fn flush(&self, timeout: Duration) -> KafkaResult<()>;

    /// Discards all queued and in-flight messages, which then fail with a purge error.
    fn purge(&self);
}

impl<C: ClientContext + 'static> DynProducer for Detached<FutureProducer<C>> {
    fn send(&self, record: FutureRecord<'_, [u8], [u8]>) -> KafkaResult<DeliveryFuture> {
        self.send_result(record).map_err(|(error, _)| error)
    }

    fn metadata(&self, topic: &str, timeout: Duration) -> KafkaResult<Metadata> {
        self.client().fetch_metadata(Some(topic), timeout)
    }

    fn fatal_error(&self) -> Option<(RDKafkaErrorCode, String)> {
        self.client().fatal_error()
    }

    fn flush(&self, timeout: Duration) -> KafkaResult<()> {
        (**self).flush(timeout)
    }

    fn purge(&self) {
        (**self).purge(PurgeConfig::default().queue().inflight());
    }
}

/// Waits until the brokers have acknowledged a message, or the producer has stopped retrying it.
pub(crate) async fn wait_for_ack(ack: DeliveryFuture) -> KafkaResult<()> {
    let result = ack.await.map_err(|_| KafkaError::Canceled)?;
    result.map(drop).map_err(|(error, _)| error)
}

/// A period in which a topic cannot acknowledge messages.
pub(crate) struct Outage {
    /// The start of the first probe that detected the outage.
    pub(crate) since: Instant,
    pub(crate) message: String,
    /// Whether the producer had a connection, but got no response on it. The broker may then only
    /// be throttling that connection.
    pub(crate) is_timeout: bool,
}

/// A handle to a producer. Clones share the producer.
#[derive(Clone)]
pub(crate) struct Producer {
    pub(crate) client: Arc<dyn DynProducer>,
    last_error: LastError,
}

impl Producer {
    fn new<C: ClientContext + 'static>(producer: FutureProducer<C>, last_error: LastError) -> Self {
        Self {
            client: Arc::new(Detached::new(producer)),
            last_error,
        }
    }

    /// Fetches the metadata of `topic` and returns its outage, which began at `since`, or `None`
    /// if it appears to be available. Blocks for at most `timeout`.
    pub(crate) fn outage(&self, topic: &str, since: Instant, timeout: Duration) -> Option<Outage> {
        let metadata = match self.client.metadata(topic, timeout) {
            Ok(metadata) => metadata,
            Err(error) => {
                let is_timeout =
                    error.rdkafka_error_code() == Some(RDKafkaErrorCode::OperationTimedOut);
                let last_error = self.last_error.0.lock().clone();
                let cause = match last_error {
                    Some(cause) => cause,
                    None if is_timeout => {
                        "a broker accepted the connection, but closed it or did not answer"
                            .to_owned()
                    }
                    None => error.to_string(),
                };
                return Some(Outage {
                    since,
                    message: format!("no Kafka broker responded: {cause}: {CONNECTION_ADVICE}"),
                    is_timeout,
                });
            }
        };
        for partition in metadata.topics().iter().flat_map(MetadataTopic::partitions) {
            let problem = if partition.leader() < 0 {
                "has no leader"
            } else if partition.isr().len() < partition.replicas().len() {
                "is under-replicated"
            } else {
                continue;
            };
            let number = partition.id();
            return Some(Outage {
                since,
                message: format!("partition {number} of the topic `{topic}` {problem}"),
                is_timeout: false,
            });
        }
        None
    }
}

/// Creates a producer from the user's options and the defaults.
type ProducerFactory = dyn Fn(&Options, &[(&str, &str)]) -> KafkaResult<Producer> + Send + Sync;

/// Provides the current producer: either the application's (*external*) producer, or one that is
/// created on first use and replaced after a purge.
#[derive(Default)]
pub(crate) struct ProducerCache {
    pub(crate) options: Options,
    /// The application's producer. It is never purged, replaced or closed.
    external: Option<Producer>,
    /// Creates the producers if the application has set a client context.
    factory: Option<Box<ProducerFactory>>,
    /// The producer that was created from `options`.
    cached: Mutex<Option<Producer>>,
}

impl ProducerCache {
    pub(crate) fn new(options: Options) -> Self {
        Self {
            options,
            ..Self::default()
        }
    }

    /// Creates a cache that always returns the application's `producer`.
    pub(crate) fn external<C: ClientContext + 'static>(producer: FutureProducer<C>) -> Self {
        Self {
            external: Some(Producer::new(producer, LastError::default())),
            ..Self::default()
        }
    }

    pub(crate) fn is_external(&self) -> bool {
        self.external.is_some()
    }

    /// Makes each new producer use a clone of `context`.
    pub(crate) fn set_context<C: ClientContext + Clone + 'static>(&mut self, context: C) {
        self.factory = Some(Box::new(move |options, defaults| {
            let producer: FutureProducer<C> = options.create_client(defaults, context.clone())?;
            Ok(Producer::new(producer, LastError::default()))
        }));
    }

    pub(crate) fn has_context(&self) -> bool {
        self.factory.is_some()
    }

    /// Returns the current producer. If there is none, creates one from the options and `defaults`.
    /// A new producer connects in the background.
    pub(crate) fn get(&self, defaults: &[(&str, &str)]) -> KafkaResult<Producer> {
        let mut cached = self.cached.lock();
        if let Some(producer) = self.external.as_ref().or(cached.as_ref()) {
            return Ok(producer.clone());
        }
        Ok(cached.insert(self.create(defaults)?).clone())
    }

    /// Creates a producer with its own connections from the options and `defaults`, without caching
    /// it. Do not call this for an external producer, whose options are unknown.
    pub(crate) fn create(&self, defaults: &[(&str, &str)]) -> KafkaResult<Producer> {
        if let Some(factory) = &self.factory {
            return factory(&self.options, defaults);
        }
        let last_error = LastError::default();
        let producer: FutureProducer<LastError> =
            self.options.create_client(defaults, last_error.clone())?;
        Ok(Producer::new(producer, last_error))
    }

    /// Removes `producer` from the cache if it is still there, so that [`get`](Self::get) creates a
    /// new one. Existing handles to `producer` keep working.
    pub(crate) fn evict(&self, producer: &Producer) {
        let is_same = |cached: &mut Producer| Arc::ptr_eq(&cached.client, &producer.client);
        drop(self.cached.lock().take_if(is_same));
    }

    /// Evicts `producer` and discards its messages, so that none of them is sent later. Every task
    /// that waits for such a message gets a purge error. Does nothing to an external producer.
    ///
    /// The purge runs on a new thread, whether or not the returned future is polled. The future
    /// completes when the purge ends, or after [`PURGE_TIMEOUT`] at the latest.
    pub(crate) fn purge(&self, producer: &Producer) -> impl Future<Output = ()> + Send + use<> {
        // If no purge starts, `done` is dropped, which completes the future immediately.
        let (done, finished) = oneshot::channel();
        if !self.is_external() {
            self.evict(producer);
            let client = Arc::clone(&producer.client);
            let purge = move || {
                client.purge();
                // Fails only if the future was dropped.
                let _ = done.send(());
            };
            if let Err(error) = std::thread::Builder::new().spawn(purge) {
                tracing::warn!(
                    name: "hare.purge_failed",
                    error = %Chain(&error),
                    "cannot start a thread to purge the Kafka producer"
                );
            }
        }
        async move {
            if tokio::time::timeout(PURGE_TIMEOUT, finished).await.is_err() {
                tracing::debug!(
                    name: "hare.purge_timed_out",
                    "the purge of the Kafka producer continues in the background"
                );
            }
        }
    }

    /// Flushes and closes the cached producer, if there is one. If the flush fails, discards the
    /// remaining messages and returns the error.
    pub(crate) async fn close(&self) -> KafkaResult<()> {
        let Some(producer) = self.cached.lock().take() else {
            return Ok(());
        };
        let flushing = tokio::task::spawn_blocking(move || {
            let flushed = producer.client.flush(FLUSH_TIMEOUT);
            flushed.inspect_err(|_| producer.client.purge())
        });
        flushing.await.unwrap_or(Err(KafkaError::Canceled))
    }
}
