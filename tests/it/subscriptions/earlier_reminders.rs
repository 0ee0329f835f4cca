//! A new subscription or topic gets the dispatched events that are not due yet.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use chrono::Utc;
use hare_seaorm::outbox::{self, Cancellation};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{MemoryDelivery, OutboxRelay, Start, Subscription};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, within};
use sea_orm::{ConnectionTrait, TransactionTrait};

use super::fixtures::{
    HOUR, admin, clean_up, empty_relay, flush, relay_for, relay_of, status_of, taken, taken_by_key,
    write_bulk, write_scheduled,
};
use crate::relay::bench::{MINUTE, message, run_after, write, write_messages};
use crate::relay::logs;

/// Returns a relay that has dispatched the outbox to its subscription `old`, of the topic `other`.
async fn dispatch(t: &TestDb) -> OutboxRelay {
    let (relay, _) = relay_of(t, "old", &["other"]);
    flush(&relay).await;
    relay
}

#[on_every_backend]
async fn new_subscriptions_and_topics_get_them_before_the_later_events_of_their_keys(t: TestDb) {
    let admin = admin(&t);
    for name in ["deployed", "changed"] {
        let creation = admin.create_subscription(name).topics(["other"]);
        creation.await.unwrap();
    }
    let reminder = |key: &str| {
        let due = Utc::now() + HOUR;
        message("reminder").not_before(due).schedule_key(key)
    };
    let past = message("reminder").not_before(Utc::now() - MINUTE);
    let written = write_messages(&t, [reminder("kept"), reminder("cancelled"), past]).await;
    let ordered = write_scheduled(&t, "reminder", "k").await;
    write_scheduled(&t, "unrelated", "other").await;
    drop(dispatch(&t).await);

    for (name, start) in [("created", Start::Now), ("backfilled", Start::Backfill)] {
        let creation = admin.create_subscription(name).topics(["reminder"]);
        creation.start_at(start).await.unwrap();
        assert_eq!(status_of(&t, name).await.pending, 3, "{name}");
    }
    let change = admin.set_subscription_topics("changed", ["reminder"]);
    change.await.unwrap();
    let clock = TestClock::new();
    let mut relay = empty_relay(&t.db).clock(clock.clone());
    let names = ["declared", "created", "deployed", "changed"];
    let deliveries = names.map(|_| MemoryDelivery::new());
    for (name, delivery) in names.into_iter().zip(&deliveries) {
        relay = relay.subscribe(Subscription::new(name, delivery.clone()).topics(["reminder"]));
    }
    relay.register_subscriptions().await.unwrap();
    let later = write(&t, "reminder", Some("k")).await;
    assert_eq!(flush(&relay).await.delivered, 0);
    let cancellation = outbox::cancel(&t.db, "cancelled").await.unwrap();
    assert_eq!(cancellation, Cancellation::Cancelled);

    clock.advance(2 * HOUR);
    assert_eq!(flush(&relay).await.dead_lettered, 0);
    for (name, delivery) in names.into_iter().zip(&deliveries) {
        let expected = [written[0], ordered, later];
        assert_eq!(taken_by_key(delivery), expected, "{name}");
    }
}

#[on_backends(sqlite)]
async fn they_are_copied_from_all_pages(t: TestDb) {
    write_bulk(&t, 1_100, 10).await;
    t.execute("UPDATE hare_outbox SET next_attempt_at = '2999-01-01 00:00:00.000000+00:00'")
        .await;
    drop(dispatch(&t).await);
    admin(&t).create_subscription("new").await.unwrap();
    assert_eq!(status_of(&t, "new").await.pending, 1_100);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_cleanup_keeps_them_until_they_are_due(t: TestDb) {
    let wanted = write_scheduled(&t, "reminder", "k").await;
    write_scheduled(&t, "unrelated", "other").await;
    let clock = TestClock::new();
    let old = dispatch(&t).await.clock(clock.clone());
    assert_eq!(clean_up(&old, &clock).await, 0);

    let deliveries = [Start::Now, Start::Retained].map(|start| (start, MemoryDelivery::new()));
    let mut relay = empty_relay(&t.db).clock(clock.clone());
    for (start, delivery) in &deliveries {
        let subscription = Subscription::new(start.as_str(), delivery.clone());
        relay = relay.subscribe(subscription.topics(["reminder"]).start_at(*start));
    }
    flush(&relay).await;
    clock.advance(2 * HOUR);
    flush(&relay).await;
    for (start, delivery) in &deliveries {
        assert_eq!(taken(delivery), [wanted], "{start:?}");
    }
    assert_eq!(clean_up(&relay, &clock).await, 2);
}

#[on_backends(postgres)]
async fn a_process_that_dies_after_storing_the_subscription_has_copied_them(t: TestDb) {
    write_scheduled(&t, "reminder", "k").await;
    drop(dispatch(&t).await);
    let t = Arc::new(t);
    let mut db = t.another_pool(2).await;
    let was_copied = Arc::new(AtomicBool::new(false));
    let (other, result) = (Arc::clone(&t), Arc::clone(&was_copied));
    run_after(&mut db, "creating subscriptions", move || async move {
        let db = other.another_pool(1).await;
        let rows = db.execute_unprepared("UPDATE hare_delivery SET claims = claims");
        result.store(rows.await.unwrap().rows_affected() == 1, Ordering::Relaxed);
    });
    let (relay, _) = relay_for(&db, ["new"]);
    relay.register_subscriptions().await.unwrap();
    assert!(was_copied.load(Ordering::Relaxed));
}

/// The `DELETE` stands for a failover that loses the copy before the subscription is stored.
#[on_backends(postgres)]
async fn a_lost_copy_is_repeated(t: TestDb) {
    write_scheduled(&t, "reminder", "k").await;
    drop(dispatch(&t).await);
    t.execute("UPDATE hare_outbox SET published_at = published_at - interval '1 hour'")
        .await;
    let t = Arc::new(t);
    let mut db = t.another_pool(2).await;
    let was_lost = Arc::new(AtomicBool::new(false));
    let (other, result) = (Arc::clone(&t), Arc::clone(&was_lost));
    run_after(&mut db, "creating subscriptions", move || async move {
        let db = other.another_pool(1).await;
        let rows = db.execute_unprepared("DELETE FROM hare_delivery");
        result.store(rows.await.unwrap().rows_affected() == 1, Ordering::Relaxed);
    });
    let (relay, _) = relay_for(&db, ["new"]);
    relay.register_subscriptions().await.unwrap();
    assert!(was_lost.load(Ordering::Relaxed));
    assert_eq!(status_of(&t, "new").await.pending, 1);
}

/// Simulates a failover while a subscription is created: triggers delete the first copy of a
/// scheduled event, and reject the next `rejections` copies.
async fn fail_over_during_creation(t: &TestDb, rejections: u32) {
    write_scheduled(t, "reminder", "k").await;
    drop(dispatch(t).await);
    t.execute(&format!(
        "CREATE SEQUENCE copies; \
         CREATE FUNCTION lose_copy() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
           DELETE FROM hare_delivery; \
           RETURN NULL; \
         END $$; \
         CREATE TRIGGER lose_copy AFTER INSERT ON hare_subscription \
           EXECUTE FUNCTION lose_copy(); \
         CREATE FUNCTION reject_copy() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
           IF nextval('copies') <@ int8range(2, 2 + {rejections}) THEN \
             RAISE read_only_sql_transaction; \
           END IF; \
           RETURN NEW; \
         END $$; \
         CREATE TRIGGER reject_copy BEFORE INSERT ON hare_delivery FOR EACH ROW \
           EXECUTE FUNCTION reject_copy()"
    ))
    .await;
}

#[on_backends(postgres)]
async fn a_failed_repetition_of_the_copy_is_retried(t: TestDb) {
    logs::listen();
    fail_over_during_creation(&t, 1).await;
    let (relay, _) = relay_for(&t.another_pool(2).await, ["new"]);
    relay.register_subscriptions().await.unwrap();
    assert_eq!(t.count("copies WHERE last_value = 3").await, 1);
    assert_eq!(logs::take_own("hare.scheduled_copy_failed").len(), 1);
    assert!(logs::take_own("hare.scheduled_copy_incomplete").is_empty());
    assert_eq!(status_of(&t, "new").await.pending, 1);
}

#[on_backends(postgres)]
async fn a_copy_that_keeps_failing_is_reported_and_a_catch_up_completes_it(t: TestDb) {
    logs::listen();
    fail_over_during_creation(&t, 3).await;
    let (relay, _) = relay_for(&t.another_pool(2).await, ["new"]);
    relay.register_subscriptions().await.unwrap_err();
    assert_eq!(logs::take_own("hare.scheduled_copy_failed").len(), 2);
    let reports = logs::take_own("hare.scheduled_copy_incomplete");
    assert_eq!(reports.len(), 1);
    assert_eq!(reports[0].fields["subscription"], "new");
    assert_eq!(reports[0].fields["topics"], "`*`");

    relay.register_subscriptions().await.unwrap();
    assert_eq!(status_of(&t, "new").await.pending, 0);
    let admin = admin(&t);
    admin.catch_up_subscription("new", ["*"]).await.unwrap();
    assert_eq!(status_of(&t, "new").await.pending, 1);
}

#[on_backends(sqlite)]
async fn a_running_relay_copies_those_that_it_dispatched_just_before_a_change(t: TestDb) {
    write_scheduled(&t, "reminder", "k").await;
    let relay = dispatch(&t).await;
    // The process that makes this change dies before it can copy the event.
    t.execute(r#"UPDATE hare_subscription SET topics = '["*"]', revision = revision + 1"#)
        .await;
    flush(&relay).await;
    assert_eq!(status_of(&t, "old").await.pending, 1);
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_new_subscription_waits_for_a_dispatch_that_does_not_know_it(t: TestDb) {
    drop(dispatch(&t).await);
    let sequence = write_scheduled(&t, "reminder", "k").await;
    let dispatching = t.db.begin().await.unwrap();
    let publish = format!(
        "UPDATE hare_outbox SET published_at = created_at, leased_by = 'hare:dispatched' \
         WHERE sequence = {sequence}"
    );
    dispatching.execute_unprepared(&publish).await.unwrap();
    let (relay, _) = relay_for(&t.another_pool(2).await, ["new"]);
    let commit = async {
        until_someone_waits_for_a_lock(&t).await;
        dispatching.commit().await.unwrap();
    };
    let (registered, ()) = tokio::join!(within(relay.register_subscriptions()), commit);
    registered.unwrap();
    assert_eq!(status_of(&t, "new").await.pending, 1);
}
