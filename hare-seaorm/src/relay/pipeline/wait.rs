//! Waits until a pipeline has a reason to claim, and the capacity to do so.
//!
//! A pipeline that has caught up does not claim again when a batch ends, because that claim would
//! usually be empty. It waits for the next signal. If none arrives, one cheap query shows whether
//! the queue has events after all, and when the next one is due.
//!
//! Invariant: the end of a batch is always followed by a claim or by that query. Tested in
//! `tests/relay/steady.rs`.

use std::future::poll_fn;
use std::ops::ControlFlow::{self, Break, Continue};
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use tokio::sync::SemaphorePermit;
use tokio::time::Instant;

use super::Pipeline;
use super::claim::ClaimStep;
use super::in_flight::InFlightBatches;
use crate::outbox::OutboxEntity;
use crate::relay::limits::pauses::PAUSE_CHECK_INTERVAL;
use crate::relay::planner::NextClaim;

/// How long a pipeline must be quiet before it checks its queue, in addition to the interval of its
/// relay's [pace](crate::relay::limits::pace). A busy pipeline finds events without that query.
const QUIET_TIME: Duration = Duration::from_millis(25);

/// The shortest wait for a due time, so that events that are due in quick succession share a claim.
const MIN_DUE_WAIT: Duration = Duration::from_millis(50);

/// The longest wait after a failed poll, which may have used up the signal for new events.
const MAX_WAIT_AFTER_FAILURE: Duration = Duration::from_secs(5);

/// The timers of a running pipeline.
pub(super) struct Schedule {
    next_claim: NextClaim,
    /// Whether the last claim step found nothing. The events for which it was woken may then be
    /// blocked by a batch in flight.
    was_empty: bool,
    /// When the last claim step started.
    claimed_at: Instant,
    /// The database's time at the last query for the next due time.
    due_checked_at: Option<DateTimeUtc>,
}

impl Schedule {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            next_claim: NextClaim::Now,
            was_empty: false,
            claimed_at: now,
            due_checked_at: None,
        }
    }

    /// Records a claim step that started at `started_at`.
    pub(super) fn record_claim(&mut self, started_at: Instant, step: ClaimStep) {
        self.claimed_at = started_at;
        self.next_claim = step.next;
        self.was_empty = step.events == 0;
    }

    /// Returns whether the pipeline has a reason to claim.
    pub(super) fn has_demand(&self, batches: &InFlightBatches<'_>) -> bool {
        self.next_claim == NextClaim::Now
            || batches.needs_claim
            || (batches.has_ended && self.was_empty)
    }
}

impl<E: OutboxEntity> Pipeline<'_, E> {
    /// Returns when to claim again after a failed claim.
    pub(super) fn retry_time(&self) -> NextClaim {
        NextClaim::At(self.now() + MAX_WAIT_AFTER_FAILURE.min(self.queue.options.poll_interval))
    }

    /// Waits until there may be events to claim, a batch has ended, or the relay is stopping.
    pub(super) async fn wait_for_demand(
        &self,
        schedule: &mut Schedule,
        batches: &mut InFlightBatches<'_>,
    ) {
        if self.wait_and_check(schedule, batches).await != WaitEnd::Recheck {
            schedule.next_claim = NextClaim::Now;
        }
    }

    async fn wait_and_check(
        &self,
        schedule: &mut Schedule,
        batches: &mut InFlightBatches<'_>,
    ) -> WaitEnd {
        let quiet_at = self.queue.context.pace.next_round_at(self.now()) + QUIET_TIME;
        let timer = self.next_timer(schedule);
        if timer.is_some_and(|timer| timer <= quiet_at) {
            return self.wait(batches, timer).await;
        }
        let end = self.wait(batches, Some(quiet_at)).await;
        if end != WaitEnd::Timer {
            return end;
        }
        let claim_at = self.check_queue(schedule, batches).await;
        schedule.next_claim = schedule.next_claim.min(claim_at);
        // A batch may have ended before the query, while the pipeline waited for its turn.
        self.report(batches).await;
        if claim_at == NextClaim::Now || batches.has_ended || batches.needs_claim {
            return WaitEnd::Recheck;
        }
        self.queue.demand.set_idle(self.index, batches.is_empty());
        let end = self.wait(batches, self.next_timer(schedule)).await;
        self.queue.demand.set_idle(self.index, false);
        end
    }

    /// Returns the earliest time at which the pipeline must claim without being woken.
    fn next_timer(&self, schedule: &Schedule) -> Option<Instant> {
        let planned = match schedule.next_claim {
            NextClaim::At(time) => Some(time),
            NextClaim::Now | NextClaim::OnDemand => None,
        };
        // This includes a backoff that has ended since the last claim, whose probe is still due.
        let probe = self
            .state
            .breaker
            .lock()
            .next_probe_after(schedule.claimed_at);
        planned.into_iter().chain(probe).min()
    }

    /// Queries the queue, and returns when the pipeline must claim even if it is not woken. Later
    /// times than the poll interval are left to the poll.
    async fn check_queue(
        &self,
        schedule: &mut Schedule,
        batches: &mut InFlightBatches<'_>,
    ) -> NextClaim {
        let Continue(_turn) = self.wait_for_turn(batches).await else {
            return NextClaim::Now;
        };
        let queue = self.queue;
        let has_ended = self.take_ended(batches);
        let freed_keys = batches.freed_keys.take();
        let now = self.now();
        let horizon = queue.options.poll_interval;
        let query = queue
            .store
            .next_due(self.topics, schedule.due_checked_at, horizon);
        // If the query fails, the next poll finds a scheduled event.
        let next_due = queue.store.ok_or_log(batches.drive_during(query).await);
        let has_work = next_due.is_none_or(|next_due| next_due.has_work);
        if has_work {
            let has_unparked = batches.drive_during(self.unpark_keys(&freed_keys)).await;
            if has_ended || has_unparked {
                return NextClaim::Now;
            }
        }
        let due_delay = next_due.and_then(|next_due| {
            schedule.due_checked_at = Some(next_due.checked_at);
            Some(next_due.delay?.max(MIN_DUE_WAIT))
        });
        // A pause can end without a signal.
        let is_paused = has_work && queue.state.pauses.has_pauses();
        let delays = due_delay
            .into_iter()
            .chain(is_paused.then_some(PAUSE_CHECK_INTERVAL));
        delays
            .min()
            .map_or(NextClaim::OnDemand, |delay| NextClaim::At(now + delay))
    }

    async fn wait(&self, batches: &mut InFlightBatches<'_>, timer: Option<Instant>) -> WaitEnd {
        tokio::select! {
            () = self.stop.requested() => WaitEnd::Woken,
            true = batches.next() => WaitEnd::Recheck,
            () = self.queue.demand.woken(self.index) => WaitEnd::Woken,
            () = self.wait_until(timer) => WaitEnd::Timer,
        }
    }

    /// Waits for a [turn](crate::relay::limits::turns). Breaks if the relay is stopping.
    pub(super) async fn wait_for_turn(
        &self,
        batches: &mut InFlightBatches<'_>,
    ) -> ControlFlow<(), Option<SemaphorePermit<'_>>> {
        let turn = self.queue.context.turns.take(self.queue.class);
        tokio::select! {
            biased;
            () = self.stop.requested() => Break(()),
            turn = batches.drive_during(turn) => Continue(turn),
        }
    }

    /// Waits until the pipeline may have capacity again, or the relay is stopping.
    pub(super) async fn wait_for_capacity(&self, batches: &mut InFlightBatches<'_>) {
        let demand = &self.queue.demand;
        let blocked_until = self.blocked_until();
        if blocked_until.is_none() && batches.is_empty() {
            return;
        }
        // The pipeline claims after this wait in any case, so a wakeup only has to be consumed.
        demand.take(self.index);
        demand.set_idle(self.index, batches.is_empty());
        // A batch can also free capacity when a send starts or ends. It does so while it is polled
        // here, so no other notification is needed.
        let batch_progress = poll_fn(|cx| {
            let has_ended = pin!(batches.next()).poll(cx) == Poll::Ready(true);
            if has_ended || self.capacity(batches).is_some() {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        });
        tokio::select! {
            () = self.stop.requested() => {}
            () = batch_progress => {}
            () = demand.woken(self.index) => {}
            () = self.wait_until(blocked_until) => {}
        }
        demand.set_idle(self.index, false);
    }

    async fn wait_until(&self, time: Option<Instant>) {
        match time {
            Some(time) => self.queue.store.clock().wait_until(time).await,
            None => std::future::pending().await,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WaitEnd {
    Woken,
    Timer,
    /// A batch has ended or the schedule has changed, which may be a reason to claim.
    Recheck,
}
