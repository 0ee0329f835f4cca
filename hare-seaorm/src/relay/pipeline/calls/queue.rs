//! The lanes of one batch, from which workers take their calls.
//!
//! A worker owns a lane during a call, so the key stays locked until the call has really ended,
//! even if it blocks its thread beyond its timeout or after the relay was dropped.
//!
//! Invariant: a lane keeps its deliveries until it ends, so that they are recorded together. Tested
//! in `tests/relay/lanes.rs`.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::connection::PoolPermit;
use crate::delivery::{BatchLimits, DeliveryError, OutboxDelivery, Receipt};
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
    ready: VecDeque<CallLane<M>>,
    /// The number of workers that have not taken their first lane yet.
    new_workers: usize,
    /// Whether each lane ends with its current call.
    ends_lanes: bool,
    ended: Vec<EndedCall<M>>,
}

/// A lane and the events of it that have been delivered.
pub(super) struct CallLane<M> {
    pub(super) delivered: Vec<(M, Receipt)>,
    /// Skipped events that followed a delivered event. They count as delivered too.
    pub(super) skipped: Vec<M>,
    pub(super) unsent: LockedLane<M>,
}

/// A call that has returned.
pub(super) struct EndedCall<M> {
    pub(super) sequence: i64,
    /// `None` if the event was delivered.
    pub(super) failure: Option<(M, DeliveryError)>,
    /// The position of its start among the pipeline's calls.
    pub(super) number: u64,
    /// Includes the wait for a thread.
    pub(super) duration: Duration,
    /// The number of skipped events that directly follow a delivered event.
    pub(super) skipped: usize,
    /// The lane, if it ends here.
    pub(super) lane: Option<CallLane<M>>,
}

impl<M: OutboxEvent> CallQueue<M> {
    pub(super) fn new<E: OutboxEntity<Model = M>>(
        sender: &BatchSender<'_, E>,
        lanes: Vec<LockedLane<M>>,
    ) -> Self {
        let new_lane = |unsent| CallLane {
            delivered: Vec::new(),
            skipped: Vec::new(),
            unsent,
        };
        Self {
            delivery: Arc::clone(&sender.pipeline.queue.delivery),
            control: Arc::clone(&sender.control),
            limits: sender.limits(),
            next_number: Arc::clone(&sender.pipeline.slots.next_number),
            state: Mutex::new(State {
                ended: Vec::with_capacity(lanes.len()),
                ready: lanes.into_iter().map(new_lane).collect(),
                new_workers: 0,
                ends_lanes: false,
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
    pub(super) fn close(&self) -> VecDeque<CallLane<M>> {
        let mut state = self.state.lock();
        state.ends_lanes = true;
        let kept = state.new_workers.min(state.ready.len());
        state.ready.split_off(kept)
    }

    /// Removes the waiting lanes that have deliveries. The others end after one more call.
    pub(super) fn interrupt(&self) -> VecDeque<CallLane<M>> {
        self.state.lock().ends_lanes = true;
        self.take_ready(|lane| !lane.delivered.is_empty())
    }

    /// Removes the lanes whose next call may not start.
    pub(super) fn take_refused(&self) -> VecDeque<CallLane<M>> {
        self.take_ready(|lane| !self.limits.may_start(&lane.unsent.events[0]))
    }

    fn take_ready(&self, is_taken: impl Fn(&CallLane<M>) -> bool) -> VecDeque<CallLane<M>> {
        let mut state = self.state.lock();
        let (taken, kept) = state.ready.drain(..).partition(is_taken);
        state.ready = kept;
        taken
    }

    /// Returns a worker that makes one call, and starts further ones for `reuse_time` from now.
    /// `pool_permit` is for its first call.
    pub(super) fn worker(
        self: Arc<Self>,
        reuse_time: Duration,
        mut pool_permit: Option<PoolPermit>,
    ) -> impl Future<Output = ()> {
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
                let sequence = event.sequence();
                let (failure, skipped) = match self.send(&event, pool_permit.take()).await {
                    Ok(receipt) => {
                        lane.delivered.push((event, receipt));
                        let skipped = self.control.skipped.take_leading(&mut lane.unsent.events);
                        let count = skipped.len();
                        lane.skipped.extend(skipped);
                        (None, count)
                    }
                    Err(error) => (Some((event, error)), 0),
                };
                let mut state = self.state.lock();
                let now = Instant::now();
                let lane = if failure.is_some() || state.ends_lanes || lane.unsent.events.is_empty()
                {
                    Some(lane)
                } else {
                    state.ready.push_back(lane);
                    None
                };
                let duration = now - std::mem::replace(&mut started_at, now);
                state.ended.push(EndedCall {
                    sequence,
                    failure,
                    number,
                    duration,
                    skipped,
                    lane,
                });
                if now < ends_at {
                    next = self.start_call(&mut state);
                }
            }
        }
    }

    fn start_call(&self, state: &mut State<M>) -> Option<(u64, M, CallLane<M>)> {
        let mut lane = state.ready.pop_front()?;
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        Some((number, lane.unsent.events.pop_front()?, lane))
    }

    async fn send(&self, event: &M, pool_permit: Option<PoolPermit>) -> SendResult {
        self.limits.check_may_start(event)?;
        let events = std::slice::from_ref(event);
        let sender = self.control.sender;
        let limits = self
            .limits
            .clone()
            .with_pool_permits(Vec::from_iter(pool_permit));
        let mut results = call(&*self.delivery, sender, events, limits).await;
        results.remove(0).inspect_err(|error| {
            // The circuit must be open before the next call gets this one's slot.
            if error.stops_sends() {
                self.control
                    .record_outage(event.sequence(), event.topic(), error);
            }
        })
    }
}
