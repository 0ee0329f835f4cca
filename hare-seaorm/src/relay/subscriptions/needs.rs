//! Works out which tables and privileges deliveries and declared subscriptions need.

use super::declarations::Declarations;
use crate::delivery::OutboxDelivery;
use crate::event::subscription::Start;
use crate::outbox::OutboxEvent;
use crate::relay::options::RelayOptions;
use crate::store::verify::Needs;

impl<M: OutboxEvent> Declarations<M> {
    /// Returns the needs of these subscriptions. Those of `serve_subscriptions` are not known yet.
    pub(in crate::relay) fn needs(&self, options: &RelayOptions) -> Needs {
        let mut needs = Needs::SUBSCRIPTIONS;
        for definition in &self.fixed {
            needs |= of_delivery(&*definition.delivery);
            let own = definition.options(options);
            let has_notices =
                own.disable_after.is_some() || !own.topics.failure_patterns().is_empty();
            if definition.start == Some(Start::Backfill) || has_notices {
                needs |= Needs::ENQUEUE;
            }
        }
        needs
    }
}

/// Returns the needs that the receivers of `delivery` add.
pub(in crate::relay) fn of_delivery<M: OutboxEvent>(delivery: &dyn OutboxDelivery<M>) -> Needs {
    let receivers = delivery.receivers().resolve();
    if receivers.iter().any(|it| it.rate_limit.is_some()) {
        Needs::RATE_LIMIT
    } else {
        Needs::default()
    }
}
