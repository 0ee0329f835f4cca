//! Warns when a delivery stops waiting for messages that it cannot recall.
//!
//! Such a message can stay in a client's queue or in a socket. Meanwhile any relay can deliver its
//! event again, and then the later events of its key. The stale copy then arrives last.
//!
//! Invariant: cancelling a batch is reported like a timeout. Tested in `tests/transports/kafka.rs`,
//! and timeouts for each transport with `tests/transports/ordering.rs`.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use uuid::Uuid;

use crate::outbox::OutboxEvent;

/// The events whose messages a broker's client has accepted, and not yet returned a result for.
/// Logs `hare.sends_abandoned` if any remain when it is dropped.
pub(super) struct PendingSends {
    /// The end of the warning, which names the transport and the fix.
    advice: &'static str,
    event_ids: Mutex<BTreeSet<Uuid>>,
}

impl PendingSends {
    pub(super) fn new(advice: &'static str) -> Self {
        Self {
            advice,
            event_ids: Mutex::default(),
        }
    }

    /// Adds `event` if it has an ordering key. A late copy of any other event is just a duplicate.
    pub(super) fn insert(&self, event: &impl OutboxEvent) {
        if event.ordering_key().is_some_and(|key| !key.is_empty()) {
            self.event_ids.lock().insert(event.id());
        }
    }

    pub(super) fn remove(&self, event: &impl OutboxEvent) {
        self.event_ids.lock().remove(&event.id());
    }
}

impl Drop for PendingSends {
    fn drop(&mut self) {
        let event_ids = self.event_ids.get_mut();
        if let Some(event_id) = event_ids.first() {
            tracing::warn!(
                name: "hare.sends_abandoned",
                events = event_ids.len(),
                %event_id,
                "unacknowledged messages can still arrive, after later events of their keys: {}",
                self.advice
            );
        }
    }
}
