//! The `relay-readers` benchmark: what it costs that a relay reserves a SQLite pool for its writes.

use std::time::{Duration, Instant};

use hare_seaorm::{OutboxMessage, OutboxRelay, outbox};
use sea_orm::{DatabaseConnection, DbErr, EntityTrait};
use tokio::sync::oneshot;

use crate::comparison::Comparison;
use crate::deliveries::TimestampingDelivery;
use crate::entities::plain;
use crate::error::to_db_err;
use crate::latency::{percentile, run_writer, wait_for_latencies};

const RESERVED: &str = "reserved";

/// Runs `work`, and meanwhile times a query about once per millisecond.
async fn with_reader<T>(
    db: &DatabaseConnection,
    work: impl Future<Output = Result<T, DbErr>>,
) -> Result<(T, Vec<Duration>), DbErr> {
    let (sender, receiver) = oneshot::channel::<()>();
    let db = db.clone();
    let reader = tokio::spawn(async move {
        let mut times = Vec::new();
        while !sender.is_closed() {
            let start = Instant::now();
            plain::Entity::find_by_id(1).one(&db).await?;
            times.push(start.elapsed());
            tokio::time::sleep(Duration::from_micros(1)).await;
        }
        Ok::<_, DbErr>(times)
    });
    let value = work.await?;
    drop(receiver);
    Ok((value, reader.await.map_err(to_db_err)??))
}

/// Measures a relay that follows 100 commits a second, and one that drains `events` events.
pub async fn run(
    db: &DatabaseConnection,
    rounds: usize,
    events: u32,
) -> Result<Vec<Comparison>, DbErr> {
    let mut comparisons = [
        "a read at 100 commits a second, median",
        "a read at 100 commits a second, p99",
        "from a commit to its delivery, median",
        "from a commit to its delivery, p99",
        "a read while a backlog drains, median",
        "a read while a backlog drains, p99",
        "draining the backlog",
    ]
    .map(|title| Comparison::new(title, RESERVED));
    for variant in ["not reserved", RESERVED].repeat(rounds) {
        outbox::Entity::delete_many().exec(db).await?;
        let delivery = TimestampingDelivery::default();
        let mut relay = OutboxRelay::new(db.clone(), delivery.clone());
        if variant != RESERVED {
            relay = relay.without_pool_reservation();
        }
        let running = relay.start().await.map_err(to_db_err)?;
        let (commits, steady_reads) = with_reader(db, run_writer(db.clone(), 100, 3)).await?;
        let latencies = wait_for_latencies(&commits, &delivery).await;
        running.stop().await;

        let messages = (0..events).map(|_| OutboxMessage::new("loan", &"x".repeat(170)));
        outbox::enqueue_many(db, messages.collect::<Result<Vec<_>, _>>()?).await?;
        let start = Instant::now();
        let (_, busy_reads) = with_reader(db, async { Ok(relay.flush(usize::MAX).await?) }).await?;
        let drain_time = start.elapsed();

        let percentiles = [steady_reads, latencies, busy_reads]
            .map(|times| [percentile(times.clone(), 50), percentile(times, 99)]);
        let results = percentiles.into_iter().flatten().chain([drain_time]);
        for (comparison, result) in comparisons.iter_mut().zip(results) {
            comparison.add(variant, result);
        }
    }
    Ok(comparisons.into())
}
