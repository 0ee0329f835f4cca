//! Writes on both sides of each size threshold in the engine, with values of every type. Each runs
//! with plain SeaORM, is rolled back, and then runs with capture.
//!
//! Invariant: the size of a write changes neither what it stores nor its result, and each of its
//! rows has one event.

mod generate;
mod tables;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use hare_seaorm::Connection;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::{ConnectionTrait, DbErr, ExecResult, TransactionTrait};

use super::session::Reply;
use crate::together::Failure;
use crate::{Run, number};
use generate::{Program, Write};
use tables::Rows;

/// The largest numbers of rows or key values that stay below a threshold.
const THRESHOLDS: [usize; 14] = [
    32,     // `MAX_ROWS_OF_ANY_LENGTH`, `MAX_SELECTS_PER_UNION`
    64,     // `MAX_BATCH_ROWS`
    128,    // `MAX_MYSQL_VALUES`, with two columns
    200,    // `MAX_POSTGRES_TUPLES`
    256,    // `MAX_MYSQL_VALUES`, `MAX_ROWS` of an insert, `MIN_JOINED_VALUES` with two columns
    512,    // `MIN_JOINED_VALUES`, `MAX_BUFFER_BYTES`, `MAX_CACHED_VALUES` with two columns
    1_024,  // `MAX_CACHED_VALUES`
    2_048,  // `PACKET_CHECK_THRESHOLD`
    4_095,  // `BIND_LIMIT`, for the insert of events
    5_000,  // `MAX_CHUNK_ROWS`
    16_383, // SQLite's bind limit with two columns, `MAX_STATEMENT_BYTES`
    32_766, // SQLite's bind limit
    32_767, // The servers' bind limit, with two columns
    65_535, // The servers' bind limit
];

/// How many thresholds a run without a duration crosses. A long filter reaches the bind limits
/// with few rows, and the other programs lower the chunk size.
const SMALL_THRESHOLDS: usize = 8;

/// Consecutive seeds take the sizes in turn. Nine in ten rounds stay with the small ones.
fn rows_of(seed: u64) -> usize {
    let (small, all) = (2 * SMALL_THRESHOLDS, 2 * THRESHOLDS.len());
    let position = seed as usize % (9 * small + all);
    let index = position.checked_sub(9 * small).unwrap_or(position % small);
    THRESHOLDS[index / 2] + index % 2
}

#[on_backends(postgres, mariadb, mysql, sqlite)]
async fn both_sides_of_each_threshold(t: TestDb) {
    tables::create(&t).await;
    let duration = number("HARE_TEST_SECONDS").map(Duration::from_secs);
    let count = duration.map_or(2 * SMALL_THRESHOLDS as u64, |_| u32::MAX.into());
    let Run { on, seeds, .. } = Run::on(format!("{:?}", t.backend), count);
    let (start, mut writes, mut succeeded) = (Instant::now(), 0, 0);
    for seed in seeds.clone() {
        let program = generate::program(t.backend, rows_of(seed), seed);
        program.table.fill(&t, program.rows + 3).await;
        for write in &program.writes {
            match compare(&t, &program, write).await {
                Ok(reply) => succeeded += usize::from(reply.count().is_some()),
                Err(failure) => panic!(
                    "HARE_TEST_SEED={seed} on {on}, {} rows: {failure}\n{}",
                    program.rows,
                    write.describe(t.get_database_backend())
                ),
            }
            writes += 1;
        }
        if duration.is_some_and(|limit| start.elapsed() > limit) {
            break;
        }
    }
    let first = seeds.start;
    println!("{on}: from seed {first}, {succeeded} of {writes} writes succeeded");
    assert!(writes < 30 || succeeded > writes / 2, "most writes failed");
}

async fn execute(db: &impl ConnectionTrait, write: &Write) -> Reply {
    let result: Result<ExecResult, DbErr> = match write {
        Write::Update(update) => db.execute(update).await,
        Write::Upsert(insert) => db.execute(insert).await,
        Write::Delete(delete) => db.execute(delete).await,
    };
    result.map_or_else(Reply::of_error, |result| {
        Reply::Count(result.rows_affected())
    })
}

/// Each run has a new connection, because MySQL converts a value to the type that its parameter had
/// in an earlier execution.
async fn compare(t: &TestDb, program: &Program, write: &Write) -> Result<Reply, Failure> {
    let before = program.table.rows(&t.db).await;
    let txn = t.another_pool(1).await.begin().await.unwrap();
    let plain = execute(&txn, write).await;
    let expected = match plain.count() {
        Some(_) => program.table.rows(&txn).await,
        None => before.clone(),
    };
    txn.rollback().await.unwrap();

    let db = Connection::new(t.another_pool(1).await);
    let captured = if program.in_transaction {
        let txn = db.begin().await.unwrap();
        let reply = execute(&txn, write).await;
        let ended = txn.commit().await;
        assert!(ended.is_ok() || reply.count().is_none(), "{ended:?}");
        reply
    } else {
        execute(&db, write).await
    };
    if !captured.is_like(&plain) {
        return Err(format!("plain: {plain:?}\ncaptured: {captured:?}"));
    }
    let after = program.table.rows(&t.db).await;
    if let Some(label) = changed(&expected, &after).next() {
        let (plain, captured) = (expected.get(&label), after.get(&label));
        return Err(format!("plain: {plain:?}\ncaptured: {captured:?}"));
    }
    exact_events(t, &before, &after).await?;
    Ok(captured)
}

fn changed<'r>(before: &'r Rows, after: &'r Rows) -> impl Iterator<Item = i32> + 'r {
    let labels = BTreeSet::from_iter(before.keys().chain(after.keys()).copied());
    (labels.into_iter()).filter(|label| before.get(label) != after.get(label))
}

/// Checks that each changed row has one event, with its `n`. Every update changes a revision.
async fn exact_events(t: &TestDb, before: &Rows, after: &Rows) -> Result<(), Failure> {
    let expected = Vec::from_iter(changed(before, after).map(|label| {
        let (operation, (n, _)) = match (before.get(&label), after.get(&label)) {
            (None, Some(row)) => ("insert", row),
            (Some(_), Some(row)) => ("update", row),
            (row, None) => ("delete", row.expect("a row")),
        };
        (i64::from(label), operation, i64::from(*n))
    }));
    let events = t.take_events().await;
    let mut emitted = Vec::from_iter(events.iter().map(|event| {
        let image = match event.operation() {
            "delete" => &event.payload["before"],
            _ => &event.payload["after"],
        };
        let [label, n] = ["label", "n"].map(|field| image[field].as_i64().unwrap());
        (label, event.operation(), n)
    }));
    emitted.sort_unstable();
    if emitted == expected {
        return Ok(());
    }
    let first = emitted.iter().zip(&expected).find(|(a, b)| a != b);
    let (emitted, expected) = (emitted.len(), expected.len());
    Err(format!("{emitted} events for {expected} rows: {first:?}"))
}
