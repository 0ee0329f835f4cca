//! Works out which tables and privileges a relay needs, and verifies them.

use crate::delivery::OutboxDelivery;
use crate::error::Error;
use crate::outbox::topics::TopicFilter;
use crate::outbox::{OutboxEntity, OutboxEvent};
use crate::relay::OutboxRelay;
use crate::relay::mode::Mode;
use crate::store::verify::Needs;

impl<E: OutboxEntity> OutboxRelay<E> {
    /// Fails with [`Error::Config`] if a table, a column or a privilege that this relay needs is
    /// missing. After a success, it runs no statement.
    pub(in crate::relay) async fn verify_schema(&self) -> Result<(), Error> {
        let options = &self.outbox.options;
        let mut needs = Needs::RELAY;
        needs |= match &self.mode {
            Mode::Direct(consumer) => of_delivery(&*consumer.delivery),
            Mode::Subscriptions(all) => all.declarations.needs(options),
        };
        let cleanups = options.retentions.cleanup_filters(&TopicFilter::default());
        if !cleanups.is_empty() {
            needs |= Needs::CLEANUP;
        }
        self.context().store.verify(needs).await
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
