//! The pipeline of one receiver, which claims, delivers and settles that receiver's events.
//!
//! Pipelines share no queue, permit or budget, so a slow receiver delays only its own events and
//! the later events of their keys. Tested in `tests/it/relay/pipelines.rs`.
//!
//! A pipeline runs one claim at a time, while its earlier batches are delivered and settled. The
//! events of one key are never in two batches, because the first batch holds the key's head.

mod batch;
mod claim;
mod control;
mod deliver;
mod in_flight;
mod parking;
mod wait;

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures_util::FutureExt;
use parking_lot::MutexGuard;
use tokio::time::Instant;
use tracing::{Instrument, debug_span};

use super::context::RunContext;
use super::observer::{PollFailed, Report};
use super::planner::{Capacity, ClaimPlanner, Limits, NextClaim};
use super::rate_limit;
use super::state::PipelineState;
use crate::delivery::{BatchGate, StopSignal};
use crate::error::Error;
use crate::logs::Chain;
use crate::outbox::OutboxEntity;
use crate::outbox::topics::TopicFilter;
use batch::Batch;
pub(crate) use deliver::is_inside_delivery;
use in_flight::BatchSize;
pub(super) use in_flight::InFlightBatches;
use wait::Schedule;

/// How the pipelines are driven.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// They run until the relay stops.
    Run,
    /// They claim up to `limit` events in total, for `poll_once` or `flush`.
    Poll { limit: usize },
}

pub(super) struct Pipeline<'r, E: OutboxEntity> {
    context: &'r RunContext<E>,
    /// The position of this pipeline among those of the relay.
    index: usize,
    state: Arc<PipelineState>,
    /// The relay's topics that are routed to this receiver.
    topics: &'r TopicFilter,
    limits: Limits,
    gate: BatchGate,
    stop: &'r StopSignal,
    mode: Mode,
}

impl<'r, E: OutboxEntity> Pipeline<'r, E> {
    /// Creates a pipeline for each receiver.
    pub(super) fn all(context: &'r RunContext<E>, stop: &'r StopSignal, mode: Mode) -> Vec<Self> {
        let pipeline = |(index, state): (usize, &Arc<PipelineState>)| {
            let limits = limits_of(context, state);
            Self {
                context,
                index,
                state: Arc::clone(state),
                topics: context.demand.topics_of(index),
                gate: BatchGate::new(limits.concurrency),
                limits,
                stop,
                mode,
            }
        };
        context
            .state
            .pipelines
            .iter()
            .enumerate()
            .map(pipeline)
            .collect()
    }

    /// Delivers events until the relay stops, and then finishes the batches in flight.
    pub(super) async fn run(&self) {
        let mut batches = InFlightBatches::default();
        let mut schedule = Schedule::new(self.now());
        while !self.stop.is_requested() {
            if self.capacity(&batches).is_some() {
                self.claim_catching_panics(&mut schedule, &mut batches)
                    .await;
                self.report(&mut batches).await;
                self.wait_for_demand(&mut schedule, &mut batches).await;
            } else {
                self.wait_for_capacity(&mut batches).await;
            }
            self.report(&mut batches).await;
        }
        batches.finish().await;
        self.report(&mut batches).await;
    }

    /// Claims up to `limit` events for `poll_once`, and returns their number.
    ///
    /// Nothing would run a later rescan, so this searches the whole queue before it returns 0.
    pub(super) async fn claim_once<'a>(
        &'a self,
        batches: &mut InFlightBatches<'a>,
        limit: usize,
    ) -> Result<usize, Error> {
        self.context.demand.take(self.index);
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
        self.context.demand.take(self.index);
        if std::mem::take(&mut batches.has_ended) {
            self.planner().batch_ended();
        }
        let started_at = self.now();
        self.state.status.lock().is_claiming = true;
        let claiming = AssertUnwindSafe(self.claim(batches, usize::MAX)).catch_unwind();
        let step = match claiming.await {
            Ok(result) => batches.settled.keep_error(result),
            Err(_) => {
                tracing::error!(
                    name: "hare.poll_panicked", target: "hare_seaorm::relay::run",
                    outbox = self.context.store.outbox(),
                    "a poll panicked"
                );
                None
            }
        };
        let mut status = self.state.status.lock();
        status.is_claiming = false;
        status.claim_failed_at = step.is_none().then(|| self.now());
        drop(status);
        let next_claim = step.map_or_else(|| self.retry_time(), |step| step.next);
        schedule.record_claim(started_at, next_claim);
    }

    /// Adds a batch to those in flight, and returns its number of events.
    fn start_batch<'a>(&'a self, batches: &mut InFlightBatches<'a>, batch: Batch) -> usize {
        let events = batch.claimed.rows.len();
        if events > 0 {
            let size = BatchSize {
                kind: batch.kind,
                events,
                bytes: batch.claimed.payload_bytes(),
            };
            let outbox = self.context.store.outbox();
            let receiver = &self.state.receiver.name;
            let span = debug_span!(target: "hare_seaorm::relay::serve", "hare.batch", outbox, receiver, events);
            batches.push(
                &self.state,
                size,
                self.process_catching_panics(batch).instrument(span),
            );
        }
        events
    }

    /// Logs a failed poll, and passes the outcomes of the ended batches to the observer.
    async fn report(&self, batches: &mut InFlightBatches<'_>) {
        let mut settled = std::mem::take(&mut batches.settled);
        if let Some(error) = settled.error {
            let outbox = self.context.store.outbox();
            let error = Chain(&error).to_string();
            tracing::error!(
                name: "hare.poll_failed", target: "hare_seaorm::relay::run",
                outbox, receiver = self.state.receiver.name, error,
                "a poll failed"
            );
            settled.reports.push(Report::PollFailed(PollFailed {
                outbox,
                subscription: self.context.store.subscription_name().map(str::to_owned),
                error,
            }));
        }
        batches
            .drive_during(self.context.publish_reports(&settled.reports))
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
        // The share changes when subscriptions are created or removed.
        let limits = Limits {
            max_bytes: self.context.memory_share(),
            ..self.limits
        };
        self.planner().capacity(&limits, batches.load(&self.gate))
    }

    /// Returns the time until which the rate limit or the circuit breaker forbids any claim.
    fn blocked_until(&self) -> Option<Instant> {
        let rate_limited_until = self.state.status.lock().rate_limited_until;
        let open_until = self.state.breaker.lock().receiver_open_until();
        rate_limited_until
            .max(open_until)
            .filter(|until| self.now() < *until)
    }

    /// Returns whether the relay never holds more than one event, so that every event is isolated.
    fn isolates_events(&self) -> bool {
        match self.mode {
            Mode::Run => self.context.options.batch_size == 1 && !self.shares_relay(),
            Mode::Poll { limit } => limit == 1 && self.context.store.subscription().is_none(),
        }
    }

    /// Returns whether the relay may have other pipelines.
    fn shares_relay(&self) -> bool {
        self.has_siblings() || self.context.store.subscription().is_some()
    }

    /// Returns whether other pipelines of the relay claim from the same queue.
    fn has_siblings(&self) -> bool {
        self.context.state.pipelines.len() > 1
    }

    fn planner(&self) -> MutexGuard<'_, ClaimPlanner> {
        self.state.planner.lock()
    }

    fn now(&self) -> Instant {
        self.context.store.clock().monotonic()
    }
}

/// Combines the relay's options with those of the receiver.
fn limits_of<E: OutboxEntity>(context: &RunContext<E>, state: &PipelineState) -> Limits {
    let options = &context.options;
    let receiver = &state.receiver;
    let rate_limited_size = receiver
        .rate_limit
        .map_or(usize::MAX, rate_limit::max_batch_size);
    Limits {
        batch_size: options.batch_size.min(rate_limited_size),
        concurrency: receiver.concurrency.unwrap_or(options.concurrency),
        lane_length: options.lane_length(),
        lanes_may_grow: options.lanes_may_grow() && context.delivery.keeps_key_order(),
        max_in_flight: receiver.max_in_flight.unwrap_or(usize::MAX),
        max_bytes: context.memory_share(),
    }
}
