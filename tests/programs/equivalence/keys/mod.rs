//! Random writes of tables whose primary and foreign keys have many types, collations and extreme
//! values. Each write runs with plain SeaORM, is rolled back, and then runs with capture.
//!
//! Invariant: capture has the same result and rows, and emits one event per changed row. Only in a
//! program with a [lossy key](columns) may it refuse a write instead, and then it changes nothing.

mod columns;
mod events;
mod fields;
mod generate;
mod tables;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use hare_seaorm::{Connection, Error};
use hare_seaorm_tests::{Backend, TestDb, on_backends};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use sea_orm::sea_query::Expr;
use sea_orm::{DatabaseConnection, DbErr, RuntimeErr, Statement, TransactionTrait, Value, sqlx};

use super::program::DEFAULT_CHUNK_ROWS;
use super::session::Reply;
use crate::together::Failure;
use crate::{Run, number, vacuum};
use events::Checker;
use fields::{Backfill, Table};
use generate::{Generator, Step, Write, rows_of};
use tables::{Rows, Schema};

const STEPS: usize = 8;

/// Counts steps by their result.
#[derive(Debug, Default)]
struct Tally {
    programs: usize,
    steps: usize,
    changed: usize,
    refused: usize,
    /// Failed in the same way in both runs.
    failed: usize,
    events: usize,
}

struct Runner<'a> {
    t: &'a TestDb,
    /// The program's own pool, because prepared statements must not outlive their tables.
    pool: DatabaseConnection,
    schema: Schema<'a>,
    /// If false, the second run is plain too, which tests the oracle itself.
    captures: bool,
    /// Describes the program so far, so that a panic or a timeout can also be reported with it.
    context: RefCell<String>,
}

impl Runner<'_> {
    fn note(&self, line: &str) {
        let line = String::from_iter(line.chars().take(1_500));
        self.context.borrow_mut().push_str(&format!("{line}\n"));
    }

    async fn check(&self, mut random: StdRng, tally: &mut Tally) -> Result<(), Failure> {
        let schema = &self.schema;
        let sizes = match schema.is_large {
            true => [40, 64, DEFAULT_CHUNK_ROWS, DEFAULT_CHUNK_ROWS],
            false => [1, 2, 3, DEFAULT_CHUNK_ROWS],
        };
        let chunk_rows = *sizes.choose(&mut random).unwrap();
        hare_seaorm::__private::set_chunk_rows(chunk_rows);
        let payloads = [schema.parent, schema.child].map(|it| it.capture.map(|it| it.payload));
        self.note(&format!("payloads {payloads:?}, chunks of {chunk_rows}"));
        let create = schema.create_sql();
        create.lines().for_each(|line| self.note(line));
        self.t.execute(&create).await;
        let candidates = &schema.candidates(&self.pool).await;
        let checker = Checker::new(schema, candidates);
        let mut generator = Generator::new(random, schema, candidates);
        let mut rows = schema.rows(&self.pool).await;
        for _ in 0..STEPS {
            tally.steps += 1;
            match generator.step(&rows) {
                Step::Write(write) => {
                    let in_transaction = generator.random.random();
                    let checking = self.check_write(&checker, &write, in_transaction, &rows, tally);
                    rows = checking.await?;
                }
                Step::Backfill(table, backfill) => {
                    self.check_backfill(&checker, table, backfill, &rows, tally)
                        .await?;
                }
            }
        }
        Ok(())
    }

    /// Returns the rows after the write.
    async fn check_write(
        &self,
        checker: &Checker<'_>,
        write: &Write,
        in_transaction: bool,
        before: &Rows,
        tally: &mut Tally,
    ) -> Result<Rows, Failure> {
        let statement = write.build(self.pool.get_database_backend());
        let place = if in_transaction {
            "transaction"
        } else {
            "pool"
        };
        self.note(&format!("on a {place}: {statement}"));
        let txn = self.pool.begin().await.unwrap();
        let plain = reply(write.run(&txn).await);
        let expected = match plain {
            Reply::Count(_) => self.schema.rows(&txn).await,
            _ => before.clone(),
        };
        txn.rollback().await.unwrap();

        let result = Box::pin(self.write(write, in_transaction)).await;
        let (may_refuse, captured) = (self.may_refuse(&result), reply(result));
        let after = self.schema.rows(&self.pool).await;
        let events = self.t.take_events().await;
        let may_refuse = may_refuse
            || self.refuses_cast(write, &captured)
            || refuses_split(&statement, &captured);
        let is_refused = may_refuse && !captured.is_like(&plain);
        let expected = if is_refused { before } else { &expected };
        let is_accepted = is_refused || captured.is_like(&plain);
        if !is_accepted || after != *expected {
            return Err(format!(
                "the {} differ\nplain:    {plain:?}\ncaptured: {captured:?}\n\
                 rows, expected -> captured:\n{}",
                if is_accepted { "rows" } else { "results" },
                describe_changes(expected, &after),
            ));
        }
        if self.captures {
            let may_touch = matches!((write, &captured), (Write::KeyChange(_), Reply::Count(_)));
            checker.check(checker.changes(before, &after, may_touch), &events)?;
        }
        tally.failed += usize::from(!is_refused && captured.count().is_none());
        tally.changed += usize::from(after != *before);
        tally.refused += usize::from(is_refused);
        tally.events += events.len();
        Ok(after)
    }

    async fn write(&self, write: &Write, in_transaction: bool) -> Result<u64, DbErr> {
        let db = Connection::new(self.pool.clone());
        if !self.captures {
            return write.run(&self.pool).await;
        }
        if !in_transaction {
            return write.run(&db).await;
        }
        let txn = db.begin().await.unwrap();
        let result = write.run(&txn).await;
        // A caller may commit after an error, which must not keep a part of the write.
        let committed = txn.commit().await;
        result.and_then(|count| committed.map(|()| count))
    }

    async fn check_backfill(
        &self,
        checker: &Checker<'_>,
        table: Table,
        backfill: Backfill,
        rows: &Rows,
        tally: &mut Tally,
    ) -> Result<(), Failure> {
        let Some(capture) = table.capture.filter(|_| self.captures) else {
            return Ok(());
        };
        self.note(&format!("{backfill:?} of {}", table.name));
        let result = (capture.backfill)(&self.pool, backfill).await;
        let (is_refused, reply) = (self.may_refuse(&result), reply(result));
        if !is_refused && reply != Reply::Count(backfill.rows) {
            return Err(format!("the backfill's result is wrong\n{reply:?}"));
        }
        // The batches before a refusal stay committed.
        let expected = rows_of(rows, table).map(|row| checker.snapshot(table, row, !is_refused));
        let events = self.t.take_events().await;
        tally.refused += usize::from(is_refused);
        tally.events += events.len();
        checker.check(expected.collect(), &events)
    }

    /// Returns whether `reply` is the documented refusal of a key that an expression sets. A field
    /// with `save_as` binds its value inside a `CAST`.
    fn refuses_cast(&self, write: &Write, reply: &Reply) -> bool {
        let words = match write {
            Write::KeyChange(_) => "an expression",
            Write::Insert(_) if self.t.backend.is_mysql_family() => "that the database computes",
            _ => return false,
        };
        let is_cast = !matches!(
            (self.schema.column.field.save_as)(Expr::val(0)),
            Expr::Value(_)
        );
        is_cast && matches!(reply, Reply::Unsupported(what) if what.contains(words))
    }

    /// Returns whether `result` is a refusal or a decode error that a lossy key justifies.
    fn may_refuse(&self, result: &Result<u64, DbErr>) -> bool {
        let is_refusal = |error: &DbErr| match (Error::find(error), error) {
            (Some(error), _) => matches!(error, Error::Unsupported { .. }),
            (None, DbErr::Query(RuntimeErr::SqlxError(driver))) => {
                matches!(**driver, sqlx::Error::ColumnDecode { .. })
            }
            (None, _) => matches!(error, DbErr::Type(_) | DbErr::TryIntoErr { .. }),
        };
        result.as_ref().is_err_and(is_refusal) && self.schema.has_lossy_key()
    }
}

/// Returns whether `reply` refuses the `ExecResult` of an upsert that MySQL runs row by row,
/// because two of its keys differ only in case and so may conflict.
fn refuses_split(statement: &Statement, reply: &Reply) -> bool {
    let values = statement.values.iter().flat_map(|values| &values.0);
    let texts = values.filter(|value| matches!(value, Value::String(_)));
    let texts = BTreeSet::from_iter(texts.map(Value::to_string));
    let folded = BTreeSet::from_iter(texts.iter().map(|text| text.to_lowercase()));
    folded.len() < texts.len()
        && matches!(reply, Reply::Unsupported(what) if what.contains("a multi-statement insert"))
}

fn reply(result: Result<u64, DbErr>) -> Reply {
    result.map_or_else(Reply::of_error, Reply::Count)
}

fn describe_changes(before: &Rows, after: &Rows) -> String {
    let labels = BTreeSet::from_iter(before.keys().chain(after.keys()));
    let pairs = labels.iter().map(|it| (before.get(it), after.get(it)));
    let changes = pairs.filter(|(old, new)| old != new).take(5);
    Vec::from_iter(changes.map(|(old, new)| format!("{old:?} -> {new:?}"))).join("\n")
}

/// Consecutive seeds take the column types in turn, and a default run has each type once.
#[on_backends(postgres, postgres18, mariadb, mysql, sqlite)]
async fn writes_reach_the_same_rows_whatever_their_keys(t: TestDb) {
    if t.backend == Backend::Postgres {
        t.execute("CREATE EXTENSION citext").await;
    }
    let columns = columns::all(t.backend);
    let types = columns.len() as u64;
    let duration = number("HARE_TEST_SECONDS").map(Duration::from_secs);
    let count = duration.map_or(types, |_| u32::MAX.into());
    let Run { on, seeds, .. } = Run::on(format!("{:?}, keys", t.backend), count);
    let max_failures = number("HARE_TEST_FAILURES").unwrap_or(1);
    let (mut tally, mut failed_seeds) = (Tally::default(), Vec::new());
    let start = Instant::now();
    for seed in seeds.clone() {
        vacuum(&t, seed).await;
        let column = &columns[(seed % types) as usize];
        let mut random = StdRng::seed_from_u64(seed);
        let runner = Runner {
            t: &t,
            pool: t.another_pool(1).await,
            schema: Schema::new(t.backend, column, &mut random),
            captures: number("HARE_TEST_CAPTURE") != Some(0),
            context: RefCell::default(),
        };
        tally.programs += 1;
        let checking = AssertUnwindSafe(Box::pin(runner.check(random, &mut tally))).catch_unwind();
        let result = match tokio::time::timeout(Duration::from_secs(45), checking).await {
            Err(_) => Err("the program timed out".to_owned()),
            Ok(Err(_)) => Err("the program panicked".to_owned()),
            Ok(Ok(result)) => result,
        };
        runner.pool.close_by_ref().await.unwrap();
        if let Err(failure) = result {
            let lossy = if runner.schema.has_lossy_key() {
                "lossy"
            } else {
                "ordinary"
            };
            println!(
                "HARE_TEST_SEED={seed} on {on}, {lossy} `{}` in {}: {failure}\n{}",
                column.field.name,
                column.sql_type,
                runner.context.take()
            );
            failed_seeds.push(seed);
            t.take_events().await;
        }
        if failed_seeds.len() as u64 >= max_failures
            || duration.is_some_and(|limit| start.elapsed() > limit)
        {
            break;
        }
        t.execute(&runner.schema.drop_sql()).await;
    }
    println!("{on}: from seed {}, {tally:?}", seeds.start);
    assert!(failed_seeds.is_empty(), "failed seeds: {failed_seeds:?}");
    // The replay of one program is too small a sample.
    if tally.steps >= 80 {
        assert!(
            tally.changed > tally.steps / 2,
            "too few steps changed rows"
        );
    }
}
