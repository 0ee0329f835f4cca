//! Compares each program's events with a log that triggers write. Both must have the same changes
//! to the same rows, in the same order per row. The logged rows determine the ordering keys, and
//! the program's steps determine which events share a transaction id. An update of only ignored
//! columns must have no event, neither in the outbox nor in `hare_history`.

mod citus;
mod compare;
mod origins;
mod program;
mod run;
mod schema;
mod write;

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures_util::FutureExt;
use hare_seaorm_tests::{TestDb, on_every_backend, transaction_ids};

use crate::{Run, vacuum};
use compare::Compared;
use program::Program;
use run::{Failure, Runner};
use schema::Table;

/// Runs a program on empty tables.
async fn check(t: &TestDb, runner: &Runner<'_>, program: &Program) -> Result<Compared, Failure> {
    schema::clear(t).await;
    let run = AssertUnwindSafe(runner.run(program)).catch_unwind();
    match tokio::time::timeout(Duration::from_secs(60), run).await {
        Err(_) => return Err("the program timed out".to_owned()),
        Ok(Err(_)) => return Err("the program panicked".to_owned()),
        Ok(Ok(ran)) => ran?,
    }
    runner.origins.compare(program, &t.outbox().await)?;
    compare::compare(t, program).await
}

/// Removes steps for as long as the program still fails.
async fn shrink(
    t: &TestDb,
    runner: &Runner<'_>,
    mut program: Program,
    mut failure: Failure,
) -> (Program, Failure) {
    let mut index = 0;
    'smaller: while let Some(smaller) = program.without(index) {
        // Try several times, because the interleaving of sessions and the moment of a cancellation
        // vary between runs.
        for _ in 0..5 {
            if let Err(other) = check(t, runner, &smaller).await {
                (program, failure) = (smaller, other);
                continue 'smaller;
            }
        }
        index += 1;
    }
    (program, failure)
}

#[on_every_backend]
async fn events_match_the_trigger_log(t: TestDb) {
    schema::create(&t).await;
    run_programs(&t, &format!("{:?}", t.backend)).await;
}

async fn run_programs(t: &TestDb, database: &str) {
    let runner = Runner::new(t).await;
    let mut run = Run::on(database, 30);
    let mut ignored = Vec::new();
    for seed in transaction_ids::ordered(run.seeds.clone()) {
        transaction_ids::enable_for(seed);
        vacuum(t, seed).await;
        let program = Program::from_seed(seed);
        match check(t, &runner, &program).await {
            Ok(compared) => {
                run.passed(compared.events);
                ignored.extend(compared.ignored);
            }
            Err(failure) => {
                let (program, failure) = shrink(t, &runner, program, failure).await;
                panic!("HARE_TEST_SEED={seed} on {database}\n{program}\n{failure}");
            }
        }
    }
    for table in Table::IGNORING_SIZE {
        let count = ignored.iter().filter(|other| **other == table).count();
        run.require(
            count,
            &format!("updates of only the ignored column of {table:?}"),
        );
    }
}
