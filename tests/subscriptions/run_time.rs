//! Subscriptions that are created at run time, and served through `serve_subscriptions`.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hare_seaorm::relay::ReceiverState;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{InProcessWakeup, MemoryDelivery, Subscription};
use hare_seaorm_tests::bench::{
    MINUTE, UNPUBLISHED, is_for, manual_delivery, message, write_and_wake, write_keys,
};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::subscriptions::{
    admin, empty_relay, flush, health_of, relay_for, status_of, taken,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, logs, numbers, on_backends, unique_name, within};

/// Counts the statements of a relay that serves all subscriptions, from its start through one event
/// for the subscription `busy` to one run of each periodic task.
async fn statements_of_a_run(t: &TestDb) -> usize {
    let mut db = t.another_pool(4).await;
    let statements = Statements::watch(&mut db);
    let delivery = MemoryDelivery::new();
    let shared = delivery.clone();
    let wakeup = Arc::new(InProcessWakeup::new());
    let clock = TestClock::new();
    let handle = empty_relay(&db)
        .serve_subscriptions("*", move |name| Subscription::new(name, shared.clone()))
        .poll_interval(MINUTE)
        .wakeup(wakeup.clone())
        .clock(clock.clone())
        .start()
        .await
        .unwrap();
    within(clock.until_idle()).await;
    let written = write_and_wake(t, [message("busy")], &wakeup).await;
    within(delivery.wait_for(1)).await;
    within(clock.until_idle()).await;
    let until_idle = statements.take_all().len();

    clock.advance(2 * MINUTE);
    let labels = [
        "checking for pending events",
        "measuring the lag",
        "recording served subscriptions",
    ];
    let mut periodic = Vec::new();
    eventually(async || {
        periodic.extend(statements.take_all());
        let has_run = |label: &&str| periodic.iter().any(|sql| is_for(sql, label));
        labels.iter().all(has_run)
    })
    .await;
    within(handle.stop()).await;
    assert_eq!(taken(&delivery), written);
    until_idle + periodic.len() + statements.take_all().len()
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_running_relay_serves_a_subscription_from_its_creation_to_its_removal(t: TestDb) {
    let (delivery, mut sends) = manual_delivery();
    let delivery = Arc::new(delivery);
    let definitions = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&definitions);
    let wakeup = Arc::new(InProcessWakeup::new());
    let handle = empty_relay(&t.db)
        .serve_subscriptions("customer-*", move |name| {
            counter.fetch_add(1, Ordering::SeqCst);
            Subscription::new(name, Arc::clone(&delivery))
        })
        .wakeup(wakeup.clone())
        .start()
        .await
        .unwrap();
    // The first customer must not get this event.
    write_and_wake(&t, [message("order")], &wakeup).await;
    eventually(async || t.count(UNPUBLISHED).await == 0).await;

    let admin = admin(&t).wakeup(wakeup.clone());
    for (name, topic) in [
        ("customer-7", "order"),
        ("customer-8", "idle"),
        ("Customer-7", "order"),
    ] {
        assert!(
            admin
                .create_subscription(name)
                .topics([topic])
                .await
                .unwrap(),
            "{name}"
        );
    }
    assert!(
        !admin
            .create_subscription("customer-7")
            .topics(["order"])
            .await
            .unwrap()
    );
    let error = admin
        .create_subscription("customer-7")
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("already exists with the topics `order`"),
        "{error}"
    );

    for _ in 0..2 {
        let written = write_and_wake(&t, [message("other"), message("order")], &wakeup).await;
        let send = sends.next().await;
        assert_eq!(send.event.sequence, written[1]);
        send.answer.send(Ok(())).unwrap();
    }
    eventually(async || status_of(&t, "customer-7").await.pending == 0).await;
    assert_eq!(
        status_of(&t, "Customer-7").await.pending,
        2,
        "the pattern does not match it"
    );
    assert_eq!(definitions.load(Ordering::SeqCst), 1);

    assert_eq!(admin.remove_subscription("customer-7").await.unwrap(), 0);
    within(sends.closed.acquire()).await.unwrap().forget();
    write_and_wake(&t, [message("order")], &wakeup).await;
    eventually(async || t.count(UNPUBLISHED).await == 0).await;
    within(handle.stop()).await;
    assert!(sends.is_empty());
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_invalid_definition_keeps_its_events_and_delays_no_other_subscription(t: TestDb) {
    logs::listen();
    let name = unique_name();
    admin(&t).create_subscription(name.as_str()).await.unwrap();
    let customer = MemoryDelivery::new();
    let shared = customer.clone();
    let version = Arc::new(AtomicUsize::new(0));
    let current = Arc::clone(&version);
    // `search` matches the pattern too, but its declaration takes precedence.
    let (relay, [search]) = relay_for(&t.db, ["search"]);
    let relay = relay.serve_subscriptions("*", move |name| {
        let subscription = Subscription::new(name, shared.clone());
        match current.load(Ordering::SeqCst) {
            0 => panic!("no such customer"),
            1 => Subscription::new("another name", shared.clone()),
            2 => subscription.topics(["order"]),
            3 => subscription.concurrency(0),
            _ => subscription,
        }
    });
    let mut written = Vec::new();
    for _ in 0..4 {
        written.extend(write_keys(&t, ["k"]).await);
        assert_eq!(flush(&relay).await.claimed, 1);
        assert_eq!(
            health_of(relay.health(), &name).unwrap().state,
            ReceiverState::Unserved
        );
        version.fetch_add(1, Ordering::SeqCst);
    }
    assert_eq!(taken(&search), written);
    let line = logs::named("hare.subscription_invalid", &name).await;
    assert!(
        line.fields["error"].contains("no such customer"),
        "{line:?}"
    );

    flush(&relay).await;
    assert_eq!(taken(&customer), written);
    assert_eq!(
        health_of(relay.health(), &name).unwrap().state,
        ReceiverState::Idle
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_thousand_idle_subscriptions_cost_about_as_many_statements_as_one(t: TestDb) {
    admin(&t)
        .create_subscription("busy")
        .topics(["busy"])
        .await
        .unwrap();
    let alone = statements_of_a_run(&t).await;
    t.execute(&format!(
        "INSERT INTO hare_subscription \
         (outbox, name, topics, start_mode, is_started, revision, created_at) \
         SELECT s.outbox, n, '[\"idle\"]', s.start_mode, s.is_started, n, s.created_at \
         FROM hare_subscription AS s, {}",
        numbers(1_000)
    ))
    .await;
    let with_idle = statements_of_a_run(&t).await;
    assert!(
        with_idle <= alone + 20,
        "{alone} statements alone, and {with_idle} with the idle subscriptions"
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn one_of_several_concurrent_calls_creates_the_subscription(t: TestDb) {
    let admin = admin(&t);
    for name in ["first", "second", "third"] {
        let calls = (0..6).map(|_| admin.create_subscription(name).into_future());
        let results = futures_util::future::try_join_all(calls).await.unwrap();
        assert_eq!(results.iter().filter(|&&is_new| is_new).count(), 1);
    }
}
