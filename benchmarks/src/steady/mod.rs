//! The `steady` benchmark: the CPU time and latency of a relay that follows a trickle of commits.
//!
//! Four tasks insert captured rows of 100 bytes. The relay and the pool have default options, and
//! the consumers are instant. Each measurement starts with analyzed tables that hold delivered
//! events. The CPU time is that of the whole machine, so the database server must be local, and
//! nothing else may run.

pub mod note;

use std::time::Duration;

use sea_orm::{ConnectionTrait, DatabaseConnection, DbErr};

use crate::comparison::Comparison;
use crate::delivery_kind::DeliveryKind;
use crate::error::to_db_err;
use crate::load::{self, Consumer, Load, Sample};
use crate::pool;
use crate::retained::STEADY;
use crate::selection::Selection;
use crate::subscriptions::{self, DIRECT, THREE, Variant};

pub const CAPTURE_ONLY: &str = "capture only";

/// A rate at which the relay is idle again before the next event.
const LONE_EVENTS_PER_SECOND: u32 = 20;

/// The results at one write rate.
struct Results {
    load: Load,
    cpu: Comparison,
    relay_cpu: Comparison,
    median: Comparison,
    p99: Comparison,
    achieved_rate: Comparison,
}

impl Results {
    fn new(rows_per_second: u32, duration: Duration) -> Self {
        let title = |metric: &str| format!("{metric} at {rows_per_second} rows/s");
        Self {
            load: Load {
                rows_per_second,
                duration,
            },
            cpu: Comparison::new(title("CPU per row"), DIRECT.name),
            relay_cpu: Comparison::new(title("CPU per row above capture"), DIRECT.name),
            median: Comparison::new(title("median latency"), DIRECT.name),
            p99: Comparison::new(title("p99 latency"), DIRECT.name),
            achieved_rate: Comparison::with_unit(title("achieved rate"), DIRECT.name, "rows/s"),
        }
    }

    /// Measures capture alone, and then each of `relays`.
    async fn measure(
        &mut self,
        db: &DatabaseConnection,
        relays: &[Variant],
        kind: DeliveryKind,
    ) -> Result<(), DbErr> {
        subscriptions::clear(db).await?;
        note::retain(db, STEADY, false).await.map_err(to_db_err)?;
        let baseline = write(db, self.load, &[]).await?;
        self.add(CAPTURE_ONLY, &baseline);
        for &relay in relays {
            let sample = write_with_relay(db, self.load, relay, kind).await?;
            self.add(relay.name, &sample);
            let relay_cpu = sample.cpu_per_row.saturating_sub(baseline.cpu_per_row);
            self.relay_cpu.add(relay.name, relay_cpu);
        }
        Ok(())
    }

    fn add(&mut self, name: &'static str, sample: &Sample) {
        self.cpu.add(name, sample.cpu_per_row);
        self.achieved_rate.add_sample(name, sample.rows_per_second);
        if let Some((median, p99)) = sample.latency(50).zip(sample.latency(99)) {
            self.median.add(name, median);
            self.p99.add(name, p99);
        }
    }
}

/// Measures in the database at `url`. Capture alone is measured regardless of `selection`.
///
/// With `only_rate`, skips the default rates and the latency of a lone event.
pub async fn run(
    url: &str,
    rounds: usize,
    selection: Selection<'_>,
    kind: DeliveryKind,
    only_rate: Option<u32>,
    duration: Duration,
) -> Result<Vec<Comparison>, DbErr> {
    let db = pool::connect_with_defaults(url).await?;
    db.execute_unprepared(note::CREATE_TABLE).await?;
    let mut relays = vec![DIRECT, THREE];
    relays.retain(|relay| selection.includes(relay.name));
    let new_results = |rate| Results::new(rate, duration);
    let mut rates = Vec::from_iter(load::rates(only_rate).into_iter().map(new_results));
    let lone_events = Load {
        rows_per_second: LONE_EVENTS_PER_SECOND,
        duration,
    };
    let mut lone = Comparison::new("median latency of a lone event", DIRECT.name);
    for _ in 0..rounds {
        for results in &mut rates {
            results.measure(&db, &relays, kind).await?;
        }
        if only_rate.is_some() {
            continue;
        }
        for &relay in &relays {
            let sample = write_with_relay(&db, lone_events, relay, kind).await?;
            lone.add(relay.name, sample.latency(50).unwrap());
        }
    }
    db.close().await?;
    let comparisons = rates.into_iter().flat_map(|results| {
        [
            results.cpu,
            results.relay_cpu,
            results.median,
            results.p99,
            results.achieved_rate,
        ]
    });
    Ok(comparisons.chain([lone]).collect())
}

async fn write_with_relay(
    db: &DatabaseConnection,
    load: Load,
    variant: Variant,
    kind: DeliveryKind,
) -> Result<Sample, DbErr> {
    let mut consumers = Vec::new();
    let new_consumer = || {
        let consumer = Consumer::default();
        consumers.push(consumer.clone());
        kind.wrap(consumer)
    };
    let relay = variant.prepare(db, new_consumer).await?;
    note::retain(db, STEADY, variant.has_subscriptions())
        .await
        .map_err(to_db_err)?;
    let handle = relay.start().await.map_err(to_db_err)?;
    let sample = write(db, load, &consumers).await;
    handle.stop().await;
    sample
}

async fn write(
    db: &DatabaseConnection,
    load: Load,
    consumers: &[Consumer],
) -> Result<Sample, DbErr> {
    let db = db.clone();
    load.measure(move |id| note::insert(db.clone(), id), consumers)
        .await
        .map_err(to_db_err)
}
