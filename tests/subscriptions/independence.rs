//! A failure, a pause or a limit in one subscription neither repeats nor delays an event in
//! another.

use std::sync::Arc;

use hare_seaorm::admin::WaitsFor;
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Model;
use hare_seaorm::relay::{DeadLetterFilter, REPLAY_HEADER, ReceiverState};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{DeadLetterPolicy, InProcessWakeup, MemoryDelivery, Subscription};
use hare_seaorm_tests::bench::{
    MINUTE, SECOND, manual_delivery, message, row, sequences, write, write_and_wake, write_keys,
};
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, dead_letters_of, flush, health_of, relay_for, status_of, taken, taken_by_key,
};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, within};

#[on_every_backend]
async fn each_subscription_retries_on_its_own_schedule(t: TestDb) {
    let [first, second, other] = write_keys(&t, ["a", "a", "b"]).await;
    let (relay, [search, mail]) = relay_for(&t.db, ["search", "mail"]);
    let partner = MemoryDelivery::new();
    let clock = TestClock::new();
    let relay = relay
        .subscribe(Subscription::new("partner", partner.clone()).retry_base(HOUR))
        .clock(clock.clone());
    mail.fail_next(1);
    partner.fail_next(1);
    assert_eq!(flush(&relay).await.failed, 2);
    assert_eq!(taken_by_key(&search), [first, second, other]);
    assert_eq!([taken(&mail), taken(&partner)], [[other], [other]]);

    clock.advance(MINUTE + SECOND);
    assert_eq!(flush(&relay).await.claimed, 2);
    assert_eq!(taken(&mail), [first, second]);

    assert_eq!(
        admin(&t)
            .clock(clock.clone())
            .subscription("mail")
            .await
            .unwrap()
            .retry_waiting()
            .await
            .unwrap(),
        0
    );
    assert_eq!(
        admin(&t)
            .clock(clock.clone())
            .subscription("partner")
            .await
            .unwrap()
            .retry_waiting()
            .await
            .unwrap(),
        1
    );
    assert_eq!(flush(&relay).await.claimed, 2);
    assert_eq!(taken(&partner), [first, second]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn each_subscription_has_its_own_dead_letters_and_policy(t: TestDb) {
    let [dead, blocked] = write_keys(&t, ["a", "a"]).await;
    let (mut relay, [healthy]) = relay_for(&t.db, ["healthy"]);
    let blocking = MemoryDelivery::new();
    let skipping = MemoryDelivery::new();
    for (name, delivery, policy) in [
        ("blocking", &blocking, DeadLetterPolicy::Block),
        ("skipping", &skipping, DeadLetterPolicy::Skip),
    ] {
        delivery.fail_next(1);
        relay = relay.subscribe(
            Subscription::new(name, delivery.clone())
                .max_delivery_attempts(1)
                .dead_letter_policy(policy),
        );
    }
    assert_eq!(flush(&relay).await.dead_lettered, 2);
    assert_eq!(
        [taken(&healthy), taken(&blocking), taken(&skipping)],
        [vec![dead, blocked], vec![], vec![blocked]]
    );
    assert!(dead_letters_of(&t, "healthy").await.is_empty());
    let id = row(&t, dead).await.id;
    for (name, releases_key) in [("blocking", false), ("skipping", true)] {
        let listed = dead_letters_of(&t, name).await;
        assert!(
            matches!(
                &listed[..],
                [letter] if letter.id == id && letter.releases_key == releases_key
            ),
            "{listed:?}"
        );
    }

    let all = DeadLetterFilter::all();
    let handle = admin(&t).subscription("blocking").await.unwrap();
    let shown = &handle.dead_letters().show(id).await.unwrap()[0].event;
    assert_eq!((shown.attempts, shown.payload.as_str()), (1, r#""body""#));
    assert_eq!(handle.dead_letters().retry(&all).await.unwrap(), 1);
    assert_eq!(flush(&relay).await.claimed, 2);
    assert_eq!(taken(&blocking), [dead, blocked]);

    let handle = admin(&t).subscription("skipping").await.unwrap();
    assert_eq!(handle.dead_letters().remove(&all).await.unwrap(), 1);
    assert_eq!(flush(&relay).await.claimed, 0);
    assert_eq!(
        (t.count("hare_outbox").await, t.count("hare_delivery").await),
        (2, 5)
    );
}

#[on_every_backend]
async fn a_pause_applies_to_one_subscription_or_to_the_whole_outbox(t: TestDb) {
    let (relay, [mail, search]) = relay_for(&t.db, ["mail", "search"]);
    relay.register_subscriptions().await.unwrap();
    let of_outbox = admin(&t);
    let of_mail = of_outbox.subscription("mail").await.unwrap();
    let of_search = of_outbox.subscription("search").await.unwrap();
    of_mail.pause("order.*").await.unwrap();
    of_outbox.pause("refund").await.unwrap();
    let order = write(&t, "order.paid", None).await;
    let refund = write(&t, "refund", None).await;
    let other = write(&t, "other", None).await;
    flush(&relay).await;
    assert_eq!(taken(&mail), [other]);
    assert_eq!(taken_by_key(&search), [order, other]);

    let pauses = of_mail.pauses().await.unwrap();
    let mut listed = Vec::from_iter(
        pauses
            .iter()
            .map(|pause| (pause.topic.as_str(), pause.subscription.as_deref())),
    );
    listed.sort_unstable();
    assert_eq!(listed, [("order.*", Some("mail")), ("refund", None)]);
    assert_eq!(of_search.pauses().await.unwrap().len(), 1);
    let shown = of_mail
        .show(row(&t, order).await.id)
        .await
        .unwrap()
        .unwrap();
    assert!(
        matches!(&shown.waits_for, Some(WaitsFor::Paused(pause)) if pause.topic == "order.*"),
        "{shown:?}"
    );

    for (handle, topic) in [
        (&of_outbox, "order.*"),
        (&of_search, "order.*"),
        (&of_mail, "refund"),
    ] {
        assert!(
            !handle.resume(topic).await.unwrap(),
            "{topic} was paused through another handle"
        );
    }
    assert!(of_outbox.resume("refund").await.unwrap());
    flush(&relay).await;
    assert_eq!([taken(&mail), taken(&search)], [[refund], [refund]]);
    assert!(of_mail.resume("order.*").await.unwrap());
    assert_eq!(flush(&relay).await.claimed, 1);
    assert_eq!(taken(&mail), [order]);
}

#[on_every_backend]
async fn a_replay_repeats_only_the_events_that_its_subscription_received(t: TestDb) {
    let first = write(&t, "mail", Some("a")).await;
    write(&t, "other", Some("a")).await;
    let second = write(&t, "mail", Some("a")).await;
    let failing = write(&t, "mail", Some("b")).await;
    let (relay, [search]) = relay_for(&t.db, ["search"]);
    let mail = MemoryDelivery::new();
    mail.fail_when(move |event: &Model| {
        (event.sequence == failing).then(|| DeliveryError::failed("refused"))
    });
    let relay = relay.subscribe(Subscription::new("mail", mail.clone()).topics(["mail"]));
    assert_eq!(flush(&relay).await.delivered, 6);
    mail.take();
    search.take();

    assert_eq!(
        relay
            .subscription("mail")
            .await
            .unwrap()
            .replay()
            .to_another_receiver()
            .await
            .unwrap(),
        2
    );
    let replayed = mail.take();
    assert_eq!(sequences(&replayed), [first, second]);
    assert!(
        replayed
            .iter()
            .all(|event| event.headers.as_str().contains(REPLAY_HEADER))
    );

    let elsewhere = MemoryDelivery::new();
    let redirected = admin(&t)
        .subscription("mail")
        .await
        .unwrap()
        .relay_to(elsewhere.clone());
    assert_eq!(
        redirected
            .replay()
            .to_another_receiver()
            .sequences(second..)
            .await
            .unwrap(),
        1
    );
    assert_eq!(taken(&elsewhere), [second]);
    assert_eq!(flush(&relay).await.claimed, 0);
    assert!(search.events().is_empty());
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_rate_limit_slows_only_its_subscription(t: TestDb) {
    let written = write_keys(&t, ["k"; 5]).await;
    let (relay, [search]) = relay_for(&t.db, ["search"]);
    let mail = MemoryDelivery::new();
    let clock = TestClock::new();
    let relay = relay
        .subscribe(Subscription::new("mail", mail.clone()).rate_limit(2, HOUR))
        .clock(clock.clone());
    assert_eq!(flush(&relay).await.failed, 0);
    assert_eq!(taken(&search), written);
    assert_eq!(taken(&mail), written[..2]);
    assert_eq!(
        health_of(relay.health(), "mail").unwrap().state,
        ReceiverState::RateLimited
    );
    assert_eq!(
        (
            status_of(&t, "mail").await.pending,
            status_of(&t, "search").await.pending
        ),
        (3, 0)
    );

    clock.advance(31 * MINUTE);
    flush(&relay).await;
    assert_eq!(taken(&mail), written[2..3]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_subscription_that_hangs_or_is_unavailable_delays_no_other(t: TestDb) {
    let (relay, [healthy, down]) = relay_for(&t.db, ["healthy", "down"]);
    down.fail_when(|_: &Model| Some(DeliveryError::unavailable("refused").retry_after(MINUTE)));
    let (hanging, mut sends) = manual_delivery();
    let wakeup = Arc::new(InProcessWakeup::new());
    let clock = TestClock::new();
    let relay = relay
        .subscribe(Subscription::new("hanging", hanging))
        .wakeup(wakeup.clone())
        .clock(clock.clone());
    let handle = relay.start().await.unwrap();
    let mut written = Vec::new();
    for count in 1..=3 {
        written.extend(write_and_wake(&t, [message("a").ordering_key("k")], &wakeup).await);
        within(healthy.wait_for(count)).await;
    }

    for &sequence in &written {
        let send = sends.next().await;
        assert_eq!(send.event.sequence, sequence);
        send.answer.send(Ok(())).unwrap();
    }
    within(clock.until_idle()).await;
    assert_eq!(
        health_of(handle.health(), "down").unwrap().state,
        ReceiverState::Unavailable
    );
    assert!(handle.health().is_healthy);

    down.recover();
    clock.advance(2 * MINUTE);
    within(down.wait_for(3)).await;
    within(handle.stop()).await;
    assert_eq!(taken(&down), written);
    assert_eq!(taken(&healthy), written);
    assert_eq!(
        t.count("hare_delivery WHERE attempts > 0 OR published_at IS NULL")
            .await,
        0
    );
}
