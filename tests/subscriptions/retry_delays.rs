//! Explicit lists of retry delays.

use std::time::Duration;

use hare_seaorm::outbox::Model;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{CallableDelivery, DeliveryError, MemoryDelivery, OutboxRelay, Subscription};
use hare_seaorm_tests::bench::{MINUTE, message, write_messages};
use hare_seaorm_tests::subscriptions::{HOUR, assert_error, empty_relay, flush};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};

const DAY: Duration = Duration::from_hours(24);

fn failing(name: &str, error: fn() -> DeliveryError) -> Subscription {
    let fail = move |_: Model| async move { Err::<(), _>(error()) };
    Subscription::new(name, CallableDelivery::new(fail))
}

fn declined() -> DeliveryError {
    DeliveryError::failed("declined")
}

/// Asserts that the pending event is retried after each of `delays`, and is then a dead letter.
async fn assert_retries(relay: OutboxRelay, delays: &[Duration]) {
    let clock = TestClock::new();
    let relay = relay.clock(clock.clone());
    for &delay in delays {
        assert_eq!(flush(&relay).await.failed, 1, "before {delay:?}");
        clock.advance(delay - MINUTE);
        assert_eq!(flush(&relay).await.claimed, 0, "during {delay:?}");
        clock.advance(MINUTE);
    }
    assert_eq!(flush(&relay).await.dead_lettered, 1);
}

#[on_every_backend]
async fn a_payment_is_retried_after_1_3_and_7_days(t: TestDb) {
    let delays = [DAY, 3 * DAY, 7 * DAY];
    let payments = failing("payments", declined).retry_delays(delays);
    // The relay's jitter and its limit do not apply.
    let relay = empty_relay(&t.db)
        .retry_jitter(0.9)
        .max_delivery_attempts(2);
    write_messages(&t, [message("charge")]).await;
    assert_retries(relay.subscribe(payments), &delays).await;
}

#[on_backends(sqlite)]
async fn a_direct_relay_repeats_its_last_delay_for_an_event_with_more_attempts(t: TestDb) {
    let delivery = MemoryDelivery::new();
    delivery.fail_next(4);
    let relay = OutboxRelay::new(t.db.clone(), delivery).retry_delays([HOUR, 365 * DAY]);
    write_messages(&t, [message("charge").max_attempts(4)]).await;
    assert_retries(relay, &[HOUR, 365 * DAY, 365 * DAY]).await;
}

#[on_backends(sqlite)]
async fn the_list_combines_with_the_other_options(t: TestDb) {
    let plain = |name| failing(name, declined);
    let requesting = failing("requested", || declined().retry_after(2 * DAY));
    let cases: [(_, &[Duration]); 6] = [
        (plain("inherited"), &[HOUR, 3 * DAY]),
        (requesting, &[2 * DAY, 3 * DAY]),
        (plain("fewer").max_delivery_attempts(2), &[HOUR]),
        (
            plain("doubling").retry_base(2 * HOUR),
            &[2 * HOUR, 4 * HOUR],
        ),
        (plain("own").retry_delays([DAY]).retry_base(HOUR), &[DAY]),
        (plain("empty").retry_delays([]), &[]),
    ];
    for (subscription, expected) in cases {
        let relay = empty_relay(&t.db).retry_delays([HOUR, 3 * DAY]);
        let relay = relay.subscribe(subscription);
        relay.register_subscriptions().await.unwrap();
        write_messages(&t, [message("charge")]).await;
        assert_retries(relay, expected).await;
    }
}

#[on_backends(sqlite)]
async fn a_list_beyond_the_limits_is_refused(t: TestDb) {
    for (delays, problem) in [
        (
            vec![366 * DAY],
            "the longest of `retry_delays` is 31622400s",
        ),
        (vec![DAY; 10_000], "the length of `retry_delays` is 10000"),
    ] {
        let relay = empty_relay(&t.db).subscribe(failing("a", declined).retry_delays(delays));
        assert_error(relay.flush(1).await, &["the subscription `a`", problem]);
    }
}
