//! The `subscriptions` benchmark: the throughput and latency of a relay with subscriptions,
//! compared with a direct relay that has the same options.
//!
//! Every subscription receives every event. Each variant makes the same number of deliveries, so
//! its backlog has fewer events the more subscriptions it has.

use std::sync::Arc;
use std::time::{Duration, Instant};

use hare_seaorm::delivery::OutboxDelivery;
use hare_seaorm::{ListenNotifyWakeup, OutboxRelay, Subscription, outbox};
use sea_orm::{ConnectionTrait, DatabaseConnection, DbErr, Statement};
use tokio::sync::Semaphore;

use crate::backlog::{self, OUTBOX};
use crate::comparison::Comparison;
use crate::deliveries::{CountingDelivery, TimestampingDelivery};
use crate::delivery_kind::DeliveryKind;
use crate::error::to_db_err;
use crate::latency::{self, percentile};
use crate::selection::Selection;

const DELIVERIES: &str = "hare_delivery";

/// How long the writers run in each measurement of the latency.
const WRITE_SECONDS: u32 = 5;

/// The options of the `subscriptions` benchmark.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Options {
    /// Makes `subscriptions` use `ListenNotifyWakeup` instead of the default, in-process wakeup.
    #[arg(long)]
    listen_notify: bool,
    /// Makes `subscriptions` measure only throughput.
    #[arg(long)]
    skip_latency: bool,
}

/// A relay to measure.
#[derive(Clone, Copy)]
pub struct Variant {
    pub name: &'static str,
    /// `None` for a direct relay.
    subscriptions: Option<u32>,
}

pub const DIRECT: Variant = Variant {
    name: "direct relay",
    subscriptions: None,
};
pub const ONE: Variant = Variant {
    name: "1 subscription",
    subscriptions: Some(1),
};
pub const THREE: Variant = Variant {
    name: "3 subscriptions",
    subscriptions: Some(3),
};
const TEN: Variant = Variant {
    name: "10 subscriptions",
    subscriptions: Some(10),
};
const THIRTY: Variant = Variant {
    name: "30 subscriptions",
    subscriptions: Some(30),
};

impl Variant {
    pub fn has_subscriptions(self) -> bool {
        self.subscriptions.is_some()
    }

    pub fn deliveries_per_event(self) -> u32 {
        self.subscriptions.unwrap_or(1)
    }

    /// Deletes all events and subscriptions, and then calls [`relay`](Self::relay).
    pub async fn prepare<D: OutboxDelivery>(
        self,
        db: &DatabaseConnection,
        new_delivery: impl FnMut() -> D,
    ) -> Result<OutboxRelay, DbErr> {
        clear(db).await?;
        self.relay(db, new_delivery).await
    }

    /// Returns a relay whose subscriptions are stored. Calls `new_delivery` once per subscription,
    /// or once for a direct relay.
    pub async fn relay<D: OutboxDelivery>(
        self,
        db: &DatabaseConnection,
        mut new_delivery: impl FnMut() -> D,
    ) -> Result<OutboxRelay, DbErr> {
        let Some(subscriptions) = self.subscriptions else {
            return Ok(OutboxRelay::new(db.clone(), new_delivery()));
        };
        let mut relay = OutboxRelay::with_subscriptions(db.clone());
        for number in 0..subscriptions {
            let name = format!("consumer-{number}");
            relay = relay.subscribe(Subscription::new(name, new_delivery()));
        }
        relay.register_subscriptions().await?;
        Ok(relay)
    }

    /// Fails unless the database records exactly `expected` deliveries.
    async fn verify(self, db: &DatabaseConnection, expected: u32) -> Result<(), DbErr> {
        let table = self.subscriptions.map_or(OUTBOX, |_| DELIVERIES);
        let sql = format!("SELECT COUNT(*) FROM {table} WHERE published_at IS NOT NULL");
        let statement = Statement::from_string(db.get_database_backend(), sql);
        let row = db.query_one_raw(statement).await?;
        let recorded: i64 = row.map_or(Ok(0), |row| row.try_get_by_index(0))?;
        if recorded == i64::from(expected) {
            return Ok(());
        }
        Err(to_db_err(format!(
            "`{}` recorded {recorded} of {expected} deliveries, so its time is not valid",
            self.name
        )))
    }
}

/// Deletes all events and subscriptions.
pub async fn clear(db: &DatabaseConnection) -> Result<(), DbErr> {
    for table in [OUTBOX, DELIVERIES, "hare_subscription"] {
        backlog::truncate(db, table).await?;
    }
    Ok(())
}

/// The times per delivery with one batch size.
struct Throughput {
    batch_size: usize,
    /// Each ratio is a variant's deliveries per second, relative to the direct relay's.
    against_direct: Comparison,
    /// The same times. Ratios near 1 mean that they do not depend on the number of subscriptions.
    by_subscriptions: Comparison,
}

/// The latencies from commit to delivery at one write rate.
struct Load {
    commits_per_second: u32,
    median: Comparison,
    p99: Comparison,
}

/// Measures the time per delivery with about `deliveries` deliveries per variant, and the latency
/// from commit to delivery.
pub async fn run(
    db: &DatabaseConnection,
    rounds: usize,
    deliveries: u32,
    selection: Selection<'_>,
    kind: DeliveryKind,
    options: &Options,
) -> Result<Vec<Comparison>, DbErr> {
    if options.listen_notify {
        outbox::set_wakeup(ListenNotifyWakeup::new(db)).map_err(to_db_err)?;
    }
    let mut throughputs = [
        Throughput {
            batch_size: 100,
            against_direct: Comparison::new("time per delivery, batches of 100", DIRECT.name),
            by_subscriptions: Comparison::new("3 to 30 subscriptions, batches of 100", THIRTY.name),
        },
        Throughput {
            batch_size: 1_000,
            against_direct: Comparison::new("time per delivery, batches of 1,000", DIRECT.name),
            by_subscriptions: Comparison::new(
                "3 to 30 subscriptions, batches of 1,000",
                THIRTY.name,
            ),
        },
    ];
    let mut loads = [
        Load {
            commits_per_second: 100,
            median: Comparison::new("median latency at 100 commits a second", THREE.name),
            p99: Comparison::new("p99 latency at 100 commits a second", THREE.name),
        },
        Load {
            commits_per_second: 1_000,
            median: Comparison::new("median latency at up to 1,000 commits a second", THREE.name),
            p99: Comparison::new("p99 latency at up to 1,000 commits a second", THREE.name),
        },
    ];
    let is_selected = |variant: &Variant| selection.includes(variant.name);
    for _ in 0..rounds {
        for throughput in &mut throughputs {
            for variant in [DIRECT, THREE, TEN, THIRTY].into_iter().filter(is_selected) {
                let time =
                    time_per_delivery(db, variant, kind, deliveries, throughput.batch_size).await?;
                throughput.against_direct.add(variant.name, time);
                if variant.has_subscriptions() {
                    throughput.by_subscriptions.add(variant.name, time);
                }
            }
        }
        if options.skip_latency {
            continue;
        }
        for load in &mut loads {
            for variant in [DIRECT, THREE].into_iter().filter(is_selected) {
                let latencies =
                    measure_latencies(db, variant, kind, load.commits_per_second).await?;
                load.median
                    .add(variant.name, percentile(latencies.clone(), 50));
                load.p99.add(variant.name, percentile(latencies, 99));
            }
        }
    }
    let comparisons = throughputs
        .into_iter()
        .flat_map(|throughput| [throughput.against_direct, throughput.by_subscriptions]);
    let latencies = loads.into_iter().flat_map(|load| [load.median, load.p99]);
    Ok(comparisons.chain(latencies).collect())
}

/// Drains a backlog in which each event has its own ordering key. Returns the mean time per
/// delivery, from the relay's start until it has recorded all of them. That includes dispatching.
async fn time_per_delivery(
    db: &DatabaseConnection,
    variant: Variant,
    kind: DeliveryKind,
    deliveries: u32,
    batch_size: usize,
) -> Result<Duration, DbErr> {
    let events = deliveries.div_ceil(variant.deliveries_per_event());
    let deliveries = events * variant.deliveries_per_event();
    let delivered = Arc::new(Semaphore::new(0));
    let new_delivery = || {
        kind.wrap(CountingDelivery {
            delivered: Arc::clone(&delivered),
            keeps_key_order: true,
        })
    };
    let relay = variant.prepare(db, new_delivery).await?;
    let relay = relay.batch_size(batch_size);
    backlog::fill(db, OUTBOX, events, Some(events)).await?;

    let start = Instant::now();
    let handle = relay.start().await.map_err(to_db_err)?;
    let permits = delivered.acquire_many(deliveries).await;
    permits.map_err(to_db_err)?.forget();
    // Stopping waits until the last outcomes are recorded.
    handle.stop().await;
    let time = start.elapsed();
    variant.verify(db, deliveries).await?;
    Ok(time / deliveries)
}

/// Runs the writers next to a relay with default options. Returns the latency of each delivery.
async fn measure_latencies(
    db: &DatabaseConnection,
    variant: Variant,
    kind: DeliveryKind,
    commits_per_second: u32,
) -> Result<Vec<Duration>, DbErr> {
    let mut receivers = Vec::new();
    let new_delivery = || {
        let receiver = TimestampingDelivery::default();
        receivers.push(receiver.clone());
        kind.wrap(receiver)
    };
    let relay = variant.prepare(db, new_delivery).await?;
    let handle = relay.start().await.map_err(to_db_err)?;
    let commits = latency::run_writers(db, commits_per_second, WRITE_SECONDS).await?;
    let mut latencies = Vec::new();
    for receiver in &receivers {
        latencies.extend(latency::wait_for_latencies(&commits, receiver).await);
    }
    handle.stop().await;
    Ok(latencies)
}
