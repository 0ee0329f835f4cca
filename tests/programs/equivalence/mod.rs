//! Random statements, alone or racing with another session. Each runs with capture and with plain
//! SeaORM.
//!
//! Invariant: capture changes neither the rows that a write changes nor its result, and the events
//! describe exactly those rows. `tests/README.md` lists the exceptions and the variables.

mod compare;
mod generate;
mod keys;
mod last_ids;
mod program;
mod run;
mod session;
mod sizes;
mod tables;

use std::cell::RefCell;
use std::panic::AssertUnwindSafe;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use hare_seaorm_tests::{TestDb, on_backends};

use crate::{Run, number, vacuum};
use run::{Pools, Runner, Side, Tally};
use tables::Schema;

async fn compare_programs(t: TestDb, schema: Schema) {
    schema.create(&t).await;
    let duration = number("HARE_TEST_SECONDS").map(Duration::from_secs);
    let count = if duration.is_some() { u32::MAX } else { 30 };
    let Run { on, seeds, .. } = Run::on(format!("{:?}, {schema:?}", t.backend), count.into());
    let max_failures = number("HARE_TEST_FAILURES").unwrap_or(1);
    let subject = match number("HARE_TEST_CAPTURE") {
        Some(0) => Side::Plain,
        _ => Side::Captured,
    };
    let mut pools = Pools::open(&t).await;
    let (mut tally, mut failed_seeds) = (Tally::default(), Vec::new());
    let start = Instant::now();
    for seed in seeds.clone() {
        vacuum(&t, seed).await;
        if seed.is_multiple_of(100) {
            // MySQL limits the prepared statements of the whole server.
            pools = Pools::open(&t).await;
        }
        let program = generate::program(&t, schema, seed);
        let runner = Runner {
            t: &t,
            pools: &pools,
            schema,
            program: &program,
            subject,
            context: RefCell::default(),
        };
        let checking = AssertUnwindSafe(Box::pin(runner.check(&mut tally))).catch_unwind();
        // Shorter than InnoDB's lock timeout, which would pass as a retryable error.
        let result = match tokio::time::timeout(Duration::from_secs(45), checking).await {
            Err(_) => Err("the program timed out".to_owned()),
            Ok(Err(_)) => Err("the program panicked".to_owned()),
            Ok(Ok(result)) => result,
        };
        if let Err(failure) = result {
            println!(
                "HARE_TEST_SEED={seed} on {on}: {failure}\n{}\n",
                runner.context.take()
            );
            failed_seeds.push(seed);
        }
        if failed_seeds.len() as u64 >= max_failures
            || duration.is_some_and(|limit| start.elapsed() > limit)
        {
            break;
        }
        tables::clear(&t, &program.tables).await;
    }
    println!("{on}: from seed {}, {tally:?}", seeds.start);
    assert!(failed_seeds.is_empty(), "failed seeds: {failed_seeds:?}");
    // The replay of one program is too small a sample.
    if tally.writes >= 80 {
        assert!(tally.compared > tally.writes / 2, "most writes failed");
        assert!(
            tally.changed > tally.writes / 4,
            "too few writes changed rows"
        );
        assert!(tally.refused < tally.writes / 4, "too many refusals");
        assert!(
            tally.aborted <= 2 + tally.writes / 50,
            "too many retryable errors"
        );
    }
}

#[on_backends(postgres, postgres18, mariadb, mysql, sqlite)]
async fn no_foreign_keys(t: TestDb) {
    compare_programs(t, Schema::Flat).await;
}

#[on_backends(postgres, postgres18, mariadb, mysql, sqlite)]
async fn self_references(t: TestDb) {
    compare_programs(t, Schema::SelfReferences).await;
}

#[on_backends(postgres, postgres18, mariadb, mysql, sqlite)]
async fn trees(t: TestDb) {
    compare_programs(t, Schema::Trees).await;
}

#[on_backends(postgres, postgres18, mariadb, mysql, sqlite)]
async fn cascades(t: TestDb) {
    compare_programs(t, Schema::Cascades).await;
}
