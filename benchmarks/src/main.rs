//! Measures captured writes against uncaptured ones and against a hand-written outbox, and measures
//! the relay's throughput, latency and memory.
//!
//! Each round measures every variant of a scenario once, in a dedicated database. The program
//! prints each variant's median over the rounds.
#![allow(
    clippy::print_stderr,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a benchmark prints its results and may panic"
)]

mod ageing;
mod backlog;
mod by_hand;
mod capture;
mod citus;
mod comparison;
mod database;
mod deliveries;
mod delivery_kind;
mod entities;
mod error;
mod fairness;
#[cfg(feature = "growth")]
mod growth;
mod handlers;
mod idle;
mod import;
mod latency;
mod load;
mod memory;
mod migrator;
mod pool;
mod postgres;
#[cfg(feature = "pull")]
mod pull;
mod readers;
mod receivers;
mod relay;
mod retained;
mod scaling;
mod selection;
#[cfg(feature = "sign-ups")]
mod sign_ups;
mod steady;
mod subscriptions;
#[cfg(feature = "tenants")]
mod tenants;
mod transaction;
mod triggers;
mod wal;

use std::time::Duration;

use clap::{Parser, ValueEnum};
use sea_orm::{ConnectionTrait, Database, DatabaseConnection, DbBackend, DbErr};
use sea_orm_migration::MigratorTrait;

use crate::comparison::Comparison;
use crate::database::{database_url, drop_database, recreate_database};
use crate::delivery_kind::DeliveryKind;
use crate::migrator::Migrator;
use crate::selection::Selection;

/// What is measured.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum Scenario {
    /// One insert, update or delete, in a database with `--tables` other tables.
    #[value(name = "capture-single")]
    Single,
    /// 100 inserts in one transaction.
    #[value(name = "capture-many")]
    Many,
    /// Order-entry transactions that are modelled on TPC-C, with four writers.
    #[value(name = "capture-transaction")]
    Transaction,
    /// An update and a delete of 10,000 rows, with the row before and after in each event.
    #[value(name = "capture-bulk")]
    Bulk,
    /// Upserts of the same rows by several tasks at once, with the row before and after in each
    /// event.
    #[value(name = "capture-import")]
    Import,
    /// Inserts and updates with `capture(history)`, compared with plain capture.
    #[value(name = "capture-history")]
    History,
    /// Captured and raw writes with and without `capture(triggers)`, on PostgreSQL.
    #[value(name = "capture-triggers")]
    Triggers,
    /// Captured and plain writes on a distributed table. `--url` must name a database of a Citus
    /// coordinator, in which the benchmark creates a schema.
    #[value(name = "capture-citus")]
    Citus,
    /// A relay draining a queue of `--events`.
    Relay,
    /// A relay draining a queue in a table that holds up to a million other events.
    #[value(name = "relay-long")]
    LongTable,
    /// The latency from commit to delivery, on PostgreSQL with LISTEN and NOTIFY.
    #[value(name = "relay-latency")]
    Latency,
    /// The latency of a SQLite pool's readers while a relay reserves the pool for its writes.
    #[value(name = "relay-readers")]
    Readers,
    /// The CPU usage of 200 idle relays.
    #[value(name = "relay-idle")]
    Idle,
    /// The throughput and latency of healthy routes while another route hangs or is unavailable.
    #[value(name = "relay-receivers")]
    Receivers,
    /// The peak memory of a relay, a replay and a backfill with large payloads. Linux only. The
    /// `large` variants run only on PostgreSQL.
    #[value(name = "relay-memory")]
    Memory,
    /// Throughput by number of relays, split of topics, pool size and rate limit, on PostgreSQL.
    #[value(name = "relay-scaling")]
    Scaling,
    /// The throughput of 3, 10 and 30 subscriptions and the latency of 3, compared with a direct
    /// relay.
    Subscriptions,
    /// How much a fan-out, idle subscriptions and a backfill delay another subscription, and the
    /// peak memory of a fan-out.
    #[value(name = "subscriptions-fairness")]
    Fairness,
    /// The cost of 1,000 subscriptions that are created in transactions, next to 3,000 others and
    /// up to 5 million retained events.
    #[cfg(feature = "sign-ups")]
    #[value(name = "subscriptions-sign-ups")]
    SignUps,
    /// Single calls of `LiveFeed::pull` with `--retained` events and with none, and paging through
    /// backlogs of `--events` and a tenth as many.
    #[cfg(feature = "pull")]
    Pull,
    /// Updates of an entity with a tenant, compared with one without.
    #[cfg(feature = "tenants")]
    Tenants,
    /// Erasing one row, 500 rows and a tenant, beside `--events` delivered events.
    #[cfg(feature = "tenants")]
    Erasure,
    /// The CPU time per row and the latency at 200 and 1,000 captured inserts a second. Needs an
    /// otherwise idle Linux machine that also runs the database.
    Steady,
    /// Handlers that wait, compute or block, and a relay behind an old snapshot. A round takes
    /// about three minutes. Has the same requirements as `steady`.
    Handlers,
    /// How the CPU time per event and the latency change over minutes of inserts and updates. A
    /// round takes ten minutes. Has the same requirements as `steady`.
    Ageing,
    /// The WAL per captured and delivered row, with UUID keys and 300,000 retained events. Needs a
    /// PostgreSQL server that nothing else writes to, and the privilege to run `CHECKPOINT`.
    Wal,
    /// Every feature at two sizes, ten times apart. Marks each cost per row or per call that grows
    /// with the size. Needs `hare-outbox`.
    #[cfg(feature = "growth")]
    Growth,
}

/// Benchmarks the overhead of change capture and the performance of relays.
#[derive(Debug, Parser)]
struct Arguments {
    scenario: Scenario,
    /// The number of times that each variant is measured. In `ageing`, `wal` and `growth`, the
    /// default is 1.
    #[arg(long, default_value_t = 9)]
    #[arg(default_value_ifs([("scenario", "ageing", "1"), ("scenario", "wal", "1")]))]
    #[arg(default_value_if("scenario", "growth", "1"))]
    rounds: usize,
    /// The number of unrelated tables in `capture-single`.
    #[arg(long, default_value_t = 65)]
    tables: u32,
    /// Adds this many microseconds to each round trip in `capture-transaction`, as a network would.
    #[arg(long, default_value_t = 0)]
    delay_us: u64,
    /// How many events the queue holds in `relay`, `relay-long` and the variants of
    /// `relay-scaling` that have an instant receiver. In `subscriptions`, the number of deliveries
    /// per variant. In `pull`, the size of the larger backlog, and in `erasure`, the size of the
    /// outbox, both with a default of 200,000. In `growth`, the larger number of stored events,
    /// with a default of 100,000.
    #[arg(long, default_value_t = 20_000)]
    #[arg(default_value_ifs([("scenario", "pull", "200000"), ("scenario", "erasure", "200000")]))]
    #[arg(default_value_if("scenario", "growth", "100000"))]
    events: u32,
    /// How many events a relay claims at once in `relay` and `relay-long`.
    #[arg(long, default_value_t = 1_000)]
    batch_size: usize,
    /// Runs only the variants whose name contains one of these comma-separated strings. Applies to
    /// `capture-transaction`, `relay`, `relay-long`, `relay-receivers`, `relay-memory`,
    /// `relay-scaling`, `subscriptions`, `subscriptions-sign-ups`, `steady`, `handlers`, `ageing`,
    /// `wal` and `growth`. The hand-written loop of `relay` always runs. In
    /// `subscriptions-fairness`, selects among `fan-out`, `idle`, `backfill` and `memory`.
    #[arg(long)]
    only: Option<String>,
    /// Prints one JSON object per line.
    #[arg(long)]
    json: bool,
    /// The database server. The benchmark creates a database on it, and drops it afterwards.
    /// PostgreSQL must have autovacuum enabled. All scenarios except `capture-triggers`,
    /// `relay-latency`, `relay-readers`, `relay-scaling` and `wal` also run on MariaDB and MySQL
    /// (mysql://root@127.0.0.1:3306/mysql).
    /// `relay`, `relay-memory`, `relay-readers`, `pull`, `tenants`, `erasure`, `steady`,
    /// `growth`, the `subscriptions` scenarios and the `capture-` scenarios except
    /// `capture-triggers` run on SQLite, in a new file: sqlite:/tmp/new.db?mode=rwc
    #[arg(
        long,
        env = "HARE_TEST_POSTGRES_URL",
        default_value = "postgres://postgres@127.0.0.1:5432/postgres"
    )]
    url: String,
    /// Flushes each commit to disk on PostgreSQL. This adds the same cost to every variant, which
    /// hides their differences. MariaDB and MySQL use their server settings.
    #[arg(long)]
    synchronous_commit: bool,
    /// The kind of delivery in `relay`, `subscriptions`, `steady` and `ageing`.
    #[arg(long, value_enum, default_value_t = DeliveryKind::Custom)]
    delivery: DeliveryKind,
    /// Makes `steady` measure only this number of rows a second.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// For how many seconds each measurement of `steady` or `ageing` runs. In `ageing`, the default
    /// is 300 and the minimum is 40. Retention deletes events once a minute, so prefer a multiple
    /// of 300, whose last fifth covers whole minutes.
    #[arg(
        long,
        default_value_t = 3,
        default_value_if("scenario", "ageing", "300")
    )]
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// How many delivered events the outbox holds when `ageing` starts. The retention is extended
    /// so that 500 of them expire per second. On PostgreSQL, this needs the privilege to run
    /// `CHECKPOINT`. In `pull`, the default is a million.
    #[arg(long, default_value_t = 0)]
    #[arg(default_value_if("scenario", "pull", "1000000"))]
    retained: u32,
    /// How many events `ageing` passes through the tables with bulk SQL after its first period.
    /// They leave dead index entries, as a long run between two vacuums does. Needs PostgreSQL.
    #[arg(long, default_value_t = 0)]
    skipped_events: u32,
    #[command(flatten)]
    handlers: handlers::Options,
    #[command(flatten)]
    subscriptions: subscriptions::Options,
    #[cfg(feature = "growth")]
    #[command(flatten)]
    growth: growth::Options,
    /// Set by `relay-memory` for its child processes. Runs this workload on the `--events` events
    /// or rows in the database at `--url`, and prints the peak memory.
    #[arg(long, hide = true)]
    child: Option<memory::Workload>,
    /// Set by `subscriptions-fairness` for its child processes. Delivers the event in the database
    /// at `--url`, and prints the peak memory.
    #[arg(long, hide = true)]
    large_event_child: bool,
}

/// Returns an error if the scenario cannot run on this kind of database.
fn check_supported(scenario: Scenario, backend: DbBackend) -> Result<(), DbErr> {
    let is_supported = match scenario {
        Scenario::Latency | Scenario::Scaling | Scenario::Triggers | Scenario::Wal => {
            backend == DbBackend::Postgres
        }
        Scenario::LongTable
        | Scenario::Idle
        | Scenario::Receivers
        | Scenario::Handlers
        | Scenario::Ageing => backend != DbBackend::Sqlite,
        Scenario::Readers => backend == DbBackend::Sqlite,
        _ => true,
    };
    if is_supported {
        return Ok(());
    }
    Err(DbErr::Custom(format!(
        "this scenario does not run on {backend:?}: see `--url` in `--help`"
    )))
}

/// Creates the benchmark database with the scenario's tables, and returns a pool for it. On SQLite,
/// uses the file that `server` has opened instead.
async fn prepare_database(
    arguments: &Arguments,
    server: &DatabaseConnection,
) -> Result<DatabaseConnection, DbErr> {
    if server.get_database_backend() == DbBackend::Sqlite {
        server
            .execute_unprepared("PRAGMA journal_mode = WAL")
            .await?;
    } else {
        recreate_database(server, arguments.synchronous_commit).await?;
    }
    let url = database_url(&arguments.url, server.get_database_backend());
    let db = pool::connect(
        &url,
        pool_size(arguments.scenario, server.get_database_backend()),
    )
    .await?;
    create_tables(&db, arguments.scenario, arguments.tables).await?;
    Ok(db)
}

/// Returns the maximum number of connections for a scenario.
fn pool_size(scenario: Scenario, backend: DbBackend) -> u32 {
    match scenario {
        Scenario::Readers => 4,
        // SeaORM's default for SQLite.
        _ if backend == DbBackend::Sqlite => 1,
        Scenario::Relay | Scenario::LongTable | Scenario::Idle => pool::TYPICAL_SIZE,
        Scenario::Latency | Scenario::Subscriptions => pool::TYPICAL_SIZE + latency::WRITERS,
        // The extra connection is for the writer.
        Scenario::Receivers => pool::TYPICAL_SIZE + 1,
        // This pool only fills the tables. The measured code opens other pools.
        #[cfg(feature = "sign-ups")]
        Scenario::SignUps => 1,
        #[cfg(feature = "pull")]
        Scenario::Pull => 1,
        #[cfg(feature = "growth")]
        Scenario::Growth => 1,
        #[cfg(feature = "tenants")]
        Scenario::Tenants | Scenario::Erasure => 1,
        Scenario::Memory
        | Scenario::Transaction
        | Scenario::Scaling
        | Scenario::Fairness
        | Scenario::Steady
        | Scenario::Handlers
        | Scenario::Ageing
        | Scenario::Wal => 1,
        Scenario::Import => import::TASKS,
        Scenario::Citus => 1,
        // Sequential writes share one connection, so that its statement cache stays warm.
        Scenario::Single
        | Scenario::Many
        | Scenario::Bulk
        | Scenario::History
        | Scenario::Triggers => 1,
    }
}

/// Runs the migrations, and creates the `loan` table and any extra tables that the scenario uses.
async fn create_tables(
    db: &DatabaseConnection,
    scenario: Scenario,
    other_tables: u32,
) -> Result<(), DbErr> {
    Migrator::up(db, None).await?;
    let create_loan = match db.get_database_backend() {
        DbBackend::Postgres => entities::POSTGRES_LOAN_TABLE,
        DbBackend::MySql => entities::MYSQL_LOAN_TABLE,
        _ => entities::SQLITE_LOAN_TABLE,
    };
    db.execute_unprepared(create_loan).await?;
    if matches!(scenario, Scenario::History) {
        db.execute_unprepared(&create_loan.replace("TABLE loan", "TABLE audited_loan"))
            .await?;
    }
    if matches!(scenario, Scenario::Single) {
        create_other_tables(db, other_tables).await?;
    }
    Ok(())
}

/// Creates tables with 40 columns and two foreign keys each, so that catalog lookups have a
/// realistic cost.
async fn create_other_tables(db: &DatabaseConnection, count: u32) -> Result<(), DbErr> {
    let columns = Vec::from_iter((0..37).map(|number| format!("c{number} int"))).join(", ");
    for number in 0..count {
        let create = format!(
            "CREATE TABLE other_{number} (\
             id varchar(36) PRIMARY KEY, parent varchar(36), owner varchar(36), {columns}, \
             FOREIGN KEY (parent) REFERENCES other_{} (id) ON DELETE CASCADE, \
             FOREIGN KEY (owner) REFERENCES other_{} (id) ON DELETE SET NULL)",
            number / 2,
            number / 3
        );
        db.execute_unprepared(&create).await?;
    }
    Ok(())
}

async fn run_scenario(
    db: &DatabaseConnection,
    arguments: &Arguments,
) -> Result<Vec<Comparison>, DbErr> {
    let &Arguments {
        rounds,
        events,
        batch_size,
        delivery,
        ..
    } = arguments;
    let duration = Duration::from_secs(arguments.seconds);
    let selection = Selection::new(arguments.only.as_deref());
    let url = database_url(&arguments.url, db.get_database_backend());
    match arguments.scenario {
        Scenario::Single => capture::single(db, rounds).await,
        Scenario::Many => capture::many(db, rounds).await,
        Scenario::Transaction => {
            let delay = Duration::from_micros(arguments.delay_us);
            transaction::run(&url, rounds, selection, delay).await
        }
        Scenario::Bulk => capture::bulk(db, rounds).await,
        Scenario::History => capture::history(db, rounds).await,
        Scenario::Triggers => triggers::run(db, rounds).await,
        Scenario::Citus => citus::run(&arguments.url, rounds).await,
        Scenario::Import => import::run(db, rounds).await,
        Scenario::Relay => relay::drain(db, rounds, events, batch_size, selection, delivery).await,
        Scenario::LongTable => relay::long_table(db, rounds, events, batch_size, selection).await,
        Scenario::Latency => latency::run(db, rounds).await,
        Scenario::Readers => readers::run(db, rounds, events).await,
        Scenario::Idle => idle::run(db, rounds).await,
        Scenario::Receivers => receivers::run(db, rounds, selection).await,
        Scenario::Memory => memory::run(db, &url, rounds, selection).await,
        Scenario::Scaling => scaling::run(db, &url, rounds, events, selection).await,
        Scenario::Fairness => fairness::run(&url, rounds, selection).await,
        #[cfg(feature = "sign-ups")]
        Scenario::SignUps => sign_ups::run(&url, rounds, selection).await,
        #[cfg(feature = "pull")]
        Scenario::Pull => pull::run(&url, rounds, events, arguments.retained).await,
        #[cfg(feature = "tenants")]
        Scenario::Tenants => tenants::updates(&url, rounds).await,
        #[cfg(feature = "tenants")]
        Scenario::Erasure => tenants::erasure(&url, rounds, events).await,
        Scenario::Steady => {
            steady::run(&url, rounds, selection, delivery, arguments.rate, duration).await
        }
        Scenario::Handlers => handlers::run(&url, rounds, &arguments.handlers, selection, &[])
            .await
            .map_err(error::to_db_err),
        Scenario::Ageing => {
            let setup = ageing::Setup {
                server: db,
                url: &url,
                synchronous_commit: arguments.synchronous_commit,
                delivery,
                duration,
                retained: arguments.retained,
                skipped_events: arguments.skipped_events,
            };
            ageing::run(&setup, rounds, selection)
                .await
                .map_err(error::to_db_err)
        }
        Scenario::Wal => wal::run(db, &url, rounds, selection).await,
        // This scenario prints its own table.
        #[cfg(feature = "growth")]
        Scenario::Growth => growth::run(&url, arguments, selection)
            .await
            .map(|()| Vec::new())
            .map_err(error::to_db_err),
        Scenario::Subscriptions => {
            let options = &arguments.subscriptions;
            subscriptions::run(db, rounds, events, selection, delivery, options).await
        }
    }
}

#[tokio::main]
async fn main() -> Result<(), DbErr> {
    let arguments = Arguments::parse();
    if let Some(workload) = arguments.child {
        return memory::run_child(workload, &arguments.url, arguments.events).await;
    }
    if arguments.large_event_child {
        return fairness::run_child(&arguments.url).await;
    }
    if cfg!(debug_assertions) {
        eprintln!("warning: the results of a debug build are not representative; pass `--release`");
    }
    let server = Database::connect(&arguments.url).await?;
    check_supported(arguments.scenario, server.get_database_backend())?;
    postgres::require_autovacuum(&server).await?;
    let db = match arguments.scenario {
        // These scenarios create their own schema or database.
        Scenario::Citus | Scenario::Ageing | Scenario::Wal => None,
        _ => Some(prepare_database(&arguments, &server).await?),
    };
    let comparisons = run_scenario(db.as_ref().unwrap_or(&server), &arguments).await?;
    for comparison in &comparisons {
        if arguments.json {
            comparison.print_json();
        } else {
            comparison.print();
        }
    }
    if let Some(db) = db {
        db.close().await?;
    }
    drop_database(&server).await?;
    match &arguments.only {
        #[cfg(feature = "growth")]
        _ if matches!(arguments.scenario, Scenario::Growth) => Ok(()),
        Some(only) if comparisons.iter().all(Comparison::is_empty) => Err(DbErr::Custom(format!(
            "`--only {only}` matches no variant that runs on this database: omit `--only` to see \
             the names"
        ))),
        _ => Ok(()),
    }
}
