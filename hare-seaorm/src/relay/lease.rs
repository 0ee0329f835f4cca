//! Leases: which claimed events are still this relay's, and renewing them while they are delivered.
//!
//! Invariant: an event whose lease is known or presumed to be lost is not begun to be sent. (What was begun may end, and its
//! success is recorded: it was delivered.) Upheld where rounds are made and before each single send; tested in `tests/it/relay/lease.rs`.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use uuid::Uuid;

use super::settle::sorted;
use crate::delivery::{Holder, Stop};
use crate::logs::Chain;
use crate::store::Store;
use crate::store::clock::Clock;

/// The events of one claim that are still held.
#[derive(Debug)]
pub(super) struct Leases {
    held: Mutex<LeaseState>,
    clock: Clock,
}

#[derive(Debug)]
struct LeaseState {
    sequences: HashSet<i64>,
    /// Until when they are ours if no renewal succeeds, by this process's clock; read before the statement that said so, so it
    /// is never later than what the table says.
    until: Instant,
    /// Those that another relay has taken over.
    lost: Vec<i64>,
    /// The events for which `may_begin` has said no.
    refused: HashSet<i64>,
}

impl Leases {
    /// Whether [`may_begin`](Holder::may_begin) has said no.
    pub(super) fn was_refused(&self, sequence: i64) -> bool {
        self.held.lock().refused.contains(&sequence)
    }

    /// Answers how many were lost.
    fn renewed(&self, still_held: HashSet<i64>, until: Instant) -> usize {
        let mut held = self.held.lock();
        let before = std::mem::replace(&mut held.sequences, still_held);
        held.until = until;
        let lost = sorted(before.difference(&held.sequences).copied());
        held.lost.extend(&lost);
        lost.len()
    }

    /// The events that another relay has taken over, as far as renewals have shown.
    pub(super) fn take_lost(&self) -> Vec<i64> {
        std::mem::take(&mut self.held.lock().lost)
    }
}

impl Holder for Leases {
    fn may_begin(&self, sequence: i64) -> bool {
        let now = self.clock.monotonic();
        let mut held = self.held.lock();
        let is_held = now < held.until && held.sequences.contains(&sequence);
        // A renewal may succeed late. Whoever was told no does not ask again.
        if !is_held {
            held.refused.insert(sequence);
        }
        !held.refused.contains(&sequence)
    }
}

/// Renews a claim three times per lease length, in a task of its own: a delivery that blocks its thread does not stop it.
/// Dropped, it stops at its next await.
#[derive(Debug)]
pub(super) struct Renewal {
    over: Stop,
    task: JoinHandle<()>,
}

impl Renewal {
    /// Begins to renew the leases of these events. `since`: from when on they are held, by this process's clock.
    pub(super) fn start(
        store: Store,
        token: Uuid,
        sequences: HashSet<i64>,
        since: Instant,
        lease: Duration,
    ) -> (Arc<Leases>, Self) {
        let held = Mutex::new(LeaseState {
            sequences,
            until: since + lease,
            lost: Vec::new(),
            refused: HashSet::new(),
        });
        let (clock, over) = (store.clock().clone(), Stop::default());
        let leases = Arc::new(Leases { held, clock });
        let renewing = renew(store, token, Arc::clone(&leases), since, lease, over.clone());
        let task = tokio::spawn(renewing);
        (leases, Self { over, task })
    }

    /// Ends it, and waits for a renewal that is under way, so that none meets the settling of its own events.
    pub(super) async fn end(mut self) {
        self.over.request();
        // Only fails if the task panicked, which ended it too.
        drop((&mut self.task).await);
    }
}

impl Drop for Renewal {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn renew(store: Store, token: Uuid, leases: Arc<Leases>, since: Instant, lease: Duration, over: Stop) {
    let outbox = store.outbox();
    let mut next = since + lease / 3;
    loop {
        tokio::select! {
            biased;
            () = over.requested() => return,
            () = store.clock().wait_until(next) => {}
        }
        let sequences = sorted(leases.held.lock().sequences.iter().copied());
        if sequences.is_empty() {
            return;
        }
        let started = store.clock().monotonic();
        match store.renew(token, lease, &sequences).await {
            Ok(still_held) => {
                let lost = leases.renewed(still_held, started + lease);
                if lost > 0 {
                    tracing::warn!(name: "hare.leases_lost", outbox, lost, lease_token = %token, "leases were lost to another relay");
                }
            }
            Err(error) => {
                tracing::warn!(name: "hare.leases_not_renewed", outbox, error = %Chain(&error), "leases were not renewed, trying again");
            }
        }
        next = started + lease / 3;
    }
}
