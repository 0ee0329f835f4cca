//! Sends the lanes of a batch as individual calls, for functions and webhooks.
//!
//! A *worker* holds one of the pipeline's slots, and passes one event to the outermost delivery.
//! The batch starts workers as slots become free, has each lane settled when it ends, and
//! releases the lanes that have waited too long. A lane of slow calls ends early, and the pipeline
//! claims its rest again. `batch_handler` uses the same workers for calls with several events.
//!
//! Invariant: neither the outcome of a call nor the next event of its key waits for the calls of
//! other keys, unless those occupy every slot or decide on a `busy` error. Tested in
//! `tests/relay/handlers.rs`.

mod batch_handler;
mod blocking;
mod busy;
mod queue;
mod slots;
mod workers;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{Fuse, FusedFuture};
use tokio::sync::{OwnedRwLockReadGuard, OwnedSemaphorePermit};
use tokio::time::{Instant, sleep_until};
use tracing::Instrument;

use super::Pipeline;
use super::sender::BatchSender;
use super::tokens::Clearance;
use crate::delivery::BatchPermit;
use crate::error::Error;
use crate::outbox::OutboxEntity;
use crate::relay::batch::key_locks::LockedLane;
use crate::relay::batch::suspects::SendLock;
use crate::relay::planner::HeldWork;
use busy::BusyCall;
use queue::{CallLane, CallQueue, EndedCall};
pub(super) use slots::{CallSlots, HeldWorkGuard};
use workers::Workers;

/// How long an outcome waits for others of its batch, with which it shares a statement.
const SETTLE_WINDOW: Duration = Duration::from_millis(50);

/// How long a batch of a running relay may start calls. Other relays can then take the rest.
const MAX_START_DELAY: Duration = Duration::from_millis(250);

/// How long the lanes of any batch may continue. This limits the calls that a crash repeats.
const MAX_LANE_TIME: Duration = Duration::from_secs(1);

/// How long a worker starts further calls, so that instant calls do not cost a task each.
const WORKER_REUSE_TIME: Duration = Duration::from_millis(2);

/// The permission to start some workers.
struct Admission {
    /// Has a send for each worker, and none if the rate limit allows no call soon.
    clearance: Clearance,
    /// Empty for a probe, for which other calls must not have to wait.
    slots: Vec<OwnedSemaphorePermit>,
    permit: Option<BatchPermit>,
    send_lock: Option<Arc<OwnedRwLockReadGuard<()>>>,
}

/// The calls of one batch.
struct Calls<'s, 'a, E: OutboxEntity> {
    sender: &'s mut BatchSender<'a, E>,
    queue: Arc<CallQueue<E::Model>>,
    workers: Workers,
    held: HeldWork,
    busy: Vec<BusyCall<E::Model>>,
    /// Kept while lanes are waiting, so that the batches start in order.
    permit: Option<BatchPermit>,
    settle_at: Option<Instant>,
    close_at: Option<Instant>,
    /// `None` once the lanes have been interrupted.
    interrupt_at: Option<Instant>,
    check_busy_at: Option<Instant>,
    /// Until this time, a call can end without ending its worker, and so without waking the batch.
    reuse_until: Instant,
}

impl<E: OutboxEntity> BatchSender<'_, E> {
    /// Sends the lanes, and gives every event an outcome. `claims_continue` means that the pipeline
    /// keeps claiming in the meantime, so that the batch need not send all its events itself.
    ///
    /// # Errors
    /// Fails if the rate limit cannot be read. The remaining events are released.
    ///
    /// # Cancel safety
    /// If cancelled, the calls in flight are cancelled too. Their events are delivered again.
    pub(super) async fn send_as_calls(
        &mut self,
        mut lanes: Vec<LockedLane<E::Model>>,
        held_work: Option<HeldWorkGuard<'_>>,
        claims_continue: bool,
    ) -> Result<(), Error> {
        let now = Instant::now();
        let skipped = self.deliver_skipped(&mut lanes);
        self.pipeline.slots.record_skipped(skipped, now);
        lanes.retain(|lane| !lane.events.is_empty());
        let mut calls = Calls {
            held: HeldWork {
                events: lanes.iter().map(|lane| lane.events.len()).sum(),
                lanes: lanes.len(),
            },
            queue: Arc::new(CallQueue::new(self, lanes)),
            workers: Workers::new(self.pipeline.queue.context.spawns_calls),
            sender: self,
            busy: Vec::new(),
            permit: None,
            settle_at: None,
            check_busy_at: None,
            close_at: claims_continue.then_some(now + MAX_START_DELAY),
            interrupt_at: Some(now + MAX_LANE_TIME),
            reuse_until: now,
        };
        let result = calls.run(held_work).await;
        let mut busy = calls.busy;
        if claims_continue {
            self.wait_for_later_calls(&mut busy).await;
        }
        self.record_outages(busy);
        result
    }
}

impl<E: OutboxEntity> Calls<'_, '_, E> {
    async fn run(&mut self, mut held_work: Option<HeldWorkGuard<'_>>) -> Result<(), Error> {
        let pipeline = self.sender.pipeline;
        let mut result = Ok(());
        let mut stopping = pin!(pipeline.stop.requested().fuse());
        let mut admitting = pin!(Fuse::terminated());
        loop {
            let timer = self.advance();
            if let Some(held_work) = &mut held_work {
                held_work.set(self.held);
            }
            let waiting = self.queue.waiting_lanes();
            if waiting == 0 {
                admitting.set(Fuse::terminated());
                self.permit = None;
                if self.workers.is_empty() {
                    return result;
                }
            } else if admitting.is_terminated() {
                let is_probe = self.sender.control.is_probe;
                let permit = self.permit.take();
                admitting
                    .set(admit(pipeline, waiting, is_probe, permit, self.sender.send_lock).fuse());
            }
            tokio::select! {
                biased;
                () = &mut stopping => self.close(),
                () = self.workers.next() => self.workers.yield_if_inline().await,
                admission = &mut admitting => match admission {
                    Ok(admission) if admission.clearance.sends > 0 => self.start_workers(admission),
                    refusal => {
                        result = refusal.map(drop);
                        self.close();
                    }
                },
                () = sleep_until(timer.unwrap_or(self.reuse_until)), if timer.is_some() => {}
            }
        }
    }

    /// Handles the calls that have ended and the timers that are due. Returns the next timer.
    fn advance(&mut self) -> Option<Instant> {
        let now = Instant::now();
        for call in self.queue.take_ended() {
            self.record(call, now);
        }
        self.decide_busy_calls(now);
        if self.is_rate_limited() {
            // These lanes would waste tokens.
            self.release(self.queue.take_refused());
        }
        if self.close_at.is_some_and(|at| at <= now) {
            if self.sender.pipeline.slots.admitting.receiver_count() > 0 {
                // The calls are not short of slots, so the pipeline would only claim them again.
                self.close_at = Some(now + MAX_START_DELAY);
            } else {
                self.close();
            }
        }
        if self.interrupt_at.take_if(|at| *at <= now).is_some() {
            for lane in self.queue.interrupt() {
                self.end_lane(lane, true);
            }
        }
        if self.settle_at.take_if(|at| *at <= now).is_some() && self.held.lanes > 0 {
            self.sender.settle_early();
        }
        if now <= self.reuse_until || !self.sender.outcomes.is_empty() {
            self.settle_at.get_or_insert(now + SETTLE_WINDOW);
        }
        let timers = [
            self.settle_at,
            self.close_at,
            self.interrupt_at,
            self.check_busy_at,
        ];
        timers.into_iter().flatten().min()
    }

    fn decide_busy_calls(&mut self, now: Instant) {
        self.sender.blame_busy_calls(&mut self.busy);
        if self.check_busy_at.take_if(|at| *at <= now).is_some()
            && !self.sender.expects_later_calls()
        {
            self.sender.record_outages(std::mem::take(&mut self.busy));
        }
        if !self.busy.is_empty() {
            self.check_busy_at.get_or_insert(now + busy::CHECK_INTERVAL);
        }
    }

    fn start_workers(&mut self, mut admission: Admission) {
        let Clearance {
            sends,
            mut pool_permits,
        } = admission.clearance;
        // A token or a pool permit is for only one call.
        let reuse_time = if self.is_rate_limited() || !pool_permits.is_empty() {
            Duration::ZERO
        } else {
            WORKER_REUSE_TIME
        };
        let mut workers = Vec::new();
        for _ in 0..sends.min(self.queue.waiting_lanes()) {
            let guards = (admission.slots.pop(), admission.send_lock.clone());
            let worker = Arc::clone(&self.queue).worker(reuse_time, pool_permits.pop());
            workers.push(worker.map(|()| drop(guards)).in_current_span().boxed());
        }
        self.workers
            .start(workers, &self.sender.pipeline.slots.blocking);
        self.reuse_until = Instant::now() + reuse_time;
        self.settle_at
            .get_or_insert(self.reuse_until + SETTLE_WINDOW);
        self.permit = admission.permit;
    }

    fn record(&mut self, call: EndedCall<E::Model>, now: Instant) {
        let slots = &self.sender.pipeline.slots;
        slots.record(&call, self.sender.control.destination(call.sequence), now);
        slots.record_skipped(call.skipped, now);
        self.held.events -= 1 + call.skipped;
        let is_interrupted = call.failure.is_none() && self.interrupt_at.is_none();
        match call.failure {
            Some((event, error)) if error.is_busy() => self.busy.push(BusyCall {
                event,
                error,
                number: call.number,
            }),
            Some((event, error)) => self.sender.record_result(event, Err(error), false),
            None => {}
        }
        if let Some(lane) = call.lane {
            self.end_lane(lane, is_interrupted);
        }
    }

    /// Starts no further worker, and releases the lanes that are waiting for one.
    fn close(&mut self) {
        self.close_at = None;
        self.release(self.queue.close());
    }

    fn release(&mut self, lanes: impl IntoIterator<Item = CallLane<E::Model>>) {
        for lane in lanes {
            self.end_lane(lane, false);
        }
    }

    /// Gives the events of a lane their outcomes. `is_interrupted` means that the lane could have
    /// continued, and ends only to be recorded.
    fn end_lane(&mut self, lane: CallLane<E::Model>, is_interrupted: bool) {
        let unsent = lane.unsent.events;
        self.held.lanes -= 1;
        self.held.events -= unsent.len();
        for (event, receipt) in lane.delivered {
            self.sender.record_result(event, Ok(receipt), false);
        }
        self.sender.outcomes.delivered.extend(lane.skipped);
        if is_interrupted {
            self.sender.outcomes.interrupted += unsent.len();
        }
        self.sender.release_lane(unsent);
    }

    fn is_rate_limited(&self) -> bool {
        self.sender.pipeline.state.receiver.rate_limit.is_some()
    }
}

/// Waits until some of `wanted` workers may start.
async fn admit<E: OutboxEntity>(
    pipeline: &Pipeline<'_, E>,
    mut wanted: usize,
    is_probe: bool,
    mut permit: Option<BatchPermit>,
    send_lock: Option<&SendLock>,
) -> Result<Admission, Error> {
    let mut slots = Vec::new();
    if !is_probe {
        if permit.is_none() {
            permit = pipeline.gate.acquire().await;
        }
        slots = pipeline.slots.take(wanted).await;
        wanted = slots.len();
    }
    let _admitting = pipeline.slots.admitting.subscribe();
    let send_lock = match send_lock {
        Some(lock) => Some(Arc::new(Arc::clone(lock).read_owned().await)),
        None => None,
    };
    // Pool permits come after the send lock, whose exclusive holder may need one.
    Ok(Admission {
        clearance: pipeline.wait_for_clearance(wanted).await?,
        slots,
        permit,
        send_lock,
    })
}
