//! Calls the delivery and turns its results into outcomes, for both `rounds` and `calls`.
//!
//! Invariant: no transaction is open and no connection is held while a receiver is awaited.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use sea_orm::prelude::DateTimeUtc;
use tokio::sync::mpsc;

use super::Pipeline;
use super::control::BatchControl;
use crate::delivery::{
    BatchLimits, DeliveryError, OutboxDelivery, Receipt, SendControl, Sender, StopSignal,
    deliver_traced_batch,
};
use crate::event::failure::is_requested;
use crate::outbox::{OutboxEntity, OutboxEvent};
use crate::relay::batch::key_locks::{ContendedLane, LockedLane};
use crate::relay::batch::lane::Lane;
use crate::relay::batch::outcomes::{Outcomes, loggable_text, storable_text};
use crate::relay::batch::suspects::SendLock;
use crate::store::queue::publish::EventRef;
use crate::store::queue::settle::Deferral;
use crate::store::sql::conventions::last_error::{
    deferral_text, is_deferral, outage_text, since_suffix, split_since,
};
use crate::store::write::not_before;

pub(super) type SendResult = Result<Receipt, DeliveryError>;

tokio::task_local! {
    static DELIVERING: ();
}

/// Returns whether the caller runs inside a relay's call of a delivery. It must then not wait for
/// events in flight, which may be waiting for the caller.
pub(crate) fn is_inside_delivery() -> bool {
    DELIVERING.try_with(|()| ()).is_ok()
}

/// Calls `delivery` once, and returns one result per event.
pub(super) async fn call<M: OutboxEvent>(
    delivery: &dyn OutboxDelivery<M>,
    sender: Sender,
    events: &[M],
    limits: BatchLimits,
) -> Vec<SendResult> {
    let sending = sender.scope(deliver_traced_batch(delivery, events, limits));
    DELIVERING.scope((), sending).await
}

/// Keeps each lane until the earlier claim has stopped sending its key, and then releases it. The
/// leases keep other relays from sending the key in the meantime.
///
/// The wait ends after `timeout`, because the earlier claim may be waiting for the [`SendLock`].
pub(super) async fn release_when_unlocked<M: OutboxEvent>(
    lanes: Vec<ContendedLane<M>>,
    timeout: Duration,
    early_outcomes: mpsc::UnboundedSender<Outcomes<M>>,
) {
    let early_outcomes = &early_outcomes;
    let mut waits = Vec::new();
    for lane in lanes {
        waits.push(async move {
            drop(tokio::time::timeout(timeout, lane.unlocked.requested()).await);
            let mut outcomes = Outcomes::default();
            outcomes.release(lane.events);
            drop(early_outcomes.send(outcomes));
        });
    }
    join_all(waits).await;
}

/// Delivers one batch.
pub(super) struct BatchSender<'a, E: OutboxEntity> {
    pub(super) pipeline: &'a Pipeline<'a, E>,
    pub(super) control: Arc<BatchControl>,
    /// When the subscription got each event, by sequence.
    pub(super) queued_at: &'a HashMap<i64, DateTimeUtc>,
    /// The lock to hold for reading during a send. `None` if the relay has no other pipeline, or if
    /// the batch holds it for writing.
    pub(super) send_lock: Option<&'a SendLock>,
    pub(super) early_outcomes: mpsc::UnboundedSender<Outcomes<E::Model>>,
    pub(super) outcomes: &'a mut Outcomes<E::Model>,
}

impl<E: OutboxEntity> BatchSender<'_, E> {
    /// Returns the limits for a call of the delivery.
    pub(super) fn limits(&self) -> BatchLimits {
        let Pipeline {
            queue,
            limits,
            stop,
            ..
        } = self.pipeline;
        BatchLimits::new(limits.concurrency, queue.options.delivery_timeout)
            .with_requested_failures(queue.options.topics.failure_patterns())
            .with_stop_signal(StopSignal::clone(stop))
            .with_send_control(Arc::clone(&self.control) as Arc<dyn SendControl>)
    }

    /// Has the outcomes so far settled, while the rest of the batch stays in flight.
    pub(super) fn settle_early(&mut self) {
        if !self.outcomes.is_empty() {
            // The receiver outlives the sender.
            drop(self.early_outcomes.send(std::mem::take(self.outcomes)));
        }
    }

    /// Records the skipped events at the start of each lane as delivered, and returns their number.
    pub(super) fn deliver_skipped(&mut self, lanes: &mut [LockedLane<E::Model>]) -> usize {
        let delivered = &mut self.outcomes.delivered;
        let earlier = delivered.len();
        for lane in lanes {
            delivered.extend(self.control.skipped.take_leading(&mut lane.events));
        }
        delivered.len() - earlier
    }

    /// Releases the unsent rest of a lane.
    pub(super) fn release_lane(&mut self, mut lane: Lane<E::Model>) {
        if let Some(event) = lane.pop_front() {
            self.release_unsent(&event);
        }
        self.outcomes.release(lane);
    }

    /// Defers the head of an unsent lane, and releases its other events.
    pub(super) fn defer_lane(&mut self, mut lane: Lane<E::Model>, reason: &str, delay: Duration) {
        if let Some(head) = lane.pop_front() {
            self.defer(&head, self.throttled_since(&head), reason, delay);
        }
        self.outcomes.release(lane);
    }

    /// Gives a sent event its outcome. `is_blocked` means that an earlier event of its lane was not
    /// delivered in the same round.
    pub(super) fn record_result(
        &mut self,
        event: E::Model,
        mut result: SendResult,
        is_blocked: bool,
    ) {
        let sequence = event.sequence();
        let report = match &mut result {
            Ok(receipt) => receipt.take_report(),
            Err(error) => error.take_report(),
        };
        self.outcomes
            .reports
            .extend(report.map(|report| (EventRef::of(&event), report)));
        if self.pipeline.queue.options.has_batch_handler {
            let mut splitter = self.pipeline.state.splitter.lock();
            splitter.record_event(&event, result.as_ref().err());
        }

        let Err(mut error) = result else {
            self.control.record_response(sequence);
            let options = &self.pipeline.queue.options;
            // A skipped event shows nothing about the receiver. Webhooks skip the library's own.
            if options.disable_after.is_some() && !self.outcomes.has_success {
                self.outcomes.has_success = !self.control.skipped.contains(sequence)
                    && is_requested(&options.topics.failure_patterns(), event.topic());
            }
            return self.outcomes.delivered.push(event);
        };
        if error.is_not_started() {
            if is_blocked || self.pipeline.stop.is_requested() || self.control.was_refused(sequence)
            {
                return self.release_unsent(&event);
            }
            // If the event were released, it would be claimed again at once, indefinitely.
            error = DeliveryError::failed(
                "the delivery returned `not_started` for this event, but the relay is not stopping \
                 and still holds the lease",
            );
        }
        if error.is_unavailable() {
            self.control.record_outage(sequence, event.topic(), &error);
        } else {
            self.control.record_response(sequence);
        }

        // The outage of a batch handler counts attempts only in its probes, which have one event.
        let may_count = || !error.is_shared() && self.is_overdue(self.due_since(&event));
        if is_blocked || (error.is_unavailable() && !may_count()) {
            if !is_blocked {
                let text = outage_text(event.last_error(), &error.text_with_answer());
                let text = self.last_error(&event, self.due_since(&event), &text);
                self.outcomes.errors.push((sequence, text));
                self.outcomes.outage = Some((EventRef::of(&event), loggable_text(&error)));
            }
            self.release_unsent(&event);
        } else if error.is_throttled() && !self.is_overdue_if_throttled(&event) {
            let (since, delay) = (self.throttled_since(&event), error.throttle_delay());
            self.defer(&event, since, &error.text_with_answer(), delay);
        } else {
            self.outcomes.failed.push((event, error));
        }
    }

    /// Releases an event, or defers it if claims cannot leave it out while its circuit is open.
    fn release_unsent(&mut self, event: &E::Model) {
        let sequence = event.sequence();
        match self.control.exclude(sequence, event.topic()) {
            None => self.outcomes.released.push(sequence),
            Some(delay) => {
                let since = self.due_since(event);
                self.defer(event, since, "the destination is unavailable", delay);
            }
        }
    }

    /// Defers an event whose wait began at `since`.
    fn defer(&mut self, event: &E::Model, since: DateTimeUtc, reason: &str, delay: Duration) {
        let reason = self.last_error(event, since, &deferral_text(reason));
        self.outcomes.deferred.push(Deferral {
            sequence: event.sequence(),
            reason,
            delay,
        });
    }

    /// Returns `text` as the `last_error` of an event whose wait began at `since`.
    ///
    /// A deferral keeps that time, unless [`first_due_at`](Self::first_due_at) is within 1% of
    /// `max_unavailable` of it. New events that wait for the same reason thus have the same text.
    fn last_error(&self, event: &E::Model, since: DateTimeUtc, text: &str) -> String {
        let mut text = storable_text(text);
        let lateness = (since - self.first_due_at(event))
            .to_std()
            .unwrap_or_default();
        let max_unavailable = self.pipeline.queue.options.max_unavailable;
        if is_deferral(Some(&text)) && max_unavailable.is_some_and(|limit| lateness > limit / 100) {
            text.push_str(&since_suffix(since));
        }
        text
    }

    /// Returns whether a `throttled` error counts as an attempt of `event`.
    pub(super) fn is_overdue_if_throttled(&self, event: &E::Model) -> bool {
        self.is_overdue(self.throttled_since(event))
    }

    /// Returns whether an event that has waited since `time` has exceeded `max_unavailable`.
    fn is_overdue(&self, time: DateTimeUtc) -> bool {
        let claimed_at = self.control.claimed_at;
        let waited = (claimed_at - time).to_std().unwrap_or_default();
        let max_unavailable = self.pipeline.queue.options.max_unavailable;
        max_unavailable.is_some_and(|limit| waited > limit)
    }

    /// Returns the latest of the times at which the event was written, for which it was scheduled,
    /// and at which the subscription got it.
    fn first_due_at(&self, event: &E::Model) -> DateTimeUtc {
        let queued_at = self.queued_at.get(&event.sequence()).copied();
        let later = not_before::read(event.headers()).max(queued_at);
        event.created_at().max(later.unwrap_or_default())
    }

    /// Returns when the event last became due.
    ///
    /// Ignores a due time that a deferral has set. Otherwise an event that is always deferred would
    /// never become overdue.
    fn due_since(&self, event: &E::Model) -> DateTimeUtc {
        let time = if is_deferral(event.last_error()) {
            let kept = event.last_error().and_then(split_since);
            // A receiver's response can end like the suffix.
            kept.map(|(_, time)| time)
                .filter(|&time| time <= self.control.claimed_at)
        } else {
            event.next_attempt_at()
        };
        self.first_due_at(event).max(time.unwrap_or_default())
    }

    /// Returns when the event's consecutive deferrals began, which is now for the first one.
    fn throttled_since(&self, event: &E::Model) -> DateTimeUtc {
        if is_deferral(event.last_error()) {
            self.due_since(event)
        } else {
            self.control.claimed_at
        }
    }
}
