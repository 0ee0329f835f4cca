//! Runs the `handlers` workloads on River, with one queue per handler.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use riverqueue::sqlx::{self, PgPool};
use riverqueue::{InsertOpts, Job, JobArgs, QueueConfig, WorkContext, WorkOutcome, Workers};
use serde::{Deserialize, Serialize};

use crate::handlers::library::{Client, Handler, Library, Polling, Running};
use crate::{BoxError, river};

/// The same as a relay's default `concurrency`.
const MAX_WORKERS: usize = 10;

/// With the default of 100 ms, ten workers would start at most 100 jobs a second.
const FETCH_COOLDOWN: Duration = Duration::from_millis(1);

#[derive(Clone, Debug, Deserialize, JobArgs, Serialize)]
#[river(kind = "handler_call")]
struct Call {
    key: i32,
}

pub struct River;

#[async_trait::async_trait]
impl Library for River {
    fn name(&self) -> &'static str {
        "River"
    }

    async fn connect(&self, url: &str) -> Result<Arc<dyn Client>, BoxError> {
        let pool = river::connect(url).await?;
        let writer = riverqueue::Client::builder(pool.clone())
            .fetch_cooldown(FETCH_COOLDOWN)
            .build()?;
        Ok(Arc::new(RiverClient { pool, writer }))
    }
}

struct RiverClient {
    pool: PgPool,
    writer: riverqueue::Client,
}

#[async_trait::async_trait]
impl Client for RiverClient {
    async fn reset(&self, _: &[Handler]) -> Result<(), BoxError> {
        sqlx::query("TRUNCATE river_job, river_leader")
            .execute(&self.pool)
            .await?;
        Ok(())
    }

    async fn enqueue(&self, topic: &str, keys: Range<i32>) -> Result<(), BoxError> {
        let jobs = keys.map(|key| (Call { key }, InsertOpts::default().with_queue(topic)));
        self.writer.insert_many(jobs).await?;
        Ok(())
    }

    async fn start(&self, handlers: &[Handler], polling: Polling) -> Result<Running, BoxError> {
        let mut builder =
            riverqueue::Client::builder(self.pool.clone()).fetch_cooldown(FETCH_COOLDOWN);
        let mut by_queue = HashMap::new();
        for handler in handlers {
            let mut queue = QueueConfig::new(MAX_WORKERS);
            if let Polling::Every(interval) = polling {
                queue = queue.with_fetch_poll_interval(interval);
            }
            builder = builder.queue(handler.topic, queue);
            by_queue.insert(handler.topic.to_owned(), handler.clone());
        }
        let mut workers = Workers::new();
        workers.add_fn(move |_: WorkContext, job: Job<Call>| {
            let call = by_queue[&job.row.queue].clone().call(job.args.key);
            async {
                call.await;
                Ok::<_, BoxError>(WorkOutcome::Complete)
            }
        })?;
        Ok(Box::new(builder.workers(workers).build()?.start()?))
    }

    async fn count_recorded(&self) -> Result<i64, BoxError> {
        let count = sqlx::query_scalar("SELECT count(*) FROM river_job WHERE state = 'completed'");
        Ok(count.fetch_one(&self.pool).await?)
    }
}
