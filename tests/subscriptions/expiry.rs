//! Whatever happens to a cleanup, a new subscription or a replay gets a key's events from some
//! point on, without a gap.

use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{MemoryDelivery, Start, Subscription};
use hare_seaorm_tests::bench::{
    SECOND, manual_delivery, relay, run_after, sequences, write, write_keys,
};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, clean_up, empty_relay, flush, relay_for, relay_of, taken, write_scheduled,
};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend, unique_name, within};
use sea_orm::{ConnectionTrait, Database, TransactionTrait};

/// Dispatches the outbox. No relay serves the subscription to the topic `stalled`.
async fn dispatch(t: &TestDb) -> TestClock {
    let admin = admin(t);
    let stalled = admin.create_subscription("stalled").topics(["stalled"]);
    stalled.await.unwrap();
    let clock = TestClock::new();
    let relay = relay_of(t, "other", &["other"]).0.clock(clock.clone());
    flush(&relay).await;
    clock
}

/// Writes two events of one key. The subscription `stalled` needs the second.
async fn write_pair(t: &TestDb) -> [i64; 2] {
    let first = write(t, "old", Some("k")).await;
    [first, write(t, "stalled", Some("k")).await]
}

/// Returns what a subscription gets that starts with the retained events.
async fn retained(t: &TestDb, clock: &TestClock) -> Vec<i64> {
    let delivery = MemoryDelivery::new();
    let new = Subscription::new("new", delivery.clone()).start_at(Start::Retained);
    flush(&empty_relay(&t.db).subscribe(new).clock(clock.clone())).await;
    taken(&delivery)
}

async fn replayed(t: &TestDb) -> Vec<i64> {
    let delivery = MemoryDelivery::new();
    relay(&t.db, delivery.clone())
        .replay()
        .to_another_receiver()
        .await
        .unwrap();
    taken(&delivery)
}

/// Makes the deletion of the event `sequence` fail.
async fn refuse_deletion(t: &TestDb, sequence: i64) {
    let trigger = "CREATE TRIGGER refuses BEFORE DELETE ON hare_outbox FOR EACH ROW";
    t.execute(&match t.backend {
        Backend::Postgres => format!(
            "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ \
             BEGIN RAISE EXCEPTION 'not now'; END $$; \
             {trigger} WHEN (OLD.sequence = {sequence}) EXECUTE FUNCTION refuse()"
        ),
        Backend::MariaDb | Backend::MySql => {
            format!("{trigger} IF OLD.sequence = {sequence} THEN SIGNAL SQLSTATE '45000'; END IF")
        }
        Backend::Sqlite => format!(
            "{trigger} WHEN OLD.sequence = {sequence} BEGIN SELECT RAISE(ABORT, 'not now'); END"
        ),
    })
    .await;
}

#[on_every_backend]
async fn a_cleanup_whose_deletion_fails_marks_no_event(t: TestDb) {
    let written = write_pair(&t).await;
    let clock = dispatch(&t).await;
    refuse_deletion(&t, written[0]).await;
    clock.advance(SECOND);
    admin(&t)
        .clock(clock.clone())
        .cleanup_published(Duration::ZERO)
        .await
        .unwrap_err();
    assert_eq!(replayed(&t).await, written);
    assert_eq!(retained(&t, &clock).await, written);
}

#[on_backends(sqlite)]
async fn an_event_that_a_trigger_keeps_expires_with_its_successor(t: TestDb) {
    write_pair(&t).await;
    let clock = dispatch(&t).await;
    t.execute("CREATE TRIGGER keeps BEFORE DELETE ON hare_outbox BEGIN SELECT RAISE(IGNORE); END")
        .await;
    assert_eq!(clean_up(&t, &clock).await, 0);
    assert_eq!(retained(&t, &clock).await, [0; 0]);
}

#[on_every_backend]
async fn a_subscription_that_appears_during_a_cleanup_gets_the_whole_key(t: TestDb) {
    let written = write_pair(&t).await;
    let clock = dispatch(&t).await;
    let (mut db, url) = (t.another_pool(2).await, t.url.clone());
    run_after(&mut db, "cleaning up", async move || {
        let admin = OutboxAdmin::new(Database::connect(url).await.unwrap());
        let creation = admin.create_subscription("new").start_at(Start::Retained);
        creation.await.unwrap();
    });
    let cleaner = OutboxAdmin::new(db).clock(clock.clone());
    clock.advance(SECOND);
    assert_eq!(cleaner.cleanup_published(Duration::ZERO).await.unwrap(), 0);
    assert_eq!(retained(&t, &clock).await, written);
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_locked_event_keeps_the_later_events_of_its_key(t: TestDb) {
    let [locked, _, later, _, _] = write_keys(&t, ["k", "other", "k", "other", ""]).await;
    let clock = dispatch(&t).await;
    let holder = t.db.begin().await.unwrap();
    let lock = format!("SELECT id FROM hare_outbox WHERE sequence = {locked} FOR UPDATE");
    holder.execute_unprepared(&lock).await.unwrap();
    clock.advance(SECOND);
    let admin = admin(&t).clock(clock.clone());
    let cleanup = admin.cleanup_published(Duration::ZERO).batch_size(3);
    assert_eq!(within(cleanup.into_future()).await.unwrap(), 3);
    holder.rollback().await.unwrap();
    assert_eq!(sequences(&t.outbox().await), [locked, later]);
    assert_eq!(clean_up(&t, &clock).await, 2);
}

/// One dispatch gives both events the same time, and MySQL's index then sorts them by due time.
#[on_backends(mariadb, mysql, sqlite)]
async fn a_batch_does_not_pass_a_scheduled_event_of_the_same_dispatch(t: TestDb) {
    let scheduled = write_scheduled(&t, "old", "k").await;
    let later = write(&t, "old", Some("k")).await;
    let clock = dispatch(&t).await;
    refuse_deletion(&t, scheduled).await;
    clock.advance(2 * HOUR);
    let admin = admin(&t).clock(clock.clone());
    let cleanup = admin.cleanup_published(Duration::ZERO).batch_size(1);
    cleanup.await.unwrap_err();
    assert_eq!(retained(&t, &clock).await, [scheduled, later]);
}

/// The transaction stands for a cleanup that locked the events before the subscription existed.
#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_copy_omits_the_events_that_expire_while_it_waits_for_them(t: TestDb) {
    let [first, last] = write_keys(&t, ["k", "k"]).await;
    let clock = dispatch(&t).await;
    let cleanup = t.db.begin().await.unwrap();
    for sql in [
        format!("UPDATE hare_outbox SET releases_key = TRUE WHERE sequence = {first}"),
        format!("DELETE FROM hare_outbox WHERE sequence = {last}"),
    ] {
        cleanup.execute_unprepared(&sql).await.unwrap();
    }
    let commit = async {
        until_someone_waits_for_a_lock(&t).await;
        cleanup.commit().await.unwrap();
    };
    let (received, ()) = tokio::join!(retained(&t, &clock), commit);
    assert_eq!(received, [0; 0]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_replay_fails_when_its_events_expire(t: TestDb) {
    let name = unique_name();
    admin(&t).create_subscription("stalled").await.unwrap();
    write_keys(&t, ["k", "k"]).await;
    let clock = TestClock::new();
    let subscribed = relay_for(&t.db, [name.as_str()]).0.clock(clock.clone());
    flush(&subscribed).await;
    let (delivery, mut sends) = manual_delivery();
    let subscription = admin(&t).subscription(&name).await.unwrap();
    let replaying = subscription.relay_to(delivery).batch_size(1);
    let cleaning = async {
        let send = sends.next().await;
        assert_eq!(clean_up(&t, &clock).await, 0);
        send.answer.send(Ok(())).unwrap();
    };
    let (replayed, ()) = tokio::join!(replaying.replay().to_another_receiver(), cleaning);
    let error = replayed.unwrap_err().to_string();
    assert!(error.contains("a cleanup has overtaken"), "{error}");
}
