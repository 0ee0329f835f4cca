//! The `subscriptions-fairness` benchmark: how much the subscriptions of one relay affect each
//! other. The relay and the pool have default options.
//!
//! `--only` selects among four cases:
//!
//! - `fan-out`: one event for 500 run-time subscriptions, next to a busy declared subscription.
//! - `idle`: 300 events of 20 kB for one subscription, next to 2,000 that have each had one event.
//! - `backfill`: a backfill of 50,000 rows for one subscription, next to a busy one.
//! - `memory`: one event of 5 MB for 100 subscriptions with slow handlers. Linux only.

use std::sync::Arc;
use std::time::{Duration, Instant};

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::{OutboxMessage, OutboxRelay, Start, Subscription, outbox};
use sea_orm::{ConnectionTrait, DatabaseConnection, DbBackend, DbErr};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{MissedTickBehavior, sleep, timeout};

use crate::backlog;
use crate::comparison::Comparison;
use crate::deliveries::{CountingDelivery, SlowDelivery, TimestampingDelivery};
use crate::error::to_db_err;
use crate::latency::{self, percentile};
use crate::selection::Selection;
use crate::{memory, pool, subscriptions};

const ALONE: &str = "alone";
/// The topic of the subscription that is measured.
const MEASURED_TOPIC: &str = "mail.requested";
/// The topic of the run-time subscriptions.
const CUSTOMER_TOPIC: &str = "order.paid";

/// The time between two events of a busy subscription.
const BUSY_PERIOD: Duration = Duration::from_millis(20);
/// The minimum time for which the latency of a busy subscription is measured.
const MIN_BUSY_TIME: Duration = Duration::from_millis(1_500);
/// How long a relay gets to start, or to finish earlier work, before a measurement.
const QUIET_TIME: Duration = Duration::from_millis(500);
/// How long a case may wait for its deliveries before it fails.
const MAX_WAIT: Duration = Duration::from_secs(180);

/// Measures the selected cases in the database at `url`.
pub async fn run(
    url: &str,
    rounds: usize,
    selection: Selection<'_>,
) -> Result<Vec<Comparison>, DbErr> {
    let db = pool::connect_with_defaults(url).await?;
    let mut busy = BusyResults::new(ALONE, "fan-out");
    let mut idle = Comparison::new("300 events of 20 kB for one subscription", ALONE);
    let mut rss = Comparison::of_bytes("peak RSS with one event of 5 MB", "100 subscriptions");
    for _ in 0..rounds {
        if selection.includes("fan-out") || selection.includes("backfill") {
            busy_alone(&db, &mut busy).await?;
        }
        if selection.includes("fan-out") {
            fan_out(&db, &mut busy).await?;
        }
        if selection.includes("idle") {
            idle.add(ALONE, time_next_to_idle(&db, 0).await?);
            idle.add("2,000 idle", time_next_to_idle(&db, 2_000).await?);
        }
        if selection.includes("backfill") {
            backfill(&db, &mut busy).await?;
        }
        if selection.includes("memory") {
            rss.add_sample("1 subscription", large_event_rss(&db, url, 1).await?);
            rss.add_sample("100 subscriptions", large_event_rss(&db, url, 100).await?);
        }
    }
    db.close().await?;
    Ok(vec![busy.median, busy.max, busy.work, idle, rss])
}

/// The results of the cases that have a busy subscription.
pub struct BusyResults {
    pub median: Comparison,
    pub max: Comparison,
    pub work: Comparison,
}

impl BusyResults {
    /// Creates the comparisons, with the variants that the latencies and the work are compared to.
    pub fn new(latency: &'static str, work: &'static str) -> Self {
        Self {
            median: Comparison::new("median latency of a busy subscription", latency),
            max: Comparison::new("maximum latency of a busy subscription", latency),
            work: Comparison::new("time until the other subscriptions have all events", work),
        }
    }

    /// Adds a busy subscription to `relay`, runs the relay, and records that subscription's latency
    /// while `work` runs.
    ///
    /// The latency counts from the call of `enqueue`, because a relay that exhausts the pool delays
    /// the writer too.
    pub async fn measure(
        &mut self,
        db: &DatabaseConnection,
        name: &'static str,
        relay: OutboxRelay,
        work: impl Future<Output = Result<(), DbErr>>,
    ) -> Result<(), DbErr> {
        let delivery = TimestampingDelivery::default();
        let busy = Subscription::new("busy", delivery.clone()).topics([MEASURED_TOPIC]);
        let relay = relay.subscribe(busy);
        relay.register_subscriptions().await?;
        let handle = relay.start().await.map_err(to_db_err)?;

        let (is_working, working) = oneshot::channel::<()>();
        let timed_work = async {
            let start = Instant::now();
            work.await?;
            let time = start.elapsed();
            sleep(MIN_BUSY_TIME.saturating_sub(time)).await;
            drop(working);
            Ok::<_, DbErr>(time)
        };
        let write = async {
            let mut ticks = tokio::time::interval(BUSY_PERIOD);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
            let mut commits = Vec::new();
            while !is_working.is_closed() {
                ticks.tick().await;
                commits.push(latency::commit(db, MEASURED_TOPIC).await?);
            }
            Ok(commits)
        };
        let (work_time, commits) = tokio::try_join!(timed_work, write)?;
        let latencies = timeout(MAX_WAIT, latency::wait_for_latencies(&commits, &delivery));
        let mut latencies = latencies.await.map_err(to_db_err)?;
        handle.stop().await;

        for (latency, commit) in latencies.iter_mut().zip(&commits) {
            *latency += commit.duration;
        }
        self.median.add(name, percentile(latencies.clone(), 50));
        self.max.add(name, percentile(latencies, 100));
        if name != ALONE {
            self.work.add(name, work_time);
        }
        Ok(())
    }
}

async fn busy_alone(db: &DatabaseConnection, results: &mut BusyResults) -> Result<(), DbErr> {
    subscriptions::clear(db).await?;
    let relay = OutboxRelay::with_subscriptions(db.clone());
    results.measure(db, ALONE, relay, async { Ok(()) }).await
}

async fn fan_out(db: &DatabaseConnection, results: &mut BusyResults) -> Result<(), DbErr> {
    const CUSTOMERS: u32 = 500;
    let (relay, delivered) = prepare_customers(db, CUSTOMERS).await?;
    let work = notify_customers(db, &delivered, CUSTOMERS);
    results.measure(db, "fan-out", relay, work).await
}

async fn backfill(db: &DatabaseConnection, results: &mut BusyResults) -> Result<(), DbErr> {
    const ROWS: u32 = 50_000;
    subscriptions::clear(db).await?;
    backlog::truncate(db, "loan").await?;
    db.execute_unprepared(&format!(
        "INSERT INTO loan (status, reader, fee) SELECT 'open', 'a reader', 12.5 FROM {}",
        backlog::series_sql(db, ROWS)
    ))
    .await?;
    backlog::analyze(db, "loan").await?;
    let delivered = Arc::new(Semaphore::new(0));
    let search = Subscription::new("search", counting(&delivered))
        .topics(["library.loan.*"])
        .start_at(Start::Backfill);
    let relay = OutboxRelay::with_subscriptions(db.clone()).subscribe(search);
    let work = wait_for(&delivered, ROWS);
    results.measure(db, "backfill", relay, work).await
}

/// Returns how long a subscription whose handler takes 20 ms needs for 300 events of 20 kB, after
/// `customers` other subscriptions have each had one event.
async fn time_next_to_idle(db: &DatabaseConnection, customers: u32) -> Result<Duration, DbErr> {
    const EVENTS: u32 = 300;
    let (relay, customers_delivered) = prepare_customers(db, customers).await?;
    let delivered = Arc::new(Semaphore::new(0));
    let delivery = SlowDelivery {
        delivered: Arc::clone(&delivered),
        latency: |_| Duration::from_millis(20),
    };
    let relay = relay.subscribe(Subscription::new("mail", delivery).topics([MEASURED_TOPIC]));
    relay.register_subscriptions().await?;
    let handle = relay.start().await.map_err(to_db_err)?;
    notify_customers(db, &customers_delivered, customers).await?;
    sleep(QUIET_TIME).await;

    let payload = "x".repeat(20_000);
    let messages = (0..EVENTS).map(|_| OutboxMessage::new(MEASURED_TOPIC, &payload));
    outbox::enqueue_many(db, messages.collect::<Result<Vec<_>, _>>()?).await?;
    let start = Instant::now();
    wait_for(&delivered, EVENTS).await?;
    let time = start.elapsed();
    handle.stop().await;
    Ok(time)
}

/// Returns the peak RSS of a process that delivers one event of 5 MB to `customers` subscriptions.
async fn large_event_rss(db: &DatabaseConnection, url: &str, customers: u32) -> Result<f64, DbErr> {
    create_customers(db, customers).await?;
    let message = OutboxMessage::new(CUSTOMER_TOPIC, &"x".repeat(5_000_000))?;
    outbox::enqueue(db, message).await?;
    memory::measure_child(&["subscriptions-fairness", "--large-event-child"], url).await
}

/// The entry point of the child process of `memory`. Serves the customers with handlers that take
/// 2 s, and prints this process's peak RSS in bytes.
///
/// It does not wait for all deliveries, because a relay that keeps to its budget needs many rounds
/// of handlers. The peak is reached in the first two.
pub async fn run_child(url: &str) -> Result<(), DbErr> {
    const HANDLER_TIME: Duration = Duration::from_secs(2);
    let db = pool::connect_with_defaults(url).await?;
    let delivered = Arc::new(Semaphore::new(0));
    let counter = Arc::clone(&delivered);
    let relay =
        OutboxRelay::with_subscriptions(db).serve_subscriptions("customer-*", move |name| {
            let delivery = SlowDelivery {
                delivered: Arc::clone(&counter),
                latency: |_| HANDLER_TIME,
            };
            Subscription::new(name, delivery)
        });
    let handle = relay.start().await.map_err(to_db_err)?;
    wait_for(&delivered, 1).await?;
    sleep(HANDLER_TIME).await;
    handle.stop().await;
    println!("{}", memory::peak_rss()?);
    Ok(())
}

/// Replaces all events and subscriptions with `count` run-time subscriptions.
async fn create_customers(db: &DatabaseConnection, count: u32) -> Result<(), DbErr> {
    subscriptions::clear(db).await?;
    if count == 0 {
        return Ok(());
    }
    let admin = OutboxAdmin::new(db.clone());
    let create = admin.create_subscription("customer-1");
    create.topics([CUSTOMER_TOPIC]).await?;
    // Copy the first subscription, because creating thousands one by one takes a long time.
    let name = match db.get_database_backend() {
        DbBackend::MySql => "CONCAT('customer-', n)",
        _ => "'customer-' || n",
    };
    let columns = "outbox, topics, start_mode, is_started, revision, created_at";
    db.execute_unprepared(&format!(
        "INSERT INTO hare_subscription (name, {columns})
         SELECT {name}, {columns} FROM hare_subscription, {} WHERE n > 1",
        backlog::series_sql(db, count)
    ))
    .await?;
    Ok(())
}

/// Creates `count` run-time subscriptions. Returns a relay that serves them, and the count of their
/// deliveries.
async fn prepare_customers(
    db: &DatabaseConnection,
    count: u32,
) -> Result<(OutboxRelay, Arc<Semaphore>), DbErr> {
    create_customers(db, count).await?;
    let delivered = Arc::new(Semaphore::new(0));
    let counter = Arc::clone(&delivered);
    let relay = OutboxRelay::with_subscriptions(db.clone())
        .serve_subscriptions("customer-*", move |name| {
            Subscription::new(name, counting(&counter))
        });
    Ok((relay, delivered))
}

/// Enqueues one event for the run-time subscriptions, and waits until all `customers` have it.
async fn notify_customers(
    db: &DatabaseConnection,
    delivered: &Semaphore,
    customers: u32,
) -> Result<(), DbErr> {
    latency::commit(db, CUSTOMER_TOPIC).await?;
    wait_for(delivered, customers).await
}

pub fn counting(delivered: &Arc<Semaphore>) -> CountingDelivery {
    CountingDelivery {
        delivered: Arc::clone(delivered),
        keeps_key_order: true,
    }
}

/// Waits until `delivered` has counted `events` more events.
pub async fn wait_for(delivered: &Semaphore, events: u32) -> Result<(), DbErr> {
    let Ok(permits) = timeout(MAX_WAIT, delivered.acquire_many(events)).await else {
        return Err(to_db_err(format!(
            "only {} of {events} deliveries arrived within {MAX_WAIT:?}",
            delivered.available_permits()
        )));
    };
    permits.map_err(to_db_err)?.forget();
    Ok(())
}
