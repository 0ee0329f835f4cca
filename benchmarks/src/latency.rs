//! The `relay-latency` benchmark: how soon a relay delivers an event after its commit.

use std::time::{Duration, Instant};

use hare_seaorm::{ListenNotifyWakeup, OutboxMessage, OutboxRelay, outbox};
use sea_orm::{DatabaseConnection, DbErr};
use tokio::time::MissedTickBehavior;
use uuid::Uuid;

use crate::comparison::Comparison;
use crate::deliveries::TimestampingDelivery;
use crate::error::to_db_err;

/// The number of concurrent writers. Each needs a connection, in addition to those of the relay.
pub const WRITERS: u32 = 4;
/// The target rate of all writers together.
const COMMITS_PER_SECOND: u32 = 1_000;
/// How long the writers run if they keep up with that rate.
const WRITE_SECONDS: u32 = 5;

/// The timing of one committed event.
pub struct Commit {
    event_id: Uuid,
    /// When `enqueue` returned.
    committed_at: Instant,
    /// How long it took to build, insert and commit the event.
    pub duration: Duration,
}

/// Commits one event of about 200 bytes.
pub async fn commit(db: &DatabaseConnection, topic: &str) -> Result<Commit, DbErr> {
    let start = Instant::now();
    let message = OutboxMessage::new(topic, &"x".repeat(170))?;
    let enqueued = outbox::enqueue(db, message).await?;
    Ok(Commit {
        event_id: enqueued.event.id,
        committed_at: Instant::now(),
        duration: start.elapsed(),
    })
}

/// Enqueues `rate` events a second, one event per commit.
pub async fn run_writer(
    db: DatabaseConnection,
    rate: u32,
    seconds: u32,
) -> Result<Vec<Commit>, DbErr> {
    let mut ticks = tokio::time::interval(Duration::from_secs(1) / rate);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut commits = Vec::new();
    for _ in 0..seconds * rate {
        ticks.tick().await;
        commits.push(commit(&db, "library.loan.updated").await?);
    }
    Ok(commits)
}

/// Runs all writers concurrently, and returns their commits. Together they commit `rate` events a
/// second, for `seconds` if they keep up.
pub async fn run_writers(
    db: &DatabaseConnection,
    rate: u32,
    seconds: u32,
) -> Result<Vec<Commit>, DbErr> {
    let writers: Vec<_> = (0..WRITERS)
        .map(|_| tokio::spawn(run_writer(db.clone(), rate / WRITERS, seconds)))
        .collect();
    let mut commits = Vec::new();
    for writer in writers {
        commits.extend(writer.await.map_err(to_db_err)??);
    }
    Ok(commits)
}

/// Waits until `delivery` has all events, and returns the time from each commit to its delivery.
pub async fn wait_for_latencies(
    commits: &[Commit],
    delivery: &TimestampingDelivery,
) -> Vec<Duration> {
    while commits
        .iter()
        .any(|commit| delivery.delivered_at(commit.event_id).is_none())
    {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let latency = |commit: &Commit| {
        let delivered_at = delivery.delivered_at(commit.event_id).unwrap();
        // Saturate at zero, because an event can be delivered before `enqueue` returns to its
        // writer.
        delivered_at.saturating_duration_since(commit.committed_at)
    };
    commits.iter().map(latency).collect()
}

/// Returns the given percentile of `times`, which must not be empty.
pub fn percentile(mut times: Vec<Duration>, percent: usize) -> Duration {
    times.sort_unstable();
    times[(times.len() - 1) * percent / 100]
}

fn p99_duration(commits: &[Commit]) -> Duration {
    percentile(commits.iter().map(|commit| commit.duration).collect(), 99)
}

/// Measures the latency from commit to delivery, and the p99 commit time with and without a running
/// relay.
pub async fn run(db: &DatabaseConnection, rounds: usize) -> Result<Vec<Comparison>, DbErr> {
    outbox::set_wakeup(ListenNotifyWakeup::new(db)).map_err(to_db_err)?;
    let mut delivery_latency = Comparison::new(
        "from a commit to its delivery, at 1,000 commits a second",
        "median",
    );
    let mut commit_latency =
        Comparison::new("a commit then, at the 99th percentile", "with a relay");
    for _ in 0..rounds {
        let commits_without_relay = run_writers(db, COMMITS_PER_SECOND, WRITE_SECONDS).await?;
        commit_latency.add("alone", p99_duration(&commits_without_relay));

        let delivery = TimestampingDelivery::default();
        let relay = OutboxRelay::new(db.clone(), delivery.clone());
        // First deliver the events that were written without a relay, so that they do not delay the
        // measured ones.
        relay.flush(usize::MAX).await?;
        let handle = relay.start().await.map_err(to_db_err)?;
        let commits = run_writers(db, COMMITS_PER_SECOND, WRITE_SECONDS).await?;
        commit_latency.add("with a relay", p99_duration(&commits));
        let latencies = wait_for_latencies(&commits, &delivery).await;
        handle.stop().await;
        delivery_latency.add("median", percentile(latencies.clone(), 50));
        delivery_latency.add("99th", percentile(latencies, 99));
    }
    Ok(vec![delivery_latency, commit_latency])
}
