//! Topics that the application removes from a subscription in its own transaction.

use std::sync::Arc;

use hare_seaorm::outbox::Model;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{
    CallableDelivery, DeliveryError, InProcessWakeup, MemoryDelivery, OutboxDelivery, OutboxRelay,
    Subscription,
};
use hare_seaorm_tests::bench::{manual_delivery, message, write, write_and_wake};
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, empty_relay, flush, status_of, taken, write_scheduled,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use sea_orm::TransactionTrait;

/// Returns a relay for the subscription `hook` to `invoice.*`, which rejects `invoice.open`.
async fn rejecting_open(t: &TestDb) -> (OutboxRelay, MemoryDelivery) {
    let accepted = MemoryDelivery::new();
    let shared = accepted.clone();
    let relay = empty_relay(&t.db).serve_subscriptions("hook", move |name| {
        let accepted = shared.clone();
        let endpoint = CallableDelivery::new(move |event: Model| {
            let accepted = accepted.clone();
            async move {
                match event.topic.as_str() {
                    "invoice.open" => Err(DeliveryError::failed("unknown type")),
                    _ => accepted.deliver(&event).await.map(drop),
                }
            }
        });
        Subscription::new(name, endpoint)
    });
    create(t).await;
    (relay, accepted)
}

async fn create(t: &TestDb) {
    let admin = admin(t);
    let creation = admin.create_subscription("hook").topics(["invoice.*"]);
    creation.await.unwrap();
}

async fn select(t: &TestDb, topic: &str) {
    let txn = t.db.begin().await.unwrap();
    let admin = admin(t);
    let changes = admin.in_transaction(&txn);
    changes
        .set_subscription_topics("hook", [topic])
        .await
        .unwrap();
    txn.commit().await.unwrap();
}

#[on_every_backend]
async fn a_deselected_topic_no_longer_blocks_its_key(t: TestDb) {
    let (relay, accepted) = rejecting_open(&t).await;
    write(&t, "invoice.open", Some("k")).await;
    let paid = write(&t, "invoice.paid", Some("k")).await;
    write_scheduled(&t, "invoice.overdue", "other").await;
    assert_eq!(flush(&relay).await.failed, 1);

    select(&t, "invoice.paid").await;
    assert_eq!(flush(&relay).await.failed, 0);
    assert_eq!(taken(&accepted), [paid]);
    assert_eq!(status_of(&t, "hook").await.pending, 0);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_topic_that_is_selected_again_keeps_its_scheduled_events(t: TestDb) {
    let clock = TestClock::new();
    let (relay, accepted) = rejecting_open(&t).await;
    let relay = relay.clock(clock.clone());
    let overdue = write_scheduled(&t, "invoice.overdue", "k").await;
    flush(&relay).await;
    for relay_runs_between in [false, true] {
        select(&t, "invoice.paid").await;
        if relay_runs_between {
            flush(&relay).await;
        }
        select(&t, "invoice.*").await;
        flush(&relay).await;
        assert_eq!(status_of(&t, "hook").await.pending, 1);
    }
    clock.advance(2 * HOUR);
    flush(&relay).await;
    assert_eq!(taken(&accepted), [overdue]);
}

#[on_every_backend]
async fn a_selected_event_does_not_overtake_a_deselected_one_in_flight(t: TestDb) {
    create(&t).await;
    let (delivery, mut sends) = manual_delivery();
    let delivery = Arc::new(delivery);
    let wakeup = Arc::new(InProcessWakeup::new());
    let running = OutboxRelay::with_subscriptions(t.db.clone())
        .wakeup(wakeup.clone())
        .serve_subscriptions("hook", move |name| {
            Subscription::new(name, delivery.clone())
        })
        .start()
        .await
        .unwrap();
    let event = |topic| [message(topic).ordering_key("k")];
    write_and_wake(&t, event("invoice.open"), &wakeup).await;
    let open = sends.next().await;
    write_and_wake(&t, event("invoice.void"), &wakeup).await;
    eventually(async || status_of(&t, "hook").await.pending == 2).await;

    select(&t, "invoice.paid").await;
    let paid = write_and_wake(&t, event("invoice.paid"), &wakeup).await[0];
    let void = "hare_delivery WHERE topic = 'invoice.void'";
    eventually(async || t.count(void).await == 0).await;
    assert!(sends.is_empty());
    open.fail(DeliveryError::failed("unknown type").retry_after(HOUR));
    assert_eq!(sends.next().await.accept().sequence, paid);
    running.stop().await;
}
