//! The circuit breaker of a pipeline. No I/O.
//!
//! A receiver has one destination, or several that can fail independently, such as Kafka topics.
//! An outage opens the circuit of its destination for a backoff delay. After the delay, a single
//! event probes the destination. An operator's [retry](super::retries) ends the delay early.
//!
//! Claims leave out the known topics of open circuits. The list of these topics is bounded, because
//! each is a parameter of every claim. Events of further topics are deferred instead.
//!
//! Invariant: while a circuit is open, only its probe is sent, and only the probe closes it. A
//! response to an earlier send therefore cannot cut a `Retry-After` delay short. Tested in
//! `tests/relay/unavailable.rs` and `tests/relay/pipelines.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use itertools::Itertools;
use sea_orm::prelude::DateTimeUtc;
use tokio::time::Instant;

use crate::backoff::Backoff;
use crate::delivery::MAX_RETRY_AFTER;

const MIN_BACKOFF: Duration = Duration::from_secs(1);
const BACKOFF: Backoff = Backoff::new(MIN_BACKOFF, Duration::from_secs(60));

/// The maximum number of topics that a claim leaves out.
const MAX_EXCLUDED_TOPICS: usize = 512;

/// The result of `OutboxDelivery::receiver_of`. `None` is the whole receiver.
pub(in crate::relay) type Destination = Option<u64>;

/// A send that found its destination unavailable.
#[derive(Debug, Clone, Copy)]
pub(in crate::relay) struct Outage<'a> {
    pub(in crate::relay) topic: &'a str,
    /// The delay that the destination requested.
    pub(in crate::relay) retry_after: Option<Duration>,
    /// The event's sequence, if the event itself may have caused the outage.
    pub(in crate::relay) possible_cause: Option<i64>,
    pub(in crate::relay) is_probe: bool,
    /// When the event was claimed, by the database's clock.
    pub(in crate::relay) claimed_at: DateTimeUtc,
}

/// The claim of a single event that tests whether a destination has recovered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::relay) struct Probe {
    pub(in crate::relay) destination: Destination,
    /// The known topics of the destination. Empty if it is the whole receiver.
    pub(in crate::relay) topics: Vec<String>,
    /// An event to use only if there is no other.
    pub(in crate::relay) avoid: Option<i64>,
}

/// A circuit that has closed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::relay) struct Recovery {
    /// One of the destination's topics.
    pub(in crate::relay) topic: String,
    pub(in crate::relay) downtime: Duration,
}

/// Whether a delivery masks outages: it recovers from those that its sends report, as a wrapper
/// with a fallback does. Such reports must stop no sends, so only a round's results count.
#[derive(Debug, Default)]
pub(in crate::relay) struct OutageMasking(AtomicBool);

impl OutageMasking {
    /// Returns whether the delivery masked the last outage that a send reported.
    pub(in crate::relay) fn is_active(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Records a round in which a send reported an outage, and returns whether that was masked.
    /// `has_outage` is whether any of the round's results is an outage.
    ///
    /// Do not record a round in which the call of such a send was aborted. Its results show neither
    /// the outage nor a recovery.
    pub(in crate::relay) fn record_round(&self, has_outage: bool) -> bool {
        self.0.store(!has_outage, Ordering::Relaxed);
        !has_outage
    }
}

/// The open circuits of a receiver. They are kept in memory, so a new relay sends at once.
#[derive(Debug, Default)]
pub(in crate::relay) struct CircuitBreaker {
    circuits: BTreeMap<Destination, OpenCircuit>,
    excluded_topics: BTreeMap<String, Destination>,
}

#[derive(Debug)]
struct OpenCircuit {
    opened_at: Instant,
    /// The outage that opened the circuit, plus the probes that have failed since.
    failures: u32,
    open_until: Instant,
    is_probing: bool,
    /// Whether the last probe found no event to send, so that the state is unknown.
    is_dormant: bool,
    /// The topic of the event that last found the destination unavailable.
    topic: String,
    /// When that event was claimed, by the database's clock.
    claimed_at: DateTimeUtc,
    possible_cause: Option<i64>,
}

impl CircuitBreaker {
    /// Returns whether a destination is known to be unavailable.
    pub(in crate::relay) fn has_outage(&self) -> bool {
        self.circuits.values().any(|circuit| !circuit.is_dormant)
    }

    /// Returns whether only a probe may be sent to `destination`.
    pub(in crate::relay) fn is_open(&self, destination: Destination) -> bool {
        self.circuits.contains_key(&destination) || self.blocks_receiver()
    }

    /// Returns whether the whole receiver is unavailable, so that only a probe may be claimed.
    pub(in crate::relay) fn blocks_receiver(&self) -> bool {
        self.circuits.contains_key(&None)
    }

    /// Returns the end of the backoff, if the whole receiver is unavailable.
    pub(in crate::relay) fn receiver_open_until(&self) -> Option<Instant> {
        self.circuits.get(&None).map(|circuit| circuit.open_until)
    }

    /// Returns the topics that a claim must leave out.
    pub(in crate::relay) fn excluded_topics(&self) -> Vec<String> {
        self.excluded_topics.keys().cloned().collect()
    }

    /// Returns up to `limit` probes whose backoff has ended, the most overdue first.
    pub(in crate::relay) fn due_probes(&self, now: Instant, limit: usize) -> Vec<Probe> {
        self.circuits
            .iter()
            .filter(|(_, circuit)| !circuit.is_probing && circuit.open_until <= now)
            // Regular claims find the next event of a dormant destination.
            .filter(|(destination, circuit)| destination.is_none() || !circuit.is_dormant)
            .k_smallest_by_key(limit, |(_, circuit)| circuit.open_until)
            .map(|(&destination, circuit)| Probe {
                destination,
                topics: self.probe_topics(destination, circuit),
                avoid: circuit.possible_cause,
            })
            .collect()
    }

    fn probe_topics(&self, destination: Destination, circuit: &OpenCircuit) -> Vec<String> {
        if destination.is_none() {
            return Vec::new();
        }
        let mut topics = BTreeSet::from([&circuit.topic]);
        for (topic, owner) in &self.excluded_topics {
            if *owner == destination {
                topics.insert(topic);
            }
        }
        topics.into_iter().cloned().collect()
    }

    /// Returns the first time after `time` at which a backoff ends.
    pub(in crate::relay) fn next_probe_after(&self, time: Instant) -> Option<Instant> {
        self.circuits
            .values()
            .map(|circuit| circuit.open_until)
            .filter(|open_until| time < *open_until)
            .min()
    }

    /// Returns whether events of further topics are deferred, because claims cannot leave them out.
    pub(in crate::relay) fn defers_events(&self) -> bool {
        self.excluded_topics.len() >= MAX_EXCLUDED_TOPICS
    }

    /// Makes the probe of each circuit due that an operator has retried since its last failed send.
    /// `retried_at` returns the time of the latest retry, given one of the circuit's topics.
    ///
    /// This also overrides a `Retry-After`, because the operator may know that it is obsolete.
    pub(in crate::relay) fn end_retried_backoffs(
        &mut self,
        now: Instant,
        retried_at: impl Fn(&str) -> Option<DateTimeUtc>,
    ) {
        for circuit in self.circuits.values_mut() {
            if retried_at(&circuit.topic).is_some_and(|time| time > circuit.claimed_at) {
                circuit.open_until = circuit.open_until.min(now);
            }
        }
    }

    /// Marks a probe as in flight, unless one already is. Returns whether the caller may probe.
    pub(in crate::relay) fn start_probe(&mut self, destination: Destination) -> bool {
        self.circuits
            .get_mut(&destination)
            .is_some_and(|circuit| !std::mem::replace(&mut circuit.is_probing, true))
    }

    pub(in crate::relay) fn end_probe(&mut self, destination: Destination) {
        if let Some(circuit) = self.circuits.get_mut(&destination) {
            circuit.is_probing = false;
        }
    }

    /// Records that a probe found no event. The circuit stays open, but its topics are forgotten.
    pub(in crate::relay) fn record_empty_probe(&mut self, destination: Destination) {
        if let Some(circuit) = self.circuits.get_mut(&destination) {
            circuit.is_dormant = true;
            self.excluded_topics
                .retain(|_, owner| *owner != destination);
        }
    }

    /// Opens a circuit, or doubles its backoff if a probe has failed, and returns the new delay.
    ///
    /// Returns `None` for a send that started before the circuit opened. Its `Retry-After` can
    /// still extend the current delay.
    pub(in crate::relay) fn record_outage(
        &mut self,
        destination: Destination,
        outage: Outage<'_>,
        now: Instant,
    ) -> Option<Duration> {
        let requested = outage.retry_after.unwrap_or_default().min(MAX_RETRY_AFTER);
        let previous = self.circuits.get_mut(&destination);
        let (opened_at, failures) = match previous {
            Some(circuit) if !outage.is_probe => {
                circuit.open_until = circuit.open_until.max(now + requested);
                return None;
            }
            Some(circuit) => (circuit.opened_at, circuit.failures.saturating_add(1)),
            None => (now, 1),
        };
        let delay = BACKOFF.delay(failures).max(requested);
        let circuit = OpenCircuit {
            opened_at,
            failures,
            open_until: now + delay,
            is_probing: outage.is_probe,
            is_dormant: false,
            topic: outage.topic.to_owned(),
            claimed_at: outage.claimed_at,
            possible_cause: outage.possible_cause,
        };
        self.circuits.insert(destination, circuit);
        Some(delay)
    }

    /// Closes the circuit of `destination`. Returns `None` if it was not open.
    pub(in crate::relay) fn close(
        &mut self,
        destination: Destination,
        now: Instant,
    ) -> Option<Recovery> {
        let circuit = self.circuits.remove(&destination)?;
        self.excluded_topics
            .retain(|_, owner| *owner != destination);
        Some(Recovery {
            topic: circuit.topic,
            downtime: now.saturating_duration_since(circuit.opened_at),
        })
    }

    /// Keeps an unsent event of an open circuit from being claimed again at once.
    ///
    /// Returns `None` if claims leave the event out from now on. If the list of excluded topics is
    /// full, returns the delay by which the caller must defer the event.
    pub(in crate::relay) fn exclude(
        &mut self,
        destination: Destination,
        topic: &str,
        now: Instant,
    ) -> Option<Duration> {
        let circuit = self.circuits.get_mut(&destination)?;
        let was_dormant = std::mem::take(&mut circuit.is_dormant);
        if was_dormant {
            topic.clone_into(&mut circuit.topic);
        }
        if destination.is_none() || self.excluded_topics.contains_key(topic) {
            return None;
        }
        if self.excluded_topics.len() < MAX_EXCLUDED_TOPICS {
            self.excluded_topics.insert(topic.to_owned(), destination);
            return None;
        }
        // The probe of a dormant circuit is already due, and needs this event.
        let remaining = circuit.open_until.saturating_duration_since(now);
        (!was_dormant).then(|| remaining.max(MIN_BACKOFF))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const REFUSED: Outage<'static> = Outage {
        topic: "a",
        retry_after: None,
        possible_cause: None,
        is_probe: false,
        claimed_at: DateTimeUtc::UNIX_EPOCH,
    };
    const PROBE_REFUSED: Outage<'static> = Outage {
        is_probe: true,
        ..REFUSED
    };

    #[test]
    fn each_failed_probe_doubles_the_backoff_up_to_a_minute() {
        let mut breaker = CircuitBreaker::default();
        let opened_at = Instant::now();
        assert_eq!(
            breaker.record_outage(None, REFUSED, opened_at),
            Some(SECOND)
        );
        let mut now = opened_at + SECOND;
        for delay in [2, 4, 8, 16, 32, 60, 60].map(Duration::from_secs) {
            assert_eq!(breaker.record_outage(None, PROBE_REFUSED, now), Some(delay));
            breaker.end_probe(None);
            assert_eq!(breaker.next_probe_after(now), Some(now + delay));
            now += delay;
            assert_eq!(breaker.due_probes(now - SECOND, 10), []);
            assert_eq!(breaker.due_probes(now, 10).len(), 1);
        }
        assert_eq!(breaker.close(None, now).unwrap().downtime, now - opened_at);
        assert_eq!(breaker.record_outage(None, REFUSED, now), Some(SECOND));
    }

    #[test]
    fn an_earlier_send_can_extend_the_delay_but_not_shorten_or_double_it() {
        let mut breaker = CircuitBreaker::default();
        let now = Instant::now();
        breaker.record_outage(None, REFUSED, now);
        for (requested, expected) in [(0, 1), (600, 600), (7, 600), (1_000_000, 3600)] {
            let outage = Outage {
                retry_after: Some(requested * SECOND),
                ..REFUSED
            };
            assert_eq!(breaker.record_outage(None, outage, now), None);
            assert_eq!(breaker.next_probe_after(now), Some(now + expected * SECOND));
        }
    }

    #[test]
    fn a_retry_allows_one_probe_and_the_backoff_then_continues() {
        let mut breaker = CircuitBreaker::default();
        let now = Instant::now();
        let retried_at = REFUSED.claimed_at + SECOND;
        breaker.record_outage(Some(1), REFUSED, now);
        breaker.end_retried_backoffs(now, |_| None);
        assert_eq!(breaker.due_probes(now, 10), []);
        breaker.end_retried_backoffs(now, |_| Some(retried_at));
        assert_eq!(breaker.due_probes(now, 10).len(), 1);

        let probe = Outage {
            claimed_at: retried_at + SECOND,
            ..PROBE_REFUSED
        };
        assert_eq!(breaker.record_outage(Some(1), probe, now), Some(2 * SECOND));
        breaker.end_probe(Some(1));
        breaker.end_retried_backoffs(now, |_| Some(retried_at));
        assert_eq!(breaker.next_probe_after(now), Some(now + 2 * SECOND));
    }

    #[test]
    fn a_destination_has_one_probe_at_a_time() {
        let mut breaker = CircuitBreaker::default();
        let now = Instant::now();
        breaker.record_outage(None, REFUSED, now);
        assert!(breaker.start_probe(None));
        assert!(!breaker.start_probe(None));
        assert_eq!(breaker.due_probes(now + SECOND, 10), []);
        breaker.end_probe(None);
        assert_eq!(breaker.due_probes(now + SECOND, 10).len(), 1);
    }

    #[test]
    fn an_open_circuit_excludes_only_the_topics_of_its_destination() {
        let mut breaker = CircuitBreaker::default();
        let now = Instant::now();
        breaker.record_outage(Some(1), REFUSED, now);
        assert_eq!(breaker.exclude(Some(1), "b", now), None);
        assert_eq!(breaker.exclude(Some(2), "healthy", now), None);
        assert!(breaker.is_open(Some(1)) && !breaker.is_open(Some(2)));
        assert!(!breaker.blocks_receiver());
        assert_eq!(breaker.excluded_topics(), ["b"]);
        assert_eq!(breaker.due_probes(now + SECOND, 10)[0].topics, ["a", "b"]);
        breaker.close(Some(1), now);
        assert!(breaker.excluded_topics().is_empty());
    }

    #[test]
    fn a_destination_without_events_is_probed_again_with_its_next_event() {
        let mut breaker = CircuitBreaker::default();
        let now = Instant::now();
        breaker.record_outage(Some(1), REFUSED, now);
        breaker.exclude(Some(1), "a", now);
        breaker.record_empty_probe(Some(1));
        assert!(breaker.is_open(Some(1)) && !breaker.has_outage());
        assert!(breaker.excluded_topics().is_empty());
        assert_eq!(breaker.due_probes(now + SECOND, 10), []);
        breaker.exclude(Some(1), "b", now + SECOND);
        assert_eq!(breaker.due_probes(now + SECOND, 10)[0].topics, ["b"]);
    }

    #[test]
    fn topics_beyond_the_limit_are_deferred_until_the_next_probe() {
        let mut breaker = CircuitBreaker::default();
        let now = Instant::now();
        let outage = Outage {
            retry_after: Some(30 * SECOND),
            ..REFUSED
        };
        breaker.record_outage(Some(1), outage, now);
        for number in 0..MAX_EXCLUDED_TOPICS {
            assert_eq!(breaker.exclude(Some(1), &number.to_string(), now), None);
        }
        assert_eq!(breaker.exclude(Some(1), "0", now), None);
        assert_eq!(breaker.exclude(Some(1), "more", now), Some(30 * SECOND));
        assert_eq!(
            breaker.exclude(Some(1), "more", now + 60 * SECOND),
            Some(SECOND)
        );
        assert!(!breaker.blocks_receiver());
    }
}
