//! Random scripts of raw SQL on a capturing connection, whose verdict is compared with a log that
//! triggers write.
//!
//! Invariant: no script writes a captured row, and few that would write none are refused.

mod generate;
mod tables;
mod templates;

use std::time::{Duration, Instant};

use futures_util::TryStreamExt;
use hare_seaorm::{Connection, Error};
use hare_seaorm_tests::{Backend, TestDb, on_backends};
use sea_orm::{ConnectionTrait, DbErr, Statement, StreamTrait, TransactionTrait};

use crate::{Run, number, vacuum};
use generate::{Entry, Program};

/// The number of scripts, by what they do without capture.
#[derive(Debug, Default)]
struct Tally {
    /// They write captured rows, and were refused.
    writing: u64,
    /// They succeed without writing captured rows.
    harmless: u64,
    /// The harmless ones that were refused.
    refused_needlessly: u64,
    /// They fail without writing captured rows.
    invalid: u64,
}

async fn run<C: ConnectionTrait + StreamTrait>(db: &C, program: &Program) -> Result<(), DbErr> {
    let statement =
        Statement::from_string(ConnectionTrait::get_database_backend(db), &program.script);
    match program.entry {
        Entry::Unprepared => db.execute_unprepared(&program.script).await.map(drop),
        Entry::Execute => db.execute_raw(statement).await.map(drop),
        Entry::Query => db.query_all_raw(statement).await.map(drop),
        Entry::Stream => {
            (db.stream_raw(statement)
                .await?
                .try_for_each(async |_| Ok(())))
            .await
        }
    }
}

/// Runs the script on a pool of one connection. Its transaction commits even after an error.
async fn run_on_pool(db: &Connection, program: &Program) -> Result<(), DbErr> {
    db.plain().execute_unprepared(&program.setup).await.unwrap();
    if !program.is_in_transaction {
        return run(db, program).await;
    }
    let txn = db.begin().await.unwrap();
    let result = run(&txn, program).await;
    let _ = txn.commit().await;
    result
}

#[on_backends(postgres, postgres18, mariadb, mysql, sqlite)]
async fn no_script_writes_captured_rows(t: TestDb) {
    tables::create(&t).await;
    let duration = number("HARE_TEST_SECONDS").map(Duration::from_secs);
    let count = if duration.is_some() { u32::MAX } else { 250 };
    let Run { on, seeds, .. } = Run::on(format!("{:?}", t.backend), count.into());
    let database = match t.backend {
        Backend::Postgres => "public",
        Backend::Sqlite => "main",
        _ => t.url.rsplit('/').next().unwrap().split('?').next().unwrap(),
    };
    let db = Connection::new(t.another_pool(1).await);
    let (mut tally, mut failed_seeds, start) = (Tally::default(), Vec::new(), Instant::now());
    for seed in seeds.clone() {
        vacuum(&t, seed).await;
        let program = generate::program(t.backend, database, seed);
        let mut result = run_on_pool(&db, &program).await;
        if tables::were_captured_rows_written(&t).await {
            println!(
                "HARE_TEST_SEED={seed} on {on}: wrote captured rows: {result:?}\n{program:#?}"
            );
            failed_seeds.push(seed);
        }
        let error = result.as_ref().err().and_then(Error::find);
        let is_refused = matches!(error, Some(Error::Unsupported { .. }));
        if is_refused {
            result = hare_seaorm::without_capture(run_on_pool(&db, &program)).await;
        }
        if is_refused && tables::were_captured_rows_written(&t).await {
            tally.writing += 1;
        } else if let Err(error) = result {
            tally.invalid += 1;
            if number("HARE_TEST_VERBOSE").is_some() {
                println!(
                    "HARE_TEST_SEED={seed} is invalid: {error}: {:?}",
                    program.script
                );
            }
        } else {
            tally.harmless += 1;
            tally.refused_needlessly += u64::from(is_refused);
            if is_refused && number("HARE_TEST_VERBOSE").is_some() {
                println!(
                    "HARE_TEST_SEED={seed} is harmless but refused: {:?}",
                    program.script
                );
            }
        }
        for sql in &program.cleanup {
            t.execute(sql).await;
        }
        tables::reset(&t).await;
        if failed_seeds.len() as u64 >= number("HARE_TEST_FAILURES").unwrap_or(1)
            || duration.is_some_and(|limit| start.elapsed() > limit)
        {
            break;
        }
    }
    println!("{on}: from seed {}, {tally:?}", seeds.start);
    assert!(failed_seeds.is_empty(), "failed seeds: {failed_seeds:?}");
    // The replay of one script is too small a sample.
    let total = tally.writing + tally.harmless + tally.invalid;
    if total >= 200 {
        assert!(tally.writing > total / 5, "too few scripts write");
        assert!(tally.harmless > total / 5, "too few scripts are harmless");
        assert!(
            tally.refused_needlessly < tally.harmless / 7,
            "too many needless refusals"
        );
    }
}
