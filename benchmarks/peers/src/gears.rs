//! Benchmarks the outbox of `cf-gears-toolkit-db`.

use std::sync::Arc;
use std::time::{Duration, Instant};

use sea_orm::DatabaseConnection;
use toolkit_db::migration_runner::run_migrations_for_gear;
use toolkit_db::outbox::{
    Batch, HandlerResult, LeasedHandler, Outbox, OutboxError, OutboxHandle, Partitions, Record,
    WorkerTuning, in_transaction, outbox_migrations,
};
use toolkit_db::{ConnectOpts, Db, connect_db};

use crate::end_to_end::{self, Client};
use crate::queue::{ChangePayload, CountingReceiver, Queue};
use crate::{BoxError, MAX_CONNECTIONS};

const QUEUE_NAME: &str = "loans";
const PARTITIONS: u16 = 2;

const QUEUE: Queue = Queue {
    tables: "toolkit_outbox_incoming, toolkit_outbox_outgoing, toolkit_outbox_body",
    fill_sql: "WITH bodies AS (
            INSERT INTO toolkit_outbox_body (payload, payload_type)
            SELECT convert_to(payload, 'UTF8'), 'application/json' FROM events ORDER BY n
            RETURNING id
        )
        INSERT INTO toolkit_outbox_incoming (partition_id, body_id)
        SELECT partitions.id, bodies.id FROM bodies
        JOIN toolkit_outbox_partitions AS partitions
            ON partitions.partition = bodies.id % (SELECT count(*) FROM toolkit_outbox_partitions)
        ORDER BY bodies.id",
    count_pending_sql: "SELECT (SELECT count(*) FROM toolkit_outbox_incoming)
        + (SELECT count(*) FROM toolkit_outbox_outgoing JOIN toolkit_outbox_processor USING (partition_id) WHERE seq > processed_seq)",
};

#[async_trait::async_trait]
impl LeasedHandler for CountingReceiver {
    async fn handle(&self, batch: &mut Batch<'_>) -> HandlerResult {
        let events = batch.len();
        batch.next_chunk(events);
        self.accept(events);
        batch.ack_chunk(events as u32);
        HandlerResult::Success
    }
}

/// Removes a worker's pauses between batches.
fn without_pauses(tuning: WorkerTuning) -> WorkerTuning {
    tuning
        .min_interval(Duration::ZERO)
        .active_interval(Duration::ZERO)
}

/// Starts the outbox workers for the queue. `vacuum` tunes the worker that deletes delivered
/// events.
async fn start_outbox(
    db: &Db,
    receiver: CountingReceiver,
    batch_size: u32,
    vacuum: WorkerTuning,
) -> Result<OutboxHandle, OutboxError> {
    // Use the library's high-throughput presets, but without pauses between batches.
    let processor = WorkerTuning::processor_high_throughput().batch_size(batch_size);
    Outbox::builder(db.clone())
        .processor_tuning(without_pauses(processor))
        .sequencer_tuning(without_pauses(WorkerTuning::sequencer_high_throughput()))
        .vacuum_tuning(vacuum)
        .queue(QUEUE_NAME, Partitions::of(PARTITIONS))
        .leased(receiver)
        .start()
        .await
}

/// Connects, and creates the library's tables and the queue.
pub async fn connect(url: &str) -> Result<Db, BoxError> {
    let options = ConnectOpts {
        max_conns: Some(MAX_CONNECTIONS),
        ..ConnectOpts::default()
    };
    let db = connect_db(url, options).await?;
    run_migrations_for_gear(&db, "peers", outbox_migrations()).await?;
    // Starting the outbox creates the partition rows, which `QUEUE.fill_sql` needs.
    start_outbox(&db, CountingReceiver::new(), 1, WorkerTuning::vacuum())
        .await?
        .stop()
        .await;
    Ok(db)
}

/// Fills the queue, and returns the time that the outbox takes to drain it.
pub async fn drain(
    db: &DatabaseConnection,
    toolkit: &Db,
    events: u32,
    batch_size: u32,
) -> Result<Duration, BoxError> {
    QUEUE.fill(db).await?;
    let receiver = CountingReceiver::new();
    let start = Instant::now();
    let outbox = start_outbox(
        toolkit,
        receiver.clone(),
        batch_size,
        WorkerTuning::vacuum(),
    )
    .await?;
    receiver.wait_for(events).await;
    outbox.stop().await;
    let elapsed = start.elapsed();
    QUEUE.verify_and_truncate(db).await?;
    Ok(elapsed)
}

struct GearsClient {
    db: Db,
    outbox: Arc<Outbox>,
}

impl Client for GearsClient {
    async fn enqueue(&self, number: u32, payload: ChangePayload) -> Result<(), BoxError> {
        let record = Record::to(QUEUE_NAME, number % u32::from(PARTITIONS))
            .payload(serde_json::to_vec(&payload)?, "application/json")
            .build()?;
        let outbox = Arc::clone(&self.outbox);
        in_transaction(&self.db, move |txn| {
            Box::pin(async move {
                let wake = outbox.enqueue(txn, record).await?;
                Ok::<_, BoxError>(((), wake))
            })
        })
        .await
    }
}

/// Returns the end-to-end time per event. The vacuum worker runs every 50 ms instead of hourly.
pub async fn time_end_to_end(
    db: &DatabaseConnection,
    toolkit: &Db,
    events: u32,
    batch_size: u32,
) -> Result<Duration, BoxError> {
    let receiver = CountingReceiver::new();
    let vacuum = without_pauses(WorkerTuning::vacuum()).idle_interval(Duration::from_millis(50));
    let handle = start_outbox(toolkit, receiver.clone(), batch_size, vacuum).await?;
    let client = GearsClient {
        db: toolkit.clone(),
        outbox: Arc::clone(handle.outbox()),
    };
    let time = end_to_end::measure(db, &QUEUE, client, &receiver, events).await?;
    handle.stop().await;
    QUEUE.verify_and_truncate(db).await?;
    Ok(time)
}
