//! A running relay follows a trickle of commits with few statements, and misses no event.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hare_seaorm::testing::TestClock;
use hare_seaorm::{InProcessWakeup, MemoryDelivery, OutboxRelay, Subscription};
use hare_seaorm_tests::bench::{
    MINUTE, SECOND, UNPUBLISHED, is_for, manual_delivery, message, relay, sequences, set,
    write_and_wake, write_messages,
};
use hare_seaorm_tests::database::on_server;
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, within};

const LONE_EVENTS: usize = 40;

/// Starts `relay`, and writes [`LONE_EVENTS`] events, each after the previous one has been settled
/// in `queue` and the relay is idle. Returns the relay's statements for them.
async fn statements_for_lone_events(
    t: &TestDb,
    relay: OutboxRelay,
    statements: &Statements,
    deliveries: &[MemoryDelivery],
    queue: &str,
) -> Vec<String> {
    let wakeup = Arc::new(InProcessWakeup::new());
    let clock = TestClock::new();
    let relay = relay.wakeup(wakeup.clone()).clock(clock.clone());
    let handle = relay.start().await.unwrap();
    let pending = format!("{queue} WHERE published_at IS NULL");
    for number in 0..=LONE_EVENTS {
        let event = message("order").ordering_key(number.to_string());
        write_and_wake(t, [event], &wakeup).await;
        for delivery in deliveries {
            within(delivery.wait_for(number + 1)).await;
        }
        eventually(async || t.count(&pending).await == 0).await;
        within(clock.until_idle()).await;
        // The first event does not count, because the relay is still starting.
        if number == 0 {
            statements.take_all();
        }
    }
    within(handle.stop()).await;
    statements.take_all()
}

/// Asserts that each of `deliveries` took a claim, a settle and a check of the queue, and no lookup
/// of its key.
#[track_caller]
fn assert_cheap(statements: &[String], deliveries: usize) {
    let count = |label| statements.iter().filter(|sql| is_for(sql, label)).count();
    assert_eq!(count("recording deliveries"), deliveries);
    let claims = count("claiming events");
    assert!(claims <= deliveries + 4, "{claims} claims");
    // The queue is checked a second time if a batch takes longer than the quiet time.
    let checks = count("looking for the next due time");
    assert!(checks <= 2 * deliveries, "{checks} checks");
    let is_key_lookup = |sql: &&String| sql.contains("k.ordering_key");
    assert_eq!(statements.iter().find(is_key_lookup), None);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_lone_event_takes_one_claim(t: TestDb) {
    let mut db = t.another_pool(4).await;
    let statements = Statements::watch(&mut db);
    let delivery = MemoryDelivery::new();
    let relay = relay(&db, delivery.clone());
    let seen = statements_for_lone_events(&t, relay, &statements, &[delivery], "hare_outbox").await;
    assert_cheap(&seen, LONE_EVENTS);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_direct_relay_rules_out_subscriptions_without_a_query(t: TestDb) {
    let mut db = t.another_pool(4).await;
    let statements = Statements::watch(&mut db);
    let relay = relay(&db, MemoryDelivery::new());
    relay.poll_once().await.unwrap();
    statements.take_all();
    write_messages(&t, [message("order")]).await;
    assert_eq!(relay.poll_once().await.unwrap().delivered, 1);
    let is_lookup = |sql: &String| is_for(sql, "looking for subscriptions");
    assert!(!statements.take_all().iter().any(is_lookup));
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_lone_event_takes_one_claim_per_subscription(t: TestDb) {
    let mut db = t.another_pool(4).await;
    let statements = Statements::watch(&mut db);
    let mut relay = OutboxRelay::with_subscriptions(db).poll_interval(60 * MINUTE);
    let mut deliveries = Vec::new();
    for name in ["mail", "partner", "search"] {
        let delivery = MemoryDelivery::new();
        relay = relay.subscribe(Subscription::new(name, delivery.clone()));
        deliveries.push(delivery);
    }
    relay.register_subscriptions().await.unwrap();
    let seen =
        statements_for_lone_events(&t, relay, &statements, &deliveries, "hare_delivery").await;
    assert_cheap(&seen, 3 * LONE_EVENTS);
}

/// Commits an event while the earlier event of its key is in flight, and waits for its delivery.
/// If `assignments` is set, it is applied to the blocked event.
async fn deliver_blocked_event(t: &TestDb, assignments: Option<&str>) {
    let (delivery, mut sends) = manual_delivery();
    let wakeup = Arc::new(InProcessWakeup::new());
    let relay = relay(&t.db, delivery).wakeup(wakeup.clone());
    let handle = relay.start().await.unwrap();
    let keyed = |key: &str| message("order").ordering_key(key);
    write_and_wake(t, [keyed("a")], &wakeup).await;
    let head = sends.next().await;

    // The send of the other key shows that a claim has used up the signal. It stays in flight, so
    // that only the end of the head can cause the next claim.
    let written = write_and_wake(t, [keyed("a"), keyed("b")], &wakeup).await;
    let other = sends.next().await;
    assert_eq!(other.event.sequence, written[1]);
    if let Some(assignments) = assignments {
        set(t, written[0], assignments).await;
    }

    head.answer.send(Ok(())).unwrap();
    let follower = sends.next().await;
    assert_eq!(follower.event.sequence, written[0]);
    for send in [follower, other] {
        send.answer.send(Ok(())).unwrap();
    }
    within(handle.stop()).await;
    assert_eq!(t.count(UNPUBLISHED).await, 0);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_event_behind_one_in_flight_is_delivered_without_a_poll(t: TestDb) {
    deliver_blocked_event(&t, None).await;
}

#[on_every_backend]
async fn a_parked_event_behind_one_in_flight_is_delivered_without_a_poll(t: TestDb) {
    let zone = if t.backend.is_mysql_family() {
        ""
    } else {
        "+00:00"
    };
    let park = format!("next_attempt_at = '9999-01-01 00:00:00.000001{zone}'");
    deliver_blocked_event(&t, Some(&park)).await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_scheduled_event_is_delivered_without_a_poll(t: TestDb) {
    let delivery = MemoryDelivery::new();
    let wakeup = Arc::new(InProcessWakeup::new());
    let relay = relay(&t.db, delivery.clone()).wakeup(wakeup.clone());
    let handle = relay.start().await.unwrap();
    let scheduled = || message("reminder").not_before(chrono::Utc::now() + SECOND / 2);
    write_and_wake(&t, [message("order")], &wakeup).await;
    within(delivery.wait_for(1)).await;

    // The claim for this signal is empty.
    write_and_wake(&t, [scheduled()], &wakeup).await;
    within(delivery.wait_for(2)).await;
    // The claim for this one finds an event, and no empty claim follows.
    write_and_wake(&t, [scheduled(), message("order")], &wakeup).await;
    within(delivery.wait_for(4)).await;
    within(handle.stop()).await;
}

#[on_backends(postgres)]
async fn a_batch_is_released_if_its_large_payloads_cannot_be_read(t: TestDb) {
    /// The label of a statement, and how a column is renamed after it.
    const STEPS: [(&str, &str); 2] = [
        ("claiming events", "payload TO hidden"),
        ("reading large payloads", "hidden TO payload"),
    ];
    let large = || hare_seaorm::OutboxMessage::new("order", &"x".repeat(10_000)).unwrap();
    let written = write_messages(&t, [large(), large()]).await;
    let mut db = t.another_pool(1).await;
    let steps_done = Arc::new(AtomicUsize::new(0));
    let (step, url) = (Arc::clone(&steps_done), t.url.clone());
    db.set_metric_callback(move |info| {
        if let Some((label, rename)) = STEPS.get(step.load(Ordering::SeqCst))
            && is_for(&info.statement.sql, label)
        {
            let sql = format!("ALTER TABLE hare_outbox RENAME COLUMN {rename}");
            // The callback is synchronous, so the other session needs a thread.
            let run = || on_server(&url, &[sql]).unwrap();
            std::thread::scope(|scope| scope.spawn(run).join().unwrap());
            step.fetch_add(1, Ordering::SeqCst);
        }
    });
    let delivery = MemoryDelivery::new();
    let clock = TestClock::new();
    let relay = relay(&db, delivery.clone())
        .memory_budget(100_000)
        .lease(60 * MINUTE)
        .clock(clock.clone());
    let handle = relay.start().await.unwrap();
    eventually(async || steps_done.load(Ordering::SeqCst) == STEPS.len()).await;
    // Skip the backoff after the failure. These steps add up to far less than the lease.
    eventually(async || {
        clock.advance(SECOND / 10);
        delivery.events().len() == written.len()
    })
    .await;
    within(handle.stop()).await;
    let mut delivered = sequences(&delivery.take());
    delivered.sort_unstable();
    assert_eq!(delivered, written);
}
