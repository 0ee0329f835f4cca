//! Keeps a relay from sending one ordering key twice at the same time.
//!
//! Leases normally prevent that. But a failover can undo a claim whose events are in flight, and an
//! earlier event of a key can commit late. The relay then claims the key again.
//!
//! Invariant: a lane is sent only under the lock of its key. Tested in
//! `tests/relay/lost_leases.rs`.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use parking_lot::Mutex;

use super::lane::Lane;
use super::lease::Leases;
use crate::delivery::StopSignal;
use crate::outbox::OutboxEvent;

/// The keys that a relay is sending, in all its queues and runs.
#[derive(Debug, Default)]
pub(in crate::relay) struct KeyLocks {
    /// Keys are stored as hashes. A collision only makes a lane wait.
    hasher: RandomState,
    holders: Mutex<HashMap<u64, Holder>>,
}

#[derive(Debug)]
struct Holder {
    leases: Arc<Leases>,
    /// Exists only if another lane waits for the key.
    unlocked: Option<StopSignal>,
}

/// A lane that holds the lock of its key until it is dropped.
pub(in crate::relay) struct LockedLane<M> {
    pub(in crate::relay) events: Lane<M>,
    _lock: KeyLock,
}

/// A lane whose key is locked by an earlier claim.
pub(in crate::relay) struct ContendedLane<M> {
    pub(in crate::relay) events: Lane<M>,
    pub(in crate::relay) unlocked: StopSignal,
}

struct KeyLock {
    locks: Arc<KeyLocks>,
    hash: u64,
}

impl KeyLocks {
    /// Locks the key of each lane of a claim, if it is free.
    ///
    /// If the holder of a key has the same events, it has lost their leases and stops sending.
    pub(in crate::relay) fn lock<M: OutboxEvent>(
        self: &Arc<Self>,
        subscription: Option<i64>,
        leases: &Arc<Leases>,
        lanes: Vec<Lane<M>>,
    ) -> (Vec<LockedLane<M>>, Vec<ContendedLane<M>>) {
        let mut locked = Vec::with_capacity(lanes.len());
        let mut contended = Vec::new();
        for events in lanes {
            let Some(head) = events.front() else { continue };
            let key = head.ordering_key().ok_or_else(|| head.id());
            let hash = self.hasher.hash_one((subscription, key));
            match self.holders.lock().entry(hash) {
                Entry::Vacant(entry) => {
                    entry.insert(Holder {
                        leases: Arc::clone(leases),
                        unlocked: None,
                    });
                    let locks = Arc::clone(self);
                    locked.push(LockedLane {
                        events,
                        _lock: KeyLock { locks, hash },
                    });
                }
                Entry::Occupied(entry) => {
                    let holder = entry.into_mut();
                    let sequences = events.iter().map(M::sequence).collect();
                    holder.leases.record_reclaim(sequences);
                    let unlocked = holder.unlocked.get_or_insert_default().clone();
                    contended.push(ContendedLane { events, unlocked });
                }
            }
        }
        (locked, contended)
    }
}

impl Drop for KeyLock {
    fn drop(&mut self) {
        let holder = self.locks.holders.lock().remove(&self.hash);
        if let Some(unlocked) = holder.and_then(|holder| holder.unlocked) {
            unlocked.request();
        }
    }
}
