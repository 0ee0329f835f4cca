//! The transaction that carries signals.

use std::sync::Arc;

use hare_seaorm::outbox::{enqueue, set_wakeup};
use hare_seaorm::{OutboxMessage, Transaction, signal_after_commit};
use hare_seaorm_tests::wakeup::RecordingWakeup;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use sea_orm::{ConnectionTrait, Database, DatabaseConnection, StreamTrait, TransactionTrait};
use serde_json::json;
use tokio::process::Command;

const SILENT: Vec<Vec<String>> = Vec::new();
const URL: &str = "HARE_TEST_DATABASE_URL";

/// Runs an ignored test in a process of its own: the built-in outbox has one wakeup for as long as
/// a process lives.
pub(crate) async fn in_another_process(t: &TestDb, test: &str) {
    let ended = Command::new(std::env::current_exe().unwrap())
        .args([test, "--exact", "--ignored", "--nocapture"])
        .env(URL, &t.url)
        .output()
        .await
        .unwrap();
    let output = String::from_utf8_lossy(&ended.stdout);
    let errors = String::from_utf8_lossy(&ended.stderr);
    assert!(
        ended.status.success() && output.contains("1 passed"),
        "{output}{errors}"
    );
}

/// The database of the test that runs this process, if one does.
pub(crate) async fn given_database() -> Option<DatabaseConnection> {
    let url = std::env::var(URL).ok()?;
    Some(Database::connect(url).await.unwrap())
}

#[tokio::test]
#[ignore = "run by the test below, in a process of its own"]
async fn signalling_by_hand() {
    let Some(db) = given_database().await else {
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
    assert_eq!(wakeup.take(), SILENT);
    txn.commit().await.unwrap();
    assert_eq!(wakeup.take(), [["a", "c"]]);

    let txn = hare_seaorm::begin(&db).await.unwrap();
    signal_after_commit(&txn, ["a"]).await.unwrap();
    txn.rollback().await.unwrap();
    // Nobody sees a plain one's commit but its owner, who signals afterwards.
    let plain = db.begin().await.unwrap();
    signal_after_commit(&plain, ["a"]).await.unwrap();
    plain.commit().await.unwrap();
    assert_eq!(wakeup.take(), SILENT);
}

fn told(topic: &str, wakeup: &RecordingWakeup) -> OutboxMessage {
    OutboxMessage::new(topic, &json!(1))
        .unwrap()
        .wakeup(Arc::new(wakeup.clone()))
}

#[on_every_backend]
async fn a_signal_by_hand_is_sent_at_once_or_with_the_transaction(t: TestDb) {
    in_another_process(&t, "transaction::signalling_by_hand").await;
}

#[on_every_backend]
async fn signals_are_joined_per_topic_and_kept_per_savepoint(t: TestDb) {
    let recorded = RecordingWakeup::default();
    let shared: Arc<dyn hare_seaorm::OutboxWakeup> = Arc::new(recorded.clone());
    let told = |topic: &str| {
        OutboxMessage::new(topic, &1)
            .unwrap()
            .wakeup(Arc::clone(&shared))
    };

    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    enqueue(&txn, told("a")).await.unwrap();
    let undone = txn.begin().await.unwrap();
    enqueue(&undone, told("b")).await.unwrap();
    undone.rollback().await.unwrap();
    let kept = txn.begin().await.unwrap();
    enqueue(&kept, told("c")).await.unwrap();
    enqueue(&kept, told("a")).await.unwrap();
    kept.commit().await.unwrap();
    assert_eq!(recorded.take(), SILENT);
    txn.commit().await.unwrap();
    assert_eq!(recorded.take(), [["a", "c"]]);
}

#[on_every_backend]
async fn dropped_or_rolled_back_it_signals_nothing(t: TestDb) {
    let wakeup = RecordingWakeup::default();
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    enqueue(&txn, told("a", &wakeup)).await.unwrap();
    drop(txn);
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    enqueue(&txn, told("a", &wakeup)).await.unwrap();
    let nested = txn.begin().await.unwrap();
    enqueue(&nested, told("b", &wakeup)).await.unwrap();
    drop(nested);
    txn.rollback().await.unwrap();
    // A plain transaction does not tell of its commit.
    let plain = t.db.begin().await.unwrap();
    enqueue(&plain, told("a", &wakeup)).await.unwrap();
    plain.commit().await.unwrap();
    assert_eq!(wakeup.take(), SILENT);
    assert_eq!(t.take_events().await.len(), 1);
}

#[on_every_backend]
async fn it_is_a_transaction_like_seaorms(t: TestDb) {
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
async fn it_does_not_go_on_without_one_after_a_nested_one_did_not_begin(t: TestDb) {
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
    // PostgreSQL takes nothing but a rollback now. SeaORM rolls back both, and tells neither.
    inner.begin().await.unwrap_err();
    inner.rollback().await.unwrap();
    // It would be committed at once.
    outer
        .execute_unprepared("INSERT INTO thing VALUES (2)")
        .await
        .unwrap_err();
    outer.commit().await.unwrap_err();
    assert_eq!(t.count("thing").await, 0);
}
