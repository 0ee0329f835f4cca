//! A seeded property test: random programs of writes on random schemas.
//!
//! For every program:
//!
//! - `at(t)` equals the snapshot taken between two transactions at `t`, and never fails.
//! - Undoing the requests in reverse order restores each snapshot exactly.
//! - After random cleanups, `at(t)` is right, or reports that `t` is before `known_since()`.
//! - An update of only the ignored column `views` has no event. `at` omits that column, and an undo
//!   keeps its value.
//! - The events of an undo, and no others, have the header `hare-undo`.
//!
//! `at` follows a row through key changes. For the keys involved in one, the test only requires
//! that a returned row is in the snapshot.
//!
//! `HARE_TEST_SEED` is the first seed, and `HARE_TEST_PROGRAMS` the number of consecutive seeds to
//! run on each database. `scripts/soak history` runs 10,000.
#![allow(clippy::print_stdout, reason = "a long campaign reports its progress")]

mod cleanup;
mod entities;
mod program;
mod request;
mod schema;
mod write;

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures_util::FutureExt;
use hare_seaorm_tests::{Backend, Empty, Migrator, TestDb, on_every_backend};
use sea_orm::sqlx::sqlite::{SqliteJournalMode, SqliteSynchronous};
use sea_orm::{ConnectOptions, ConnectionTrait, Database, DatabaseConnection};
use sea_orm_migration::MigratorTrait;

use program::Program;
use schema::Schema;

/// Consecutive seeds share a schema, because DDL takes longer than a program.
const SEEDS_PER_SCHEMA: u64 = 50;

/// Counts that show whether the programs exercised anything.
#[derive(Debug, Default)]
pub struct Totals {
    schemas: u64,
    programs: u64,
    requests: u64,
    commits: u64,
    /// Committed requests with a cascade, except those that only delete rows of the same table.
    cascades: u64,
    /// Undone changes of a row whose `views` had changed since, for each of `Table::WITH_VIEWS`.
    undos_after_views: [u64; 2],
    undo_events: u64,
    deleted_events: u64,
    answers: u64,
    incomplete_answers: u64,
}

impl Totals {
    /// Describes the first coverage requirement that is not met, if any.
    fn coverage_gap(&self) -> Option<&'static str> {
        let has_tested_cleanups = self.deleted_events > 0
            && self.incomplete_answers > 0
            && self.answers > self.incomplete_answers;
        if self.schemas < 6 {
            // A few programs, or a single schema, may have no cascade or cleanup at all.
            None
        } else if self.commits * 2 < self.requests {
            Some("too few commits")
        } else if self.cascades * 15 < self.programs {
            Some("too few cascades")
        } else if self.undos_after_views.contains(&0) || self.undo_events == 0 {
            Some("no undo followed an update of only `views`")
        } else if !has_tested_cleanups {
            Some("the cleanups tested nothing")
        } else {
            None
        }
    }
}

/// Returns the seeds that always run, and spare ones that run while the coverage is incomplete. The
/// default is 12 programs and 18 spare ones, over 6 schemas.
fn seeds() -> (Vec<u64>, Vec<u64>) {
    let number = |variable: &str| {
        let text = std::env::var(variable).ok()?;
        Some(text.parse::<u64>().expect("a number"))
    };
    let first = number("HARE_TEST_SEED").unwrap_or(0);
    match number("HARE_TEST_PROGRAMS") {
        Some(count) => ((first..first + count).collect(), Vec::new()),
        None => (first..first + 6 * SEEDS_PER_SCHEMA)
            .step_by(10)
            .partition(|seed| seed % SEEDS_PER_SCHEMA < 20),
    }
}

fn by_schema(seeds: &[u64]) -> impl Iterator<Item = &[u64]> {
    seeds.chunk_by(|one, other| one / SEEDS_PER_SCHEMA == other / SEEDS_PER_SCHEMA)
}

async fn prepare(t: &TestDb) {
    Migrator::up(&t.db, None).await.unwrap();
    if t.backend == Backend::Postgres {
        let database = t.url.rsplit('/').next().expect("a database");
        t.execute(&format!(
            "ALTER DATABASE {database} SET synchronous_commit = off"
        ))
        .await;
        t.execute("CREATE EXTENSION citext").await;
        t.execute("CREATE TYPE random_colour AS ENUM ('red', 'blue')")
            .await;
    }
}

/// Returns a pool of one connection, tuned for speed.
async fn connect(t: &TestDb) -> DatabaseConnection {
    let mut options = ConnectOptions::new(t.url.clone());
    options
        .max_connections(1)
        .test_before_acquire(false)
        .sqlx_logging(false)
        // The programs have more distinct statements than the default cache holds.
        .map_sqlx_mysql_opts(|mysql| mysql.statement_cache_capacity(2000))
        .map_sqlx_sqlite_opts(|sqlite| {
            sqlite
                .journal_mode(SqliteJournalMode::Wal)
                .synchronous(SqliteSynchronous::Off)
        });
    Database::connect(options).await.unwrap()
}

/// Creates the schema that `seeds` share, and runs their programs on it.
async fn run_programs(t: &TestDb, seeds: &[u64], totals: &mut Totals) {
    let schema = Schema::generate(seeds[0] / SEEDS_PER_SCHEMA);
    let backend = t.backend;
    let (ddl, dump_query, reset) = (schema.ddl(backend), schema.dump(backend), schema::reset());
    let unchecked = connect(t).await;
    let checks_off = match backend {
        Backend::Postgres => "SET session_replication_role = replica",
        Backend::MariaDb | Backend::MySql => "SET foreign_key_checks = 0",
        Backend::Sqlite => "PRAGMA foreign_keys = OFF",
    };
    unchecked.execute_unprepared(checks_off).await.unwrap();
    if let Err(error) = unchecked.execute_unprepared(&ddl).await {
        panic!("cannot create schema {}: {error}\n{ddl}", schema.number);
    }
    if backend == Backend::Postgres {
        t.execute("VACUUM hare_outbox, hare_history, hare_horizon")
            .await;
    }
    // A new connection, because statements prepared for the previous schema have other types.
    let db = connect(t).await;
    totals.schemas += 1;
    for &seed in seeds {
        unchecked.execute_unprepared(&reset).await.unwrap();
        let mut program = Program::new(seed, &db, &schema, &dump_query, totals);
        let run = AssertUnwindSafe(Box::pin(program.run())).catch_unwind();
        let outcome = tokio::time::timeout(Duration::from_secs(60), run).await;
        let failure = match outcome {
            Ok(Ok(Ok(()))) => None,
            Ok(Ok(Err(failure))) => Some(failure.to_string()),
            Ok(Err(_)) => Some("the last step panicked".to_owned()),
            Err(_) => Some("the last step timed out".to_owned()),
        };
        if let Some(failure) = failure {
            let (log, test) = (
                program.log.join("\n"),
                format!("{backend:?}").to_lowercase(),
            );
            panic!(
                "seed {seed} failed on {backend:?}\n\n{ddl}\n\n{log}\n\n{failure}\n\nTo rerun it:\n\
                 HARE_TEST_SEED={seed} HARE_TEST_PROGRAMS=1 \
                 cargo test --workspace --locked --test history \
                 random::history_and_undo_match_snapshots::{test}"
            );
        }
        totals.programs += 1;
        if totals.programs.is_multiple_of(1000) {
            println!("{backend:?}: {} programs passed", totals.programs);
        }
    }
    db.close().await.unwrap();
    unchecked.close().await.unwrap();
}

#[on_every_backend]
async fn history_and_undo_match_snapshots(t: Empty) {
    prepare(&t).await;
    let (seeds, spare_seeds) = seeds();
    let mut totals = Totals::default();
    for batch in by_schema(&seeds) {
        run_programs(&t, batch, &mut totals).await;
    }
    for batch in by_schema(&spare_seeds) {
        if totals.coverage_gap().is_some() {
            run_programs(&t, batch, &mut totals).await;
        }
    }
    println!("{:?}: {totals:?}", t.backend);
    assert_eq!(totals.coverage_gap(), None, "{totals:?}");
}
