//! Tracks which claimed events this relay still holds, and renews their leases during delivery.
//!
//! Invariant: once a lease is known or presumed to be lost, its claim starts no further send. A
//! send that is already in flight may finish. The leases are checked before each delivery round and
//! before each individual send. Tested in `tests/relay/lease.rs`.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Mutex as AsyncMutex;
use tokio::time::Instant;
use uuid::Uuid;

use super::task::OwnedTask;
use crate::connection::{run_to_completion, spare_pool};
use crate::error::Error;
use crate::logs::Chain;
use crate::store::Store;

/// The leases of one claim.
#[derive_where::derive_where(Debug)]
pub(in crate::relay) struct Leases {
    #[derive_where(skip)]
    store: Store,
    spare: SpareConnection,
    token: Uuid,
    lease: Duration,
    state: Mutex<LeaseState>,
    /// Held during each renewal.
    renewing: AsyncMutex<()>,
}

#[derive(Debug)]
struct LeaseState {
    /// The events to renew, by sequence.
    events: BTreeMap<i64, Stage>,
    /// When the leases expire unless they are renewed, by this process's clock. It is measured from
    /// before the statement that set the expiry, so it is never later than `lease_until`.
    until: Instant,
    lost: HashSet<i64>,
    /// The lost events that this relay has claimed again. That claim waits for their sends.
    reclaimed: HashSet<i64>,
    /// The lost leases that have not been reported to the observer.
    unreported: Vec<i64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Sending,
    /// Settling may have to wait for a connection, so the lease is still renewed. It also clears
    /// the lease, which a renewal must not report as a loss.
    Settling,
}

impl Leases {
    /// Starts renewing the leases of these events three times per lease period, until the returned
    /// task is dropped. `since` is when the leases began, by this process's clock.
    ///
    /// Renewal has its own task, so that a delivery that blocks its thread does not stop it.
    pub(in crate::relay) fn start(
        store: Store,
        spare: SpareConnection,
        token: Uuid,
        sequences: &[i64],
        since: Instant,
        lease: Duration,
    ) -> (Arc<Self>, OwnedTask) {
        let state = Mutex::new(LeaseState {
            events: sequences.iter().map(|&it| (it, Stage::Sending)).collect(),
            until: since + lease,
            lost: HashSet::new(),
            reclaimed: HashSet::new(),
            unreported: Vec::new(),
        });
        let leases = Arc::new(Self {
            store,
            spare,
            token,
            lease,
            state,
            renewing: AsyncMutex::default(),
        });
        let renewal = OwnedTask::spawn(Box::pin(Arc::clone(&leases).keep_renewing(since)));
        (leases, renewal)
    }

    pub(in crate::relay) fn token(&self) -> Uuid {
        self.token
    }

    /// Returns whether the relay is sure to hold all leases of the claim.
    pub(in crate::relay) fn are_held(&self) -> bool {
        let now = self.store.clock().monotonic();
        let state = self.state.lock();
        now < state.until && state.lost.is_empty()
    }

    /// Waits for a renewal in flight, and marks these events as being settled.
    pub(in crate::relay) async fn begin_settling(&self, sequences: &[i64]) {
        let _renewing = self.renewing.lock().await;
        let mut state = self.state.lock();
        for sequence in sequences {
            if let Some(stage) = state.events.get_mut(sequence) {
                *stage = Stage::Settling;
            }
        }
    }

    /// Stops renewing the leases on these events.
    pub(in crate::relay) fn forget(&self, sequences: &[i64]) {
        let mut state = self.state.lock();
        for sequence in sequences {
            state.events.remove(sequence);
        }
    }

    /// Records that the claim no longer holds these events, or cannot confirm that it held them
    /// until their sends ended. Logs each loss once.
    pub(in crate::relay) fn record_loss(&self, mut sequences: Vec<i64>) {
        let mut state = self.state.lock();
        sequences.retain(|sequence| state.events.remove(sequence).is_some());
        if sequences.is_empty() {
            return;
        }
        state.lost.extend(&sequences);
        state.unreported.extend(&sequences);
        drop(state);
        tracing::warn!(
            name: "hare.leases_lost",
            outbox = self.store.outbox(), subscription = self.store.subscription_name(),
            lost = sequences.len(), lease_token = %self.token,
            "lost leases to another relay or in a database fault; the events may be delivered twice"
        );
    }

    /// Like [`record_loss`](Self::record_loss), for events that this relay has claimed again.
    pub(in crate::relay) fn record_reclaim(&self, sequences: Vec<i64>) {
        self.state.lock().reclaimed.extend(&sequences);
        self.record_loss(sequences);
    }

    /// Returns whether another relay may have sent the event, and the later ones of its key.
    pub(in crate::relay) fn may_be_overtaken(&self, sequence: i64) -> bool {
        let state = self.state.lock();
        state.lost.contains(&sequence) && !state.reclaimed.contains(&sequence)
    }

    fn record_renewal(&self, still_held: &HashSet<i64>, until: Instant) {
        let mut lost = Vec::new();
        for (sequence, stage) in &self.state.lock().events {
            if *stage == Stage::Sending && !still_held.contains(sequence) {
                lost.push(*sequence);
            }
        }
        self.record_loss(lost);
        self.state.lock().until = until;
    }

    /// Returns the events whose leases were lost since the last call.
    pub(in crate::relay) fn take_lost(&self) -> Vec<i64> {
        std::mem::take(&mut self.state.lock().unreported)
    }
}

/// The permit to open a connection outside the pool. Each relay has one permit.
#[derive(Debug, Clone, Default)]
pub(in crate::relay) struct SpareConnection(Arc<AsyncMutex<()>>);

/// The maximum time that a renewal waits for the pool before it also tries the spare connection.
const MAX_POOL_WAIT: Duration = Duration::from_secs(1);

impl Leases {
    async fn keep_renewing(self: Arc<Self>, since: Instant) {
        let clock = self.store.clock();
        let mut next = since + self.lease / 3;
        loop {
            clock.wait_until(next).await;
            let _renewing = self.renewing.lock().await;
            // Every statement locks rows in sequence order, which prevents deadlocks.
            let sequences = Vec::from_iter(self.state.lock().events.keys().copied());
            if sequences.is_empty() {
                return;
            }
            let started = clock.monotonic();
            match self.renew(&sequences).await {
                Ok(still_held) => self.record_renewal(&still_held, started + self.lease),
                Err(error) => self.log_failure(&error),
            }
            next = started + self.lease / 3;
        }
    }

    /// Renews through the pool. If that is slow, because handlers hold every connection or the
    /// connection is unresponsive, also renews on the spare connection. Renewing twice is harmless.
    async fn renew(self: &Arc<Self>, sequences: &[i64]) -> Result<HashSet<i64>, Error> {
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
    async fn renew_on_spare(self: &Arc<Self>, sequences: &[i64]) -> Option<HashSet<i64>> {
        let permit = Arc::clone(&self.spare.0).lock_owned().await;
        let db = spare_pool(self.store.db())?;
        let leases = Arc::clone(self);
        let sequences = sequences.to_vec();
        // Run in a task, so that the permit is held until the connection is closed.
        let renewed = run_to_completion(async move {
            let store = leases.store.on_pool(db.clone());
            let renewed = store.renew(leases.token, leases.lease, &sequences).await;
            // Closing waits for a ping, which an unresponsive connection never answers.
            drop(tokio::time::timeout(MAX_POOL_WAIT, db.close()).await);
            drop(permit);
            Ok(renewed.inspect_err(|error| leases.log_failure(error)).ok())
        });
        renewed.await.ok()?
    }

    fn log_failure(&self, error: &Error) {
        let outbox = self.store.outbox();
        tracing::warn!(
            name: "hare.leases_not_renewed",
            outbox, error = %Chain(error),
            "failed to renew leases; retrying"
        );
    }
}
