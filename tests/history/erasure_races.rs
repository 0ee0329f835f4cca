//! Erasures that overlap with an operation that makes a delivered event pending again.

use std::sync::Mutex;
use std::thread::{self, JoinHandle};

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::history::{self, Change};
use hare_seaorm::{MemoryDelivery, OutboxRelay, Start, Subscription};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::{Backend, TestDb, on_backends, within};
use sea_orm::{ConnectionTrait, Database, DatabaseConnection, IsolationLevel, TransactionTrait};
use tokio::sync::oneshot;

use crate::entities::{add_item, assert_unsupported, item, item_history};

/// A part of an erasure's query for subscriptions that copy the retained events. It follows the
/// check of the outbox.
const OUTBOX_CHECKED: &str = "s.start_mode = 'retained'";

/// A part of an erasure's last check, which reads the queues of the subscriptions.
const QUEUES_CHECKED: &str = "d.published_at IS NULL";

/// A database with one item, whose event the subscription `mail` has missed.
struct Missed;

impl Missed {
    async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        t.create_table(item::Entity).await;
        add_item(&t.db, 1, 1).await;
        deliver_to(&t.db, "mail", "other", Start::Now).await;
        let admin = OutboxAdmin::new(t.db.clone());
        admin.set_subscription_topics("mail", ["*"]).await.unwrap();
        t
    }
}

/// Serves a subscription, and returns the payloads that it receives.
async fn deliver_to(db: &DatabaseConnection, name: &str, topic: &str, start: Start) -> Vec<String> {
    let receiver = MemoryDelivery::new();
    let subscription = Subscription::new(name, receiver.clone())
        .topics([topic])
        .start_at(start);
    let relay = OutboxRelay::with_subscriptions(db.clone()).subscribe(subscription);
    Box::pin(relay.flush(100)).await.unwrap();
    let events = receiver.take().into_iter();
    events.map(|event| event.payload.into_string()).collect()
}

async fn catch_up(db: &DatabaseConnection) {
    let admin = OutboxAdmin::new(db.clone());
    let result = admin.catch_up_subscription("mail", ["*"]).await;
    assert_eq!(result.unwrap().queued, 1);
}

async fn assert_mail_gets_the_note(t: &TestDb) {
    let received = deliver_to(&t.db, "mail", "*", Start::Now).await;
    assert!(
        matches!(&received[..], [payload] if payload.contains("private")),
        "{received:?}"
    );
}

async fn changes(t: &TestDb) -> Vec<Change> {
    item_history(&t.db, 1).await.changes
}

/// Runs `work` with a new pool, on a thread that continues while the caller's is blocked.
fn spawn<F: Future<Output = ()>>(
    url: String,
    work: impl FnOnce(DatabaseConnection) -> F + Send + 'static,
) -> JoinHandle<()> {
    thread::spawn(move || {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        runtime.block_on(async { work(Database::connect(url).await.unwrap()).await });
    })
}

/// Runs `work` once, after the first statement of `db` that contains `part` has completed and
/// before its caller continues.
fn run_after<F: Future<Output = ()>>(
    db: &mut DatabaseConnection,
    url: &str,
    part: &'static str,
    work: impl FnOnce(DatabaseConnection) -> F + Send + 'static,
) {
    let (url, work) = (url.to_owned(), Mutex::new(Some(work)));
    db.set_metric_callback(move |info| {
        let is_match = info.statement.sql.contains(part);
        let work = work.lock().unwrap().take_if(|_| is_match);
        if let Some(work) = work {
            spawn(url.clone(), work).join().unwrap();
        }
    });
}

/// Returns a new pool with [`run_after`].
async fn interrupted_pool<F: Future<Output = ()>>(
    t: &TestDb,
    part: &'static str,
    work: impl FnOnce(DatabaseConnection) -> F + Send + 'static,
) -> DatabaseConnection {
    let mut db = t.another_pool(2).await;
    run_after(&mut db, &t.url, part, work);
    db
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_event_that_a_catch_up_has_just_queued_is_not_erased(t: Missed) {
    let db = interrupted_pool(&t, QUEUES_CHECKED, async |db| catch_up(&db).await).await;
    let changes = changes(&t).await;
    let result = history::erase(&changes, &db).await;
    assert_mail_gets_the_note(&t).await;
    assert!(result.unwrap_err().is_retryable());

    history::erase(&changes, &db).await.unwrap();
    assert!(!t.event().await.text.contains("private"));
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_event_that_a_catch_up_has_just_queued_keeps_its_column(t: Missed) {
    let db = interrupted_pool(&t, QUEUES_CHECKED, async |db| catch_up(&db).await).await;
    let report = history::erase_column::<item::Entity>("note", &db).await;
    assert_mail_gets_the_note(&t).await;
    let report = report.unwrap();
    assert_eq!((report.outbox_events, report.undelivered), (0, 1));
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_event_that_a_switch_back_has_just_returned_is_not_erased(t: Missed) {
    catch_up(&t.db).await;
    let db = interrupted_pool(&t, OUTBOX_CHECKED, async |db| {
        assert_eq!(OutboxAdmin::new(db).switch_back().await.unwrap(), 1);
    })
    .await;
    let result = history::erase(&changes(&t).await, &db).await;
    assert!(t.event().await.text.contains("private"));
    assert!(result.unwrap_err().is_retryable());
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_new_subscription_skips_an_event_that_is_erased_after_it_was_read(t: Missed) {
    let (send_checked, checked) = oneshot::channel();
    let (send_page_read, page_read) = oneshot::channel();
    let (send_erased, erased) = oneshot::channel();
    let url = t.url.clone();
    let relay = spawn(t.url.clone(), async move |mut db| {
        within(checked).await.unwrap();
        run_after(&mut db, &url, "copying retained events", async move |_| {
            send_page_read.send(()).unwrap();
            within(erased).await.unwrap();
        });
        let received = deliver_to(&db, "late", "*", Start::Retained).await;
        assert!(received.is_empty(), "{received:?}");
    });
    let db = interrupted_pool(&t, QUEUES_CHECKED, async move |_| {
        send_checked.send(()).unwrap();
        within(page_read).await.unwrap();
    })
    .await;
    history::erase(&changes(&t).await, &db).await.unwrap();
    send_erased.send(()).unwrap();
    let finished = tokio::task::spawn_blocking(|| relay.join());
    finished.await.unwrap().unwrap();
}

#[on_backends(postgres, mariadb, mysql)]
async fn an_erasure_sees_the_rows_of_a_transaction_that_it_has_waited_for(t: Missed) {
    deliver_to(&t.db, "late", "*", Start::Retained).await;
    let changes = changes(&t).await;
    if t.backend == Backend::Postgres {
        let name = t.url.rsplit('/').next().unwrap();
        t.execute(&format!(
            "ALTER DATABASE {name} SET default_transaction_isolation = 'repeatable read'"
        ))
        .await;
    }
    let db = t.another_pool(2).await;
    // Like a catch-up, this locks the event without changing it.
    let queueing = t.db.begin().await.unwrap();
    for sql in [
        "SELECT sequence FROM hare_outbox FOR UPDATE",
        "UPDATE hare_delivery SET published_at = NULL WHERE sequence > 0",
    ] {
        queueing.execute_unprepared(sql).await.unwrap();
    }
    let commit = async {
        until_someone_waits_for_a_lock(&t).await;
        queueing.commit().await.unwrap();
    };
    let (result, ()) = tokio::join!(history::erase(&changes, &db), commit);
    assert!(t.event().await.text.contains("private"));
    assert!(result.unwrap_err().is_retryable());
}

#[on_backends(postgres, mariadb, mysql)]
async fn an_erasure_in_an_older_snapshot_fails(t: Missed) {
    let level = Some(IsolationLevel::RepeatableRead);
    let txn = t.db.begin_with_config(level, None).await.unwrap();
    let changes = item_history(&txn, 1).await.changes;
    catch_up(&t.db).await;
    let result = history::erase(&changes, &txn).await;
    txn.commit().await.unwrap();
    assert_mail_gets_the_note(&t).await;
    let error = result.unwrap_err();
    if t.backend == Backend::Postgres {
        assert_unsupported(&error, "READ COMMITTED");
    } else {
        assert!(error.is_retryable());
    }
    history::erase(&changes, &t.db).await.unwrap();
}
