//! Log messages about the state of the outbox at startup, and about a receiver's recovery.

use std::time::Duration;

use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::relay::Retention;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{MemoryDelivery, OutboxRelay};
use hare_seaorm_tests::bench::{SECOND, at, foreign_token, sequences, set, write_keys};
use hare_seaorm_tests::{TestDb, logs, on_backends, unique_name, within};

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_starting_relay_logs_the_leases_that_other_relays_hold(t: TestDb) {
    logs::listen();
    let [held, retried, ended, free] = write_keys(&t, [""; 4]).await;
    let dead = unique_name();
    let lease = |until| {
        format!(
            "leased_by = '{dead}', lease_token = {}, lease_until = {}",
            foreign_token(&t),
            at(&t, until)
        )
    };
    set(&t, held, &lease(40.0)).await;
    set(
        &t,
        retried,
        &format!("{}, next_attempt_at = {}", lease(20.0), at(&t, -1.0)),
    )
    .await;
    set(&t, ended, &lease(-1.0)).await;
    let receiver = MemoryDelivery::new();
    let relay = OutboxRelay::new(t.db.clone(), receiver.clone())
        .start()
        .await
        .unwrap();
    within(receiver.wait_for(2)).await;
    relay.stop().await;
    assert_eq!(sequences(&receiver.events()), [ended, free]);
    let line = logs::named("hare.events_held", &dead).await;
    assert_eq!(
        (line.fields["events"].as_str(), &line.fields["relays"]),
        ("2", &dead)
    );
    let ends_in: u64 = line.fields["ends_in_ms"].parse().unwrap();
    assert!((20_000..=40_000).contains(&ends_in), "{ends_in}");
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_start_and_the_end_of_an_outage_are_logged(t: TestDb) {
    logs::listen();
    write_keys(&t, [""]).await;
    let (receiver, clock, mark) = (MemoryDelivery::new(), TestClock::new(), unique_name());
    receiver.fail_next_with(DeliveryError::unavailable(mark.clone()));
    let relay = OutboxRelay::new(t.db.clone(), receiver).clock(clock.clone());
    relay.poll_once().await.unwrap();
    assert_eq!(logs::about(&mark)[0].name, "hare.receiver_unavailable");
    clock.advance(SECOND * 2);
    assert_eq!(relay.poll_once().await.unwrap().delivered, 1);
    let outage_ms: u64 = logs::named("hare.receiver_available", &"away_ms")
        .await
        .fields["away_ms"]
        .parse()
        .unwrap();
    assert!(outage_ms >= 2_000, "{outage_ms}");
}

#[on_backends(postgres)]
async fn an_outbox_without_retention_logs_a_warning_at_a_million_events(t: TestDb) {
    logs::listen();
    // The table is faster to fill without these indexes. Those of pending events stay, or each
    // query of the relay would scan the table.
    t.execute("DROP INDEX hare_outbox_id, hare_outbox_idempotency_key")
        .await;
    t.execute(
        "INSERT INTO hare_outbox (id, topic, payload, headers, published_at) \
         SELECT (SELECT gen_random_uuid()), 'a', '1', '{}', now() FROM generate_series(1, 999999)",
    )
    .await;
    let run = async |relay: OutboxRelay, receiver: &MemoryDelivery, clock: TestClock| {
        write_keys(&t, [""]).await;
        let relay = relay
            .accept(hare_seaorm::capture::Finding::MissingUniqueKey)
            .clock(clock.clone())
            .start()
            .await
            .unwrap();
        within(receiver.wait_for(1)).await;
        clock.advance(Duration::from_secs(60));
        relay
    };
    let receiver = MemoryDelivery::new();
    let kept = Retention::new().published(Duration::from_secs(1_000_000));
    let relay = OutboxRelay::new(t.db.clone(), receiver.clone()).retention(kept);
    run(relay, &receiver, TestClock::new()).await.stop().await;
    assert!(
        logs::about(&"outbox")
            .iter()
            .all(|line| line.name != "hare.outbox_grows")
    );
    let receiver = MemoryDelivery::new();
    let relay = run(
        OutboxRelay::new(t.db.clone(), receiver.clone()),
        &receiver,
        TestClock::new(),
    )
    .await;
    assert_eq!(
        logs::named("hare.outbox_grows", &"hare_outbox").await.level,
        tracing::Level::WARN
    );
    relay.stop().await;
}
