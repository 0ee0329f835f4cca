//! Each program is compared with a log that the database keeps by triggers: the events are the same
//! changes of the same rows, in the same order for each row.

mod compare;
mod program;
mod run;
mod schema;
mod write;

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures_util::FutureExt;
use hare_seaorm_tests::{TestDb, on_every_backend};

use crate::{Run, vacuum};
use program::Program;
use run::{Failure, Stage};

/// Runs a program on empty tables. Tells how many events it made.
async fn check(t: &TestDb, stage: &Stage<'_>, program: &Program) -> Result<usize, Failure> {
    schema::clear(t).await;
    let run = AssertUnwindSafe(stage.run(program)).catch_unwind();
    match tokio::time::timeout(Duration::from_secs(60), run).await {
        Err(_) => return Err("it does not end".to_owned()),
        Ok(Err(_)) => return Err("it panics".to_owned()),
        Ok(Ok(ran)) => ran?,
    }
    compare::compare(t, program).await
}

/// Leaves out steps for as long as the program still fails.
async fn shrink(
    t: &TestDb,
    stage: &Stage<'_>,
    mut program: Program,
    mut failure: Failure,
) -> (Program, Failure) {
    let mut index = 0;
    'smaller: while let Some(smaller) = program.without(index) {
        // Sessions at once do not meet in the same way each time, nor is a write dropped at the
        // same moment.
        for _ in 0..5 {
            if let Err(other) = check(t, stage, &smaller).await {
                (program, failure) = (smaller, other);
                continue 'smaller;
            }
        }
        index += 1;
    }
    (program, failure)
}

#[on_every_backend]
async fn events_are_what_the_database_logged(t: TestDb) {
    schema::create(&t).await;
    let stage = Stage::new(&t).await;
    let mut run = Run::on(format!("{:?}", t.backend), 100);
    for seed in run.seeds.clone() {
        vacuum(&t, seed).await;
        let program = Program::from_seed(seed);
        match check(&t, &stage, &program).await {
            Ok(events) => run.passed(seed, events),
            Err(failure) => {
                let (program, failure) = shrink(&t, &stage, program, failure).await;
                panic!(
                    "HARE_TEST_SEED={seed} on {:?}\n{program}\n{failure}",
                    t.backend
                );
            }
        }
    }
}
