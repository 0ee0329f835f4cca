//! Keeps the `busy` errors of individual calls until calls that started later can
//! [resolve](DeliveryError::resolve_busy) them. The errors that remain are outages.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::delivery::DeliveryError;
use crate::outbox::{OutboxEntity, OutboxEvent};
use crate::relay::pipeline::sender::BatchSender;

/// How often a waiting batch checks the results of other batches. The first interval gives the
/// pipeline time to claim one.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// A call with a `busy` error that has no outcome yet.
pub(super) struct BusyCall<M> {
    pub(super) event: M,
    pub(super) error: DeliveryError,
    pub(super) number: u64,
}

impl<E: OutboxEntity> BatchSender<'_, E> {
    /// Removes and fails the `calls` whose destinations have accepted a later call.
    pub(super) fn blame_busy_calls(&mut self, calls: &mut Vec<BusyCall<E::Model>>) {
        let slots = &self.pipeline.slots;
        for mut call in std::mem::take(calls) {
            let destination = self.control.destination(call.event.sequence());
            let has_accepted_later = slots.has_accepted_after(destination, call.number);
            call.error = call.error.resolve_busy(has_accepted_later);
            if call.error.is_busy() {
                calls.push(call);
            } else {
                self.record_result(call.event, Err(call.error), false);
            }
        }
    }

    /// Records `calls` as outages.
    pub(super) fn record_outages(&mut self, calls: Vec<BusyCall<E::Model>>) {
        for call in calls {
            self.record_result(call.event, Err(call.error), false);
        }
    }

    /// Returns whether a call that is later than all `busy` ones may still be accepted.
    pub(super) fn expects_later_calls(&self) -> bool {
        let pipeline = self.pipeline;
        pipeline.slots.has_later_calls() || pipeline.state.status.lock().claiming.is_running
    }

    /// Lets the calls of later batches decide on a single `busy` call. The batches of slow calls
    /// are often too small to do that themselves.
    ///
    /// Only one batch waits. A second `busy` call is evidence of an outage.
    pub(super) async fn wait_for_later_calls(&mut self, calls: &mut Vec<BusyCall<E::Model>>) {
        let pipeline = self.pipeline;
        let Ok(_waiting) = pipeline.slots.busy_wait.try_lock() else {
            return;
        };
        let until = Instant::now() + pipeline.queue.options.delivery_timeout;
        while let [call] = &calls[..]
            && self.limits().may_start(&call.event)
        {
            self.settle_early();
            sleep(CHECK_INTERVAL).await;
            self.blame_busy_calls(calls);
            if !self.expects_later_calls() || Instant::now() >= until {
                break;
            }
        }
    }
}
