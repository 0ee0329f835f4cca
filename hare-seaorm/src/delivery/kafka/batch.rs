//! Sends one batch of events to Kafka and waits for the acknowledgements.
//!
//! librdkafka queues messages and keeps retrying them. A batch that abandons a message, or is
//! cancelled, therefore *purges* the producer, which discards its queued and in-flight messages.
//! The next batch gets a new producer.
//!
//! A purge affects all messages, including those that other batches have in flight to healthy
//! topics. So a few seconds before a batch may have to purge the producer, the batch evicts the
//! producer from the cache, so that later batches get a new producer. A batch that still loses
//! messages to another batch's purge resends them.
//!
//! A broker enforces a quota by muting the producer's connection, which can last longer than
//! [`MAX_OUTAGE`] and also delays metadata requests. If one times out, the batch therefore checks
//! the cluster through a second client, which sends no messages and so is not muted. See
//! <https://kafka.apache.org/documentation/#design_quotasenforcement>.
//!
//! An *external* producer, which the application provides, is never purged, because that would
//! discard the application's messages too. A batch instead waits until the producer's
//! `message.timeout.ms` has discarded its messages, and warns if it has to end before that. See
//! <https://github.com/confluentinc/librdkafka/blob/master/CONFIGURATION.md>.
//!
//! Invariant: when a batch ends, none of its messages remains in the queue of a producer that the
//! library created. Otherwise a stale copy could arrive after a later event of its key, which any
//! relay may have delivered. Upheld by [`Batch::send_with_bisection`] and its guard. Tested in
//! `tests/transports/kafka.rs`.

use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap, VecDeque};
use std::mem::DropGuard;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};
use rdkafka::producer::FutureRecord;
use rdkafka::producer::future_producer::DeliveryFuture;
use tokio::time::Instant;

use super::client::{Outage, Producer, ProducerCache, is_valid_topic, wait_for_ack};
use super::error::{ErrorClass, affects_whole_record_batch};
use super::record::RecordEncoder;
use crate::delivery::limits::response_timeout;
use crate::delivery::pending::PendingSends;
use crate::delivery::{BatchLimits, DeliveryError, DeliveryResult, Receipt};
use crate::outbox::OutboxEvent;

/// The delay before each *probe*, a metadata request that checks whether topics are available.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// How long the brokers have to respond to a probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a topic may be unavailable before its messages are abandoned.
const MAX_OUTAGE: Duration = Duration::from_secs(5);

/// The delay before enqueuing a message again if the producer's queue was full.
const QUEUE_FULL_RETRY_DELAY: Duration = Duration::from_millis(20);

/// How long to defer an event if a broker has throttled its message until the batch's deadline.
const THROTTLE_DELAY: Duration = Duration::from_secs(1);

/// The advice for messages that remain in an external producer.
const EXTERNAL_ADVICE: &str = "replace `KafkaDelivery::with_producer` with `new` and \
    `client_context`, or set the producer's `message.timeout.ms` to half of `delivery_timeout`";

/// The producer options that apply unless the user overrides them.
pub(super) const PRODUCER_DEFAULTS: [(&str, &str); 5] = [
    // Implies `acks=all`.
    ("enable.idempotence", "true"),
    // One day, so that librdkafka does not time messages out itself. A batch discards its
    // unacknowledged messages at its own deadline, by purging the producer.
    ("message.timeout.ms", "86400000"),
    // Send almost immediately. A batch is enqueued all at once, so waiting longer would collect no
    // further messages.
    ("linger.ms", "1"),
    // Maps keys to the same partitions as the Java client and most others.
    ("partitioner", "murmur2_random"),
    // How long to wait for an unknown topic to appear.
    ("topic.metadata.propagation.max.ms", "5000"),
];

/// The reason why the producer did not accept a message into its queue.
enum EnqueueError {
    /// The message can be enqueued again later.
    QueueFull,
    /// The event has failed with this error.
    Failed(DeliveryError),
}

/// The state of one `deliver_batch` call. Events are identified by their index in `events`.
pub(super) struct Batch<'a, M> {
    producers: &'a ProducerCache,
    encoder: &'a RecordEncoder,
    events: &'a [M],
    topics: &'a [Cow<'a, str>],
    producer: Producer,
    /// The client that sends the probes instead of `producer`, once a probe has timed out.
    probe_client: Option<Producer>,
    timeout: Duration,
    deadline: Instant,
    /// The result of each event: initially "not started", and `None` while it is being sent.
    results: Vec<Option<DeliveryResult>>,
    /// The topics that are currently unavailable.
    outages: HashMap<String, Outage>,
    /// Whether messages were abandoned and may still be in the producer's queue.
    needs_purge: bool,
    /// The messages in an external producer, which cannot be purged.
    external_sends: PendingSends,
    /// The events whose messages were lost because another batch or the application purged the
    /// producer.
    purged_indexes: Vec<usize>,
    /// Whether purged messages are being resent. They keep the original `deadline`, and so have
    /// less than the full timeout.
    is_resending: bool,
}

impl<'a, M: OutboxEvent> Batch<'a, M> {
    pub(super) fn new(
        producers: &'a ProducerCache,
        encoder: &'a RecordEncoder,
        events: &'a [M],
        topics: &'a [Cow<'a, str>],
        producer: Producer,
        timeout: Duration,
    ) -> Self {
        Self {
            producers,
            encoder,
            events,
            topics,
            producer,
            probe_client: None,
            timeout,
            deadline: Instant::now() + response_timeout(timeout),
            results: events
                .iter()
                .map(|_| Some(Err(DeliveryError::not_started())))
                .collect(),
            outages: HashMap::new(),
            needs_purge: false,
            external_sends: PendingSends::new(EXTERNAL_ADVICE),
            purged_indexes: Vec::new(),
            is_resending: false,
        }
    }

    /// Sends the events at `indexes` and returns one result for every event of the batch, in order.
    /// The other events are reported as not started.
    pub(super) async fn deliver(
        mut self,
        mut indexes: Vec<usize>,
        limits: &BatchLimits,
    ) -> Vec<DeliveryResult> {
        while !indexes.is_empty() {
            self.send_with_bisection(indexes).await;
            indexes = self.prepare_resend(limits);
        }
        self.results.into_iter().flatten().collect()
    }

    fn is_past_deadline(&self) -> bool {
        Instant::now() >= self.deadline
    }

    /// Returns the Kafka topic of the event at `index`.
    fn topic(&self, index: usize) -> &'a str {
        &self.topics[index]
    }

    /// Sends the events at `indexes` and records a result for each. Then purges the producer if
    /// messages were abandoned or the producer has had a fatal error.
    ///
    /// A broker rejects a whole record batch if one message is invalid or the messages are too
    /// large together. Such messages are resent in halves, so that only the offending ones fail.
    async fn send_with_bisection(&mut self, indexes: Vec<usize>) {
        let producers = self.producers;
        // The events of a cancelled batch will be delivered again, possibly by another relay. A
        // copy that stayed in the producer's queue could then arrive after later events of its key.
        let purge_if_cancelled = DropGuard::new(self.producer.clone(), |producer| {
            // `purge` starts the purge on a separate thread before it returns. The returned future
            // only waits for that thread, so dropping the future does not cancel the purge.
            drop(producers.purge(&producer));
        });
        let mut groups = vec![indexes];
        while let Some(group) = groups.pop() {
            let mut rejected = self.send_group(group).await;
            if rejected.len() > 1 && !self.is_past_deadline() {
                let second_half = rejected.split_off(rejected.len() / 2);
                groups.extend([second_half, rejected]);
            }
        }
        DropGuard::dismiss(purge_if_cancelled);
        if std::mem::take(&mut self.needs_purge) || self.producer.client.fatal_error().is_some() {
            producers.purge(&self.producer).await;
        }
    }

    /// Returns the events to resend because another batch purged their messages, and switches to a
    /// new producer for them. Returns an empty list if there is nothing to resend or the deadline
    /// has passed.
    ///
    /// Resending cannot reorder events, because a batch has at most one event per ordering key.
    fn prepare_resend(&mut self, limits: &BatchLimits) -> Vec<usize> {
        let mut indexes = std::mem::take(&mut self.purged_indexes);
        // Do not resend to unavailable topics, which could not acknowledge the messages.
        indexes.retain(|index| !self.outages.contains_key(self.topic(*index)));
        // Do not resend on an external producer, which belongs to the application. The library
        // never purges such a producer, so the application discarded the messages on purpose.
        if indexes.is_empty() || self.producers.is_external() || self.is_past_deadline() {
            return Vec::new();
        }
        // If no producer can be created, do not resend. The events keep the purge error that is
        // already in `results`. The next batch tries to create a producer again, and reports the
        // error if that fails too.
        let Ok(producer) = self.producers.get(&PRODUCER_DEFAULTS) else {
            return Vec::new();
        };
        self.producer = producer;
        self.is_resending = true;
        indexes.sort_unstable();
        // Leave out an event if the relay is stopping or has lost its lease.
        for index in indexes.extract_if(.., |index| !limits.may_start(&self.events[*index])) {
            self.results[index] = Some(Err(DeliveryError::not_started()));
        }
        indexes
    }

    /// Sends the events at `indexes` once and records a result for each.
    ///
    /// Probes the topics while it waits. Abandons the pending messages at the deadline, or earlier
    /// if all of their topics have been unavailable for [`max_outage`](Self::max_outage). Messages
    /// in an external producer are never abandoned early.
    ///
    /// Returns the indexes of the events that the broker rejected as part of a whole record batch.
    /// These events may be valid themselves, so the caller can resend them in smaller groups.
    async fn send_group(&mut self, indexes: Vec<usize>) -> Vec<usize> {
        let mut topics = BTreeSet::new();
        for index in &indexes {
            self.results[*index] = None;
            topics.insert(self.topic(*index).to_owned());
        }
        let mut unsent = VecDeque::from(indexes.clone());
        let mut in_flight = FuturesUnordered::new();
        let mut rejected = Vec::new();
        let mut probe = Box::pin(self.probe_topics(&topics));
        loop {
            while let Some(index) = unsent.front().copied() {
                match self.enqueue(index) {
                    Ok(ack) => in_flight.push(async move { (index, wait_for_ack(ack).await) }),
                    Err(EnqueueError::QueueFull) => break,
                    Err(EnqueueError::Failed(error)) => self.results[index] = Some(Err(error)),
                }
                unsent.pop_front();
            }
            if in_flight.is_empty() && unsent.is_empty() {
                return rejected;
            }
            tokio::select! {
                Some((index, result)) = in_flight.next() => {
                    let code = result.as_ref().err().and_then(KafkaError::rdkafka_error_code);
                    if code.is_some_and(affects_whole_record_batch) {
                        rejected.push(index);
                    }
                    self.record_result(index, result);
                }
                outages = &mut probe => {
                    self.update_outages(&topics, outages);
                    let is_unconfirmed = self.switch_to_probe_client();
                    probe = Box::pin(self.probe_topics(&topics));
                    if is_unconfirmed {
                        continue;
                    }
                    if self.should_abandon(&indexes) {
                        if !self.producers.is_external() {
                            break;
                        }
                        // A message that is enqueued this late could outlive the batch.
                        self.abandon_pending(unsent.drain(..));
                    }
                    if self.may_purge_soon() {
                        self.producers.evict(&self.producer);
                    }
                }
                () = tokio::time::sleep(QUEUE_FULL_RETRY_DELAY), if !unsent.is_empty() => {}
                () = tokio::time::sleep_until(self.deadline) => break,
            }
        }
        self.abandon_pending(indexes);
        rejected
    }

    /// Adds the message for the event at `index` to the producer's queue.
    fn enqueue(&self, index: usize) -> Result<DeliveryFuture, EnqueueError> {
        let encoded = self
            .encoder
            .encode(&self.events[index], self.topic(index))
            .map_err(EnqueueError::Failed)?;
        let mut record = FutureRecord::to(self.topic(index)).headers(encoded.headers);
        record.key = encoded.key.as_deref();
        record.payload = encoded.value.as_deref();
        let enqueued = self.producer.client.send(record);
        if enqueued.is_ok() && self.producers.is_external() {
            self.external_sends.insert(&self.events[index]);
        }
        enqueued.map_err(|error| match error.rdkafka_error_code() {
            Some(Code::QueueFull) => EnqueueError::QueueFull,
            _ => EnqueueError::Failed(self.delivery_error(index, error)),
        })
    }

    /// Records the producer's result for the event at `index`. An acknowledgement also ends the
    /// outage of the event's topic. A purge error makes the event a candidate for resending.
    fn record_result(&mut self, index: usize, result: Result<(), KafkaError>) {
        self.external_sends.remove(&self.events[index]);
        let Err(error) = result else {
            self.outages.remove(self.topic(index));
            self.results[index] = Some(Ok(Receipt::default()));
            return;
        };
        if let Some(Code::PurgeInflight | Code::PurgeQueue) = error.rdkafka_error_code() {
            self.purged_indexes.push(index);
        }
        self.results[index] = Some(Err(self.delivery_error(index, error)));
    }

    /// Records an error for each event at `indexes` that has no result, and marks the producer for
    /// a purge.
    fn abandon_pending(&mut self, indexes: impl IntoIterator<Item = usize>) {
        self.needs_purge = true;
        for index in indexes {
            if self.results[index].is_none() {
                self.results[index] = Some(Err(self.unacknowledged_error(index)));
            }
        }
    }

    /// Converts the producer's error for the event at `index` into the error for the relay.
    fn delivery_error(&self, index: usize, error: KafkaError) -> DeliveryError {
        let Some(code) = error.rdkafka_error_code() else {
            return match error {
                KafkaError::Canceled => DeliveryError::unavailable("the Kafka producer was closed"),
                other => DeliveryError::failed(other),
            };
        };
        // `Fatal` is a generic code, so replace it with the underlying code that the producer has
        // recorded.
        let (code, text) = match self.producer.client.fatal_error() {
            Some((cause, reason)) if code == Code::Fatal => {
                (cause, format!("fatal Kafka producer error: {reason}"))
            }
            _ => (code, error.to_string()),
        };
        match ErrorClass::from_code(code) {
            ErrorClass::Unavailable if code == Code::ClusterAuthorizationFailed => {
                DeliveryError::unavailable(format!(
                    "{text}: grant `IdempotentWrite` on the cluster to this user, or set the option \
                     `enable.idempotence` to `false`"
                ))
            }
            ErrorClass::Unavailable => DeliveryError::unavailable(text),
            ErrorClass::Unacknowledged => self.unacknowledged_error(index),
            ErrorClass::Rejected
                if matches!(code, Code::UnknownTopic | Code::UnknownTopicOrPartition) =>
            {
                DeliveryError::failed(format!(
                    "the Kafka topic `{}` does not exist: create it, or select another with \
                     `KafkaDelivery::topic` ({text})",
                    self.topic(index)
                ))
            }
            ErrorClass::Rejected => DeliveryError::failed(text),
        }
    }

    /// Returns the error for an event that was not acknowledged in time.
    ///
    /// The error is normally `failed`, which counts as an attempt. It is `unavailable` if the
    /// event's topic has an outage. It is also `unavailable` if the message was resent after a
    /// purge, because a resent message gets only the rest of the batch's timeout. It is `throttled`
    /// if the cluster responds, but did not on the producer's connection.
    fn unacknowledged_error(&self, index: usize) -> DeliveryError {
        match self.outages.get(self.topic(index)) {
            Some(outage) => DeliveryError::unavailable(outage.message.clone()),
            None if self.probe_client.is_some() => DeliveryError::throttled(
                format!(
                    "Kafka did not acknowledge the message within {:?}, because its connection \
                     is dead or a quota throttles the producer: for a quota, raise it or the \
                     relay's `delivery_timeout`, or lower its `batch_size`",
                    self.timeout
                ),
                THROTTLE_DELAY,
            ),
            None if self.is_resending => DeliveryError::unavailable(
                "Kafka did not acknowledge the resent message in the remaining time",
            ),
            None => DeliveryError::failed(format!(
                "Kafka did not acknowledge the message within {:?} (`delivery_timeout`)",
                self.timeout
            )),
        }
    }

    /// Creates the probe client if a probe has timed out on the producer's connection. Returns
    /// `true` if it did, in which case the next probe has to confirm the outage.
    fn switch_to_probe_client(&mut self) -> bool {
        let has_timeout = self.outages.values().any(|outage| outage.is_timeout);
        if !has_timeout || self.probe_client.is_some() || self.producers.is_external() {
            return false;
        }
        // If no client can be created, the timeout counts as an outage. The batch then replaces the
        // producer, and the next batch reports the error if that fails too.
        self.probe_client = self.producers.create(&PRODUCER_DEFAULTS).ok();
        self.probe_client.is_some()
    }

    /// Waits for the probe interval, and then returns those of `topics` that are unavailable.
    fn probe_topics(
        &self,
        topics: &BTreeSet<String>,
    ) -> impl Future<Output = HashMap<String, Outage>> + Send + use<M> {
        let producer = self.probe_client.as_ref().unwrap_or(&self.producer).clone();
        let topics = topics.clone();
        // Cap `interval` and `timeout` at a fifth of the batch's timeout each, so that even a batch
        // with a short timeout gets a probe result before its deadline.
        let max_wait = self.timeout / 5;
        let interval = PROBE_INTERVAL.min(max_wait);
        let timeout = PROBE_TIMEOUT.min(max_wait);
        async move {
            tokio::time::sleep(interval).await;
            let started_at = Instant::now();
            tokio::task::spawn_blocking(move || {
                find_outages(&producer, topics, started_at, timeout)
            })
            .await
            // The task fails only if it panics or the runtime shuts down.
            .unwrap_or_default()
        }
    }

    /// Replaces the recorded outages of the `probed` topics with those that the probe `found`. An
    /// outage that continues keeps its start time.
    fn update_outages(&mut self, probed: &BTreeSet<String>, mut found: HashMap<String, Outage>) {
        for topic in probed {
            let previous = self.outages.remove(topic);
            if let Some(previous) = previous
                && let Some(current) = found.get_mut(topic)
            {
                current.since = previous.since;
            }
        }
        self.outages.extend(found);
    }

    /// Returns [`MAX_OUTAGE`], or half the batch's timeout if that is shorter.
    fn max_outage(&self) -> Duration {
        MAX_OUTAGE.min(self.timeout / 2)
    }

    /// Returns `true` if this batch may soon abandon messages, because a topic is unavailable or
    /// the deadline is near. The batch then has to purge the producer to discard those messages.
    fn may_purge_soon(&self) -> bool {
        let remaining = self.deadline.saturating_duration_since(Instant::now());
        !self.outages.is_empty() || remaining < self.max_outage()
    }

    /// Returns `true` if every pending event at `indexes` is for a topic that has been unavailable
    /// for at least [`max_outage`](Self::max_outage).
    fn should_abandon(&self, indexes: &[usize]) -> bool {
        indexes
            .iter()
            .filter(|index| self.results[**index].is_none())
            .all(|index| {
                let outage = self.outages.get(self.topic(*index));
                outage.is_some_and(|outage| outage.since.elapsed() >= self.max_outage())
            })
    }
}

/// Fetches the metadata of each topic with a valid name, and returns the unavailable topics. Blocks
/// the thread, at most until about `started_at + timeout`.
fn find_outages(
    producer: &Producer,
    topics: BTreeSet<String>,
    started_at: Instant,
    timeout: Duration,
) -> HashMap<String, Outage> {
    let mut outages = HashMap::new();
    for topic in topics.into_iter().filter(|topic| is_valid_topic(topic)) {
        // All topics share the timeout. Brokers that do not respond for one topic would not respond
        // for the others either.
        let remaining = timeout
            .saturating_sub(started_at.elapsed())
            .max(Duration::from_millis(1));
        if let Some(outage) = producer.outage(&topic, started_at, remaining) {
            outages.insert(topic, outage);
        }
    }
    outages
}
