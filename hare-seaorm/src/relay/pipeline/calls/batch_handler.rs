//! Sends the lanes of a batch to a batch handler, in one call unless that fails.
//!
//! The calls of one batch are sequential, and each takes the first events that are left. A failed
//! call puts its events back, and the [`Splitter`](crate::relay::batch::splitter::Splitter) makes
//! the next one smaller. An event that has failed before comes last, and has a call of its own.
//!
//! Halving a call that has timed out would cost a timeout for each step. Its batch ends instead.
//! The next one sends those events as individual calls, while the pipeline claims further batches.
//!
//! Invariant: an event fails only if its call has no other event, or if the error names it. Tested
//! in `tests/subscriptions/handlers/`.

use std::collections::{BTreeMap, HashSet};
use std::iter::zip;
use std::sync::Arc;

use futures_util::FutureExt;
use itertools::izip;
use tokio::sync::{OwnedRwLockReadGuard, OwnedSemaphorePermit, oneshot};
use tokio::time::Instant;
use tracing::Instrument;

use super::workers::Workers;
use crate::delivery::DeliveryError;
use crate::error::Error;
use crate::event::cause::depth;
use crate::outbox::{OutboxEntity, OutboxEvent};
use crate::relay::batch::key_locks::LockedLane;
use crate::relay::batch::outcomes::loggable_text;
use crate::relay::pipeline::Driver;
use crate::relay::pipeline::rounds::take_events;
use crate::relay::pipeline::sender::{BatchSender, SendResult, call};

/// The `last_error` of an event that is released after its call was split.
const SPLIT: &str = "a call with several events failed; this event has counted no attempt";

/// The slot and the send lock that a call holds.
type CallGuards = (Vec<OwnedSemaphorePermit>, Option<OwnedRwLockReadGuard<()>>);

/// An event whose call has ended with a [`busy`](DeliveryError::busy) error. The next call shows
/// whether the event has caused it.
type BusyEvent<M> = Option<(M, DeliveryError)>;

impl<E: OutboxEntity> BatchSender<'_, E> {
    /// Sends the lanes in as few calls as possible. The events that get no outcome stay in them.
    ///
    /// # Errors
    /// Fails if the rate limit cannot be read.
    ///
    /// # Cancel safety
    /// If cancelled, the calls in flight are cancelled too. Their events are delivered again.
    pub(in crate::relay::pipeline) async fn send_to_batch_handler(
        &mut self,
        lanes: &mut [LockedLane<E::Model>],
    ) -> Result<(), Error> {
        let state = &self.pipeline.state;
        // Another relay may have spent all tokens on a call that failed. If each relay began with
        // such a call, none could ever split it.
        let head = lanes.first().and_then(|lane| lane.events.front());
        let has_error =
            head.is_some_and(|event| event.attempts() == 0 && event.last_error().is_some());
        if has_error && state.receiver.rate_limit.is_some() {
            state.splitter.lock().start_small(unsent_events(lanes));
        }
        let mut busy = None;
        let mut split_heads = HashSet::new();
        let result = self.make_calls(lanes, &mut busy, &mut split_heads).await;
        if let Some((event, error)) = busy {
            self.record_result(event, Err(error), false);
        }
        // A failed call may have had effects. Each of its lanes therefore needs a record, which
        // detects a lost lease. A release alone would not.
        for sequence in self.outcomes.sent() {
            split_heads.remove(&sequence);
        }
        let error_of = |sequence: i64| (sequence, SPLIT.to_owned());
        let errors = split_heads.into_iter().map(error_of);
        self.outcomes.errors.extend(errors);
        result
    }

    /// Adds the first event of each lane in a call that is split to `split_heads`.
    async fn make_calls(
        &mut self,
        lanes: &mut [LockedLane<E::Model>],
        busy: &mut BusyEvent<E::Model>,
        split_heads: &mut HashSet<i64>,
    ) -> Result<(), Error> {
        let pipeline = self.pipeline;
        let interrupt_at = Instant::now() + pipeline.queue.options.delivery_timeout;
        let is_full = unsent_events(lanes) >= pipeline.limits.batch_size;
        loop {
            let (indexes, events, _guards) = self.next_call(lanes).await?;
            if events.is_empty() {
                return Ok(());
            }
            let (events, results) = self.call_handler(events).await?;
            if self.sends(&events) > 1
                && zip(&events, &results).any(|(it, result)| is_named(it, result))
            {
                self.record_named(lanes, indexes, events, results, split_heads);
                if Instant::now() >= interrupt_at {
                    break;
                }
                continue;
            }
            let errors = || results.iter().filter_map(|result| result.as_ref().err());
            let has_failure = errors().next().is_some();
            let is_overdue = has_failure
                && events
                    .iter()
                    .any(|event| self.is_overdue_if_throttled(event));
            let mut splitter = pipeline.state.splitter.lock();
            if splitter.must_split(&results, is_overdue, &pipeline.queue.store) {
                let is_timeout = errors().any(DeliveryError::is_timeout);
                if is_timeout {
                    splitter.record_timeout(events.iter().map(OutboxEvent::sequence));
                }
                for (&index, event) in zip(&indexes, events).rev() {
                    lanes[index].events.push_front(event);
                }
                for index in indexes {
                    split_heads.extend(lanes[index].events.front().map(OutboxEvent::sequence));
                }
                if is_timeout {
                    break;
                }
                continue;
            }
            drop(splitter);
            if !has_failure {
                pipeline.state.pacer.lock().record_success();
            }
            let lone_failure = zip(&events, &results)
                .filter(|_| self.sends(&events) == 1)
                .find_map(|(event, result)| Some((event, result.as_ref().err()?)));
            let handler_error = lone_failure
                .filter(|(event, error)| pipeline.state.pacer.lock().record_failure(*event, error))
                .map(|(_, error)| loggable_text(error));
            if let Some((event, error)) = busy.take() {
                self.record_result(event, Err(error.resolve_busy(!has_failure)), false);
            }
            let record = |sender: &mut Self, event, result: SendResult, is_blocked| match result {
                // A call of several events would have been split.
                Err(error) if error.is_busy() && !error.stops_sends() => {
                    *busy = Some((event, error));
                }
                result => sender.record_result(event, result, is_blocked),
            };
            self.record_call(lanes, izip!(indexes, events, results), record);
            if let Some(error) = handler_error {
                self.back_off(lanes, is_full, &error);
                return Ok(());
            }
            if unsent_events(lanes) == 0 {
                pipeline.state.splitter.lock().end_split();
            }
            // If every call is slow to fail, the failures would otherwise stay unrecorded for long.
            if has_failure && Instant::now() >= interrupt_at {
                break;
            }
        }
        self.outcomes.interrupted += unsent_events(lanes);
        Ok(())
    }

    /// Gives an outcome to the events that the error of a call names, and puts the others back.
    ///
    /// A lane ends at its first named event. That event is only released if it is not the head,
    /// because an earlier one may still fail.
    fn record_named(
        &mut self,
        lanes: &mut [LockedLane<E::Model>],
        indexes: Vec<usize>,
        events: Vec<E::Model>,
        results: Vec<SendResult>,
        split_heads: &mut HashSet<i64>,
    ) {
        let mut first_named = BTreeMap::new();
        for ((&index, event), result) in zip(&indexes, events).zip(results).rev() {
            if is_named(&event, &result) {
                let later = first_named.insert(index, (event, result));
                self.outcomes.release(later.map(|(event, _)| event));
                self.outcomes.release(lanes[index].events.drain(..));
            } else {
                lanes[index].events.push_front(event);
            }
        }
        for (index, (event, result)) in first_named {
            if lanes[index].events.is_empty() {
                self.record_result(event, result, false);
            } else {
                self.outcomes.release([event]);
                self.outcomes.interrupted += 1;
            }
        }
        let heads = indexes
            .iter()
            .filter_map(|&index| lanes[index].events.front());
        split_heads.extend(heads.map(OutboxEvent::sequence));
    }

    /// Ends the batch of a handler that keeps failing with `error`.
    ///
    /// A running relay pauses. It defers the lanes only if the batch `is_full`, so that claims
    /// reach the events behind them. A poll cannot pause, and always defers them.
    fn back_off(&mut self, lanes: &mut [LockedLane<E::Model>], is_full: bool, error: &str) {
        let is_running = self.pipeline.driver == Driver::Run;
        let mut pacer = self.pipeline.state.pacer.lock();
        if is_running {
            pacer.pause(self.pipeline.now());
        }
        let Some(delay) = pacer.deferral(is_full || !is_running) else {
            return;
        };
        let reason = format!("the handler keeps failing: {error}");
        for lane in lanes {
            self.defer_lane(std::mem::take(&mut lane.events), &reason, delay);
        }
    }

    /// Waits until a call may start, and removes its events from the lanes. It takes rate limit
    /// tokens only for this call.
    async fn next_call(
        &mut self,
        lanes: &mut [LockedLane<E::Model>],
    ) -> Result<(Vec<usize>, Vec<E::Model>, CallGuards), Error> {
        let pipeline = self.pipeline;
        self.deliver_skipped(lanes);
        if unsent_events(lanes) == 0 {
            return Ok(Default::default());
        }
        let mut guards = CallGuards::default();
        // By default, the calls after a timeout have the slots to themselves.
        if pipeline.state.receiver.concurrency.is_some() && !self.control.is_probe {
            guards.0 = pipeline.slots.take(1).await;
        }
        if let Some(lock) = self.send_lock {
            guards.1 = Some(Arc::clone(lock).read_owned().await);
        }
        let size = pipeline.state.splitter.lock().size();
        let (mut indexes, sends) = self.choose_call(lanes, size);
        if sends > 0 {
            let tokens = pipeline.wait_for_clearance(sends).await?.sends;
            // A lease may have been lost, or a circuit opened, during the wait.
            (indexes, _) = self.choose_call(lanes, tokens);
        }
        let events = take_events(lanes, &indexes);
        Ok((indexes, events, guards))
    }

    /// Counts the events that the handler does not skip.
    fn sends(&self, events: &[E::Model]) -> usize {
        let is_sent = |event: &&E::Model| !self.control.skipped.contains(event.sequence());
        events.iter().filter(is_sent).count()
    }

    /// Returns the lane index of each event of the next call, and how many of these events the
    /// handler does not skip, which is at most `size`. It chooses an event that has failed before
    /// only if no other can be sent, and then alone.
    ///
    /// With a `max_depth`, these all have the same depth. The handler's writes are one deeper than
    /// the deepest, so mixed calls could take a short chain beyond the limit.
    fn choose_call(
        &mut self,
        lanes: &mut [LockedLane<E::Model>],
        size: usize,
    ) -> (Vec<usize>, usize) {
        let mut sendable = self.sendable_events(lanes, usize::MAX);
        let is_retry = |index: &usize| {
            let head = lanes[*index].events.front();
            head.is_some_and(|event| event.attempts() > 0)
        };
        if sendable.iter().all(is_retry) {
            sendable.truncate(1);
        } else {
            sendable.retain(|index| !is_retry(index));
            // The oldest events may be a run of poison events, so test the handler with the newest.
            if self.pipeline.state.pacer.lock().suspects_handler() {
                sendable = Vec::from_iter(sendable.pop());
            }
        }
        let limits_depth = self.pipeline.queue.options.max_depth.is_some();
        let mut first_depth = None;
        let (mut chosen, mut sends) = (Vec::new(), 0);
        let mut positions = vec![0; lanes.len()];
        for index in sendable {
            if sends == size {
                break;
            }
            let event = &lanes[index].events[positions[index]];
            if !self.control.skipped.contains(event.sequence()) {
                let own_depth = limits_depth.then(|| depth(event.headers()));
                if *first_depth.get_or_insert(own_depth) != own_depth {
                    continue;
                }
                sends += 1;
            }
            positions[index] += 1;
            chosen.push(index);
        }
        (chosen, sends)
    }

    /// Calls the delivery in a worker, so that a handler that blocks delays no other subscription.
    async fn call_handler(
        &mut self,
        events: Vec<E::Model>,
    ) -> Result<(Vec<E::Model>, Vec<SendResult>), Error> {
        let pipeline = self.pipeline;
        let delivery = Arc::clone(&pipeline.queue.delivery);
        let (sender, limits) = (self.control.sender, self.limits());
        let (reply, ended) = oneshot::channel();
        let worker = async move {
            let results = call(&*delivery, sender, &events, limits).await;
            drop(reply.send((events, results)));
        };
        let mut workers = Workers::new(pipeline.queue.context.spawns_calls);
        let worker = worker.in_current_span().boxed();
        workers.start(vec![worker], &pipeline.slots.blocking);
        workers.next().await;
        ended.await.map_err(|_| {
            let reason = "the runtime has cancelled the handler's task";
            Error::retryable("delivering events", reason)
        })
    }
}

/// Returns whether the handler has limited its error to some events, and `event` is among them.
fn is_named(event: &impl OutboxEvent, result: &SendResult) -> bool {
    result.as_ref().is_err_and(|error| error.is_for(event.id()))
}

fn unsent_events<M>(lanes: &[LockedLane<M>]) -> usize {
    lanes.iter().map(|lane| lane.events.len()).sum()
}
