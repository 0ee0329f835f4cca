//! Benchmarks hare-seaorm's relay.

use std::time::{Duration, Instant};

use hare_seaorm::delivery::{BatchLimits, DeliveryError, OutboxDelivery, Receipt};
use hare_seaorm::outbox::{self, Model};
use hare_seaorm::relay::Retention;
use hare_seaorm::{OutboxMessage, OutboxRelay};
use sea_orm::DatabaseConnection;

use crate::BoxError;
use crate::end_to_end::{self, Client, TOPIC};
use crate::queue::{ChangePayload, CountingReceiver, Queue};

const QUEUE: Queue = Queue {
    tables: "hare_outbox",
    fill_sql: "INSERT INTO hare_outbox (id, topic, payload, headers)
        SELECT gen_random_uuid(), 'library.loan.updated', payload::json, '{}' FROM events ORDER BY n",
    count_pending_sql: "SELECT count(*) FROM hare_outbox WHERE published_at IS NULL",
};

#[async_trait::async_trait]
impl OutboxDelivery for CountingReceiver {
    async fn deliver(&self, _: &Model) -> Result<Receipt, DeliveryError> {
        self.accept(1);
        Ok(Receipt::default())
    }

    async fn deliver_batch(
        &self,
        events: &[Model],
        _: BatchLimits,
    ) -> Vec<Result<Receipt, DeliveryError>> {
        self.accept(events.len());
        events.iter().map(|_| Ok(Receipt::default())).collect()
    }
}

/// Fills the outbox, and returns the time that a relay takes to drain it.
///
/// `retention` is how long delivered events are kept. `None` keeps them forever.
pub async fn drain(
    db: &DatabaseConnection,
    events: u32,
    batch_size: u32,
    retention: Option<Duration>,
) -> Result<Duration, BoxError> {
    QUEUE.fill(db).await?;
    let receiver = CountingReceiver::new();
    let mut relay = OutboxRelay::new(db.clone(), receiver.clone()).batch_size(batch_size as usize);
    if let Some(retention) = retention {
        relay = relay.retention(Retention::new().published(retention));
    }
    let start = Instant::now();
    let handle = relay.start().await?;
    receiver.wait_for(events).await;
    handle.stop().await;
    let elapsed = start.elapsed();
    QUEUE.verify_and_truncate(db).await?;
    Ok(elapsed)
}

struct HareClient(DatabaseConnection);

impl Client for HareClient {
    async fn enqueue(&self, _: u32, payload: ChangePayload) -> Result<(), BoxError> {
        let txn = hare_seaorm::begin(&self.0).await?;
        outbox::enqueue(&txn, OutboxMessage::new(TOPIC, &payload)?).await?;
        Ok(txn.commit().await?)
    }
}

/// Returns the end-to-end time per event, with a relay that deletes events on delivery.
pub async fn time_end_to_end(
    db: &DatabaseConnection,
    events: u32,
    batch_size: u32,
) -> Result<Duration, BoxError> {
    let receiver = CountingReceiver::new();
    let handle = OutboxRelay::new(db.clone(), receiver.clone())
        .batch_size(batch_size as usize)
        .retention(Retention::new().published(Duration::ZERO))
        .start().await?;
    let client = HareClient(db.clone());
    let time = end_to_end::measure(db, &QUEUE, client, &receiver, events).await?;
    handle.stop().await;
    QUEUE.verify_and_truncate(db).await?;
    Ok(time)
}
