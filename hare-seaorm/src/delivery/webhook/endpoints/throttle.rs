//! The pauses that endpoints request with `Retry-After`, and the spacing of deferred events.
//!
//! A pause ends only when its time is over. No response can end or shorten it, and no probe follows
//! it.
//!
//! If all deferred events of an endpoint became due at the same time, a large backlog would fill
//! every claim and crowd out the other endpoints. Each endpoint therefore has a *cursor*, which
//! every deferral advances by [`SPACING`]. Deferred events return in a burst of 100, and then at
//! 100 per second. The cursor outlives the pause, because earlier deferrals may still be waiting
//! when the next pause starts.
//!
//! Memory use is bounded by an LRU cache. An evicted endpoint loses its pause and its cursor.

use std::time::Duration;

use hashlink::LruCache;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{EndpointId, MAX_ENDPOINTS};
use crate::delivery::MAX_RETRY_AFTER;

/// The interval between the due times of an endpoint's deferred events.
const SPACING: Duration = Duration::from_millis(10);

/// How far the cursor may lag behind the time at which requests resume. The events that fit into
/// this window all become due at that time.
const BURST_WINDOW: Duration = Duration::from_secs(1);

/// The schedules of the endpoints that have recently requested a pause or had an event deferred.
pub(super) struct Throttle(Mutex<LruCache<EndpointId, Schedule>>);

/// The state of one endpoint.
#[derive(Debug, Clone, Copy, Default)]
struct Schedule {
    /// The end of the most recent pause, which may be over.
    paused_until: Option<Instant>,
    /// The time that was reserved for the most recently deferred event.
    cursor: Option<Instant>,
}

impl Default for Throttle {
    fn default() -> Self {
        Self(Mutex::new(LruCache::new(MAX_ENDPOINTS)))
    }
}

impl Throttle {
    /// Pauses `endpoint` for `delay`, up to [`MAX_RETRY_AFTER`]. A longer pause stays in effect.
    pub(super) fn pause(&self, endpoint: EndpointId, now: Instant, delay: Duration) {
        let mut schedules = self.0.lock();
        let mut schedule = schedules.get(&endpoint).copied().unwrap_or_default();
        let until = now + delay.min(MAX_RETRY_AFTER);
        schedule.paused_until = schedule.paused_until.max(Some(until));
        schedules.insert(endpoint, schedule);
    }

    pub(super) fn is_paused(&self, endpoint: EndpointId, now: Instant) -> bool {
        self.0
            .lock()
            .get(&endpoint)
            .and_then(|schedule| schedule.paused_until)
            .is_some_and(|until| now < until)
    }

    /// Reserves a due time for one event of `endpoint`, and returns the delay until then.
    ///
    /// The delay covers the endpoint's pause and `min_delay`, and is at most [`MAX_RETRY_AFTER`].
    pub(super) fn defer(
        &self,
        endpoint: EndpointId,
        now: Instant,
        min_delay: Duration,
    ) -> Duration {
        let mut schedules = self.0.lock();
        let mut schedule = schedules.get(&endpoint).copied().unwrap_or_default();
        let resume_at = schedule.paused_until.unwrap_or(now).max(now + min_delay);
        let burst_start = resume_at.checked_sub(BURST_WINDOW).unwrap_or(resume_at);
        let previous = schedule.cursor.unwrap_or(burst_start).max(burst_start);
        // Cap the cursor itself. Otherwise a backlog of more than an hour would advance it faster
        // than time passes, and it would keep delaying events long after the backlog is gone.
        let cursor = (previous + SPACING).min(now + MAX_RETRY_AFTER);
        schedule.cursor = Some(cursor);
        schedules.insert(endpoint, schedule);
        (resume_at.max(cursor) - now).min(MAX_RETRY_AFTER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const MINUTE: Duration = Duration::from_secs(60);

    #[test]
    fn a_pause_can_be_extended_but_not_shortened() {
        let throttle = Throttle::default();
        let now = Instant::now();
        for delay in [SECOND, MINUTE, SECOND] {
            throttle.pause(1, now, delay);
        }
        assert!(throttle.is_paused(1, now + MINUTE - SPACING));
        assert!(!throttle.is_paused(1, now + MINUTE));
        assert!(
            !throttle.is_paused(2, now),
            "other endpoints are unaffected"
        );
    }

    #[test]
    fn deferred_events_return_in_a_burst_of_100_and_then_at_100_per_second() {
        let throttle = Throttle::default();
        let now = Instant::now();
        throttle.pause(1, now, MINUTE);
        let delays: Vec<Duration> = (0..300)
            .map(|_| throttle.defer(1, now, Duration::ZERO))
            .collect();
        assert_eq!(delays[..100], [MINUTE; 100]);
        assert_eq!(delays[100], MINUTE + SPACING);
        assert_eq!(delays[299], MINUTE + SECOND * 2);
        assert_eq!(throttle.defer(2, now, SECOND), SECOND);

        let later = now + MINUTE * 2;
        assert_eq!(throttle.defer(1, later, SECOND), SECOND);
    }

    #[test]
    fn a_deferral_does_not_pause_the_endpoint() {
        let throttle = Throttle::default();
        let now = Instant::now();
        throttle.defer(1, now, SECOND);
        assert!(!throttle.is_paused(1, now));
    }

    #[test]
    fn the_pause_and_the_cursor_are_capped() {
        let throttle = Throttle::default();
        let now = Instant::now();
        throttle.pause(1, now, Duration::MAX);
        for _ in 0..1000 {
            assert_eq!(throttle.defer(1, now, Duration::ZERO), MAX_RETRY_AFTER);
        }
        let later = now + MAX_RETRY_AFTER;
        assert!(!throttle.is_paused(1, later));
        assert_eq!(throttle.defer(1, later, SECOND), SECOND);
    }

    #[test]
    fn memory_is_bounded() {
        let throttle = Throttle::default();
        let now = Instant::now();
        for endpoint in 0..MAX_ENDPOINTS as u64 {
            throttle.pause(endpoint * 2, now, SECOND);
            throttle.defer(endpoint * 2 + 1, now, SECOND);
        }
        assert_eq!(throttle.0.lock().len(), MAX_ENDPOINTS);
    }
}
