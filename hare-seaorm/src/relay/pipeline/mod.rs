//! The pipeline of one receiver, which claims, delivers and settles that receiver's events.
//!
//! Invariant: a slow receiver delays only its own events, the later events of their keys, and
//! [oversized](super::limits::memory) events of subscriptions. A batch holds no turn, and each
//! pipeline has a guaranteed share of the memory. Tested in `tests/relay/pipelines.rs`.
//!
//! A pipeline runs one claim at a time, while its earlier batches are delivered and settled. A
//! batch is sent in `rounds`, or as individual `calls` whose outcomes are settled as they arrive.

mod batch;
mod batch_wait;
mod calls;
mod claim;
mod control;
mod disabling;
mod exclusion;
mod fitting;
mod in_flight;
mod keys;
mod ownership;
mod parking;
pub(super) mod poll;
mod retries;
mod rounds;
mod sender;
pub(super) mod settle;
mod tokens;
mod wait;

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::FutureExt;
use futures_util::future::join_all;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;
use tracing::{Instrument, debug_span};

use super::limits::memory::MemoryAccount;
use super::limits::rate_limit;
use super::observer::{PollFailed, Report};
use super::planner::{Capacity, ClaimPlanner, Limits, NextClaim};
use super::shared::queue::Queue;
use super::shared::state::PipelineState;
use crate::delivery::{BatchGate, StopSignal};
use crate::error::Error;
use crate::logs::Chain;
use crate::outbox::OutboxEntity;
use crate::outbox::topics::TopicFilter;
use batch::Batch;
use calls::CallSlots;
use claim::ClaimStep;
use in_flight::{BatchKind, BatchSize, InFlightBatches};
pub(crate) use sender::is_inside_delivery;
use wait::Schedule;

/// How the pipelines are driven.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Driver {
    /// They run until the relay stops.
    Run,
    /// They claim up to `limit` events in total, for `poll_once` or `flush`.
    Poll { limit: usize },
}

/// Runs the pipelines of `queue` until `stop` is requested and their batches have ended.
pub(super) async fn run_pipelines<E: OutboxEntity>(queue: &Queue<'_, E>, stop: &StopSignal) {
    let pipelines = Pipeline::all(queue, stop, Driver::Run);
    let mut running = Vec::new();
    for pipeline in &pipelines {
        running.push(pipeline.run().boxed());
    }
    join_all(running).await;
}

pub(super) struct Pipeline<'r, E: OutboxEntity> {
    queue: &'r Queue<'r, E>,
    /// The position of this pipeline among those of the queue.
    index: usize,
    state: Arc<PipelineState>,
    /// The relay's topics that are routed to this receiver.
    topics: &'r TopicFilter,
    limits: Limits,
    gate: BatchGate,
    slots: CallSlots,
    /// A pipeline that waits for a batch to fill does not count its events again before this time.
    next_preview_at: Mutex<Option<Instant>>,
    memory: MemoryAccount<'r>,
    stop: &'r StopSignal,
    driver: Driver,
}

impl<'r, E: OutboxEntity> Pipeline<'r, E> {
    /// Creates a pipeline for each receiver.
    pub(super) fn all(queue: &'r Queue<'r, E>, stop: &'r StopSignal, driver: Driver) -> Vec<Self> {
        let pipeline = |(index, state): (usize, &Arc<PipelineState>)| {
            let limits = limits_of(queue, state);
            Self {
                queue,
                index,
                state: Arc::clone(state),
                topics: queue.demand.topics_of(index),
                gate: BatchGate::new(limits.concurrency),
                slots: CallSlots::new(limits.concurrency),
                next_preview_at: Mutex::default(),
                memory: queue.context.memory.account(),
                limits,
                stop,
                driver,
            }
        };
        queue
            .state
            .pipelines
            .iter()
            .enumerate()
            .map(pipeline)
            .collect()
    }

    /// Delivers events until the relay stops, and then finishes the batches in flight.
    async fn run(&self) {
        let mut batches = InFlightBatches::default();
        let mut schedule = Schedule::new(self.now());
        while !self.stop.is_requested() {
            if !schedule.has_demand(&batches) {
                self.wait_for_demand(&mut schedule, &mut batches).await;
            } else if self.capacity(&batches).is_some() {
                self.claim_catching_panics(&mut schedule, &mut batches)
                    .await;
            } else {
                self.wait_for_capacity(&mut batches).await;
            }
            self.apply_retries(&mut batches).await;
            self.report(&mut batches).await;
        }
        batches.finish().await;
        self.report(&mut batches).await;
    }

    /// Claims up to `limit` events for `poll_once`, and returns their number.
    ///
    /// Nothing would run a later rescan, so this searches the whole queue before it returns 0.
    async fn claim_once<'a>(
        &'a self,
        batches: &mut InFlightBatches<'a>,
        limit: usize,
    ) -> Result<usize, Error> {
        self.queue.demand.take(self.index);
        self.apply_retries(batches).await;
        self.planner().batch_ended();
        while self.capacity(batches).is_some() {
            let step = self.claim(batches, limit).await?;
            if step.events > 0 || step.next == NextClaim::OnDemand {
                return Ok(step.events);
            }
            self.planner().rewind(0);
        }
        Ok(0)
    }

    /// Runs one claim step. An error is kept for the next report, and a panic is logged.
    async fn claim_catching_panics<'a>(
        &'a self,
        schedule: &mut Schedule,
        batches: &mut InFlightBatches<'a>,
    ) {
        // This claim serves every wakeup and every batch that has ended so far.
        self.queue.demand.take(self.index);
        batches.needs_claim = false;
        self.take_ended(batches);
        let started_at = self.now();
        self.state.status.lock().claiming.begin();
        let claiming = AssertUnwindSafe(self.claim(batches, usize::MAX)).catch_unwind();
        let step = match claiming.await {
            Ok(result) => batches.settled.keep_error(result),
            Err(_) => {
                tracing::error!(
                    name: "hare.poll_panicked",
                    outbox = self.queue.store.outbox(),
                    "a poll panicked"
                );
                None
            }
        };
        let ended_at = self.now();
        self.state
            .status
            .lock()
            .claiming
            .end(step.is_some(), ended_at);
        let step = step.unwrap_or_else(|| ClaimStep {
            events: 0,
            next: self.retry_time(),
        });
        schedule.record_claim(started_at, step);
    }

    /// Returns whether a batch has ended since the last call.
    fn take_ended(&self, batches: &mut InFlightBatches<'_>) -> bool {
        let has_ended = std::mem::take(&mut batches.has_ended);
        if has_ended {
            self.planner().batch_ended();
        }
        has_ended
    }

    /// Adds a batch to those in flight, and returns its number of events.
    fn start_batch<'a>(&'a self, batches: &mut InFlightBatches<'a>, batch: Batch<'a>) -> usize {
        let events = batch.claimed.rows.len();
        if events > 0 {
            let size = BatchSize {
                kind: batch.kind,
                events,
                bytes: batch.claimed.payload_bytes(),
            };
            self.queue.context.pace.record_claim(events, self.now());
            let outbox = self.queue.store.outbox();
            let receiver = &self.state.receiver.name;
            let span = debug_span!("hare.batch", outbox, receiver, events);
            // The next claim is sized before the batch is first polled.
            let held_work = (self.state.receiver.sends_individually
                && batch.kind != BatchKind::Probe)
                .then(|| self.slots.hold(events));
            batches.push(&self.state, size, |occupancy| {
                self.process_catching_panics(batch, held_work, occupancy)
                    .instrument(span)
            });
        }
        events
    }

    /// Logs a failed poll, and passes the outcomes of the ended batches to the observer.
    async fn report(&self, batches: &mut InFlightBatches<'_>) {
        let mut settled = std::mem::take(&mut batches.settled);
        if let Some(error) = settled.error {
            let outbox = self.queue.store.outbox();
            let error = Chain(&error).to_string();
            tracing::error!(
                name: "hare.poll_failed",
                outbox, receiver = self.state.receiver.name, error,
                "a poll failed"
            );
            settled.reports.push(Report::PollFailed(PollFailed {
                outbox,
                subscription: self.queue.store.subscription_name().map(str::to_owned),
                error,
            }));
        }
        batches
            .drive_during(self.queue.publish_reports(&settled.reports))
            .await;
    }

    /// Returns the capacity for a claim, or `None` if the pipeline must wait.
    fn capacity(&self, batches: &InFlightBatches<'_>) -> Option<Capacity> {
        let must_drain = self.isolates_events() || self.state.suspects.are_waiting();
        if batches.has_isolated_event()
            || (must_drain && !batches.is_empty())
            || self.blocked_until().is_some()
        {
            return None;
        }
        // The limit depends on what the other pipelines hold.
        let mut limits = Limits {
            max_bytes: self.memory.limit(),
            batch_size: self.batch_size(),
            ..self.limits
        };
        let mut load = batches.load();
        if self.queue.options.has_batch_handler {
            // Each batch makes one call at a time. One that was claimed ahead would be smaller.
            let max_calls = self.state.receiver.concurrency.unwrap_or(1);
            let retrying = self.slots.after_timeout.receiver_count();
            if load.batches >= max_calls + retrying {
                return None;
            }
            load.draining_batches = max_calls + retrying.min(self.limits.concurrency);
        } else if self.state.receiver.sends_individually && self.driver == Driver::Run {
            limits = self.slots.narrow(limits)?;
            load.draining_batches = self.slots.draining_calls();
        } else {
            load.draining_batches = self.gate.draining_calls();
        }
        self.planner().capacity(&limits, load)
    }

    /// Returns the relay's batch size, or less if a rate limit would keep such a batch waiting.
    fn batch_size(&self) -> usize {
        let size = self.limits.batch_size;
        let skipped = self.state.last_skipped.load(Ordering::Relaxed);
        let rate_limit = self.state.receiver.rate_limit;
        rate_limit.map_or(size, |limit| {
            size.min(rate_limit::max_batch_size(limit, skipped))
        })
    }

    /// Returns the time until which the rate limit, the circuit breaker or the failures of a batch
    /// handler forbid any claim.
    fn blocked_until(&self) -> Option<Instant> {
        let rate_limited_until = self.state.status.lock().rate_limited_until;
        let open_until = self.state.breaker.lock().receiver_open_until();
        rate_limited_until
            .max(open_until)
            .max(self.state.pacer.lock().paused_until)
            .filter(|until| self.now() < *until)
    }

    /// Returns whether the relay never holds more than one event, so that every event is isolated.
    fn isolates_events(&self) -> bool {
        match self.driver {
            Driver::Run => self.queue.options.batch_size == 1 && !self.shares_relay(),
            Driver::Poll { limit } => limit == 1 && self.queue.store.subscription().is_none(),
        }
    }

    /// Returns whether the relay may have other pipelines.
    fn shares_relay(&self) -> bool {
        self.has_siblings() || self.queue.store.subscription().is_some()
    }

    /// Returns whether other pipelines of the relay claim from the same queue.
    fn has_siblings(&self) -> bool {
        self.queue.state.pipelines.len() > 1
    }

    fn planner(&self) -> MutexGuard<'_, ClaimPlanner> {
        self.state.planner.lock()
    }

    fn now(&self) -> Instant {
        self.queue.store.clock().monotonic()
    }
}

/// Combines the relay's options with those of the receiver.
fn limits_of<E: OutboxEntity>(queue: &Queue<'_, E>, state: &PipelineState) -> Limits {
    let options = &queue.options;
    let receiver = &state.receiver;
    let concurrency = match &queue.pool_limit {
        Some(limit) => limit.max_calls(),
        None => receiver.concurrency.unwrap_or(options.concurrency),
    };
    Limits {
        batch_size: options.batch_size,
        concurrency,
        lane_length: options.lane_length(),
        lanes_may_grow: options.lanes_may_grow() && queue.delivery.keeps_key_order(),
        is_trial: false,
        max_in_flight: receiver.max_in_flight.unwrap_or(usize::MAX),
        max_bytes: options.memory_budget,
    }
}
