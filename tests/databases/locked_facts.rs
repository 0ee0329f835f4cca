//! A `Transaction` reuses its catalog lookups and omits releases of savepoints, but only while no
//! other session or statement can invalidate that.

use hare_seaorm::Transaction;
use hare_seaorm_tests::statements::{Statements, is_about_foreign_keys};
use hare_seaorm_tests::{Backend, TestDb, on_backends};
use sea_orm::{ConnectionTrait, TransactionTrait};

use crate::same_results::tables::{create, row, seat, seat_both};

/// Makes `seat_both.n` the parent of the captured `seat.n`.
fn add_cascade(t: &TestDb) -> String {
    let key = "FOREIGN KEY (n) REFERENCES seat_both (n) ON UPDATE CASCADE";
    let add = match t.backend {
        Backend::Sqlite => format!(
            "DROP TABLE seat; CREATE TABLE seat (id integer PRIMARY KEY, code integer, n integer, \
             {key}); INSERT INTO seat VALUES (99, 1, 0), (100, 2, 0)"
        ),
        _ => format!("ALTER TABLE seat ADD {key}"),
    };
    format!("CREATE UNIQUE INDEX seat_both_n ON seat_both (n); {add}")
}

async fn create_tables(t: &TestDb) {
    for table in ["seat", "seat_both"] {
        create(t, table).await;
    }
    t.execute("UPDATE seat_both SET n = 50 WHERE id = 100")
        .await;
}

async fn set(txn: &Transaction, n: i32) {
    row!(seat_both, id: 99, n: n).update(txn).await.unwrap();
}

/// Updates the parent and commits. Asserts that its two children got an event each.
async fn assert_cascade(t: &TestDb, txn: Transaction) {
    set(&txn, 7).await;
    txn.commit().await.unwrap();
    assert_eq!(t.count("seat WHERE n = 7").await, 2);
    let events = t.take_events().await;
    let children = events.iter().filter(|e| e.payload["before"].is_null());
    assert_eq!(children.count(), 2, "{events:?}");
}

#[on_backends(mariadb, mysql, sqlite)]
async fn only_the_first_update_of_a_column_queries_the_catalog(t: TestDb) {
    create_tables(&t).await;
    let mut db = t.another_pool(1).await;
    // A SQLite connection discards the facts when it first reads the schema.
    let txn = hare_seaorm::begin(&db).await.unwrap();
    set(&txn, 0).await;
    txn.commit().await.unwrap();
    let statements = Statements::watch(&mut db);
    let txn = hare_seaorm::begin(&db).await.unwrap();
    let lookups = || {
        let all = statements.take_all();
        all.iter().filter(|sql| is_about_foreign_keys(sql)).count()
    };
    set(&txn, 1).await;
    assert_ne!(lookups(), 0);
    let read = "SELECT COUNT(*) FROM seat";
    txn.execute_unprepared(read).await.unwrap();
    set(&txn, 2).await;
    assert_eq!(lookups(), 0);
    let other_column = row!(seat_both, id: 99, code: 9);
    other_column.update(&txn).await.unwrap();
    assert_ne!(lookups(), 0);
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_foreign_key_from_after_a_rollback_is_seen(t: TestDb) {
    // InnoDB can keep its metadata locks in a rollback to a savepoint.
    let rollbacks: &[Option<&str>] = match t.backend {
        Backend::Postgres => &[Some("ROLLBACK TO a"), None],
        _ => &[Some("ROLLBACK AND CHAIN")],
    };
    for rollback in rollbacks {
        create_tables(&t).await;
        let txn = hare_seaorm::begin(&t.db).await.unwrap();
        if let Some(rollback) = rollback {
            txn.execute_unprepared("SAVEPOINT a").await.unwrap();
            set(&txn, 1).await;
            txn.execute_unprepared(rollback).await.unwrap();
        } else {
            let nested = txn.begin().await.unwrap();
            set(&nested, 1).await;
            drop(nested);
            txn.execute_unprepared("SELECT 1").await.unwrap();
        }
        t.execute(&add_cascade(&t)).await;
        assert_cascade(&t, txn).await;
    }
}

#[on_backends(postgres, sqlite)]
async fn a_foreign_key_that_the_transaction_adds_is_seen(t: TestDb) {
    for is_observed in [true, false] {
        create_tables(&t).await;
        let txn = hare_seaorm::begin(&t.db).await.unwrap();
        set(&txn, 0).await;
        let ddl = add_cascade(&t);
        let result = match is_observed {
            true => hare_seaorm::without_capture(txn.execute_unprepared(&ddl)).await,
            false => txn.plain().execute_unprepared(&ddl).await,
        };
        result.unwrap();
        assert_cascade(&t, txn).await;
    }
}

#[on_backends(sqlite)]
async fn a_foreign_key_from_after_a_raw_commit_is_seen(t: TestDb) {
    create_tables(&t).await;
    let db = t.another_pool(1).await;
    let txn = hare_seaorm::begin(&db).await.unwrap();
    txn.execute_unprepared("COMMIT").await.unwrap();
    set(&txn, 0).await;
    t.execute(&add_cascade(&t)).await;
    txn.execute_unprepared("SELECT 1").await.unwrap();
    set(&txn, 7).await;
    let events = t.take_events().await;
    let children = events.iter().filter(|e| e.payload["before"].is_null());
    assert_eq!(children.count(), 2, "{events:?}");
}

#[on_backends(sqlite)]
async fn no_savepoint_is_open_during_a_raw_write(t: TestDb) {
    create_tables(&t).await;
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    set(&txn, 1).await;
    let script = "UPDATE seat SET n = 1; RELEASE hare_write_odd";
    let script = hare_seaorm::without_capture(txn.execute_unprepared(script));
    let error = script.await.unwrap_err();
    assert!(error.to_string().contains("no such savepoint"), "{error}");
}

#[on_backends(mariadb, mysql)]
async fn a_write_after_an_implicit_commit_is_reported(t: TestDb) {
    create_tables(&t).await;
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    set(&txn, 1).await;
    let ddl = "CREATE TABLE other (id integer)";
    txn.execute_unprepared(ddl).await.unwrap();
    let update = row!(seat_both, id: 99, n: 2).update(&txn);
    let error = update.await.unwrap_err();
    assert!(error.to_string().contains("SAVEPOINT"), "{error}");
    txn.commit().await.unwrap_err();
}

#[on_backends(mariadb, mysql, sqlite)]
async fn an_unreleased_savepoint_does_not_affect_other_rollbacks(t: TestDb) {
    create_tables(&t).await;
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    let insert = async |txn: &Transaction, code| row!(seat, code: code).insert(txn).await;
    insert(&txn, 3).await.unwrap();
    insert(&txn, 4).await.unwrap();
    insert(&txn, 4).await.unwrap_err();
    txn.commit().await.unwrap();

    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    insert(&txn, 5).await.unwrap();
    txn.execute_unprepared("SAVEPOINT a").await.unwrap();
    insert(&txn, 6).await.unwrap();
    insert(&txn, 7).await.unwrap();
    txn.execute_unprepared("ROLLBACK TO a").await.unwrap();
    txn.commit().await.unwrap();

    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    insert(&txn, 8).await.unwrap();
    let nested = txn.begin().await.unwrap();
    insert(&nested, 9).await.unwrap();
    nested.rollback().await.unwrap();
    insert(&txn, 10).await.unwrap();
    txn.commit().await.unwrap();

    let events = t.events().await;
    let codes = Vec::from_iter(events.iter().map(|event| &event.payload["after"]["code"]));
    assert_eq!(codes, [3, 4, 5, 8, 10]);
    assert_eq!(t.count("seat WHERE code > 2").await, 5);
}
