//! Tracks which claimed events this relay still holds, and renews their leases during delivery.
//!
//! Invariant: no send starts for an event whose lease is known or presumed to be lost. A send that
//! is already in flight may finish, and its success is recorded because the event was delivered.
//! The lease is checked before each delivery round and before each individual send. Tested in
//! `tests/it/relay/lease.rs`.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use itertools::Itertools;
use parking_lot::Mutex;
use tokio::sync::Mutex as AsyncMutex;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use uuid::Uuid;

use crate::connection::{run_to_completion, spare_pool};
use crate::error::Error;
use crate::logs::Chain;
use crate::store::Store;
use crate::store::clock::Clock;

/// The leases of one claim.
#[derive(Debug)]
pub(in crate::relay) struct Leases {
    state: Mutex<LeaseState>,
    clock: Clock,
}

#[derive(Debug)]
struct LeaseState {
    sequences: HashSet<i64>,
    /// When the leases expire unless they are renewed, by this process's clock. It is measured from
    /// before the statement that set the expiry, so it is never later than `lease_until`.
    until: Instant,
    /// The events that another relay has taken over.
    lost: Vec<i64>,
}

impl Leases {
    /// Returns whether the relay is sure to hold the lease on this event.
    pub(in crate::relay) fn holds(&self, sequence: i64) -> bool {
        let now = self.clock.monotonic();
        let state = self.state.lock();
        now < state.until && state.sequences.contains(&sequence)
    }

    /// Stops renewing the leases on events that are about to be released.
    pub(in crate::relay) fn forget(&self, sequences: &[i64]) {
        let mut state = self.state.lock();
        for sequence in sequences {
            state.sequences.remove(sequence);
        }
    }

    /// Records a successful renewal, and returns the number of leases that were lost.
    fn record_renewal(&self, still_held: &HashSet<i64>, until: Instant) -> usize {
        let mut state = self.state.lock();
        state.until = until;
        let lost = state
            .sequences
            .extract_if(|sequence| !still_held.contains(sequence));
        let lost: Vec<i64> = lost.sorted().collect();
        state.lost.extend(&lost);
        lost.len()
    }

    /// Removes and returns the events that renewals have found to be taken over by another relay.
    pub(in crate::relay) fn take_lost(&self) -> Vec<i64> {
        std::mem::take(&mut self.state.lock().lost)
    }
}

/// Renews the leases of a claim three times per lease period.
///
/// Renewal runs in its own task, so that a delivery that blocks its thread does not stop it.
/// Dropping this value aborts the task.
#[derive(Debug)]
pub(in crate::relay) struct Renewal {
    /// Whether the claim is being settled. The task holds the lock during each renewal.
    is_settling: Arc<AsyncMutex<bool>>,
    task: JoinHandle<()>,
}

impl Renewal {
    /// Starts renewing the leases of these events. `since` is when the leases began, by this
    /// process's clock.
    pub(in crate::relay) fn start(
        store: Store,
        spare: SpareConnection,
        token: Uuid,
        sequences: HashSet<i64>,
        since: Instant,
        lease: Duration,
    ) -> (Arc<Leases>, Self) {
        let state = Mutex::new(LeaseState {
            sequences,
            until: since + lease,
            lost: Vec::new(),
        });
        let clock = store.clock().clone();
        let leases = Arc::new(Leases { state, clock });
        let is_settling = Arc::default();
        let renewer = Renewer {
            store,
            spare,
            token,
            lease,
        };
        let task = tokio::spawn(renewer.run(Arc::clone(&leases), since, Arc::clone(&is_settling)));
        (leases, Self { is_settling, task })
    }

    /// Runs `settle` after any renewal in flight, and keeps renewing until it completes. Settling
    /// may have to wait for a connection. If the leases expired in the meantime, another relay
    /// would repeat the deliveries.
    pub(in crate::relay) async fn until_settled<T>(self, settle: impl Future<Output = T>) -> T {
        *self.is_settling.lock().await = true;
        let settled = settle.await;
        drop(self);
        settled
    }
}

impl Drop for Renewal {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The permit to open a connection outside the pool. Each relay has one permit.
#[derive(Debug, Clone, Default)]
pub(in crate::relay) struct SpareConnection(Arc<AsyncMutex<()>>);

/// The maximum time that a renewal waits for the pool before it also tries the spare connection.
const MAX_POOL_WAIT: Duration = Duration::from_secs(1);

#[derive(Clone)]
struct Renewer {
    store: Store,
    spare: SpareConnection,
    token: Uuid,
    lease: Duration,
}

impl Renewer {
    async fn run(self, leases: Arc<Leases>, since: Instant, is_settling: Arc<AsyncMutex<bool>>) {
        let clock = self.store.clock();
        let outbox = self.store.outbox();
        let mut next = since + self.lease / 3;
        loop {
            clock.wait_until(next).await;
            let is_settling = is_settling.lock().await;
            // Every statement locks rows in sequence order, which prevents deadlocks.
            let sequences: Vec<i64> = leases
                .state
                .lock()
                .sequences
                .iter()
                .copied()
                .sorted()
                .collect();
            if sequences.is_empty() {
                return;
            }
            let started = clock.monotonic();
            match self.renew(&sequences).await {
                // Settling clears leases, which must not be reported as lost.
                Ok(_) if *is_settling => {}
                Ok(still_held) => {
                    let lost = leases.record_renewal(&still_held, started + self.lease);
                    if lost > 0 {
                        tracing::warn!(
                            name: "hare.leases_lost", target: "hare_seaorm::relay::lease",
                            outbox, lost, lease_token = %self.token,
                            "lost leases to another relay; the events may be delivered twice"
                        );
                    }
                }
                Err(error) => self.log_failure(&error),
            }
            next = started + self.lease / 3;
        }
    }

    /// Renews through the pool. If that is slow, because handlers hold every connection or the
    /// connection is unresponsive, also renews on the spare connection. Renewing twice is harmless.
    async fn renew(&self, sequences: &[i64]) -> Result<HashSet<i64>, Error> {
        let spare = async {
            tokio::time::sleep(MAX_POOL_WAIT.min(self.lease / 6)).await;
            self.renew_on_spare(sequences).await
        };
        tokio::select! {
            biased;
            renewed = self.store.renew(self.token, self.lease, sequences) => renewed,
            Some(still_held) = spare => Ok(still_held),
        }
    }

    /// Opens a connection, renews on it and closes it. A new connection has the pool's current
    /// credentials and reaches the current primary.
    async fn renew_on_spare(&self, sequences: &[i64]) -> Option<HashSet<i64>> {
        let permit = Arc::clone(&self.spare.0).lock_owned().await;
        let db = spare_pool(self.store.db())?;
        let renewer = self.clone();
        let sequences = sequences.to_vec();
        // Run in a task, so that the permit is held until the connection is closed.
        let renewed = run_to_completion(async move {
            let store = renewer.store.on_pool(db.clone());
            let renewed = store.renew(renewer.token, renewer.lease, &sequences).await;
            // Closing waits for a ping, which an unresponsive connection never answers.
            drop(tokio::time::timeout(MAX_POOL_WAIT, db.close()).await);
            drop(permit);
            Ok(renewed.inspect_err(|error| renewer.log_failure(error)).ok())
        });
        renewed.await.ok()?
    }

    fn log_failure(&self, error: &Error) {
        let outbox = self.store.outbox();
        tracing::warn!(
            name: "hare.leases_not_renewed", target: "hare_seaorm::relay::lease",
            outbox, error = %Chain(error),
            "failed to renew leases; retrying"
        );
    }
}
