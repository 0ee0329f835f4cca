//! An idempotency key whose event is deleted while the key is enqueued again.

use hare_seaorm::OutboxMessage;
use hare_seaorm::outbox::{enqueue, enqueue_many};
use hare_seaorm_tests::database::until_sessions_wait_for_a_lock;
use hare_seaorm_tests::statements::pool_interrupted_by;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::{ConnectionTrait, DatabaseConnection, TransactionTrait};

fn message(key: &str) -> OutboxMessage {
    OutboxMessage::new(key, &1).unwrap().idempotency_key(key)
}

/// Takes the key `k`, and returns a pool on which its event is deleted right after the next INSERT.
async fn racing_pool(t: &TestDb) -> DatabaseConnection {
    enqueue(&t.db, message("k")).await.unwrap();
    pool_interrupted_by(t, "INSERT INTO", "DELETE FROM hare_outbox").await
}

async fn topics(t: &TestDb) -> Vec<String> {
    let events = t.take_events().await;
    events.into_iter().map(|event| event.topic).collect()
}

// MariaDB locks the event that holds the key, and so does a SQLite transaction.
#[on_backends(postgres, sqlite)]
async fn on_a_pool_the_event_is_written(t: TestDb) {
    let db = racing_pool(&t).await;
    assert!(enqueue(&db, message("k")).await.unwrap().is_new);
    assert_eq!(topics(&t).await, ["k"]);
}

#[on_backends(postgres)]
async fn in_a_transaction_the_event_is_written(t: TestDb) {
    let txn = racing_pool(&t).await.begin().await.unwrap();
    assert!(enqueue(&txn, message("k")).await.unwrap().is_new);
    txn.commit().await.unwrap();
    assert_eq!(topics(&t).await, ["k"]);
}

#[on_backends(postgres)]
async fn several_events_are_written_once_and_in_order(t: TestDb) {
    let messages = || ["a", "k", "z"].map(message);
    let written = enqueue_many(&racing_pool(&t).await, messages())
        .await
        .unwrap();
    assert!(written.iter().all(|enqueued| enqueued.is_new));
    assert_eq!(topics(&t).await, ["a", "k", "z"]);

    let txn = hare_seaorm::begin(&racing_pool(&t).await).await.unwrap();
    let written = enqueue_many(&txn, messages()).await.unwrap();
    txn.commit().await.unwrap();
    assert!(written.iter().all(|enqueued| enqueued.is_new));
    assert_eq!(topics(&t).await, ["a", "k", "z"]);
}

#[on_backends(postgres)]
async fn a_serialization_failure_on_a_pool_is_retried(t: TestDb) {
    let db = t.another_pool(1).await;
    db.execute_unprepared("SET default_transaction_isolation = 'repeatable read'")
        .await
        .unwrap();
    let other = t.db.begin().await.unwrap();
    let first = enqueue(&other, message("k")).await.unwrap().event;
    let (second, ()) = tokio::join!(enqueue(&db, message("k")), async {
        until_sessions_wait_for_a_lock(&t, 1).await;
        other.commit().await.unwrap();
    });
    assert_eq!(second.unwrap().event, first);
}

#[on_backends(postgres)]
async fn retries_are_bounded(t: TestDb) {
    t.execute(
        "CREATE FUNCTION skip() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'",
    )
    .await;
    t.execute(
        "CREATE TRIGGER skip BEFORE INSERT ON hare_outbox FOR EACH ROW EXECUTE FUNCTION skip()",
    )
    .await;
    assert!(
        enqueue(&t.db, message("k"))
            .await
            .unwrap_err()
            .is_retryable()
    );
}

#[on_backends(postgres, mariadb, mysql)]
async fn only_one_of_two_calls_that_wait_for_the_delete_writes_the_event(t: TestDb) {
    enqueue(&t.db, message("k")).await.unwrap();
    let retention = t.db.begin().await.unwrap();
    retention
        .execute_unprepared("DELETE FROM hare_outbox WHERE idempotency_key = 'k'")
        .await
        .unwrap();
    let (one, many, ()) = tokio::join!(
        enqueue(&t.db, message("k")),
        enqueue_many(&t.db, [message("k")]),
        async {
            until_sessions_wait_for_a_lock(&t, 2).await;
            retention.commit().await.unwrap();
        }
    );
    assert_ne!(one.unwrap().is_new, many.unwrap()[0].is_new);
    assert_eq!(topics(&t).await, ["k"]);
}

#[on_backends(mariadb, mysql)]
async fn a_deadlock_on_a_pool_is_retried(t: TestDb) {
    // InnoDB rolls back the transaction that has written less.
    let other = t.db.begin().await.unwrap();
    enqueue_many(&other, (0..20).map(|key| message(&key.to_string())))
        .await
        .unwrap();
    let (written, ()) = tokio::join!(enqueue_many(&t.db, ["k", "0"].map(message)), async {
        until_sessions_wait_for_a_lock(&t, 1).await;
        enqueue(&other, message("k")).await.unwrap();
        other.commit().await.unwrap();
    });
    assert!(written.unwrap().iter().all(|enqueued| !enqueued.is_new));
}
