//! Several processes, which may declare different subscriptions, share one outbox.

use std::sync::Arc;
use std::time::Duration;

use hare_seaorm::outbox;
use hare_seaorm::{InProcessWakeup, MemoryDelivery, Subscription};
use hare_seaorm_tests::bench::{SECOND, message, write, write_and_wake, write_keys};
use hare_seaorm_tests::silence::Silence;
use hare_seaorm_tests::subscriptions::{
    admin, empty_relay, flush, relay_for, status_of, taken, taken_by_key,
};
use hare_seaorm_tests::{TestDb, logs, on_backends, on_every_backend, unique_name, within};
use sea_orm::TransactionTrait;

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_process_that_does_not_know_a_subscription_keeps_its_events(t: TestDb) {
    let (old, [old_search]) = relay_for(&t.db, ["search"]);
    write_keys(&t, ["k"]).await;
    assert_eq!(flush(&old).await.delivered, 1);
    old_search.take();

    let (new, [new_search, mail]) = relay_for(&t.db, ["search", "mail"]);
    new.register_subscriptions().await.unwrap();
    let written = write_keys(&t, ["k", "k"]).await;
    assert_eq!(flush(&old).await.claimed, 2);
    assert_eq!(taken(&old_search), written);

    flush(&new).await;
    assert_eq!(taken(&mail), written);
    assert!(new_search.events().is_empty());
}

#[on_every_backend]
async fn relays_only_widen_the_topics_and_an_operator_narrows_them(t: TestDb) {
    logs::listen();
    let name = unique_name();
    let delivery = MemoryDelivery::new();
    let version = |topics: &[&str]| {
        empty_relay(&t.db).subscribe(
            Subscription::new(name.as_str(), delivery.clone()).topics(topics.iter().copied()),
        )
    };
    version(&["order"]).register_subscriptions().await.unwrap();
    let new = version(&["order", "refund"]);
    new.register_subscriptions().await.unwrap();

    // The old version restarts during the deploy.
    let old = version(&["order"]);
    let refund = write(&t, "refund", Some("k")).await;
    let blocked = write(&t, "order", Some("k")).await;
    let other = write(&t, "order", None).await;
    flush(&old).await;
    assert_eq!(taken(&delivery), [other]);
    assert_eq!(status_of(&t, &name).await.topics, ["order", "refund"]);
    assert_eq!(
        logs::named("hare.subscription_topics_undeclared", &name)
            .await
            .fields["topics"],
        "refund"
    );
    flush(&new).await;
    assert_eq!(taken(&delivery), [refund, blocked]);

    // The deploy is rolled back.
    write(&t, "refund", Some("k")).await;
    let blocked = write(&t, "order", Some("k")).await;
    assert_eq!(flush(&old).await.claimed, 0);
    assert_eq!(
        admin(&t)
            .set_subscription_topics(&name, ["order"])
            .await
            .unwrap(),
        1
    );
    write(&t, "refund", Some("k")).await;
    let later = write(&t, "order", Some("k")).await;
    flush(&old).await;
    assert_eq!(taken(&delivery), [blocked, later]);
    assert_eq!(status_of(&t, &name).await.pending, 0);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn two_relays_deliver_each_event_once_and_in_order(t: TestDb) {
    let deliveries = [
        ("mail", MemoryDelivery::new()),
        ("search", MemoryDelivery::new()),
    ];
    let wakeup = Arc::new(InProcessWakeup::new());
    let mut handles = Vec::new();
    for _ in 0..2 {
        let mut relay = empty_relay(&t.another_pool(4).await).wakeup(wakeup.clone());
        for (name, delivery) in &deliveries {
            relay = relay.subscribe(Subscription::new(*name, delivery.clone()));
        }
        handles.push(
            relay
                .batch_size(8)
                .poll_interval(Duration::from_millis(100))
                .start()
                .await
                .unwrap(),
        );
    }
    let mut written = Vec::new();
    for _ in 0..15 {
        let messages =
            (0..6).map(|number| message("a").ordering_key(format!("key-{}", number % 3)));
        written.extend(write_and_wake(&t, messages, &wakeup).await);
    }
    for (_, delivery) in &deliveries {
        within(delivery.wait_for(written.len())).await;
    }
    for handle in handles {
        within(handle.stop()).await;
    }
    for (name, delivery) in &deliveries {
        assert_eq!(taken_by_key(delivery), written, "{name}");
    }
    assert_eq!(t.count("hare_subscription").await, 2);
}

// SQLite has one writer at a time, and dispatches without a transaction.
#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_late_commit_reaches_even_a_subscription_that_was_created_meanwhile(t: TestDb) {
    let transaction = t.db.begin().await.unwrap();
    let unsignalled = message("a").wakeup(Arc::new(InProcessWakeup::new()));
    let late = outbox::enqueue(&transaction, unsignalled)
        .await
        .unwrap()
        .event
        .sequence;
    let early = write(&t, "a", None).await;
    let (old, [search]) = relay_for(&t.db, ["search"]);
    flush(&old).await;
    let (new, [mail]) = relay_for(&t.db, ["mail"]);
    flush(&new).await;

    transaction.commit().await.unwrap();
    flush(&old).await;
    flush(&new).await;
    assert!(late < early);
    assert_eq!(taken(&search), [early, late]);
    assert_eq!(taken(&mail), [late]);
}

// The server's timeout is at least 5 s, and does not follow the test clock.
#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_relay_that_freezes_while_it_dispatches_loses_its_locks(t: TestDb) {
    let written = write_keys(&t, ["k", "k"]).await;
    let (db, silence) = Silence::pool(&t, 2).await;
    let frozen = relay_for(&db, ["mail"]).0.lease(SECOND);
    let (other, [mail]) = relay_for(&t.db, ["mail"]);
    // The insert into `hare_delivery`, which follows the locking of the events.
    silence.at("(subscription_id, sequence, topic");
    let taking_over = async {
        silence.until_silenced().await;
        flush(&other).await
    };
    let (failed, outcome) = tokio::join!(within(frozen.poll_once()), taking_over);
    assert!(failed.is_err(), "{failed:?}");
    assert_eq!(outcome.delivered, 2);
    assert_eq!(taken(&mail), written);
}
