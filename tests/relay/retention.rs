//! Retention: a running relay deletes old events automatically.

use std::sync::Arc;
use std::time::Duration;

use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Model;
use hare_seaorm::relay::Retention;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay, outbox};
use hare_seaorm_tests::bench::{
    MINUTE, Seen, at, foreign_token, relay, relay_with_clock, row, sequences, set, write,
    write_keys,
};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::shop::outbox::{RecordedSignals, recording};
use hare_seaorm_tests::wakeup::RecordingWakeup;
use hare_seaorm_tests::{
    Backend, TestDb, config_problems, logs, on_backends, on_every_backend, within,
};
use sea_orm::{ConnectionTrait, TransactionTrait};

const HOUR: Duration = Duration::from_hours(1);

/// Advances `clock` a minute at a time, slowly enough not to overshoot, until only the `expected`
/// events remain.
async fn until_left(t: &TestDb, clock: &TestClock, expected: &[i64]) {
    within(async {
        while sequences(&t.outbox().await) != expected {
            clock.advance(MINUTE);
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    })
    .await;
}

#[on_every_backend]
async fn retention_deletes_only_expired_events(t: TestDb) {
    let [old, recent, old_dead, recent_dead, pending] = write_keys(&t, [""; 5]).await;
    set(&t, old, &format!("published_at = {}", at(&t, -3700.0))).await;
    set(&t, recent, &format!("published_at = {}", at(&t, -3000.0))).await;
    set(
        &t,
        old_dead,
        &format!("dead_lettered_at = {}", at(&t, -7300.0)),
    )
    .await;
    set(
        &t,
        recent_dead,
        &format!("dead_lettered_at = {}", at(&t, -3700.0)),
    )
    .await;
    set(&t, pending, &format!("created_at = {}", at(&t, -720_000.0))).await;
    let delivery = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&t.db, delivery.clone());
    let relay = relay.retention(Retention::new().published(HOUR).dead_lettered(2 * HOUR));
    let handle = relay.start().await.unwrap();
    within(delivery.wait_for(1)).await;
    until_left(&t, &clock, &[recent, recent_dead, pending]).await;
    // More events are deleted as they expire.
    clock.advance(10 * MINUTE);
    until_left(&t, &clock, &[recent_dead, pending]).await;
    within(handle.stop()).await;
    clock.advance(1000 * HOUR);
    assert_eq!(sequences(&t.outbox().await), [recent_dead, pending]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn deleting_an_expired_dead_letter_wakes_relays_for_the_unblocked_events(t: TestDb) {
    let heard = RecordedSignals::from_now_on().await;
    let [dead, behind] = write_keys(&t, ["a", "a"]).await;
    set(&t, dead, &format!("dead_lettered_at = {}", at(&t, -7200.0))).await;
    let clock = TestClock::new();
    let delivery = MemoryDelivery::<recording::Model>::default();
    let relay = OutboxRelay::for_outbox::<recording::Entity>(t.db.clone(), delivery)
        .without_wakeup()
        .clock(clock.clone());
    let handle = relay
        .retention(Retention::new().dead_lettered(HOUR))
        .start()
        .await
        .unwrap();
    until_left(&t, &clock, &[behind]).await;
    let signalled = async {
        loop {
            let signals = heard.take();
            if !signals.is_empty() {
                return signals;
            }
            tokio::task::yield_now().await;
        }
    };
    assert_eq!(
        within(signalled).await,
        [[""; 0]],
        "the unblocked events may have any topic"
    );
    within(handle.stop()).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_retention_signals_the_wakeup_that_the_relay_was_given(t: TestDb) {
    let [old, recent] = write_keys(&t, [""; 2]).await;
    set(
        &t,
        old,
        &format!("dead_lettered_at = {}", at(&t, -720_000.0)),
    )
    .await;
    set(&t, recent, &format!("dead_lettered_at = {}", at(&t, -60.0))).await;
    let (clock, given) = (TestClock::new(), RecordingWakeup::default());
    let relay = OutboxRelay::new(t.db.clone(), MemoryDelivery::new())
        .wakeup(Arc::new(given.clone()))
        .clock(clock.clone());
    let handle = relay
        .retention(Retention::new().dead_lettered(100 * HOUR))
        .start()
        .await
        .unwrap();
    until_left(&t, &clock, &[recent]).await;
    // A second sweep shows that the first has ended, and so has signalled.
    clock.advance(100 * HOUR);
    until_left(&t, &clock, &[]).await;
    within(handle.stop()).await;
    assert!(!given.take().is_empty());
}

#[on_every_backend]
async fn the_most_specific_pattern_determines_the_retention_of_a_topic(t: TestDb) {
    let mut kept = Vec::new();
    for (topic, stays) in [
        ("shop.order", false),
        ("billing.paid", true),
        ("billing.kept", true),
        ("billing.test.x", false),
        ("foreign", true),
        ("Shop.order", true),
    ] {
        let sequence = write(&t, topic, None).await;
        set(&t, sequence, &format!("published_at = {}", at(&t, -7200.0))).await;
        if stays {
            kept.push(sequence);
        }
    }
    let (relay, clock) = relay_with_clock(&t.db, MemoryDelivery::new());
    let handle = relay
        .topics(["shop.*", "billing.*"])
        .topic_retention("billing.*", Retention::new().published(100 * HOUR))
        .topic_retention("billing.kept", Retention::new().dead_lettered(MINUTE))
        .retention(Retention::new().published(HOUR))
        .topic_retention("billing.test.*", Retention::new().published(MINUTE))
        .start()
        .await
        .unwrap();
    // The retention that was configured last is applied last.
    until_left(&t, &clock, &kept).await;
    within(handle.stop()).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn zero_retention_deletes_an_event_on_delivery(t: TestDb) {
    let [first, refused, behind, other] = write_keys(&t, ["a", "b", "b", ""]).await;
    let kept = write(&t, "billing.paid", Some("a")).await;
    let delivery = MemoryDelivery::new();
    delivery.fail_when(move |event: &Model| {
        (event.sequence == refused).then(|| DeliveryError::failed("refused"))
    });
    let relay = relay(&t.db, delivery.clone())
        .retention(Retention::new().published(Duration::ZERO))
        .topic_retention("billing.*", Retention::new());
    let outcome = relay.poll_once().await.unwrap();
    assert_eq!(
        (outcome.delivered, outcome.failed, outcome.released),
        (3, 1, 1)
    );
    let delivered = sequences(&delivery.take());
    assert!(
        [first, other, kept]
            .iter()
            .all(|sequence| delivered.contains(sequence)),
        "{delivered:?}"
    );
    assert_eq!(sequences(&t.outbox().await), [refused, behind, kept]);
    assert!(row(&t, kept).await.published_at.is_some());
}

// A redelivery would arrive after a later event of the same key.
#[on_every_backend]
async fn an_event_with_zero_retention_is_not_redelivered_if_its_deletion_fails(t: TestDb) {
    let gone = write(&t, "shop.order", Some("a")).await;
    let kept = write(&t, "billing.paid", Some("a")).await;
    let (refuse, allow) = match t.backend {
        Backend::Postgres => (
            "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ \
             BEGIN RAISE EXCEPTION 'not now'; END $$;
                 CREATE TRIGGER refuses BEFORE DELETE ON hare_outbox EXECUTE FUNCTION refuse()",
            "DROP TRIGGER refuses ON hare_outbox",
        ),
        Backend::MariaDb | Backend::MySql => (
            "CREATE TRIGGER refuses BEFORE DELETE ON hare_outbox \
             FOR EACH ROW SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'not now'",
            "DROP TRIGGER refuses",
        ),
        Backend::Sqlite => (
            "CREATE TRIGGER refuses BEFORE DELETE ON hare_outbox \
             BEGIN SELECT RAISE(ABORT, 'not now'); END",
            "DROP TRIGGER refuses",
        ),
    };
    t.execute(refuse).await;
    let delivery = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&t.db, delivery.clone());
    let relay = relay
        .retention(Retention::new().published(Duration::ZERO))
        .topic_retention("billing.*", Retention::new());
    assert_eq!(relay.poll_once().await.unwrap().delivered, 2);
    t.execute(allow).await;
    clock.advance(MINUTE);
    assert_eq!(relay.poll_once().await.unwrap().claimed, 0);
    assert_eq!(sequences(&delivery.take()), [gone, kept]);
    // The next cleanup deletes the event.
    let handle = relay.start().await.unwrap();
    until_left(&t, &clock, &[kept]).await;
    within(handle.stop()).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn more_than_a_batch_is_deleted_at_once(t: TestDb) {
    let message = |number: i32| OutboxMessage::new("a", &number).unwrap();
    outbox::enqueue_many(&t.db, (0..1100).map(message).collect::<Vec<_>>())
        .await
        .unwrap();
    t.execute(&format!(
        "UPDATE hare_outbox SET published_at = {}",
        at(&t, -7200.0)
    ))
    .await;
    let (relay, clock) = relay_with_clock(&t.db, MemoryDelivery::new());
    let handle = relay
        .retention(Retention::new().published(HOUR))
        .start()
        .await
        .unwrap();
    until_left(&t, &clock, &[]).await;
    within(handle.stop()).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_failed_cleanup_is_logged_and_the_relay_continues(t: TestDb) {
    logs::listen();
    let [old, delivered] = write_keys(&t, [""; 2]).await;
    set(&t, old, &format!("published_at = {}", at(&t, -7200.0))).await;
    let mut db = t.another_pool(3).await;
    let mut seen = Seen::watch(&mut db);
    let delivery = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&db, delivery.clone());
    let handle = relay
        .retention(Retention::new().published(HOUR))
        .start()
        .await
        .unwrap();
    within(delivery.wait_for(1)).await;
    seen.wait_for("recording deliveries").await;
    t.execute("ALTER TABLE hare_outbox RENAME TO elsewhere")
        .await;
    clock.advance(MINUTE);
    seen.wait_for("cleaning up").await;
    t.execute("ALTER TABLE elsewhere RENAME TO hare_outbox")
        .await;
    until_left(&t, &clock, &[delivered]).await;
    within(handle.stop()).await;
    let logged = logs::about(&"hare_outbox");
    assert!(
        logged
            .iter()
            .any(|line| line.name == "hare.retention_failed"),
        "{logged:?}"
    );
}

// Only there does a `DELETE` wait for an uncommitted row.
#[on_backends(mariadb, mysql)]
async fn a_hanging_cleanup_blocks_neither_delivery_nor_shutdown(t: TestDb) {
    let [old, first] = write_keys(&t, [""; 2]).await;
    // The first sweep starts at a random time, so the event must not expire before it is locked.
    set(&t, old, &format!("published_at = {}", at(&t, -3480.0))).await;
    let delivery = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&t.db, delivery.clone());
    let relay = relay
        .poll_interval(Duration::from_millis(5))
        .retention(Retention::new().published(HOUR));
    let handle = relay.start().await.unwrap();
    within(delivery.wait_for(1)).await;
    let holder = t.db.begin().await.unwrap();
    holder
        .execute_unprepared(&format!(
            "INSERT INTO hare_delivery (sequence, subscription_id, id, topic, created_at) \
             VALUES ({old}, 1, {}, 'a', NOW())",
            foreign_token(&t)
        ))
        .await
        .unwrap();
    clock.advance(3 * MINUTE);
    until_someone_waits_for_a_lock(&t).await;
    let second = write(&t, "a", None).await;
    within(delivery.wait_for(2)).await;
    within(handle.stop()).await;
    holder.commit().await.unwrap();
    // The DELETE that was in flight still completes.
    until_left(&t, &clock, &[first, second]).await;
}

#[tokio::test]
async fn start_reports_invalid_retentions_together_with_other_problems() {
    let db = sea_orm::Database::connect("sqlite::memory:").await.unwrap();
    let relay = relay(&db, MemoryDelivery::new())
        .concurrency(0)
        .topic_retention("a*b", Retention::new())
        .topic_retention("c", Retention::new().dead_lettered(Duration::ZERO));
    let error = relay.start().await.unwrap_err();
    let problems = config_problems(error);
    assert_eq!(problems.len(), 3, "{problems:?}");
}
