//! Waits for a receiver's rate limit. `store::queue::rate_limit` has the token bucket.

use std::time::Duration;

use crate::error::Error;
use crate::event::rate_limit::RateLimit;
use crate::store::Store;
use crate::store::queue::rate_limit::Grant;

const SECOND: Duration = Duration::from_secs(1);

/// How long a sender lets tokens accumulate, so that a high rate does not cost a statement for each
/// event.
const ACCUMULATION_TIME: Duration = Duration::from_millis(20);

/// Returns the most events that a limited receiver claims at once: its burst, or the events of one
/// second. It would otherwise hold leases on events that it cannot send for a long time.
///
/// Skipped events need no token. If the last batch had `skipped` of them, the next can be twice as
/// large. That size is a power of two, because it is part of the SQL text.
pub(in crate::relay) fn max_batch_size(limit: RateLimit, skipped: usize) -> usize {
    let burst = usize::try_from(limit.burst).unwrap_or(usize::MAX);
    let sendable = events_per_second(limit).max(burst);
    sendable.max((2 * skipped).next_power_of_two())
}

fn events_per_second(limit: RateLimit) -> usize {
    let events = SECOND.as_nanos() / limit.interval().as_nanos().max(1);
    usize::try_from(events).unwrap_or(usize::MAX)
}

/// Takes up to `wanted` tokens, or returns how long to wait before trying again.
///
/// A batch handler waits for the tokens of one second, unless it wants fewer. Otherwise a backlog
/// would reach it in calls of one or two events.
pub(in crate::relay) async fn take_tokens(
    store: &Store,
    receiver: &str,
    limit: RateLimit,
    wanted: usize,
    is_batch_handler: bool,
) -> Result<Grant, Error> {
    let needed = if is_batch_handler {
        events_per_second(limit).max(1)
    } else {
        1
    };
    let grant = store.take_tokens(receiver, limit, needed, wanted).await?;
    Ok(match grant {
        // The bucket rounds its interval up, and a longer wait would end a `flush`.
        Grant::Wait(delay) if needed > 1 => Grant::Wait(delay.min(SECOND)),
        Grant::Wait(delay) => Grant::Wait(delay.max(accumulation_time(limit))),
        granted @ Grant::Granted(_) => granted,
    })
}

/// Returns [`ACCUMULATION_TIME`], or less if a small bucket would overflow in that time.
fn accumulation_time(limit: RateLimit) -> Duration {
    ACCUMULATION_TIME.min(limit.interval().saturating_mul(limit.burst / 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn per_second(events: u32, burst: u32) -> RateLimit {
        RateLimit {
            events,
            period: Duration::from_secs(1),
            burst,
        }
    }

    #[test]
    fn a_batch_holds_the_burst_or_the_events_of_one_second() {
        assert_eq!(max_batch_size(per_second(50, 1), 0), 50);
        assert_eq!(max_batch_size(per_second(5, 20), 0), 20);
    }

    #[test]
    fn skipped_events_make_room_in_the_next_batch() {
        let sizes = [0, 1, 2, 3, 64].map(|skipped| max_batch_size(per_second(1, 1), skipped));
        assert_eq!(sizes, [1, 2, 4, 8, 128]);
    }

    #[test]
    fn tokens_accumulate_only_while_the_bucket_has_room() {
        assert_eq!(
            accumulation_time(per_second(1_000, 1_000)),
            ACCUMULATION_TIME
        );
        assert_eq!(
            accumulation_time(per_second(1_000, 10)),
            Duration::from_millis(5)
        );
        assert_eq!(accumulation_time(per_second(1_000, 1)), Duration::ZERO);
    }
}
