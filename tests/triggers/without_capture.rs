//! The triggers skip the writes inside `without_capture`, and no others.

use hare_seaorm::{Connection, without_capture};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::{ActiveModelTrait, ConnectionTrait, DbErr, Set, TransactionTrait};

use crate::fixture::{CREATE_LOAN, install, loan};
use crate::lending::{
    add_parent, assert_events, change_key, delete_all, reader, row, seed, set_up,
};

fn late(id: i32) -> loan::ActiveModel {
    loan::ActiveModel {
        id: Set(id),
        status: Set("late".to_owned()),
    }
}

/// Uses each kind of write that any connection supports, and leaves the table empty.
async fn write_loans(db: &impl ConnectionTrait) -> Result<(), DbErr> {
    assert_eq!(late(1).insert(db).await?.status, "late");
    let insert = loan::Entity::insert(late(2));
    assert_eq!(insert.exec(db).await?.last_insert_id, 2);
    let insert = loan::Entity::insert_many([late(3), late(4)]);
    assert_eq!(insert.exec_without_returning(db).await?, 2);
    assert_eq!(late(1).update(db).await?.id, 1);
    ActiveModelTrait::update(late(2), db).await?;
    assert_eq!(loan::Entity::delete_many().exec(db).await?.rows_affected, 4);
    Ok(())
}

#[on_backends(postgres)]
async fn the_triggers_skip_only_the_writes_in_the_scope(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    without_capture(write_loans(&t.db)).await.unwrap();
    let on_pool = without_capture(ActiveModelTrait::insert(late(1), &t.db)).await;
    let error = on_pool.unwrap_err().to_string();
    assert!(error.contains("despite `without_capture`"), "{error}");

    let txn = t.db.begin().await.unwrap();
    let scope = without_capture(async {
        write_loans(&txn).await?;
        ActiveModelTrait::insert(late(1), &txn).await?;
        ActiveModelTrait::delete(late(1), &txn).await
    });
    assert_eq!(scope.await.unwrap().rows_affected, 1);
    let (imported, sibling) = tokio::join!(
        without_capture(late(5).insert(&txn)),
        txn.execute_unprepared("INSERT INTO loan VALUES (6)")
    );
    imported.and(sibling).unwrap();
    let raw = txn.execute_unprepared("INSERT INTO loan VALUES (7)");
    without_capture(raw).await.unwrap();
    let later = sea_orm::Insert::one(late(8));
    later.exec(&txn).await.unwrap();
    txn.commit().await.unwrap();
    assert_events(&t, "insert Loan:6, insert Loan:7, insert Loan:8").await;
}

#[on_backends(postgres)]
async fn the_triggers_skip_cascades_in_the_scope(t: TestDb) {
    set_up(&t).await;
    add_parent(&t, "reader", "shelf_room", "CASCADE").await;
    add_parent(&t, "renewal", "reader", "CASCADE").await;
    seed(
        &t,
        "INSERT INTO shelf_room VALUES (1); INSERT INTO reader VALUES (1, 1), (2, 1);
         INSERT INTO renewal VALUES (1, 1), (2, 2)",
    )
    .await;
    let txn = t.db.begin().await.unwrap();
    let generic = without_capture(ActiveModelTrait::delete(row!(reader, 1), &txn)).await;
    let error = generic.unwrap_err().to_string();
    assert!(error.contains("inside `without_capture`"), "{error}");
    txn.rollback().await.unwrap();

    let db = Connection::new(t.db.clone());
    let writes = async {
        row!(reader, 1).delete(&t.db).await?;
        db.execute(&change_key("shelf_room", 1, 2)).await?;
        db.execute(&delete_all("shelf_room")).await
    };
    without_capture(writes).await.unwrap();
    assert_eq!(t.count("renewal").await, 0);
    assert_events(&t, "").await;
}

#[on_backends(postgres)]
async fn generic_writes_pass_on_an_old_schema_without_triggers(t: TestDb) {
    t.execute(CREATE_LOAN).await;
    t.execute(
        "CREATE TABLE reader (id int PRIMARY KEY);
         CREATE TABLE renewal (id int PRIMARY KEY,
           parent_id int REFERENCES reader ON DELETE CASCADE);
         INSERT INTO reader VALUES (1), (2); INSERT INTO renewal VALUES (1, 1), (2, 2)",
    )
    .await;
    let writes = async {
        // Both tables lack `status`.
        ActiveModelTrait::delete(row!(reader, 1), &t.db).await?;
        let txn = t.db.begin().await?;
        ActiveModelTrait::delete(row!(reader, 2), &txn).await?;
        txn.commit().await?;
        t.execute("DROP TABLE hare_outbox CASCADE").await;
        ActiveModelTrait::insert(late(1), &t.db).await
    };
    without_capture(writes).await.unwrap();
    assert_eq!(t.count("renewal").await, 0);
    assert_eq!(t.count("loan").await, 1);
}
