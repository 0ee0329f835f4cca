//! If one route of a router is unavailable, only its events wait.
//!
//! Most tests run in both layouts. The routes are then either separate receivers, or destinations
//! of one receiver.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::outbox::Model;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{InProcessWakeup, MemoryDelivery, OutboxRelay, PollOutcome, TopicRouter};
use hare_seaorm_tests::bench::{
    LEASED, Layout, MINUTE, SECOND, at, is_for, manual_delivery, message, relay, relay_with_clock,
    row, sequences, set, write, write_and_wake, write_messages,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend, within};
use tokio::task::JoinHandle;

fn unavailable(_: &Model) -> Option<DeliveryError> {
    Some(DeliveryError::unavailable("connection refused"))
}

/// Returns a relay and its clock, the delivery for `live.*`, and an unavailable one for `dead.*`.
fn live_and_dead(
    t: &TestDb,
    layout: Layout,
) -> (OutboxRelay, TestClock, MemoryDelivery, MemoryDelivery) {
    let live = MemoryDelivery::new();
    let dead = MemoryDelivery::new();
    dead.fail_when(unavailable);
    let router = TopicRouter::new()
        .route("live.*", live.clone())
        .route("dead.*", dead.clone());
    let (relay, clock) = relay_with_clock(&t.db, layout.apply(router));
    (relay.concurrency(1), clock, live, dead)
}

async fn write_all(t: &TestDb, topic: &str, count: usize) -> Vec<i64> {
    write_messages(t, vec![message(topic); count]).await
}

/// Returns the numbers of claimed, delivered and released events.
fn counts(outcome: PollOutcome) -> (usize, usize, usize) {
    (outcome.claimed, outcome.delivered, outcome.released)
}

fn spawn_poll(relay: &Arc<OutboxRelay>) -> JoinHandle<PollOutcome> {
    let relay = Arc::clone(relay);
    tokio::spawn(async move { relay.poll_once().await.unwrap() })
}

async fn assert_untouched(t: &TestDb, sequence: i64) {
    let row = row(t, sequence).await;
    assert_eq!((row.attempts, row.claims), (0, 0));
    assert_eq!((row.last_error, row.lease_token), (None, None));
}

#[on_every_backend]
async fn an_unavailable_route_waits_alone_and_is_probed_after_each_backoff(t: TestDb) {
    for layout in Layout::ALL {
        layout.reset(&t).await;
        let (relay, clock, live, dead) = live_and_dead(&t, layout);
        let relay = relay.batch_size(4);
        let poll = async || relay.poll_once().await.unwrap();
        let waiting = write_all(&t, "dead.a", 6).await;
        assert_eq!(counts(poll().await), (4, 0, 4));
        for backoff in [1, 2, 4].map(Duration::from_secs) {
            clock.advance(backoff / 2);
            assert_eq!(poll().await.claimed, 0, "within {backoff:?}");
            clock.advance(backoff / 2);
            write_all(&t, "live.a", 5).await;
            let mut outcome = poll().await;
            assert_eq!(
                outcome.claimed, 4,
                "the probe counts towards the batch size"
            );
            outcome += relay.flush(100).await.unwrap();
            assert_eq!(counts(outcome), (6, 5, 1), "after {backoff:?}");
        }
        let probe = row(&t, waiting[0]).await;
        assert_eq!(
            (probe.attempts, probe.claims, probe.lease_token),
            (0, 0, None)
        );
        for sequence in &waiting[1..] {
            assert_untouched(&t, *sequence).await;
        }
        dead.recover();
        clock.advance(MINUTE);
        for delivered in [1, 4, 1] {
            assert_eq!(counts(poll().await), (delivered, delivered, 0));
        }
        assert_eq!(sequences(&dead.take()), waiting);
        assert_eq!(live.take().len(), 15);

        // The next outage starts with the shortest backoff again.
        dead.fail_when(unavailable);
        write_all(&t, "dead.a", 2).await;
        assert_eq!(counts(poll().await), (2, 0, 2));
        dead.recover();
        clock.advance(SECOND);
        assert_eq!(counts(poll().await), (1, 1, 0));
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_new_topic_of_an_unavailable_route_costs_at_most_one_claim_and_no_attempt(t: TestDb) {
    // A shared pipeline learns the topics of a destination from the events that it claims.
    for (layout, released) in [(Layout::PipelinePerRoute, 0), (Layout::SharedPipeline, 1)] {
        layout.reset(&t).await;
        let (relay, clock, _, dead) = live_and_dead(&t, layout);
        dead.fail_next_with(DeliveryError::unavailable("connection refused").retry_after(MINUTE));
        write(&t, "dead.a", None).await;
        assert_eq!(relay.poll_once().await.unwrap().released, 1);
        let new = write(&t, "dead.b", None).await;
        let live = write(&t, "live.a", None).await;
        assert_eq!(
            counts(relay.poll_once().await.unwrap()),
            (1 + released, 1, released)
        );
        assert!(row(&t, live).await.published_at.is_some());
        for _ in 0..3 {
            assert_eq!(relay.poll_once().await.unwrap().claimed, 0);
        }
        assert_untouched(&t, new).await;
        dead.recover();
        clock.advance(MINUTE);
        assert_eq!(relay.flush(100).await.unwrap().delivered, 2);
    }
}

#[on_every_backend]
async fn an_event_of_an_unavailable_route_blocks_only_its_key(t: TestDb) {
    for layout in Layout::ALL {
        layout.reset(&t).await;
        let (relay, clock, live, dead) = live_and_dead(&t, layout);
        let events = [
            ("live.a", "k"),
            ("dead.a", "k"),
            ("live.a", "k"),
            ("live.a", "other"),
            ("dead.b", "third"),
            ("live.b", "third"),
        ];
        let all = write_messages(
            &t,
            events.map(|(topic, key)| message(topic).ordering_key(key)),
        )
        .await;
        assert_eq!(relay.flush(100).await.unwrap().delivered, 2);
        assert_eq!(sequences(&live.take()), [all[0], all[3]]);
        // The keys stay blocked when claims leave out the events at their heads.
        assert_eq!(relay.flush(100).await.unwrap().delivered, 0);
        dead.recover();
        clock.advance(MINUTE);
        assert_eq!(relay.flush(100).await.unwrap().delivered, 4);
        assert_eq!(sequences(&dead.take()), [all[1], all[4]]);
        assert_eq!(sequences(&live.take()), [all[2], all[5]]);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_unavailable_route_without_events_takes_no_share_of_a_poll(t: TestDb) {
    for layout in Layout::ALL {
        layout.reset(&t).await;
        let (relay, clock, _, dead) = live_and_dead(&t, layout);
        let relay = relay.batch_size(1);
        let poll = async || counts(relay.poll_once().await.unwrap());
        let gone = write(&t, "dead.a", None).await;
        assert_eq!(poll().await, (1, 0, 1));
        // Another relay has delivered the event.
        set(&t, gone, &format!("published_at = {}", at(&t, 0.0))).await;
        clock.advance(MINUTE);
        write_all(&t, "live.a", 2).await;
        assert_eq!([poll().await, poll().await], [(1, 1, 0); 2]);

        // If the route has an event, that event uses up the limit of a poll. In a shared
        // pipeline it takes two: one finds its topic, and the next probes with it.
        write(&t, "dead.a", None).await;
        write(&t, "live.a", None).await;
        let mut polls = [poll().await, poll().await, poll().await];
        polls.sort_unstable();
        assert_eq!(polls[1..], [(1, 0, 1), (1, 1, 0)]);

        dead.recover();
        clock.advance(MINUTE);
        write(&t, "dead.b", None).await;
        assert_eq!(relay.flush(100).await.unwrap().delivered, 2);
    }
}

#[on_every_backend]
async fn keys_stay_in_order_while_a_route_fails_intermittently_under_two_relays(t: TestDb) {
    for layout in Layout::ALL {
        layout.reset(&t).await;
        let is_down = Arc::new(AtomicBool::new(false));
        let delivered = Arc::new(Mutex::new(Vec::new()));
        let clock = TestClock::new();
        let new_relay = || {
            let recorder = || {
                let delivered = Arc::clone(&delivered);
                move |event: &Model| {
                    delivered
                        .lock()
                        .unwrap()
                        .push((event.ordering_key.clone(), event.sequence));
                    None
                }
            };
            let live = MemoryDelivery::new();
            live.fail_when(recorder());
            let dead = MemoryDelivery::new();
            let record = recorder();
            let is_down = Arc::clone(&is_down);
            dead.fail_when(move |event| {
                if is_down.load(Ordering::SeqCst) {
                    unavailable(event)
                } else {
                    record(event)
                }
            });
            let router = TopicRouter::new()
                .route("live.*", live)
                .route("dead.*", dead);
            relay(&t.db, layout.apply(router))
                .clock(clock.clone())
                .batch_size(10)
                .lane_length(4)
        };
        let relays = [new_relay(), new_relay()];
        // This is deterministic, but has no period that matches the batch size.
        let scramble = |number: usize| (number * number + number / 7) % 11;
        let messages = (0..60).map(|number| {
            let topic = ["live.a", "dead.a", "live.b", "dead.b"][scramble(number) % 4];
            message(topic).ordering_key(["k", "l", "m", "n", "o"][scramble(number + 3) % 5])
        });
        write_messages(&t, messages).await;
        for round in 0.. {
            // The outages end eventually, because every probe could happen to fall into one.
            is_down.store(round % 5 < 3 && round < 30, Ordering::SeqCst);
            clock.advance(Duration::from_millis(700));
            let (first, second) = tokio::join!(relays[0].poll_once(), relays[1].poll_once());
            assert_eq!((first.unwrap().failed, second.unwrap().failed), (0, 0));
            if delivered.lock().unwrap().len() == 60 {
                break;
            }
            assert!(round < 500, "some events are never delivered");
        }
        let delivered = delivered.lock().unwrap().clone();
        let mut last_of_key = HashMap::new();
        for (key, sequence) in delivered {
            assert!(
                last_of_key.insert(key.clone(), sequence) < Some(sequence),
                "key {key:?}"
            );
        }
        assert!(
            t.outbox()
                .await
                .iter()
                .all(|row| row.published_at.is_some() && row.attempts == 0)
        );
    }
}

#[on_every_backend]
async fn a_flush_delivers_the_other_routes_and_returns(t: TestDb) {
    // A route's own pipeline stops after one batch. A shared one claims each new topic once.
    for (layout, released) in [(Layout::PipelinePerRoute, 3), (Layout::SharedPipeline, 10)] {
        layout.reset(&t).await;
        let (relay, _, live, dead) = live_and_dead(&t, layout);
        dead.fail_next_with(DeliveryError::unavailable("connection refused").retry_after(MINUTE));
        write_messages(
            &t,
            (0..10).flat_map(|number| [message(&format!("dead.{number}")), message("live.a")]),
        )
        .await;
        let outcome = within(relay.batch_size(3).flush(1000)).await.unwrap();
        assert_eq!(counts(outcome), (10 + released, 10, released));
        assert_eq!(live.take().len(), 10);
    }
}

#[on_every_backend]
async fn a_probe_that_has_waited_longer_than_max_unavailable_fails(t: TestDb) {
    for layout in Layout::ALL {
        layout.reset(&t).await;
        let (relay, clock, ..) = live_and_dead(&t, layout);
        let relay = relay.max_unavailable(60 * MINUTE);
        let [old, fresh] = [
            write(&t, "dead.a", None).await,
            write(&t, "dead.a", None).await,
        ];
        assert_eq!(relay.poll_once().await.unwrap().released, 2);
        set(&t, old, &format!("created_at = {}", at(&t, -7200.0))).await;
        clock.advance(SECOND);
        assert_eq!(relay.poll_once().await.unwrap().failed, 1);
        assert_eq!(
            row(&t, old).await.last_error.as_deref(),
            Some("connection refused")
        );
        assert_eq!(row(&t, fresh).await.attempts, 0);
    }
}

#[on_every_backend]
async fn two_unavailable_routes_are_probed_separately_and_within_the_limit(t: TestDb) {
    for layout in Layout::ALL {
        layout.reset(&t).await;
        let first = MemoryDelivery::new();
        let second = MemoryDelivery::new();
        first.fail_when(unavailable);
        second.fail_when(unavailable);
        let router = TopicRouter::new()
            .route("a", first.clone())
            .default_route(second.clone());
        let (relay, clock) = relay_with_clock(&t.db, layout.apply(router));
        write_messages(&t, ["a", "b", "a", "b"].map(message)).await;
        assert_eq!(relay.poll_once().await.unwrap().released, 4);
        clock.advance(SECOND);
        second.recover();
        assert_eq!(counts(relay.flush(100).await.unwrap()), (3, 2, 1));
        clock.advance(MINUTE);
        assert_eq!(counts(relay.flush(1).await.unwrap()), (1, 0, 1));
        assert!(first.events().is_empty());
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_slow_probe_does_not_delay_recording_the_other_routes(t: TestDb) {
    for layout in Layout::ALL {
        layout.reset(&t).await;
        let (delivery, mut sends) = manual_delivery();
        let router = TopicRouter::new()
            .route("dead", delivery)
            .default_route(MemoryDelivery::new());
        let (relay, clock) = relay_with_clock(&t.db, layout.apply(router));
        let relay = Arc::new(relay);
        let dead = write(&t, "dead", None).await;
        let first = spawn_poll(&relay);
        sends
            .next()
            .await
            .answer
            .send(Err(DeliveryError::unavailable("refused")))
            .unwrap();
        assert_eq!(within(first).await.unwrap().released, 1);
        let live = write(&t, "live", None).await;
        clock.advance(SECOND);
        let second = spawn_poll(&relay);
        let probe = sends.next().await;
        eventually(async || row(&t, live).await.published_at.is_some()).await;
        assert!(row(&t, dead).await.lease_token.is_some());
        probe.answer.send(Ok(())).unwrap();
        assert_eq!(within(second).await.unwrap().delivered, 2);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn new_events_are_delivered_while_many_probes_hang(t: TestDb) {
    for layout in Layout::ALL {
        layout.reset(&t).await;
        let live = MemoryDelivery::new();
        let mut router = TopicRouter::new().default_route(live.clone());
        let mut dead = Vec::new();
        for topic in ["a", "b", "c", "d", "e"] {
            let (delivery, sends) = manual_delivery();
            router = router.route(topic, delivery);
            write(&t, topic, None).await;
            dead.push(sends);
        }
        let wakeup = Arc::new(InProcessWakeup::new());
        let (relay, clock) = relay_with_clock(&t.db, layout.apply(router));
        let handle = relay.wakeup(wakeup.clone()).start().await.unwrap();
        for sends in &mut dead {
            let error = DeliveryError::unavailable("refused").retry_after(MINUTE);
            sends.next().await.answer.send(Err(error)).unwrap();
        }
        within(clock.until_idle()).await;
        clock.advance(MINUTE);
        let mut probes = Vec::new();
        for sends in &mut dead {
            probes.push(sends.next().await);
        }
        write_and_wake(&t, [message("live")], &wakeup).await;
        within(live.wait_for(1)).await;
        for probe in probes {
            probe.answer.send(Ok(())).unwrap();
        }
        within(handle.stop()).await;
    }
}

// The poll interval is a day.
#[on_every_backend]
async fn a_started_relay_probes_a_route_when_its_backoff_ends(t: TestDb) {
    for layout in Layout::ALL {
        layout.reset(&t).await;
        let (relay, clock, live, dead) = live_and_dead(&t, layout);
        dead.recover();
        dead.fail_next_with(
            DeliveryError::unavailable("connection refused").retry_after(10 * MINUTE),
        );
        write_all(&t, "dead.a", 3).await;
        write_all(&t, "live.a", 3).await;
        let handle = relay.start().await.unwrap();
        within(live.wait_for(3)).await;
        within(clock.until_idle()).await;
        assert_eq!((dead.events().len(), t.count(LEASED).await), (0, 0));
        clock.advance(10 * MINUTE);
        within(dead.wait_for(3)).await;
        within(handle.stop()).await;
    }
}

/// The relay would otherwise sleep for its poll interval, which is a day.
#[tokio::test]
async fn a_backoff_that_ends_during_an_empty_claim_is_not_missed() {
    let t = TestDb::new(Backend::Sqlite).await;
    let mut db = t.another_pool(2).await;
    let clock = TestClock::new();
    let advancing = clock.clone();
    let is_released = AtomicBool::new(false);
    db.set_metric_callback(move |info| {
        // The claim that follows the release leaves the event out.
        let sql = &info.statement.sql;
        if is_for(sql, "releasing leases") {
            is_released.store(true, Ordering::SeqCst);
        } else if is_for(sql, "claiming events") && is_released.swap(false, Ordering::SeqCst) {
            advancing.advance(10 * MINUTE);
        }
    });
    write(&t, "a", None).await;
    let delivery = MemoryDelivery::new();
    delivery.fail_next_with(DeliveryError::unavailable("refused").retry_after(10 * MINUTE));
    // Only a pipeline that has other destinations keeps claiming during the backoff.
    let router = Layout::SharedPipeline.apply(TopicRouter::new().default_route(delivery.clone()));
    let handle = relay(&db, router).clock(clock).start().await.unwrap();
    within(delivery.wait_for(1)).await;
    within(handle.stop()).await;
}

#[tokio::test]
async fn the_routes_of_a_nested_router_are_independent() {
    let t = TestDb::new(Backend::Sqlite).await;
    for layout in Layout::ALL {
        layout.reset(&t).await;
        let dead = MemoryDelivery::new();
        dead.fail_when(unavailable);
        let inner = TopicRouter::new()
            .route("in.live", MemoryDelivery::new())
            .route("in.dead", dead);
        let relay = relay(&t.db, layout.apply(TopicRouter::new().route("in.*", inner)));
        write(&t, "in.dead", None).await;
        assert_eq!(relay.poll_once().await.unwrap().released, 1);
        write(&t, "in.live", None).await;
        assert_eq!(relay.poll_once().await.unwrap().delivered, 1);
    }
}

#[tokio::test]
async fn an_unavailable_route_is_not_called_again_in_the_same_poll() {
    let t = TestDb::new(Backend::Sqlite).await;
    for layout in Layout::ALL {
        layout.reset(&t).await;
        let (relay, _, _, dead) = live_and_dead(&t, layout);
        let calls = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&calls);
        dead.fail_when(move |event| {
            counter.fetch_add(1, Ordering::SeqCst);
            unavailable(event)
        });
        write(&t, "dead.a", None).await;
        write(&t, "live.a", Some("k")).await;
        write(&t, "dead.a", Some("k")).await;
        let outcome = relay.poll_once().await.unwrap();
        assert_eq!(outcome.delivered, 1);
        assert_eq!(outcome.released, outcome.claimed - 1);
        assert_eq!(calls.load(Ordering::SeqCst), 1);
    }
}

/// The probe's lease could otherwise expire during a slow claim of the same poll.
#[hare_seaorm_tests::needs_services]
#[tokio::test]
async fn a_probe_is_sent_while_the_next_claim_runs() {
    // On PostgreSQL a claim is one statement, so the gate can close between two claims.
    let t = TestDb::new(Backend::Postgres).await;
    let (mut db, gate) = t.gated_pool(5).await;
    let closes_after_claim = Arc::new(AtomicBool::new(false));
    db.set_metric_callback({
        let gate = gate.clone();
        let closes_after_claim = Arc::clone(&closes_after_claim);
        move |info| {
            if is_for(&info.statement.sql, "claiming events")
                && closes_after_claim.swap(false, Ordering::SeqCst)
            {
                gate.close();
            }
        }
    });
    for layout in Layout::ALL {
        layout.reset(&t).await;
        let (delivery, mut sends) = manual_delivery();
        let router = TopicRouter::new()
            .route("dead", delivery)
            .default_route(MemoryDelivery::new());
        let (relay, clock) = relay_with_clock(&db, layout.apply(router));
        let relay = Arc::new(relay);
        write(&t, "dead", None).await;
        let first = spawn_poll(&relay);
        let error = DeliveryError::unavailable("refused");
        sends.next().await.answer.send(Err(error)).unwrap();
        assert_eq!(within(first).await.unwrap().released, 1);

        write(&t, "live", None).await;
        clock.advance(SECOND);
        closes_after_claim.store(true, Ordering::SeqCst);
        let second = spawn_poll(&relay);
        let probe = sends.next().await;
        assert!(!closes_after_claim.load(Ordering::SeqCst));
        gate.open();
        probe.answer.send(Ok(())).unwrap();
        assert_eq!(within(second).await.unwrap().delivered, 2);
    }
}
