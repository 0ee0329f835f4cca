//! Slows down a batch handler that fails for every event. No I/O.
//!
//! Once [`MAX_FAILURES`] new events have failed in a row, each in a call of its own, the handler
//! gets one call per [`PAUSE`]. Tested in `tests/subscriptions/handlers/failing_batches.rs`.

use std::time::Duration;

use tokio::time::Instant;

use crate::backoff::Backoff;
use crate::delivery::DeliveryError;
use crate::outbox::OutboxEvent;

/// The number of events that must fail their first attempts in a row, before the handler is blamed.
const MAX_FAILURES: u32 = 10;

/// The wait after each failed call of such a handler.
const PAUSE: Duration = Duration::from_secs(1);

/// The delay of the other events in that call's batch, if claims must reach the events behind them.
const DEFERRAL: Backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(60));

/// The failures of a batch handler since its last successful call.
#[derive(Debug, Default)]
pub(in crate::relay) struct Pacer {
    /// The events that have failed their first attempts.
    failures: u32,
    /// The batches that have been deferred in a row.
    deferrals: u32,
    /// The time before which the handler gets no further batch.
    pub(in crate::relay) paused_until: Option<Instant>,
}

impl Pacer {
    /// Returns whether the next failure is blamed on the handler.
    pub(in crate::relay) fn suspects_handler(&self) -> bool {
        self.failures + 1 >= MAX_FAILURES
    }

    pub(in crate::relay) fn record_success(&mut self) {
        (self.failures, self.deferrals) = (0, 0);
    }

    /// Records the `error` of a call that had only `event`. Returns whether the handler is blamed,
    /// so that the batch must end.
    pub(in crate::relay) fn record_failure(
        &mut self,
        event: &impl OutboxEvent,
        error: &DeliveryError,
    ) -> bool {
        // These errors blame the event, or already slow the calls down.
        if error.is_permanent()
            || error.is_timeout()
            || error.is_unavailable()
            || error.is_throttled()
            || error.is_not_started()
        {
            return false;
        }
        // The retries of a few poison events must not pause a handler that works.
        self.failures = MAX_FAILURES.min(self.failures + u32::from(event.attempts() == 0));
        self.failures == MAX_FAILURES
    }

    pub(in crate::relay) fn pause(&mut self, now: Instant) {
        self.paused_until = Some(now + PAUSE);
    }

    /// Returns the delay for the rest of a batch that the handler's failure has ended. It is `None`
    /// unless the batch `may_hide_events`.
    pub(in crate::relay) fn deferral(&mut self, may_hide_events: bool) -> Option<Duration> {
        self.deferrals = if may_hide_events {
            self.deferrals.saturating_add(1)
        } else {
            0
        };
        may_hide_events.then(|| DEFERRAL.delay(self.deferrals))
    }
}
