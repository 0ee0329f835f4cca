//! Postpones the claim of a batch handler until its batch is full, or `batch_wait` has passed.
//!
//! A postponed claim is like one that found nothing: the pipeline holds no lease, turn or memory,
//! and waits for demand or its timer. The wait runs from the time at which the oldest event was
//! written or became due, by the database's clock. A restart or another relay does not extend it.
//!
//! Invariant: only events that a claim could take fill a batch or end the wait. Tested in
//! `tests/subscriptions/handlers/batches.rs`.

use std::time::Duration;

use super::in_flight::InFlightBatches;
use super::{Driver, Pipeline};
use crate::error::Error;
use crate::outbox::OutboxEntity;
use crate::outbox::topics::TopicFilter;
use crate::relay::planner::{Capacity, NextClaim};
use crate::store::claim::Scan;

/// The number of events that a preview reads in addition to one batch. It covers the blocked events
/// that parking leaves in the queue.
const BLOCKED_MARGIN: usize = 400;

/// The pause after a preview, for each event that it has read. Without it, a large batch would be
/// read again for every new event.
const PAUSE_PER_EVENT: Duration = Duration::from_micros(50);

impl<E: OutboxEntity> Pipeline<'_, E> {
    /// Returns when to try again if the claim must wait, and `None` if it can run now.
    pub(super) async fn postpone_claim(
        &self,
        batches: &mut InFlightBatches<'_>,
        topics: &TopicFilter,
        capacity: Capacity,
    ) -> Result<Option<NextClaim>, Error> {
        let max_wait = self.queue.options.batch_wait;
        if max_wait.is_zero() || self.driver != Driver::Run {
            return Ok(None);
        }
        let paused_until = *self.next_preview_at.lock();
        if let Some(until) = paused_until.filter(|until| self.now() < *until) {
            return Ok(Some(NextClaim::At(until)));
        }
        let scan = Scan {
            heads: self.limits.batch_size + BLOCKED_MARGIN,
            ..Scan::single_event()
        };
        let request = self.request(self.available_events(topics.clone()), scan, capacity);
        let started_at = self.now();
        let previewing = self.queue.store.preview_claim(&request);
        let preview = batches.drive_during(previewing).await?;
        let events = preview.claimable + preview.blocked;
        // The queue has a backlog, or blocked events hide its rest. The claim parks those.
        if events >= scan.heads {
            return Ok(None);
        }
        if preview.claimable == 0 {
            return self.park_instead_of_claiming(batches).await.map(Some);
        }
        let Some(age) = preview.age else {
            return Ok(None);
        };
        let remaining = max_wait.saturating_sub(age);
        if remaining.is_zero() || preview.claimable >= capacity.events {
            // The keys of the last batch say nothing about this one, and the queue is short.
            self.planner().reset_sizing();
            return Ok(None);
        }
        let pause = PAUSE_PER_EVENT * u32::try_from(events).unwrap_or(u32::MAX);
        let due_at = started_at + remaining;
        *self.next_preview_at.lock() = Some(due_at.min(self.now() + pause));
        Ok(Some(NextClaim::At(due_at)))
    }

    /// Runs the parking pass of a claim that would find nothing, because a head may be parked. The
    /// claim itself could take an event that has only just arrived.
    async fn park_instead_of_claiming(
        &self,
        batches: &mut InFlightBatches<'_>,
    ) -> Result<NextClaim, Error> {
        let scan = Scan::single_event();
        let size = self.limits.batch_size;
        let pass = self.planner().parking.due_pass(&scan, size, self.now());
        if pass.is_none() {
            return Ok(NextClaim::OnDemand);
        }
        self.park_if_due(&scan, batches).await?;
        Ok(NextClaim::Now)
    }
}
