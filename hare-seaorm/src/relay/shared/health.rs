//! A relay's health, computed from its in-memory state without a query.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use serde::{Serialize, Serializer};
use tokio::time::Instant;

use super::state::{PipelineState, PollStatus, QueueStates, RelayState, SubscriptionStates};
use crate::store::sql::clock::Clock;

/// How long a successful round trip, a failed poll or a failed start determines the health.
const MAX_EVIDENCE_AGE: Duration = Duration::from_secs(30);

/// A snapshot of a relay's health, from [`RelayHandle::health`](crate::relay::RelayHandle::health).
///
/// With the Cargo feature `axum`, this type is also an HTTP response. The body is JSON, and the
/// status is 200 if the relay [is healthy](Self::is_healthy) and 503 otherwise.
#[doc(alias = "healthz", alias = "liveness", alias = "readiness")]
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct RelayHealth {
    /// The name of the outbox table.
    pub outbox: &'static str,
    /// Whether the relay has been started and has not stopped yet.
    pub is_running: bool,
    /// Whether the relay is running, a database round trip has succeeded in the last 30 s, no
    /// pipeline is in the state [`PollFailed`](ReceiverState::PollFailed), and dispatching to
    /// subscriptions is not failing.
    ///
    /// An unavailable receiver, a disabled subscription or a high lag does not make the relay
    /// unhealthy.
    pub is_healthy: bool,
    /// When a statement of the relay last succeeded, by this host's clock.
    pub last_round_trip_at: Option<DateTimeUtc>,
    /// The health of each receiver.
    ///
    /// A relay with [subscriptions](crate::Subscription) lists those that it serves, and those that
    /// no relay serves.
    pub receivers: Vec<ReceiverHealth>,
}

/// The health of one receiver, as part of a [`RelayHealth`].
///
/// A running relay measures `pending` and `lag` in the background, about every 5 s. It measures
/// less often if the backlog takes more than 100 ms to count. Both are `None` until then.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct ReceiverHealth {
    /// The receiver's name.
    pub name: String,
    /// The state of the receiver's pipeline in this relay.
    pub state: ReceiverState,
    /// The number of events that this relay has claimed and whose outcomes are not recorded yet.
    pub in_flight: usize,
    /// The number of events that are still to be delivered to the receiver, by any relay.
    pub pending: Option<u64>,
    /// The longest time that a pending event has been due, or zero if none is due. It is serialised
    /// as `lag_ms`.
    #[serde(rename = "lag_ms", serialize_with = "as_millis")]
    pub lag: Option<Duration>,
    /// The number of dead letters of a subscription. It is `None`, and is not serialised, for other
    /// receivers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dead_lettered: Option<u64>,
}

/// The state of a receiver's pipeline. If several apply, the last of this list is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ReceiverState {
    /// No events are in flight.
    Idle,
    /// Events are in flight.
    Delivering,
    /// The relay is waiting for the receiver's rate limit.
    RateLimited,
    /// The circuit breaker is open, for the receiver or for one of its destinations.
    Unavailable,
    /// The last claim, or the last attempt to record outcomes, failed less than 30 s ago. An older
    /// failure of a claim still counts while the next claim is running.
    PollFailed,
    /// The subscription is idle or delivering, and has not yet got all its retained or missed
    /// events, or its whole backfill.
    Starting,
    /// No relay has served the subscription for a minute. Its events accumulate.
    Unserved,
    /// The subscription would be [`Starting`](Self::Starting), but this relay failed less than 30 s
    /// ago to copy its retained events or to run its backfill. The relay retries at each poll.
    StartFailed,
    /// The subscription is [disabled](crate::Subscription::disable_after), and gets no events.
    Disabled,
}

impl ReceiverState {
    /// All states.
    pub const ALL: &[Self] = &[
        Self::Idle,
        Self::Delivering,
        Self::RateLimited,
        Self::Unavailable,
        Self::PollFailed,
        Self::Starting,
        Self::Unserved,
        Self::StartFailed,
        Self::Disabled,
    ];

    /// Returns the state's name as it is serialised, such as `rate_limited`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Idle => "idle",
            Self::Delivering => "delivering",
            Self::RateLimited => "rate_limited",
            Self::Unavailable => "unavailable",
            Self::PollFailed => "poll_failed",
            Self::Starting => "starting",
            Self::Unserved => "unserved",
            Self::StartFailed => "start_failed",
            Self::Disabled => "disabled",
        }
    }
}

fn as_millis<S: Serializer>(lag: &Option<Duration>, serializer: S) -> Result<S::Ok, S::Error> {
    lag.map(|lag| u64::try_from(lag.as_millis()).unwrap_or(u64::MAX))
        .serialize(serializer)
}

#[cfg(feature = "axum")]
impl axum::response::IntoResponse for RelayHealth {
    fn into_response(self) -> axum::response::Response {
        use axum::http::{StatusCode, header};

        let Ok(body) = serde_json::to_string(&self) else {
            return StatusCode::INTERNAL_SERVER_ERROR.into_response();
        };
        let status = if self.is_healthy {
            StatusCode::OK
        } else {
            StatusCode::SERVICE_UNAVAILABLE
        };
        let headers = [
            (header::CONTENT_TYPE, "application/json"),
            (header::CACHE_CONTROL, "no-store"),
        ];
        (status, headers, body).into_response()
    }
}

/// Takes snapshots of one relay's health.
#[derive(Debug, Clone)]
pub(in crate::relay) struct HealthSource {
    pub(in crate::relay) outbox: &'static str,
    pub(in crate::relay) state: Arc<RelayState>,
    pub(in crate::relay) clock: Clock,
}

impl HealthSource {
    pub(in crate::relay) fn snapshot(&self) -> RelayHealth {
        let now = self.clock.monotonic();
        let (receivers, cannot_dispatch) = match &self.state.queues {
            QueueStates::Direct(queue) => {
                let pipelines = queue.pipelines.iter();
                let receivers = pipelines.map(|state| receiver_health(state, now));
                (receivers.collect(), false)
            }
            QueueStates::Subscriptions(states) => {
                let dispatching = *states.dispatching.lock();
                let receivers = subscription_health(states, now);
                (receivers, is_failing(dispatching, now))
            }
        };
        let has_failed = |receiver: &ReceiverHealth| receiver.state == ReceiverState::PollFailed;
        let has_failure = cannot_dispatch || receivers.iter().any(has_failed);
        let is_running = self.state.runs.load(Ordering::Relaxed) > 0;
        let round_trip = *self.state.last_round_trip.lock();
        let is_connected = round_trip.is_some_and(|trip| is_recent(trip.ended_at, now));
        RelayHealth {
            outbox: self.outbox,
            is_running,
            is_healthy: is_running && is_connected && !has_failure,
            last_round_trip_at: round_trip.map(|trip| trip.wall_time),
            receivers,
        }
    }
}

fn receiver_health(pipeline: &PipelineState, now: Instant) -> ReceiverHealth {
    let status = *pipeline.status.lock();
    let has_failed_batch = status.batch_failed_at.is_some_and(|at| is_recent(at, now));
    let state = if is_failing(status.claiming, now) || has_failed_batch {
        ReceiverState::PollFailed
    } else if pipeline.breaker.lock().has_outage() {
        ReceiverState::Unavailable
    } else if status.rate_limited_until.is_some_and(|until| now < until) {
        ReceiverState::RateLimited
    } else if status.in_flight > 0 {
        ReceiverState::Delivering
    } else {
        ReceiverState::Idle
    };
    ReceiverHealth {
        name: pipeline.receiver.name.clone(),
        state,
        in_flight: status.in_flight,
        pending: status.backlog.map(|backlog| backlog.pending),
        lag: status
            .backlog
            .map(|backlog| backlog.oldest_pending_age.unwrap_or_default()),
        dead_lettered: None,
    }
}

fn subscription_health(subscriptions: &SubscriptionStates, now: Instant) -> Vec<ReceiverHealth> {
    let set = Arc::clone(&subscriptions.set.lock());
    let mut receivers = Vec::new();
    for (&id, entry) in subscriptions.entries.lock().iter() {
        let is_listed = entry.is_local || entry.is_unserved();
        let Some(stored) = set.get(id).filter(|_| is_listed) else {
            continue;
        };
        let (state, in_flight) = entry
            .queue
            .as_ref()
            .map_or((ReceiverState::Idle, 0), |queue| {
                let pipeline = receiver_health(&queue.pipelines[0], now);
                (pipeline.state, pipeline.in_flight)
            });
        let state = match state {
            _ if stored.disabled.is_some() => ReceiverState::Disabled,
            _ if !entry.is_served_here() => ReceiverState::Unserved,
            ReceiverState::Idle | ReceiverState::Delivering if !stored.has_initial_events() => {
                if entry.start_failed_at.is_some_and(|at| is_recent(at, now)) {
                    ReceiverState::StartFailed
                } else {
                    ReceiverState::Starting
                }
            }
            state => state,
        };
        receivers.push(ReceiverHealth {
            name: stored.name.to_string(),
            state,
            in_flight,
            pending: entry.backlog.map(|backlog| backlog.pending),
            lag: entry.backlog.map(|backlog| backlog.lag.unwrap_or_default()),
            dead_lettered: entry.backlog.map(|backlog| backlog.dead_lettered),
        });
    }
    receivers
}

fn is_failing(status: PollStatus, now: Instant) -> bool {
    // A retry that times out can take longer than `MAX_EVIDENCE_AGE`.
    let counts = |failed_at| status.is_running || is_recent(failed_at, now);
    status.failed_at.is_some_and(counts)
}

fn is_recent(time: Instant, now: Instant) -> bool {
    now.saturating_duration_since(time) <= MAX_EVIDENCE_AGE
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::delivery::Receivers;
    use crate::relay::shared::state::QueueState;

    #[test]
    fn a_failed_claim_counts_for_as_long_as_its_retry_runs() {
        let state = QueueState::new(Receivers::default());
        let pipeline = &state.pipelines[0];
        let failed_at = Instant::now();
        let later = failed_at + 2 * MAX_EVIDENCE_AGE;
        pipeline.status.lock().claiming.end(false, failed_at);
        assert_eq!(receiver_health(pipeline, later).state, ReceiverState::Idle);
        pipeline.status.lock().claiming.begin();
        assert_eq!(
            receiver_health(pipeline, later).state,
            ReceiverState::PollFailed
        );
    }
}
