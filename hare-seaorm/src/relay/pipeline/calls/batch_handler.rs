//! Sends the lanes of a batch to a batch handler, in one call unless that fails.
//!
//! The calls of one batch are sequential, and each takes the first events that are left. A failed
//! call puts its events back, and the [`Splitter`](crate::relay::batch::splitter::Splitter) makes
//! the next one smaller.
//!
//! Invariant: an event fails only in a call that has no other event. Tested in
//! `tests/it/subscriptions/handlers/batches.rs`.

use std::collections::HashSet;
use std::iter::zip;
use std::sync::Arc;

use futures_util::FutureExt;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::Instrument;

use super::workers::Workers;
use crate::delivery::DeliveryError;
use crate::error::Error;
use crate::event::cause::depth;
use crate::outbox::{OutboxEntity, OutboxEvent};
use crate::relay::batch::key_locks::LockedLane;
use crate::relay::pipeline::sender::{BatchSender, SendResult, call};

/// The `last_error` of an event that is released after its call was split.
const SPLIT: &str = "a call with several events failed; this event has counted no attempt";

/// An event whose call has ended with a [`busy`](DeliveryError::busy) error. The next call shows
/// whether the event has caused it.
type BusyEvent<M> = Option<(M, DeliveryError)>;

impl<E: OutboxEntity> BatchSender<'_, E> {
    /// Sends the lanes. The caller must release the events that remain in them.
    ///
    /// # Errors
    /// Fails if the rate limit cannot be read.
    ///
    /// # Cancel safety
    /// If cancelled, the call in flight is cancelled too. Its events are delivered again.
    pub(in crate::relay::pipeline) async fn send_to_batch_handler(
        &mut self,
        lanes: &mut [LockedLane<E::Model>],
    ) -> Result<(), Error> {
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
        let mut splitter = std::mem::take(&mut *pipeline.splitter.lock());
        // An event keeps its token while its call is split. If it needed another, a low limit could
        // end every batch before the failing event is alone.
        let mut tokens = 0;
        loop {
            self.deliver_skipped(lanes);
            let _send_lock = match self.send_lock {
                Some(lock) => Some(lock.read().await),
                None => None,
            };
            let mut sendable = self.sendable_events(lanes, usize::MAX);
            if tokens == 0 && !sendable.is_empty() {
                let wanted = lanes.iter().map(|lane| self.sends(&lane.events)).sum();
                tokens = pipeline.wait_for_clearance(wanted).await?.sends;
                // A lease may have been lost, or a circuit opened, during the wait.
                sendable = self.sendable_events(lanes, usize::MAX);
            }
            let (indexes, events) = self.take_call(lanes, sendable, splitter.size().min(tokens));
            if events.is_empty() {
                return Ok(());
            }
            let (events, results) = self.call_handler(events).await?;
            let has_failure = results.iter().any(Result::is_err);
            let is_overdue = has_failure
                && events
                    .iter()
                    .any(|event| self.is_overdue_if_throttled(event));
            if splitter.must_split(&results, is_overdue, &pipeline.queue.store) {
                for (&index, event) in zip(&indexes, events).rev() {
                    lanes[index].events.push_front(event);
                }
                for index in indexes {
                    split_heads.extend(lanes[index].events.front().map(OutboxEvent::sequence));
                }
                continue;
            }
            tokens -= self.sends(&events);
            if let Some((event, error)) = busy.take() {
                self.record_result(event, Err(error.resolve_busy(!has_failure)), false);
            }
            *busy = self.record_call(lanes, indexes, events, results);
            let unsent: usize = lanes.iter().map(|lane| lane.events.len()).sum();
            // If every call hangs, the failures would otherwise stay unrecorded for n timeouts.
            if has_failure && unsent > 0 && Instant::now() >= interrupt_at {
                self.outcomes.interrupted += unsent;
                *pipeline.splitter.lock() = splitter;
                return Ok(());
            }
        }
    }

    /// Counts the events that the handler does not skip.
    fn sends<'e>(&self, events: impl IntoIterator<Item = &'e E::Model>) -> usize {
        let is_sent = |event: &&E::Model| !self.control.skipped.contains(event.sequence());
        events.into_iter().filter(is_sent).count()
    }

    /// Removes the events of one call from the lanes, and returns them with their lane indexes. It
    /// stops after `size` events that the handler does not skip.
    ///
    /// With a `max_depth`, these all have the same depth. The handler's writes are one deeper than
    /// the deepest, so mixed calls could take a short chain beyond the limit.
    fn take_call(
        &self,
        lanes: &mut [LockedLane<E::Model>],
        sendable: Vec<usize>,
        mut size: usize,
    ) -> (Vec<usize>, Vec<E::Model>) {
        let limits_depth = self.pipeline.queue.options.max_depth.is_some();
        let mut first_depth = None;
        let mut taken = Vec::new();
        for index in sendable {
            let lane = &mut lanes[index].events;
            let Some(event) = lane.front().filter(|_| size > 0) else {
                break;
            };
            if !self.control.skipped.contains(event.sequence()) {
                let own_depth = limits_depth.then(|| depth(event.headers()));
                if *first_depth.get_or_insert(own_depth) != own_depth {
                    continue;
                }
                size -= 1;
            }
            taken.extend(lane.pop_front().map(|event| (index, event)));
        }
        taken.into_iter().unzip()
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
        ended.await.map_err(|_| Error::Retryable {
            what: "delivering events",
            reason: "the runtime has cancelled the handler's task".to_owned(),
            source: None,
        })
    }

    /// Gives the events of a call their outcomes, except for one that may have caused a `busy`
    /// error. A lane ends at its first event that is not delivered.
    fn record_call(
        &mut self,
        lanes: &mut [LockedLane<E::Model>],
        indexes: Vec<usize>,
        events: Vec<E::Model>,
        results: Vec<SendResult>,
    ) -> BusyEvent<E::Model> {
        let mut busy = None;
        let mut ended_lanes = HashSet::new();
        for ((index, event), result) in zip(indexes, events).zip(results) {
            let is_blocked = ended_lanes.contains(&index);
            if result.is_err() {
                ended_lanes.insert(index);
                self.outcomes.release(lanes[index].events.drain(..));
            }
            match result {
                // A call of several events would have been split.
                Err(error) if error.is_busy() && !error.stops_sends() => {
                    busy = Some((event, error));
                }
                result => self.record_result(event, result, is_blocked),
            }
        }
        busy
    }
}
