//! The number of round trips of each single-row write in a transaction.

use hare_seaorm::{Connection, OutboxMessage, outbox};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, TestDb, on_backends};
use sea_orm::TransactionTrait;
use sea_orm::sea_query::OnConflict;

use crate::same_results::tables::{create, row, seat, seat_both};

#[on_backends(postgres, mariadb, mysql)]
async fn a_write_of_one_row_has_a_fixed_number_of_round_trips(t: TestDb) {
    for table in ["seat", "seat_both"] {
        create(&t, table).await;
    }
    let (db, gate) = t.gated_pool(1).await;
    let db = Connection::new(db);
    let mut counts = Vec::new();
    // The first two transactions prepare the statements.
    for code in [3, 4, 5] {
        counts.clear();
        let txn = db.begin().await.unwrap();
        gate.take_round_trips();
        let mut count = |write| counts.push((write, gate.take_round_trips()));
        for write in ["first update", "second update", "third update"] {
            row!(seat, id: 99, n: code).update(&txn).await.unwrap();
            count(write);
        }
        for write in ["first update, both images", "second update, both images"] {
            row!(seat_both, id: 99, n: code).update(&txn).await.unwrap();
            count(write);
        }
        let new = row!(seat, code: code).insert(&txn).await.unwrap();
        count("insert");
        let conflict = OnConflict::column(seat::Column::Code)
            .update_column(seat::Column::N)
            .to_owned();
        let upsert = seat::Entity::insert(row!(seat, code: 1, n: 10 + code)).on_conflict(conflict);
        upsert.exec(&txn).await.unwrap();
        count("upsert");
        // The foreign key lookup of a delete on MariaDB depends on the DDL of concurrent tests.
        if t.backend != Backend::MariaDb {
            new.delete(&txn).await.unwrap();
            count("delete");
        }
        if t.backend == Backend::MySql {
            // sqlx pings the side connection in the background, so that may end after the delete.
            let (_, count) = counts.last_mut().unwrap();
            eventually(async || {
                *count += gate.take_round_trips();
                *count > 5
            })
            .await;
            *count -= 1;
        }
        txn.commit().await.unwrap();
    }
    let expected: &[usize] = match t.backend {
        Backend::Postgres => &[1, 1, 1, 1, 1, 1, 2, 1],
        Backend::MariaDb => &[5, 5, 4, 6, 5, 4, 7],
        _ => &[5, 5, 4, 6, 5, 4, 7, 5],
    };
    let actual = Vec::from_iter(counts.iter().map(|(_, count)| *count));
    assert_eq!(actual, expected, "{counts:?}");
}

/// MySQL deprecates `:=`, and some proxies reject it, user variables or several statements at once.
#[on_backends(mariadb, mysql)]
async fn a_plain_transaction_restores_its_last_id_with_one_ordinary_statement(t: TestDb) {
    create(&t, "seat").await;
    let (mut db, gate) = t.gated_pool(1).await;
    let statements = Statements::watch(&mut db);
    let mut counts = Vec::new();
    // The first transaction prepares the statements.
    for code in [3, 4] {
        counts.clear();
        let txn = db.begin().await.unwrap();
        gate.take_round_trips();
        let mut count = || counts.push(gate.take_round_trips());
        let new = row!(seat, code: code).insert(&txn).await.unwrap();
        count();
        row!(seat, id: 99, n: code).update(&txn).await.unwrap();
        count();
        let message = OutboxMessage::new("booked", &1).unwrap();
        outbox::enqueue(&txn, message).await.unwrap();
        count();
        new.delete(&txn).await.unwrap();
        txn.commit().await.unwrap();
    }
    let statements = statements.take();
    assert!(!statements.iter().any(|sql| sql.contains("@hare_")));
    // Only `enqueue` has no read that could return the id.
    let id_queries = statements
        .iter()
        .filter(|sql| sql.starts_with("SELECT CAST(LAST_INSERT_ID"));
    assert_eq!(id_queries.count(), 2);
    assert_eq!(counts, [6, 7, 3]);
}
