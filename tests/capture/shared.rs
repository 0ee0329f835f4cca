//! Concurrent writes in one transaction do not undo each other.

use hare_seaorm::{Error, without_capture};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::shop::{plain, widget};
use hare_seaorm_tests::{Shop, on_backends};
use sea_orm::{ActiveModelTrait, ConnectionTrait, DbErr, Set, TransactionTrait, Unchanged};

type Widget = widget::both::ActiveModel;

fn new(name: &str) -> Widget {
    Widget {
        name: Set(name.to_owned()),
        ..Default::default()
    }
}

fn plain_row() -> plain::ActiveModel {
    plain::ActiveModel {
        name: Set("own".to_owned()),
        ..Default::default()
    }
}

fn missing_row() -> Widget {
    Widget {
        id: Unchanged(999),
        size: Set(1),
        ..Default::default()
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn concurrent_captured_writes_are_all_committed(t: Shop) {
    let capturing = hare_seaorm::begin(&t.db).await.unwrap();
    let (a, b, c) = tokio::join!(
        new("a").insert(&capturing),
        new("b").insert(&capturing),
        new("c").insert(&capturing)
    );
    for written in [a, b, c] {
        written.unwrap();
    }
    capturing.commit().await.unwrap();

    let plain = t.db.begin().await.unwrap();
    let (a, b) = tokio::join!(new("a").insert(&plain), new("b").insert(&plain));
    for written in [a, b] {
        written.unwrap();
    }
    plain.commit().await.unwrap();
    assert_eq!(
        (t.count("widget").await, t.count("hare_outbox").await),
        (5, 5)
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_failing_captured_write_does_not_undo_concurrent_writes(t: Shop) {
    let existing = new("existing").insert(&t.db).await.unwrap();
    // The multi-statement strategy uses a savepoint on every database.
    let duplicate = || widget::portable::ActiveModel {
        id: Set(existing.id),
        name: Set("twin".to_owned()),
        ..Default::default()
    };
    for _ in 0..10 {
        let txn = hare_seaorm::begin(&t.db).await.unwrap();
        let (missing, duplicate, plain, good) = tokio::join!(
            missing_row().update(&txn),
            duplicate().insert(&txn),
            plain_row().insert(&txn),
            new("good").insert(&txn),
        );
        assert_eq!(missing, Err(DbErr::RecordNotUpdated));
        assert!(duplicate.unwrap_err().sql_err().is_some());
        plain.unwrap();
        good.unwrap();
        txn.commit().await.unwrap();
    }
    assert_eq!(t.count("plain").await, 10);
    assert_eq!(
        (t.count("widget").await, t.count("hare_outbox").await),
        (11, 11)
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_update_of_a_missing_row_undoes_nothing_in_a_plain_transaction(t: Shop) {
    for _ in 0..10 {
        let txn = t.db.begin().await.unwrap();
        let (missing, plain) = tokio::join!(missing_row().update(&txn), plain_row().insert(&txn));
        assert_eq!(missing, Err(DbErr::RecordNotUpdated));
        plain.unwrap();
        txn.commit().await.unwrap();
    }
    assert_eq!(t.count("plain").await, 10);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_write_during_an_unfinished_generic_write_is_refused(t: Shop) {
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    let (generic, second, third) = tokio::join!(
        ActiveModelTrait::insert(new("a"), &txn),
        ActiveModelTrait::insert(new("b"), &txn),
        new("c").insert(&txn),
    );
    generic.unwrap();
    for refused in [second, third] {
        // A write that starts after the first one has finished is not refused.
        if let Err(error) = refused {
            assert!(
                matches!(Error::find(&error), Some(Error::Unsupported { .. })),
                "{error:?}"
            );
        }
    }
    let rows = t.count("widget").await;
    assert_eq!(rows, 0, "not committed yet");
    txn.commit().await.unwrap();
    assert_eq!(t.count("widget").await, t.count("hare_outbox").await);
    assert!(t.count("widget").await >= 1);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_generic_write_that_cannot_be_undone_alone_prevents_the_commit(t: Shop) {
    t.execute("ALTER TABLE hare_outbox RENAME TO elsewhere")
        .await;
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    let concurrent = async {
        // Acquires the session lock between the two hooks, or before or after both.
        plain_row().insert(&txn).await
    };
    let (generic, concurrent) = tokio::join!(ActiveModelTrait::insert(new("a"), &txn), concurrent);
    generic.unwrap_err();
    let committed = txn.commit().await;
    let kept = t.count("plain").await;
    assert_eq!(t.count("widget").await, 0);
    match (concurrent, committed) {
        (Ok(_), Ok(())) => assert_eq!(kept, 1, "a successful, committed write is stored"),
        _ => assert_eq!(kept, 0),
    }
}

#[on_backends(mariadb, mysql)]
async fn a_deadlock_in_a_cancelled_statement_prevents_the_commit(t: Shop) {
    let (a, b) = (
        new("a").insert(&t.db).await.unwrap(),
        new("b").insert(&t.db).await.unwrap(),
    );
    let touch = |id: i32, size: i32| format!("UPDATE widget SET size = {size} WHERE id = {id}");
    // The database picks the transaction that has written less as the deadlock victim.
    let heavy = t.db.begin().await.unwrap();
    for _ in 0..10 {
        plain_row().insert(&heavy).await.unwrap();
    }
    heavy.execute_unprepared(&touch(b.id, 2)).await.unwrap();
    let light = hare_seaorm::begin(&t.db).await.unwrap();
    without_capture(light.execute_unprepared(&touch(a.id, 3)))
        .await
        .unwrap();
    let last = touch(b.id, 3);
    tokio::select! {
        ended = without_capture(light.execute_unprepared(&last)) => panic!("it was not blocked: {ended:?}"),
        () = until_someone_waits_for_a_lock(&t) => {}
    }
    let (committed, ()) = tokio::join!(light.commit(), async {
        heavy.execute_unprepared(&touch(a.id, 2)).await.unwrap();
        heavy.commit().await.unwrap();
    });
    let error = committed.unwrap_err();
    assert!(
        Error::find(&error).is_some_and(Error::is_retryable),
        "{error}"
    );
    assert_eq!(t.count("widget WHERE size = 2").await, 2);
}

#[on_backends(mariadb, mysql)]
async fn a_deadlock_in_any_statement_prevents_the_commit(t: Shop) {
    let (a, b) = (
        new("a").insert(&t.db).await.unwrap(),
        new("b").insert(&t.db).await.unwrap(),
    );
    t.take_events().await;
    let touch = |id: i32, size: i32| format!("UPDATE widget SET size = {size} WHERE id = {id}");

    let heavy = t.db.begin().await.unwrap();
    for _ in 0..5 {
        plain_row().insert(&heavy).await.unwrap();
    }
    heavy.execute_unprepared(&touch(b.id, 2)).await.unwrap();
    let light = hare_seaorm::begin(&t.db).await.unwrap();
    without_capture(light.execute_unprepared(&touch(a.id, 3)))
        .await
        .unwrap();
    let last = touch(a.id, 2);
    let heavy = tokio::spawn(async move {
        heavy.execute_unprepared(&last).await.unwrap();
        heavy.commit().await.unwrap();
    });
    hare_seaorm_tests::database::until_someone_waits_for_a_lock(&t).await;
    without_capture(light.execute_unprepared(&touch(b.id, 3)))
        .await
        .unwrap_err();
    heavy.await.unwrap();

    // After the rollback, any further statement would be committed on its own.
    let error = new("c").insert(&light).await.unwrap_err();
    assert!(
        error
            .to_string()
            .contains("rolled back the whole transaction"),
        "{error}"
    );
    ActiveModelTrait::insert(new("c"), &light)
        .await
        .unwrap_err();
    light.commit().await.unwrap_err();
    assert_eq!(
        (t.count("widget").await, t.count("hare_outbox").await),
        (2, 0)
    );
}
