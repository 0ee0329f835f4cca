//! The rate limit of a receiver.

use std::time::Duration;

/// A token bucket that holds up to `burst` tokens and gains `events` tokens per `period`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RateLimit {
    pub(crate) events: u32,
    pub(crate) period: Duration,
    pub(crate) burst: u32,
}

impl RateLimit {
    /// Returns the time in which the bucket gains one token.
    pub(crate) fn interval(self) -> Duration {
        self.period / self.events.max(1)
    }
}
