//! Individual calls are recorded as they end, and a relay holds only those that it can start soon.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hare_seaorm::delivery::{BatchLimits, DeliveryError, OutboxDelivery, Receipt, Receivers};
use hare_seaorm::outbox::Model;
use hare_seaorm::relay::ReceiverState;
use hare_seaorm::{CallableDelivery, MemoryDelivery, Receiver, Subscription, TopicRouter};
use hare_seaorm_tests::bench::{MINUTE, SECOND, Seen, is_for, manual_handler, relay};
use hare_seaorm_tests::consumers::{LEASED, Mode, PUBLISHED};
use hare_seaorm_tests::subscriptions::empty_relay;
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, on_backends, within};
use tokio::sync::watch;

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn only_the_calls_in_flight_are_unrecorded_when_a_relay_is_dropped(t: TestDb) {
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        queue.write(0..100).await;
        let (handler, mut sends) = manual_handler();
        let handle = queue.relay(handler).start().await.unwrap();
        sends.accept(90).await;
        let in_flight = sends.take(10).await;
        queue.until_count(PUBLISHED, 90).await;
        drop(handle);
        for mut send in in_flight {
            within(send.answer.closed()).await;
        }
        assert_eq!(queue.count(LEASED).await, 10);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn relays_that_have_just_started_share_slow_calls(t: TestDb) {
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        queue.write(0..100).await;
        let mut relays = Vec::new();
        for count in 1..=5 {
            let (handler, mut sends) = manual_handler();
            let handle = queue.relay(handler).start().await.unwrap();
            relays.push((handle, sends.take(10).await, sends));
            assert_eq!(queue.count(LEASED).await, 10 * count);
        }
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn events_are_released_without_a_trace_when_calls_become_slow(t: TestDb) {
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        queue.write(0..400).await;
        let calls_by_claim = Mutex::new(HashMap::new());
        let (slow_calls, mut slow_count) = watch::channel(0);
        // The calls become slow once the relay has claimed far more than its ten slots can start.
        let handler = CallableDelivery::new(move |event: Model| {
            let mut calls_by_claim = calls_by_claim.lock().unwrap();
            *calls_by_claim.entry(event.lease_token).or_insert(0) += 1;
            let is_slow = calls_by_claim.values().any(|&calls| calls > 20);
            slow_calls.send_modify(|count| *count += usize::from(is_slow));
            async move {
                if is_slow {
                    std::future::pending::<()>().await;
                }
                Ok::<_, DeliveryError>(())
            }
        });
        let _handle = queue.relay(handler).start().await.unwrap();
        within(slow_count.wait_for(|&count| count == 10))
            .await
            .unwrap();
        let touched = format!("{LEASED} OR claims > 0 OR attempts > 0 OR last_error IS NOT NULL");
        queue.until_count(&touched, 10).await;
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_slow_call_delays_neither_the_next_events_nor_the_retries_of_other_keys(t: TestDb) {
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        queue.write(0..100).await;
        let (handler, mut sends) = manual_handler();
        let relay = queue.relay(handler).retry_base(Duration::ZERO);
        let handle = relay.start().await.unwrap();
        let slow = sends.next().await;
        sends.next().await.fail(DeliveryError::failed("refused"));
        sends.accept(99).await;
        queue.write(0..100).await;
        for event in sends.accept(99).await {
            assert_ne!(event.ordering_key, slow.event.ordering_key);
        }
        queue.until_count(PUBLISHED, 198).await;
        slow.accept();
        sends.accept(1).await;
        within(handle.stop()).await;
        assert_eq!(queue.count(PUBLISHED).await, 200);
        assert_eq!(queue.count("attempts = 1").await, 1);
        assert_eq!(handle.health().receivers[0].in_flight, 0);
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_recorded_event_frees_its_capacity_while_its_batch_is_in_flight(t: TestDb) {
    let queue = Mode::Direct.queue(&t).await;
    queue.write(0..12).await;
    let (handler, mut sends) = manual_handler();
    let receiver = Receiver::new("mail", handler).max_in_flight(4);
    let _handle = queue.relay(receiver).start().await.unwrap();
    let _slow = sends.next().await;
    for _ in 0..11 {
        assert!(queue.count(LEASED).await <= 4);
        sends.accept(1).await;
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn instant_calls_share_their_statements(t: TestDb) {
    Mode::Direct.queue(&t).await.write(0..100).await;
    let mut db = t.another_pool(2).await;
    let mut seen = Seen::watch(&mut db);
    let handler = CallableDelivery::new(async |_: Model| Ok::<_, DeliveryError>(()));
    assert_eq!(
        relay(&db, handler).poll_once().await.unwrap().delivered,
        100
    );
    let mut records = seen.drain();
    records.retain(|sql| is_for(sql, "recording deliveries"));
    assert!((1..=10).contains(&records.len()), "{}", records.len());
}

/// Turns each success of a delivery into a failure, and each error into a success.
struct Inverted<D>(D);

#[async_trait::async_trait]
impl<D: OutboxDelivery> OutboxDelivery for Inverted<D> {
    async fn deliver(&self, _: &Model) -> Result<Receipt, DeliveryError> {
        unreachable!("relays call `deliver_batch`")
    }

    async fn deliver_batch(
        &self,
        events: &[Model],
        limits: BatchLimits,
    ) -> Vec<Result<Receipt, DeliveryError>> {
        let invert = |result| match result {
            Ok(_) => Err(DeliveryError::failed("inverted")),
            Err(_) => Ok(Receipt::default()),
        };
        let results = self.0.deliver_batch(events, limits).await;
        results.into_iter().map(invert).collect()
    }

    fn receivers(&self) -> Receivers {
        self.0.receivers()
    }
}

#[on_backends(sqlite)]
async fn behind_wrappers_and_routers_only_the_outermost_result_counts(t: TestDb) {
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        queue.write(0..4).await;
        let (handler, mut sends) = manual_handler();
        let router = TopicRouter::new().route("mail", Arc::new(handler));
        let _handle = queue.relay(Inverted(router)).start().await.unwrap();
        let _slow = sends.next().await;
        sends
            .next()
            .await
            .fail(DeliveryError::unavailable("down").retry_after(60 * MINUTE));
        sends.accept(2).await;
        queue.write([4]).await;
        sends.accept(1).await;
        queue.until_count("last_error = 'inverted'", 3).await;
        assert_eq!(queue.count(PUBLISHED).await, 1);
    }
}

#[test]
fn a_receiver_with_a_route_that_needs_batches_gets_batches() {
    let router = || TopicRouter::new().route("mail", manual_handler().0);
    assert!(Receiver::new("all", router()).sends_individually());
    let mixed = router().default_route(MemoryDelivery::new());
    assert!(!Receiver::new("all", mixed).sends_individually());
}

#[on_backends(sqlite)]
async fn an_outage_stops_the_waiting_calls(t: TestDb) {
    let queue = Mode::Direct.queue(&t).await;
    queue.write(0..5).await;
    let (handler, mut sends) = manual_handler();
    let relay = queue.relay(handler).concurrency(1);
    let polling = tokio::spawn(async move { relay.poll_once().await });
    sends.next().await.fail(DeliveryError::unavailable("down"));
    assert_eq!(within(polling).await.unwrap().unwrap().released, 5);
    assert!(sends.is_empty());
}

#[on_backends(sqlite)]
async fn a_busy_call_fails_if_a_later_batch_is_accepted_and_is_an_outage_otherwise(t: TestDb) {
    let queue = Mode::Direct.queue(&t).await;
    let (handler, mut sends) = manual_handler();
    let handle = queue.relay(handler).start().await.unwrap();
    queue.write([0]).await;
    let first = sends.next().await;
    queue.write([1]).await;
    let later = sends.next().await;
    first.fail(DeliveryError::busy("503"));
    later.accept();
    queue.until_count("attempts = 1", 1).await;

    queue.write([2]).await;
    sends.next().await.fail(DeliveryError::busy("503"));
    eventually(async || handle.health().receivers[0].state == ReceiverState::Unavailable).await;
    sends.accept(1).await;
    within(handle.stop()).await;
    assert_eq!(
        queue
            .count("attempts = 0 AND published_at IS NOT NULL")
            .await,
        2
    );
}

#[on_backends(sqlite)]
async fn each_call_takes_a_token_of_the_rate_limit(t: TestDb) {
    let queue = Mode::Direct.queue(&t).await;
    let handler = CallableDelivery::new(async |_: Model| Ok::<_, DeliveryError>(()));
    let relay = queue.relay(Receiver::new("mail", handler).rate_limit(5, 60 * MINUTE));
    for delivered in [4, 1] {
        queue.write([0, 0, 1, 1]).await;
        assert_eq!(relay.flush(100).await.unwrap().delivered, delivered);
    }
    assert_eq!(queue.count(LEASED).await, 0);
}

#[on_backends(sqlite)]
async fn a_subscription_has_its_own_delivery_timeout(t: TestDb) {
    let queue = Mode::Subscription.queue(&t).await;
    queue.write([0]).await;
    let (hasty, _unanswered) = manual_handler();
    let (patient, mut sends) = manual_handler();
    let handle = empty_relay(&t.db)
        .delivery_timeout(Duration::from_millis(1))
        .subscribe(Subscription::new("hasty", hasty))
        .subscribe(Subscription::new("patient", patient).delivery_timeout(60 * MINUTE))
        .start()
        .await
        .unwrap();
    let send = sends.next().await;
    queue
        .until_count("last_error LIKE 'not delivered within 1ms %'", 1)
        .await;

    // With the relay's own timeout, a shutdown would give up after 10 s.
    assert!(
        tokio::time::timeout(11 * SECOND, handle.stop())
            .await
            .is_err()
    );
    send.accept();
    within(handle.stop()).await;
    assert_eq!(queue.count(PUBLISHED).await, 1);

    let invalid =
        Subscription::new("hasty", MemoryDelivery::new()).delivery_timeout(Duration::ZERO);
    let error = empty_relay(&t.db)
        .subscribe(invalid)
        .start()
        .await
        .unwrap_err();
    assert!(
        error.to_string().contains("`delivery_timeout` is 0ns"),
        "{error}"
    );
}
