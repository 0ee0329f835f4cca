//! Lets the events of a busy relay share their statements.
//!
//! A claim and a settle cost about the same for ten events as for one. A relay that delivers many
//! events per second therefore leaves an interval between the rounds in which it acts on signals.
//! Otherwise it acts on each at once. A backlog is never paced, because it needs no signals.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The period over which events are counted. An event counts once for each subscription.
const PERIOD: Duration = Duration::from_millis(100);

/// Returns the minimum time between two rounds, after a period with this many events.
fn interval_after(events: usize) -> Duration {
    Duration::from_millis(match events {
        0..15 => 0,
        15..50 => 18,
        50..200 => 20,
        _ => 40,
    })
}

/// Measures the rate at which a relay's pipelines claim events.
#[derive(Debug, Default)]
pub(in crate::relay) struct Pace(Mutex<Option<Period>>);

#[derive(Debug, Clone, Copy)]
struct Period {
    ends_at: Instant,
    events: usize,
    /// The minimum time between two rounds, according to the period before this one.
    interval: Duration,
}

impl Pace {
    pub(in crate::relay) fn record_claim(&self, events: usize, now: Instant) {
        let mut period = self.0.lock();
        match &mut *period {
            Some(current) if now < current.ends_at => current.events += events,
            last => {
                let previous = last.filter(|last| now < last.ends_at + PERIOD);
                *last = Some(Period {
                    ends_at: now + PERIOD,
                    events,
                    interval: interval_after(previous.map_or(0, |previous| previous.events)),
                });
            }
        }
    }

    /// Returns the earliest time for the round after the one that started at `last_round_at`.
    pub(in crate::relay) fn next_round_at(&self, last_round_at: Instant) -> Instant {
        let period = *self.0.lock();
        let current = period.filter(|period| last_round_at < period.ends_at + period.interval);
        last_round_at + current.map_or(Duration::ZERO, |period| period.interval)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Claims one event per `interval` for a second. Returns the time of the last claim.
    fn trickle(pace: &Pace, start: Instant, interval: Duration) -> Instant {
        let mut now = start;
        while now < start + Duration::from_secs(1) {
            now += interval;
            pace.record_claim(1, now);
        }
        now
    }

    #[test]
    fn only_a_high_rate_is_paced() {
        let pace = Pace::default();
        let mut now = Instant::now();
        for (per_second, interval_ms) in [(100, 0), (200, 18), (1_000, 20), (3_000, 40), (100, 0)] {
            now = trickle(&pace, now, Duration::from_secs(1) / per_second);
            let interval = pace.next_round_at(now) - now;
            assert_eq!(interval.as_millis(), interval_ms, "{per_second} per second");
        }
    }

    #[test]
    fn an_event_after_a_quiet_time_is_not_paced() {
        let pace = Pace::default();
        let later = trickle(&pace, Instant::now(), Duration::from_millis(1)) + 2 * PERIOD;
        assert_eq!(pace.next_round_at(later), later);
        pace.record_claim(1, later);
        assert_eq!(pace.next_round_at(later), later);
    }
}
