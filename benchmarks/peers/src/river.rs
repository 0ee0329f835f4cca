//! Benchmarks River for Rust (`riverqueue`), a job queue. Each row is inserted in one transaction
//! with a job that carries its values.

use riverqueue::migrate::PostgresMigrator;
use riverqueue::sqlx::{self, PgPool};
use riverqueue::{Client, Job, JobArgs, QueueConfig, WorkContext, WorkOutcome, Workers};
use sea_orm::{DatabaseConnection, DbBackend, DbErr};
use serde::{Deserialize, Serialize};

use crate::load::{Consumer, Load, Sample};
use crate::retained::{self, Retained};
use crate::{BoxError, note};

/// River fetches at most one job per free worker, and by default at most once per 100 ms. With 100
/// workers or fewer, it would fall behind at 1,000 rows a second.
const MAX_WORKERS: usize = 1_000;

#[derive(Clone, Debug, Deserialize, JobArgs, Serialize)]
#[river(kind = "note_created")]
struct NoteCreated {
    id: i32,
    body: String,
}

/// Opens a pool, and creates River's tables.
pub async fn connect(url: &str) -> Result<PgPool, BoxError> {
    let pool = PgPool::connect(url).await?;
    PostgresMigrator::new(pool.clone()).migrate_up().await?;
    Ok(pool)
}

/// Fills River's table with a completed job for each event of `series`, and analyzes it.
pub async fn retain(db: &DatabaseConnection, series: Retained<'_>) -> Result<(), DbErr> {
    let insert = format!(
        "INSERT INTO river_job (kind, args, state, attempt, max_attempts, attempted_by,
           created_at, scheduled_at, attempted_at, finalized_at)
         SELECT 'note_created', jsonb_build_object('id', {id}, 'body', '{body}'), 'completed', 1,
           25, ARRAY['benchmark'], {time}, {time}, {time}, {time}
         FROM generate_series(1, {jobs}) AS n",
        id = series.primary_key,
        body = note::body(),
        time = series.time_sql(DbBackend::Postgres),
        jobs = series.events,
    );
    retained::insert_and_analyze(db, "river_job", &insert).await
}

/// Runs `load` next to a client that works the jobs.
pub async fn measure(pool: &PgPool, load: Load) -> Result<Sample, BoxError> {
    let consumer = Consumer::default();
    let worker_consumer = consumer.clone();
    let mut workers = Workers::new();
    workers.add_fn(move |_: WorkContext, job: Job<NoteCreated>| {
        worker_consumer.accept(job.args.id);
        async { Ok::<_, BoxError>(WorkOutcome::Complete) }
    })?;
    let client = Client::builder(pool.clone())
        .workers(workers)
        .queue("default", QueueConfig::new(MAX_WORKERS))
        .build()?;
    let mut running = client.start()?;
    let pool = pool.clone();
    let insert = move |id| insert(pool.clone(), client.clone(), id);
    let sample = load.measure(insert, &[consumer]).await;
    running.stop().await?;
    sample
}

async fn insert(pool: PgPool, client: Client, id: i32) -> Result<(), BoxError> {
    let body = note::body();
    let mut txn = pool.begin().await?;
    sqlx::query("INSERT INTO note (id, body) VALUES ($1, $2)")
        .bind(id)
        .bind(&body)
        .execute(&mut *txn)
        .await?;
    client.insert(NoteCreated { id, body }).tx(&mut txn).await?;
    Ok(txn.commit().await?)
}
