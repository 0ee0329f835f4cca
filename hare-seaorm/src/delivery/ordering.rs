//! Warns when a broker will not preserve the order of an ordering key.
//!
//! A relay sends the events of a key in order, but a broker keeps that order only within one
//! destination: a Kafka topic, a stream or a queue.
//!
//! Invariant: memory is bounded, and ordering keys, which can be personal data, are never logged.
//! Tested here and, for each transport, with `tests/transports/ordering.rs`.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use derive_where::derive_where;
use hashlink::LruCache;
use parking_lot::Mutex;
use uuid::Uuid;

use crate::outbox::OutboxEvent;

/// The number of recent ordering keys that a monitor remembers.
const MAX_KEYS: usize = 2048;

/// Logs `hare.order_not_preserved` at most once for a delivery.
#[derive_where(Debug)]
#[derive_where(skip_inner)]
pub(crate) struct OrderMonitor {
    /// The end of the warning, which names the transport's fix.
    advice: &'static str,
    /// Whether each destination keeps its own messages in order.
    has_ordered_destinations: bool,
    /// The event id and the destination of each key's last send, by the key's hash. `None` after
    /// the warning.
    last_sends: Mutex<Option<LruCache<u64, (Uuid, String)>>>,
}

impl OrderMonitor {
    /// Creates a monitor that warns when a key is sent to a second destination.
    pub(crate) fn new(advice: &'static str) -> Self {
        Self {
            advice,
            has_ordered_destinations: true,
            last_sends: Mutex::new(Some(LruCache::new(MAX_KEYS))),
        }
    }

    /// Creates a monitor for a destination without any order. It warns at a key's second event.
    #[cfg(any(feature = "sns", feature = "sqs"))]
    pub(crate) fn for_unordered_destination(advice: &'static str) -> Self {
        Self {
            has_ordered_destinations: false,
            ..Self::new(advice)
        }
    }

    /// Records that `event` is sent to `destination`, and warns if it can overtake the previous
    /// event of its key.
    pub(crate) fn record(&self, event: &impl OutboxEvent, destination: &str) {
        if let Some(key) = event.ordering_key().filter(|key| !key.is_empty()) {
            self.record_key(key, event.id(), destination);
        }
    }

    fn record_key(&self, key: &str, event_id: Uuid, destination: &str) {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(key);
        let mut guard = self.last_sends.lock();
        if let Some(last_sends) = guard.as_mut()
            && let Some((previous_id, previous)) =
                last_sends.insert(hash, (event_id, destination.to_owned()))
            && previous_id != event_id
            && (!self.has_ordered_destinations || previous != destination)
        {
            *guard = None;
            drop(guard);
            tracing::warn!(
                name: "hare.order_not_preserved",
                %event_id,
                destination,
                previous_destination = previous.as_str(),
                "consumers can receive the events of one ordering key out of order: {}",
                self.advice
            );
        }
    }
}
