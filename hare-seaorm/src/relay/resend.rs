//! Sends one batch of a replay, and retries its events in memory until all are delivered.

use std::collections::{HashMap, HashSet};
use std::iter::zip;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::OutboxRelay;
use super::breaker::Destination;
use super::rate_limit::take_tokens;
use crate::delivery::{
    BatchLimits, DeliveryError, MAX_RETRY_AFTER, ReceiverSpec, SendControl, deliver_traced_batch,
};
use crate::error::Error;
use crate::logs::Chain;
use crate::outbox::{OutboxEntity, OutboxEvent};
use crate::store::Store;
use crate::store::rate_limit::Grant;

/// The cap on a replay's backoff. It is lower than a relay's, because a caller is waiting.
const MAX_BACKOFF: Duration = Duration::from_secs(30);

/// The shortest wait for a throttled event. Without it, a delay of zero would make the replay spin.
const MIN_THROTTLE_WAIT: Duration = Duration::from_millis(10);

pub(super) struct Resender<'r, E: OutboxEntity> {
    relay: &'r OutboxRelay<E>,
    store: Store,
    started_at: Instant,
    /// The events that are neither delivered nor in the current round.
    remaining: Vec<E::Model>,
    /// The number of failed attempts, by sequence.
    attempts: HashMap<i64, i32>,
    /// The failure that ends the replay, once the events before it are delivered.
    error: Option<Error>,
}

impl<'r, E: OutboxEntity> Resender<'r, E> {
    pub(super) fn new(relay: &'r OutboxRelay<E>) -> Self {
        Self {
            relay,
            store: relay.store(),
            started_at: Instant::now(),
            remaining: Vec::new(),
            attempts: HashMap::new(),
            error: None,
        }
    }

    /// Delivers `events` in order per key.
    ///
    /// # Errors
    /// Returns [`Error::Undelivered`] for the first event that cannot be delivered. All earlier
    /// events have then been delivered.
    pub(super) async fn send(mut self, events: Vec<E::Model>) -> Result<(), Error> {
        self.remaining = events;
        while !self.remaining.is_empty() {
            let mut round = self.next_round();
            let token_wait = self.apply_rate_limits(&mut round).await?;
            if round.is_empty() {
                let clock = self.store.clock();
                clock
                    .wait_until(clock.monotonic() + token_wait.unwrap_or_default())
                    .await;
                continue;
            }
            let failures = self.send_round(round).await;
            let delay = self.record_failures(failures);
            if !self.remaining.is_empty() && !delay.is_zero() {
                tokio::time::sleep(delay).await;
            }
        }
        self.error.map_or(Ok(()), Err)
    }

    /// Removes the events for one call of the delivery from `remaining`.
    fn next_round(&mut self) -> Vec<E::Model> {
        let mut events = std::mem::take(&mut self.remaining);
        events.sort_unstable_by_key(OutboxEvent::sequence);
        if self.relay.delivery.keeps_key_order() {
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
        let relay = self.relay;
        let mut shortest_wait = None;
        for pipeline in &relay.state.pipelines {
            let receiver = &pipeline.receiver;
            let Some(limit) = receiver.rate_limit else {
                continue;
            };
            let events = round
                .iter()
                .filter(|event| receives(receiver, *event))
                .count();
            // Take tokens only for sends that start at once.
            let wanted = events.min(self.concurrency(round));
            if wanted == 0 {
                continue;
            }
            let tokens = match take_tokens(&self.store, &receiver.name, limit, wanted).await? {
                Grant::Granted(tokens) => tokens,
                Grant::Wait(delay) => {
                    shortest_wait = Some(delay.min(shortest_wait.unwrap_or(delay)));
                    0
                }
            };
            let mut position = 0;
            self.remaining.extend(round.extract_if(.., |event| {
                let is_limited = receives(receiver, &*event);
                position += usize::from(is_limited);
                is_limited && position > tokens
            }));
        }
        Ok(shortest_wait)
    }

    /// Returns the lowest concurrency among the receivers of `round`.
    fn concurrency(&self, round: &[E::Model]) -> usize {
        let default = self.relay.options.concurrency;
        let receivers = self
            .relay
            .state
            .pipelines
            .iter()
            .map(|pipeline| &pipeline.receiver);
        receivers
            .filter(|receiver| round.iter().any(|event| receives(receiver, event)))
            .map(|receiver| receiver.concurrency.unwrap_or(default))
            .min()
            .unwrap_or(default)
    }

    /// Sends a round and returns its failures. Events that were rightly not sent are put back.
    async fn send_round(&mut self, round: Vec<E::Model>) -> Vec<(E::Model, DeliveryError)> {
        let delivery = &*self.relay.delivery;
        let control = Arc::new(OutageControl::default());
        for event in &round {
            control
                .0
                .lock()
                .destinations
                .insert(event.sequence(), delivery.receiver_of(event.topic()));
        }
        let limits = BatchLimits::new(
            self.concurrency(&round),
            self.relay.options.delivery_timeout,
        )
        .with_send_control(Arc::clone(&control) as Arc<dyn SendControl>);
        let results = deliver_traced_batch(delivery, &round, limits).await;

        let mut failures = Vec::new();
        let mut blocked_keys = HashSet::new();
        for (event, result) in zip(round, results) {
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
        failures
    }

    /// Counts the failures of a round, and returns the delay before the next round.
    fn record_failures(&mut self, failures: Vec<(E::Model, DeliveryError)>) -> Duration {
        let options = &self.relay.options;
        let is_overdue = options
            .max_unavailable
            .is_some_and(|limit| self.started_at.elapsed() > limit);
        let mut throttle_wait: Option<Duration> = None;
        let mut longest_backoff: Option<(Duration, i64, DeliveryError)> = None;
        for (event, error) in failures {
            let sequence = event.sequence();
            let event_id = event.id();
            self.remaining.push(event);
            let requested = error.wait().unwrap_or_default().min(MAX_RETRY_AFTER);
            if error.is_throttled() && !is_overdue {
                let wait = requested.max(MIN_THROTTLE_WAIT);
                throttle_wait = throttle_wait.max(Some(wait));
                continue;
            }
            let attempts = self.attempts.entry(sequence).or_insert(0);
            *attempts += 1;
            if error.is_permanent() || *attempts >= options.max_attempts() {
                self.remaining.retain(|event| event.sequence() < sequence);
                self.error = Some(Error::undelivered(sequence, event_id, error));
                break;
            }
            let jitter = rand::random_range(-1.0..=1.0);
            let mut backoff = options
                .backoff(*attempts, error.wait(), jitter)
                .min(MAX_BACKOFF);
            if error.is_unavailable() {
                backoff = backoff.max(requested);
            }
            if longest_backoff
                .as_ref()
                .is_none_or(|(longest, ..)| backoff > *longest)
            {
                longest_backoff = Some((backoff, sequence, error));
            }
        }
        let Some((backoff, sequence, error)) =
            longest_backoff.filter(|_| !self.remaining.is_empty())
        else {
            return throttle_wait.unwrap_or_default();
        };
        tracing::warn!(
            name: "hare.replay_failed", target: "hare_seaorm::relay::replay",
            outbox = self.store.outbox(),
            sequence,
            error = %Chain(&error),
            retry_after_ms = u64::try_from(backoff.as_millis()).unwrap_or(u64::MAX),
            "failed to replay an event; retrying in {backoff:?}"
        );
        backoff.max(throttle_wait.unwrap_or_default())
    }
}

fn receives(receiver: &ReceiverSpec, event: &impl OutboxEvent) -> bool {
    receiver
        .routes
        .iter()
        .all(|route| route.includes(event.topic()))
}

/// Stops the sends of a round to a destination that has reported an outage.
#[derive(Debug, Default)]
struct OutageControl(Mutex<Outages>);

#[derive(Debug, Default)]
struct Outages {
    /// The destination of each event, by sequence.
    destinations: HashMap<i64, Destination>,
    unavailable: HashSet<Destination>,
}

impl SendControl for OutageControl {
    fn may_start(&self, sequence: i64) -> bool {
        let outages = self.0.lock();
        let destination = outages.destinations.get(&sequence);
        destination.is_none_or(|destination| !outages.unavailable.contains(destination))
    }

    fn send_failed(&self, sequence: i64, _topic: &str, error: &DeliveryError) {
        let mut outages = self.0.lock();
        if let Some(&destination) = outages
            .destinations
            .get(&sequence)
            .filter(|_| error.stops_sends())
        {
            outages.unavailable.insert(destination);
        }
    }
}
