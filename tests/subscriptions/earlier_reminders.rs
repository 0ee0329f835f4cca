//! A new subscription or topic gets the dispatched events that are not due yet.

use std::fmt::Debug;
use std::sync::Arc;

use chrono::Utc;
use futures_util::future::try_join_all;
use hare_seaorm::outbox::{self, Cancellation};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{Error, InProcessWakeup, MemoryDelivery, OutboxRelay, Start, Subscription};
use hare_seaorm_tests::bench::{
    MINUTE, Seen, UNPUBLISHED, manual_delivery, message, write, write_and_wake, write_messages,
};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, clean_up, empty_relay, flush, permanent, relay_for, relay_of, status_of, taken,
    taken_by_key, write_bulk, write_scheduled,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend, within};
use sea_orm::{ConnectionTrait, TransactionTrait};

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
    drop(dispatch(&t).await);
    assert_eq!(clean_up(&t, &clock).await, 0);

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
    assert_eq!(clean_up(&t, &clock).await, 2);
}

/// Runs `change` while every insert into `hare_delivery` fails, as if its process had died.
async fn without_copies<T: Debug>(t: &TestDb, change: impl IntoFuture<Output = Result<T, Error>>) {
    let (create, drop) = match t.backend {
        Backend::Postgres => (
            "ALTER TABLE hare_delivery ADD CONSTRAINT no_copy CHECK (false) NOT VALID",
            "ALTER TABLE hare_delivery DROP CONSTRAINT no_copy",
        ),
        Backend::MariaDb | Backend::MySql => (
            "CREATE TRIGGER no_copy BEFORE INSERT ON hare_delivery FOR EACH ROW \
             SIGNAL SQLSTATE '45000'",
            "DROP TRIGGER no_copy",
        ),
        Backend::Sqlite => (
            "CREATE TRIGGER no_copy BEFORE INSERT ON hare_delivery \
             BEGIN SELECT RAISE(ABORT, 'no copy'); END",
            "DROP TRIGGER no_copy",
        ),
    };
    t.execute(create).await;
    change.await.unwrap_err();
    t.execute(drop).await;
}

#[on_every_backend]
async fn any_relay_finishes_the_copy_of_a_process_that_died(t: TestDb) {
    let admin = admin(&t);
    let creation = admin.create_subscription("changed").topics(["other"]);
    creation.await.unwrap();
    let reminder = write_scheduled(&t, "reminder", "k").await;
    let clock = TestClock::new();
    let old = dispatch(&t).await.clock(clock.clone());
    without_copies(&t, admin.set_subscription_topics("changed", ["reminder"])).await;
    without_copies(&t, admin.create_subscription("new").topics(["reminder"])).await;

    // The reminder becomes due before the copy, and a cleanup must keep it.
    clock.advance(2 * HOUR);
    assert_eq!(clean_up(&t, &clock).await, 0);
    let later = write(&t, "reminder", Some("k")).await;
    flush(&old).await;
    for name in ["changed", "new"] {
        let (relay, delivery) = relay_of(&t, name, &["reminder"]);
        flush(&relay.clock(clock.clone())).await;
        assert_eq!(taken(&delivery), [reminder, later], "{name}");
    }
}

#[on_backends(sqlite)]
async fn a_running_relay_delivers_nothing_until_it_has_finished_the_copy(t: TestDb) {
    let admin = admin(&t);
    let creation = admin.create_subscription("hook").topics(["other"]);
    creation.await.unwrap();
    let reminder = write_scheduled(&t, "reminder", "k").await;
    let (delivery, clock) = (MemoryDelivery::new(), TestClock::new());
    let (receiver, wakeup) = (delivery.clone(), Arc::new(InProcessWakeup::new()));
    let relay = empty_relay(&t.db)
        .serve_subscriptions("*", move |name| Subscription::new(name, receiver.clone()))
        .wakeup(wakeup.clone())
        .clock(clock.clone());
    let running = relay.start().await.unwrap();
    write_and_wake(&t, [message("other")], &wakeup).await;
    within(delivery.wait_for(1)).await;
    delivery.take();

    without_copies(&t, admin.set_subscription_topics("hook", ["reminder"])).await;
    let later = write_and_wake(&t, [message("reminder").ordering_key("k")], &wakeup).await[0];
    eventually(async || t.count(UNPUBLISHED).await == 0).await;
    within(clock.until_idle()).await;
    clock.advance(2 * HOUR);
    within(delivery.wait_for(2)).await;
    running.stop().await;
    assert_eq!(taken(&delivery), [reminder, later]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_relay_that_does_not_know_of_the_copy_releases_its_claims(t: TestDb) {
    let (admin, mut db) = (admin(&t), t.another_pool(3).await);
    let mut seen = Seen::watch(&mut db);
    let (delivery, mut sends) = manual_delivery();
    let hook = Subscription::new("hook", delivery).topics(["other", "reminder"]);
    write(&t, "other", None).await;
    let running = empty_relay(&db).subscribe(hook).start().await.unwrap();
    let in_flight = sends.next().await;
    seen.wait_for("looking for the next due time").await;

    // Creating a subscription dispatches the outbox, and this relay has no wakeup.
    let dispatch = async |name| admin.create_subscription(name).topics(["none"]).await;
    admin
        .set_subscription_topics("hook", ["other"])
        .await
        .unwrap();
    write_scheduled(&t, "reminder", "k").await;
    dispatch("first").await.unwrap();
    let topics = ["other", "reminder"];
    without_copies(&t, admin.set_subscription_topics("hook", topics)).await;
    assert!(!status_of(&t, "hook").await.is_started);
    write(&t, "reminder", Some("k")).await;
    dispatch("second").await.unwrap();

    in_flight.answer.send(Err(permanent())).unwrap();
    seen.wait_for("releasing leases").await;
    running.stop().await;
    assert!(sends.is_empty());
}

#[on_backends(sqlite)]
async fn a_repeated_call_finishes_the_copy(t: TestDb) {
    write_scheduled(&t, "reminder", "k").await;
    drop(dispatch(&t).await);
    let admin = admin(&t);
    without_copies(&t, admin.create_subscription("new")).await;
    assert!(!admin.create_subscription("new").await.unwrap());
    without_copies(&t, admin.set_subscription_topics("old", ["*"])).await;
    admin.set_subscription_topics("old", ["*"]).await.unwrap();
    for name in ["new", "old"] {
        assert_eq!(status_of(&t, name).await.pending, 1, "{name}");
    }
}

/// The trigger stands for a failover that loses the first page, together with its position.
#[on_backends(postgres)]
async fn a_copy_does_not_end_without_a_page_that_was_lost(t: TestDb) {
    write_scheduled(&t, "reminder", "k").await;
    drop(dispatch(&t).await);
    t.execute(
        "CREATE SEQUENCE pages; \
         CREATE FUNCTION lose_page() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
           IF nextval('pages') > 1 THEN RETURN NEW; END IF; \
           DELETE FROM hare_delivery; \
           RETURN OLD; \
         END $$; \
         CREATE TRIGGER lose_page BEFORE UPDATE OF pending_copy ON hare_subscription \
           FOR EACH ROW EXECUTE FUNCTION lose_page()",
    )
    .await;
    let error = admin(&t).create_subscription("new").await.unwrap_err();
    assert!(error.is_retryable(), "{error:?}");
    assert_eq!(status_of(&t, "new").await.pending, 0);
    drop(dispatch(&t).await);
    assert_eq!(status_of(&t, "new").await.pending, 1);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn concurrent_processes_finish_the_same_copy(t: TestDb) {
    let scheduled = |_| message("reminder").delay(HOUR);
    write_messages(&t, (0..1_100).map(scheduled)).await;
    drop(dispatch(&t).await);
    without_copies(&t, admin(&t).create_subscription("new")).await;
    let relays = [(); 2].map(|()| relay_for(&t.db, ["new"]).0);
    let registering = relays.iter().map(OutboxRelay::register_subscriptions);
    within(try_join_all(registering)).await.unwrap();
    assert_eq!(status_of(&t, "new").await.pending, 1_100);
    let pending = "hare_subscription WHERE pending_copy IS NOT NULL";
    assert_eq!(t.count(pending).await, 0);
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
