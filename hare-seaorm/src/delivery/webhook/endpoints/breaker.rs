//! A circuit breaker per endpoint, so that waiting for a dead endpoint does not delay the others.
//!
//! A *failure* in this module is a request that did not reach a working receiver: there was no
//! connection, no response in time, or a gateway error. Any other response closes the circuit,
//! whatever its status, because a receiver that responds costs little time. That includes a 503
//! response with `Retry-After`, for which `throttle` pauses the endpoint instead.
//!
//! After a number of consecutive failures, the circuit opens for a *pause*. When the pause is over,
//! one request probes the endpoint. If the probe fails, the next pause is twice as long. A request
//! that was sent before the pause is not a probe, so its outcome does not change the pause.
//!
//! An operator's retry *lifts* the pause. Requests then pass until one fails, which starts the next
//! pause. With a single probe, the other retried events would be deferred again.
//!
//! # Dead letters
//!
//! While a circuit is open, its events are not sent. During the first [`FREE_PAUSES`] pauses, and
//! while a probe is in flight, they are throttled, so a short outage costs them no attempt.
//!
//! In later pauses they fail, so that the backlog of a dead endpoint follows the retry schedule.
//! This alone must not turn them into dead letters, because the endpoint may have recovered and
//! they were never sent. Their errors are therefore marked as
//! [`untried`](crate::delivery::DeliveryError::untried), and request a retry at the end of the
//! pause. The relay counts these attempts, but allows ten more than usual.
//!
//! Each such retry waits at least until the pause ends. A new pause starts only after a real
//! request was unsuccessful. So an event normally becomes a dead letter only if its last attempt
//! was a real request. The exception is an endpoint whose probes keep failing for longer than the
//! event would have been retried without a breaker.
//!
//! # Memory
//!
//! Memory use is bounded. Only endpoints with failures are tracked, in an LRU cache.

use std::time::Duration;

use hashlink::LruCache;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{EndpointId, MAX_ENDPOINTS};
use crate::backoff::Backoff;

/// The length at which pauses stop doubling. A longer initial pause stays constant.
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// The number of consecutive pauses that cost an unsent event no attempt. By default, they last
/// about five minutes.
const FREE_PAUSES: u32 = 8;

/// The circuits of the endpoints that have recently failed. An evicted endpoint starts again with a
/// closed circuit.
pub(super) struct CircuitBreaker(Mutex<LruCache<EndpointId, Circuit>>);

/// The state of one endpoint.
#[derive(Debug, Default)]
struct Circuit {
    consecutive_failures: u32,
    /// The error of the last failure.
    cause: String,
    /// The most recent pause, which may be over. `None` while the circuit is closed.
    pause: Option<Pause>,
}

/// A period in which no requests are sent to an endpoint.
#[derive(Debug, Clone, Copy)]
struct Pause {
    /// The position among consecutive pauses, counted from 1.
    number: u32,
    started_at: Instant,
    /// Requests are rejected until this time. It is extended while a probe is in flight.
    open_until: Instant,
    is_lifted: bool,
    is_probing: bool,
}

/// The state of a circuit that has rejected a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::delivery::webhook) struct OpenCircuit {
    /// How long the circuit stays open at most.
    pub(super) wait: Duration,
    /// The error of the last failure.
    pub(super) cause: String,
    pub(super) is_probing: bool,
    /// Whether the [`FREE_PAUSES`] are over.
    pub(super) is_long_outage: bool,
}

impl Circuit {
    fn check(&self, now: Instant) -> Result<(), OpenCircuit> {
        match self.pause {
            Some(pause) if now < pause.open_until && !pause.is_lifted => Err(OpenCircuit {
                wait: pause.open_until - now,
                cause: self.cause.clone(),
                is_probing: pause.is_probing,
                is_long_outage: pause.number > FREE_PAUSES,
            }),
            _ => Ok(()),
        }
    }
}

impl Default for CircuitBreaker {
    fn default() -> Self {
        Self(Mutex::new(LruCache::new(MAX_ENDPOINTS)))
    }
}

impl CircuitBreaker {
    /// Checks the circuit of `endpoint` without starting a probe.
    ///
    /// # Errors
    ///
    /// Fails if the circuit is open.
    pub(super) fn check(&self, endpoint: EndpointId, now: Instant) -> Result<(), OpenCircuit> {
        let mut circuits = self.0.lock();
        circuits
            .get(&endpoint)
            .map_or(Ok(()), |circuit| circuit.check(now))
    }

    /// Checks whether a request may be sent to `endpoint`.
    ///
    /// The first request after a pause becomes the probe. Further requests are rejected until the
    /// probe's outcome is recorded, or until `request_timeout` has passed.
    ///
    /// # Errors
    ///
    /// Fails if the circuit is open.
    pub(super) fn admit(
        &self,
        endpoint: EndpointId,
        now: Instant,
        request_timeout: Duration,
    ) -> Result<(), OpenCircuit> {
        let mut circuits = self.0.lock();
        let Some(circuit) = circuits.get_mut(&endpoint) else {
            return Ok(());
        };
        circuit.check(now)?;
        if let Some(pause) = circuit.pause.as_mut().filter(|pause| !pause.is_lifted) {
            // This request is the probe. Keep the circuit open for other requests while the probe
            // is in flight. If the probe is cancelled and records no outcome, another request takes
            // over after the timeout.
            pause.open_until = now + request_timeout;
            pause.is_probing = true;
        }
        Ok(())
    }

    /// Lifts the pause of `endpoint`, if it started before `retried_at`.
    pub(super) fn lift(&self, endpoint: EndpointId, retried_at: Instant) {
        let mut circuits = self.0.lock();
        let circuit = circuits.get_mut(&endpoint);
        if let Some(pause) = circuit.and_then(|circuit| circuit.pause.as_mut()) {
            pause.is_lifted |= pause.started_at < retried_at;
        }
    }

    /// Records the response to a request that was sent at `sent_at`.
    ///
    /// This closes the circuit and resets its failure count, unless the request was sent before the
    /// current pause started.
    pub(super) fn record_response(&self, endpoint: EndpointId, sent_at: Instant) {
        let mut circuits = self.0.lock();
        let pause = circuits.get(&endpoint).and_then(|circuit| circuit.pause);
        if pause.is_none_or(|pause| sent_at >= pause.started_at) {
            circuits.remove(&endpoint);
        }
    }

    /// Records the failure of a request that was sent at `sent_at`.
    ///
    /// After `threshold` consecutive failures, the circuit opens for `initial_pause`. A failed
    /// probe opens it again for twice the previous pause, up to [`MAX_PAUSE`]. A pause is never
    /// shorter than `initial_pause`, even if `initial_pause` exceeds `MAX_PAUSE`.
    pub(super) fn record_failure(
        &self,
        endpoint: EndpointId,
        cause: &str,
        sent_at: Instant,
        now: Instant,
        threshold: u32,
        initial_pause: Duration,
    ) {
        let mut circuits = self.0.lock();
        let mut circuit = circuits.remove(&endpoint).unwrap_or_default();
        cause.clone_into(&mut circuit.cause);
        circuit.consecutive_failures = circuit.consecutive_failures.saturating_add(1);
        let next_pause = match circuit.pause {
            None if circuit.consecutive_failures >= threshold => Some(1),
            None => None,
            // This request was sent before the pause started, so it is not a probe. Leave the pause
            // unchanged.
            Some(pause) if sent_at < pause.started_at => None,
            // The probe failed, so double the pause.
            Some(pause) => Some(pause.number.saturating_add(1)),
        };
        if let Some(number) = next_pause {
            let length = Backoff::new(initial_pause, MAX_PAUSE.max(initial_pause)).delay(number);
            circuit.pause = Some(Pause {
                number,
                started_at: now,
                open_until: now + length,
                is_lifted: false,
                is_probing: false,
            });
        }
        circuits.insert(endpoint, circuit);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INITIAL_PAUSE: Duration = Duration::from_secs(5);
    const TIMEOUT: Duration = Duration::from_secs(10);

    /// Records an immediate failure, with a threshold of three.
    fn fail(breaker: &CircuitBreaker, endpoint: EndpointId, sent_at: Instant) {
        breaker.record_failure(endpoint, "down", sent_at, sent_at, 3, INITIAL_PAUSE);
    }

    fn wait(result: Result<(), OpenCircuit>) -> Duration {
        result.unwrap_err().wait
    }

    #[test]
    fn consecutive_failures_open_the_circuit_and_a_response_closes_it() {
        let breaker = CircuitBreaker::default();
        let now = Instant::now();
        for _ in 0..2 {
            fail(&breaker, 1, now);
            fail(&breaker, 1, now);
            assert_eq!(breaker.admit(1, now, TIMEOUT), Ok(()));
            breaker.record_response(1, now);
        }
        for _ in 0..3 {
            fail(&breaker, 1, now);
        }
        assert_eq!(wait(breaker.admit(1, now, TIMEOUT)), INITIAL_PAUSE);
        assert_eq!(
            breaker.admit(2, now, TIMEOUT),
            Ok(()),
            "other endpoints are unaffected"
        );
        breaker.record_response(1, now);
        assert_eq!(breaker.admit(1, now, TIMEOUT), Ok(()));
    }

    #[test]
    fn one_request_probes_after_each_pause_and_pauses_double() {
        let breaker = CircuitBreaker::default();
        let mut now = Instant::now();
        for _ in 0..3 {
            fail(&breaker, 1, now);
        }
        // A request that was sent before the pause does not extend it.
        breaker.record_failure(1, "down", now - TIMEOUT, now, 3, INITIAL_PAUSE);
        for length in [5, 10, 20, 40, 60, 60] {
            let length = Duration::from_secs(length);
            assert_eq!(wait(breaker.admit(1, now, TIMEOUT)), length);
            now += length;
            assert_eq!(breaker.admit(1, now, TIMEOUT), Ok(()), "one request probes");
            assert_eq!(
                wait(breaker.admit(1, now, TIMEOUT)),
                TIMEOUT,
                "other requests wait for the probe"
            );
            fail(&breaker, 1, now);
        }
        now += MAX_PAUSE;
        assert_eq!(breaker.admit(1, now, TIMEOUT), Ok(()));
        now += TIMEOUT;
        assert_eq!(
            breaker.admit(1, now, TIMEOUT),
            Ok(()),
            "the previous probe recorded no outcome"
        );
    }

    #[test]
    fn only_the_response_to_a_probe_ends_a_pause() {
        let breaker = CircuitBreaker::default();
        let sent_at = Instant::now();
        let now = sent_at + TIMEOUT;
        for _ in 0..3 {
            fail(&breaker, 1, now);
        }
        breaker.record_response(1, sent_at);
        assert_eq!(wait(breaker.check(1, now)), INITIAL_PAUSE);

        let now = now + INITIAL_PAUSE;
        assert_eq!(breaker.check(1, now), Ok(()), "a check starts no probe");
        assert_eq!(breaker.admit(1, now, TIMEOUT), Ok(()));
        assert_eq!(wait(breaker.check(1, now)), TIMEOUT);
        breaker.record_response(1, now);
        assert_eq!(breaker.check(1, now), Ok(()));
    }

    #[test]
    fn a_retry_lifts_only_the_pause_that_preceded_it() {
        let breaker = CircuitBreaker::default();
        let opened_at = Instant::now();
        for _ in 0..3 {
            fail(&breaker, 1, opened_at);
        }
        let retried_at = opened_at + Duration::from_secs(1);
        let now = retried_at + Duration::from_secs(1);
        breaker.lift(1, retried_at);
        for _ in 0..2 {
            assert_eq!(breaker.check(1, now), Ok(()));
            assert_eq!(breaker.admit(1, now, TIMEOUT), Ok(()));
        }
        fail(&breaker, 1, now);
        breaker.lift(1, retried_at);
        assert_eq!(wait(breaker.admit(1, now, TIMEOUT)), 2 * INITIAL_PAUSE);
    }

    #[test]
    fn memory_is_bounded() {
        let breaker = CircuitBreaker::default();
        let now = Instant::now();
        for endpoint in 0..MAX_ENDPOINTS as u64 * 2 {
            fail(&breaker, endpoint, now);
        }
        assert_eq!(breaker.0.lock().len(), MAX_ENDPOINTS);
    }
}
