//! A restore or a failover loses changes to the subscriptions while relays keep running.

use std::sync::Arc;

use hare_seaorm::testing::TestClock;
use hare_seaorm::{InProcessWakeup, MemoryDelivery, Subscription};
use hare_seaorm_tests::backup::Backup;
use hare_seaorm_tests::bench::{SECOND, message, write, write_and_wake, write_keys};
use hare_seaorm_tests::subscriptions::{
    admin, empty_relay, flush, relay_for, relay_of, status_of, taken,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, logs, on_backends, unique_name, within};

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_customer_never_gets_the_events_of_one_that_was_created_after_a_restore(t: TestDb) {
    let backup = Backup::take(&t).await;
    // A stored id can come from the table's counter, which a restore resets.
    for reuses_id in [false, true] {
        let create = async |name: &str| {
            admin(&t).create_subscription(name).await.unwrap();
            if reuses_id {
                t.execute("UPDATE hare_subscription SET id = 1").await;
            }
        };
        let [a, b] = [MemoryDelivery::new(), MemoryDelivery::new()];
        let deliveries = [a.clone(), b.clone()];
        let wakeup = Arc::new(InProcessWakeup::new());
        let clock = TestClock::new();
        create("customer-a").await;
        let handle = empty_relay(&t.db)
            .serve_subscriptions("customer-*", move |name| {
                Subscription::new(name, deliveries[usize::from(name == "customer-b")].clone())
            })
            .wakeup(wakeup.clone())
            .clock(clock.clone())
            .start()
            .await
            .unwrap();
        let deliver = async |topic| {
            write_and_wake(&t, [message(topic)], &wakeup).await;
            eventually(async || {
                t.count("hare_delivery WHERE published_at IS NOT NULL")
                    .await
                    == 1
            })
            .await;
            within(clock.until_idle()).await;
        };
        deliver("for a").await;
        backup.restore().await;
        create("customer-b").await;
        deliver("for b").await;
        within(handle.stop()).await;
        assert_eq!([a.topics(), b.topics()], [["for a"], ["for b"]]);
        backup.restore().await;
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_handle_of_a_lost_subscription_does_not_affect_a_new_one(t: TestDb) {
    let backup = Backup::take(&t).await;
    admin(&t).create_subscription("a").await.unwrap();
    let lost = admin(&t).subscription("a").await.unwrap();
    backup.restore().await;
    write_keys(&t, ["k"]).await;
    flush(&relay_for(&t.db, ["b"]).0).await;
    assert_eq!(
        lost.relay_to(MemoryDelivery::new())
            .replay()
            .to_another_receiver()
            .await
            .unwrap(),
        0
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_relay_stores_a_lost_subscription_and_a_lost_topic_again(t: TestDb) {
    let (other, _) = relay_for(&t.db, ["other"]);
    other.register_subscriptions().await.unwrap();
    write(&t, "refund", Some("k")).await;
    flush(&relay_of(&t, "search", &["order"]).0).await;
    // An operator's change from before the backup does not explain the loss.
    admin(&t)
        .set_subscription_topics("search", ["order"])
        .await
        .unwrap();
    let backup = Backup::take(&t).await;

    let (relay, search) = relay_of(&t, "search", &["order", "refund"]);
    let mail = MemoryDelivery::new();
    let relay = relay.subscribe(Subscription::new("mail", mail.clone()));
    flush(&relay).await;
    for other_dispatches_first in [false, true] {
        backup.restore().await;
        let mut written = Vec::new();
        for topic in ["refund", "order", "refund", "order"] {
            written.push(write(&t, topic, Some("k")).await);
        }
        if other_dispatches_first {
            flush(&other).await;
        }
        flush(&relay).await;
        assert_eq!(taken(&mail), written);
        assert_eq!(taken(&search), written);
    }

    admin(&t).remove_subscription("mail").await.unwrap();
    admin(&t)
        .set_subscription_topics("search", ["order"])
        .await
        .unwrap();
    write(&t, "refund", None).await;
    assert_eq!(flush(&relay).await.claimed, 0);
    assert_eq!(status_of(&t, "search").await.topics, ["order"]);
    assert!(admin(&t).subscription("mail").await.is_err());
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_relay_stores_its_only_subscription_again(t: TestDb) {
    let backup = Backup::take(&t).await;
    let (relay, [mail]) = relay_for(&t.db, ["mail"]);
    flush(&relay).await;
    backup.restore().await;
    let written = write_keys(&t, ["k"; 4]).await;
    flush(&relay).await;
    assert_eq!(taken(&mail), written);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_unrecorded_removal_is_logged_and_repeats_no_earlier_event(t: TestDb) {
    logs::listen();
    let customer = unique_name();
    admin(&t).create_subscription(&customer).await.unwrap();
    let clock = TestClock::new();
    let relay = relay_for(&t.db, ["mail"]).0.clock(clock.clone());
    write_keys(&t, ["k"]).await;
    for delivered in [1, 0] {
        clock.advance(SECOND);
        assert_eq!(flush(&relay).await.delivered, delivered);
    }
    // Raw SQL leaves no record of the removal.
    t.execute("DELETE FROM hare_subscription").await;
    assert_eq!(flush(&relay).await.delivered, 0);
    logs::named("hare.subscription_lost", &customer).await;
}
