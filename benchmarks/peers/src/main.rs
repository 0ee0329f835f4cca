//! Compares hare-seaorm with other libraries on PostgreSQL. There are four scenarios. In the first
//! three, the receiver accepts every event immediately.
//!
//! - `drain` measures how long each library takes to drain the same backlog. A library that keeps
//!   delivered events is compared with a relay that keeps them, and a library that deletes them
//!   with a relay that deletes them.
//! - `end-to-end` measures the time from the writers' first call until every event has been
//!   delivered and deleted.
//! - `steady` measures the CPU time per row and the latency at 200 and 1,000 inserts a second,
//!   compared with River. It needs an otherwise idle Linux machine that also runs the database.
//! - `handlers` measures handlers that wait, compute or block, compared with River. It has the same
//!   requirements as `steady`, and takes about three minutes per round.
//!
//! Each round measures every library once, in a dedicated database. The program prints each
//! library's median over the rounds.
//!
//! Run it from the repository root:
//!
//! ```sh
//! cargo run --release --locked --manifest-path benchmarks/peers/Cargo.toml --target-dir target
//! ```
//!
//! To run one scenario, append its name, as in `-- --only end-to-end`.
//!
//! To include hare-orm, run `pip install hare-orm` in a virtual environment with Python 3.12 or
//! later, and pass that environment's interpreter as `--python`.

#[allow(dead_code, reason = "some items are used only by the main benchmarks")]
#[path = "../../src/backlog.rs"]
mod backlog;
#[path = "../../src/by_hand.rs"]
mod by_hand;
#[allow(
    dead_code,
    reason = "some methods are used only by the main benchmarks"
)]
#[path = "../../src/comparison.rs"]
mod comparison;
#[path = "../../src/delivery_kind.rs"]
mod delivery_kind;
mod end_to_end;
mod gears;
mod graphile;
#[path = "../../src/handlers/mod.rs"]
mod handlers;
mod hare;
mod hare_orm;
#[path = "../../src/load.rs"]
mod load;
#[path = "../../src/migrator.rs"]
mod migrator;
#[path = "../../src/steady/note.rs"]
mod note;
mod outbox_postgres;
#[allow(dead_code, reason = "some items are used only by the main benchmarks")]
#[path = "../../src/pool.rs"]
mod pool;
#[path = "../../src/postgres.rs"]
mod postgres;
mod queue;
#[path = "../../src/retained.rs"]
mod retained;
mod river;
mod river_handlers;
#[path = "../../src/selection.rs"]
mod selection;
mod steady;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::{Parser, ValueEnum};
use comparison::Comparison;
use delivery_kind::DeliveryKind;
use migrator::Migrator;
use queue::Queue;
use river_handlers::River;
use sea_orm::{ConnectOptions, ConnectionTrait, Database, DatabaseConnection, Statement};
use sea_orm_migration::MigratorTrait;
use selection::Selection;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// The pool size for each library.
const MAX_CONNECTIONS: u32 = 20;

/// The database that is created for a run and dropped after it.
const DATABASE: &str = "hare_peers";

const BY_HAND_QUEUE: Queue = Queue {
    tables: "by_hand",
    fill_sql: "INSERT INTO by_hand (id, topic, payload, headers)
        SELECT gen_random_uuid(), 'library.loan.updated', payload::json, '{}' FROM events ORDER BY n",
    count_pending_sql: "SELECT count(*) FROM by_hand WHERE published_at IS NULL",
};

/// What is measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Scenario {
    /// Draining a backlog of `--events`.
    Drain,
    /// Enqueuing, delivering and deleting `--end-to-end-events`.
    EndToEnd,
    /// Following 200 and 1,000 inserts a second.
    Steady,
    /// Running handlers that wait, compute or block.
    Handlers,
}

/// Compares hare-seaorm with other libraries on PostgreSQL.
#[derive(Debug, Parser)]
struct Arguments {
    /// The number of times that each library is measured.
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// Runs only this scenario.
    #[arg(long)]
    only: Option<Scenario>,
    /// How many events the queue holds in `drain`.
    #[arg(long, default_value_t = 50_000)]
    events: u32,
    /// How many events the writers enqueue in `end-to-end`.
    #[arg(long, default_value_t = 4_000, value_parser = clap::value_parser!(u32).range(1..))]
    end_to_end_events: u32,
    /// How many events are claimed at once.
    #[arg(long, default_value_t = 1_000)]
    batch_size: u32,
    /// The kind of delivery in `steady`.
    #[arg(long, value_enum, default_value_t = DeliveryKind::Custom)]
    delivery: DeliveryKind,
    /// Makes `steady` measure only this number of rows a second.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// For how many seconds each measurement of `steady` runs.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    #[command(flatten)]
    handlers: handlers::Options,
    /// Prints one JSON object per line.
    #[arg(long)]
    json: bool,
    /// The database server. The benchmark creates a database on it, and drops it afterwards. It
    /// must have autovacuum enabled.
    #[arg(
        long,
        env = "HARE_TEST_POSTGRES_URL",
        default_value = "postgres://postgres@127.0.0.1:5432/postgres"
    )]
    url: String,
    /// A Python interpreter that has `hare-orm` installed. Without it, hare-orm is skipped.
    #[arg(long)]
    python: Option<PathBuf>,
}

/// Fills the hand-written loop's table, and returns the time that the loop takes to drain it.
async fn drain_by_hand(db: &DatabaseConnection, batch_size: u32) -> Result<Duration, BoxError> {
    BY_HAND_QUEUE.fill(db).await?;
    let start = Instant::now();
    by_hand::drain(db, batch_size.into()).await?;
    let elapsed = start.elapsed();
    BY_HAND_QUEUE.verify_and_truncate(db).await?;
    Ok(elapsed)
}

/// The pools for the benchmark database. The libraries need different types.
struct Pools {
    db: DatabaseConnection,
    sqlx: sqlx::PgPool,
    toolkit: toolkit_db::Db,
}

/// Connects to the database at `url`, and creates each library's tables.
async fn prepare(arguments: &Arguments, url: &str) -> Result<Pools, BoxError> {
    let mut options = ConnectOptions::new(url);
    options.max_connections(MAX_CONNECTIONS).sqlx_logging(false);
    let db = Database::connect(options).await?;
    queue::create_events(&db, arguments.events).await?;
    Migrator::up(&db, None).await?;
    by_hand::create_table(&db).await?;
    db.execute_unprepared(outbox_postgres::SCHEMA).await?;
    let sqlx = sqlx::postgres::PgPoolOptions::new()
        .max_connections(MAX_CONNECTIONS)
        .connect(url)
        .await?;
    let toolkit = gears::connect(url).await?;
    if let Some(python) = &arguments.python {
        hare_orm::create_table(python, url).await?;
    }
    Ok(Pools { db, sqlx, toolkit })
}

/// Runs all rounds of `drain`. Returns one comparison for the libraries that keep delivered events,
/// and one for those that delete them.
async fn compare_drain(
    arguments: &Arguments,
    url: &str,
    pools: &Pools,
) -> Result<[Comparison; 2], BoxError> {
    let &Arguments {
        events, batch_size, ..
    } = arguments;
    let Pools { db, sqlx, toolkit } = pools;
    let mut kept = Comparison::new("emptying a queue, delivered events kept", "hare-seaorm");
    let mut deleted = Comparison::new("emptying a queue, delivered events deleted", "hare-seaorm");
    for _ in 0..arguments.rounds {
        kept.add(
            "hare-seaorm",
            hare::drain(db, events, batch_size, None).await?,
        );
        kept.add("by hand", drain_by_hand(db, batch_size).await?);
        kept.add(
            "outbox-core",
            outbox_postgres::drain(db, sqlx, events, batch_size).await?,
        );
        kept.add(
            "cf-gears",
            gears::drain(db, toolkit, events, batch_size).await?,
        );
        if let Some(python) = &arguments.python {
            kept.add(
                "hare-orm",
                hare_orm::drain(db, python, url, events, batch_size).await?,
            );
        }
        deleted.add(
            "hare-seaorm",
            hare::drain(db, events, batch_size, Some(Duration::ZERO)).await?,
        );
        deleted.add("graphile", graphile::drain(db, events, batch_size).await?);
    }
    Ok([kept, deleted])
}

/// Runs all rounds of `end-to-end`.
async fn compare_end_to_end(
    arguments: &Arguments,
    url: &str,
    pools: &Pools,
) -> Result<Comparison, BoxError> {
    let events = arguments.end_to_end_events;
    let batch_size = arguments.batch_size;
    let Pools { db, sqlx, toolkit } = pools;
    let mut times = Comparison::new(
        "from enqueue to delivery and cleanup, per event",
        "hare-seaorm",
    );
    for _ in 0..arguments.rounds {
        times.add(
            "hare-seaorm",
            hare::time_end_to_end(db, events, batch_size).await?,
        );
        times.add(
            "outbox-core",
            outbox_postgres::time_end_to_end(db, sqlx, events, batch_size).await?,
        );
        times.add(
            "cf-gears",
            gears::time_end_to_end(db, toolkit, events, batch_size).await?,
        );
        if let Some(python) = &arguments.python {
            times.add(
                "hare-orm",
                hare_orm::time_end_to_end(db, python, url, events, batch_size).await?,
            );
        }
        times.add(
            "graphile",
            graphile::time_end_to_end(db, events, batch_size).await?,
        );
    }
    Ok(times)
}

/// Runs the selected scenarios in the empty database at `url`.
async fn compare(arguments: &Arguments, url: &str) -> Result<Vec<Comparison>, BoxError> {
    let pools = prepare(arguments, url).await?;
    let is_selected = |scenario: Scenario| arguments.only.is_none_or(|only| only == scenario);
    let &Arguments {
        rounds,
        delivery,
        rate,
        ..
    } = arguments;
    let mut comparisons = Vec::new();
    if is_selected(Scenario::Drain) {
        comparisons.extend(compare_drain(arguments, url, &pools).await?);
    }
    if is_selected(Scenario::EndToEnd) {
        comparisons.push(compare_end_to_end(arguments, url, &pools).await?);
    }
    if is_selected(Scenario::Steady) {
        let duration = Duration::from_secs(arguments.seconds);
        comparisons.extend(steady::compare(url, rounds, delivery, rate, duration).await?);
    }
    // This runs last, because it leaves a subscription, which would stop a direct relay.
    if is_selected(Scenario::Handlers) {
        let all = Selection::new(None);
        comparisons.extend(handlers::run(url, rounds, &arguments.handlers, all, &[&River]).await?);
    }
    Ok(comparisons)
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let arguments = Arguments::parse();
    let server = Database::connect(&arguments.url).await?;
    postgres::require_autovacuum(&server).await?;
    let drop_database = format!("DROP DATABASE IF EXISTS {DATABASE} WITH (FORCE)");
    server.execute_unprepared(&drop_database).await?;
    server
        .execute_unprepared(&format!("CREATE DATABASE {DATABASE}"))
        .await?;
    let show = Statement::from_string(server.get_database_backend(), "SHOW synchronous_commit");
    if let Some(row) = server.query_one_raw(show).await? {
        eprintln!("synchronous_commit: {}", row.try_get_by_index::<String>(0)?);
    }
    let (server_url, _) = arguments
        .url
        .rsplit_once('/')
        .ok_or("the URL names no database")?;
    let result = compare(&arguments, &format!("{server_url}/{DATABASE}")).await;
    server.execute_unprepared(&drop_database).await?;
    for comparison in result? {
        if arguments.json {
            comparison.print_json();
        } else {
            comparison.print();
        }
    }
    Ok(())
}
