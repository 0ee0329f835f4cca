//! Benchmarks `graphile_worker`, a job queue that deletes completed jobs.

use std::time::{Duration, Instant};

use graphile_worker::{
    IntoTaskHandlerResult, JobSpec, LocalQueueConfig, TaskHandler, Worker, WorkerContext,
    WorkerOptions, WorkerUtils,
};
use sea_orm::DatabaseConnection;

use crate::BoxError;
use crate::end_to_end::{self, Client};
use crate::queue::{ChangePayload, CountingReceiver, Queue};

const QUEUE: Queue = Queue {
    tables: "graphile_worker._private_jobs, graphile_worker._private_job_retirements",
    fill_sql: "INSERT INTO graphile_worker._private_jobs (task_id, payload, run_at)
        SELECT tasks.id, payload::json, clock_timestamp() FROM events, graphile_worker._private_tasks AS tasks ORDER BY n",
    count_pending_sql: "SELECT count(*) FROM graphile_worker._private_jobs",
};

impl TaskHandler for ChangePayload {
    const IDENTIFIER: &'static str = "library.loan.updated";

    async fn run(self, context: WorkerContext) -> impl IntoTaskHandlerResult {
        if let Some(receiver) = context.get_ext::<CountingReceiver>() {
            receiver.accept(1);
        }
    }
}

/// Creates a worker, and the library's tables if they are missing.
async fn create_worker(
    db: &DatabaseConnection,
    receiver: &CountingReceiver,
    batch_size: u32,
) -> Result<Worker, BoxError> {
    let worker = WorkerOptions::default()
        .pg_pool(db.get_postgres_connection_pool().clone())
        .define_job::<ChangePayload>()
        .add_extension(receiver.clone())
        .local_queue(
            LocalQueueConfig::default()
                .with_size(batch_size as usize)
                .with_queue_count(2),
        )
        .complete_job_batch_delay(Duration::from_millis(5))
        .init()
        .await?;
    Ok(worker)
}

/// Fills the queue, and returns the time that a worker takes to drain it.
pub async fn drain(
    db: &DatabaseConnection,
    events: u32,
    batch_size: u32,
) -> Result<Duration, BoxError> {
    let receiver = CountingReceiver::new();
    let worker = create_worker(db, &receiver, batch_size).await?;
    QUEUE.fill(db).await?;
    let start = Instant::now();
    let stop_when_drained = async {
        receiver.wait_for(events).await;
        worker.request_shutdown();
        Ok(())
    };
    tokio::try_join!(worker.run(), stop_when_drained)?;
    let elapsed = start.elapsed();
    QUEUE.verify_and_truncate(db).await?;
    Ok(elapsed)
}

struct GraphileClient {
    db: DatabaseConnection,
    utils: WorkerUtils,
}

impl Client for GraphileClient {
    async fn enqueue(&self, _: u32, payload: ChangePayload) -> Result<(), BoxError> {
        let mut txn = self.db.get_postgres_connection_pool().begin().await?;
        self.utils
            .clone()
            .with_executor(&mut txn)
            .add_job(payload, JobSpec::default())
            .await?;
        Ok(txn.commit().await?)
    }
}

/// Returns the end-to-end time per event. The worker deletes each job that it completes.
pub async fn time_end_to_end(
    db: &DatabaseConnection,
    events: u32,
    batch_size: u32,
) -> Result<Duration, BoxError> {
    let receiver = CountingReceiver::new();
    let worker = create_worker(db, &receiver, batch_size).await?;
    let client = GraphileClient {
        db: db.clone(),
        utils: worker.create_utils(),
    };
    let measure_and_stop = async {
        let result = end_to_end::measure(db, &QUEUE, client, &receiver, events).await;
        worker.request_shutdown();
        Ok(result)
    };
    let ((), result) = tokio::try_join!(worker.run(), measure_and_stop)?;
    let time = result?;
    QUEUE.verify_and_truncate(db).await?;
    Ok(time)
}
