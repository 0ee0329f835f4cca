//! Looks up the retries that operators have requested, which end the backoff of open circuits.
//!
//! Invariant: a relay without an open circuit runs no lookup. The pipelines of a relay share their
//! lookups, so the cost does not grow with the number of subscriptions.
//!
//! Invariant: a retry applies only to a backoff that began with an earlier send. A failed probe
//! therefore uses the retry up. Tested in `tests/relay/probes.rs`.

use std::sync::Arc;
use std::time::Duration;

#[cfg(feature = "webhook")]
use sea_orm::prelude::DateTimeUtc;
use tokio::sync::Mutex;
#[cfg(feature = "webhook")]
use tokio::sync::OnceCell;
use tokio::time::Instant;

use crate::delivery::MAX_RETRY_AFTER;
use crate::logs::Chain;
use crate::store::Store;
use crate::store::operate::retry_requests::RetryRequests;

/// The result of a run's last lookup, and when it ended.
#[derive(Debug, Default)]
pub(in crate::relay) struct RetryCache(Mutex<Option<(Instant, Arc<RetryRequests>)>>);

impl RetryCache {
    /// Returns the retries. Queries the database unless the last result is younger than `max_age`.
    pub(in crate::relay) async fn get(
        &self,
        store: &Store,
        max_age: Duration,
    ) -> Arc<RetryRequests> {
        let mut last = self.0.lock().await;
        if let Some((ended_at, requests)) = &*last
            && store.clock().monotonic() < *ended_at + max_age
        {
            return Arc::clone(requests);
        }
        let requests = Arc::new(look_up(store).await);
        *last = Some((store.clock().monotonic(), Arc::clone(&requests)));
        requests
    }
}

/// Looks up the retries for a delivery that has its own circuit breakers, at most once per batch.
///
/// A retry is recorded before its events become due. A lookup after their claim therefore finds it,
/// whereas a cached one may not.
#[cfg(feature = "webhook")]
#[derive(Debug)]
pub(in crate::relay) struct BatchRetries {
    store: Store,
    claimed_at: DateTimeUtc,
    /// About the same moment as `claimed_at`, by the relay's monotonic clock.
    started_at: Instant,
    requests: OnceCell<RetryRequests>,
}

#[cfg(feature = "webhook")]
impl BatchRetries {
    pub(in crate::relay) fn new(store: Store, claimed_at: DateTimeUtc) -> Self {
        Self {
            started_at: store.clock().monotonic(),
            store,
            claimed_at,
            requests: OnceCell::new(),
        }
    }

    /// Returns when an operator last retried the events of `topic`.
    pub(in crate::relay) async fn retried_at(&self, topic: &str) -> Option<Instant> {
        let requests = self.requests.get_or_init(|| look_up(&self.store)).await;
        let requested_at = requests.latest(&self.store, |pattern| pattern.matches(topic))?;
        let age = (self.claimed_at - requested_at).to_std();
        self.started_at.checked_sub(age.unwrap_or_default())
    }
}

/// Returns the retries that are younger than the longest backoff, or none if the query fails.
async fn look_up(store: &Store) -> RetryRequests {
    let result = store.retry_requests(MAX_RETRY_AFTER).await;
    result.unwrap_or_else(|error| {
        tracing::debug!(
            name: "hare.retries_not_checked",
            outbox = store.outbox(), error = %Chain(&error),
            "failed to check whether an operator has requested a retry"
        );
        RetryRequests::default()
    })
}
