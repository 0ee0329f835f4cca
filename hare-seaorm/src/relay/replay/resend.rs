//! Sends one batch of a replay, and retries its events in memory until all are delivered.

use std::collections::{HashMap, HashSet};
use std::iter::zip;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::connection::PoolPermit;
use crate::context::Cause;
use crate::delivery::{
    BatchLimits, DeliveryError, MAX_RETRY_AFTER, SendControl, Sender, deliver_traced_batch,
};
use crate::error::Error;
use crate::outbox::{OutboxEntity, OutboxEvent};
use crate::relay::batch::causes::Causes;
use crate::relay::batch::skipped::is_skipped;
use crate::relay::batch::splitter::Splitter;
use crate::relay::limits::breaker::{Destination, OutageMasking};
use crate::relay::limits::rate_limit::take_tokens;
use crate::relay::options::RelayOptions;
use crate::relay::outbox_handle::OutboxHandle;
use crate::relay::shared::queue::Consumer;
use crate::store::Store;
use crate::store::queue::rate_limit::Grant;

/// The cap on a replay's backoff. It is lower than a relay's, because a caller is waiting.
const MAX_BACKOFF: Duration = Duration::from_secs(30);

/// The events of a batch that reached the delivery and succeeded.
#[derive(Default)]
pub(in crate::relay) struct Sent {
    pub(super) processed: u64,
    /// The events that a `once` handler had already processed.
    pub(super) duplicates: u64,
}

pub(in crate::relay) struct Resender<'r, E: OutboxEntity> {
    consumer: &'r Consumer<E::Model>,
    options: &'r RelayOptions,
    store: Store,
    started_at: Instant,
    /// The events that are neither delivered nor in the current round.
    remaining: Vec<E::Model>,
    /// The number of failed attempts, by sequence.
    attempts: HashMap<i64, i32>,
    /// The failure that ends the replay, once the events before it are delivered.
    error: Option<Error>,
    sent: Sent,
    /// Shared by all batches of the replay.
    splitter: &'r mut Splitter,
    /// Shared by all batches of the replay.
    masking: &'r OutageMasking,
}

impl<'r, E: OutboxEntity> Resender<'r, E> {
    pub(in crate::relay) fn new(
        outbox: &'r OutboxHandle<E>,
        consumer: &'r Consumer<E::Model>,
        splitter: &'r mut Splitter,
        masking: &'r OutageMasking,
    ) -> Self {
        Self {
            consumer,
            options: &outbox.options,
            store: outbox.store(),
            started_at: Instant::now(),
            remaining: Vec::new(),
            attempts: HashMap::new(),
            error: None,
            sent: Sent::default(),
            splitter,
            masking,
        }
    }

    /// Delivers `events` in order per key.
    ///
    /// # Errors
    /// Returns [`Error::Undelivered`] for the first event that cannot be delivered. All earlier
    /// events have then been delivered.
    pub(in crate::relay) async fn send(mut self, events: Vec<E::Model>) -> Result<Sent, Error> {
        self.remaining = events;
        let delivery = &*self.consumer.delivery;
        self.remaining.retain(|event| !is_skipped(delivery, event));
        let pool_limit = self.consumer.pool_limit(self.options);
        while !self.remaining.is_empty() {
            let mut round = self.next_round();
            let mut pool_permits = Vec::new();
            if let Some(limit) = &pool_limit {
                pool_permits = limit.acquire(round.len()).await;
                self.remaining.extend(round.split_off(pool_permits.len()));
            }
            let token_wait = self.apply_rate_limits(&mut round).await?;
            pool_permits.truncate(round.len());
            if round.is_empty() {
                let wait = token_wait.unwrap_or_default();
                self.store.clock().sleep(wait).await;
                continue;
            }
            let failures = self.send_round(round, pool_permits).await;
            let delay = self.record_failures(failures);
            if !self.remaining.is_empty() && !delay.is_zero() {
                tokio::time::sleep(delay).await;
            }
        }
        self.error.map_or(Ok(self.sent), Err)
    }

    /// Removes the events for one call of the delivery from `remaining`.
    fn next_round(&mut self) -> Vec<E::Model> {
        let mut events = std::mem::take(&mut self.remaining);
        events.sort_unstable_by_key(OutboxEvent::sequence);
        if self.consumer.delivery.keeps_key_order() {
            self.remaining = events.split_off(events.len().min(self.splitter.size()));
            return events;
        }
        let mut keys = HashSet::new();
        let is_first_of_key = |event: &E::Model| {
            event
                .ordering_key()
                .is_none_or(|key| keys.insert(key.to_owned()))
        };
        let (round, remaining) = events.into_iter().partition(is_first_of_key);
        self.remaining = remaining;
        round
    }

    /// Puts back the events of `round` for which a rate limit has no token. If a limit has none at
    /// all, returns the time until the first such limit has one.
    async fn apply_rate_limits(
        &mut self,
        round: &mut Vec<E::Model>,
    ) -> Result<Option<Duration>, Error> {
        let mut shortest_wait = None;
        for pipeline in &self.consumer.state.pipelines {
            let receiver = &pipeline.receiver;
            let Some(limit) = receiver.rate_limit else {
                continue;
            };
            let events = round
                .iter()
                .filter(|event| receiver.receives(event.topic()))
                .count();
            // Take tokens only for sends that start at once.
            let is_batch = self.options.has_batch_handler;
            let wanted = if is_batch {
                events
            } else {
                events.min(self.concurrency(round))
            };
            if wanted == 0 {
                continue;
            }
            let taking = take_tokens(&self.store, &receiver.name, limit, wanted, is_batch);
            let tokens = match taking.await? {
                Grant::Granted(tokens) => tokens,
                Grant::Wait(delay) => {
                    shortest_wait = Some(delay.min(shortest_wait.unwrap_or(delay)));
                    0
                }
            };
            let mut position = 0;
            self.remaining.extend(round.extract_if(.., |event| {
                let is_limited = receiver.receives(event.topic());
                position += usize::from(is_limited);
                is_limited && position > tokens
            }));
        }
        Ok(shortest_wait)
    }

    /// Returns the lowest concurrency among the receivers of `round`.
    fn concurrency(&self, round: &[E::Model]) -> usize {
        let default = self.options.concurrency;
        let receivers = self
            .consumer
            .state
            .pipelines
            .iter()
            .map(|pipeline| &pipeline.receiver);
        receivers
            .filter(|receiver| round.iter().any(|event| receiver.receives(event.topic())))
            .map(|receiver| receiver.concurrency.unwrap_or(default))
            .min()
            .unwrap_or(default)
    }

    /// Sends a round and returns its failures. Events that were rightly not sent are put back.
    async fn send_round(
        &mut self,
        round: Vec<E::Model>,
        pool_permits: Vec<PoolPermit>,
    ) -> Vec<(E::Model, DeliveryError)> {
        let delivery = &*self.consumer.delivery;
        let control = Arc::new(RoundControl {
            outages: Mutex::default(),
            causes: Causes::of(&round, self.options, &self.store),
        });
        if !self.masking.is_active() {
            let destination =
                |event: &E::Model| (event.sequence(), delivery.receiver_of(event.topic()));
            control.outages.lock().destinations = round.iter().map(destination).collect();
        }
        let limits = BatchLimits::new(self.concurrency(&round), self.options.delivery_timeout)
            .with_pool_permits(pool_permits)
            .with_requested_failures(self.options.topics.failure_patterns())
            .with_send_control(Arc::clone(&control) as Arc<dyn SendControl>);
        let sending = deliver_traced_batch(delivery, &round, limits);
        let results = Sender::default().scope(sending).await;
        let is_overdue = self.is_overdue();
        if self.options.has_batch_handler
            && self.splitter.must_split(&results, is_overdue, &self.store)
        {
            self.remaining.extend(round);
            return Vec::new();
        }

        let mut failures = Vec::new();
        let mut blocked_keys = HashSet::new();
        for (event, result) in zip(round, results) {
            if let Ok(receipt) = &result {
                self.sent.processed += u64::from(!receipt.is_duplicate);
                self.sent.duplicates += u64::from(receipt.is_duplicate);
            }
            let Err(error) = result else { continue };
            let is_blocked = event
                .ordering_key()
                .is_some_and(|key| !blocked_keys.insert(key.to_owned()));
            let was_refused = !control.may_start(event.sequence());
            if error.is_not_started() && (is_blocked || was_refused) {
                self.remaining.push(event);
            } else {
                failures.push((event, error));
            }
        }
        let reported = std::mem::take(&mut control.outages.lock().reported);
        self.apply_reported_outages(failures, &reported)
    }

    /// Learns from a round whether the delivery masks outages. If it is not known to, restores the
    /// outages that an aborted call has lost, so that the replay respects their `Retry-After`.
    fn apply_reported_outages(
        &self,
        failures: Vec<(E::Model, DeliveryError)>,
        reported: &HashMap<i64, Duration>,
    ) -> Vec<(E::Model, DeliveryError)> {
        let lost_outage = |event: &E::Model, error: &DeliveryError| {
            let wait = reported.get(&event.sequence()).copied();
            wait.filter(|_| error.is_aborted())
        };
        let is_conclusive = failures
            .iter()
            .all(|(event, error)| lost_outage(event, error).is_none());
        if is_conclusive && !reported.is_empty() {
            let has_outage = failures.iter().any(|(_, error)| error.is_unavailable());
            self.masking.record_round(has_outage);
        }
        if is_conclusive || self.masking.is_active() {
            return failures;
        }
        let restore = |(event, error)| match lost_outage(&event, &error) {
            Some(wait) => (event, DeliveryError::unavailable(error).retry_after(wait)),
            None => (event, error),
        };
        failures.into_iter().map(restore).collect()
    }

    fn is_overdue(&self) -> bool {
        let max_unavailable = self.options.max_unavailable;
        max_unavailable.is_some_and(|limit| self.started_at.elapsed() > limit)
    }

    /// Counts the failures of a round, and returns the delay before the next round.
    fn record_failures(&mut self, failures: Vec<(E::Model, DeliveryError)>) -> Duration {
        let is_overdue = self.is_overdue();
        let mut longest: Option<(Duration, i64, DeliveryError)> = None;
        for (event, error) in failures {
            let sequence = event.sequence();
            let event_id = event.id();
            self.remaining.push(event);
            let delay = if error.is_throttled() && !is_overdue {
                error.throttle_delay()
            } else if let Some(backoff) = self.count_attempt(sequence, &error) {
                backoff
            } else {
                self.remaining.retain(|event| event.sequence() < sequence);
                self.error = Some(Error::undelivered(sequence, event_id, error.redacted()));
                break;
            };
            if longest
                .as_ref()
                .is_none_or(|(longest, ..)| delay > *longest)
            {
                longest = Some((delay, sequence, error));
            }
        }
        let Some((delay, sequence, error)) = longest.filter(|_| !self.remaining.is_empty()) else {
            return Duration::ZERO;
        };
        tracing::warn!(
            name: "hare.replay_failed",
            outbox = self.store.outbox(),
            sequence,
            error = error.text(),
            retry_after_ms = u64::try_from(delay.as_millis()).unwrap_or(u64::MAX),
            "failed to replay an event; retrying in {delay:?}"
        );
        delay
    }

    /// Counts a failed attempt, and returns the backoff. Returns `None` after the last attempt.
    fn count_attempt(&mut self, sequence: i64, error: &DeliveryError) -> Option<Duration> {
        let options = self.options;
        let attempts = self.attempts.entry(sequence).or_insert(0);
        *attempts += 1;
        if error.is_permanent() || *attempts >= options.max_attempts() {
            return None;
        }
        let jitter = rand::random_range(-1.0..=1.0);
        let backoff = options.backoff(*attempts, error.wait(), jitter);
        let requested = error.wait().filter(|_| error.is_unavailable());
        let requested = requested.unwrap_or_default().min(MAX_RETRY_AFTER);
        Some(backoff.min(MAX_BACKOFF).max(requested))
    }
}

/// Gives the sends of a round their causes, and stops those to a destination that has reported an
/// outage.
#[derive(Debug)]
struct RoundControl {
    outages: Mutex<Outages>,
    causes: Causes,
}

#[derive(Debug, Default)]
struct Outages {
    /// The destination of each event, by sequence. An event without an entry is never stopped.
    destinations: HashMap<i64, Destination>,
    unavailable: HashSet<Destination>,
    /// The requested delay of each send that has reported an outage, by sequence.
    reported: HashMap<i64, Duration>,
}

impl SendControl for RoundControl {
    fn may_start(&self, sequence: i64) -> bool {
        let outages = self.outages.lock();
        let destination = outages.destinations.get(&sequence);
        destination.is_none_or(|destination| !outages.unavailable.contains(destination))
    }

    fn cause(&self, sequence: i64) -> Option<Arc<Cause>> {
        self.causes.get(sequence)
    }

    fn send_failed(&self, sequence: i64, _topic: &str, error: &DeliveryError) {
        if !error.stops_sends() {
            return;
        }
        let mut outages = self.outages.lock();
        let wait = error.wait().unwrap_or_default();
        outages.reported.insert(sequence, wait);
        if let Some(&destination) = outages.destinations.get(&sequence) {
            outages.unavailable.insert(destination);
        }
    }
}
