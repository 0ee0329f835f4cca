//! How the relays call their handlers, and how long the calls take.

use std::sync::Arc;
use std::time::Duration;

use hare_seaorm::OutboxDelivery;
use hare_seaorm::delivery::{DeliveryError, Receipt};
use hare_seaorm::outbox::Model;
use uuid::Uuid;

use crate::writers::{JOB_PREFIX, SHARED_PREFIX};

/// The duration of the slowest handlers, which outlast the recording of other calls' outcomes.
pub(crate) const SLOW: Duration = Duration::from_millis(350);

/// How a relay runs its handlers. All modes work on the same queues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Functions in a relay from `start`.
    Spawned,
    /// Functions in `run_until`.
    Inline,
    /// A custom delivery, which gets whole batches as a broker does.
    Batched,
}

impl Mode {
    pub(crate) const ALL: [Self; 3] = [Self::Batched, Self::Spawned, Self::Inline];

    /// Returns the mode of the relay with the number `relay`.
    pub(crate) fn of(relay: u32) -> Self {
        Self::ALL[relay as usize % Self::ALL.len()]
    }

    pub(crate) fn wrap(self, function: impl OutboxDelivery) -> Arc<dyn OutboxDelivery> {
        match self {
            Self::Spawned | Self::Inline => Arc::new(function),
            Self::Batched => Arc::new(Opaque(function)),
        }
    }
}

/// Forwards only `deliver`, so that the relay cannot see the function inside.
struct Opaque<D>(D);

#[async_trait::async_trait]
impl<D: OutboxDelivery> OutboxDelivery for Opaque<D> {
    async fn deliver(&self, event: &Model) -> Result<Receipt, DeliveryError> {
        self.0.deliver(event).await
    }
}

/// Returns how long the handler of an event works before it calls the receiver. Only jobs are
/// [`SLOW`], because a slow key with many events would fill the backlog.
pub(crate) fn duration(id: Uuid, key: Option<&str>) -> Duration {
    let is_job = key.is_some_and(|key| key.starts_with(JOB_PREFIX));
    // The low bits of an id are random.
    match id.as_u128() % 100 {
        // A late event must be able to commit during the call.
        _ if key.is_some_and(|key| key.starts_with(SHARED_PREFIX)) => Duration::from_millis(20),
        0..8 if is_job => SLOW,
        8..20 if is_job => Duration::from_millis(80),
        20..22 => Duration::from_millis(20),
        _ => Duration::ZERO,
    }
}
