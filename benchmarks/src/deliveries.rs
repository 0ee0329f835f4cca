//! Deliveries that simulate receivers without any I/O, so that a benchmark measures only the relay.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use hare_seaorm::delivery::{BatchLimits, DeliveryError, OutboxDelivery, Receipt};
use hare_seaorm::outbox::Model;
use tokio::sync::Semaphore;
use uuid::Uuid;

/// A delivery that accepts every event immediately, and counts events.
pub struct CountingDelivery {
    /// Gains one permit per event, so that a caller can wait for a number of events.
    pub delivered: Arc<Semaphore>,
    /// Whether a batch may contain several events of one ordering key.
    pub keeps_key_order: bool,
}

#[async_trait::async_trait]
impl OutboxDelivery for CountingDelivery {
    async fn deliver(&self, _: &Model) -> Result<Receipt, DeliveryError> {
        self.delivered.add_permits(1);
        Ok(Receipt::default())
    }

    fn keeps_key_order(&self) -> bool {
        self.keeps_key_order
    }

    async fn deliver_batch(
        &self,
        events: &[Model],
        _: BatchLimits,
    ) -> Vec<Result<Receipt, DeliveryError>> {
        self.delivered.add_permits(events.len());
        events.iter().map(|_| Ok(Receipt::default())).collect()
    }
}

/// A delivery that records when each event arrives. Clones share the same records.
#[derive(Clone, Default)]
pub struct TimestampingDelivery(Arc<Mutex<HashMap<Uuid, Instant>>>);

impl TimestampingDelivery {
    /// Returns when the event was delivered, or `None` if it has not been delivered yet.
    pub fn delivered_at(&self, event_id: Uuid) -> Option<Instant> {
        self.0.lock().unwrap().get(&event_id).copied()
    }
}

#[async_trait::async_trait]
impl OutboxDelivery for TimestampingDelivery {
    async fn deliver(&self, event: &Model) -> Result<Receipt, DeliveryError> {
        self.0.lock().unwrap().insert(event.id, Instant::now());
        Ok(Receipt::default())
    }
}

/// A delivery that sends events individually, takes some time for each, and counts them.
pub struct SlowDelivery {
    /// Gains one permit when a call returns.
    pub delivered: Arc<Semaphore>,
    /// Returns how long the call for an event takes.
    pub latency: fn(&Model) -> Duration,
}

#[async_trait::async_trait]
impl OutboxDelivery for SlowDelivery {
    async fn deliver(&self, event: &Model) -> Result<Receipt, DeliveryError> {
        tokio::time::sleep((self.latency)(event)).await;
        self.delivered.add_permits(1);
        Ok(Receipt::default())
    }
}

/// A delivery whose calls never return.
pub struct HangingDelivery;

#[async_trait::async_trait]
impl OutboxDelivery for HangingDelivery {
    async fn deliver(&self, _: &Model) -> Result<Receipt, DeliveryError> {
        std::future::pending().await
    }
}

/// A delivery whose receiver is always unavailable.
pub struct UnavailableDelivery;

#[async_trait::async_trait]
impl OutboxDelivery for UnavailableDelivery {
    async fn deliver(&self, _: &Model) -> Result<Receipt, DeliveryError> {
        Err(DeliveryError::unavailable("connection refused"))
    }
}

/// Waits until `delivered` has counted `events` more events, and returns the mean time per event.
///
/// After 30 s, returns the mean of the events that have been counted so far. A stalled relay
/// therefore yields a poor result instead of blocking the benchmark.
pub async fn time_deliveries(delivered: &Semaphore, events: u32) -> Duration {
    const TIME_LIMIT: Duration = Duration::from_secs(30);
    let start = Instant::now();
    let counted = match tokio::time::timeout(TIME_LIMIT, delivered.acquire_many(events)).await {
        Ok(permits) => {
            permits.unwrap().forget();
            events
        }
        Err(_) => u32::try_from(delivered.available_permits()).unwrap(),
    };
    start.elapsed() / counted.max(1)
}
