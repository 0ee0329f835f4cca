//! An unavailable receiver is handled differently from one that rejects an event.

use std::time::{Duration, Instant};

use hare_seaorm::delivery::{BatchLimits, DeliveryError, OutboxDelivery, Receipt};
use hare_seaorm::outbox::Model;
use hare_seaorm::relay::{DeadLetterFilter, ReceiverState};
use hare_seaorm::{MemoryDelivery, OutboxRelay, TopicRouter};
use hare_seaorm_tests::bench::{
    Batches, MINUTE, SECOND, at, relay, relay_with_clock, row, sequences, set, write_keys,
};
use hare_seaorm_tests::subscriptions::admin;
use hare_seaorm_tests::{TestDb, logs, on_backends, within};

fn unavailable(_: &Model) -> Option<DeliveryError> {
    Some(DeliveryError::unavailable("connection refused"))
}

/// The ways in which a call of a delivery can end without usable results.
#[derive(Debug, Clone, Copy)]
enum Abort {
    Panic,
    Hang,
    NoResults,
}

const ABORTS: [Abort; 3] = [Abort::Panic, Abort::Hang, Abort::NoResults];

/// Aborts a call after one of its sends has failed.
struct Aborting {
    inner: MemoryDelivery,
    abort: Abort,
}

#[async_trait::async_trait]
impl OutboxDelivery for Aborting {
    async fn deliver(&self, _: &Model) -> Result<Receipt, DeliveryError> {
        unreachable!("relays call `deliver_batch`")
    }

    async fn deliver_batch(
        &self,
        events: &[Model],
        limits: BatchLimits,
    ) -> Vec<Result<Receipt, DeliveryError>> {
        let results = self.inner.deliver_batch(events, limits).await;
        if results.iter().all(Result::is_ok) {
            return results;
        }
        match self.abort {
            Abort::Panic => panic!("the delivery panics after the outage"),
            Abort::Hang => std::future::pending().await,
            Abort::NoResults => Vec::new(),
        }
    }
}

/// Passes a whole batch to `secondary` unless `primary` accepts all of it.
struct Fallback<D> {
    primary: D,
    secondary: MemoryDelivery,
}

#[async_trait::async_trait]
impl<D: OutboxDelivery> OutboxDelivery for Fallback<D> {
    async fn deliver(&self, _: &Model) -> Result<Receipt, DeliveryError> {
        unreachable!("relays call `deliver_batch`")
    }

    async fn deliver_batch(
        &self,
        events: &[Model],
        limits: BatchLimits,
    ) -> Vec<Result<Receipt, DeliveryError>> {
        let results = self.primary.deliver_batch(events, limits.clone()).await;
        if results.iter().all(Result::is_ok) {
            return results;
        }
        self.secondary.deliver_batch(events, limits).await
    }
}

/// The `delivery_timeout` after which a call that hangs is aborted.
const SHORT_TIMEOUT: Duration = Duration::from_millis(50);

fn outage_for(wait: Duration) -> DeliveryError {
    DeliveryError::unavailable("refused").retry_after(wait)
}

fn has_open_circuit(relay: &OutboxRelay) -> bool {
    let receivers = relay.health().receivers;
    receivers
        .iter()
        .any(|receiver| receiver.state == ReceiverState::Unavailable)
}

#[on_backends(sqlite)]
async fn the_circuit_stays_open_if_a_batch_is_aborted_after_an_outage(t: TestDb) {
    for abort in ABORTS {
        for is_routed in [false, true] {
            let case = format!("{abort:?}, routed: {is_routed}");
            write_keys(&t, ["a"]).await;
            let inner = MemoryDelivery::new();
            inner.fail_next_with(outage_for(MINUTE));
            let delivery = Aborting { inner, abort };
            let (relay, clock) = if is_routed {
                relay_with_clock(&t.db, TopicRouter::new().default_route(delivery))
            } else {
                relay_with_clock(&t.db, delivery)
            };
            let relay = relay.delivery_timeout(SHORT_TIMEOUT);
            assert_eq!(within(relay.poll_once()).await.unwrap().failed, 1, "{case}");
            assert!(has_open_circuit(&relay), "{case}");

            write_keys(&t, ["b"]).await;
            clock.advance(MINUTE / 2);
            assert_eq!(relay.poll_once().await.unwrap().claimed, 0, "{case}");
            clock.advance(2 * MINUTE);
            assert_eq!(relay.flush(10).await.unwrap().delivered, 2, "{case}");
        }
    }
}

#[on_backends(sqlite)]
async fn the_circuit_stays_open_if_a_probe_is_aborted_after_an_outage(t: TestDb) {
    for abort in ABORTS {
        write_keys(&t, ["a"]).await;
        let inner = MemoryDelivery::new();
        inner.fail_next_with(outage_for(MINUTE));
        inner.fail_next_with(outage_for(10 * MINUTE));
        let (relay, clock) = relay_with_clock(&t.db, Aborting { inner, abort });
        let relay = relay.delivery_timeout(SHORT_TIMEOUT);
        for _ in ["batch", "probe"] {
            let outcome = within(relay.poll_once()).await.unwrap();
            assert_eq!(outcome.failed, 1, "{abort:?}");
            clock.advance(2 * MINUTE);
        }
        assert_eq!(relay.poll_once().await.unwrap().claimed, 0, "{abort:?}");
        assert!(has_open_circuit(&relay), "{abort:?}");
        clock.advance(10 * MINUTE);
        assert_eq!(relay.flush(10).await.unwrap().delivered, 1, "{abort:?}");
    }
}

#[on_backends(sqlite)]
async fn a_wrapper_can_fall_back_when_a_nested_call_is_aborted_after_an_outage(t: TestDb) {
    for abort in ABORTS {
        write_keys(&t, ["a", "b"]).await;
        let inner = MemoryDelivery::new();
        inner.fail_when(|_: &Model| Some(outage_for(MINUTE)));
        let delivery = Fallback {
            primary: TopicRouter::new().default_route(Aborting { inner, abort }),
            secondary: MemoryDelivery::new(),
        };
        let relay = relay(&t.db, delivery).delivery_timeout(SHORT_TIMEOUT);
        let outcome = within(relay.poll_once()).await.unwrap();
        assert_eq!(outcome.delivered, 2, "{abort:?}");
        assert!(!has_open_circuit(&relay), "{abort:?}");
    }
}

#[on_backends(sqlite)]
async fn a_replay_waits_for_retry_after_if_a_batch_is_aborted_after_an_outage(t: TestDb) {
    write_keys(&t, ["a"]).await;
    let first_relay = relay(&t.db, MemoryDelivery::new());
    first_relay.flush(10).await.unwrap();
    for abort in [Abort::Panic, Abort::NoResults] {
        let inner = MemoryDelivery::new();
        // The second outage shows that the first was not mistaken for one that a wrapper masks.
        inner.fail_next_with(outage_for(SECOND / 4));
        inner.fail_next_with(outage_for(SECOND / 4));
        let relay = relay(&t.db, Aborting { inner, abort }).retry_base(Duration::ZERO);
        let started_at = Instant::now();
        assert_eq!(
            within(relay.replay().to_another_receiver().into_future())
                .await
                .unwrap(),
            1
        );
        assert!(started_at.elapsed() >= SECOND / 2, "{abort:?}");
    }
}

#[on_backends(sqlite)]
async fn a_replay_learns_only_once_that_a_wrapper_masks_outages(t: TestDb) {
    write_keys(&t, ["a", "b", "c"]).await;
    let first_relay = relay(&t.db, MemoryDelivery::new());
    first_relay.flush(10).await.unwrap();
    let primary = MemoryDelivery::new();
    let (sends, sent) = std::sync::mpsc::channel();
    primary.fail_when(move |event: &Model| {
        sends.send(event.sequence).unwrap();
        unavailable(event)
    });
    let secondary = MemoryDelivery::new();
    let relay = relay(&t.db, Fallback { primary, secondary }).batch_size(1);
    assert_eq!(
        within(relay.replay().to_another_receiver().into_future())
            .await
            .unwrap(),
        3
    );
    assert_eq!(sent.try_iter().count(), 4, "only the first round repeats");
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_outage_counts_no_attempts_and_is_probed_with_one_event_after_each_backoff(t: TestDb) {
    let all = write_keys(&t, ["a", "a", "b", ""]).await;
    let receiver = MemoryDelivery::new();
    receiver.fail_when(unavailable);
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    let relay = relay.concurrency(1);
    let outcome = relay.poll_once().await.unwrap();
    assert_eq!(
        (outcome.claimed, outcome.released, outcome.failed),
        (4, 4, 0)
    );
    for backoff in [1, 2, 4, 8, 16, 32, 60, 60] {
        clock.advance(Duration::from_secs(backoff) - Duration::from_millis(500));
        assert_eq!(
            relay.poll_once().await.unwrap().claimed,
            0,
            "within {backoff} s"
        );
        clock.advance(Duration::from_millis(501));
        assert_eq!(
            relay.poll_once().await.unwrap().claimed,
            1,
            "after {backoff} s"
        );
    }
    for sequence in all {
        let row = row(&t, sequence).await;
        let error =
            (sequence == all[0]).then(|| "receiver unavailable: connection refused".to_owned());
        assert_eq!(
            (row.attempts, row.claims, row.last_error, row.lease_token),
            (0, 0, error, None)
        );
    }
    receiver.recover();
    clock.advance(MINUTE);
    assert_eq!(relay.poll_once().await.unwrap().delivered, 1);
    assert_eq!(relay.poll_once().await.unwrap().delivered, 3);
    let delivered = sequences(&receiver.take());
    assert_eq!(delivered[0], all[0]);
    assert_eq!(delivered.len(), 4);
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn an_event_that_always_finds_its_receiver_busy_blocks_no_other_key(t: TestDb) {
    let [poison, behind, next] = write_keys(&t, ["a", "a", "b"]).await;
    let receiver = MemoryDelivery::new();
    receiver.fail_when(move |event: &Model| {
        (event.sequence == poison).then(|| DeliveryError::busy("502 Bad Gateway"))
    });
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    let relay = relay.concurrency(1).retry_base(MINUTE);
    // A later event of the same call is accepted, so the receiver is available.
    let outcome = relay.poll_once().await.unwrap();
    assert_eq!(
        (outcome.delivered, outcome.failed, outcome.released),
        (1, 1, 1)
    );
    assert_eq!(sequences(&receiver.take()), [next]);
    clock.advance(MINUTE + SECOND);
    // Without another event, the relay cannot determine whether the event or the receiver is at
    // fault.
    assert_eq!(relay.poll_once().await.unwrap().released, 2);
    let [other] = write_keys(&t, ["c"]).await;
    clock.advance(2 * SECOND);
    assert_eq!(
        relay.poll_once().await.unwrap().delivered,
        1,
        "a different event is the probe"
    );
    assert_eq!(sequences(&receiver.take()), [other]);
    assert_eq!(
        (
            row(&t, poison).await.attempts,
            row(&t, behind).await.attempts
        ),
        (1, 0)
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_event_that_found_its_receiver_busy_is_the_probe_if_there_is_no_other(t: TestDb) {
    write_keys(&t, ["a"]).await;
    let receiver = MemoryDelivery::new();
    receiver.fail_when(|_: &Model| Some(DeliveryError::busy("503").retry_after(MINUTE)));
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    relay.poll_once().await.unwrap();
    clock.advance(MINUTE - SECOND);
    assert_eq!(
        relay.poll_once().await.unwrap().claimed,
        0,
        "nothing is claimed until `retry_after` has elapsed"
    );
    clock.advance(2 * SECOND);
    assert_eq!(relay.poll_once().await.unwrap().released, 1);
    receiver.recover();
    clock.advance(2 * MINUTE);
    assert_eq!(relay.poll_once().await.unwrap().delivered, 1);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_outage_is_logged_with_its_truncated_error(t: TestDb) {
    logs::listen();
    write_keys(&t, [""]).await;
    let receiver = MemoryDelivery::new();
    let mark = sea_orm::prelude::Uuid::now_v7().to_string();
    let text = format!("{mark} {}", "é".repeat(10_000));
    receiver.fail_when(move |_: &Model| Some(DeliveryError::unavailable(text.clone())));
    relay_with_clock(&t.db, receiver)
        .0
        .poll_once()
        .await
        .unwrap();
    let lines = logs::about(&mark);
    assert_eq!(
        (lines.len(), lines[0].name),
        (1, "hare.receiver_unavailable")
    );
    assert_eq!(lines[0].fields["error"].chars().count(), 4000);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn deliveries_before_an_outage_are_recorded(t: TestDb) {
    let [first, second, third] = write_keys(&t, ["a", "a", "a"]).await;
    let receiver = MemoryDelivery::new();
    receiver.fail_when(move |event: &Model| {
        (event.sequence >= second).then(|| DeliveryError::unavailable("away"))
    });
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    let outcome = relay.flush(100).await.unwrap();
    assert_eq!(
        (outcome.claimed, outcome.delivered, outcome.released),
        (3, 1, 2)
    );
    assert!(row(&t, first).await.published_at.is_some());
    assert_eq!(row(&t, third).await.claims, 0);
    receiver.recover();
    clock.advance(SECOND);
    assert_eq!(relay.flush(100).await.unwrap().delivered, 2);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_event_that_waited_too_long_for_its_receiver_fails_like_any_other(t: TestDb) {
    let [old, fresh, delayed] = write_keys(&t, ["", "", ""]).await;
    set(&t, old, &format!("created_at = {}", at(&t, -7200.0))).await;
    set(
        &t,
        delayed,
        &format!(
            "created_at = {}, next_attempt_at = {}",
            at(&t, -7200.0),
            at(&t, -1.0)
        ),
    )
    .await;
    // If the events were sent one by one, the outage would stop the sends after the first.
    let receiver = Batches::new(|events| events.iter().filter_map(unavailable).map(Err).collect());
    let (relay, clock) = relay_with_clock(&t.db, receiver);
    let relay = relay.max_unavailable(60 * MINUTE);
    let outcome = relay.poll_once().await.unwrap();
    assert_eq!((outcome.failed, outcome.released), (1, 2));
    let failed = row(&t, old).await;
    assert_eq!(
        (failed.attempts, failed.last_error.as_deref()),
        (1, Some("connection refused"))
    );
    for sequence in [fresh, delayed] {
        assert_eq!(row(&t, sequence).await.attempts, 0);
    }
    assert_eq!(
        relay.poll_once().await.unwrap().claimed,
        0,
        "the receiver is still unavailable"
    );
    // `max_unavailable` has not elapsed since the event's last failure.
    clock.advance(MINUTE);
    set(&t, fresh, &format!("published_at = {}", at(&t, 0.0))).await;
    let outcome = relay.poll_once().await.unwrap();
    assert_eq!(
        (outcome.claimed, outcome.failed, outcome.released),
        (1, 0, 1)
    );
    assert_eq!(row(&t, old).await.attempts, 1);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_outage_does_not_make_a_scheduled_event_overdue(t: TestDb) {
    let [scheduled] = write_keys(&t, [""]).await;
    let (old, due) = (at(&t, -7200.0), at(&t, -1.0));
    set(
        &t,
        scheduled,
        &format!("created_at = {old}, next_attempt_at = {due}"),
    )
    .await;
    let receiver = MemoryDelivery::new();
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    let relay = relay.max_unavailable(60 * MINUTE);
    for error in [
        DeliveryError::unavailable("connection refused"),
        DeliveryError::unavailable("connection refused"),
        DeliveryError::throttled("slow down", SECOND),
    ] {
        receiver.fail_next_with(error);
        assert_eq!(relay.poll_once().await.unwrap().released, 1);
        clock.advance(MINUTE);
    }
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn retrying_an_old_dead_letter_restarts_its_max_unavailable_period(t: TestDb) {
    let [dead] = write_keys(&t, [""]).await;
    let (old, since) = (at(&t, -7200.0), at(&t, -3700.0));
    set(
        &t,
        dead,
        &format!("created_at = {old}, dead_lettered_at = {since}, attempts = 5"),
    )
    .await;
    let receiver = MemoryDelivery::new();
    receiver.fail_when(unavailable);
    let relay = relay_with_clock(&t.db, receiver)
        .0
        .max_unavailable(60 * MINUTE);
    assert_eq!(
        admin(&t)
            .dead_letters()
            .retry(&DeadLetterFilter::all())
            .await
            .unwrap(),
        1
    );
    let outcome = relay.poll_once().await.unwrap();
    assert_eq!(
        (outcome.claimed, outcome.failed, outcome.released),
        (1, 0, 1)
    );
    assert_eq!(row(&t, dead).await.attempts, 0);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_started_relay_resumes_after_the_backoff(t: TestDb) {
    write_keys(&t, ["a", "a", "b"]).await;
    let receiver = MemoryDelivery::new();
    let calls = std::sync::Arc::new(tokio::sync::Semaphore::new(0));
    let count = std::sync::Arc::clone(&calls);
    receiver.fail_when(move |event| {
        count.add_permits(1);
        unavailable(event)
    });
    let (relay, clock) = relay_with_clock(&t.db, receiver.clone());
    let handle = relay.concurrency(1).start().await.unwrap();
    within(calls.acquire()).await.unwrap().forget();
    receiver.recover();
    // The backoff has started by the time the unsent events are released.
    within(async { while t.count("hare_outbox WHERE lease_until IS NOT NULL").await > 0 {} }).await;
    clock.advance(Duration::from_secs(1));
    within(receiver.wait_for(3)).await;
    within(handle.stop()).await;
}
