//! The `relay-memory` benchmark: the peak memory of a relay, a replay and a backfill with large
//! payloads and default options.
//!
//! Each workload runs in a new child process of this executable, so that neither filling the tables
//! nor an earlier variant counts. The child reports its peak resident set size (RSS), which is
//! `VmHWM` in `/proc/self/status`. The benchmark therefore works only on Linux.
//!
//! Each workload has a small and a large variant, with ten times as much data. The large variants
//! run only on PostgreSQL, which compresses the payloads. Other databases would store up to 22 GB.

use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use clap::ValueEnum;
use hare_seaorm::capture::backfill;
use hare_seaorm::{CallableDelivery, OutboxRelay, outbox};
use sea_orm::{ConnectionTrait, DatabaseConnection, DbBackend, DbErr};
use tokio::sync::Semaphore;

use crate::backlog::{self, OUTBOX};
use crate::comparison::Comparison;
use crate::entities::document;
use crate::error::to_db_err;
use crate::pool;
use crate::selection::Selection;

const EVENT_BYTES: u32 = 4_000_000;
const ROW_BYTES: u32 = 1_100_000;

/// The work that a child process does.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum Workload {
    /// Delivers pending events.
    Relay,
    /// Replays published events.
    Replay,
    /// Emits a snapshot event for each row of `document`.
    Backfill,
}

/// The two variants of a workload.
struct Sizes {
    workload: Workload,
    title: &'static str,
    small_name: &'static str,
    large_name: &'static str,
    /// The number of events or rows of the small variant.
    small_count: u32,
}

const SIZES: [Sizes; 3] = [
    Sizes {
        workload: Workload::Relay,
        title: "peak RSS of a relay, 400 (small) or 4,000 (large) events of 4 MB",
        small_name: "relay small",
        large_name: "relay large",
        small_count: 400,
    },
    Sizes {
        workload: Workload::Replay,
        title: "peak RSS of a replay, 400 (small) or 4,000 (large) events of 4 MB",
        small_name: "replay small",
        large_name: "replay large",
        small_count: 400,
    },
    Sizes {
        workload: Workload::Backfill,
        title: "peak RSS of a backfill, 1,000 (small) or 10,000 (large) rows of 1.1 MB",
        small_name: "backfill small",
        large_name: "backfill large",
        small_count: 1_000,
    },
];

/// Measures the peak RSS of each workload. `db` is connected to the database at `url`.
pub async fn run(
    db: &DatabaseConnection,
    url: &str,
    rounds: usize,
    selection: Selection<'_>,
) -> Result<Vec<Comparison>, DbErr> {
    // Fail before the tables are filled if this is not Linux.
    peak_rss()?;
    create_tables(db).await?;
    let mut comparisons = Vec::new();
    for sizes in SIZES {
        let mut variants = vec![(sizes.small_name, sizes.small_count)];
        if db.get_database_backend() == DbBackend::Postgres {
            variants.push((sizes.large_name, 10 * sizes.small_count));
        }
        variants.retain(|&(name, _)| selection.includes(name));
        let mut comparison = Comparison::of_bytes(sizes.title, sizes.large_name);
        for _ in 0..rounds {
            for &(name, count) in &variants {
                fill(db, sizes.workload, count).await?;
                comparison.add_sample(name, measure_workload(sizes.workload, url, count).await?);
            }
        }
        comparisons.push(comparison);
    }
    Ok(comparisons)
}

/// Creates the table `document`, and the table `template`, whose only row holds one event payload
/// and one document body.
///
/// PostgreSQL copies a stored value without compressing it again, so filling a table from the
/// template is fast.
async fn create_tables(db: &DatabaseConnection) -> Result<(), DbErr> {
    let (json_type, text_type, payload, body) = match db.get_database_backend() {
        DbBackend::MySql => (
            "longtext",
            "longtext",
            format!("JSON_OBJECT('body', REPEAT('x', {EVENT_BYTES}))"),
            format!("REPEAT('x', {ROW_BYTES})"),
        ),
        DbBackend::Sqlite => (
            "text",
            "text",
            format!("json_object('body', printf('%.*c', {EVENT_BYTES}, 'x'))"),
            format!("printf('%.*c', {ROW_BYTES}, 'x')"),
        ),
        _ => (
            "json",
            "text",
            format!("json_build_object('body', repeat('x', {EVENT_BYTES}))"),
            format!("repeat('x', {ROW_BYTES})"),
        ),
    };
    for sql in [
        format!("CREATE TABLE document (id integer PRIMARY KEY, body {text_type} NOT NULL)"),
        format!("CREATE TABLE template (payload {json_type}, body {text_type})"),
        format!("INSERT INTO template VALUES ({payload}, {body})"),
    ] {
        db.execute_unprepared(&sql).await?;
    }
    Ok(())
}

/// Replaces the contents of the tables with the `count` events or rows that `workload` reads.
async fn fill(db: &DatabaseConnection, workload: Workload, count: u32) -> Result<(), DbErr> {
    let id = backlog::id_sql(db);
    let series = backlog::series_sql(db, count);
    // Read the template in a subquery. In a join, MySQL copies its large values into every
    // intermediate row of the series.
    let insert_events = |published_at: &str| {
        format!(
            "INSERT INTO {OUTBOX} (id, topic, payload, headers, published_at)
             SELECT {id}, 'library.document.updated', (SELECT payload FROM template), '{{}}',
                 {published_at}
             FROM {series}"
        )
    };
    let (table, insert) = match workload {
        Workload::Relay => (OUTBOX, insert_events("NULL")),
        Workload::Replay => (OUTBOX, insert_events("CURRENT_TIMESTAMP")),
        Workload::Backfill => (
            "document",
            format!(
                "INSERT INTO document (id, body)
                 SELECT n, (SELECT body FROM template) FROM {series}"
            ),
        ),
    };
    backlog::truncate(db, OUTBOX).await?;
    backlog::truncate(db, "document").await?;
    db.execute_unprepared(&insert).await?;
    backlog::analyze(db, table).await
}

/// Runs `workload` in a child process, and returns that process's peak RSS in bytes.
async fn measure_workload(workload: Workload, url: &str, count: u32) -> Result<f64, DbErr> {
    let value = workload.to_possible_value().unwrap();
    let count = count.to_string();
    let arguments = [
        "relay-memory",
        "--child",
        value.get_name(),
        "--events",
        &count,
    ];
    measure_child(&arguments, url).await
}

/// Runs this executable with `arguments`, and returns the peak RSS that it prints.
pub async fn measure_child(arguments: &[&str], url: &str) -> Result<f64, DbErr> {
    let mut command = Command::new(std::env::current_exe().map_err(to_db_err)?);
    command
        .args(arguments)
        // This sets `--url`, without showing a password in the process list.
        .env("HARE_TEST_POSTGRES_URL", url)
        .stderr(Stdio::inherit());
    let output = tokio::task::spawn_blocking(move || command.output())
        .await
        .map_err(to_db_err)?
        .map_err(to_db_err)?;
    if !output.status.success() {
        return Err(DbErr::Custom(format!(
            "the child process `{}` failed ({})",
            arguments.join(" "),
            output.status
        )));
    }
    let stdout = String::from_utf8_lossy(&output.stdout);
    stdout.trim().parse().map_err(to_db_err)
}

/// The child's entry point. Runs `workload` on the `count` events or rows in the database at `url`,
/// and prints this process's peak RSS in bytes.
pub async fn run_child(workload: Workload, url: &str, count: u32) -> Result<(), DbErr> {
    let db = pool::connect(url, pool::TYPICAL_SIZE).await?;
    let delivered = Arc::new(Semaphore::new(0));
    let relay = create_relay(&db, Arc::clone(&delivered));
    let processed = match workload {
        Workload::Relay => {
            let handle = relay.start().await.map_err(to_db_err)?;
            let permits = delivered.acquire_many(count).await.map_err(to_db_err)?;
            handle.stop().await;
            permits.num_permits() as u64
        }
        Workload::Replay => relay.replay().to_another_receiver().await?,
        Workload::Backfill => backfill::<document::Entity>(&db).await?,
    };
    if processed != u64::from(count) {
        return Err(DbErr::Custom(format!(
            "the workload processed {processed} events or rows instead of {count}"
        )));
    }
    println!("{}", peak_rss()?);
    db.close().await
}

/// Creates a relay whose delivery takes 3 ms per event, and then adds a permit to `delivered`.
fn create_relay(db: &DatabaseConnection, delivered: Arc<Semaphore>) -> OutboxRelay {
    let delivery = CallableDelivery::new(move |event: outbox::Model| {
        let delivered = Arc::clone(&delivered);
        async move {
            tokio::time::sleep(Duration::from_millis(3)).await;
            // Hold the event for the whole call, as a real handler would.
            drop(event);
            delivered.add_permits(1);
            Ok::<_, std::io::Error>(())
        }
    });
    OutboxRelay::new(db.clone(), delivery)
}

/// Returns the peak RSS of this process in bytes.
pub fn peak_rss() -> Result<u64, DbErr> {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let kibibytes = status.lines().find_map(|line| {
        let value = line.strip_prefix("VmHWM:")?.strip_suffix("kB")?;
        value.trim().parse::<u64>().ok()
    });
    kibibytes.map(|size| size * 1024).ok_or_else(|| {
        to_db_err("cannot read `VmHWM` from /proc/self/status: run this scenario on Linux")
    })
}
