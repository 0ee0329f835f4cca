//! Common statements under load, each with plain SeaORM and with capture.
//!
//! Invariant: capture causes no kind of error that plain SeaORM does not get. Several workers run
//! one idiom for a round, on a pool and in transactions. `HARE_TEST_SECONDS` repeats the rounds for
//! that long.

mod idioms;
mod tables;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use hare_seaorm::{Connection, Error};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use sea_orm::sqlx::Error as SqlxError;
use sea_orm::{ConnectionTrait, DbErr, RuntimeErr, TransactionTrait};

use crate::number;
use idioms::{Idiom, Statement};
use tables::TABLES;

const WORKERS: u32 = 3;

/// The results of the calls of one side.
#[derive(Debug, Default)]
struct Tally {
    calls: u64,
    rows: u64,
    /// The number of failures of each [kind](kind_of).
    failures: BTreeMap<String, u64>,
}

/// Returns the SQLSTATE of a database's error, and otherwise the message.
fn kind_of(error: &DbErr) -> String {
    let mut error = error;
    while let Some(Error::Retryable {
        source: Some(source),
        ..
    }) = Error::find(error)
    {
        error = source;
    }
    if let DbErr::Exec(RuntimeErr::SqlxError(cause)) | DbErr::Query(RuntimeErr::SqlxError(cause)) =
        error
        && let SqlxError::Database(cause) = &**cause
        && let Some(code) = cause.code()
    {
        return code.into_owned();
    }
    error.to_string()
}

async fn execute(db: &impl ConnectionTrait, statement: &Statement) -> Result<u64, DbErr> {
    let result = match statement {
        Statement::Update(update) => db.execute(update).await?,
        Statement::Delete(delete) => db.execute(delete).await?,
    };
    Ok(result.rows_affected())
}

/// Runs one round. Each worker alternates between a transaction and the pool.
async fn run_round<C>(t: &TestDb, db: &C, idiom: &Idiom, table: &'static str, tally: &mut Tally)
where
    C: ConnectionTrait + TransactionTrait,
{
    tables::fill(t, table, idiom.rows).await;
    let worker = async |worker| {
        let mut results = Vec::new();
        for call in 0..idiom.calls {
            let statement = idiom.statement(t.backend, table, worker, call);
            results.push(if call % 4 == 3 {
                execute(db, &statement).await
            } else {
                let txn = db.begin().await.unwrap();
                match execute(&txn, &statement).await {
                    Ok(rows) => sea_orm::TransactionSession::commit(txn)
                        .await
                        .map(|()| rows),
                    Err(error) => Err(error),
                }
            });
        }
        results
    };
    let results = join_all((0..idiom.workers).map(worker)).await;
    for result in results.into_iter().flatten() {
        tally.calls += 1;
        match result {
            Ok(rows) => tally.rows += rows,
            Err(error) => *tally.failures.entry(kind_of(&error)).or_default() += 1,
        }
    }
}

async fn compare(t: &TestDb, idioms: &[Idiom]) {
    let seconds = Duration::from_secs(number("HARE_TEST_SECONDS").unwrap_or(0));
    let share = seconds / (idioms.len() * TABLES.len()) as u32;
    let pool = t.another_pool(WORKERS).await;
    let mut failed = Vec::new();
    for idiom in idioms {
        for table in TABLES {
            tables::create(t, table, idiom.rows).await;
            // A used one would remember the previous foreign keys for a second.
            let capturing = Connection::new(pool.clone());
            let (mut plain, mut captured) = (Tally::default(), Tally::default());
            let (start, mut events) = (Instant::now(), 0);
            while plain.calls == 0 || start.elapsed() < share {
                run_round(t, &pool, idiom, table, &mut plain).await;
                run_round(t, &capturing, idiom, table, &mut captured).await;
                events += t.count("hare_outbox").await as u64;
                t.execute("DELETE FROM hare_outbox").await;
            }
            let name = format!("{} on {table}", idiom.name);
            println!("{:?}, {name}: {captured:?}, and plain {plain:?}", t.backend);
            let mut kinds = captured.failures.keys();
            if kinds.any(|kind| !plain.failures.contains_key(kind)) {
                failed.push(name);
            } else {
                assert!(captured.rows > 0, "{name} wrote no rows");
                assert!(events >= captured.rows, "{name} has {events} events");
            }
        }
    }
    assert_eq!(failed, [""; 0], "only capture got some kind of error");
}

#[on_every_backend]
async fn workers_write_their_own_rows(t: TestDb) {
    compare(&t, &idioms::own_rows()).await;
}

// SQLite has one writer, and no `SKIP LOCKED`.
#[on_backends(postgres, mariadb, mysql)]
async fn workers_claim_jobs(t: TestDb) {
    compare(&t, &idioms::claims(t.backend)).await;
}

#[on_backends(postgres, mariadb, mysql)]
async fn rows_expire_during_a_write(t: TestDb) {
    compare(&t, &idioms::expiry()).await;
}
