//! Programs of concurrent sessions on production-like tables. Each runs uncaptured, then captured.
//! Capture must not cause additional failures, lock waits or deadlocks.

mod compare;
mod entities;
mod program;
mod run;
mod tables;

use std::panic::AssertUnwindSafe;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::DatabaseConnection;

use crate::{Run, vacuum};
pub use compare::Failure;
use compare::Outcome;
use entities::Mode;
use program::Program;
pub use run::Fault;
use run::Runner;
use tables::Kind;

/// The number of calls that were aborted by contention in each run, and the number of events.
struct Passed {
    uncaptured: usize,
    captured: usize,
    events: usize,
}

async fn run(
    t: &TestDb,
    db: &DatabaseConnection,
    program: &Program,
    mode: Mode,
) -> Result<Outcome, Failure> {
    let runner = Runner { db, program, mode };
    let running = AssertUnwindSafe(runner.run()).catch_unwind();
    let responses = match tokio::time::timeout(Duration::from_secs(60), running).await {
        Err(_) => return Err(format!("{mode:?}: the program timed out")),
        Ok(Err(_)) => return Err(format!("{mode:?}: the program panicked")),
        Ok(Ok(responses)) => responses,
    };
    let rows = entities::rows(program.table, t)
        .await
        .expect("the rows can be read");
    Ok(Outcome { responses, rows })
}

/// Runs a program twice, each time on empty tables.
async fn check(
    t: &TestDb,
    db: &DatabaseConnection,
    kind: Kind,
    program: &Program,
) -> Result<Passed, Failure> {
    tables::clear(t, kind).await;
    let uncaptured = run(t, db, program, Mode::Uncaptured).await?;
    tables::clear(t, kind).await;
    let captured = run(t, db, program, program.mode).await?;
    compare::compare(t.backend, program, &captured, &uncaptured)?;
    Ok(Passed {
        events: compare::replay_events(t, kind, program, &captured).await?,
        uncaptured: uncaptured.aborted_calls(),
        captured: captured.aborted_calls(),
    })
}

/// Removes steps for as long as the program still fails, for at most a minute.
async fn shrink(
    t: &TestDb,
    db: &DatabaseConnection,
    kind: Kind,
    mut program: Program,
    mut failure: Failure,
) -> (Program, Failure) {
    let start = Instant::now();
    let (mut index, mut unchanged) = (0, 0);
    while start.elapsed() < Duration::from_secs(60) {
        let mut smaller = program.smaller();
        if unchanged >= smaller.len() {
            break;
        }
        index %= smaller.len();
        let smaller = smaller.swap_remove(index);
        let mut fails = None;
        // Try several times, because the interleaving of sessions varies between runs.
        for _ in 0..5 {
            if fails.is_none() {
                fails = check(t, db, kind, &smaller).await.err();
            }
        }
        if let Some(other) = fails {
            (program, failure, unchanged) = (smaller, other, 0);
        } else {
            (index, unchanged) = (index + 1, unchanged + 1);
        }
    }
    (program, failure)
}

async fn compare_programs(t: TestDb, kind: Kind) {
    let schema_lock = tables::create(&t, kind).await;
    let db = run::pool(&t).await;
    let mut run = Run::on(format!("{:?}, {kind:?}", t.backend), 10);
    let (mut uncaptured, mut captured) = (0, 0);
    for seed in run.seeds.clone() {
        vacuum(&t, seed).await;
        let program = Program::from_seed(seed, kind, t.backend);
        match check(&t, &db, kind, &program).await {
            Ok(passed) => {
                uncaptured += passed.uncaptured;
                captured += passed.captured;
                run.passed(passed.events);
            }
            Err(failure) => {
                let (program, failure) = shrink(&t, &db, kind, program, failure).await;
                panic!("HARE_TEST_SEED={seed} on {}\n{program}\n{failure}", run.on);
            }
        }
    }
    let summary = format!(
        "{}: the database aborted {uncaptured} uncaptured calls and {captured} captured calls",
        run.on
    );
    println!("{summary}");
    // The margin allows for varying interleavings, and for slower sessions conflicting more often.
    // Ten programs can abort about 15 captured calls in a run that aborts almost no others.
    assert!(captured <= 2 * uncaptured + 20, "{summary}");
    if let Some(schema_lock) = schema_lock {
        schema_lock.release(&t).await;
    }
}

#[on_backends(postgres, postgres18, mariadb, mysql, sqlite)]
async fn plain_tables(t: TestDb) {
    compare_programs(t, Kind::Plain).await;
}
#[on_backends(postgres, postgres18, mariadb, mysql, sqlite)]
async fn generated_columns(t: TestDb) {
    compare_programs(t, Kind::Generated).await;
}
#[on_backends(postgres, postgres18, mariadb, sqlite, matrix(mysql))]
async fn triggers(t: TestDb) {
    compare_programs(t, Kind::Triggers).await;
}

#[on_backends(postgres, postgres18, mariadb, mysql)]
async fn views(t: TestDb) {
    compare_programs(t, Kind::View).await;
}
#[on_backends(postgres, postgres18, mariadb, mysql)]
async fn partitions(t: TestDb) {
    compare_programs(t, Kind::Partitions).await;
}
#[on_backends(postgres, postgres18, mariadb, mysql)]
async fn another_schema(t: TestDb) {
    compare_programs(t, Kind::OtherSchema).await;
}

#[on_backends(postgres, postgres18)]
async fn rules(t: TestDb) {
    compare_programs(t, Kind::Rules).await;
}
