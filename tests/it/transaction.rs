//! `Transaction` collects signals and sends them after the commit.

use std::sync::Arc;

use hare_seaorm::outbox::{enqueue, set_wakeup};
use hare_seaorm::{OutboxMessage, Transaction, signal_after_commit};
use hare_seaorm_tests::child::{in_another_process, parent_database};
use hare_seaorm_tests::wakeup::RecordingWakeup;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::{ConnectionTrait, StreamTrait, TransactionTrait};
use serde_json::json;

const NO_SIGNALS: Vec<Vec<String>> = Vec::new();

#[tokio::test]
#[ignore = "run by the test below, in a child process"]
async fn manual_signals() {
    let Some(db) = parent_database().await else {
        return;
    };
    let wakeup = RecordingWakeup::default();
    set_wakeup(wakeup.clone()).unwrap();
    signal_after_commit(&db, ["b", "a"]).await.unwrap();
    assert_eq!(wakeup.take(), [["a", "b"]]);

    let txn = hare_seaorm::begin(&db).await.unwrap();
    signal_after_commit(&txn, ["a"]).await.unwrap();
    enqueue(&txn, OutboxMessage::new("c", &1).unwrap())
        .await
        .unwrap();
    assert_eq!(wakeup.take(), NO_SIGNALS);
    txn.commit().await.unwrap();
    assert_eq!(wakeup.take(), [["a", "c"]]);

    let txn = hare_seaorm::begin(&db).await.unwrap();
    signal_after_commit(&txn, ["a"]).await.unwrap();
    txn.rollback().await.unwrap();
    // The library cannot observe a plain transaction's commit, so the caller must signal
    // afterwards.
    let plain = db.begin().await.unwrap();
    signal_after_commit(&plain, ["a"]).await.unwrap();
    plain.commit().await.unwrap();
    assert_eq!(wakeup.take(), NO_SIGNALS);
}

fn message(topic: &str, wakeup: &RecordingWakeup) -> OutboxMessage {
    OutboxMessage::new(topic, &json!(1))
        .unwrap()
        .wakeup(Arc::new(wakeup.clone()))
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_manual_signal_is_sent_immediately_or_after_the_commit(t: TestDb) {
    in_another_process(&t, "transaction::manual_signals").await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn signals_are_merged_by_topic_and_discarded_with_their_savepoint(t: TestDb) {
    let recorded = RecordingWakeup::default();
    let shared: Arc<dyn hare_seaorm::OutboxWakeup> = Arc::new(recorded.clone());
    let shared_message = |topic: &str| {
        OutboxMessage::new(topic, &1)
            .unwrap()
            .wakeup(Arc::clone(&shared))
    };

    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    enqueue(&txn, shared_message("a")).await.unwrap();
    let undone = txn.begin().await.unwrap();
    enqueue(&undone, shared_message("b")).await.unwrap();
    undone.rollback().await.unwrap();
    let kept = txn.begin().await.unwrap();
    enqueue(&kept, shared_message("c")).await.unwrap();
    enqueue(&kept, shared_message("a")).await.unwrap();
    kept.commit().await.unwrap();
    assert_eq!(recorded.take(), NO_SIGNALS);
    txn.commit().await.unwrap();
    assert_eq!(recorded.take(), [["a", "c"]]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_dropped_or_rolled_back_transaction_sends_no_signal(t: TestDb) {
    let wakeup = RecordingWakeup::default();
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    enqueue(&txn, message("a", &wakeup)).await.unwrap();
    drop(txn);
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    enqueue(&txn, message("a", &wakeup)).await.unwrap();
    let nested = txn.begin().await.unwrap();
    enqueue(&nested, message("b", &wakeup)).await.unwrap();
    drop(nested);
    txn.rollback().await.unwrap();
    // A plain transaction sends no signal when it commits.
    let plain = t.db.begin().await.unwrap();
    enqueue(&plain, message("a", &wakeup)).await.unwrap();
    plain.commit().await.unwrap();
    assert_eq!(wakeup.take(), NO_SIGNALS);
    assert_eq!(t.take_events().await.len(), 1);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_capturing_transaction_implements_seaorms_transaction_traits(t: TestDb) {
    use futures_util::TryStreamExt;
    use sea_orm::{EntityTrait, TransactionSession};

    async fn end<S: TransactionSession>(session: S) {
        session.commit().await.unwrap();
    }
    let txn: Transaction = hare_seaorm::begin(&t.db).await.unwrap();
    enqueue(&txn, OutboxMessage::new("a", &1).unwrap())
        .await
        .unwrap();
    let streamed: Vec<_> = hare_seaorm::outbox::Entity::find()
        .stream(&txn)
        .await
        .unwrap()
        .try_collect()
        .await
        .unwrap();
    assert_eq!(streamed.len(), 1);
    assert_eq!(
        StreamTrait::get_database_backend(&txn),
        t.db.get_database_backend()
    );
    end(txn).await;
    assert_eq!(t.event().await.topic, "a");
}

#[on_backends(postgres)]
async fn a_failed_nested_begin_does_not_leave_the_outer_transaction_in_autocommit(t: TestDb) {
    t.execute("CREATE TABLE thing (id INT)").await;
    let outer = hare_seaorm::begin(&t.db).await.unwrap();
    outer
        .execute_unprepared("INSERT INTO thing VALUES (1)")
        .await
        .unwrap();
    let inner = outer.begin().await.unwrap();
    inner
        .execute_unprepared("INSERT INTO nothing VALUES (1)")
        .await
        .unwrap_err();
    // PostgreSQL now accepts only a rollback. SeaORM rolls back both transactions without updating
    // either handle.
    inner.begin().await.unwrap_err();
    // sqlx has tried to roll back to the savepoint that it failed to create, and reports that now.
    let error = inner.rollback().await.unwrap_err();
    assert!(error.to_string().contains("does not exist"), "{error}");
    // This statement would otherwise run in autocommit mode.
    outer
        .execute_unprepared("INSERT INTO thing VALUES (2)")
        .await
        .unwrap_err();
    outer.commit().await.unwrap_err();
    assert_eq!(t.count("thing").await, 0);
}
