//! Isolates possible poison events: events that were claimed repeatedly without an outcome, and may
//! be crashing the process.
//!
//! Such a *suspect* is released, and then claimed and delivered while its pipeline holds no other
//! event. If the process keeps crashing, the suspect becomes a dead letter.
//!
//! Invariant: an event never becomes a dead letter because of another event in its batch. Claims
//! count beyond [`ISOLATED_AT_CLAIM`] only while the event is isolated, and a process delivers one
//! suspect at a time. During a suspect's last delivery, the relay's other pipelines send nothing
//! either. Tested in `tests/relay/suspects.rs`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use tokio::sync::{Mutex, MutexGuard, OwnedRwLockWriteGuard, RwLock};

use super::lane::Lane;
use super::outcomes::Outcomes;
use crate::delivery::DeliveryError;
use crate::outbox::OutboxEvent;

/// The number of claims without an outcome, including the current one, that makes a suspect.
pub(in crate::relay) const ISOLATED_AT_CLAIM: i32 = 3;

/// The number of claims without an outcome at which a suspect becomes a dead letter.
const GIVEN_UP_AT_CLAIM: i32 = 6;

/// The `last_error` of such a dead letter.
const NEVER_SETTLED: &str =
    "never settled: the process repeatedly crashed or hung while delivering this event";

/// Held while this process delivers a suspect, so that a crash is not blamed on a second one.
static ISOLATION: Mutex<()> = Mutex::const_new(());

/// A relay's pipelines hold this lock for reading while they send, so that a suspect's last
/// delivery can exclude them.
pub(in crate::relay) type SendLock = Arc<RwLock<()>>;

/// The permission to deliver a suspect.
pub(in crate::relay) struct Isolation {
    _process: MutexGuard<'static, ()>,
    send_lock: Option<OwnedRwLockWriteGuard<()>>,
}

impl Isolation {
    /// Returns whether this permission holds the [`SendLock`].
    pub(in crate::relay) fn is_exclusive(&self) -> bool {
        self.send_lock.is_some()
    }
}

/// The suspects that a pipeline has set aside and not claimed again.
#[derive(Debug, Default)]
pub(in crate::relay) struct Suspects {
    waiting: AtomicUsize,
    /// Whether one of them has a single delivery left.
    has_last_chance: AtomicBool,
}

impl Suspects {
    /// Returns whether the next claim must be isolated.
    pub(in crate::relay) fn are_waiting(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > 0
    }

    /// Waits for the permission to deliver a suspect. Returns `None` if no suspect is waiting.
    ///
    /// # Cancel safety
    /// If cancelled, the caller loses its position in the queue.
    pub(in crate::relay) async fn take_one(&self, send_lock: &SendLock) -> Option<Isolation> {
        if !self.are_waiting() {
            return None;
        }
        let process = ISOLATION.lock().await;
        let send_lock = if self.has_last_chance.load(Ordering::Relaxed) {
            Some(Arc::clone(send_lock).write_owned().await)
        } else {
            None
        };
        let decrement = |waiting: usize| waiting.checked_sub(1);
        let waiting = self
            .waiting
            .try_update(Ordering::Relaxed, Ordering::Relaxed, decrement)
            .ok()?;
        if waiting == 1 {
            self.has_last_chance.store(false, Ordering::Relaxed);
        }
        Some(Isolation {
            _process: process,
            send_lock,
        })
    }

    /// Ends each lane before its first suspect, and returns the sequences of the suspects. The
    /// other events that are removed are added to `released`.
    pub(in crate::relay) fn set_aside<M: OutboxEvent>(
        &self,
        lanes: &mut [Lane<M>],
        released: &mut Vec<i64>,
    ) -> Vec<i64> {
        let mut suspects = Vec::new();
        for lane in lanes {
            let first = lane.iter().position(is_suspect).unwrap_or(lane.len());
            for event in lane.drain(first..) {
                if is_suspect(&event) {
                    suspects.push(event.sequence());
                    // The next claim is the last that leads to a delivery.
                    let is_last_chance = event.claims() >= GIVEN_UP_AT_CLAIM - 2;
                    self.has_last_chance
                        .fetch_or(is_last_chance, Ordering::Relaxed);
                } else {
                    released.push(event.sequence());
                }
            }
        }
        self.waiting.fetch_max(suspects.len(), Ordering::Relaxed);
        suspects
    }

    /// Fails an isolated event permanently, without sending it, if it was claimed too often.
    pub(in crate::relay) fn give_up<M: OutboxEvent>(
        &self,
        lanes: &mut Vec<Lane<M>>,
        outcomes: &mut Outcomes<M>,
    ) {
        let events = || lanes.iter().flatten();
        if !events().any(is_suspect) {
            // Another relay has taken the expected suspects, or they no longer exist.
            self.waiting.store(0, Ordering::Relaxed);
            self.has_last_chance.store(false, Ordering::Relaxed);
        }
        if events().any(|event| event.claims() >= GIVEN_UP_AT_CLAIM) {
            let permanent = |event| (event, DeliveryError::failed(NEVER_SETTLED).permanent());
            outcomes
                .failed
                .extend(lanes.drain(..).flatten().map(permanent));
        }
    }
}

fn is_suspect<M: OutboxEvent>(event: &M) -> bool {
    event.claims() >= ISOLATED_AT_CLAIM
}
