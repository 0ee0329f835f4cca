//! The three receivers behind the relays' router, and how each of them misbehaves.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

pub(crate) const HANGING_TOPIC: &str = "shop.export";
pub(crate) const THROTTLING_TOPIC: &str = "shop.sms";
pub(crate) const PAYMENT_TOPIC: &str = "shop.payment";

/// The throttling receiver accepts this many calls per [`QUOTA_PERIOD`].
pub(crate) const QUOTA: u32 = 5;
pub(crate) const QUOTA_PERIOD: Duration = Duration::from_millis(200);

/// A route of the relays' router.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Route {
    Default,
    Hanging,
    Throttling,
    /// Creates dead letters. Only a subscription uses it.
    Declining,
}

impl Route {
    /// Returns the route that must deliver `topic`.
    pub(crate) fn of(topic: &str) -> Self {
        match topic {
            HANGING_TOPIC => Self::Hanging,
            THROTTLING_TOPIC => Self::Throttling,
            _ => Self::Default,
        }
    }
}

/// How a receiver responds to one call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Answer {
    Accepted,
    /// The receiver has the event, but does not respond.
    AcceptedInSilence,
    Refused,
    /// A permanent error.
    Declined,
    /// The call exceeds the quota. The relay should defer this event only.
    Throttled,
    /// The call exceeds the quota. The relay should pause the whole receiver.
    Unavailable,
    /// The receiver drops the event and does not respond.
    None,
}

/// Chooses the answers of all receivers until they recover.
#[derive(Debug, Default)]
pub(crate) struct Misbehaviour {
    hanging_calls: u32,
    /// When the throttling receiver's current period ends.
    period_until: Option<Instant>,
    calls_in_period: u32,
    calls_over_quota: u32,
}

impl Misbehaviour {
    pub(crate) fn answer(&mut self, route: Route) -> Answer {
        match route {
            Route::Default => match rand::random_range(0..1000) {
                0..10 => Answer::Refused,
                10..12 => Answer::None,
                12..14 => Answer::AcceptedInSilence,
                _ => Answer::Accepted,
            },
            Route::Hanging => self.hang(),
            Route::Throttling => self.throttle(),
            Route::Declining => match rand::random_range(0..10) {
                0..3 => Answer::Declined,
                3..9 => Answer::None,
                _ => Answer::Accepted,
            },
        }
    }

    /// Leaves every third call unanswered, starting with the first. Half of those calls still
    /// deliver their event.
    fn hang(&mut self) -> Answer {
        self.hanging_calls += 1;
        match self.hanging_calls % 6 {
            1 => Answer::None,
            4 => Answer::AcceptedInSilence,
            _ => Answer::Accepted,
        }
    }

    /// Rejects the calls that exceed the quota. Only every fifth rejection reports an outage,
    /// because an outage stops that relay's sends to the receiver for at least a second.
    fn throttle(&mut self) -> Answer {
        let now = Instant::now();
        if self.period_until.is_none_or(|until| until <= now) {
            self.period_until = Some(now + QUOTA_PERIOD);
            self.calls_in_period = 0;
        }
        self.calls_in_period += 1;
        if self.calls_in_period <= QUOTA {
            return Answer::Accepted;
        }
        self.calls_over_quota += 1;
        if self.calls_over_quota.is_multiple_of(5) {
            Answer::Unavailable
        } else {
            Answer::Throttled
        }
    }
}
