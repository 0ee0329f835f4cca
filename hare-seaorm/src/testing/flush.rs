//! Delivers events in a test that must not overlook a failed handler.

use crate::logs::Chain;
use crate::outbox::OutboxEntity;
use crate::relay::{OutboxRelay, PollOutcome};

/// A test that delivers this many events probably has a handler that triggers itself.
const MAX_EVENTS: usize = 100_000;

/// Delivers all events that are due, like [`OutboxRelay::flush`], and fails the test if it cannot.
///
/// The relay's own method returns `Ok` if a handler fails or panics, so a test that expects no
/// effect would pass. Call that method only to test a failure or a rate limit.
///
/// # Panics
///
/// Panics with the error if the relay or an attempt fails, if an event is throttled or its receiver
/// is unavailable, and after 100,000 events.
pub async fn flush<E: OutboxEntity>(relay: &OutboxRelay<E>) -> PollOutcome {
    let fail = |error| format!("the relay failed: {}", Chain(&error));
    let outcome = relay.flush(MAX_EVENTS).await;
    let outcome = outcome.unwrap_or_else(|error| panic!("{}", fail(error)));
    let has_failed = outcome.failed + outcome.dead_lettered > 0;
    if has_failed || outcome.released > 0 {
        let errors = relay.last_errors().await;
        let errors = errors.unwrap_or_else(|error| panic!("{}", fail(error)));
        let is_done = !has_failed && errors.iter().all(|&(_, is_dead)| is_dead);
        let errors = Vec::from_iter(errors.into_iter().map(|(error, _)| error)).join("; ");
        assert!(is_done, "an event was not delivered: {errors}");
    }
    assert!(outcome.claimed < MAX_EVENTS, "events keep arriving");
    outcome
}
