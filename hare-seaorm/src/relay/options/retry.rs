//! Retry limits, listed delays, and exponential backoff with jitter.

use std::time::Duration;

use super::RelayOptions;
use crate::backoff::Backoff;
use crate::delivery::{DeliveryError, MAX_RETRY_AFTER};

/// The number of extra attempts for an event whose failure is [untried](DeliveryError::untried),
/// which means that the event itself was never sent.
const EXTRA_UNTRIED_ATTEMPTS: i32 = 10;

impl RelayOptions {
    pub(in crate::relay) fn set_retry_delays(&mut self, delays: Vec<Duration>) {
        self.max_delivery_attempts = u32::try_from(delays.len() + 1).unwrap_or(u32::MAX);
        self.retry_delays = delays;
    }

    pub(super) fn longest_listed_delay(&self) -> Duration {
        self.retry_delays.iter().max().copied().unwrap_or_default()
    }

    /// Returns the longest delay that a failed attempt can request.
    fn max_requested_delay(&self) -> Duration {
        self.retry_max.max(self.longest_listed_delay())
    }

    /// Returns the delay before the next attempt, or `None` if the event becomes a dead letter.
    /// `max_attempts` is the event's own limit, which overrides the relay's.
    pub(in crate::relay) fn retry_after(
        &self,
        attempt: i32,
        max_attempts: Option<i32>,
        error: &DeliveryError,
    ) -> Option<Duration> {
        // If a lock has kept the relay from disabling the subscription, the retry does that.
        let disables = error.is_gone() && self.disable_after.is_some();
        if error.is_permanent() && !disables {
            return None;
        }
        let jitter_sample = rand::random::<f64>() * 2.0 - 1.0;
        let max_attempts = max_attempts.unwrap_or(self.max_attempts());
        let requested = error.wait();
        let delay = self.backoff(attempt, requested, jitter_sample);
        if error.is_untried() {
            let requested = requested.unwrap_or_default().min(MAX_RETRY_AFTER);
            return (attempt < max_attempts.saturating_add(EXTRA_UNTRIED_ATTEMPTS))
                .then(|| delay.max(requested));
        }
        (attempt < max_attempts).then_some(delay)
    }

    /// Returns the backoff delay after the failed attempt number `attempt`, counted from 1.
    ///
    /// Without `retry_delays`, it starts at `retry_base` and doubles with each attempt, up to
    /// `retry_max`. `jitter_sample`, from -1 to 1, then selects the direction and amount of jitter.
    /// The result is at least the delay that the receiver `requested`, which is capped too.
    pub(in crate::relay) fn backoff(
        &self,
        attempt: i32,
        requested: Option<Duration>,
        jitter_sample: f64,
    ) -> Duration {
        let failures = u32::try_from(attempt).unwrap_or(0);
        let requested = requested.map_or(Duration::ZERO, |it| it.min(self.max_requested_delay()));
        if let Some(&listed) = self.retry_delays.iter().take(failures as usize).next_back() {
            return listed.max(requested);
        }
        let delay = Backoff::new(self.retry_base, self.retry_max).delay(failures);
        // Apply jitter after the cap, so that events that keep failing together are still retried
        // at different times.
        let scale = (1.0 + self.retry_jitter * jitter_sample.clamp(-1.0, 1.0)).max(0.0);
        // `mul_f64` would panic on overflow.
        let jittered =
            Duration::try_from_secs_f64(delay.as_secs_f64() * scale).unwrap_or(Duration::MAX);
        jittered.max(requested)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(options: &RelayOptions, attempt: i32) -> (f64, f64) {
        let delay = |jitter_sample| options.backoff(attempt, None, jitter_sample).as_secs_f64();
        (delay(-1.0), delay(1.0))
    }

    fn options(base: u64, max: u64, jitter: f64) -> RelayOptions {
        RelayOptions {
            retry_base: Duration::from_secs(base),
            retry_max: Duration::from_secs(max),
            retry_jitter: jitter,
            ..RelayOptions::default()
        }
    }

    #[test]
    fn delay_doubles_up_to_the_cap_and_has_jitter() {
        let options = options(10, 25, 0.1);
        assert_eq!(range(&options, 1), (9.0, 11.0));
        assert_eq!(range(&options, 2), (18.0, 22.0));
        assert_eq!(range(&options, 3), (22.5, 27.5));
    }

    #[test]
    fn thousands_of_attempts_do_not_overflow() {
        for attempt in [31, 32, 33, 34, 64, 65, 2000, i32::MAX] {
            assert_eq!(
                range(&options(1, 300, 0.1), attempt),
                (270.0, 330.0),
                "attempt {attempt}"
            );
        }
        let mut unbounded = options(0, 0, 0.0);
        unbounded.retry_base = Duration::MAX;
        unbounded.retry_max = Duration::MAX;
        assert_eq!(unbounded.backoff(i32::MAX, None, 0.0), Duration::MAX);
    }

    #[test]
    fn delays_are_exact_without_jitter() {
        let delays =
            (1..=13).map(|attempt| options(2, 3600, 0.0).backoff(attempt, None, 0.7).as_secs());
        assert_eq!(
            delays.collect::<Vec<_>>(),
            [2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, 2048, 3600, 3600]
        );
    }

    #[test]
    fn receiver_can_request_a_longer_delay_up_to_the_cap() {
        let delay =
            |requested| options(10, 25, 0.0).backoff(1, Some(Duration::from_secs(requested)), 0.0);
        assert_eq!(
            [3, 20, 90].map(delay),
            [10, 20, 25].map(Duration::from_secs)
        );
    }

    #[test]
    fn last_or_permanent_failure_ends_retries_but_untried_events_get_extra_attempts() {
        let second = Duration::from_secs(1);
        let mut options = options(1, 1, 0.0);
        options.max_delivery_attempts = 5;
        let sent = || DeliveryError::failed("no answer").retry_after(second * 60);
        let delay = |attempt, max, error: DeliveryError| options.retry_after(attempt, max, &error);
        assert_eq!(delay(4, None, sent()), Some(second));
        assert_eq!(delay(5, None, sent()), None);
        assert_eq!(delay(1, None, sent().permanent()), None);
        assert_eq!(delay(5, None, sent().untried()), Some(second * 60));
        assert_eq!(delay(1, Some(1), sent().untried()), Some(second * 60));
        assert_eq!(delay(14, None, sent().untried()), Some(second * 60));
        assert_eq!(delay(15, None, sent().untried()), None);
        let forever = DeliveryError::failed("")
            .untried()
            .retry_after(Duration::MAX);
        assert_eq!(delay(1, None, forever), Some(MAX_RETRY_AFTER));
    }
}
