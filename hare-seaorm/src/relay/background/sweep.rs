//! Deletes the events whose retention has expired, in the background of a running relay.
//!
//! Invariant: a sweep and the pipelines share no statement, and neither waits for the other. With
//! a retention of zero the pipelines delete events themselves, and a sweep deletes those that they
//! could only mark as published.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::error::Error;
use crate::logs::Chain;
use crate::outbox::OutboxEntity;
use crate::relay::listen::wake;
use crate::relay::options::DAY;
use crate::relay::shared::context::RunContext;
use crate::store::Store;
use crate::store::operate::cleanup::{BatchStart, CleanupFilter, DEFAULT_BATCH_SIZE, FinalState};
use crate::wakeup::OutboxWakeup;

/// The interval between sweeps.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// The minimum pause between batches. If a batch took longer, the pause lasts as long as the batch
/// did, which leaves a busy database at least half of the time for other work.
const MIN_BATCH_PAUSE: Duration = Duration::from_millis(50);

/// How far a sweep overlaps the previous one, to catch rows that were locked or committed late.
const SWEEP_OVERLAP: Duration = Duration::from_mins(10);

/// The interval between full sweeps, which start at the oldest row.
const FULL_SWEEP_INTERVAL: Duration = DAY;

/// The interval between deletions of old failed attempts.
const ATTEMPTS_INTERVAL: Duration = Duration::from_mins(10);

/// Deletes the old failed attempts, whether or not the relay has a retention. Never returns.
pub(in crate::relay) async fn prune_attempts(context: &RunContext) -> ! {
    let store = context.store.for_background();
    loop {
        store.clock().sleep(ATTEMPTS_INTERVAL).await;
        if let Err(error) = store.prune_attempts().await {
            tracing::warn!(
                name: "hare.retention_failed",
                outbox = store.outbox(), error = %Chain(&error),
                "failed to delete old failed attempts; retrying in {ATTEMPTS_INTERVAL:?}"
            );
        }
    }
}

/// Deletes expired events in batches, once a minute. Never returns.
///
/// # Cancel safety
/// If cancelled, a batch that is in flight is still deleted.
pub(in crate::relay) async fn apply_retentions<E: OutboxEntity>(
    context: &RunContext,
    wakeups: &[Arc<dyn OutboxWakeup>],
) -> ! {
    let filters = context.options.retentions.cleanup_filters(&context.topics);
    let mut sweeps = Vec::from_iter(filters.into_iter().map(|it| (it, Sweep::default())));
    if sweeps.is_empty() {
        std::future::pending::<!>().await;
    }
    let store = context.store.for_background();
    let (clock, outbox) = (store.clock(), store.outbox());
    // Other relays may listen to the outbox's wakeup even if this relay does not.
    let wakeups = Vec::from_iter(wakeups.iter().cloned().chain(E::wakeup()));
    // Add jitter, so that relays that start together do not all sweep at the same time.
    clock.sleep(SWEEP_INTERVAL.mul_f64(rand::random())).await;
    loop {
        for (filter, sweep) in &mut sweeps {
            match sweep.run_in_all_queues(&store, filter, &wakeups).await {
                Ok(0) => {}
                Ok(deleted) => {
                    tracing::debug!(
                        name: "hare.old_events_deleted",
                        outbox, deleted,
                        "deleted events whose retention has expired"
                    );
                }
                Err(error) => {
                    tracing::warn!(
                        name: "hare.retention_failed",
                        outbox, error = %Chain(&error),
                        "failed to delete expired events; retrying in {SWEEP_INTERVAL:?}"
                    );
                }
            }
        }
        clock.sleep(SWEEP_INTERVAL).await;
    }
}

/// The progress of the sweeps for one [`CleanupFilter`].
#[derive(Default)]
struct Sweep {
    /// The start time of the last completed sweep.
    last: Option<Instant>,
    /// The start time of the last completed full sweep.
    last_full: Option<Instant>,
}

impl Sweep {
    /// Sweeps the outbox and its subscriptions, and returns the number of deleted rows.
    async fn run_in_all_queues(
        &mut self,
        store: &Store,
        filter: &CleanupFilter,
        wakeups: &[Arc<dyn OutboxWakeup>],
    ) -> Result<u64, Error> {
        let mut deleted = self.run(store, filter, wakeups).await?;
        for subscription in store.subscriptions_to_clean(filter).await? {
            deleted += Self::default().run(&subscription, filter, wakeups).await?;
        }
        Ok(deleted)
    }

    /// Deletes the events that have expired since the last sweep, and returns their number.
    async fn run(
        &mut self,
        store: &Store,
        filter: &CleanupFilter,
        wakeups: &[Arc<dyn OutboxWakeup>],
    ) -> Result<u64, Error> {
        let started_at = store.clock().monotonic();
        let mut start = self.start(filter.older_than, started_at);
        let is_full = start == BatchStart::Oldest;
        let mut deleted = 0;
        let result = loop {
            let batch_started_at = Instant::now();
            let batch = match store.delete_old(filter, start, DEFAULT_BATCH_SIZE).await {
                Ok(batch) => batch,
                Err(error) => break Err(error),
            };
            deleted += batch.deleted;
            let Some(next) = batch.next else {
                break Ok(batch.is_blocked);
            };
            start = next;
            tokio::time::sleep(batch_started_at.elapsed().max(MIN_BATCH_PAUSE)).await;
        };
        // Unpark only after a deletion, to avoid scanning the parked events every minute. If an
        // earlier sweep left a head parked, the relay's periodic scan finds it.
        if filter.state == FinalState::DeadLettered && deleted > 0 {
            let unparked = store.unpark_all_heads().await;
            wake(store.db(), wakeups).await;
            unparked?;
        }
        // The next sweep must not pass a blocked event, or it would delete only its successors.
        if result? {
            return Ok(deleted);
        }
        self.last = Some(started_at);
        if is_full {
            self.last_full = Some(started_at);
        }
        Ok(deleted)
    }

    /// Returns where the next sweep starts. Only the daily full sweep starts at the oldest row, so
    /// that rows of topics with a longer retention are not scanned every minute.
    fn start(&self, older_than: Duration, now: Instant) -> BatchStart {
        match (self.last, self.last_full) {
            (Some(last), Some(last_full))
                if now.duration_since(last_full) < FULL_SWEEP_INTERVAL =>
            {
                let since_last = now.duration_since(last);
                BatchStart::Ago(older_than.saturating_add(since_last + SWEEP_OVERLAP))
            }
            _ => BatchStart::Oldest,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn sweeps_are_incremental_with_one_full_sweep_a_day() {
        let mut sweep = Sweep::default();
        let started_at = Instant::now();
        assert_eq!(sweep.start(DAY, started_at), BatchStart::Oldest);
        sweep.last = Some(started_at);
        assert_eq!(
            sweep.start(DAY, started_at),
            BatchStart::Oldest,
            "no full sweep has completed yet"
        );
        sweep.last_full = Some(started_at);
        assert_eq!(
            sweep.start(DAY, started_at + SWEEP_INTERVAL),
            BatchStart::Ago(DAY + SWEEP_INTERVAL + SWEEP_OVERLAP)
        );
        assert_eq!(
            sweep.start(DAY, started_at + FULL_SWEEP_INTERVAL),
            BatchStart::Oldest
        );
        let start = sweep.start(Duration::MAX, started_at + SWEEP_INTERVAL);
        assert_eq!(start, BatchStart::Ago(Duration::MAX));
    }
}
