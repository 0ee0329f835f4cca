//! The circuit breaker of an endpoint behind a relay: attempts, errors and the test clock.

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use hare_seaorm::testing::{TestClock, event};
use hare_seaorm::{OutboxDelivery, OutboxMessage, OutboxRelay, Subscription, outbox};
use hare_seaorm_tests::bench::{MINUTE, SECOND};
use hare_seaorm_tests::subscriptions::{HOUR, flush, status_of};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, TestDb, within};

use super::failures::{http, respond, with_target};
use super::receiver::{Peer, Receiver};

/// Starts a receiver that responds with the returned status, which is 503 at first.
async fn failing() -> (Receiver, Arc<AtomicU16>) {
    let status = Arc::new(AtomicU16::new(503));
    let current = Arc::clone(&status);
    let respond = move |_: &_| (current.load(Ordering::SeqCst), "ada@example.com".to_owned());
    (Receiver::responding(respond).await, status)
}

async fn enqueue(t: &TestDb, count: usize) {
    let messages = (0..count).map(|number| OutboxMessage::new("hook", &number).unwrap());
    outbox::enqueue_many(&t.db, messages).await.unwrap();
}

fn relay(t: &TestDb, receiver: &Receiver) -> (OutboxRelay, TestClock) {
    let clock = TestClock::new();
    let relay = OutboxRelay::new(t.db.clone(), with_target(receiver.url("/")))
        .concurrency(1)
        .clock(clock.clone());
    (relay, clock)
}

#[tokio::test]
async fn a_short_outage_costs_an_unsent_event_no_attempt() {
    let t = TestDb::new(Backend::Sqlite).await;
    let (receiver, status) = failing().await;
    let (relay, clock) = relay(&t, &receiver);
    let relay = relay.retry_delays([HOUR, 24 * HOUR]);
    enqueue(&t, 50).await;
    assert_eq!(flush(&relay).await.failed, 5);
    clock.advance(6 * SECOND);
    assert_eq!(flush(&relay).await.failed, 1, "only the probe fails");
    status.store(200, Ordering::SeqCst);
    clock.advance(11 * SECOND);
    assert_eq!(flush(&relay).await.delivered, 44);
    clock.advance(HOUR);
    assert_eq!(flush(&relay).await.delivered, 6);
}

#[tokio::test]
async fn an_unsent_event_shows_the_status_but_not_the_body_of_another_events_response() {
    let t = TestDb::new(Backend::Sqlite).await;
    let (receiver, _) = failing().await;
    enqueue(&t, 6).await;
    flush(&relay(&t, &receiver).0).await;
    let error = t.outbox().await.remove(5).last_error.unwrap();
    assert!(error.contains("circuit breaker"), "{error}");
    assert!(error.ends_with("503 Service Unavailable"), "{error}");
}

#[tokio::test]
async fn the_test_clock_ends_the_pause() {
    let t = TestDb::new(Backend::Sqlite).await;
    let (receiver, status) = failing().await;
    let (relay, clock) = relay(&t, &receiver);
    enqueue(&t, 6).await;
    flush(&relay).await;
    status.store(200, Ordering::SeqCst);
    clock.advance(MINUTE);
    assert_eq!(flush(&relay).await.delivered, 6);
}

#[tokio::test]
async fn an_endpoint_that_stays_down_ends_in_dead_letters() {
    let t = TestDb::new(Backend::Sqlite).await;
    let (receiver, _) = failing().await;
    let (relay, clock) = relay(&t, &receiver);
    let relay = relay.retry_delays([SECOND]).max_unavailable(None);
    enqueue(&t, 30).await;
    // Eight pauses are free, and an unsent event has ten extra attempts.
    for _ in 0..8 + 2 + 10 {
        flush(&relay).await;
        clock.advance(MINUTE + SECOND);
    }
    for event in t.outbox().await {
        let error = event.last_error.unwrap();
        assert!(event.dead_lettered_at.is_some(), "{error}");
        assert!(error.contains("503 Service Unavailable"), "{error}");
    }
}

#[tokio::test]
async fn an_endpoint_that_stays_down_is_disabled_with_its_response() {
    let t = TestDb::new(Backend::Sqlite).await;
    let (receiver, _) = failing().await;
    let clock = TestClock::new();
    let hook = Subscription::new("hook", with_target(receiver.url("/")))
        .retry_delays([10 * MINUTE; 20])
        .disable_after(2 * HOUR);
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(hook)
        .clock(clock.clone());
    relay.register_subscriptions().await.unwrap();
    enqueue(&t, 20).await;
    for _ in 0..12 {
        assert_eq!(status_of(&t, "hook").await.disabled, None);
        flush(&relay).await;
        clock.advance(11 * MINUTE);
    }
    let status = status_of(&t, "hook").await;
    assert!(status.disabled.is_some(), "{status:?}");
    for recent in status.last_errors {
        assert!(recent.error.contains("503 Service"), "{recent:?}");
    }
}

#[tokio::test]
async fn an_event_that_waits_for_a_probe_returns_soon_and_uses_no_attempt() {
    let is_first = std::sync::atomic::AtomicBool::new(true);
    let peer = Peer::new(move |stream| {
        let is_first = is_first.swap(false, Ordering::SeqCst);
        async move {
            if !is_first {
                std::future::pending::<()>().await;
            }
            respond(stream, "HTTP/1.1 502 No\r\nconnection: close\r\n\r\n").await;
        }
    })
    .await;
    let delivery = with_target(http(peer.address)).circuit_breaker(1, Duration::from_nanos(1));
    let event = event("hook", &1);
    within(delivery.deliver(&event)).await.unwrap_err();
    let waiting = async {
        eventually(async || peer.connections() == 2).await;
        delivery.deliver(&event).await.unwrap_err()
    };
    tokio::select! {
        result = delivery.deliver(&event) => panic!("the probe has ended: {result:?}"),
        error = waiting => {
            assert!(error.is_throttled() && error.wait() == Some(SECOND), "{error:?}");
        }
    }
}
