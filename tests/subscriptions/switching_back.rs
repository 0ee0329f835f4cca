//! A switch back hands every undelivered event to direct relays.

use std::sync::Arc;
use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{InProcessWakeup, MemoryDelivery, OutboxRelay, Start, Subscription};
use hare_seaorm_tests::bench::{
    UNPUBLISHED, manual_delivery, message, relay, run_after, write, write_and_wake, write_keys,
};
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, assert_error, empty_relay, flush, permanent, relay_for, relay_of, taken,
    taken_by_key, write_bulk, write_scheduled,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, on_backends, within};

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn direct_relays_get_the_backlog_dead_letters_and_scheduled_events(t: TestDb) {
    let admin = admin(&t);
    admin
        .create_subscription("mail")
        .topics(["mail"])
        .await
        .unwrap();
    let (subscribed, shop) = relay_of(&t, "shop", &["shop.*"]);
    let subscribed = subscribed.serve_subscriptions("customer-*", |name| {
        Subscription::new(name, MemoryDelivery::new())
    });
    let [_, dead, blocked] = write_keys(&t, ["k"; 3]).await;
    let scheduled = write_scheduled(&t, "shop.reminder", "other").await;
    let unserved = write(&t, "mail", None).await;
    shop.fail_when(move |event| (event.sequence == dead).then(permanent));
    assert_eq!(flush(&subscribed).await.delivered, 1);
    let undispatched = write(&t, "mail", None).await;

    assert_eq!(admin.switch_back().await.unwrap(), 5);
    assert_eq!(admin.switch_back().await.unwrap(), 0);
    // A relay with subscriptions that is still running leaves the events alone.
    assert_eq!(flush(&subscribed).await.claimed, 0);
    assert_error(
        relay_of(&t, "shop", &["shop.*"]).0.poll_once().await,
        &["`mail`"],
    );

    let delivery = MemoryDelivery::new();
    let clock = TestClock::new();
    let direct = relay(&t.db, delivery.clone()).clock(clock.clone());
    flush(&direct).await;
    assert_eq!(taken_by_key(&delivery), [unserved, undispatched]);
    let all = DeadLetterFilter::all();
    let letters = admin.dead_letters().list(&all, 10, None).await.unwrap();
    assert_eq!(letters[0].last_error.as_deref(), Some("refused"));
    assert_eq!(admin.dead_letters().retry(&all).await.unwrap(), 1);
    clock.advance(2 * HOUR);
    flush(&direct).await;
    assert_eq!(taken_by_key(&delivery), [dead, blocked, scheduled]);
    admin.check().await.unwrap().into_result().unwrap();
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_switch_back_that_direct_relays_could_not_continue_is_refused(t: TestDb) {
    let admin = admin(&t);
    admin
        .create_subscription("mail")
        .topics(["mail.*"])
        .await
        .unwrap();
    for (topic, start, is_paused, reason) in [
        (
            "mail.reset",
            Start::Now,
            false,
            "shares the topic `mail.reset` with `mail`",
        ),
        ("other", Start::Retained, false, "initial events"),
        ("other", Start::Now, true, "has a pause"),
    ] {
        admin
            .create_subscription("second")
            .topics([topic])
            .start_at(start)
            .await
            .unwrap();
        if is_paused {
            admin
                .subscription("second")
                .await
                .unwrap()
                .pause("*")
                .await
                .unwrap();
        }
        assert_error(admin.switch_back().await, &["`second`", reason]);
        admin.remove_subscription("second").await.unwrap();
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_interrupted_switch_back_is_reported_and_can_be_completed(t: TestDb) {
    let written = write_keys(&t, ["k"; 3]).await;
    let (delivery, mut sends) = manual_delivery();
    let subscribed = empty_relay(&t.db)
        .subscribe(Subscription::new("mail", delivery))
        .batch_size(1);
    let direct = MemoryDelivery::new();
    let admin = admin(&t);
    let interrupting = async {
        let in_flight = sends.next().await;
        tokio::select! {
            result = admin.switch_back() => panic!("it did not wait for the send: {result:?}"),
            () = eventually(async || t.count("hare_delivery").await == 1) => {}
        }
        in_flight
            .answer
            .send(Err(DeliveryError::unavailable("503")))
            .unwrap();
    };
    tokio::join!(subscribed.poll_once(), interrupting)
        .0
        .unwrap();

    assert_error(subscribed.poll_once().await, &["switch-back"]);
    assert_error(admin.create_subscription("new").await, &["switch-back"]);
    assert_error(
        relay(&t.db, direct.clone()).poll_once().await,
        &["has subscriptions"],
    );
    assert!(admin.check().await.unwrap().problems()[0].contains("switch-back"));
    assert_eq!(admin.switch_back().await.unwrap(), 3);
    flush(&relay(&t.db, direct.clone())).await;
    assert_eq!(taken(&direct), written);
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn a_dispatch_that_began_before_the_switch_back_takes_no_returned_event(t: TestDb) {
    let t = Arc::new(t);
    let written = write_keys(&t, ["k", "k"]).await;
    let mut db = t.another_pool(2).await;
    let shared = Arc::clone(&t);
    run_after(&mut db, "dispatching events", move || async move {
        let admin = OutboxAdmin::new(shared.another_pool(1).await);
        assert_eq!(admin.switch_back().await.unwrap(), 2);
    });
    assert_eq!(flush(&relay_for(&db, ["mail"]).0).await.claimed, 0);
    let direct = MemoryDelivery::new();
    flush(&relay(&t.db, direct.clone())).await;
    assert_eq!(taken(&direct), written);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn switching_back_and_forth_under_load_loses_and_reorders_nothing(t: TestDb) {
    let delivery = MemoryDelivery::new();
    let wakeup = Arc::new(InProcessWakeup::new());
    let subscribed =
        empty_relay(&t.another_pool(4).await).subscribe(Subscription::new("all", delivery.clone()));
    subscribed.register_subscriptions().await.unwrap();
    let start = async |relay: OutboxRelay| {
        let relay = relay.wakeup(wakeup.clone()).batch_size(4);
        relay
            .poll_interval(Duration::from_millis(50))
            .start()
            .await
            .unwrap()
    };
    let direct = relay(&t.another_pool(4).await, delivery.clone());
    let handles = [start(subscribed).await, start(direct).await];
    let writing = async {
        let mut written = Vec::new();
        for _ in 0..16 {
            let messages = (0..3).map(|_| message("a").ordering_key("k"));
            written.extend(write_and_wake(&t, messages, &wakeup).await);
        }
        written
    };
    let switching = async {
        for round in 0..2 {
            within(delivery.wait_for(20 * round + 5)).await;
            admin(&t).switch_back().await.unwrap();
            within(delivery.wait_for(20 * round + 15)).await;
            admin(&t).create_subscription("all").await.unwrap();
        }
    };
    let (written, ()) = tokio::join!(writing, switching);
    let mut first_deliveries = Vec::new();
    eventually(async || {
        for sequence in taken(&delivery) {
            if !first_deliveries.contains(&sequence) {
                first_deliveries.push(sequence);
            }
        }
        first_deliveries.last() == written.last()
    })
    .await;
    for handle in handles {
        within(handle.stop()).await;
    }
    assert_eq!(first_deliveries, written);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn concurrent_calls_return_every_event(t: TestDb) {
    let admin = admin(&t);
    admin.create_subscription("mail").await.unwrap();
    write_bulk(&t, 1_500, 10).await;
    let second = async {
        eventually(async || {
            t.count("hare_subscription WHERE name = 'mail' AND start_position IS NULL")
                .await
                == 0
        })
        .await;
        admin.switch_back().await
    };
    let results = tokio::join!(admin.switch_back(), second);
    // Either call can lose a conflict.
    if results.0.is_err() && results.1.is_err() {
        admin.switch_back().await.unwrap();
    }
    assert_eq!(t.count(UNPUBLISHED).await, 1_500);
    assert!(admin.subscriptions().await.unwrap().is_empty());
}
