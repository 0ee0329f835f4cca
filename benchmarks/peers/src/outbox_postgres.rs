//! Benchmarks `outbox-core` with `outbox-postgres`.

use std::sync::Arc;
use std::time::{Duration, Instant};

use outbox_core::prelude::*;
use outbox_postgres::{PostgresOutbox, PostgresWriter};
use sea_orm::DatabaseConnection;
use sqlx::PgPool;
use tokio::sync::watch;

use crate::BoxError;
use crate::end_to_end::{self, Client, TOPIC};
use crate::queue::{ChangePayload, CountingReceiver, Queue};

/// The schema from the library's README.
pub const SCHEMA: &str = "
    CREATE TYPE status AS ENUM ('Pending', 'Processing', 'Sent');
    CREATE TABLE outbox_events (
        id uuid PRIMARY KEY DEFAULT gen_random_uuid(), idempotency_token text DEFAULT NULL, event_type text NOT NULL, payload jsonb NOT NULL,
        status status NOT NULL DEFAULT 'Pending', created_at timestamptz NOT NULL DEFAULT now(),
        locked_until timestamptz NOT NULL DEFAULT '-infinity'
    );
    CREATE INDEX idx_outbox_processing_queue ON outbox_events (locked_until ASC, status) WHERE status IN ('Pending', 'Processing');
    CREATE UNIQUE INDEX idx_outbox_idempotency ON outbox_events (idempotency_token);
    CREATE FUNCTION notify_outbox_event() RETURNS trigger AS $$
    BEGIN
        PERFORM pg_notify('outbox_event', 'ping');
        RETURN new;
    END;
    $$ LANGUAGE plpgsql;
    CREATE TRIGGER outbox_events_notify_trigger AFTER INSERT OR UPDATE ON outbox_events
        FOR EACH ROW EXECUTE FUNCTION notify_outbox_event()";

const QUEUE: Queue = Queue {
    tables: "outbox_events",
    fill_sql: "INSERT INTO outbox_events (event_type, payload) SELECT 'library.loan.updated', payload::jsonb FROM events ORDER BY n",
    count_pending_sql: "SELECT count(*) FROM outbox_events WHERE status <> 'Sent'",
};

#[async_trait::async_trait]
impl Transport<ChangePayload> for CountingReceiver {
    async fn publish(&self, _: Event<ChangePayload>) -> Result<(), OutboxError> {
        self.accept(1);
        Ok(())
    }
}

/// Fills the outbox, and returns the time that an outbox manager takes to drain it.
pub async fn drain(
    db: &DatabaseConnection,
    pool: &PgPool,
    events: u32,
    batch_size: u32,
) -> Result<Duration, BoxError> {
    QUEUE.fill(db).await?;
    let receiver = CountingReceiver::new();
    let mut config = OutboxConfig::default();
    config.batch_size = batch_size;
    let config = Arc::new(config);
    let (shutdown_tx, shutdown_rx) = watch::channel(false);
    let manager = OutboxManagerBuilder::new()
        .storage(Arc::new(PostgresOutbox::new(
            pool.clone(),
            Arc::clone(&config),
        )))
        .publisher(Arc::new(receiver.clone()))
        .config(config)
        .shutdown_rx(shutdown_rx)
        .build()?;
    let start = Instant::now();
    let stop_when_drained = async {
        receiver.wait_for(events).await;
        shutdown_tx.send_replace(true);
        Ok(())
    };
    tokio::try_join!(manager.run(), stop_when_drained)?;
    let elapsed = start.elapsed();
    QUEUE.verify_and_truncate(db).await?;
    Ok(elapsed)
}

struct OutboxCoreClient {
    pool: PgPool,
    service: OutboxService<PostgresWriter, NoIdempotency, ChangePayload>,
    storage: Arc<PostgresOutbox<ChangePayload>>,
}

impl Client for OutboxCoreClient {
    async fn enqueue(&self, _: u32, payload: ChangePayload) -> Result<(), BoxError> {
        let mut txn = self.pool.begin().await?;
        let connection: &mut sqlx::PgConnection = &mut txn;
        self.service
            .add_event(TOPIC, payload, None, connection)
            .await?;
        Ok(txn.commit().await?)
    }

    /// Runs one garbage collection. The manager's timer fires at most once per second, so waiting
    /// for it would add idle time to the measurement.
    async fn clean_up(&self) -> Result<(), BoxError> {
        Ok(self.storage.delete_garbage().await?)
    }
}

/// Returns the end-to-end time per event, with a retention of zero days.
pub async fn time_end_to_end(
    db: &DatabaseConnection,
    pool: &PgPool,
    events: u32,
    batch_size: u32,
) -> Result<Duration, BoxError> {
    let receiver = CountingReceiver::new();
    let mut config = OutboxConfig::<ChangePayload>::default();
    config.batch_size = batch_size;
    config.retention_days = 0;
    let config = Arc::new(config);
    let storage = Arc::new(PostgresOutbox::new(pool.clone(), Arc::clone(&config)));
    let client = OutboxCoreClient {
        pool: pool.clone(),
        service: OutboxService::new(Arc::new(PostgresWriter), Arc::clone(&config)),
        storage: Arc::clone(&storage),
    };
    let (shutdown_tx, shutdown_rx) = watch::channel(false);
    let manager = OutboxManagerBuilder::new()
        .storage(storage)
        .publisher(Arc::new(receiver.clone()))
        .config(config)
        .shutdown_rx(shutdown_rx)
        .build()?;
    let measure_and_stop = async {
        let result = end_to_end::measure(db, &QUEUE, client, &receiver, events).await;
        shutdown_tx.send_replace(true);
        Ok(result)
    };
    let ((), result) = tokio::try_join!(manager.run(), measure_and_stop)?;
    let time = result?;
    QUEUE.verify_and_truncate(db).await?;
    Ok(time)
}
