//! The `--delivery` option. `benchmarks/peers` uses this file too.

use std::sync::Arc;

use clap::ValueEnum;
use hare_seaorm::{CallableDelivery, OutboxDelivery, outbox};

/// How a relay reaches an instant consumer.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum DeliveryKind {
    /// A custom `OutboxDelivery`, which the relay treats like a broker.
    Custom,
    /// A `CallableDelivery`, which takes one event per call.
    Callable,
}

impl DeliveryKind {
    /// Returns a delivery of this kind that passes every event to `consumer`.
    pub fn wrap(self, consumer: impl OutboxDelivery) -> Arc<dyn OutboxDelivery> {
        let consumer: Arc<dyn OutboxDelivery> = Arc::new(consumer);
        match self {
            Self::Custom => consumer,
            Self::Callable => Arc::new(CallableDelivery::new(move |event: outbox::Model| {
                let consumer = Arc::clone(&consumer);
                async move { consumer.deliver(&event).await }
            })),
        }
    }
}
