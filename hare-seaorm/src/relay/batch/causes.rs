//! Gives the handler of each event its cause, and detects loops by the depth of events.
//!
//! Invariant: a cause comes from the stored event, so an allow-list cannot hide a loop. Tested in
//! `tests/subscriptions/causes.rs`.

use std::collections::HashMap;
use std::sync::Arc;

use super::lane::{Lane, fail_at};
use super::outcomes::Outcomes;
use super::skipped::Skipped;
use crate::context::Cause;
use crate::delivery::DeliveryError;
use crate::event::cause::depth;
use crate::handler::label::tenant_of;
use crate::logs::WarningLimit;
use crate::outbox::OutboxEvent;
use crate::relay::options::RelayOptions;
use crate::store::Store;

/// A relay warns of a handler that writes an event deeper than this.
pub(super) const MAX_QUIET_DEPTH: u32 = 16;

/// The events of a batch, as the causes of what their handlers write.
#[derive(Debug, Default)]
pub(in crate::relay) struct Causes {
    by_sequence: HashMap<i64, Arc<Cause>>,
    /// The causes that indicate a loop if their handlers write, with their topics.
    deep: Vec<(Arc<Cause>, String)>,
}

impl Causes {
    pub(in crate::relay) fn of<'e, M: OutboxEvent>(
        events: impl IntoIterator<Item = &'e M>,
        options: &RelayOptions,
        store: &Store,
    ) -> Self {
        let inherited = &options.inherited_headers;
        let offset = store.clock().offset().unwrap_or_default();
        let (mut causes, store) = (Self::default(), Arc::new(store.clone()));
        for event in events {
            let cause = Cause::new(
                event.id(),
                event.headers(),
                inherited,
                tenant_of(event),
                offset,
                store.clone(),
            );
            causes.add(event.sequence(), event.topic(), cause, options);
        }
        causes
    }

    fn add(&mut self, sequence: i64, topic: &str, cause: Cause, options: &RelayOptions) {
        let cause = Arc::new(cause);
        // A `max_depth` states how long a chain may be, and its dead letters report a loop.
        if options.max_depth.is_none() && cause.depth >= MAX_QUIET_DEPTH {
            self.deep.push((Arc::clone(&cause), topic.to_owned()));
        }
        self.by_sequence.insert(sequence, cause);
    }

    pub(in crate::relay) fn get(&self, sequence: i64) -> Option<Arc<Cause>> {
        self.by_sequence.get(&sequence).cloned()
    }

    /// Warns if a handler has continued a long chain. Subscriptions that only read the events of a
    /// loop are not to blame, and stay silent.
    pub(in crate::relay) fn warn_of_loop(&self, store: &Store, limit: &WarningLimit) {
        let Some((cause, topic)) = self.deep.iter().find(|(cause, _)| cause.has_effects()) else {
            return;
        };
        if !limit.allows(store.clock().monotonic()) {
            return;
        }
        tracing::warn!(
            name: "hare.possible_loop",
            outbox = store.outbox(), subscription = store.subscription_name(),
            topic, event_id = %cause.id, depth = cause.depth,
            "a handler keeps writing events in response to events that handlers wrote, which may \
             be an endless loop; make it ignore its own writes, for example with a condition, or \
             set `Subscription::max_depth`"
        );
    }
}

/// Ends each lane at its first event that is deeper than `max_depth`, which becomes a dead letter
/// once it is the head. A skipped event continues no loop, so its depth does not matter.
pub(in crate::relay) fn remove_too_deep<M: OutboxEvent>(
    max_depth: u32,
    skipped: &Skipped,
    lanes: &mut [Lane<M>],
    outcomes: &mut Outcomes<M>,
) {
    for lane in lanes {
        let too_deep = lane
            .iter()
            .enumerate()
            .filter(|(_, event)| !skipped.contains(event.sequence()))
            .map(|(position, event)| (position, depth(event.headers())))
            .find(|&(_, depth)| depth > max_depth);
        if let Some((position, depth)) = too_deep {
            fail_at(lane, position, too_deep_error(depth, max_depth), outcomes);
        }
    }
}

fn too_deep_error(depth: u32, max_depth: u32) -> DeliveryError {
    DeliveryError::failed(format!(
        "the event has depth {depth}, which exceeds the subscription's `max_depth` of {max_depth}, \
         so handlers may be triggering each other in a loop: make the handler ignore its own \
         writes and delete this dead letter, or raise `max_depth` and retry it"
    ))
    .permanent()
}
