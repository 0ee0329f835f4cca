//! Sends the lanes of a batch in rounds. Each round is one call of the delivery.
//!
//! A round holds the first event of each lane, or whole lanes if the delivery keeps the order of
//! keys. A lane ends at the first event that is not delivered, and the rest of it is released.
//!
//! Invariant: no transaction is open and no connection is held while a receiver is awaited.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::iter::zip;
use std::sync::Arc;
use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;

use super::Pipeline;
use super::control::BatchControl;
use crate::delivery::{
    BatchLimits, BatchPermit, DeliveryError, Receipt, SendControl, StopSignal, deliver_traced_batch,
};
use crate::error::Error;
use crate::outbox::{OutboxEntity, OutboxEvent};
use crate::relay::batch::lane::Lane;
use crate::relay::batch::outcomes::{Outcomes, storable_text};
use crate::relay::limits::breaker::Destination;
use crate::relay::limits::rate_limit::take_tokens;
use crate::store::conventions::last_error::{
    deferral_text, is_deferral, is_outage_without_deferral, outage_text,
};
use crate::store::publish::EventRef;
use crate::store::rate_limit::Grant;
use crate::store::settle::Deferral;

/// The longest wait for the rate limit during which a batch keeps its leases.
const MAX_TOKEN_WAIT: Duration = Duration::from_secs(1);

/// How long a pipeline claims nothing after it failed to read its rate limit.
const TOKEN_ERROR_BACKOFF: Duration = Duration::from_secs(5);

type SendResult = Result<Receipt, DeliveryError>;

tokio::task_local! {
    static DELIVERING: ();
}

/// Returns whether the caller runs inside a relay's call of a delivery. It must then not wait for
/// events in flight, which may be waiting for the caller.
pub(crate) fn is_inside_delivery() -> bool {
    DELIVERING.try_with(|()| ()).is_ok()
}

/// Delivers one batch.
pub(super) struct BatchSender<'a, E: OutboxEntity> {
    pub(super) pipeline: &'a Pipeline<'a, E>,
    pub(super) control: Arc<BatchControl>,
    /// By the database's clock.
    pub(super) claimed_at: DateTimeUtc,
    /// When the subscription got each event, by sequence.
    pub(super) queued_at: &'a HashMap<i64, DateTimeUtc>,
    /// Whether the batch excludes the sends of all other pipelines.
    pub(super) holds_send_lock: bool,
    pub(super) lanes: Vec<Lane<E::Model>>,
    pub(super) outcomes: &'a mut Outcomes<E::Model>,
}

impl<E: OutboxEntity> BatchSender<'_, E> {
    /// Sends the lanes, and gives every event an outcome.
    ///
    /// # Errors
    /// Fails if the rate limit cannot be read. The remaining events are released.
    ///
    /// # Cancel safety
    /// If cancelled, events may have been delivered without an outcome. They are delivered again.
    pub(super) async fn send(mut self) -> Result<(), Error> {
        let result = self.send_rounds().await;
        for lane in self.lanes {
            self.outcomes.release(lane);
        }
        result
    }

    async fn send_rounds(&mut self) -> Result<(), Error> {
        let keeps_key_order = self.pipeline.queue.delivery.keeps_key_order();
        let lane_depth = if keeps_key_order { usize::MAX } else { 1 };
        while self.lanes.iter().any(|lane| !lane.is_empty()) {
            // Other batches do not wait for a probe, so it takes no permit.
            let permit = if self.control.is_probe {
                None
            } else {
                self.pipeline.gate.acquire().await
            };
            let pipeline = self.pipeline;
            let _send_lock = if self.holds_send_lock || !pipeline.shares_relay() {
                None
            } else {
                Some(pipeline.queue.context.state.send_lock.read().await)
            };
            let mut round = self.sendable_events(lane_depth);
            if !round.is_empty() && self.pipeline.state.receiver.rate_limit.is_some() {
                let tokens = self.wait_for_tokens(round.len(), permit.as_ref()).await?;
                // A lease may have been lost, or a circuit opened, during the wait.
                round = self.sendable_events(lane_depth);
                round.truncate(tokens);
            }
            if round.is_empty() {
                break;
            }
            self.send_round(round, permit).await;
        }
        Ok(())
    }

    /// Returns the lane index of each event that can be sent next, in the order of the events'
    /// sequences. A lane ends before an event that may not be sent.
    fn sendable_events(&mut self, lane_depth: usize) -> Vec<usize> {
        if self.pipeline.stop.is_requested() {
            return Vec::new();
        }
        let mut sendable = Vec::new();
        for index in 0..self.lanes.len() {
            let refused = self.lanes[index]
                .iter()
                .take(lane_depth)
                .position(|event| !self.control.may_start(event.sequence()));
            if let Some(position) = refused {
                let mut rest = self.lanes[index].split_off(position);
                if let Some(event) = rest.pop_front() {
                    self.release_unsent(&event);
                }
                self.outcomes.release(rest);
            }
            let events = self.lanes[index].iter().take(lane_depth);
            sendable.extend(events.map(|event| (event.sequence(), index)));
        }
        sendable.sort_unstable();
        sendable.into_iter().map(|(_, index)| index).collect()
    }

    /// Returns how many of `wanted` sends the rate limit allows now. Returns 0 if the wait is too
    /// long to keep the batch, or if the relay is stopping.
    async fn wait_for_tokens(
        &self,
        wanted: usize,
        permit: Option<&BatchPermit>,
    ) -> Result<usize, Error> {
        let Pipeline {
            queue, state, stop, ..
        } = self.pipeline;
        let Some(limit) = state.receiver.rate_limit else {
            return Ok(wanted);
        };
        let clock = queue.store.clock();
        // Take tokens only for sends that can start at once. Sends that queued with their tokens
        // could start together later, and exceed the burst.
        let wanted = match permit {
            Some(permit) => wanted.min(permit.free_sends().await),
            None => wanted,
        };
        let pause_claims = |delay| {
            let until = clock.monotonic() + delay;
            state.status.lock().rate_limited_until = Some(until);
            until
        };
        // The old and the new code of a renamed subscription share one bucket.
        let bucket = queue
            .store
            .subscription_name()
            .unwrap_or(&state.receiver.name);
        while !stop.is_requested() {
            let delay = match take_tokens(&queue.store, bucket, limit, wanted).await {
                Ok(Grant::Granted(tokens)) => return Ok(tokens),
                Ok(Grant::Wait(delay)) => delay,
                Err(error) => {
                    pause_claims(TOKEN_ERROR_BACKOFF);
                    return Err(error);
                }
            };
            let until = pause_claims(delay);
            if delay > MAX_TOKEN_WAIT {
                break;
            }
            tokio::select! {
                () = clock.wait_until(until) => {}
                () = stop.requested() => {}
            }
        }
        Ok(0)
    }

    /// Sends the next event of each listed lane in one call, and records the results.
    async fn send_round(&mut self, lane_indexes: Vec<usize>, permit: Option<BatchPermit>) {
        let Pipeline {
            queue,
            limits,
            stop,
            ..
        } = self.pipeline;
        let events: Vec<E::Model> = lane_indexes
            .iter()
            .filter_map(|&index| self.lanes[index].pop_front())
            .collect();
        let limits = BatchLimits::new(limits.concurrency, queue.options.delivery_timeout)
            .with_stop_signal(StopSignal::clone(stop))
            .with_send_control(Arc::clone(&self.control) as Arc<dyn SendControl>)
            .with_permit(permit);
        let sending = deliver_traced_batch(&*queue.delivery, &events, limits);
        let results = DELIVERING.scope((), sending).await;
        let mut errors = results.iter().filter_map(|result| result.as_ref().err());
        let has_outage = errors.any(DeliveryError::is_unavailable);
        let has_retracted = self.control.retract_masked_outages(has_outage);
        let results = self.blame_busy_events(&events, results);

        let mut ended_lanes = HashSet::new();
        let mut refused_in_error = Vec::new();
        for ((index, event), result) in zip(lane_indexes, events).zip(results) {
            let is_blocked = ended_lanes.contains(&index);
            if has_retracted && result.as_ref().is_err_and(DeliveryError::is_not_started) {
                refused_in_error.push((index, event));
                continue;
            }
            if result.is_err() {
                ended_lanes.insert(index);
            }
            self.record_result(event, result, is_blocked);
        }
        for (index, event) in refused_in_error.into_iter().rev() {
            self.control.forget_refusal(event.sequence());
            self.lanes[index].push_front(event);
        }
        for index in ended_lanes {
            self.outcomes.release(self.lanes[index].drain(..));
        }
    }

    /// Turns a `busy` error into a failure if its destination accepted a later event of the round.
    /// The destination is then working, so the event itself caused the error.
    fn blame_busy_events(&self, events: &[E::Model], results: Vec<SendResult>) -> Vec<SendResult> {
        if !results
            .iter()
            .any(|result| result.as_ref().is_err_and(DeliveryError::is_busy))
        {
            return results;
        }
        let destination = |event: &E::Model| self.control.destination(event.sequence());
        let last_accepted: BTreeMap<Destination, i64> = zip(events, &results)
            .filter(|(_, result)| result.is_ok())
            .map(|(event, _)| (destination(event), event.sequence()))
            .collect();
        let blame = |(event, result): (&E::Model, SendResult)| {
            let last = last_accepted.get(&destination(event));
            result.map_err(|error| match last {
                Some(&last) if error.is_busy() && event.sequence() < last => error.into_failed(),
                _ => error,
            })
        };
        zip(events, results).map(blame).collect()
    }

    /// Gives a sent event its outcome. `is_blocked` means that an earlier event of its lane was not
    /// delivered in the same round.
    fn record_result(&mut self, event: E::Model, mut result: SendResult, is_blocked: bool) {
        let sequence = event.sequence();
        let report = match &mut result {
            Ok(receipt) => receipt.take_report(),
            Err(error) => error.take_report(),
        };
        self.outcomes
            .reports
            .extend(report.map(|report| (EventRef::of(&event), report)));

        let Err(mut error) = result else {
            self.control.record_response(sequence);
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

        if is_blocked || (error.is_unavailable() && !self.is_overdue(sequence, due_since(&event))) {
            if !is_blocked {
                let text = outage_text(event.last_error(), &error.text_with_answer());
                self.outcomes.outages.push((sequence, storable_text(&text)));
            }
            self.release_unsent(&event);
        } else if error.is_throttled() && !self.is_overdue(sequence, throttled_since(&event)) {
            self.defer(sequence, &error.text_with_answer(), error.throttle_delay());
        } else {
            self.outcomes.failed.push((event, error));
        }
    }

    /// Releases an event, or defers it if claims cannot leave it out while its circuit is open.
    fn release_unsent(&mut self, event: &E::Model) {
        let sequence = event.sequence();
        match self.control.exclude(sequence, event.topic()) {
            None => self.outcomes.released.push(sequence),
            Some(delay) => self.defer(sequence, "the destination is unavailable", delay),
        }
    }

    fn defer(&mut self, sequence: i64, reason: &str, delay: Duration) {
        self.outcomes.deferred.push(Deferral {
            sequence,
            reason: storable_text(&deferral_text(reason)),
            delay,
        });
    }

    /// Returns whether an event that has waited since `time` has exceeded `max_unavailable`.
    fn is_overdue(&self, sequence: i64, time: DateTimeUtc) -> bool {
        let time = self
            .queued_at
            .get(&sequence)
            .map_or(time, |&queued_at| time.max(queued_at));
        let waited = (self.claimed_at - time).to_std().unwrap_or_default();
        let max_unavailable = self.pipeline.queue.options.max_unavailable;
        max_unavailable.is_some_and(|limit| waited > limit)
    }
}

/// Returns when the event was written or, if that is later, when it last became due.
///
/// Ignores a due time that a deferral has set. Otherwise an event that is always deferred would
/// never become overdue.
fn due_since(event: &impl OutboxEvent) -> DateTimeUtc {
    let created_at = event.created_at();
    if is_deferral(event.last_error()) {
        return created_at;
    }
    created_at.max(event.next_attempt_at().unwrap_or(created_at))
}

/// Like [`due_since`], but also ignores a due time that a failure has set. An event that is overdue
/// then stays overdue.
fn throttled_since(event: &impl OutboxEvent) -> DateTimeUtc {
    // An outage alone leaves the due time unchanged.
    let has_set_due_time = |error: &str| event.attempts() > 0 || !is_outage_without_deferral(error);
    if event.last_error().is_some_and(has_set_due_time) {
        event.created_at()
    } else {
        due_since(event)
    }
}
