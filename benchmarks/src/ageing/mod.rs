//! The `ageing` benchmark: whether a relay gets more expensive as its tables age.
//!
//! Over minutes, retention deletes events, dead rows accumulate, and the database gathers
//! statistics that change its plans. The benchmark compares the start of a run with its end. The
//! CPU time is that of the whole machine, so the database server must be local, and nothing else
//! may run.

mod postgres;
mod workload;

use std::time::{Duration, Instant};

use hare_seaorm::relay::Retention;
use sea_orm::{ConnectionTrait, DatabaseConnection, DbBackend};
use sea_orm_migration::MigratorTrait;

use self::postgres::{StatementStatistics, TableMetric};
use self::workload::{Handler, Writer};
use crate::comparison::Comparison;
use crate::database::recreate_database;
use crate::delivery_kind::DeliveryKind;
use crate::load::{BoxError, Consumer, Load, Sample};
use crate::migrator::Migrator;
use crate::pool;
use crate::retained::{self, Retained};
use crate::selection::Selection;
use crate::steady::note;
use crate::subscriptions::{DIRECT, THREE, Variant};

const MIN_RETENTION: Duration = Duration::from_secs(60);
/// In a shorter run, the first period and the last fifth would overlap.
const MIN_DURATION: Duration = Duration::from_secs(40);

/// The load of the first period. The later ones differ only in their duration.
const FIRST: Load = Load {
    rows_per_second: 500,
    duration: Duration::from_secs(30),
};

/// Where and how each relay runs.
pub struct Setup<'a> {
    /// A connection to another database of the server.
    pub server: &'a DatabaseConnection,
    /// The URL of the benchmark database.
    pub url: &'a str,
    pub synchronous_commit: bool,
    pub delivery: DeliveryKind,
    pub duration: Duration,
    /// The number of delivered events that the outbox holds at the start.
    pub retained: u32,
    /// The number of events that bulk SQL delivers after the first period.
    pub skipped_events: u32,
}

/// The measurements of one period of a run.
struct Period {
    sample: Sample,
    /// Planning time divided by execution time, if the server tracks both.
    planning: Option<f64>,
}

/// The measurements of one run.
struct Outcome {
    first: Period,
    last: Period,
    tables: Vec<TableMetric>,
}

/// The results of all relays for one period.
struct Results {
    cpu: Comparison,
    p99: Comparison,
    achieved_rate: Comparison,
    planning: Comparison,
}

impl Results {
    fn new(period: &str) -> Self {
        let comparison = |metric: &str, unit| {
            Comparison::with_unit(format!("{metric}, {period}"), THREE.name, unit)
        };
        Self {
            cpu: comparison("CPU per event", "us"),
            p99: comparison("p99 latency", "us"),
            achieved_rate: comparison("achieved rate", "events/s"),
            planning: comparison("planning time relative to execution time", "percent"),
        }
    }

    fn add(&mut self, name: &'static str, period: &Period) {
        let Period { sample, planning } = period;
        self.cpu.add(name, sample.cpu_per_row);
        self.p99.add(name, sample.latency(99).unwrap());
        self.achieved_rate.add_sample(name, sample.rows_per_second);
        if let Some(planning) = *planning {
            self.planning.add_sample(name, planning * 100.0);
        }
    }
}

/// Measures each selected relay once per round.
pub async fn run(
    setup: &Setup<'_>,
    rounds: usize,
    selection: Selection<'_>,
) -> Result<Vec<Comparison>, BoxError> {
    if setup.duration < MIN_DURATION {
        return Err(format!("`--seconds` must be at least {}", MIN_DURATION.as_secs()).into());
    }
    if setup.skipped_events > 0 && setup.server.get_database_backend() != DbBackend::Postgres {
        return Err("`--skipped-events` needs PostgreSQL".into());
    }
    let mut relays = vec![DIRECT, THREE];
    relays.retain(|relay| selection.includes(relay.name));
    let mut early = Results::new("first 30 s");
    let mut late = Results::new("last fifth");
    let mut growth = Comparison::with_unit(
        "CPU per event, last fifth relative to first 30 s",
        THREE.name,
        "percent",
    );
    let mut by_table: Vec<Comparison> = Vec::new();
    for relay in relays.repeat(rounds) {
        eprintln!("{}: running for {:?}", relay.name, setup.duration);
        let Outcome {
            first,
            last,
            tables,
        } = measure(setup, relay)
            .await
            .map_err(|error| format!("`{}` failed: {error}", relay.name))?;
        early.add(relay.name, &first);
        late.add(relay.name, &last);
        let (before, after) = (first.sample.cpu_per_row, last.sample.cpu_per_row);
        growth.add_sample(relay.name, after.div_duration_f64(before) * 100.0);
        // Every run returns the same metrics in the same order.
        for (index, metric) in tables.into_iter().enumerate() {
            if index == by_table.len() {
                by_table.push(Comparison::with_unit(metric.title, THREE.name, metric.unit));
            }
            by_table[index].add_sample(relay.name, metric.value);
        }
    }
    let by_period = [
        early.cpu,
        late.cpu,
        growth,
        early.p99,
        late.p99,
        early.achieved_rate,
        late.achieved_rate,
        early.planning,
        late.planning,
    ];
    Ok(by_period.into_iter().chain(by_table).collect())
}

/// Runs one relay in a new database.
async fn measure(setup: &Setup<'_>, variant: Variant) -> Result<Outcome, BoxError> {
    // Truncating the tables would keep the planner statistics of the previous run.
    recreate_database(setup.server, setup.synchronous_commit).await?;
    let admin = pool::connect(setup.url, 1).await?;
    Migrator::up(&admin, None).await?;
    admin.execute_unprepared(note::CREATE_TABLE).await?;
    let statistics = StatementStatistics::install(&admin).await?;

    let db = pool::connect_with_defaults(setup.url).await?;
    let mut consumers = Vec::new();
    let new_handler = || {
        let consumer = Consumer::default();
        consumers.push(consumer.clone());
        setup.delivery.wrap(Handler(consumer))
    };
    let relay = variant.relay(&db, new_handler).await?;
    let oldest_age = fill(&admin, setup.retained, variant).await?;
    workload::insert_hot_rows(&admin).await?;
    let retention = Retention::new().published(oldest_age.max(MIN_RETENTION));
    let handle = relay.retention(retention).start().await?;
    let mut run = Run {
        writer: Writer::new(db.clone()),
        consumers,
        statistics,
        next_event: 0,
    };
    let periods = run.measure_periods(setup, &admin).await;
    handle.stop().await;
    db.close().await?;
    // Closing the pool has made its sessions report their statistics.
    let tables = postgres::table_metrics(&admin).await?;
    admin.close().await?;
    let (first, last) = periods?;
    Ok(Outcome {
        first,
        last,
        tables,
    })
}

/// Fills the tables with `events` delivered events, and returns the age of the oldest.
///
/// The age includes the time that the fill has taken. With a shorter retention, the first period
/// would pay for deleting the events that have expired meanwhile.
async fn fill(
    db: &DatabaseConnection,
    events: u32,
    variant: Variant,
) -> Result<Duration, BoxError> {
    if events == 0 {
        return Ok(Duration::ZERO);
    }
    let start = Instant::now();
    let primary_key = workload::retained_primary_key();
    let series = Retained {
        events,
        primary_key: &primary_key,
    };
    note::retain(db, series, variant.has_subscriptions()).await?;
    // Otherwise the first period would also pay for writing out the filled pages.
    if db.get_database_backend() == DbBackend::Postgres {
        db.execute_unprepared("CHECKPOINT").await?;
    }
    eprintln!("retained {events} events in {:.0?}", start.elapsed());
    Ok(retained::INTERVAL * events + start.elapsed())
}

/// The writes of one run, which continue from period to period.
struct Run {
    writer: Writer,
    consumers: Vec<Consumer>,
    statistics: Option<StatementStatistics>,
    next_event: u32,
}

impl Run {
    /// Warms up, writes for the whole duration, and returns the first and the last period.
    async fn measure_periods(
        &mut self,
        setup: &Setup<'_>,
        admin: &DatabaseConnection,
    ) -> Result<(Period, Period), BoxError> {
        let duration = setup.duration;
        let load = |duration| Load { duration, ..FIRST };
        let fifth = duration / 5;
        self.measure(FIRST.warm_up()).await?;
        let first = self.measure(FIRST).await?;
        if setup.skipped_events > 0 {
            postgres::skip_events(admin, setup.skipped_events).await?;
        }
        self.measure(load(duration - FIRST.duration - fifth))
            .await?;
        let last = self.measure(load(fifth)).await?;
        Ok((first, last))
    }

    /// Writes `load`, and fails unless every consumer gets every event. It waits for the
    /// deliveries, so that the CPU time of an event counts towards its own period.
    async fn measure(&mut self, load: Load) -> Result<Period, BoxError> {
        let first_event = self.next_event;
        self.next_event += load.rows().end;
        if let Some(statistics) = &self.statistics {
            statistics.reset().await?;
        }
        let writer = self.writer.clone();
        let write = move |event| writer.clone().write(event);
        let sample = load
            .measure_from(first_event, write, &self.consumers)
            .await?;
        let planning = match &self.statistics {
            Some(statistics) => statistics.planning_ratio().await?,
            None => None,
        };
        Ok(Period { sample, planning })
    }
}
