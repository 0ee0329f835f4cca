//! Works out which tables and privileges the declared subscriptions need.

use super::declarations::Declarations;
use crate::event::subscription::Start;
use crate::outbox::OutboxEvent;
use crate::relay::operations::needs::of_delivery;
use crate::relay::options::RelayOptions;
use crate::store::verify::Needs;

impl<M: OutboxEvent> Declarations<M> {
    /// Returns the needs of these subscriptions. Those of `serve_subscriptions` are not known yet.
    pub(in crate::relay) fn needs(&self, options: &RelayOptions) -> Needs {
        let mut needs = Needs::SUBSCRIPTIONS;
        for definition in &self.fixed {
            needs |= of_delivery(&*definition.delivery);
            let failures = definition.options(options).topics.failure_patterns();
            if definition.start == Some(Start::Backfill) || !failures.is_empty() {
                needs |= Needs::ENQUEUE;
            }
        }
        needs
    }
}
