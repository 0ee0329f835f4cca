//! A wakeup that publishes to a Kafka topic, which every relay reads independently.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::config::FromClientConfigAndContext;
use rdkafka::consumer::{Consumer, StreamConsumer};
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};
use rdkafka::message::Message;
use rdkafka::metadata::MetadataTopic;
use rdkafka::producer::FutureRecord;
use rdkafka::{Offset, TopicPartitionList};
use sea_orm::{DatabaseConnection, DbBackend};

use super::message;
use super::sender::{Sender, Transport};
use crate::delivery::kafka::client::{
    Detached, LastError, Options, ProducerCache, topic_problem, wait_for_ack,
};
use crate::error::ConfigError;
use crate::logs::Chain;
use crate::wakeup::{OutboxWakeup, Signals, WakeupError};

/// The timeout for creating the Kafka topic, and for each metadata or offset request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Default options of the producer. An unsent message expires after 10 s, because by then relays
/// have normally found its events by polling.
const PRODUCER_DEFAULTS: [(&str, &str); 2] = [("message.timeout.ms", "10000"), ("linger.ms", "0")];

/// Default options of a listener's consumer.
const CONSUMER_DEFAULTS: [(&str, &str); 5] = [
    // librdkafka requires a group id, even for a consumer that never joins a group.
    ("group.id", "hare-seaorm"),
    ("enable.auto.commit", "false"),
    // If unread messages were deleted, fail instead of skipping them. The listener then restarts,
    // which triggers a poll.
    ("auto.offset.reset", "error"),
    // How long librdkafka waits for a missing topic to appear. Until then, the listener does not
    // notice that its topic was deleted.
    ("topic.metadata.propagation.max.ms", "5000"),
    ("reconnect.backoff.max.ms", "2000"),
];

/// Wakes the relays of all processes through a Kafka topic.
///
/// The default Kafka topic is `hare_outbox`. Each message lists the topics of new events, sorted
/// and one per line. An empty message wakes every relay.
///
/// ```no_run
/// # fn start() -> Result<(), Box<dyn std::error::Error>> {
/// use hare_seaorm::{KafkaWakeup, outbox};
///
/// // Call this once, before writing an event or starting a relay.
/// outbox::set_wakeup(KafkaWakeup::new("kafka-1:9092,kafka-2:9092"))?;
/// # Ok(())
/// # }
/// ```
///
/// After a commit, the wakeup buffers topics for a few milliseconds and sends them in the
/// background, so a writer never waits for a broker. If the brokers are unavailable or the process
/// crashes, relays find the events by polling. Call [`close`](OutboxWakeup::close) to send buffered
/// signals before the process exits. After you commit a plain SeaORM transaction, call
/// [`signal_after_commit`](crate::signal_after_commit()).
///
/// Each relay reads all partitions from their latest offsets, without joining a consumer group.
///
/// If the Kafka topic does not exist, the wakeup creates it on first use, with one partition, the
/// brokers' default replication factor and a retention of one minute. An existing topic is not
/// modified. If the application is not allowed to create topics, create it in advance.
///
/// TLS and authentication need features of the `rdkafka` crate. See
/// [`KafkaDelivery`](crate::KafkaDelivery).
pub struct KafkaWakeup {
    sender: Arc<Sender<Cluster>>,
}

/// The Kafka cluster that carries the signals.
struct Cluster {
    producers: ProducerCache,
    /// The retention to create the Kafka topic with. `None` uses the brokers' default.
    retention: Option<Duration>,
    /// Whether the Kafka topic existed at the last check. While this is true, `ensure_topic` does
    /// not try to create the topic.
    topic_exists: AtomicBool,
}

impl fmt::Debug for KafkaWakeup {
    /// Omits the values of options, which may be secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KafkaWakeup")
            .field("options", &self.sender.transport.producers.options)
            .field("topic", &self.sender.channel)
            .field("retention", &self.sender.transport.retention)
            .finish_non_exhaustive()
    }
}

impl KafkaWakeup {
    /// Creates a wakeup that connects on first use.
    ///
    /// `brokers` is a comma-separated list of bootstrap servers, each as `host:port`.
    pub fn new(brokers: impl Into<String>) -> Self {
        let options = Options::new(brokers.into());
        let retention = Duration::from_secs(60);
        Self::from_parts(options, "hare_outbox".to_owned(), Some(retention))
    }

    fn from_parts(options: Options, topic: String, retention: Option<Duration>) -> Self {
        let cluster = Cluster {
            producers: ProducerCache::new(options),
            retention,
            topic_exists: AtomicBool::new(false),
        };
        let sender = Sender::new(cluster, topic);
        Self { sender }
    }

    /// Sets the Kafka topic. Writers and relays must use the same one.
    ///
    /// The default is `hare_outbox`. The name must consist of 1 to 249 ASCII letters, digits, dots,
    /// underscores and hyphens.
    #[must_use]
    pub fn topic(self, name: impl Into<String>) -> Self {
        let options = self.sender.transport.producers.options.clone();
        Self::from_parts(options, name.into(), self.sender.transport.retention)
    }

    /// Sets the retention of the Kafka topic, if this wakeup creates it.
    ///
    /// The default is one minute, and the minimum is one second. `None` uses the brokers' default.
    #[must_use]
    pub fn retention(self, time: impl Into<Option<Duration>>) -> Self {
        let options = self.sender.transport.producers.options.clone();
        Self::from_parts(options, self.sender.channel.clone(), time.into())
    }

    /// Sets a librdkafka option, such as `security.protocol`, for all clients of this wakeup.
    ///
    /// See [librdkafka's configuration
    /// reference](https://github.com/confluentinc/librdkafka/blob/master/CONFIGURATION.md) for the
    /// names and valid values.
    #[must_use]
    pub fn option(self, name: impl Into<String>, value: impl Into<String>) -> Self {
        let mut options = self.sender.transport.producers.options.clone();
        options.set(name.into(), value.into());
        let retention = self.sender.transport.retention;
        Self::from_parts(options, self.sender.channel.clone(), retention)
    }
}

#[async_trait::async_trait]
impl OutboxWakeup for KafkaWakeup {
    async fn signal(&self, topics: &[String]) -> Result<(), WakeupError> {
        self.sender.signal(topics)
    }

    fn check(&self, _backend: DbBackend) -> Result<(), ConfigError> {
        let options = &self.sender.transport.producers.options;
        let mut problems = options.problems("KafkaWakeup", &PRODUCER_DEFAULTS);
        problems.extend(topic_problem("KafkaWakeup", &self.sender.channel));
        if let Some(retention) = self.sender.transport.retention
            && retention.as_secs() == 0
        {
            problems.push(format!(
                "the `retention` of `KafkaWakeup` is {retention:?}: it must be at least one second, or `None`"
            ));
        }
        ConfigError::check(problems)
    }

    async fn listen(&self, _db: &DatabaseConnection, signals: &Signals) -> Result<(), WakeupError> {
        let cluster = &self.sender.transport;
        let kafka_topic = &self.sender.channel;
        // Make `ensure_topic` try to create the topic again, because the listener may be restarting
        // after the topic was deleted.
        cluster.topic_exists.store(false, Ordering::Relaxed);
        let creation = cluster.ensure_topic(kafka_topic).await?;
        let consumer = cluster.open_consumer(kafka_topic.clone(), creation).await?;
        // Trigger a poll, because signals sent before this point were missed.
        signals.merge(&[]);
        loop {
            match consumer.recv().await {
                Ok(message) => {
                    signals.merge(&message::decode(message.payload().unwrap_or_default()))
                }
                // Ignore the error. The consumer reconnects automatically and resumes at its
                // current offsets.
                Err(error) if error.rdkafka_error_code().is_some_and(is_recoverable) => {}
                Err(error) => return Err(WakeupError::new(error)),
            }
        }
    }

    async fn close(&self) {
        self.sender.close().await;
    }
}

#[async_trait::async_trait]
impl Transport for Cluster {
    async fn notify(&self, kafka_topic: &str, topics: &[String]) -> Result<(), WakeupError> {
        let creation = self.ensure_topic(kafka_topic).await?;
        let result = self.send(kafka_topic, &message::encode(topics)).await;
        result.map_err(|error| {
            // The topic may have been deleted, so the next call tries to create it again.
            self.topic_exists.store(false, Ordering::Relaxed);
            creation.root_cause(error)
        })
    }

    async fn close(&self) {
        if let Err(error) = self.producers.close().await {
            tracing::debug!(
                name: "hare.close_failed",
                error = %Chain(&error),
                "failed to flush the wakeup's Kafka producer; relays will find the events by polling"
            );
        }
    }
}

impl Cluster {
    /// Creates a Kafka client with the user's options, which override `defaults`.
    fn create_client<C>(&self, defaults: &[(&str, &str)]) -> Result<Detached<C>, WakeupError>
    where
        C: FromClientConfigAndContext<LastError> + Send,
    {
        let options = &self.producers.options;
        let client = options.create_client(defaults, LastError::default());
        client.map(Detached::new).map_err(WakeupError::new)
    }

    /// Sends one message and waits for the brokers to acknowledge it.
    ///
    /// After a failure, discards the producer and its queued messages. The next call opens a new
    /// producer.
    async fn send(&self, topic: &str, message: &str) -> Result<(), KafkaError> {
        let producer = self.producers.get(&PRODUCER_DEFAULTS)?;
        let record = FutureRecord::to(topic).payload(message.as_bytes());
        let sent = async { wait_for_ack(producer.client.send(record)?).await }.await;
        if sent.is_err() {
            self.producers.purge(&producer).await;
        }
        sent
    }

    /// Creates the Kafka topic, unless it is known to exist.
    ///
    /// # Errors
    /// Fails if the admin client cannot be created or its request cannot be completed. If the
    /// brokers refuse to create the topic, the result is `Ok` with [`TopicCreation::Rejected`].
    async fn ensure_topic(&self, topic: &str) -> Result<TopicCreation, WakeupError> {
        if self.topic_exists.load(Ordering::Relaxed) {
            return Ok(TopicCreation::Exists);
        }
        let admin = self.create_client::<AdminClient<LastError>>(&[])?;
        let retention = self.retention.map(|time| time.as_millis().to_string());
        // One partition. -1 selects the brokers' default replication factor.
        let mut topic = NewTopic::new(topic, 1, TopicReplication::Fixed(-1));
        if let Some(retention) = &retention {
            // Set `segment.ms` too. Kafka deletes only whole segments, once their newest message
            // has expired. By default a segment receives messages for up to seven days, so its
            // older messages could outlive a short retention.
            topic = topic
                .set("retention.ms", retention)
                .set("segment.ms", retention);
        }
        let options = AdminOptions::new()
            .request_timeout(Some(REQUEST_TIMEOUT))
            .operation_timeout(Some(REQUEST_TIMEOUT));
        let created = admin.create_topics([&topic], &options).await;
        for result in created.map_err(WakeupError::new)? {
            match result {
                Ok(_) | Err((_, Code::TopicAlreadyExists)) => {}
                Err((topic, code)) => {
                    let reason = format!("the topic `{topic}` could not be created: {code}");
                    return Ok(TopicCreation::Rejected(WakeupError::new(reason)));
                }
            }
        }
        self.topic_exists.store(true, Ordering::Relaxed);
        Ok(TopicCreation::Exists)
    }

    /// Returns a consumer that is assigned every partition of the topic, at its current end offset.
    ///
    /// `creation` is the outcome of [`ensure_topic`](Self::ensure_topic). It only selects the error
    /// to return if the topic cannot be read.
    async fn open_consumer(
        &self,
        topic: String,
        creation: TopicCreation,
    ) -> Result<Detached<StreamConsumer<LastError>>, WakeupError> {
        let consumer = self.create_client::<StreamConsumer<LastError>>(&CONSUMER_DEFAULTS)?;
        // Use a blocking task, because `fetch_metadata` and `fetch_watermarks` block the thread.
        let assign_task = tokio::task::spawn_blocking(move || {
            let metadata = consumer.fetch_metadata(Some(&topic), REQUEST_TIMEOUT)?;
            let mut end_offsets = TopicPartitionList::new();
            for partition in metadata.topics().iter().flat_map(MetadataTopic::partitions) {
                let (_, end) =
                    consumer.fetch_watermarks(&topic, partition.id(), REQUEST_TIMEOUT)?;
                end_offsets.add_partition_offset(&topic, partition.id(), Offset::Offset(end))?;
            }
            if end_offsets.count() == 0 {
                return Err(KafkaError::Subscription(format!(
                    "the topic `{topic}` does not exist"
                )));
            }
            consumer.assign(&end_offsets)?;
            Ok(consumer)
        });
        let assigned = assign_task.await.map_err(WakeupError::new)?;
        assigned.map_err(|error| creation.root_cause(error))
    }
}

/// The outcome of [`Cluster::ensure_topic`].
enum TopicCreation {
    /// The topic was created, or already existed.
    Exists,
    /// The brokers refused to create the topic. This is not a failure yet: an application without
    /// the permission to create topics is refused even if the topic already exists.
    Rejected(WakeupError),
}

impl TopicCreation {
    /// Returns the error to report when using the topic failed with `error`.
    ///
    /// If the brokers refused to create the topic, their rejection is the likely cause and replaces
    /// `error`.
    fn root_cause(self, error: KafkaError) -> WakeupError {
        match self {
            Self::Exists => WakeupError::new(error),
            Self::Rejected(rejection) => rejection,
        }
    }
}

/// Returns true if the consumer keeps working after this error, without being restarted.
///
/// Errors about the consumer group count as recoverable, because the consumer never joins its
/// group.
fn is_recoverable(code: Code) -> bool {
    matches!(
        code,
        Code::AllBrokersDown
            | Code::BrokerTransportFailure
            | Code::CoordinatorLoadInProgress
            | Code::CoordinatorNotAvailable
            | Code::GroupAuthorizationFailed
            | Code::LeaderNotAvailable
            | Code::NotCoordinator
            | Code::NotLeaderForPartition
            | Code::OperationTimedOut
            | Code::Resolve
    )
}
