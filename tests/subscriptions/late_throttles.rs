//! `max_unavailable` does not count the time before an event's wait has begun.

use std::time::Duration;

use hare_seaorm::admin::MissedEvents;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{DeliveryError, MemoryDelivery, OutboxRelay, Subscription};
use hare_seaorm_tests::bench::{MINUTE, SECOND, relay_with_clock, row, write};
use hare_seaorm_tests::subscriptions::{HOUR, admin, empty_relay, flush, permanent, status_of};
use hare_seaorm_tests::{TestDb, on_backends};

const DAY: Duration = Duration::from_hours(24);

fn throttled() -> DeliveryError {
    DeliveryError::throttled("slow down", MINUTE)
}

fn outage() -> DeliveryError {
    DeliveryError::unavailable("down")
}

/// Asserts that throttles and outages use no attempt for a day from now, and then do.
async fn assert_waits_a_day(relay: &OutboxRelay, clock: &TestClock, receiver: &MemoryDelivery) {
    for error in [throttled, throttled, outage, outage, throttled] {
        receiver.fail_when(move |_| Some(error()));
        let outcome = flush(relay).await;
        assert!(outcome.released > 0, "{outcome:?}");
        assert_eq!((outcome.failed, outcome.dead_lettered), (0, 0));
        clock.advance(5 * HOUR);
    }
    assert_eq!(flush(relay).await.failed, 1);
}

#[on_backends(postgres, sqlite, mysql, matrix(mariadb))]
async fn a_retry_can_be_throttled_for_max_unavailable(t: TestDb) {
    let receiver = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    let relay = relay.retry_delays([DAY, 3 * DAY, 7 * DAY]);
    let event = write(&t, "order", None).await;
    receiver.fail_next_with(DeliveryError::failed("no"));
    assert_eq!(flush(&relay).await.failed, 1);
    clock.advance(DAY + SECOND);
    assert_waits_a_day(&relay, &clock, &receiver).await;
    assert_eq!(row(&t, event).await.attempts, 2);
}

#[on_backends(sqlite)]
async fn an_event_that_was_blocked_by_its_key_can_be_throttled(t: TestDb) {
    let (receiver, clock) = (MemoryDelivery::new(), TestClock::new());
    let hook = Subscription::new("hook", receiver.clone()).retry_delays([3 * DAY; 2]);
    let relay = empty_relay(&t.db).clock(clock.clone()).subscribe(hook);
    flush(&relay).await;
    write(&t, "order", Some("a")).await;
    receiver.fail_next_with(DeliveryError::failed("no"));
    assert_eq!(flush(&relay).await.failed, 1);
    let blocked = write(&t, "order", Some("a")).await;
    flush(&relay).await;
    clock.advance(3 * DAY + SECOND);
    receiver.fail_when(move |event| (event.sequence == blocked).then(throttled));
    let outcome = flush(&relay).await;
    assert_eq!((outcome.delivered, outcome.failed), (1, 0));
    clock.advance(2 * MINUTE);
    assert_waits_a_day(&relay, &clock, &receiver).await;
}

#[on_backends(sqlite)]
async fn a_retried_dead_letter_can_be_throttled(t: TestDb) {
    let receiver = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    write(&t, "order", None).await;
    receiver.fail_next_with(permanent());
    assert_eq!(flush(&relay).await.dead_lettered, 1);
    clock.advance(3 * DAY);
    let admin = admin(&t).clock(clock.clone());
    let all = DeadLetterFilter::all();
    assert_eq!(admin.dead_letters().retry(&all).await.unwrap(), 1);
    assert_waits_a_day(&relay, &clock, &receiver).await;
}

#[on_backends(sqlite)]
async fn a_backlog_can_be_throttled(t: TestDb) {
    let receiver = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    write(&t, "order", None).await;
    clock.advance(3 * DAY);
    assert_waits_a_day(&relay, &clock, &receiver).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_missed_event_waits_from_when_its_subscription_was_enabled(t: TestDb) {
    let (receiver, clock) = (MemoryDelivery::new(), TestClock::new());
    let hook = Subscription::new("hook", receiver.clone())
        .topics(["order"])
        .retry_delays([2 * HOUR; 5])
        .disable_after(HOUR);
    let relay = empty_relay(&t.db).clock(clock.clone()).subscribe(hook);
    flush(&relay).await;
    write(&t, "order", None).await;
    receiver.fail_when(|_| Some(DeliveryError::failed("no")));
    for _ in 0..2 {
        flush(&relay).await;
        clock.advance(2 * DAY);
    }
    assert!(status_of(&t, "hook").await.disabled.is_some());
    let admin = admin(&t).clock(clock.clone());
    let enabled = admin.enable_subscription("hook", MissedEvents::Send);
    assert!(enabled.await.unwrap());
    for error in [outage, throttled, outage] {
        receiver.fail_when(move |_| Some(error()));
        let outcome = flush(&relay).await;
        assert_eq!((outcome.released, outcome.failed), (1, 0));
        clock.advance(2 * MINUTE);
    }
}
