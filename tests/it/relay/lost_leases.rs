//! A key ends on its latest event, although a crash of the database undoes a claim or a record, or
//! another relay takes over a part of a lane. `tests/faults` has a real crash.

use std::sync::Arc;

use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Model;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{DeadLetterPolicy, MemoryDelivery};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend, within};

use super::bench::{
    MINUTE, ManualDelivery, Sends, at, execute_after, foreign_token, manual_delivery,
    manual_handler, relay, sequences,
};
use super::consumers::{LEASED, Mode, PUBLISHED};
use super::logs;

const NO_LEASE: &str = "lease_token = NULL, lease_until = NULL, leased_by = NULL, claims = 0";

/// Returns the assignments that undo the record of `event`, and keep its claim. The lease ends in
/// `seconds`.
fn undo_record(t: &TestDb, event: &Model, seconds: f64) -> String {
    let prefix = if t.backend == Backend::Postgres {
        ""
    } else {
        "x"
    };
    let token = event.lease_token.unwrap().simple();
    let until = at(t, seconds);
    format!(
        "published_at = NULL, claims = 1, lease_token = {prefix}'{token}', lease_until = {until}"
    )
}

/// Creates a delivery that is sent rounds, and one that is called individually.
const DELIVERIES: [fn() -> (ManualDelivery, Sends); 2] = [manual_delivery, manual_handler];

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_relay_that_claims_its_own_events_again_does_not_overlap_their_sends(t: TestDb) {
    logs::listen();
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        for (delivery, mut sends) in DELIVERIES.map(|create| create()) {
            let mut events = queue.write([0; 5]).await;
            let handle = queue.relay(delivery).start().unwrap();
            let in_flight = sends.next().await;
            for &event in events.iter().rev() {
                queue.set(event, NO_LEASE).await;
            }
            events.extend(queue.write([0]).await);
            logs::named("hare.leases_lost", &in_flight.event.lease_token.unwrap()).await;
            let other_key = queue.write([1]).await;
            assert_eq!(sequences(&sends.accept(1).await), other_key);

            in_flight.accept();
            assert_eq!(sequences(&sends.accept(6).await), events);
            within(handle.stop()).await;
            assert_eq!(queue.count("published_at IS NULL").await, 0);
        }
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_key_is_not_freed_while_another_claim_holds_it(t: TestDb) {
    logs::listen();
    let taken_over = format!(
        "lease_token = {}, lease_until = {}",
        foreign_token(&t),
        at(&t, 3600.0)
    );
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        let event = queue.write([0]).await[0];
        let (handler, mut sends) = manual_handler();
        let handle = queue.relay(handler).start().unwrap();
        let send = sends.next().await;
        queue.set(event, &taken_over).await;
        logs::named("hare.leases_lost", &send.accept().lease_token.unwrap()).await;
        within(handle.stop()).await;
        assert_eq!(
            [queue.count(PUBLISHED).await, queue.count(LEASED).await],
            [0, 1]
        );
    }
}

#[on_every_backend]
async fn a_lane_is_repeated_to_its_end_if_another_relay_has_repeated_its_head(t: TestDb) {
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        let events = queue.write([0; 2]).await;
        let clock = TestClock::new();
        let (delivery, mut sends) = manual_delivery();
        let first = queue.relay(delivery).clock(clock.clone());
        let polling = tokio::spawn(async move { first.poll_once().await });
        sends.accept(1).await;
        let last = sends.next().await;

        let receiver = MemoryDelivery::new();
        let others_clock = TestClock::new();
        others_clock.advance(61 * MINUTE);
        let second = queue.relay(receiver.clone()).clock(others_clock);
        assert_eq!(second.flush(1).await.unwrap().delivered, 1);
        clock.advance(61 * MINUTE);
        last.accept();
        within(polling).await.unwrap().unwrap();
        second.flush(10).await.unwrap();
        assert_eq!(sequences(&receiver.take()), events);
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_record_that_a_crash_has_undone_is_repeated_with_the_next_of_its_lane(t: TestDb) {
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        let events = queue.write([0; 2]).await;
        let (handler, mut sends) = manual_handler();
        let relay = queue.relay(handler);
        let polling = tokio::spawn(async move { relay.poll_once().await });
        let first = sends.next().await.accept();
        let second = sends.next().await;
        queue.until_count(PUBLISHED, 1).await;
        let undone = undo_record(&t, &first, 3_600.0);
        queue.set(events[0], &undone).await;
        second.accept();
        assert_eq!(within(polling).await.unwrap().unwrap().delivered, 2);
        assert_eq!(queue.count(PUBLISHED).await, 2);
    }
}

#[on_every_backend]
async fn a_lane_is_repeated_to_its_end_if_another_relay_has_repeated_undone_records(t: TestDb) {
    logs::listen();
    for (mode, recorded) in Mode::ALL
        .into_iter()
        .flat_map(|mode| [(mode, 1), (mode, 2)])
    {
        let queue = mode.queue(&t).await;
        let events = queue.write(vec![0; recorded + 1]).await;
        let published = queue.count(PUBLISHED).await;
        let (handler, mut sends) = manual_handler();
        let first = queue.relay(handler);
        let polling = tokio::spawn(async move { first.poll_once().await });
        let sent = sends.accept(recorded).await;
        let last = sends.next().await;
        let published = published + i64::try_from(recorded).unwrap();
        queue.until_count(PUBLISHED, published).await;
        for event in sent.iter().rev() {
            let undone = undo_record(&t, event, -1.0);
            queue.set(event.sequence, &undone).await;
        }

        let receiver = MemoryDelivery::new();
        let clock = TestClock::new();
        let second = queue.relay(receiver.clone()).clock(clock.clone());
        for _ in &sent {
            assert_eq!(second.flush(1).await.unwrap().delivered, 1);
        }
        assert_eq!(second.flush(1).await.unwrap().claimed, 0, "it is in flight");
        let token = last.accept().lease_token.unwrap();
        within(polling).await.unwrap().unwrap();
        clock.advance(61 * MINUTE);
        second.flush(10).await.unwrap();
        assert_eq!(sequences(&receiver.take()), events);
        logs::named("hare.leases_lost", &token).await;
    }
}

#[on_every_backend]
async fn an_undone_record_is_repeated_before_a_late_dead_letter_releases_its_key(t: TestDb) {
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        let events = queue.write([0; 2]).await;
        let (handler, mut sends) = manual_handler();
        let relay = queue
            .relay(handler)
            .dead_letter_policy("*", DeadLetterPolicy::Skip);
        let polling = tokio::spawn(async move { relay.poll_once().await });
        let first = sends.next().await.accept();
        let second = sends.next().await;
        queue.until_count(PUBLISHED, 1).await;
        queue.set(events[0], &undo_record(&t, &first, -1.0)).await;
        second.fail(DeliveryError::failed("no response").permanent());
        assert_eq!(within(polling).await.unwrap().unwrap().dead_lettered, 1);
        assert_eq!(queue.count(PUBLISHED).await, 1);
    }
}

#[on_backends(postgres)]
async fn a_dead_letter_is_not_recorded_if_an_undone_record_cannot_be_repeated(t: TestDb) {
    let queue = Mode::Direct.queue(&t).await;
    let events = queue.write([0; 2]).await;
    let (handler, mut sends) = manual_handler();
    let relay = queue
        .relay(handler)
        .dead_letter_policy("*", DeadLetterPolicy::Skip);
    let polling = tokio::spawn(async move { relay.poll_once().await });
    let first = sends.next().await.accept();
    let second = sends.next().await;
    queue.until_count(PUBLISHED, 1).await;
    let undone = undo_record(&t, &first, 3_600.0);
    queue.set(events[0], &undone).await;
    t.execute("ALTER TABLE hare_outbox ADD CHECK (published_at IS NULL)")
        .await;
    second.fail(DeliveryError::failed("no response").permanent());
    within(polling).await.unwrap().unwrap_err();
    assert_eq!(queue.count("dead_lettered_at IS NOT NULL").await, 0);
}

// After a switchover, a query can still reach the old primary, which has the record.
#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_late_record_repeats_an_earlier_one_that_an_outdated_query_has_found(t: TestDb) {
    let t = Arc::new(t);
    let queue = Mode::Direct.queue(&t).await;
    let events = queue.write([0; 2]).await;
    let undo = format!(
        "UPDATE hare_outbox SET published_at = NULL, attempts = 7, lease_until = {}, \
         lease_token = \
         (SELECT * FROM (SELECT lease_token FROM hare_outbox WHERE sequence = {} LIMIT 1) AS o)",
        at(&t, 7_200.0),
        events[1],
    );
    let mut db = t.another_pool(2).await;
    execute_after(&mut db, &t, "identifying delivered events", undo);
    let (handler, mut sends) = manual_handler();
    let relay = relay(&db, handler).lease(60 * MINUTE);
    let polling = tokio::spawn(async move { relay.poll_once().await });
    sends.accept(1).await;
    let last = sends.next().await;
    queue.until_count(PUBLISHED, 1).await;
    queue.set(events[1], "lease_until = created_at").await;
    last.accept();
    within(polling).await.unwrap().unwrap();
    let undone_and_published = format!("attempts = 7 AND {PUBLISHED}");
    assert_eq!(queue.count(&undone_and_published).await, 2);
}

// After a switchover, a query can still reach the old primary, which lacks the claim.
#[on_backends(postgres)]
async fn a_takeover_is_released_and_retried_if_its_query_does_not_find_the_claim(t: TestDb) {
    let t = Arc::new(t);
    let queue = Mode::Direct.queue(&t).await;
    let events = queue.write([0, 1]).await;
    queue.set(events[0], "claims = 1").await;
    let mut db = t.another_pool(2).await;
    let hide = format!(
        "UPDATE hare_outbox SET lease_token = {} WHERE claims = 2",
        foreign_token(&t)
    );
    execute_after(&mut db, &t, "claiming events", hide);
    let receiver = MemoryDelivery::new();
    let relay = relay(&db, receiver.clone()).lease(60 * MINUTE);
    relay.poll_once().await.unwrap();
    assert_eq!(sequences(&receiver.take()), events[1..]);
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn the_followers_of_a_possible_poison_event_are_released_with_it(t: TestDb) {
    let queue = Mode::Direct.queue(&t).await;
    let events = queue.write([0, 0, 1]).await;
    let (delivery, mut sends) = manual_delivery();
    let relay = queue.relay(delivery);
    queue.set(events[0], "claims = 2").await;
    let polling = tokio::spawn(async move { relay.poll_once().await });
    let other_key = sends.next().await;
    assert_eq!(other_key.event.sequence, events[2]);
    // The next claim of the first event would revoke a lease on the second.
    assert_eq!(queue.count(LEASED).await, 1);
    polling.abort();
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_late_record_covers_a_whole_lane_or_only_its_head(t: TestDb) {
    let t = Arc::new(t);
    let undo_renewal = format!("UPDATE hare_outbox SET lease_until = {}", at(&t, 0.0));
    for (failover, published) in [("SELECT 1".to_owned(), 3), (undo_renewal, 1)] {
        let queue = Mode::Direct.queue(&t).await;
        let events = queue.write([0; 3]).await;
        let mut db = t.another_pool(2).await;
        execute_after(&mut db, &t, "identifying delivered events", failover);
        let (delivery, mut sends) = manual_delivery();
        let relay = relay(&db, delivery);
        let polling = tokio::spawn(async move { relay.lease(60 * MINUTE).poll_once().await });
        sends.accept(2).await;
        let last = sends.next().await;
        t.execute("UPDATE hare_outbox SET lease_until = created_at")
            .await;
        last.accept();
        within(polling).await.unwrap().unwrap();
        let mut rows = t.outbox().await;
        rows.retain(|row| row.published_at.is_some());
        assert_eq!(sequences(&rows), events[..published]);
        assert_eq!(queue.count(LEASED).await, 0);
    }
}
