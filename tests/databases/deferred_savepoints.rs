//! On SQLite, a write shares one call with its savepoint and with the read of its old row.

use hare_seaorm::Transaction;
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::sea_query::Expr;
use sea_orm::{ColumnTrait, DbErr, QueryFilter};

use crate::same_results::tables::{create, row, seat_both};

async fn insert(txn: &Transaction, code: i32) -> Result<(), DbErr> {
    row!(seat_both, code: code).insert(txn).await.map(drop)
}

#[on_backends(sqlite)]
async fn a_write_of_one_row_and_its_event_take_two_calls(t: TestDb) {
    create(&t, "seat_both").await;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    // The first transaction reads the schema.
    for code in [3, 4] {
        let txn = hare_seaorm::begin(&db).await.unwrap();
        let update = async |n| row!(seat_both, id: 99, n: n).update(&txn).await.unwrap();
        update(1).await;
        statements.take_all();
        update(code).await;
        insert(&txn, code).await.unwrap();
        txn.commit().await.unwrap();
    }
    let calls = statements.take_all();
    assert_eq!(calls.len(), 4, "{calls:#?}");
    for write in [&calls[0], &calls[2]] {
        assert!(write.contains("; SAVEPOINT"), "{write}");
    }
    let update = &t.events().await[4].payload;
    assert_eq!([&update["before"]["n"], &update["after"]["n"]], [1, 4]);
}

/// Interrupts a write at each of its steps in turn, including those of the savepoint's statements.
#[on_backends(sqlite)]
async fn an_interrupted_write_does_not_undo_the_previous_one(t: TestDb) {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicI32, Ordering::Relaxed};

    create(&t, "seat_both").await;
    let db = t.another_pool(1).await;
    let steps_left = Arc::new(AtomicI32::new(-1));
    let countdown = Arc::clone(&steps_left);
    let mut connection = db.get_sqlite_connection_pool().acquire().await.unwrap();
    (connection.lock_handle().await.unwrap())
        .set_progress_handler(1, move || countdown.fetch_sub(1, Relaxed) != 0);
    drop(connection);

    let mut commits_after_failure = 0;
    for step in 0.. {
        t.execute("DELETE FROM seat_both").await;
        t.take_events().await;
        let txn = hare_seaorm::begin(&db).await.unwrap();
        insert(&txn, 1).await.unwrap();
        steps_left.store(step, Relaxed);
        let has_failed = insert(&txn, 2).await.is_err();
        let was_interrupted = steps_left.swap(-1, Relaxed) < 0;
        let expected = match (txn.commit().await, has_failed) {
            (Ok(()), false) => 2,
            (Ok(()), true) => 1,
            (Err(_), _) => 0,
        };
        commits_after_failure += usize::from(expected == 1);
        assert_eq!(t.count("seat_both").await, expected, "step {step}");
        assert_eq!(t.count("hare_outbox").await, expected, "step {step}");
        if !was_interrupted {
            break;
        }
    }
    assert_ne!(commits_after_failure, 0);
}

#[on_backends(sqlite)]
async fn a_failed_write_is_undone_although_sqlite_keeps_its_rows(t: TestDb) {
    create(&t, "seat_both").await;
    t.execute(
        "CREATE TRIGGER refuse AFTER UPDATE ON seat_both WHEN NEW.n = 7 \
         BEGIN SELECT RAISE(FAIL, 'refused'); END; \
         CREATE TRIGGER refuse_event BEFORE INSERT ON hare_outbox WHEN NEW.topic LIKE '%deleted' \
         BEGIN SELECT RAISE(ABORT, 'refused'); END",
    )
    .await;
    let db = t.another_pool(1).await;
    for (write, code) in ["one row", "all rows", "delete"].into_iter().zip(3..) {
        let txn = hare_seaorm::begin(&db).await.unwrap();
        insert(&txn, code).await.unwrap();
        let update = seat_both::Entity::update_many().col_expr(seat_both::Column::N, Expr::val(7));
        let error = match write {
            "one row" => row!(seat_both, id: 99, n: 7).update(&txn).await.err(),
            "all rows" => update.exec(&txn).await.err(),
            _ => seat_both::Entity::delete_many().exec(&txn).await.err(),
        };
        assert!(format!("{error:?}").contains("refused"), "{error:?}");
        txn.commit().await.unwrap();
    }
    assert_eq!(t.count("seat_both WHERE n = 0").await, 5);
    assert_eq!(t.events().await.len(), 3);
}

#[on_backends(sqlite)]
async fn a_numbered_placeholder_refers_to_a_value_of_the_update(t: TestDb) {
    create(&t, "seat_both").await;
    let update = seat_both::Entity::update_many()
        .col_expr(seat_both::Column::Code, Expr::val(5))
        .col_expr(seat_both::Column::N, Expr::cust("$1"))
        .filter(seat_both::Column::Id.eq(99));
    update.exec(&t.db).await.unwrap();
    assert_eq!(t.count("seat_both WHERE n = 5").await, 1);
}
