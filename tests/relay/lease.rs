//! A relay renews its leases during a delivery, and never takes back a lease that it has lost.

use std::sync::Arc;

use hare_seaorm::MemoryDelivery;
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Model;
use hare_seaorm::testing::TestClock;
use hare_seaorm_tests::bench::{
    MINUTE, SECOND, Seen, at, foreign_token, manual_delivery, relay, relay_with_clock, row,
    sequences, set, write_keys,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, TestDb, logs, on_backends, on_every_backend, within};
use sea_orm::{ConnectOptions, Database, TransactionTrait};

const RENEWAL: &str = "renewing leases";

/// Returns the assignments with which another relay takes over an event.
fn taken_over(t: &TestDb) -> String {
    format!(
        "lease_token = {}, lease_until = {}",
        foreign_token(t),
        at(t, 3600.0)
    )
}

/// Waits until the relay that sent this event has logged the loss of a lease.
async fn until_loss_is_logged(sent: &Model) {
    let token = sent.lease_token.unwrap();
    within(async {
        while logs::about(&token).is_empty() {
            tokio::task::yield_now().await;
        }
    })
    .await;
}

/// Advances `clock` by a third of a three-minute lease, and waits until every lease was extended.
pub(super) async fn until_renewed(t: &TestDb, clock: &TestClock) {
    let leases = async || Vec::from_iter(t.outbox().await.into_iter().map(|row| row.lease_until));
    let before = leases().await;
    clock.advance(MINUTE + SECOND);
    eventually(async || {
        std::iter::zip(leases().await, &before).all(|(after, before)| after > *before)
    })
    .await;
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn leases_are_renewed_while_handlers_hold_every_connection(t: TestDb) {
    write_keys(&t, [""; 10]).await;
    let pool = t.another_pool(10).await;
    let (delivery, mut sends) = manual_delivery();
    let (first, clock) = relay_with_clock(&pool, delivery);
    let first = first.lease(3 * MINUTE);
    let polling = tokio::spawn(async move { first.poll_once().await });
    let (mut in_flight, mut transactions) = (Vec::new(), Vec::new());
    for _ in 0..10 {
        in_flight.push(sends.next().await);
        transactions.push(pool.begin().await.unwrap());
    }
    let (second, others_clock) = relay_with_clock(&t.db, MemoryDelivery::new());
    for round in 0..4 {
        if round == 2 {
            // The deliveries end, but recording them has to wait for a connection too.
            in_flight
                .drain(..)
                .for_each(|send| send.answer.send(Ok(())).unwrap());
        }
        until_renewed(&t, &clock).await;
        others_clock.advance(MINUTE);
        assert_eq!(second.poll_once().await.unwrap().claimed, 0);
    }
    drop(transactions);
    assert_eq!(within(polling).await.unwrap().unwrap().delivered, 10);
}

#[hare_seaorm_tests::needs_services]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_spare_connection_has_the_session_settings_of_the_pool() {
    let t = TestDb::new(Backend::Postgres).await;
    write_keys(&t, [""]).await;
    // The relay finds the table only through its `search_path`.
    t.execute("CREATE SCHEMA tenant; ALTER TABLE hare_outbox SET SCHEMA tenant")
        .await;
    let mut options = ConnectOptions::new(&t.url);
    options.max_connections(1).set_schema_search_path("tenant");
    let pool = Database::connect(options).await.unwrap();
    hare_seaorm_migration::install(&pool).await.unwrap();
    let (delivery, mut sends) = manual_delivery();
    let (relay, clock) = relay_with_clock(&pool, delivery);
    let relay = relay.lease(3 * MINUTE);
    let polling = tokio::spawn(async move { relay.poll_once().await });
    let send = sends.next().await;
    let held = pool.begin().await.unwrap();
    clock.advance(MINUTE + SECOND);
    let is_renewed = format!("tenant.hare_outbox WHERE lease_until > {}", at(&t, 200.0));
    eventually(async || t.count(&is_renewed).await > 0).await;
    held.rollback().await.unwrap();
    send.answer.send(Ok(())).unwrap();
    assert_eq!(within(polling).await.unwrap().unwrap().delivered, 1);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_lease_is_renewed_three_times_per_length_while_delivering(t: TestDb) {
    let [event, behind] = write_keys(&t, ["a", "a"]).await;
    let mut db = t.another_pool(3).await;
    let mut seen = Seen::watch(&mut db);
    let (delivery, mut sends) = manual_delivery();
    let (first, clock) = relay_with_clock(&db, delivery);
    let first = first.lease(3 * MINUTE);
    let polling = tokio::spawn(async move { first.poll_once().await });
    let send = sends.next().await;
    let receiver = MemoryDelivery::new();
    let (second, others_clock) = relay_with_clock(&t.db, receiver.clone());
    for _ in 0..4 {
        let before = (
            row(&t, event).await.lease_until,
            row(&t, behind).await.lease_until,
        );
        clock.advance(MINUTE + SECOND);
        seen.wait_for(RENEWAL).await;
        let after = (
            row(&t, event).await.lease_until,
            row(&t, behind).await.lease_until,
        );
        assert!(
            after.0 > before.0 && after.1 > before.1,
            "{before:?} {after:?}"
        );
        others_clock.advance(MINUTE);
        assert_eq!(second.poll_once().await.unwrap().claimed, 0);
    }
    send.answer.send(Ok(())).unwrap();
    sends.next().await.answer.send(Ok(())).unwrap();
    assert_eq!(within(polling).await.unwrap().unwrap().delivered, 2);
    assert_eq!(receiver.events(), []);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_stolen_lease_is_not_taken_back_and_its_event_is_not_sent(t: TestDb) {
    logs::listen();
    let [event, behind] = write_keys(&t, ["a", "a"]).await;
    let mut db = t.another_pool(3).await;
    let mut seen = Seen::watch(&mut db);
    let (delivery, mut sends) = manual_delivery();
    let (relay, clock) = relay_with_clock(&db, delivery);
    let relay = relay.lease(3 * MINUTE);
    let polling = tokio::spawn(async move { relay.poll_once().await });
    let send = sends.next().await;
    set(&t, event, &taken_over(&t)).await;
    set(&t, behind, &taken_over(&t)).await;
    let before = [row(&t, event).await, row(&t, behind).await];
    clock.advance(MINUTE + SECOND);
    seen.wait_for(RENEWAL).await;
    until_loss_is_logged(&send.event).await;
    assert_eq!([row(&t, event).await, row(&t, behind).await], before);
    send.answer.send(Ok(())).unwrap();
    let outcome = within(polling).await.unwrap().unwrap();
    assert_eq!((outcome.claimed, outcome.delivered), (2, 1));
    assert!(sends.is_empty(), "another relay now holds the second event");
    // The other relay's send may have been overtaken, so it must not be recorded.
    let mut after = row(&t, behind).await;
    assert_ne!(after.lease_token, before[1].lease_token);
    after.lease_token = before[1].lease_token;
    assert_eq!(after, before[1]);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_event_that_is_taken_over_before_its_send_starts_is_not_sent(t: TestDb) {
    logs::listen();
    let [sent, taken] = write_keys(&t, ["", ""]).await;
    let mut db = t.another_pool(3).await;
    let mut seen = Seen::watch(&mut db);
    let (delivery, mut sends) = manual_delivery();
    let (relay, clock) = relay_with_clock(&db, delivery);
    let relay = relay.lease(3 * MINUTE).concurrency(1);
    let polling = tokio::spawn(async move { relay.poll_once().await });
    let send = sends.next().await;
    assert_eq!(send.event.sequence, sent);
    set(&t, taken, &taken_over(&t)).await;
    let before = row(&t, taken).await;
    clock.advance(MINUTE + SECOND);
    seen.wait_for(RENEWAL).await;
    until_loss_is_logged(&send.event).await;
    send.answer.send(Ok(())).unwrap();
    let outcome = within(polling).await.unwrap().unwrap();
    assert_eq!(
        (outcome.claimed, outcome.delivered, outcome.failed),
        (2, 1, 0)
    );
    assert!(sends.is_empty(), "another relay now holds the event");
    assert_eq!(row(&t, taken).await, before);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_failed_renewal_is_retried(t: TestDb) {
    let [event] = write_keys(&t, ["a"]).await;
    let mut db = t.another_pool(3).await;
    let mut seen = Seen::watch(&mut db);
    let (delivery, mut sends) = manual_delivery();
    let (relay, clock) = relay_with_clock(&db, delivery);
    let relay = relay.lease(3 * MINUTE);
    let polling = tokio::spawn(async move { relay.poll_once().await });
    let send = sends.next().await;
    t.execute("ALTER TABLE hare_outbox RENAME TO elsewhere")
        .await;
    clock.advance(MINUTE + SECOND);
    seen.wait_for(RENEWAL).await;
    t.execute("ALTER TABLE elsewhere RENAME TO hare_outbox")
        .await;
    let before = row(&t, event).await.lease_until;
    clock.advance(MINUTE + SECOND);
    seen.wait_for(RENEWAL).await;
    assert!(row(&t, event).await.lease_until > before);
    send.answer.send(Ok(())).unwrap();
    assert_eq!(within(polling).await.unwrap().unwrap().delivered, 1);
}

#[on_every_backend]
async fn an_event_whose_lease_has_expired_is_not_sent(t: TestDb) {
    let [_, behind, free] = write_keys(&t, ["a", "a", ""]).await;
    let (delivery, mut sends) = manual_delivery();
    let (relay, clock) = relay_with_clock(&t.db, delivery);
    let relay = relay.lease(3 * MINUTE).concurrency(1);
    let polling = tokio::spawn(async move { relay.poll_once().await });
    let send = sends.next().await;
    // A late renewal would make the lease valid again, so every renewal must fail.
    t.execute(match t.backend {
        Backend::Postgres => {
            "ALTER TABLE hare_outbox ADD CONSTRAINT no_renewal CHECK (lease_until IS NULL) NOT VALID"
        }
        Backend::MariaDb | Backend::MySql => {
            "CREATE TRIGGER no_renewal BEFORE UPDATE ON hare_outbox FOR EACH ROW \
             IF NEW.lease_until IS NOT NULL THEN SIGNAL SQLSTATE '45000'; END IF"
        }
        Backend::Sqlite => {
            "CREATE TRIGGER no_renewal BEFORE UPDATE ON hare_outbox \
             WHEN NEW.lease_until IS NOT NULL BEGIN SELECT RAISE(ABORT, 'no renewal'); END"
        }
    })
    .await;
    clock.advance(4 * MINUTE);
    send.answer.send(Ok(())).unwrap();
    let outcome = within(polling).await.unwrap().unwrap();
    assert_eq!((outcome.delivered, outcome.released), (1, 2));
    for sequence in [behind, free] {
        let row = row(&t, sequence).await;
        assert_eq!(
            (row.published_at, row.attempts, row.claims, row.lease_token),
            (None, 0, 0, None)
        );
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_lease_that_expires_in_mid_delivery_causes_a_duplicate_and_one_publication(t: TestDb) {
    let [event] = write_keys(&t, ["a"]).await;
    let (delivery, mut sends) = manual_delivery();
    let first = Arc::new(relay(&t.db, delivery));
    let polling = tokio::spawn({
        let first = Arc::clone(&first);
        async move { first.poll_once().await }
    });
    let send = sends.next().await;
    let receiver = MemoryDelivery::new();
    let (second, clock) = relay_with_clock(&t.db, receiver.clone());
    clock.advance(2 * MINUTE);
    assert_eq!(second.poll_once().await.unwrap().delivered, 1);
    assert_eq!(sequences(&receiver.take()), [event]);
    let published = row(&t, event).await;
    send.answer
        .send(Err(DeliveryError::failed("too late")))
        .unwrap();
    let outcome = within(polling).await.unwrap().unwrap();
    assert_eq!(
        (outcome.claimed, outcome.failed, outcome.dead_lettered),
        (1, 0, 0)
    );
    assert_eq!(
        row(&t, event).await,
        published,
        "the late failure changes nothing"
    );
}
