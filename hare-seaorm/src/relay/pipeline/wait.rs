//! Waits until a pipeline has a reason to claim, and the capacity to do so.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;
use tokio::time::Instant;

use super::Pipeline;
use super::in_flight::InFlightBatches;
use crate::outbox::OutboxEntity;
use crate::relay::pauses::PAUSE_CHECK_INTERVAL;
use crate::relay::planner::NextClaim;

/// How long a pipeline must be quiet before it queries the next due time. A busy pipeline finds due
/// events without that query.
const QUIET_TIME: Duration = Duration::from_millis(10);

/// The shortest wait for a due time, so that events that are due in quick succession share a claim.
const MIN_DUE_WAIT: Duration = Duration::from_millis(50);

/// The longest wait after a failed poll, which may have used up the signal for new events.
const MAX_WAIT_AFTER_FAILURE: Duration = Duration::from_secs(5);

/// The timers of a running pipeline.
pub(super) struct Schedule {
    next_claim: NextClaim,
    /// When the last claim step started.
    claimed_at: Instant,
    /// The database's time at the last query for the next due time.
    due_checked_at: Option<DateTimeUtc>,
}

impl Schedule {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            next_claim: NextClaim::Now,
            claimed_at: now,
            due_checked_at: None,
        }
    }

    /// Records a claim step that started at `started_at`.
    pub(super) fn record_claim(&mut self, started_at: Instant, next_claim: NextClaim) {
        self.claimed_at = started_at;
        self.next_claim = next_claim;
    }
}

impl<E: OutboxEntity> Pipeline<'_, E> {
    /// Returns when to claim again after a failed claim.
    pub(super) fn retry_time(&self) -> NextClaim {
        NextClaim::At(self.now() + MAX_WAIT_AFTER_FAILURE.min(self.context.options.poll_interval))
    }

    /// Waits until there may be events to claim, or the relay is stopping.
    ///
    /// The wait ends with a wakeup, the end of a batch, a timer or an event's due time.
    pub(super) async fn wait_for_demand(
        &self,
        schedule: &mut Schedule,
        batches: &mut InFlightBatches<'_>,
    ) {
        if schedule.next_claim == NextClaim::Now || batches.has_ended {
            return;
        }
        let mut timer = self.next_timer(schedule);
        let quiet_at = self.now() + QUIET_TIME;
        if timer.is_none_or(|timer| quiet_at < timer) {
            if self.wait(batches, Some(quiet_at)).await == WaitEnd::Demand {
                return;
            }
            let next_due = batches.drive_during(self.next_due_time(schedule)).await;
            timer = timer.into_iter().chain(next_due).min();
        }
        if !batches.has_ended {
            self.context.demand.set_idle(self.index, batches.is_empty());
            self.wait(batches, timer).await;
            self.context.demand.set_idle(self.index, false);
        }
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
        // A pause can end without a signal.
        let has_pauses = self.context.state.pauses.has_pauses();
        let pause_check = has_pauses.then(|| self.now() + PAUSE_CHECK_INTERVAL);
        [planned, probe, pause_check].into_iter().flatten().min()
    }

    /// Returns when the next scheduled event becomes due, if that is within the poll interval.
    async fn next_due_time(&self, schedule: &mut Schedule) -> Option<Instant> {
        let context = self.context;
        let now = self.now();
        let horizon = context.options.poll_interval;
        let next_due = context
            .store
            .next_due(self.topics, schedule.due_checked_at, horizon);
        // If the query fails, the next poll finds the event.
        let next_due = next_due.await.ok()?;
        schedule.due_checked_at = Some(next_due.checked_at);
        Some(now + next_due.delay?.max(MIN_DUE_WAIT))
    }

    async fn wait(&self, batches: &mut InFlightBatches<'_>, timer: Option<Instant>) -> WaitEnd {
        tokio::select! {
            () = self.stop.requested() => WaitEnd::Demand,
            true = batches.next() => WaitEnd::Demand,
            () = self.context.demand.woken(self.index) => WaitEnd::Demand,
            () = self.wait_until(timer) => WaitEnd::Timer,
        }
    }

    /// Waits until the pipeline may have capacity again, or the relay is stopping.
    pub(super) async fn wait_for_capacity(&self, batches: &mut InFlightBatches<'_>) {
        let demand = &self.context.demand;
        let blocked_until = self.blocked_until();
        if blocked_until.is_none() && batches.is_empty() {
            return;
        }
        // The pipeline claims after this wait in any case, so a wakeup only has to be consumed.
        demand.take(self.index);
        demand.set_idle(self.index, batches.is_empty());
        // A batch can also free capacity by starting its last send. It does so while it is polled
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
            Some(time) => self.context.store.clock().wait_until(time).await,
            None => std::future::pending().await,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WaitEnd {
    Demand,
    Timer,
}
