//! Warns when a broker will not preserve the order of an ordering key.
//!
//! A relay sends the events of a key in order, but a broker keeps that order only within one
//! destination: a Kafka topic, a stream or a queue.
//!
//! Invariant: memory is bounded, and ordering keys, which can be personal data, are never logged.
//! Tested here and, for each transport, with `tests/transports/ordering.rs`.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, Mutex, PoisonError};

use hashlink::LruCache;
use uuid::Uuid;

use crate::outbox::OutboxEvent;

/// The capacity of each of the two maps in [`LastSends`].
const MAX_KEYS: usize = 2048;

/// Logs `hare.order_not_preserved` at most once for a delivery.
pub(crate) struct OrderMonitor {
    /// The end of the warning, which names the transport's fix.
    advice: &'static str,
    /// Whether each destination keeps its own messages in order.
    has_ordered_destinations: bool,
    /// `None` after the warning.
    last_sends: Mutex<Option<LastSends>>,
}

impl OrderMonitor {
    /// Creates a monitor that warns when a key is sent to a second destination.
    pub(crate) fn new(advice: &'static str) -> Self {
        Self {
            advice,
            has_ordered_destinations: true,
            last_sends: Mutex::new(Some(LastSends::new())),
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
        let mut guard = self
            .last_sends
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if let Some(last_sends) = guard.as_mut()
            && let Some(previous) = last_sends.replace(key, event_id, destination)
            && previous.event_id != event_id
            && (!self.has_ordered_destinations || *previous.destination != *destination)
        {
            *guard = None;
            drop(guard);
            tracing::warn!(
                name: "hare.order_not_preserved",
                %event_id,
                destination,
                previous_destination = &*previous.destination,
                "consumers can receive the events of one ordering key out of order: {}",
                self.advice
            );
        }
    }
}

impl fmt::Debug for OrderMonitor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OrderMonitor").finish_non_exhaustive()
    }
}

#[derive(Clone)]
struct LastSend {
    event_id: Uuid,
    destination: Arc<str>,
}

/// The last send of a bounded number of ordering keys, by the key's hash.
struct LastSends {
    recent: LruCache<u64, LastSend>,
    /// The keys with the lowest hashes, which are a uniform sample of all keys. It covers workloads
    /// in which a row changes again only long after its key has left `recent`.
    sample: BTreeMap<u64, LastSend>,
}

impl LastSends {
    fn new() -> Self {
        Self {
            recent: LruCache::new(MAX_KEYS),
            sample: BTreeMap::new(),
        }
    }

    /// Stores the send for `key`, and returns its previous one if that is still known.
    fn replace(&mut self, key: &str, event_id: Uuid, destination: &str) -> Option<LastSend> {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(key);
        let send = LastSend {
            event_id,
            destination: destination.into(),
        };
        let sampled = self.sample.insert(hash, send.clone());
        if self.sample.len() > MAX_KEYS {
            self.sample.pop_last();
        }
        self.recent.insert(hash, send).or(sampled)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_keys_and_a_sample_of_old_keys_are_kept_in_bounded_memory() {
        let mut sends = LastSends::new();
        let mut is_known = |key: usize| sends.replace(&key.to_string(), Uuid::nil(), "a").is_some();
        assert!(!(0..10 * MAX_KEYS).any(&mut is_known));
        assert!((9 * MAX_KEYS..10 * MAX_KEYS).all(&mut is_known));
        assert!((0..MAX_KEYS).any(&mut is_known));
        assert_eq!([sends.recent.len(), sends.sample.len()], [MAX_KEYS; 2]);
    }
}
