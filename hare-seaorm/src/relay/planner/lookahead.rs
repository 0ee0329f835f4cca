//! Limits a pipeline of individual calls to the events that it can start soon, so that other relays
//! can take the rest.

use std::time::Duration;

use tokio::time::Instant;

use super::capacity::Limits;

/// A pipeline claims the events that it expects to start within this time.
const LOOKAHEAD: Duration = Duration::from_millis(100);

/// The claimed work whose calls have not returned yet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::relay) struct HeldWork {
    pub(in crate::relay) events: usize,
    pub(in crate::relay) lanes: usize,
}

/// The durations of a pipeline's recent calls.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::relay) struct CallTimes {
    /// An exponential moving average.
    mean: Duration,
    last_ended_at: Option<Instant>,
}

impl CallTimes {
    pub(in crate::relay) fn record(&mut self, duration: Duration, now: Instant) {
        // One very slow call must not shrink the claims for long.
        let duration = duration.min(4 * LOOKAHEAD);
        self.mean = match self.last_ended_at.replace(now) {
            Some(_) => (7 * self.mean + duration) / 8,
            None => duration,
        };
    }

    /// Returns `limits` with the size and lane length for the next claim, or `None` if the pipeline
    /// holds enough work.
    ///
    /// Both numbers are part of the SQL text, so they are rounded to keep the statements few.
    pub(in crate::relay) fn narrow(
        &self,
        limits: Limits,
        held: HeldWork,
        now: Instant,
    ) -> Option<Limits> {
        let slots = limits.concurrency;
        let calls_per_slot = 1 + LOOKAHEAD.as_micros() / self.mean.as_micros().max(1);
        let depth = 1_usize << calls_per_slot.ilog2();
        let mut room = slots.saturating_sub(held.lanes);
        // Without a recent result, the calls may have become slow. Then only free slots count.
        if self.last_ended_at.is_some_and(|at| now < at + LOOKAHEAD) {
            let ahead = (slots * depth).saturating_sub(held.events);
            // Wait until a claim is worth its statement.
            if room > 0 || ahead >= limits.batch_size.min(slots * depth / 2) {
                room = room.max(ahead);
            }
        } else if held.lanes == 0 && self.last_ended_at.is_some() {
            // A claim of one event cannot show that the queue is empty, and needs a second claim.
            room = room.max(depth.min(2));
        }
        let batch_size = match room {
            0 => return None,
            _ if room >= limits.batch_size => limits.batch_size,
            _ if room >= slots => slots << (room / slots).ilog2(),
            _ => 1 << room.ilog2(),
        };
        Some(Limits {
            batch_size,
            lane_length: limits.lane_length.min(depth),
            lanes_may_grow: false,
            is_trial: self.last_ended_at.is_none() && held.lanes == 0,
            ..limits
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::capacity::tests::LIMITS;
    use super::*;

    /// Returns the size and lane length of a claim, `age` after a call of `millis` has returned.
    fn claim(millis: u64, age: Duration, events: usize, lanes: usize) -> Option<(usize, usize)> {
        let now = Instant::now();
        let mut times = CallTimes::default();
        times.record(Duration::from_millis(millis), now);
        let limits = times.narrow(LIMITS, HeldWork { events, lanes }, now + age)?;
        Some((limits.batch_size, limits.lane_length))
    }

    #[test]
    fn instant_calls_get_full_batches() {
        assert_eq!(claim(0, Duration::ZERO, 300, 300), Some((100, 25)));
    }

    #[test]
    fn slow_calls_get_one_event_for_each_free_slot() {
        assert_eq!(claim(2_000, Duration::ZERO, 0, 0), Some((10, 1)));
        assert_eq!(claim(2_000, Duration::ZERO, 9, 9), Some((1, 1)));
        assert_eq!(claim(2_000, Duration::ZERO, 10, 10), None);
    }

    #[test]
    fn short_calls_are_refilled_when_half_of_the_work_is_done() {
        assert_eq!(claim(10, Duration::ZERO, 41, 41), None);
        assert_eq!(claim(10, Duration::ZERO, 40, 40), Some((40, 8)));
    }

    #[test]
    fn without_a_recent_result_only_free_slots_count() {
        assert_eq!(claim(0, LOOKAHEAD, 0, 0), Some((10, 25)));
        assert_eq!(claim(0, LOOKAHEAD, 50, 2), Some((8, 25)));
        assert_eq!(claim(0, LOOKAHEAD, 10, 10), None);
    }
}
