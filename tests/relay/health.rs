//! A relay reports its health from memory, without a query.

use std::sync::Arc;
use std::time::Duration;

use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::relay::{ReceiverState, RelayHealth};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{InProcessWakeup, MemoryDelivery, OutboxWakeup, RelayHandle, TopicRouter};
use hare_seaorm_tests::bench::{
    MINUTE, SECOND, Seen, at, is_background, manual_delivery, message, relay, relay_with_clock,
    set, write, write_and_wake,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend, within};
use sea_orm::{ConnectionTrait, DatabaseConnection};
use serde_json::{Value, json};

/// How often a relay measures the lag.
const MEASUREMENT_INTERVAL: Duration = Duration::from_secs(5);

/// Starts a relay, and waits until it is idle.
async fn start_idle(db: &DatabaseConnection) -> (RelayHandle, TestClock) {
    let (relay, clock) = relay_with_clock(db, MemoryDelivery::new());
    let handle = relay.start().await.unwrap();
    within(clock.until_idle()).await;
    (handle, clock)
}

/// Returns the state of the first receiver, and its number of events in flight.
fn activity(handle: &RelayHandle) -> (ReceiverState, usize) {
    let receiver = handle.health().receivers.remove(0);
    (receiver.state, receiver.in_flight)
}

/// Advances `clock` from one measurement to the next until `is_reached`.
async fn advance_until(
    handle: &RelayHandle,
    clock: &TestClock,
    is_reached: impl Fn(&RelayHealth) -> bool,
) {
    eventually(async || {
        let is_done = is_reached(&handle.health());
        if !is_done {
            clock.advance(MEASUREMENT_INTERVAL);
        }
        is_done
    })
    .await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_state_follows_a_receiver_through_an_outage(t: TestDb) {
    let (delivery, mut sends) = manual_delivery();
    let wakeup = Arc::new(InProcessWakeup::new());
    let (relay, clock) = relay_with_clock(&t.db, delivery);
    let handle = relay.wakeup(wakeup.clone()).start().await.unwrap();
    within(clock.until_idle()).await;
    assert_eq!(activity(&handle), (ReceiverState::Idle, 0));

    write_and_wake(&t, [message("a"), message("a")], &wakeup).await;
    let [first, second] = [sends.next().await, sends.next().await];
    assert_eq!(activity(&handle), (ReceiverState::Delivering, 2));

    first.answer.send(Ok(())).unwrap();
    second
        .answer
        .send(Err(
            DeliveryError::unavailable("refused").retry_after(MINUTE)
        ))
        .unwrap();
    within(clock.until_idle()).await;
    assert_eq!(activity(&handle), (ReceiverState::Unavailable, 0));
    assert!(
        handle.health().is_healthy,
        "an outage of a receiver is no fault of the relay"
    );

    clock.advance(MINUTE);
    let probe = sends.next().await;
    assert_eq!(activity(&handle), (ReceiverState::Unavailable, 1));
    probe.answer.send(Ok(())).unwrap();
    within(clock.until_idle()).await;
    assert_eq!(activity(&handle), (ReceiverState::Idle, 0));
    within(handle.stop()).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_failed_poll_makes_the_relay_unhealthy_until_a_claim_succeeds(t: TestDb) {
    let wakeup = Arc::new(InProcessWakeup::new());
    let (relay, clock) = relay_with_clock(&t.db, MemoryDelivery::new());
    let handle = relay.wakeup(wakeup.clone()).start().await.unwrap();
    within(clock.until_idle()).await;
    assert!(handle.health().is_healthy);

    t.execute("ALTER TABLE hare_outbox RENAME TO elsewhere")
        .await;
    wakeup.signal(&[]).await.unwrap();
    eventually(async || activity(&handle).0 == ReceiverState::PollFailed).await;
    let health = handle.health();
    assert!(health.is_running && !health.is_healthy, "{health:?}");

    t.execute("ALTER TABLE elsewhere RENAME TO hare_outbox")
        .await;
    wakeup.signal(&[]).await.unwrap();
    eventually(async || activity(&handle).0 == ReceiverState::Idle).await;
    assert!(handle.health().is_healthy);
    within(handle.stop()).await;
}

// The poll interval is a day, so only the relay's background queries can prove the connection.
#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_idle_relay_is_healthy_only_while_the_database_answers(t: TestDb) {
    let (db, gate) = t.gated_pool(2).await;
    let (handle, clock) = start_idle(&db).await;
    let before = handle.health().last_round_trip_at;
    clock.advance(MINUTE);
    eventually(async || handle.health().is_healthy).await;
    assert!(handle.health().last_round_trip_at > before);

    gate.close();
    advance_until(&handle, &clock, |health| !health.is_healthy).await;
    // This call returns although the relay's queries hang.
    let during_outage = handle.health();
    gate.open();
    assert!(
        during_outage.is_running && during_outage.last_round_trip_at.is_some(),
        "{during_outage:?}"
    );

    eventually(async || handle.health().is_healthy).await;
    within(handle.stop()).await;
}

#[on_every_backend]
async fn pending_events_and_lag_are_measured_per_receiver(t: TestDb) {
    write(&t, "mail", None).await;
    let oldest = write(&t, "mail", None).await;
    set(&t, oldest, &format!("created_at = {}", at(&t, -100.0))).await;
    let dead = write(&t, "mail", None).await;
    set(
        &t,
        dead,
        &format!("created_at = {0}, dead_lettered_at = {0}", at(&t, -9_000.0)),
    )
    .await;
    let scheduled = write(&t, "reminder", None).await;
    set(
        &t,
        scheduled,
        &format!("next_attempt_at = {}", at(&t, 3_600.0)),
    )
    .await;
    write(&t, "delivered", None).await;
    write(&t, "excluded", None).await;
    let mail = MemoryDelivery::new();
    mail.fail_next_with(DeliveryError::unavailable("refused").retry_after(10 * MINUTE));
    let router = TopicRouter::new()
        .route("mail", mail)
        .route("reminder", MemoryDelivery::new())
        .default_route(MemoryDelivery::new());
    let (relay, clock) = relay_with_clock(&t.db, router);
    let handle = relay.exclude_topics(["excluded"]).start().await.unwrap();
    for receiver in handle.health().receivers {
        assert_eq!((receiver.pending, receiver.lag), (None, None));
    }

    within(clock.until_idle()).await;
    clock.advance(MEASUREMENT_INTERVAL);
    eventually(async || {
        handle
            .health()
            .receivers
            .iter()
            .all(|receiver| receiver.pending.is_some())
    })
    .await;
    let health = handle.health();
    let pending = Vec::from_iter(
        health
            .receivers
            .iter()
            .map(|receiver| (receiver.name.as_str(), receiver.pending)),
    );
    assert_eq!(
        pending,
        [
            ("mail", Some(2)),
            ("reminder", Some(1)),
            ("default", Some(0))
        ]
    );
    let lags = Vec::from_iter(
        health
            .receivers
            .iter()
            .map(|receiver| receiver.lag.unwrap()),
    );
    assert!((104 * SECOND..200 * SECOND).contains(&lags[0]), "{lags:?}");
    assert_eq!(lags[1..], [Duration::ZERO; 2]);
    assert!(health.is_healthy, "{health:?}");
    let lag_ms = serde_json::to_value(&health).unwrap()["receivers"][0]["lag_ms"].as_u64();
    assert_eq!(lag_ms.map(u128::from), Some(lags[0].as_millis()));
    within(handle.stop()).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_lag_is_unknown_while_it_cannot_be_measured(t: TestDb) {
    let (handle, clock) = start_idle(&t.db).await;
    let is_measured = |health: &RelayHealth| health.receivers[0].lag.is_some();
    advance_until(&handle, &clock, is_measured).await;
    t.execute("ALTER TABLE hare_outbox RENAME TO elsewhere")
        .await;
    advance_until(&handle, &clock, |health| !is_measured(health)).await;
    assert_eq!(handle.health().receivers[0].pending, None);
    t.execute("ALTER TABLE elsewhere RENAME TO hare_outbox")
        .await;
    advance_until(&handle, &clock, is_measured).await;
    within(handle.stop()).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn health_runs_no_query(t: TestDb) {
    let mut db = t.another_pool(1).await;
    let mut seen = Seen::watch(&mut db);
    let (handle, _clock) = start_idle(&db).await;
    seen.drain();
    for _ in 0..100 {
        assert!(handle.health().is_healthy);
    }
    // The pool has one connection, so this waits for any query that the calls have started.
    db.execute_unprepared("SELECT 1").await.unwrap();
    let statements = seen.drain();
    // A background task may have run once in the meantime.
    assert!(statements.len() < 5, "{statements:#?}");
    assert!(
        statements.iter().all(|sql| is_background(sql)),
        "{statements:#?}"
    );
    within(handle.stop()).await;
}

#[tokio::test]
async fn a_relay_is_running_until_it_is_stopped_or_its_last_handle_is_dropped() {
    let t = TestDb::new(Backend::Sqlite).await;
    let relay = relay(&t.db, MemoryDelivery::new());
    let flags = |health: RelayHealth| (health.is_running, health.is_healthy);
    relay.poll_once().await.unwrap();
    assert!(relay.health().last_round_trip_at.is_some());
    assert_eq!(flags(relay.health()), (false, false));

    let handle = relay.start().await.unwrap();
    assert_eq!(flags(handle.health()), (true, true));
    within(handle.stop()).await;
    assert_eq!(flags(handle.health()), (false, false));

    let handle = relay.start().await.unwrap();
    let clone = handle.clone();
    drop(handle);
    tokio::task::yield_now().await;
    assert!(clone.health().is_running);
    drop(clone);
    eventually(async || !relay.health().is_running).await;
}

#[tokio::test]
async fn a_relay_without_a_handle_reports_its_health() {
    let t = TestDb::new(Backend::Sqlite).await;
    let relay = relay(&t.db, MemoryDelivery::new());
    let until_healthy = eventually(async || relay.health().is_healthy);
    within(relay.run_until(until_healthy)).await.unwrap();
    assert!(!relay.health().is_running);
}

#[tokio::test]
async fn the_json_names_are_stable() {
    let t = TestDb::new(Backend::Sqlite).await;
    let health = relay(&t.db, MemoryDelivery::new()).health();
    let expected = json!({
        "outbox": "hare_outbox",
        "is_running": false,
        "is_healthy": false,
        "last_round_trip_at": null,
        "receivers": [
            { "name": "default", "state": "idle", "in_flight": 0, "pending": null, "lag_ms": null }
        ],
    });
    assert_eq!(json!(health), expected);

    let names = [
        "idle",
        "delivering",
        "rate_limited",
        "unavailable",
        "poll_failed",
        "starting",
        "unserved",
        "start_failed",
        "disabled",
    ];
    assert_eq!(json!(ReceiverState::ALL), json!(names));
    let states = ReceiverState::ALL.iter();
    assert_eq!(Vec::from_iter(states.map(|state| state.as_str())), names);
}

#[tokio::test]
async fn the_http_status_is_200_if_the_relay_is_healthy_and_503_otherwise() {
    let t = TestDb::new(Backend::Sqlite).await;
    let (handle, _clock) = start_idle(&t.db).await;
    let running = handle.health();
    within(handle.stop()).await;
    for (health, status) in [
        (running, StatusCode::OK),
        (handle.health(), StatusCode::SERVICE_UNAVAILABLE),
    ] {
        let expected = json!(health);
        let response = health.into_response();
        assert_eq!(response.status(), status);
        assert_eq!(response.headers()[header::CONTENT_TYPE], "application/json");
        assert_eq!(response.headers()[header::CACHE_CONTROL], "no-store");
        let body = axum::body::to_bytes(response.into_body(), usize::MAX).await;
        let body: Value = serde_json::from_slice(&body.unwrap()).unwrap();
        assert_eq!(body, expected);
    }
}
