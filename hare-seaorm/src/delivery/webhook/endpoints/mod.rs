//! Decides when a request to a per-customer endpoint may start.
//!
//! All endpoints of a delivery share one pipeline. Three mechanisms keep one endpoint from delaying
//! the others:
//!
//! - `throttle` pauses an endpoint that responded with `Retry-After` or status 429, and spaces its
//!   deferrals.
//! - `slots` limits an endpoint's requests in flight.
//! - `breaker` stops requests to an endpoint that keeps failing.
//!
//! Invariant: a request keeps its slot until its outcome is recorded. An event that waited for the
//! slot therefore sees the pause that the outcome started. Tested in
//! `tests/transports/webhook/throttling.rs`.

mod breaker;
mod slots;
mod throttle;

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use reqwest::Url;
use tokio::time::Instant;

use crate::delivery::DeliveryError;
use breaker::{CircuitBreaker, OpenCircuit};
use slots::{Slot, Slots};
use throttle::Throttle;

/// The maximum number of endpoints for which the breaker and the throttle each keep state.
const MAX_ENDPOINTS: usize = 10_000;

/// The minimum deferral of an event that found no free slot.
const FULL_ENDPOINT_DELAY: Duration = Duration::from_secs(1);

/// A hash that identifies an endpoint, which is a whole URL. Customers of one service often differ
/// only in the query or the credentials.
type EndpointId = u64;

/// The state of all endpoints of a delivery.
#[derive(Default)]
pub(super) struct Endpoints {
    /// Hashes a URL into an [`EndpointId`], so that no URLs are stored.
    hasher: RandomState,
    throttle: Throttle,
    slots: Slots,
    breaker: CircuitBreaker,
}

/// The limits of one request.
#[derive(Debug, Clone, Copy)]
pub(super) struct RequestLimits {
    /// The maximum number of requests in flight to the endpoint. `None` for no limit.
    pub(super) concurrency: Option<usize>,
    /// The latest time until which the event waits for a slot.
    pub(super) wait_until: Instant,
    /// The longest time that the request can take.
    pub(super) timeout: Duration,
    /// How far a test has advanced the relay's clock, which pauses follow.
    pub(super) clock_offset: Duration,
}

impl RequestLimits {
    fn now(&self) -> Instant {
        Instant::now() + self.clock_offset
    }
}

/// The permission to send one request. Dropping it frees the request's slot.
pub(super) struct Admission<'a> {
    endpoints: &'a Endpoints,
    endpoint: EndpointId,
    limits: RequestLimits,
    sent_at: Instant,
    _slot: Option<Slot<'a>>,
}

/// The reason why an event is not sent, with the delay until it should be tried again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Rejection {
    /// The endpoint requested a pause with `Retry-After` or status 429.
    Paused(Duration),
    /// The endpoint has no free slot.
    Full(Duration),
    CircuitOpen(OpenCircuit),
}

/// The result of a request, as far as it affects the endpoint's other events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The endpoint responded and requested no pause. It may have rejected the event.
    Responded,
    /// The endpoint requested a pause because of a rate limit. The event is deferred.
    RateLimited(Duration),
    /// The endpoint is unavailable, or has a rate limit of unknown length. The event has failed.
    Unavailable(Duration),
    /// There was no response, or a gateway error.
    Unreachable,
}

impl Endpoints {
    /// Waits until a request to `url` may start.
    ///
    /// # Errors
    ///
    /// Fails if the endpoint is paused, its circuit is open, or no slot becomes free in time.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, but a cancelled caller loses its position in the queue.
    pub(super) async fn admit(
        &self,
        url: &Url,
        limits: RequestLimits,
    ) -> Result<Admission<'_>, Rejection> {
        let endpoint = self.id_of(url);
        self.check_pauses(endpoint, limits.now())?;
        let slot = match limits.concurrency {
            Some(limit) => Some(self.take_slot(endpoint, limit, limits).await?),
            None => None,
        };
        let sent_at = limits.now();
        self.breaker
            .admit(endpoint, sent_at, limits.timeout)
            .map_err(|open| self.reject(endpoint, sent_at, open))?;
        Ok(Admission {
            endpoints: self,
            endpoint,
            limits,
            sent_at,
            _slot: slot,
        })
    }

    /// Lets requests to `url` through its open circuit, if that opened before an operator's retry.
    ///
    /// A pause that the endpoint has requested with `Retry-After` stays, because no probe would
    /// keep its whole backlog from being sent.
    pub(super) fn lift_circuit(&self, url: &Url, retried_at: Instant) {
        self.breaker.lift(self.id_of(url), retried_at);
    }

    fn id_of(&self, url: &Url) -> EndpointId {
        self.hasher.hash_one(url)
    }

    /// Fails if `endpoint` has requested a pause or its circuit is open.
    fn check_pauses(&self, endpoint: EndpointId, now: Instant) -> Result<(), Rejection> {
        if self.throttle.is_paused(endpoint, now) {
            let wait = self.throttle.defer(endpoint, now, Duration::ZERO);
            return Err(Rejection::Paused(wait));
        }
        self.breaker
            .check(endpoint, now)
            .map_err(|open| self.reject(endpoint, now, open))
    }

    /// A probe usually ends long before its timeout, so an event waits for it as for a slot.
    fn reject(&self, endpoint: EndpointId, now: Instant, mut open: OpenCircuit) -> Rejection {
        if open.is_probing {
            open.wait = self.throttle.defer(endpoint, now, FULL_ENDPOINT_DELAY);
        } else if !open.is_long_outage {
            open.wait = self.throttle.defer(endpoint, now, open.wait);
        }
        Rejection::CircuitOpen(open)
    }

    /// Waits for a slot of `endpoint`. Fails if there is none, or if a pause started meanwhile.
    async fn take_slot(
        &self,
        endpoint: EndpointId,
        limit: usize,
        limits: RequestLimits,
    ) -> Result<Slot<'_>, Rejection> {
        let slot = self.slots.acquire(endpoint, limit, limits.wait_until).await;
        let now = limits.now();
        self.check_pauses(endpoint, now)?;
        slot.ok_or_else(|| Rejection::Full(self.throttle.defer(endpoint, now, FULL_ENDPOINT_DELAY)))
    }
}

impl Admission<'_> {
    /// Records the outcome of the request, and then frees its slot. `cause` is its error, if any.
    ///
    /// The circuit opens for `pause` after `threshold` consecutive
    /// [unreachable](Outcome::Unreachable) outcomes. Returns the delay by which to defer the event
    /// if it was [rate limited](Outcome::RateLimited).
    pub(super) fn record(
        self,
        outcome: Outcome,
        cause: &str,
        threshold: u32,
        pause: Duration,
    ) -> Option<Duration> {
        let throttle = &self.endpoints.throttle;
        let breaker = &self.endpoints.breaker;
        let endpoint = self.endpoint;
        let now = self.limits.now();
        if let Outcome::RateLimited(delay) | Outcome::Unavailable(delay) = outcome {
            throttle.pause(endpoint, now, delay);
        }
        if outcome == Outcome::Unreachable {
            breaker.record_failure(endpoint, cause, self.sent_at, now, threshold, pause);
        } else {
            breaker.record_response(endpoint, self.sent_at);
        }
        matches!(outcome, Outcome::RateLimited(_))
            .then(|| throttle.defer(endpoint, now, Duration::ZERO))
    }
}

impl Rejection {
    /// Returns the error for the unsent event. `origin` is the scheme, host and port of its URL.
    pub(super) fn into_error(self, origin: &str) -> DeliveryError {
        let error = match self {
            Self::Paused(wait) => DeliveryError::throttled(
                format!(
                    "the event was not sent: {origin} requested a pause with `Retry-After` \
                     or status 429"
                ),
                wait,
            ),
            Self::Full(wait) => DeliveryError::throttled(
                format!(
                    "the event was not sent: {origin} responds slowly, \
                     and its requests in flight have reached `endpoint_concurrency`"
                ),
                wait,
            ),
            Self::CircuitOpen(open) => {
                let cause = open.cause;
                let message =
                    format!("the event was not sent: the circuit breaker is open: {cause}");
                if open.is_long_outage && !open.is_probing {
                    DeliveryError::failed(message).retry_after(open.wait)
                } else {
                    DeliveryError::throttled(message, open.wait)
                }
            }
        };
        error.untried()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const MINUTE: Duration = Duration::from_secs(60);
    const BREAKER_PAUSE: Duration = Duration::from_secs(5);

    /// Requests admission to the same endpoint on every call.
    async fn admit(endpoints: &Endpoints, concurrency: usize) -> Result<Admission<'_>, Rejection> {
        let url = Url::parse("https://shop.example/hooks").unwrap();
        let limits = RequestLimits {
            concurrency: Some(concurrency),
            wait_until: Instant::now() + MINUTE,
            timeout: MINUTE,
            clock_offset: Duration::ZERO,
        };
        endpoints.admit(&url, limits).await
    }

    /// Records `outcome` with a breaker that opens after one failure.
    fn record(admission: Admission<'_>, outcome: Outcome) -> Option<Duration> {
        admission.record(outcome, "down", 1, BREAKER_PAUSE)
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_response_neither_ends_nor_shortens_a_requested_pause() {
        for late_outcome in [
            Outcome::Responded,
            Outcome::RateLimited(SECOND),
            Outcome::Unavailable(SECOND),
            Outcome::Unreachable,
        ] {
            let endpoints = Endpoints::default();
            let late = admit(&endpoints, 2).await.unwrap();
            let limited = admit(&endpoints, 2).await.unwrap();
            assert_eq!(record(limited, Outcome::RateLimited(MINUTE)), Some(MINUTE));
            record(late, late_outcome);
            assert_eq!(
                admit(&endpoints, 2).await.err(),
                Some(Rejection::Paused(MINUTE)),
                "{late_outcome:?}"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn requests_resume_after_a_requested_pause_without_a_probe() {
        let endpoints = Endpoints::default();
        let first = admit(&endpoints, 2).await.unwrap();
        record(first, Outcome::Unreachable);
        sleep(BREAKER_PAUSE).await;
        let probe = admit(&endpoints, 2).await.unwrap();
        assert_eq!(record(probe, Outcome::Unavailable(MINUTE)), None);
        sleep(MINUTE).await;
        let _in_flight = admit(&endpoints, 2).await.unwrap();
        assert!(admit(&endpoints, 2).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn a_waiting_event_sees_the_pause_that_started_meanwhile() {
        for (outcome, expected) in [
            (Outcome::Responded, None),
            (
                Outcome::RateLimited(MINUTE),
                Some(Rejection::Paused(MINUTE)),
            ),
            (
                Outcome::Unreachable,
                Some(Rejection::CircuitOpen(OpenCircuit {
                    wait: BREAKER_PAUSE,
                    cause: "down".to_owned(),
                    is_probing: false,
                    is_long_outage: false,
                })),
            ),
        ] {
            let endpoints = Endpoints::default();
            let in_flight = admit(&endpoints, 1).await.unwrap();
            let responding = async move {
                sleep(SECOND / 2).await;
                record(in_flight, outcome);
            };
            let (waiting, ()) = tokio::join!(admit(&endpoints, 1), responding);
            assert_eq!(waiting.err(), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn events_of_a_full_endpoint_are_deferred_with_spacing() {
        let endpoints = Endpoints::default();
        let _hanging = admit(&endpoints, 1).await.unwrap();
        for _ in 0..100 {
            let rejection = admit(&endpoints, 1).await.err();
            assert_eq!(rejection, Some(Rejection::Full(SECOND)));
        }
        assert_eq!(
            admit(&endpoints, 1).await.err(),
            Some(Rejection::Full(Duration::from_millis(1010)))
        );
    }

    #[tokio::test(start_paused = true)]
    async fn the_spacing_survives_a_successful_response() {
        let endpoints = Endpoints::default();
        let limited = admit(&endpoints, 1).await.unwrap();
        record(limited, Outcome::RateLimited(SECOND));
        for _ in 1..1000 {
            assert!(admit(&endpoints, 1).await.is_err());
        }
        sleep(SECOND).await;
        let accepted = admit(&endpoints, 1).await.unwrap();
        record(accepted, Outcome::Responded);
        let limited = admit(&endpoints, 1).await.unwrap();
        assert_eq!(
            record(limited, Outcome::RateLimited(SECOND)),
            Some(Duration::from_millis(9010))
        );
    }
}
