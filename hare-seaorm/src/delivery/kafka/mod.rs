//! Sends events to Kafka, one message per event.
//!
//! [`batch`] sends the messages and handles timeouts and outages. [`client`] manages the producer,
//! and is shared with the Kafka wakeup.

mod batch;
pub(crate) mod client;
mod error;
mod record;

use std::error::Error as StdError;
use std::fmt;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use itertools::Itertools;
use rdkafka::client::ClientContext;
use rdkafka::producer::FutureProducer;

use self::batch::{Batch, PRODUCER_DEFAULTS};
use self::client::{Options, ProducerCache, topic_problem};
pub use self::record::KafkaRecord;
use self::record::{Hook, RecordEncoder};
use super::batch::fail_all;
use super::destination::{Destinations, without_operation};
use super::header_filter::HeaderFilter;
use super::ordering::OrderMonitor;
use super::{BatchLimits, DeliveryError, DeliveryResult, OutboxDelivery, deliver_one};
use crate::capture::schema::tenant_topics::find_segment;
use crate::error::ConfigError;
use crate::outbox::OutboxEvent;

/// The upper bound for a batch's timeout. It equals the relay's maximum `delivery_timeout`.
const MAX_TIMEOUT: Duration = Duration::from_hours(24);

/// Sends events to Kafka or a Kafka-compatible broker.
///
/// ```no_run
/// use hare_seaorm::{KafkaDelivery, OutboxRelay};
///
/// # async fn start(db: sea_orm::DatabaseConnection) -> Result<(), Box<dyn std::error::Error>> {
/// let delivery = KafkaDelivery::new("kafka-1:9092,kafka-2:9092")
///     .option("compression.type", "gzip");
/// let relay = OutboxRelay::new(db, delivery).start().await?;
/// # relay.stop().await;
/// # Ok(())
/// # }
/// ```
///
/// The message value is the unmodified payload. The message key is the ordering key, if the event
/// has one. The [event's headers](super::HeaderNames) are sent in UTF-8. To change any of these,
/// use [`encode_with`](Self::encode_with).
///
/// The delivery does not create topics, but the brokers may create them automatically.
///
/// # Ordering
///
/// Within one Kafka topic, the events of a key go to the same partition, in order. The partitioner
/// is compatible with the Java client's. **Adding partitions moves keys**, so a consumer can get a
/// key's new events before its older ones.
///
/// Kafka keeps no order between topics, so a captured change goes to its entity's topic:
/// `shop.order.updated` goes to `shop.order`. So does a change of an order's line, if its ordering
/// key starts with `shop.Order:`. So does a custom event with such a key, if its topic starts with
/// `shop.order.`. Any other goes to its own topic. A destination has no tenant. The delivery logs
/// `hare.order_not_preserved` once if it still sends a key to a second topic.
///
/// # Delivery guarantees
///
/// An event is delivered when all in-sync replicas have it. With three replicas and
/// `min.insync.replicas=2`, the event survives the loss of one broker. With the default
/// `min.insync.replicas=1`, it may be stored on only one broker.
///
/// All events of a batch are sent concurrently. A message that the brokers reject fails only its
/// own event.
///
/// # Error classification
///
/// | Condition | Classified as |
/// |---|---|
/// | No broker responds, or authentication fails | [Unavailable](DeliveryError::unavailable) |
/// | The topic has no leader or too few replicas | Unavailable |
/// | The producer may not write idempotently (`ClusterAuthorizationFailed`) | Unavailable |
/// | The idempotent producer has lost its sequence state | Unavailable |
/// | The message is too large or violates the topic's rules | [Failed](DeliveryError::failed) |
/// | The topic does not exist, or the user may not write to it | Failed |
/// | The message is not acknowledged in time, although its topic is available | Failed |
///
/// # Broker outages
///
/// A topic is [unavailable](DeliveryError::unavailable) if none of its messages is acknowledged for
/// a few seconds and one of the following applies:
///
/// - No broker responds.
/// - One of its partitions has no leader or is under-replicated.
///
/// The relay then counts no attempt until an event has waited for `max_unavailable`. It treats each
/// Kafka topic as a separate receiver. A batch waits for all of its events, so other topics pause
/// for 5 to 7 seconds when a topic loses a leader or goes missing, and then continue.
///
/// # Quotas
///
/// A broker that throttles the producer is not unavailable. The batch waits for it until the
/// relay's [`delivery_timeout`](crate::OutboxRelay::delivery_timeout). The remaining events are
/// then retried, which can cause duplicates. Choose a `batch_size` that the quota lets through in a
/// third of that time.
///
/// These events count as [throttled](DeliveryError::throttled), or as failed if another broker kept
/// answering the producer. A connection that dies silently looks like a quota, so it is replaced
/// only at `delivery_timeout`.
///
/// # TLS, authentication and compression
///
/// This crate builds `rdkafka` with minimal features. If an [`option`](Self::option) requires
/// another feature, enable it in your own `Cargo.toml`:
///
/// | Feature of `rdkafka` | Enables |
/// |---|---|
/// | `ssl` | TLS, SCRAM and `OAUTHBEARER` |
/// | `gssapi` | Kerberos |
/// | `zstd` | Zstandard compression |
/// | `cmake-build` | Building librdkafka with CMake |
///
/// ```toml
/// rdkafka = { version = "0.40", default-features = false, features = ["ssl", "zstd"] }
/// ```
#[doc(alias = "Redpanda", alias = "librdkafka")]
pub struct KafkaDelivery {
    producers: ProducerCache,
    topics: Destinations,
    encoder: RecordEncoder,
    order: OrderMonitor,
}

impl fmt::Debug for KafkaDelivery {
    /// Omits the values of options, which can contain secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KafkaDelivery")
            .field("options", &self.producers.options)
            .field("topic", &self.topics)
            .field("headers", &self.encoder.names)
            .finish_non_exhaustive()
    }
}

impl KafkaDelivery {
    /// Creates a delivery for the given bootstrap servers, a comma-separated list of `host:port`
    /// addresses.
    ///
    /// The producer is created on first use.
    pub fn new(brokers: impl Into<String>) -> Self {
        Self::from_producers(ProducerCache::new(Options::new(brokers.into())))
    }

    /// Creates a delivery that uses an existing producer, which it never closes.
    ///
    /// Prefer [`new`](Self::new), with [`client_context`](Self::client_context) if you need one.
    /// The delivery cannot discard its messages from a producer that it shares.
    ///
    /// Configure the producer as follows:
    ///
    /// - Set `partitioner=murmur2_random`, which [`new`](Self::new) and most other clients use.
    ///   Otherwise a key maps to a different partition, and switching between `new` and
    ///   `with_producer` can reorder the key's events.
    /// - Set `enable.idempotence=true`.
    /// - Set `message.timeout.ms` to at most half of the relay's
    ///   [`delivery_timeout`](crate::OutboxRelay::delivery_timeout), and at least two seconds below
    ///   it. librdkafka's default of five minutes is too long.
    ///
    /// During an outage, a batch waits until the producer has timed its messages out. If
    /// `delivery_timeout` elapses first or the batch is cancelled, the messages stay in the
    /// producer's queue. **They can then arrive after later events of their keys**, and the
    /// delivery logs `hare.sends_abandoned`.
    ///
    /// The delivery cannot distinguish a quota from an outage with this producer.
    ///
    /// After a fatal producer error, no events are delivered until you restart the application with
    /// a new producer.
    pub fn with_producer<C: ClientContext + 'static>(producer: FutureProducer<C>) -> Self {
        Self::from_producers(ProducerCache::external(producer))
    }

    fn from_producers(producers: ProducerCache) -> Self {
        Self {
            producers,
            topics: Destinations::default(),
            encoder: RecordEncoder::default(),
            order: OrderMonitor::new("set the `topic` of `KafkaDelivery`"),
        }
    }

    /// Sets a fixed Kafka topic for all events. The default is [one per entity](Self#ordering).
    ///
    /// A Kafka topic name consists of 1 to 249 ASCII letters, digits, dots, underscores and
    /// hyphens. Without a fixed topic, an event fails if its own topic is not a valid name.
    #[must_use]
    pub fn topic(mut self, name: impl Into<String>) -> Self {
        self.topics = Destinations::Fixed(name.into());
        self
    }

    /// Sends each event to the Kafka topic that its own topic names. A row's insert, update and
    /// delete then go to three topics, so **a consumer can get the delete before the insert**.
    ///
    /// Of this method and [`topic`](Self::topic), the last call applies.
    #[must_use]
    pub fn unordered_destination_per_topic(mut self) -> Self {
        self.topics = Destinations::PerTopic;
        self
    }

    /// Gives each tenant of an entity its own Kafka topic, such as `shop.order.7`.
    ///
    /// A custom event keeps the `{tenant}` in its topic. A tenant is percent-encoded, with a dot
    /// for each `%`. If that is too long, it is hashed. An event without a tenant goes to
    /// `shop.order`, so **give a tenant to every entity and custom event that shares a key**.
    ///
    /// Of this method and [`topic`](Self::topic), the last call applies.
    #[must_use]
    pub fn destination_per_tenant(mut self) -> Self {
        self.topics = Destinations::PerTenant;
        self
    }

    /// Sets a function that determines the key, value and headers of each message, for example to
    /// send tombstones, Avro or Protobuf.
    ///
    /// `encode` gets the event and the record that the delivery would otherwise send. `M` is the
    /// model of the relay's outbox. The relay refuses to start with any other type.
    ///
    /// ```
    /// use hare_seaorm::{KafkaDelivery, outbox};
    ///
    /// let delivery = KafkaDelivery::new("kafka-1:9092")
    ///     .encode_with(|event: &outbox::Model, record| {
    ///         if event.topic.ends_with(".deleted") {
    ///             record.value = None;
    ///         }
    ///         Ok(())
    ///     });
    /// # drop(delivery);
    /// ```
    ///
    /// Two events stay in order only if they have the same ordering key and the same record key.
    /// `hare-outbox replay` cannot apply this function, so run replays from your application.
    ///
    /// The function can run several times for an event, and must not block. An error or a panic
    /// fails only that event. Return a [`permanent`](DeliveryError::permanent) error to make it a
    /// dead letter immediately. The error is logged and stored, so keep payloads out of it.
    #[doc(
        alias = "serializer",
        alias = "tombstone",
        alias = "Avro",
        alias = "Protobuf"
    )]
    #[must_use]
    pub fn encode_with<M, F>(mut self, encode: F) -> Self
    where
        M: OutboxEvent,
        F: Fn(&M, &mut KafkaRecord) -> Result<(), Box<dyn StdError + Send + Sync>>
            + Send
            + Sync
            + 'static,
    {
        let hook: Hook<M> =
            Box::new(move |event, record| encode(event, record).map_err(DeliveryError::from_any));
        self.encoder.hook = Some(Box::new(hook));
        self
    }

    /// Sets the name prefix of the [library's headers](super::HeaderNames). The default is
    /// `hare-outbox-`.
    #[must_use]
    pub fn header_prefix(mut self, prefix: impl Into<String>) -> Self {
        self.encoder.names.prefix = prefix.into();
        self
    }

    /// Sends only the listed headers of each event. By default, all of them are sent.
    ///
    /// The library's headers are always sent. See [`HeaderNames`](super::HeaderNames#allow-list)
    /// for how names are matched and validated.
    ///
    /// The list does not affect the content type or the attributes of a CloudEvent.
    #[doc(alias = "allow-list", alias = "filter headers")]
    #[must_use]
    pub fn forward_headers(mut self, names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.encoder.names.filter = HeaderFilter::only(names);
        self
    }

    /// Sends CloudEvents in binary mode, with the data as the message value and the attributes as
    /// headers such as `ce_id`.
    ///
    /// The default is structured mode. In both modes, the delivery adds a `content-type` header to
    /// CloudEvents. Other payloads are not affected.
    #[must_use]
    pub fn binary_cloud_events(mut self) -> Self {
        self.encoder.binary_cloud_events = true;
        self
    }

    /// Sets a [librdkafka configuration
    /// property](https://github.com/confluentinc/librdkafka/blob/master/CONFIGURATION.md), such as
    /// `security.protocol`.
    ///
    /// To send large events, raise `message.max.bytes` (default 1,000,000). You can also override
    /// the properties that the delivery sets:
    ///
    /// | Property | Value |
    /// |---|---|
    /// | `enable.idempotence` | `true`, which implies `acks=all` |
    /// | `linger.ms` | `1` |
    /// | `partitioner` | `murmur2_random` |
    /// | `topic.metadata.propagation.max.ms` | `5000` |
    /// | `message.timeout.ms` | `86400000`, so that the relay's [`delivery_timeout`](crate::OutboxRelay::delivery_timeout) applies instead |
    ///
    /// This method cannot be combined with [`with_producer`](Self::with_producer).
    #[doc(alias = "config", alias = "SASL", alias = "TLS")]
    #[must_use]
    pub fn option(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.producers.options.set(name.into(), value.into());
        self
    }

    /// Sets the client context of the delivery's producers, for example to supply `OAUTHBEARER`
    /// tokens or to collect statistics.
    ///
    /// The delivery replaces its producer after an outage or a fatal error, and gives each one a
    /// clone of `context`. It also creates a temporary producer to check a cluster that does not
    /// respond. The causes of connection errors go to [`ClientContext::error`].
    ///
    /// ```
    /// use std::error::Error;
    ///
    /// use hare_seaorm::KafkaDelivery;
    /// use rdkafka::client::{ClientContext, OAuthToken};
    ///
    /// # fn fetch_token() -> Result<OAuthToken, Box<dyn Error>> { Err("no token".into()) }
    /// #[derive(Clone)]
    /// struct Tokens;
    ///
    /// impl ClientContext for Tokens {
    ///     const ENABLE_REFRESH_OAUTH_TOKEN: bool = true;
    ///
    ///     fn generate_oauth_token(&self, _: Option<&str>) -> Result<OAuthToken, Box<dyn Error>> {
    ///         fetch_token()
    ///     }
    /// }
    ///
    /// let delivery = KafkaDelivery::new("kafka-1:9092")
    ///     .option("security.protocol", "SASL_SSL")
    ///     .option("sasl.mechanism", "OAUTHBEARER")
    ///     .client_context(Tokens);
    /// # drop(delivery);
    /// ```
    ///
    /// This method cannot be combined with [`with_producer`](Self::with_producer).
    #[doc(alias = "OAuth", alias = "OAUTHBEARER")]
    #[must_use]
    pub fn client_context<C: ClientContext + Clone + 'static>(mut self, context: C) -> Self {
        self.producers.set_context(context);
        self
    }
}

#[async_trait::async_trait]
impl<M: OutboxEvent> OutboxDelivery<M> for KafkaDelivery {
    async fn deliver(&self, event: &M) -> DeliveryResult {
        deliver_one(self, event).await
    }

    async fn deliver_batch(&self, events: &[M], limits: BatchLimits) -> Vec<DeliveryResult> {
        let indexes: Vec<usize> = events
            .iter()
            .positions(|event| limits.may_start(event))
            .collect();
        if indexes.is_empty() {
            return fail_all(events, DeliveryError::not_started);
        }
        let producer = match self.producers.get(&PRODUCER_DEFAULTS) {
            Ok(producer) => producer,
            Err(error) => return fail_all(events, || DeliveryError::unavailable(error.clone())),
        };
        let topics = Vec::from_iter(events.iter().map(|event| self.topics.of(event)));
        if self.topics.follow_keys() {
            for &index in &indexes {
                self.order.record(&events[index], &topics[index]);
            }
        }
        let timeout = limits.timeout.min(MAX_TIMEOUT);
        let (producers, encoder) = (&self.producers, &self.encoder);
        Batch::new(producers, encoder, events, &topics, producer, timeout)
            .deliver(indexes, &limits)
            .await
    }

    fn check(&self) -> Result<(), ConfigError> {
        let mut problems = Vec::from_iter(self.encoder.hook::<M>().err());
        if let Destinations::Fixed(topic) = &self.topics {
            problems.extend(topic_problem("KafkaDelivery", topic));
        }
        let options = &self.producers.options;
        if !self.producers.is_external() {
            problems.extend(options.problems("KafkaDelivery", &PRODUCER_DEFAULTS));
        } else if !options.is_empty() {
            problems.push(format!(
                "the options {options:?} of `KafkaDelivery` have no effect with `with_producer`: set them \
                 when you create the producer"
            ));
        }
        if self.producers.is_external() && self.producers.has_context() {
            problems.push(
                "the `client_context` of `KafkaDelivery` has no effect with `with_producer`: \
                 use `KafkaDelivery::new`"
                    .to_owned(),
            );
        }
        problems.extend(self.encoder.names.filter.problems());
        ConfigError::check(problems)
    }

    /// Returns a separate id for each entity or topic, because Kafka topics can become unavailable
    /// independently. Returns `None` if all events go to one fixed topic.
    fn receiver_of(&self, topic: &str) -> Option<u64> {
        let name = match self.topics {
            Destinations::PerEntity if let Some((label, _)) = find_segment(topic).next() => label,
            Destinations::PerEntity | Destinations::PerTenant => {
                without_operation(topic).unwrap_or(topic)
            }
            Destinations::PerTopic => topic,
            Destinations::Fixed(_) => return None,
        };
        Some(BuildHasherDefault::<DefaultHasher>::new().hash_one(name))
    }

    async fn close(&self) -> Result<(), DeliveryError> {
        self.producers.close().await.map_err(DeliveryError::failed)
    }
}
