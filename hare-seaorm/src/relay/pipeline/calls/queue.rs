//! The lanes of one batch, from which workers take their calls.
//!
//! A worker owns a lane during a call, so the key stays locked until the call has really ended,
//! even if it blocks its thread beyond its timeout or after the relay was dropped.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::delivery::{BatchLimits, OutboxDelivery};
use crate::outbox::{OutboxEntity, OutboxEvent};
use crate::relay::batch::key_locks::LockedLane;
use crate::relay::pipeline::control::BatchControl;
use crate::relay::pipeline::sender::{BatchSender, SendResult, call};

pub(super) struct CallQueue<M> {
    delivery: Arc<dyn OutboxDelivery<M>>,
    control: Arc<BatchControl>,
    limits: BatchLimits,
    next_number: Arc<AtomicU64>,
    state: Mutex<State<M>>,
}

struct State<M> {
    /// The lanes that have no call in flight. None is empty.
    ready: VecDeque<LockedLane<M>>,
    /// The number of workers that have not taken their first lane yet.
    new_workers: usize,
    /// Whether each lane ends with its current call.
    is_closed: bool,
    ended: Vec<EndedCall<M>>,
}

/// A call that has returned.
pub(super) struct EndedCall<M> {
    pub(super) event: M,
    pub(super) result: SendResult,
    /// The position of its start among the pipeline's calls.
    pub(super) number: u64,
    /// Includes the wait for a thread.
    pub(super) duration: Duration,
    /// The skipped events that directly follow a delivered event. They count as delivered too.
    pub(super) skipped: Vec<M>,
    /// The rest of the lane, if the lane ends here.
    pub(super) rest: Option<LockedLane<M>>,
}

impl<M: OutboxEvent> CallQueue<M> {
    pub(super) fn new<E: OutboxEntity<Model = M>>(
        sender: &BatchSender<'_, E>,
        lanes: Vec<LockedLane<M>>,
    ) -> Self {
        Self {
            delivery: Arc::clone(&sender.pipeline.queue.delivery),
            control: Arc::clone(&sender.control),
            limits: sender.limits(),
            next_number: Arc::clone(&sender.pipeline.slots.next_number),
            state: Mutex::new(State {
                ended: Vec::with_capacity(lanes.len()),
                ready: lanes.into(),
                new_workers: 0,
                is_closed: false,
            }),
        }
    }

    /// Returns the number of lanes that need a worker.
    pub(super) fn waiting_lanes(&self) -> usize {
        let state = self.state.lock();
        state.ready.len().saturating_sub(state.new_workers)
    }

    pub(super) fn take_ended(&self) -> Vec<EndedCall<M>> {
        std::mem::take(&mut self.state.lock().ended)
    }

    /// Removes the lanes that need a worker, and makes the others end after one more call.
    pub(super) fn close(&self) -> VecDeque<LockedLane<M>> {
        let mut state = self.state.lock();
        state.is_closed = true;
        let kept = state.new_workers.min(state.ready.len());
        state.ready.split_off(kept)
    }

    /// Removes the lanes whose next call may not start.
    pub(super) fn take_refused(&self) -> VecDeque<LockedLane<M>> {
        let mut state = self.state.lock();
        let lanes = state.ready.drain(..);
        let (allowed, refused) = lanes.partition(|lane| self.limits.may_start(&lane.events[0]));
        state.ready = allowed;
        refused
    }

    /// Returns a worker that makes one call, and starts further ones for `reuse_time` from now.
    pub(super) fn worker(self: Arc<Self>, reuse_time: Duration) -> impl Future<Output = ()> {
        self.state.lock().new_workers += 1;
        let mut started_at = Instant::now();
        let ends_at = started_at + reuse_time;
        async move {
            let mut next = {
                let mut state = self.state.lock();
                state.new_workers -= 1;
                self.start_call(&mut state)
            };
            while let Some((number, event, mut lane)) = next.take() {
                let result = self.send(&event).await;
                let skipped = match result {
                    Ok(_) => self.control.skipped.take_leading(&mut lane.events),
                    Err(_) => Vec::new(),
                };
                let mut state = self.state.lock();
                let now = Instant::now();
                let rest = if result.is_err() || state.is_closed || lane.events.is_empty() {
                    Some(lane)
                } else {
                    state.ready.push_back(lane);
                    None
                };
                let duration = now - std::mem::replace(&mut started_at, now);
                state.ended.push(EndedCall {
                    event,
                    result,
                    number,
                    duration,
                    skipped,
                    rest,
                });
                if now < ends_at {
                    next = self.start_call(&mut state);
                }
            }
        }
    }

    fn start_call(&self, state: &mut State<M>) -> Option<(u64, M, LockedLane<M>)> {
        let mut lane = state.ready.pop_front()?;
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        Some((number, lane.events.pop_front()?, lane))
    }

    async fn send(&self, event: &M) -> SendResult {
        self.limits.check_may_start(event)?;
        let events = std::slice::from_ref(event);
        let mut results = call(&*self.delivery, events, self.limits.clone()).await;
        results.remove(0).inspect_err(|error| {
            // The circuit must be open before the next call gets this one's slot.
            if error.stops_sends() {
                self.control
                    .record_outage(event.sequence(), event.topic(), error);
            }
        })
    }
}
