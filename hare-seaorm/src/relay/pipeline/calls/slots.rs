//! The state that the individual calls of a pipeline share across batches.

use std::collections::HashMap;
use std::iter::from_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::Instant;

use super::blocking::Blocking;
use super::queue::EndedCall;
use crate::relay::limits::breaker::Destination;
use crate::relay::planner::{CallTimes, HeldWork, Limits};

/// Has one slot for each call that the pipeline may have in flight.
pub(in crate::relay::pipeline) struct CallSlots {
    concurrency: usize,
    semaphore: Arc<Semaphore>,
    /// Numbers the calls in the order in which they start.
    pub(super) next_number: Arc<AtomicU64>,
    /// Held by the batch that waits for other batches to explain a `busy` error.
    pub(super) busy_wait: AsyncMutex<()>,
    /// Has a subscriber for each batch that has free slots, and waits for tokens, pool permits or
    /// the send lock.
    pub(super) admitting: watch::Sender<()>,
    /// Has a subscriber for each batch that only sends events whose last calls have timed out.
    pub(in crate::relay::pipeline) after_timeout: watch::Sender<()>,
    pub(super) blocking: Arc<Blocking>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    held: HeldWork,
    times: CallTimes,
    /// The highest number of a call that has ended.
    last_ended: u64,
    /// The highest number of a call that each destination has accepted.
    last_accepted: HashMap<Destination, u64>,
}

impl CallSlots {
    pub(in crate::relay::pipeline) fn new(concurrency: usize) -> Self {
        Self {
            concurrency,
            semaphore: Arc::new(Semaphore::new(concurrency)),
            next_number: Arc::default(),
            busy_wait: AsyncMutex::default(),
            admitting: watch::Sender::new(()),
            after_timeout: watch::Sender::new(()),
            blocking: Arc::default(),
            state: Mutex::default(),
        }
    }

    /// Waits for a slot, and returns it with the other free ones, up to `wanted` in total.
    pub(super) async fn take(&self, wanted: usize) -> Vec<OwnedSemaphorePermit> {
        let first = Arc::clone(&self.semaphore).acquire_owned().await;
        let others = from_fn(|| Arc::clone(&self.semaphore).try_acquire_owned().ok());
        first.into_iter().chain(others).take(wanted).collect()
    }

    /// Counts a new batch as held work.
    pub(in crate::relay::pipeline) fn hold(&self, events: usize) -> HeldWorkGuard<'_> {
        let mut held_work = HeldWorkGuard {
            slots: self,
            work: HeldWork::default(),
        };
        held_work.set(HeldWork {
            events,
            lanes: events,
        });
        held_work
    }

    /// Returns the limits for the next claim, or `None` if the pipeline holds enough work.
    pub(in crate::relay::pipeline) fn narrow(&self, limits: Limits) -> Option<Limits> {
        let state = self.state.lock();
        state.times.narrow(limits, state.held, Instant::now())
    }

    /// Returns the number of calls in flight, or 0 while a lane waits to start. Each of them may be
    /// the last of its batch.
    pub(in crate::relay::pipeline) fn draining_calls(&self) -> usize {
        let lanes = self.state.lock().held.lanes;
        if lanes <= self.used_slots() { lanes } else { 0 }
    }

    fn used_slots(&self) -> usize {
        self.concurrency - self.semaphore.available_permits()
    }

    /// Returns whether a call is waiting to start, or has started after all that have ended.
    pub(super) fn has_later_calls(&self) -> bool {
        let state = self.state.lock();
        state.held.lanes > self.used_slots()
            || self.next_number.load(Ordering::Relaxed) > state.last_ended + 1
    }

    pub(super) fn record<M>(&self, call: &EndedCall<M>, destination: Destination, now: Instant) {
        let mut state = self.state.lock();
        state.last_ended = call.number.max(state.last_ended);
        if !matches!(&call.failure, Some((_, error)) if error.is_not_started()) {
            state.times.record(call.duration, now);
        }
        if call.failure.is_none() {
            let last = state.last_accepted.entry(destination).or_default();
            *last = call.number.max(*last);
        }
    }

    /// Counts skipped events as instant calls, so that their backlog is claimed in full batches.
    pub(super) fn record_skipped(&self, events: usize, now: Instant) {
        for _ in 0..events {
            self.state.lock().times.record(Duration::ZERO, now);
        }
    }

    /// Returns whether `destination` has accepted a call that started after the one with `number`.
    pub(super) fn has_accepted_after(&self, destination: Destination, number: u64) -> bool {
        self.state.lock().last_accepted.get(&destination) > Some(&number)
    }
}

/// One batch's part of the held work, which counts until this value is dropped.
pub(in crate::relay::pipeline) struct HeldWorkGuard<'a> {
    slots: &'a CallSlots,
    work: HeldWork,
}

impl HeldWorkGuard<'_> {
    pub(super) fn set(&mut self, work: HeldWork) {
        let held = &mut self.slots.state.lock().held;
        held.events = held.events - self.work.events + work.events;
        held.lanes = held.lanes - self.work.lanes + work.lanes;
        self.work = work;
    }
}

impl Drop for HeldWorkGuard<'_> {
    fn drop(&mut self) {
        self.set(HeldWork::default());
    }
}
