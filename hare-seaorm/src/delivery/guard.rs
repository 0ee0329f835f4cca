//! Protects the caller from a delivery that panics, hangs or returns the wrong number of results.
//!
//! Invariant: the caller gets one result per event, in the order of the events. If the delivery
//! misbehaves, the outcome of its events is unknown, so all of them count as failed.

use std::iter::zip;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures_util::FutureExt;
use tokio::time::sleep;
use tracing::Instrument;

use super::batch::{DeliveryResult, fail_all};
use super::failure_events::REQUESTED_FAILURES;
use super::{BatchLimits, DeliveryError, OutboxDelivery, StopSignal, panic_text, span};
use crate::context::with_cause;
use crate::outbox::OutboxEvent;

/// Runs [`deliver_batch`] in a `hare.deliver_batch` span.
///
/// A relay calls its root delivery with this function. A router calls its deliveries with
/// [`deliver_batch`], so that each batch has only one span.
///
/// # Cancel safety
///
/// If cancelled, the events in flight may or may not have reached the receiver.
pub(crate) async fn deliver_traced_batch<M: OutboxEvent>(
    delivery: &dyn OutboxDelivery<M>,
    events: &[M],
    limits: BatchLimits,
) -> Vec<DeliveryResult> {
    let batch_span = span::for_batch(events);
    let control = limits.send_control();
    // A single event is also the cause in a custom `deliver_batch`. In a larger batch, only
    // `deliver_one_by_one` knows which event is being handled.
    let cause = match events {
        [event] => limits.cause(event),
        _ => None,
    };
    let requested = limits.requested_failures.clone().into();
    let sending = REQUESTED_FAILURES.scope(requested, deliver_batch(delivery, events, limits));
    let results = with_cause(cause, sending)
        .instrument(batch_span.clone())
        .await;
    span::record_results(&batch_span, &results);
    // Use only the final results, because a wrapper may have recovered from a nested abort.
    if let Some(control) = control {
        for (event, result) in zip(events, &results) {
            if result.as_ref().is_err_and(DeliveryError::is_aborted) {
                control.call_aborted(event.sequence());
            }
        }
    }
    results
}

/// Calls [`OutboxDelivery::deliver_batch`] and returns one result per event.
///
/// Every event fails if the delivery panics, returns the wrong number of results, or takes longer
/// than `limits` allow.
///
/// # Cancel safety
///
/// If cancelled, the events in flight may or may not have reached the receiver.
pub(crate) async fn deliver_batch<M: OutboxEvent>(
    delivery: &dyn OutboxDelivery<M>,
    events: &[M],
    limits: BatchLimits,
) -> Vec<DeliveryResult> {
    let shutdown_timeout = limits.timeout.saturating_add(limits.grace);
    let timeout_future = wait_for_timeout(
        batch_timeout(events.len(), &limits),
        shutdown_timeout,
        limits.stop.clone(),
    );
    let nested_limits = limits.for_nested_call();
    // Call the delivery inside the `async` block, so that `catch_unwind` also catches a panic that
    // occurs before the delivery returns its future.
    let sending = AssertUnwindSafe(async { delivery.deliver_batch(events, nested_limits).await })
        .catch_unwind();
    let message = tokio::select! {
        // Results that are ready take precedence over a timeout that has also expired.
        biased;
        outcome = sending => match outcome {
            Ok(results) if results.len() == events.len() => return results,
            Ok(results) => format!(
                "the delivery returned {} results for {} events: \
                 it must return one result per event",
                results.len(),
                events.len()
            ),
            Err(panic) => panic_text(&*panic),
        },
        message = timeout_future => message,
    };
    fail_all(events, || DeliveryError::aborted(message.clone()))
}

/// Waits until a batch has timed out, and returns the error message for its events.
///
/// The batch normally times out after `timeout`. A stop request starts a second timer of
/// `shutdown_timeout`, and the first timer to expire applies. No sends start after a stop request,
/// so `shutdown_timeout` only needs to cover the sends in flight.
async fn wait_for_timeout(
    timeout: Duration,
    shutdown_timeout: Duration,
    stop: StopSignal,
) -> String {
    match stop.with_grace(shutdown_timeout, sleep(timeout)).await {
        Some(()) => {
            format!("the batch was not delivered within {timeout:?} (based on `delivery_timeout`)")
        }
        None => format!(
            "the batch was not delivered within {shutdown_timeout:?} after the relay was stopped \
             (based on `delivery_timeout`)"
        ),
    }
}

/// Returns how long a delivery may take for a batch of `event_count` events.
///
/// The events are assumed to be sent in rounds of `limits.concurrency`, and each round may take
/// `limits.timeout`. A short margin, `limits.grace`, is added so that a delivery that respects its
/// limits is never cancelled just before it returns its results.
fn batch_timeout(event_count: usize, limits: &BatchLimits) -> Duration {
    let mut rounds = event_count.div_ceil(limits.concurrency.max(1));
    // If `limits` has a permit, the relay may have started this batch while the previous batch's
    // last sends are still in flight. Those sends count towards the same concurrency limit, so add
    // a round in which this batch may have to wait for them.
    if limits.permit.is_some() {
        rounds += 1;
    }
    let rounds = u32::try_from(rounds).unwrap_or(u32::MAX);
    limits
        .timeout
        .saturating_mul(rounds)
        .saturating_add(limits.grace)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_batch_timeout_allows_one_send_timeout_per_round() {
        let seconds = |event_count, concurrency| {
            let limits = BatchLimits::new(concurrency, Duration::from_secs(30));
            batch_timeout(event_count, &limits).as_secs()
        };
        assert_eq!(
            [
                seconds(1, 10),
                seconds(10, 10),
                seconds(11, 10),
                seconds(100, 1)
            ],
            [31, 31, 61, 3001]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_stop_request_starts_the_shutdown_timeout() {
        let started_at = tokio::time::Instant::now();
        let stop = StopSignal::default();
        let stopping = async {
            tokio::time::sleep(Duration::from_secs(100)).await;
            stop.request();
        };
        let timeout_future = wait_for_timeout(
            Duration::from_secs(3001),
            Duration::from_secs(31),
            stop.clone(),
        );
        let (message, ()) = tokio::join!(timeout_future, stopping);
        assert_eq!(started_at.elapsed().as_secs(), 131, "{message}");
    }

    #[test]
    fn a_nested_call_times_out_first() {
        let limits = BatchLimits::new(10, Duration::from_secs(30));
        assert!(batch_timeout(10, &limits.clone().for_nested_call()) < batch_timeout(10, &limits));
    }
}
