//! Delivers events in a test that must not overlook a failed handler.

use itertools::Itertools;

use crate::logs::Chain;
use crate::outbox::OutboxEntity;
use crate::relay::{OutboxRelay, PollOutcome};

/// A test that delivers this many events probably has a handler that triggers itself.
const MAX_EVENTS: usize = 100_000;

/// Delivers all events that are due, like [`OutboxRelay::flush`], and fails the test if an attempt
/// fails.
///
/// The relay's own method returns `Ok` if a handler fails or panics, so a test that expects no
/// effect would pass. Call that method only to test a failure. A throttled event or an unavailable
/// receiver is no failed attempt, and counts as [`released`](PollOutcome::released).
///
/// # Panics
///
/// Panics with the error if the relay or an attempt fails, and after 100,000 events.
pub async fn flush<E: OutboxEntity>(relay: &OutboxRelay<E>) -> PollOutcome {
    let outcome = relay.flush(MAX_EVENTS).await;
    let outcome = outcome.unwrap_or_else(|error| panic!("the relay failed: {}", Chain(&error)));
    let failures = outcome.failed + outcome.dead_lettered;
    if failures > 0 {
        let errors = relay.store().newest_errors(failures).await;
        let errors = errors.unwrap_or_default().into_iter().unique().join("; ");
        panic!("{failures} of the delivery attempts failed: {errors}");
    }
    assert!(outcome.claimed < MAX_EVENTS, "events keep arriving");
    outcome
}
