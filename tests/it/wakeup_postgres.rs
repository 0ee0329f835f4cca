//! PostgreSQL's LISTEN and NOTIFY. The relays' poll interval is longer than any test, so a delivery
//! proves that a notification arrived.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use hare_seaorm::outbox::{self, OutboxEntity, enqueue};
use hare_seaorm::testing::TestClock;
use hare_seaorm::wakeup::{OutboxWakeup, Signals, WakeupError};
use hare_seaorm::{
    ConfigError, Error, ListenNotifyWakeup, MemoryDelivery, OutboxMessage, OutboxRelay,
    RelayHandle, signal_after_commit,
};
use hare_seaorm_tests::child::{in_another_process, parent_database};
use hare_seaorm_tests::shop::outbox::Notifying;
use hare_seaorm_tests::shop::widget::notified;
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::wakeup::RecordingWakeup;
use hare_seaorm_tests::{Backend, Shop, TestDb, on_backends, start_all, within};
use sea_orm::sqlx::postgres::PgListener;
use sea_orm::{DatabaseConnection, DbErr, Set, TransactionTrait};

const HOUR: Duration = Duration::from_hours(1);

fn wakeup(db: &DatabaseConnection) -> Arc<dyn OutboxWakeup> {
    Arc::new(ListenNotifyWakeup::new(db))
}

fn message(topic: &str, wakeup: &Arc<dyn OutboxWakeup>) -> OutboxMessage {
    OutboxMessage::new(topic, &1)
        .unwrap()
        .wakeup(Arc::clone(wakeup))
}

/// Writes an event without sending a notification.
async fn write_silently(t: &TestDb, topic: &str) {
    let silent: Arc<dyn OutboxWakeup> = Arc::new(RecordingWakeup::default());
    enqueue(&t.db, message(topic, &silent)).await.unwrap();
}

fn new() -> notified::ActiveModel {
    notified::ActiveModel {
        name: Set("nut".to_owned()),
        ..Default::default()
    }
}

/// A connection on which a test receives notifications directly.
struct TestListener<'t> {
    t: &'t TestDb,
    inner: PgListener,
}

impl<'t> TestListener<'t> {
    async fn on(t: &'t TestDb, channel: &str) -> Self {
        let mut listener = PgListener::connect(&t.url).await.unwrap();
        listener.listen(channel).await.unwrap();
        listener.listen("until here").await.unwrap();
        Self { t, inner: listener }
    }

    /// Returns the sorted payloads of all notifications sent since the last call.
    async fn payloads(&mut self) -> Vec<String> {
        self.t.execute(r#"NOTIFY "until here""#).await;
        let mut payloads = Vec::new();
        loop {
            let notification = within(self.inner.recv()).await.unwrap();
            if notification.channel() == "until here" {
                payloads.sort();
                return payloads;
            }
            payloads.push(notification.payload().to_owned());
        }
    }
}

/// Returns the process ids of this database's sessions that listen for a relay.
async fn listening(t: &TestDb) -> BTreeSet<i32> {
    listeners(
        t,
        "(query LIKE 'LISTEN%' OR query = 'SHOW transaction_read_only')",
    )
    .await
}

/// Returns the process ids of this database's listener sessions that match `condition`.
async fn listeners(t: &TestDb, condition: &str) -> BTreeSet<i32> {
    let sql = format!(
        "SELECT pid FROM pg_stat_activity WHERE datname = current_database() \
         AND application_name = 'hare-seaorm listener' AND {condition}"
    );
    let rows = t.rows(&sql).await;
    rows.iter()
        .map(|row| row.try_get_by_index(0).unwrap())
        .collect()
}

/// Waits until the set of listening sessions satisfies `wanted`, and returns it.
async fn until_listening(t: &TestDb, wanted: impl Fn(&BTreeSet<i32>) -> bool) -> BTreeSet<i32> {
    within(async {
        loop {
            let listening = listening(t).await;
            if wanted(&listening) {
                return listening;
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    })
    .await
}

/// Returns a relay that polls again only when it is woken.
fn relay(
    db: &DatabaseConnection,
    wakeup: &Arc<dyn OutboxWakeup>,
    receiver: &MemoryDelivery,
) -> OutboxRelay {
    OutboxRelay::new(db.clone(), receiver.clone())
        .wakeup(Arc::clone(wakeup))
        .poll_interval(HOUR)
}

/// Starts a relay, and waits until it listens and has delivered an event that was written without a
/// notification.
async fn start_listening(t: &TestDb, relay: OutboxRelay, receiver: &MemoryDelivery) -> RelayHandle {
    let before = listening(t).await;
    let handle = relay.start().await.unwrap();
    until_listening(t, |now| now.len() > before.len()).await;
    write_silently(t, "first").await;
    // The relay finds the event in its first poll, in the poll after LISTEN, or after this NOTIFY.
    t.execute("NOTIFY hare_outbox").await;
    within(receiver.wait_for(1)).await;
    receiver.take();
    handle
}

/// Listens through a pool that is not the relay's.
struct ListensElsewhere(ListenNotifyWakeup, DatabaseConnection);

#[async_trait::async_trait]
impl OutboxWakeup for ListensElsewhere {
    async fn signal(&self, topics: &[String]) -> Result<(), WakeupError> {
        self.0.signal(topics).await
    }
    async fn listen(&self, _: &DatabaseConnection, signals: &Signals) -> Result<(), WakeupError> {
        self.0.listen(&self.1, signals).await
    }
    async fn close(&self) {
        self.0.close().await;
    }
}

#[tokio::test]
#[ignore = "run by a test below, in a child process"]
async fn manual_notifications() {
    let Some(db) = parent_database().await else {
        return;
    };
    outbox::set_wakeup(ListenNotifyWakeup::new(&db)).unwrap();
    signal_after_commit(&db, ["pool"]).await.unwrap();
    let plain = db.begin().await.unwrap();
    signal_after_commit(&plain, ["plain"]).await.unwrap();
    plain.commit().await.unwrap();
    let plain = db.begin().await.unwrap();
    signal_after_commit(&plain, ["undone"]).await.unwrap();
    plain.rollback().await.unwrap();
    let capturing = hare_seaorm::begin(&db).await.unwrap();
    signal_after_commit(&capturing, ["ours"]).await.unwrap();
    capturing.commit().await.unwrap();
    outbox::Entity::wakeup().unwrap().close().await;
}

#[on_backends(postgres)]
async fn a_plain_transaction_notifies_each_topic_once_on_commit(t: Shop) {
    let wakeup = wakeup(&t.db);
    let _notifying = Notifying::through(wakeup.clone()).await;
    let mut listener = TestListener::on(&t, "hare_outbox").await;
    let odd = r#"it's "odd" \ $1 %s é"#;
    let txn = t.db.begin().await.unwrap();
    for topic in [odd, "b", odd, "b"] {
        enqueue(&txn, message(topic, &wakeup)).await.unwrap();
    }
    new().insert(&txn).await.unwrap();
    new().insert(&txn).await.unwrap();
    wakeup.close().await;
    assert_eq!(listener.payloads().await, [""; 0]);
    txn.commit().await.unwrap();
    assert_eq!(
        listener.payloads().await,
        ["b", odd, "shop.widget.inserted"]
    );

    let txn = t.db.begin().await.unwrap();
    enqueue(&txn, message("a", &wakeup)).await.unwrap();
    new().insert(&txn).await.unwrap();
    txn.rollback().await.unwrap();
    let txn = t.db.begin().await.unwrap();
    let undone = txn.begin().await.unwrap();
    enqueue(&undone, message("undone", &wakeup)).await.unwrap();
    undone.rollback().await.unwrap();
    enqueue(&txn, message("kept", &wakeup)).await.unwrap();
    txn.commit().await.unwrap();
    wakeup.close().await;
    assert_eq!(listener.payloads().await, ["kept"]);
}

#[on_backends(postgres)]
async fn a_manual_signal_notifies_after_the_commit_of_any_transaction(t: TestDb) {
    let mut listener = TestListener::on(&t, "hare_outbox").await;
    in_another_process(&t, "wakeup_postgres::manual_notifications").await;
    assert_eq!(listener.payloads().await, ["ours", "plain", "pool"]);
}

#[on_backends(postgres)]
async fn a_capturing_transaction_notifies_after_its_commit_with_one_statement(t: Shop) {
    let mut db = t.another_pool(3).await;
    let statements = Statements::watch(&mut db);
    let wakeup = wakeup(&db);
    let _notifying = Notifying::through(wakeup.clone()).await;
    let mut listener = TestListener::on(&t, "hare_outbox").await;
    let notify_count = || {
        statements
            .take()
            .iter()
            .filter(|sql| sql.contains("pg_notify"))
            .count()
    };

    let txn = hare_seaorm::begin(&db).await.unwrap();
    enqueue(&txn, message("a", &wakeup)).await.unwrap();
    let undone = txn.begin().await.unwrap();
    enqueue(&undone, message("b", &wakeup)).await.unwrap();
    undone.rollback().await.unwrap();
    enqueue(&txn, message("c", &wakeup)).await.unwrap();
    enqueue(&txn, message("a", &wakeup)).await.unwrap();
    new().insert(&txn).await.unwrap();
    wakeup.close().await;
    assert_eq!((notify_count(), listener.payloads().await), (0, vec![]));
    txn.commit().await.unwrap();
    wakeup.close().await;
    assert_eq!(
        listener.payloads().await,
        ["a", "c", "shop.widget.inserted"]
    );
    assert_eq!(notify_count(), 1);

    let txn = hare_seaorm::begin(&db).await.unwrap();
    enqueue(&txn, message("a", &wakeup)).await.unwrap();
    txn.rollback().await.unwrap();
    let txn = hare_seaorm::begin(&db).await.unwrap();
    enqueue(&txn, message("a", &wakeup)).await.unwrap();
    drop(txn);
    wakeup.close().await;
    assert_eq!((notify_count(), listener.payloads().await), (0, vec![]));
}

#[on_backends(postgres)]
async fn a_write_on_a_pool_notifies_after_the_commit(t: Shop) {
    let wakeup = wakeup(&t.db);
    let _notifying = Notifying::through(wakeup.clone()).await;
    let mut listener = TestListener::on(&t, "hare_outbox").await;
    enqueue(&t.db, message("a", &wakeup)).await.unwrap();
    new().insert(&t.db).await.unwrap();
    // No event can have these topics. They must not fail the notification of the other topics.
    let odd = ["a\0b".to_owned(), "x".repeat(8_000)];
    wakeup.signal(&odd).await.unwrap();
    wakeup.close().await;
    assert_eq!(listener.payloads().await, ["a", "shop.widget.inserted"]);
    assert!(
        wakeup
            .in_transaction(sea_orm::DbBackend::Postgres, &odd)
            .is_none()
    );
    wakeup.signal(&[]).await.unwrap();
    wakeup.close().await;
    assert_eq!(listener.payloads().await, [""]);
    // Notifications are also sent promptly without `close`.
    wakeup.signal(&["soon".to_owned()]).await.unwrap();
    let notification = within(listener.inner.recv()).await.unwrap();
    assert_eq!(notification.payload(), "soon");
}

#[on_backends(postgres)]
async fn a_failed_notification_does_not_fail_the_write(t: TestDb) {
    let closed = t.another_pool(1).await;
    let wakeup = wakeup(&closed);
    closed.close().await.unwrap();
    enqueue(&t.db, message("a", &wakeup)).await.unwrap();
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    enqueue(&txn, message("a", &wakeup)).await.unwrap();
    txn.commit().await.unwrap();
    within(wakeup.close()).await;
    assert_eq!(t.events().await.len(), 2);
}

#[on_backends(postgres)]
async fn separate_relays_are_woken_by_their_topics_or_by_an_empty_payload(t: TestDb) {
    let receivers = [MemoryDelivery::new(), MemoryDelivery::new()];
    let mut handles = Vec::new();
    let mut pools = Vec::new();
    for (receiver, topic) in receivers.iter().zip(["one", "two"]) {
        // A pool of one connection is enough, because the listener connects outside the pool.
        let db = t.another_pool(1).await;
        write_silently(&t, topic).await;
        let handle = relay(&db, &wakeup(&db), receiver)
            .topics([topic])
            .start()
            .await
            .unwrap();
        within(receiver.wait_for(1)).await;
        handles.push(handle);
        pools.push(db);
    }
    until_listening(&t, |now| now.len() == 2).await;
    // A relay polls once it listens, to find the events that it missed. These events come later.
    for db in &pools {
        let writer = wakeup(db);
        let txn = db.begin().await.unwrap();
        enqueue(&txn, message("one", &writer)).await.unwrap();
        enqueue(&txn, message("two", &writer)).await.unwrap();
        txn.commit().await.unwrap();
    }
    for receiver in &receivers {
        within(receiver.wait_for(3)).await;
    }
    write_silently(&t, "one").await;
    write_silently(&t, "two").await;
    t.execute("NOTIFY hare_outbox").await;
    for receiver in &receivers {
        within(receiver.wait_for(4)).await;
    }
    for handle in handles {
        within(handle.stop()).await;
    }
}

#[on_backends(postgres)]
async fn a_custom_channel_notifies_only_its_own_listeners(t: TestDb) {
    let name = r#"My "own" channel"#;
    let wakeup: Arc<dyn OutboxWakeup> = Arc::new(ListenNotifyWakeup::new(&t.db).channel(name));
    let (mut listener, mut default_listener) = (
        TestListener::on(&t, name).await,
        TestListener::on(&t, "hare_outbox").await,
    );
    let receiver = MemoryDelivery::new();
    let handle = relay(&t.db, &wakeup, &receiver).start().await.unwrap();
    until_listening(&t, |now| now.len() == 1).await;
    enqueue(&t.db, message("a", &wakeup)).await.unwrap();
    within(receiver.wait_for(1)).await;
    wakeup.close().await;
    assert_eq!(listener.payloads().await, ["a"]);
    assert_eq!(default_listener.payloads().await, [""; 0]);
    within(handle.stop()).await;
}

#[on_backends(postgres)]
async fn a_terminated_listener_listens_again_and_misses_nothing(t: TestDb) {
    let wakeup = wakeup(&t.db);
    let receiver = MemoryDelivery::new();
    let handle = start_listening(&t, relay(&t.db, &wakeup, &receiver), &receiver).await;
    for round in 1..=2 {
        let before = listening(&t).await;
        for pid in &before {
            t.execute(&format!("SELECT pg_terminate_backend({pid})"))
                .await;
        }
        // No notification is sent for this event.
        write_silently(&t, "in between").await;
        within(receiver.wait_for(2 * round)).await;
        until_listening(&t, |now| now.len() == 1 && now.is_disjoint(&before)).await;
        enqueue(&t.db, message("again", &wakeup)).await.unwrap();
        within(receiver.wait_for(2 * round + 1)).await;
    }
    within(handle.stop()).await;
}

#[on_backends(postgres)]
async fn events_written_before_a_relay_listens_are_found_once_it_does(t: TestDb) {
    let (gated, gate) = t.gated_pool(1).await;
    gate.close();
    let late: Arc<dyn OutboxWakeup> =
        Arc::new(ListensElsewhere(ListenNotifyWakeup::new(&t.db), gated));
    let receiver = MemoryDelivery::new();
    write_silently(&t, "first").await;
    let clock = TestClock::new();
    let handle = relay(&t.db, &late, &receiver)
        .clock(clock.clone())
        .start()
        .await
        .unwrap();
    // The relay has delivered the first event, and now waits for its next poll.
    within(clock.until_idle()).await;
    enqueue(&t.db, message("unheard", &late)).await.unwrap();
    late.close().await;
    assert_eq!(
        (receiver.events().len(), listening(&t).await),
        (1, BTreeSet::new())
    );
    gate.open();
    within(receiver.wait_for(2)).await;
    within(handle.stop()).await;
}

#[on_backends(postgres)]
async fn no_signal_is_lost_between_many_writers(t: TestDb) {
    let wakeup = wakeup(&t.db);
    let mut listener = TestListener::on(&t, "hare_outbox").await;
    let writers: Vec<_> = (0..4)
        .map(|writer| {
            let wakeup = Arc::clone(&wakeup);
            tokio::spawn(async move {
                for number in 0..100 {
                    wakeup
                        .signal(&[format!("{writer} {number:02}")])
                        .await
                        .unwrap();
                    if number % 10 == 9 {
                        tokio::time::sleep(Duration::from_millis(3)).await;
                    }
                }
            })
        })
        .collect();
    for writer in writers {
        writer.await.unwrap();
    }
    // Without `close`, the sender must pick up the signals that arrive while it sends.
    let mut received = BTreeSet::new();
    while received.len() < 400 {
        let notification = within(listener.inner.recv()).await.unwrap();
        assert!(
            received.insert(notification.payload().to_owned()),
            "each topic is sent once"
        );
    }
}

#[on_backends(postgres)]
async fn an_unresponsive_listener_is_replaced(t: TestDb) {
    let (gated, gate) = t.gated_pool(2).await;
    let listening_through: Arc<dyn OutboxWakeup> =
        Arc::new(ListenNotifyWakeup::new(&t.db).health_check(Duration::from_millis(100)));
    let receiver = MemoryDelivery::new();
    let handle = start_listening(&t, relay(&gated, &listening_through, &receiver), &receiver).await;
    let before = listening(&t).await;
    gate.close();
    // A new session appears, although the gate blocks its responses. This shows that the first
    // listener was abandoned.
    within(async {
        while listeners(&t, "true").await.is_subset(&before) {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    })
    .await;
    gate.open();
    until_listening(&t, |now| now.len() == 1 && now.is_disjoint(&before)).await;
    enqueue(&t.db, message("again", &listening_through))
        .await
        .unwrap();
    within(receiver.wait_for(2)).await;
    within(handle.stop()).await;
}

#[on_backends(postgres)]
async fn a_listener_on_a_demoted_primary_is_replaced(t: TestDb) {
    let admin = t.another_pool(1).await;
    let (_, database) = t.url.rsplit_once('/').unwrap();
    let read_only =
        |value| format!("ALTER DATABASE {database} SET default_transaction_read_only = {value}");
    let pool = t.another_pool(2).await;
    sea_orm::ConnectionTrait::execute_unprepared(&admin, &read_only("on"))
        .await
        .unwrap();
    let wakeup: Arc<dyn OutboxWakeup> =
        Arc::new(ListenNotifyWakeup::new(&admin).health_check(Duration::from_secs(2)));
    let receiver = MemoryDelivery::new();
    let handle = relay(&pool, &wakeup, &receiver).start().await.unwrap();
    let before = until_listening(&t, |now| now.len() == 1).await;
    sea_orm::ConnectionTrait::execute_unprepared(&admin, &read_only("off"))
        .await
        .unwrap();
    until_listening(&t, |now| now.len() == 1 && now.is_disjoint(&before)).await;
    enqueue(&admin, message("again", &wakeup)).await.unwrap();
    within(receiver.wait_for(1)).await;
    within(handle.stop()).await;
}

#[on_backends(postgres)]
async fn a_stopped_or_dropped_relay_closes_its_listener_connection(t: TestDb) {
    let wakeup = wakeup(&t.db);
    let receiver = MemoryDelivery::new();
    let stopped = start_listening(&t, relay(&t.db, &wakeup, &receiver), &receiver).await;
    within(stopped.stop()).await;
    until_listening(&t, BTreeSet::is_empty).await;
    let dropped = relay(&t.db, &wakeup, &receiver).start().await.unwrap();
    until_listening(&t, |now| now.len() == 1).await;
    drop(dropped);
    until_listening(&t, BTreeSet::is_empty).await;
    // Stopping one relay does not affect the other.
    let [first, second] = start_all([0, 1].map(|_| relay(&t.db, &wakeup, &receiver))).await;
    until_listening(&t, |now| now.len() == 2).await;
    within(first.stop()).await;
    until_listening(&t, |now| now.len() == 1).await;
    enqueue(&t.db, message("a", &wakeup)).await.unwrap();
    within(receiver.wait_for(2)).await;
    within(second.stop()).await;
    until_listening(&t, BTreeSet::is_empty).await;
}

#[on_backends(mariadb, mysql, sqlite)]
async fn other_databases_reject_writes_and_relays_that_use_listen_notify(t: Shop) {
    let wakeup = wakeup(&t.db);
    let _notifying = Notifying::through(wakeup.clone()).await;
    let assert_rejected = |error: &Error| {
        let text = error.to_string();
        assert!(
            matches!(error, Error::Config(_)) && text.contains("needs PostgreSQL"),
            "{text}"
        );
    };
    let assert_wrapped =
        |error: DbErr| assert_rejected(Error::find(&error).expect("a hare-seaorm error"));
    assert_rejected(&enqueue(&t.db, message("a", &wakeup)).await.unwrap_err());
    assert_wrapped(new().insert(&t.db).await.unwrap_err());
    let txn = t.db.begin().await.unwrap();
    assert_rejected(&enqueue(&txn, message("a", &wakeup)).await.unwrap_err());
    assert_wrapped(new().insert(&txn).await.unwrap_err());
    txn.commit().await.unwrap();
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    assert_rejected(&enqueue(&txn, message("a", &wakeup)).await.unwrap_err());
    assert_wrapped(new().insert(&txn).await.unwrap_err());
    txn.commit().await.unwrap();
    assert_eq!((t.events().await.len(), t.count("widget").await), (0, 0));
    let error = relay(&t.db, &wakeup, &MemoryDelivery::new())
        .start()
        .await
        .unwrap_err();
    assert!(error.to_string().contains("needs PostgreSQL"), "{error}");
}

#[hare_seaorm_tests::needs_services]
#[tokio::test]
async fn invalid_options_are_reported_before_an_event_is_written() {
    let t = TestDb::new(Backend::Postgres).await;
    let with = |wakeup: ListenNotifyWakeup| Arc::new(wakeup) as Arc<dyn OutboxWakeup>;
    let on = |channel: &str| with(ListenNotifyWakeup::new(&t.db).channel(channel));
    let long = "é".repeat(32);
    for (wakeup, part) in [
        (on(""), r#"is "": it must have from 1 to 63 bytes"#),
        (on(&long), long.as_str()),
        (on("a\0b"), r#"is "a\0b""#),
        (
            with(ListenNotifyWakeup::new(&t.db).health_check(Duration::ZERO)),
            "`health_check`",
        ),
        (
            with(ListenNotifyWakeup::new(&t.db).health_check(25 * HOUR)),
            "`health_check`",
        ),
    ] {
        let Err(Error::Config(ConfigError { problems, .. })) =
            enqueue(&t.db, message("a", &wakeup)).await
        else {
            panic!("{part}: expected a configuration error");
        };
        assert!(
            problems.len() == 1 && problems[0].contains(part),
            "{problems:?}"
        );
        let error = relay(&t.db, &wakeup, &MemoryDelivery::new())
            .start()
            .await
            .unwrap_err();
        assert!(matches!(error, Error::Config(error) if error.problems == problems));
    }
    assert_eq!(t.events().await, []);
    enqueue(&t.db, message("a", &on(&long[..62])))
        .await
        .unwrap();
    let elsewhere = TestDb::new(Backend::Sqlite).await;
    let error = enqueue(&t.db, message("a", &wakeup(&elsewhere.db)))
        .await
        .unwrap_err();
    assert!(
        error.to_string().contains("not a PostgreSQL pool"),
        "{error}"
    );
}

#[hare_seaorm_tests::needs_services]
#[tokio::test]
async fn a_thousand_signals_are_one_statement() {
    let t = TestDb::new(Backend::Postgres).await;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let wakeup = wakeup(&db);
    let mut listener = TestListener::on(&t, "hare_outbox").await;
    // The sender cannot run during this loop, because the runtime has one thread.
    for number in 0..1000 {
        wakeup
            .signal(&[format!("topic {}", number % 3)])
            .await
            .unwrap();
    }
    wakeup.close().await;
    assert_eq!(statements.take().len(), 1);
    assert_eq!(listener.payloads().await, ["topic 0", "topic 1", "topic 2"]);
    // With too many topics, the payload is empty, which wakes every relay.
    for number in 0..1001 {
        wakeup.signal(&[format!("topic {number}")]).await.unwrap();
    }
    wakeup.close().await;
    assert_eq!(listener.payloads().await, [""]);
}

#[hare_seaorm_tests::needs_services]
#[test]
fn a_runtime_that_shuts_down_loses_no_later_signal() {
    let runtime = || {
        tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap()
    };
    let lasting = runtime();
    let _entered = lasting.enter();
    let t = lasting.block_on(TestDb::new(Backend::Postgres));
    let wakeup = lasting.block_on(async { wakeup(&t.another_pool(1).await) });
    let mut listener = lasting.block_on(TestListener::on(&t, "hare_outbox"));
    let ending = runtime();
    ending
        .block_on(wakeup.signal(&["before".to_owned()]))
        .unwrap();
    drop(ending);
    lasting.block_on(async {
        wakeup.signal(&["after".to_owned()]).await.unwrap();
        for expected in ["after", "before"] {
            assert_eq!(
                within(listener.inner.recv()).await.unwrap().payload(),
                expected
            );
        }
    });
}

#[hare_seaorm_tests::needs_services]
#[test]
fn relays_of_two_runtimes_share_a_wakeup_whichever_stops_first() {
    let runtime = || {
        tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap()
    };
    for first_stops_first in [true, false] {
        let (first, second, own) = (runtime(), runtime(), runtime());
        let t = own.block_on(TestDb::new(Backend::Postgres));
        let wakeup = wakeup(&t.db);
        let start = |runtime: &tokio::runtime::Runtime| {
            let receiver = MemoryDelivery::new();
            let handle = runtime.block_on(async {
                let db = t.another_pool(2).await;
                relay(&db, &wakeup, &receiver).start().await.unwrap()
            });
            (handle, receiver)
        };
        let (a, a_receiver) = start(&first);
        let (b, b_receiver) = start(&second);
        own.block_on(until_listening(&t, |now| now.len() == 2));
        let (stopping, remaining, receiver) = if first_stops_first {
            (a, b, b_receiver)
        } else {
            (b, a, a_receiver)
        };
        own.block_on(async {
            within(stopping.stop()).await;
            until_listening(&t, |now| now.len() == 1).await;
            enqueue(&t.db, message("a", &wakeup)).await.unwrap();
            within(receiver.wait_for(1)).await;
            within(remaining.stop()).await;
            until_listening(&t, BTreeSet::is_empty).await;
        });
    }
}

#[hare_seaorm_tests::needs_services]
#[test]
fn a_relay_can_be_dropped_outside_a_runtime() {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .unwrap();
    let t = runtime.block_on(TestDb::new(Backend::Postgres));
    let relay = relay(&t.db, &wakeup(&t.db), &MemoryDelivery::new());
    let mut running = Box::pin(relay.run_until(std::future::pending()));
    runtime.block_on(async {
        tokio::select! {
            result = &mut running => panic!("the relay stopped unexpectedly: {result:?}"),
            _ = until_listening(&t, |now| now.len() == 1) => {}
        }
    });
    drop(running);
    runtime.block_on(until_listening(&t, BTreeSet::is_empty));
}
