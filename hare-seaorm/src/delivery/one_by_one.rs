//! Delivers a batch with one send per event. This is the default implementation of
//! `OutboxDelivery::deliver_batch`.

use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt, StreamExt, stream};
use tracing::Instrument;

use super::batch::{DeliveryResult, in_order};
use super::{BatchLimits, DeliveryError, panic_text, span};
use crate::connection::{AbortableTransaction, PoolPermit};
use crate::context::with_cause;
use crate::outbox::OutboxEvent;

/// A function that sends one event.
type DeliverFn<'a, M> = dyn Fn(&'a M) -> BoxFuture<'a, DeliveryResult> + Sync + 'a;

/// Calls `deliver` for each event and returns the results in the order of `events`.
///
/// Sends start in order, with up to `limits.concurrency` in flight. A send that panics or exceeds
/// `limits.timeout` fails only its event. An event is not sent if [`BatchLimits::may_start`]
/// returns `false` for it.
///
/// The relay can start its next batch as soon as the last send of this batch has started, so
/// batches can overlap. Overlapping batches of one delivery share its concurrency limit.
/// `delivery_address`, the delivery's memory address, identifies that shared limit.
pub(super) async fn deliver_one_by_one<'a, M: OutboxEvent>(
    delivery_address: usize,
    deliver: &DeliverFn<'a, M>,
    events: &'a [M],
    mut limits: BatchLimits,
) -> Vec<DeliveryResult> {
    let semaphore = limits
        .permit
        .as_ref()
        .map(|permit| permit.send_semaphore(delivery_address));
    let mut batch_permit = limits.permit.take();
    let sends = (0..events.len()).map(|index| {
        // The relay's next batch waits until the batch permit is dropped. Move the permit into the
        // last send, which drops it when it starts.
        let is_last = index + 1 == events.len();
        let batch_permit = if is_last { batch_permit.take() } else { None };
        let event = &events[index];
        let limits = &limits;
        let semaphore = semaphore.as_ref();
        async move {
            let _send_permit = match semaphore {
                // Acquiring cannot fail, because the semaphore is never closed.
                Some(semaphore) => semaphore.acquire().await.ok(),
                None => None,
            };
            // Only the last send has the batch permit. No other send is left to start, so let the
            // relay start its next batch.
            drop(batch_permit);
            let pool_permit = limits.pool_permits.get(index);
            (index, send_event(deliver, event, limits, pool_permit).await)
        }
    });
    // Collect the results in any order and sort them afterwards. With `buffered`, one slow send
    // would keep later sends from starting.
    let results = stream::iter(sends).buffer_unordered(limits.concurrency.max(1));
    in_order(results.collect().await)
}

/// Sends one event in a `hare.deliver` span, and reports a failure to `limits`.
///
/// The caller must hold the send's concurrency slot until this function returns. Otherwise the next
/// send could start before the relay knows that the receiver is unavailable.
///
/// Returns [`DeliveryError::not_started`] without sending if [`BatchLimits::may_start`] returns
/// `false`.
async fn send_event<'a, M: OutboxEvent>(
    deliver: &DeliverFn<'a, M>,
    event: &'a M,
    limits: &BatchLimits,
    pool_permit: Option<&PoolPermit>,
) -> DeliveryResult {
    limits.check_may_start(event)?;
    let event_span = span::for_event(event);
    // Call `deliver` inside the `async` block, so that a panic is also caught if it occurs before
    // `deliver` returns its future.
    let sending = send_within(async { deliver(event).await }, limits.timeout, pool_permit);
    let result = with_cause(limits.cause(event), sending)
        .instrument(event_span.clone())
        .await;
    if let Err(error) = &result {
        limits.report_failure(event, error);
    }
    if let Some(permit) = pool_permit.filter(|_| result.is_err()) {
        // A process can exit once its relay has stopped, and would leave the statement running.
        drop(tokio::time::timeout(limits.grace, permit.until_aborted()).await);
    }
    span::record_results(&event_span, std::slice::from_ref(&result));
    result
}

/// Awaits `sending`, and converts a timeout or a panic into a failure.
pub(super) async fn send_within(
    sending: impl Future<Output = DeliveryResult>,
    timeout: Duration,
    pool_permit: Option<&PoolPermit>,
) -> DeliveryResult {
    let sending = AssertUnwindSafe(sending).catch_unwind();
    let sending = AbortableTransaction::cancelled_after(timeout, sending);
    // Pinning keeps a call that has timed out, and its connection, until the error is built.
    let sending = pin!(PoolPermit::scope(pool_permit.cloned(), sending));
    tokio::time::timeout(timeout, sending)
        .await
        .map_err(|_| DeliveryError::failed(timeout_text(timeout, pool_permit)).timed_out())?
        .map_err(|panic| DeliveryError::failed(panic_text(&*panic)))?
}

fn timeout_text(timeout: Duration, pool_permit: Option<&PoolPermit>) -> String {
    match pool_permit.and_then(PoolPermit::exhausted_pool_size) {
        None => format!("not delivered within {timeout:?} (`delivery_timeout`)"),
        Some(size) => format!(
            "not delivered within {timeout:?} (`delivery_timeout`), and the handler's pool is \
             exhausted (`max_connections` is {size}): if the call has waited for a connection, run \
             every statement on its transaction, lower `concurrency`, or enlarge the pool"
        ),
    }
}
