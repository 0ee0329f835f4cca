//! The `relay-receivers` benchmark: how much a faulty route of a `TopicRouter` affects the healthy
//! routes. The relay has default options.
//!
//! The subject of each comparison is the variant without a faulty route. In the throughput
//! comparison, a ratio is therefore the fraction of their throughput that the healthy routes keep.

use std::sync::Arc;
use std::time::{Duration, Instant};

use hare_seaorm::{OutboxMessage, OutboxRelay, RelayHandle, TopicRouter, outbox};
use sea_orm::{DatabaseConnection, DbErr};
use tokio::sync::Semaphore;
use tokio::time::MissedTickBehavior;
use uuid::Uuid;

use crate::backlog::{self, OUTBOX, Stream};
use crate::comparison::Comparison;
use crate::deliveries::{
    HangingDelivery, SlowDelivery, TimestampingDelivery, UnavailableDelivery, time_deliveries,
};
use crate::error::to_db_err;
use crate::latency::percentile;
use crate::selection::Selection;

/// The number of deliveries that are timed for each healthy route.
const MEASURED_EVENTS: u32 = 1_500;
/// The number of events that each route has in the outbox. The surplus keeps a route busy until the
/// measurement ends, so that the result does not depend on its last slow call.
const QUEUED_EVENTS: u32 = 2_000;
/// The number of ordering keys of each route. It is prime, so that the slow calls, which recur
/// every 100 events, have different keys.
const KEYS: u32 = 499;

const BACKLOG_EVENTS: u32 = 100_000;
const BACKLOG_KEYS: u32 = 20_000;
const UNAVAILABLE_TOPICS: u32 = 2_000;

/// The rate at which each route gets events while latency is measured.
const EVENTS_PER_SECOND: u32 = 100;
const WRITE_SECONDS: u32 = 3;

const HANGING_TOPIC: &str = "hanging.updated";
const INSTANT_TOPIC: &str = "instant.updated";

/// The faulty route that a variant adds to the healthy ones.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    Nothing,
    /// A route whose calls never return.
    Hanging,
    /// Like `Hanging`, but the route has [`BACKLOG_EVENTS`] events before all others.
    HangingWithBacklog,
    /// A route with [`UNAVAILABLE_TOPICS`] topics, whose receiver is unavailable.
    Unavailable,
}

impl Fault {
    /// Empties the outbox, and inserts the faulty route's backlog if it has one.
    async fn reset_outbox(self, db: &DatabaseConnection) -> Result<(), DbErr> {
        backlog::truncate(db, OUTBOX).await?;
        if self == Self::HangingWithBacklog {
            let streams = [Stream::new(HANGING_TOPIC, BACKLOG_KEYS)];
            backlog::insert_interleaved(db, &streams, BACKLOG_EVENTS).await?;
        }
        Ok(())
    }

    /// Returns the faulty route's events that are interleaved with those of the healthy routes.
    fn stream(self) -> Option<Stream> {
        match self {
            Self::Nothing => None,
            Self::Hanging | Self::HangingWithBacklog => Some(Stream::new(HANGING_TOPIC, KEYS)),
            Self::Unavailable => Some(Stream {
                topic: format!("CONCAT('unavailable.', n % {UNAVAILABLE_TOPICS})"),
                key_prefix: "unavailable",
                keys: KEYS,
            }),
        }
    }

    /// Adds the faulty route to `healthy`, and starts a relay with that router.
    async fn start_relay(
        self,
        db: &DatabaseConnection,
        healthy: TopicRouter,
    ) -> Result<RelayHandle, DbErr> {
        let router = match self {
            Self::Nothing => healthy,
            Self::Hanging | Self::HangingWithBacklog => healthy.route("hanging.*", HangingDelivery),
            Self::Unavailable => healthy.route("unavailable.*", UnavailableDelivery),
        };
        OutboxRelay::new(db.clone(), router)
            .start()
            .await
            .map_err(to_db_err)
    }
}

/// Measures the healthy routes' time per event, and the median and p99 latency of an instant route.
pub async fn run(
    db: &DatabaseConnection,
    rounds: usize,
    selection: Selection<'_>,
) -> Result<Vec<Comparison>, DbErr> {
    let mut times = Comparison::new(
        "two healthy routes (20 ms per call, 1% take 2 s), per event",
        "throughput alone",
    );
    let mut medians = Comparison::new(
        "an instant route at 100 events per second, median latency",
        "latency alone",
    );
    let mut p99s = Comparison::new(
        "an instant route at 100 events per second, p99 latency",
        "latency alone",
    );
    for _ in 0..rounds {
        for (variant, fault) in [
            ("throughput alone", Fault::Nothing),
            ("throughput with hanging route", Fault::Hanging),
            ("throughput with hanging backlog", Fault::HangingWithBacklog),
            ("throughput with unavailable route", Fault::Unavailable),
        ] {
            if selection.includes(variant) {
                times.add(variant, time_per_healthy_event(db, fault).await?);
            }
        }
        for (variant, fault) in [
            ("latency alone", Fault::Nothing),
            ("latency with hanging route", Fault::Hanging),
            ("latency with hanging backlog", Fault::HangingWithBacklog),
        ] {
            if selection.includes(variant) {
                let latencies = measure_latencies(db, fault).await?;
                medians.add(variant, percentile(latencies.clone(), 50));
                p99s.add(variant, percentile(latencies, 99));
            }
        }
    }
    Ok(vec![times, medians, p99s])
}

/// Returns the time per event of the slower of the two healthy routes.
async fn time_per_healthy_event(db: &DatabaseConnection, fault: Fault) -> Result<Duration, DbErr> {
    fault.reset_outbox(db).await?;
    let mut streams = vec![healthy_stream("mail"), healthy_stream("search")];
    streams.extend(fault.stream());
    backlog::insert_interleaved(db, &streams, QUEUED_EVENTS).await?;
    backlog::analyze(db, OUTBOX).await?;

    let mail = Arc::new(Semaphore::new(0));
    let search = Arc::new(Semaphore::new(0));
    let router = TopicRouter::new()
        .route("mail.*", healthy_delivery(&mail))
        .route("search.*", healthy_delivery(&search));
    let handle = fault.start_relay(db, router).await?;
    let (mail_time, search_time) = tokio::join!(
        time_deliveries(&mail, MEASURED_EVENTS),
        time_deliveries(&search, MEASURED_EVENTS),
    );
    abort(handle).await;
    Ok(mail_time.max(search_time))
}

/// Returns the events of a healthy route. The topic marks every hundredth event as slow, so the
/// same calls are slow in every variant.
fn healthy_stream(route: &'static str) -> Stream {
    Stream {
        topic: format!("CASE WHEN n % 100 = 50 THEN '{route}.slow' ELSE '{route}.fast' END"),
        key_prefix: route,
        keys: KEYS,
    }
}

fn healthy_delivery(delivered: &Arc<Semaphore>) -> SlowDelivery {
    SlowDelivery {
        delivered: Arc::clone(delivered),
        latency: |event| {
            if event.topic.ends_with(".slow") {
                Duration::from_secs(2)
            } else {
                Duration::from_millis(20)
            }
        },
    }
}

/// Writes events while a relay runs, and returns the time from commit to delivery for each event of
/// the instant route.
///
/// An event that is still undelivered 10 s after the last commit counts as delivered at that time.
async fn measure_latencies(db: &DatabaseConnection, fault: Fault) -> Result<Vec<Duration>, DbErr> {
    fault.reset_outbox(db).await?;
    backlog::analyze(db, OUTBOX).await?;
    let delivery = TimestampingDelivery::default();
    let router = TopicRouter::new().route("instant.*", delivery.clone());
    let handle = fault.start_relay(db, router).await?;
    // Exclude the relay's startup.
    tokio::time::sleep(Duration::from_millis(500)).await;

    let commits = write_events(db, fault).await?;
    let deadline = Instant::now() + Duration::from_secs(10);
    let is_delivered = |&(id, _): &(Uuid, Instant)| delivery.delivered_at(id).is_some();
    while !commits.iter().all(is_delivered) && Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    abort(handle).await;

    let latencies = commits.iter().map(|&(id, committed_at)| {
        let delivered_at = delivery.delivered_at(id).unwrap_or(deadline);
        // An event can be delivered before `enqueue` returns to its writer.
        delivered_at.saturating_duration_since(committed_at)
    });
    Ok(latencies.collect())
}

/// Enqueues events at a steady rate, alternately for the instant route and, if there is one, the
/// hanging route. Returns the id and commit time of each event of the instant route.
async fn write_events(
    db: &DatabaseConnection,
    fault: Fault,
) -> Result<Vec<(Uuid, Instant)>, DbErr> {
    let mut ticks = tokio::time::interval(Duration::from_secs(1) / (2 * EVENTS_PER_SECOND));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut commits = Vec::new();
    for number in 0..WRITE_SECONDS * EVENTS_PER_SECOND {
        ticks.tick().await;
        if matches!(fault, Fault::Hanging | Fault::HangingWithBacklog) {
            enqueue(db, HANGING_TOPIC, number).await?;
        }
        ticks.tick().await;
        let id = enqueue(db, INSTANT_TOPIC, number).await?;
        commits.push((id, Instant::now()));
    }
    Ok(commits)
}

/// Commits one event with a payload of about 200 bytes, and returns its id.
async fn enqueue(db: &DatabaseConnection, topic: &str, number: u32) -> Result<Uuid, DbErr> {
    let message =
        OutboxMessage::new(topic, &"x".repeat(200))?.ordering_key(format!("{topic}:{number}"));
    Ok(outbox::enqueue(db, message).await?.event.id)
}

/// Aborts the relay. A graceful shutdown would wait for the hanging calls to time out.
async fn abort(handle: RelayHandle) {
    drop(handle);
    // Statements that are in flight outlive the relay. Keep them away from the next variant.
    tokio::time::sleep(Duration::from_millis(200)).await;
}
