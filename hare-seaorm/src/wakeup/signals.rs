//! [`Signals`], which passes signals from a wakeup's listener to a relay and coalesces them.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// The signals that a relay has received but not yet processed.
///
/// Signals are coalesced, so any number of them between two polls triggers a single poll. Clones
/// share the same state.
#[derive(Debug, Clone, Default)]
pub struct Signals {
    inner: Arc<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    /// A `std` mutex, because `Signals` would not be `UnwindSafe` with `parking_lot`'s.
    pending: Mutex<PendingSignals>,
    /// Notified whenever a signal is added to `pending`.
    arrived: Notify,
}

/// Any number of signals, coalesced into the set of topics that have new events.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PendingSignals {
    /// Whether any topic may have new events, because a signal named no topics.
    pub(crate) any: bool,
    pub(crate) topics: BTreeSet<String>,
}

impl PendingSignals {
    /// Adds one signal. An empty slice means that any topic may have new events.
    pub(crate) fn add(&mut self, topics: &[String]) {
        self.any |= topics.is_empty();
        self.topics.extend(topics.iter().cloned());
    }

    /// Returns true if no signal has been added.
    pub(crate) fn is_empty(&self) -> bool {
        !self.any && self.topics.is_empty()
    }
}

impl Signals {
    /// Records that these topics have new events, and wakes the relay.
    ///
    /// An empty slice means that any topic may have new events. This method does not wait for the
    /// relay.
    pub fn merge(&self, topics: &[String]) {
        self.inner.pending.lock().add(topics);
        self.inner.arrived.notify_one();
    }

    /// Returns true if `self` and `other` are clones that share the same state.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.inner, &other.inner)
    }

    /// Waits for at least one signal, then removes and returns all pending signals.
    ///
    /// # Cancel safety
    /// If cancelled, no signals are removed.
    pub(crate) async fn take(&self) -> PendingSignals {
        loop {
            let arrived = self.inner.arrived.notified();
            let pending = std::mem::take(&mut *self.inner.pending.lock());
            if !pending.is_empty() {
                return pending;
            }
            arrived.await;
        }
    }
}
