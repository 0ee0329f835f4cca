//! A key ends on its latest event or the relay logs `hare.leases_lost`, although the database
//! loses a claim or a record, or another relay takes over. `tests/faults` has a real crash.

use std::sync::Arc;

use hare_seaorm::delivery::{BatchLimits, DeliveryError, OutboxDelivery, Receipt};
use hare_seaorm::outbox::Model;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{DeadLetterPolicy, MemoryDelivery};
use hare_seaorm_tests::bench::{
    MINUTE, ManualDelivery, Sends, at, execute_after, foreign_token, manual_delivery,
    manual_handler, message, relay, relay_with_clock, sequences, write, write_messages,
};
use hare_seaorm_tests::consumers::{LEASED, Mode, PUBLISHED};
use hare_seaorm_tests::{TestDb, logs, on_backends, on_every_backend, within};

const NO_LEASE: &str = "lease_token = NULL, lease_until = NULL, leased_by = NULL, claims = 0";

/// Creates a delivery that is sent rounds, and one that is called individually.
const DELIVERIES: [fn() -> (ManualDelivery, Sends); 2] = [manual_delivery, manual_handler];

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_relay_that_claims_its_own_events_again_does_not_overlap_their_sends(t: TestDb) {
    logs::listen();
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        for (delivery, mut sends) in DELIVERIES.map(|create| create()) {
            let mut events = queue.write([0; 5]).await;
            let handle = queue.relay(delivery).start().await.unwrap();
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
        let handle = queue.relay(handler).start().await.unwrap();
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

/// The results of a send whose event the receiver may have.
const RESULTS: [fn() -> Result<(), DeliveryError>; 4] = [
    || Ok(()),
    || Err(DeliveryError::failed("no response")),
    || Err(DeliveryError::unavailable("no response")),
    || Err(DeliveryError::throttled("no response", MINUTE)),
];

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_send_that_outlasts_its_lease_is_logged_whatever_its_result(t: TestDb) {
    logs::listen();
    let cases = RESULTS.into_iter().zip(DELIVERIES.into_iter().cycle());
    for (result, create) in cases {
        for is_cut_off in [true, false] {
            let queue = Mode::Direct.queue(&t).await;
            let events = queue.write([0; 2]).await;
            let db = t.another_pool(2).await;
            let (delivery, mut sends) = create();
            let first = relay(&db, delivery).lease(60 * MINUTE).lane_length(1);
            let polling = tokio::spawn(async move { first.poll_once().await });
            let late = sends.next().await;
            if is_cut_off {
                db.close().await.unwrap();
            }

            let receiver = MemoryDelivery::new();
            let (second, clock) = relay_with_clock(&t.db, receiver.clone());
            clock.advance(61 * MINUTE);
            second.flush(10).await.unwrap();
            assert_eq!(sequences(&receiver.take()), events);
            late.answer.send(result()).unwrap();
            assert_eq!(within(polling).await.unwrap().is_err(), is_cut_off);
            let is_logged = has_logged_loss(&late.event);
            assert!(is_logged, "{:?}, cut off: {is_cut_off}", result());
        }
    }
}

// A failed send may have arrived, so it must be repeated after the earlier event.
#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_crash_before_a_dead_letter_does_not_leave_its_key_on_an_earlier_event(t: TestDb) {
    let t = Arc::new(t);
    for create in DELIVERIES {
        let queue = Mode::Direct.queue(&t).await;
        let events = queue.write([0; 2]).await;
        let undo_record = format!(
            "UPDATE hare_outbox SET published_at = NULL, lease_token = {}, lease_until = {} \
             WHERE sequence = {}",
            foreign_token(&t),
            at(&t, 3_600.0),
            events[0],
        );
        let mut db = t.another_pool(2).await;
        execute_after(&mut db, &t, "recording deliveries", undo_record);
        let (delivery, mut sends) = create();
        let (relay, clock) = relay_with_clock(&db, delivery);
        let relay = relay.dead_letter_policy("*", DeadLetterPolicy::Skip);
        let mut received = Vec::new();
        let receiving = async {
            loop {
                let send = sends.next().await;
                received.push(send.event.sequence);
                if send.event.sequence == events[0] {
                    send.accept();
                } else {
                    send.fail(DeliveryError::failed("no response").permanent());
                }
            }
        };
        let flushing = async {
            relay.flush(10).await.unwrap();
            clock.advance(61 * MINUTE);
            relay.flush(10).await.unwrap();
        };
        tokio::select! {
            () = flushing => {}
            () = receiving => {}
        }
        assert_eq!(received.last(), events.last(), "{received:?}");
        let is_dead = "dead_lettered_at IS NOT NULL AND attempts = 1";
        assert_eq!(queue.count(is_dead).await, 1);
    }
}

fn has_logged_loss(sent: &Model) -> bool {
    let lines = logs::about(&sent.lease_token.unwrap());
    lines.iter().any(|line| line.name == "hare.leases_lost")
}

#[on_backends(sqlite)]
async fn a_late_permanent_failure_behind_a_skipped_event_is_logged(t: TestDb) {
    logs::listen();
    let queue = Mode::Direct.queue(&t).await;
    write(&t, "skipped", Some("0")).await;
    queue.write([0; 2]).await;
    let (handler, mut sends) = manual_handler();
    let first = queue.relay(handler);
    let polling = tokio::spawn(async move { first.poll_once().await });
    let late = sends.next().await;
    queue.until_count(PUBLISHED, 1).await;
    let (second, clock) = relay_with_clock(&t.db, MemoryDelivery::new());
    clock.advance(61 * MINUTE);
    assert_eq!(second.flush(10).await.unwrap().delivered, 2);
    let error = DeliveryError::failed("no response").permanent();
    late.answer.send(Err(error)).unwrap();
    let repeated = sends.next().await.accept();
    assert_eq!(repeated.sequence, late.event.sequence + 1);
    within(polling).await.unwrap().unwrap();
    assert!(has_logged_loss(&late.event));
}

// A relay that is frozen after `BEGIN` still finds its leases exclusive, because PostgreSQL's
// `now()` is the start of the transaction.
#[on_backends(sqlite)]
async fn a_record_that_misses_the_head_of_its_lane_is_logged(t: TestDb) {
    logs::listen();
    let queue = Mode::Direct.queue(&t).await;
    let events = queue.write([0; 2]).await;
    let (delivery, mut sends) = manual_delivery();
    let relay = queue.relay(delivery);
    let polling = tokio::spawn(async move { relay.poll_once().await });
    sends.accept(1).await;
    let last = sends.next().await;
    let repeated = format!("published_at = created_at, {NO_LEASE}");
    queue.set(events[0], &repeated).await;
    let last = last.accept();
    within(polling).await.unwrap().unwrap();
    assert!(has_logged_loss(&last));
}

/// A delivery with several destinations, of which every topic has the unavailable one.
struct Unavailable;

#[async_trait::async_trait]
impl OutboxDelivery for Unavailable {
    async fn deliver(&self, _: &Model) -> Result<Receipt, DeliveryError> {
        Err(DeliveryError::unavailable("down"))
    }

    async fn deliver_batch(
        &self,
        events: &[Model],
        _: BatchLimits,
    ) -> Vec<Result<Receipt, DeliveryError>> {
        let unavailable = |_| Err(DeliveryError::unavailable("down"));
        events.iter().map(unavailable).collect()
    }

    fn receiver_of(&self, _: &str) -> Option<u64> {
        Some(0)
    }
}

// Claims leave out 512 topics, so the event of the last topic has an outage and is deferred.
#[on_backends(sqlite)]
async fn an_outage_of_many_topics_is_no_lost_lease(t: TestDb) {
    logs::listen();
    write_messages(&t, (0..513).map(|topic| message(&format!("mail.{topic}")))).await;
    let relay = relay(&t.db, Unavailable).batch_size(513);
    assert_eq!(relay.poll_once().await.unwrap().released, 513);
    let deferred = "hare_outbox WHERE next_attempt_at IS NOT NULL";
    assert_eq!(t.count(deferred).await, 1);
    assert!(logs::take_own("hare.leases_lost").is_empty());
}
