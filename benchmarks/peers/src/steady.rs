//! The `steady` scenario: the CPU time and latency while four tasks insert rows at a constant rate.
//!
//! It is the `steady` scenario of the main benchmarks, with River as a further variant. Each
//! library has a pool with default options, and starts with an analyzed table that holds the same
//! number of delivered events or completed jobs. The CPU time is that of the whole machine.

use std::time::Duration;

use hare_seaorm::OutboxRelay;
use sea_orm::{ConnectOptions, ConnectionTrait, Database, DatabaseConnection};

use crate::comparison::Comparison;
use crate::delivery_kind::DeliveryKind;
use crate::load::{self, Consumer, Load, Sample};
use crate::retained::STEADY;
use crate::{BoxError, note, river};

const HARE: &str = "hare-seaorm";

/// Runs all rounds in the database at `url`.
pub async fn compare(
    url: &str,
    rounds: usize,
    kind: DeliveryKind,
    only_rate: Option<u32>,
    duration: Duration,
) -> Result<Vec<Comparison>, BoxError> {
    let mut options = ConnectOptions::new(url);
    options.sqlx_logging(false);
    let db = Database::connect(options).await?;
    db.execute_unprepared(note::CREATE_TABLE).await?;
    let river_pool = river::connect(url).await?;

    let mut comparisons = Vec::new();
    for rows_per_second in load::rates(only_rate) {
        let load = Load {
            rows_per_second,
            duration,
        };
        let title = |metric: &str| format!("{metric} at {rows_per_second} rows/s");
        let mut cpu = Comparison::new(title("CPU per row"), HARE);
        let mut median = Comparison::new(title("median latency"), HARE);
        let mut p99 = Comparison::new(title("p99 latency"), HARE);
        let mut rate = Comparison::with_unit(title("achieved rate"), HARE, "rows/s");
        for _ in 0..rounds {
            note::retain(&db, STEADY, false).await?;
            let hare = measure_hare(&db, load, kind).await?;
            truncate(&db).await?;
            river::retain(&db, STEADY).await?;
            let river = river::measure(&river_pool, load).await?;
            truncate(&db).await?;
            for (name, sample) in [(HARE, hare), ("River", river)] {
                cpu.add(name, sample.cpu_per_row);
                median.add(name, sample.latency(50).ok_or("no row was written")?);
                p99.add(name, sample.latency(99).ok_or("no row was written")?);
                rate.add_sample(name, sample.rows_per_second);
            }
        }
        comparisons.extend([cpu, median, p99, rate]);
    }
    Ok(comparisons)
}

async fn measure_hare(
    db: &DatabaseConnection,
    load: Load,
    kind: DeliveryKind,
) -> Result<Sample, BoxError> {
    let consumer = Consumer::default();
    let handle = OutboxRelay::new(db.clone(), kind.wrap(consumer.clone())).start().await?;
    let db = db.clone();
    let insert = move |id| note::insert(db.clone(), id);
    let sample = load.measure(insert, &[consumer]).await;
    handle.stop().await;
    sample
}

async fn truncate(db: &DatabaseConnection) -> Result<(), BoxError> {
    db.execute_unprepared("TRUNCATE note, hare_outbox, river_job")
        .await?;
    Ok(())
}
