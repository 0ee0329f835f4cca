//! Handlers that take a `Vec`.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use hare_seaorm::outbox::{self, Model};
use hare_seaorm::relay::{CAUSE_DEPTH_HEADER, CAUSE_ID_HEADER};
use hare_seaorm::testing::{self, Events, TestClock};
use hare_seaorm::{
    CustomEvent, DeliveryError, InProcessWakeup, MemoryDelivery, OutboxMessage, ReceivedEvent,
    Subscription, Transaction,
};
use hare_seaorm_tests::bench::{
    MINUTE, SECOND, UNPUBLISHED, message, sequences, write_and_wake, write_messages,
};
use hare_seaorm_tests::subscriptions::{
    HOUR, admin, assert_error, empty_relay, flush, permanent, write_bulk,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, within};
use sea_orm::DatabaseConnection;
use serde::Deserialize;
use serde_json::{Value as Json, json};
use tokio::sync::Barrier;

use super::fixtures::{Calls, Change, Club, Plan, join, record, relay, set_plan};

pub(super) const DELIVERED: &str = "hare_delivery WHERE published_at IS NOT NULL";

/// The sequences of each call.
pub(super) type Batches = Calls<Vec<i64>>;

/// Fails in the way that the topic of an event names.
async fn index(calls: Batches, events: Vec<Model>) -> Result<(), DeliveryError> {
    calls.push(sequences(&events));
    for event in &events {
        match event.topic.as_str() {
            "error" => return Err(DeliveryError::failed("refused")),
            "permanent" => return Err(permanent()),
            "panic" => panic!("on purpose"),
            "hang" => std::future::pending::<()>().await,
            "large" if events.len() > 1 => return Err(DeliveryError::failed("too large")),
            "unavailable" => return Err(DeliveryError::unavailable("down")),
            "throttled" => return Err(DeliveryError::throttled("quota", HOUR)),
            "busy" => return Err(DeliveryError::busy("503")),
            _ => {}
        }
    }
    Ok(())
}

pub(super) fn search() -> (Subscription, Batches) {
    let calls = Batches::new();
    let subscription = Subscription::with_state("search", calls.clone(), index);
    (subscription, calls)
}

pub(super) fn sizes(calls: &Batches) -> Vec<usize> {
    calls.take().iter().map(Vec::len).collect()
}

pub(super) fn attempts(events: &Events) -> Vec<(i64, i32)> {
    Vec::from_iter(events.iter().map(|event| (event.sequence, event.attempts)))
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_backlog_gives_full_batches_whatever_its_keys(t: TestDb) {
    let (search, calls) = search();
    let relay = relay(&t, search).subscribe(Subscription::new("other", MemoryDelivery::new()));
    for keys in [1, 250, 3] {
        write_bulk(&t, 250, keys).await;
        assert_eq!(flush(&relay).await.delivered, 500);
        let calls = calls.take();
        assert_eq!(Vec::from_iter(calls.iter().map(Vec::len)), [100, 100, 50]);
        assert!(calls.concat().is_sorted(), "{calls:?}");
    }
}

#[on_backends(sqlite)]
async fn only_the_event_that_fails_alone_counts_an_attempt(t: TestDb) {
    for failure in ["error", "permanent", "panic", "hang"] {
        t.execute("DELETE FROM hare_delivery").await;
        let events = [
            ("ok", "a"),
            (failure, "b"),
            ("ok", "b"),
            ("ok", "c"),
            ("ok", "a"),
        ];
        let messages = events.map(|(topic, key)| message(topic).ordering_key(key));
        let [a1, b1, b2, c1, a2] = <[_; 5]>::try_from(write_messages(&t, messages).await).unwrap();
        let (search, calls) = search();
        let search = search
            .max_delivery_attempts(1)
            .delivery_timeout(Duration::from_millis(10));
        assert_eq!(flush(&relay(&t, search)).await.delivered, 3, "{failure}");

        let mut expected = vec![
            vec![a1, b1, b2, c1, a2],
            vec![a1, b1, b2],
            vec![a1, b1],
            vec![a1],
            vec![b1],
            vec![c1],
            vec![a2],
        ];
        let mut calls = calls.take();
        if failure == "hang" {
            // The calls after a timeout are concurrent, and none is halved.
            calls[1..].sort_unstable();
            expected.drain(1..3);
        }
        assert_eq!(calls, expected, "{failure}");
        let events = testing::subscription(&t.db, "search").await;
        assert_eq!(attempts(&events.dead_lettered), [(b1, 1)], "{failure}");
        assert_eq!(attempts(&events.pending), [(b2, 0)], "{failure}");
    }
}

#[on_backends(sqlite)]
async fn a_handler_that_always_fails_gets_little_more_than_one_call_per_event(t: TestDb) {
    for (failure, split) in [("error", &[8, 4, 2][..]), ("hang", &[8])] {
        write_messages(&t, (0..8).map(|_| message(failure))).await;
        let (search, calls) = search();
        let search = search.delivery_timeout(Duration::from_millis(10));
        assert_eq!(flush(&relay(&t, search)).await.failed, 8);
        assert_eq!(sizes(&calls), [split, &[1; 8]].concat());
    }
}

#[on_backends(sqlite)]
async fn an_outage_splits_no_call_unless_an_event_may_have_caused_it(t: TestDb) {
    for (failure, expected_sizes, delivered_and_failed) in [
        ("unavailable", vec![2], (0, 0)),
        ("throttled", vec![2], (0, 0)),
        ("busy", vec![2, 1, 1], (1, 1)),
    ] {
        t.execute("DELETE FROM hare_delivery").await;
        write_messages(&t, [message(failure), message("ok")]).await;
        let (search, calls) = search();
        let outcome = relay(&t, search).poll_once().await.unwrap();
        assert_eq!(sizes(&calls), expected_sizes, "{failure}");
        assert_eq!((outcome.delivered, outcome.failed), delivered_and_failed);
    }
}

#[on_backends(sqlite)]
async fn an_overdue_call_makes_no_dead_letters_of_the_other_events(t: TestDb) {
    for failure in ["unavailable", "throttled"] {
        t.execute("DELETE FROM hare_delivery").await;
        write_messages(&t, ["ok", "ok", failure].map(message)).await;
        let clock = TestClock::new();
        let relay = relay(&t, search().0.max_delivery_attempts(1))
            .max_unavailable(HOUR)
            .clock(clock.clone());
        assert_eq!(relay.poll_once().await.unwrap().released, 3, "{failure}");
        clock.advance(2 * HOUR);
        assert_ne!(flush(&relay).await.delivered, 0, "{failure}");
        let dead = "hare_delivery WHERE topic = 'ok' AND dead_lettered_at IS NOT NULL";
        assert_eq!(t.count(dead).await, 0, "{failure}");
    }
}

#[on_backends(sqlite)]
async fn a_lane_that_is_released_after_a_failed_call_gets_a_record(t: TestDb) {
    // The outage ends the batch after the split, before the second event has a call of its own.
    async fn fail(events: Vec<Model>) -> Result<(), DeliveryError> {
        Err(match events.len() {
            1 => DeliveryError::unavailable("down"),
            _ => DeliveryError::failed("refused"),
        })
    }

    write_messages(&t, ["first", "second"].map(message)).await;
    let relay = relay(&t, Subscription::typed("search", fail));
    assert_eq!(relay.poll_once().await.unwrap().released, 2);
    let recorded = "hare_delivery WHERE attempts = 0 AND last_error LIKE 'a call with several%'";
    assert_eq!(t.count(recorded).await, 1);
}

#[on_backends(sqlite)]
async fn an_event_that_cannot_be_decoded_blocks_only_its_own_key(t: TestDb) {
    #[derive(Deserialize)]
    struct Document {
        id: i32,
    }

    impl CustomEvent for Document {
        const TOPIC: &'static str = "document";
    }

    let messages = [
        ("a", json!(1)),
        ("a", json!("two")),
        ("a", json!(3)),
        ("b", json!(4)),
    ]
    .map(|(key, id)| {
        let message = OutboxMessage::new(Document::TOPIC, &json!({"number": id}));
        message.unwrap().ordering_key(key)
    });
    let written = write_messages(&t, messages).await;
    let calls = Calls::<Vec<ReceivedEvent<Document>>>::new();
    let search = Subscription::with_state("search", calls.clone(), record)
        .upcast(|payload| payload["id"] = payload["number"].take());
    flush(&relay(&t, search)).await;

    let [call] = &calls.take()[..] else {
        panic!("expected one call");
    };
    assert_eq!(Vec::from_iter(call.iter().map(|it| it.id)), [1, 4]);
    let pending = testing::subscription(&t.db, "search").await.pending;
    assert_eq!(attempts(&pending), [(written[1], 1), (written[2], 0)]);
}

#[on_backends(sqlite)]
async fn conditions_select_the_changes_of_a_call_and_no_call_is_empty(t: Club) {
    let calls = Calls::<Vec<Change>>::new();
    let relay = relay(
        &t,
        Subscription::with_state("welcome", calls.clone(), record).on_insert(),
    );
    join(&t, 1, Plan::Free).await;
    set_plan(&t, 1, Plan::Paid).await;
    join(&t, 2, Plan::Free).await;
    assert_eq!(flush(&relay).await.delivered, 3);
    set_plan(&t, 2, Plan::Paid).await;
    assert_eq!(flush(&relay).await.delivered, 1);

    let [call] = &calls.take()[..] else {
        panic!("expected one call");
    };
    assert_eq!(Vec::from_iter(call.iter().map(|it| *it.key())), [1, 2]);
}

#[on_every_backend]
async fn a_batch_waits_until_it_is_full_or_its_oldest_event_is_due(t: TestDb) {
    let (search, calls) = search();
    let (clock, wakeup) = (TestClock::new(), Arc::new(InProcessWakeup::new()));
    let relay = relay(&t, search.batch_size(3).batch_wait(HOUR))
        .clock(clock.clone())
        .wakeup(wakeup.clone());
    // `flush` does not wait. The events behind its dead letter must not fill later batches.
    let blocked = ["permanent", "ok", "ok"].map(|topic| message(topic).ordering_key("blocked"));
    write_messages(&t, blocked).await;
    assert_eq!(flush(&relay).await.dead_lettered, 1);
    calls.take();

    let running = relay.start().await.unwrap();
    let mut written = Vec::new();
    for rows in 4..=7 {
        written.extend(write_and_wake(&t, [message("ok").ordering_key("k")], &wakeup).await);
        eventually(async || t.count("hare_delivery").await == rows).await;
        within(clock.until_idle()).await;
    }
    eventually(async || t.count(DELIVERED).await == 3).await;
    assert_eq!(calls.take(), [&written[..3]]);
    let unleased = "hare_delivery WHERE published_at IS NULL AND lease_token IS NULL";
    assert_eq!(
        t.count(&format!("{unleased} AND ordering_key = 'k'")).await,
        1
    );
    within(running.stop()).await;
    assert!(calls.take().is_empty());

    // A restart does not begin the wait again.
    clock.advance(HOUR - 60 * SECOND);
    let running = relay.start().await.unwrap();
    within(clock.until_idle()).await;
    clock.advance(60 * SECOND);
    eventually(async || t.count(DELIVERED).await == 4).await;
    running.stop().await;
    assert_eq!(calls.take(), [&written[3..]]);
}

#[on_every_backend]
async fn a_debounced_event_waits_from_its_due_time(t: TestDb) {
    let (search, calls) = search();
    let (clock, wakeup) = (TestClock::new(), Arc::new(InProcessWakeup::new()));
    let relay = relay(&t, search.batch_wait(HOUR))
        .clock(clock.clone())
        .wakeup(wakeup.clone());
    let debounced = |key: u32| {
        let delay = HOUR + key * 10 * MINUTE;
        message("ok").debounce(key.to_string(), delay, delay)
    };
    let written = write_messages(&t, (0..4).map(debounced)).await;
    let running = relay.start().await.unwrap();
    eventually(async || t.count("hare_delivery").await == 4).await;
    for step in [HOUR + MINUTE, 10 * MINUTE, 10 * MINUTE, 10 * MINUTE] {
        clock.advance(step);
        write_and_wake(&t, [message("ok").delay(24 * HOUR)], &wakeup).await;
        eventually(async || t.count(UNPUBLISHED).await == 0).await;
        within(clock.until_idle()).await;
    }
    clock.advance(30 * MINUTE);
    eventually(async || t.count(DELIVERED).await == 4).await;
    running.stop().await;
    assert_eq!(calls.take(), [written]);
}

/// The second batch reuses the prepared statement that counted the events of the first.
#[on_backends(mariadb)]
async fn one_connection_can_wait_for_several_batches(t: TestDb) {
    write_bulk(&t, 4, 4).await;
    let (search, calls) = search();
    let pool = t.another_pool(1).await;
    let relay = empty_relay(&pool).subscribe(search.batch_size(2).batch_wait(HOUR));
    let running = relay.start().await.unwrap();
    eventually(async || t.count(DELIVERED).await == 4).await;
    running.stop().await;
    assert_eq!(sizes(&calls), [2, 2]);
}

#[on_backends(sqlite)]
async fn concurrency_is_the_number_of_calls_in_flight(t: TestDb) {
    async fn meet(barrier: Arc<Barrier>, _: Vec<Model>) -> Result<(), Infallible> {
        barrier.wait().await;
        Ok(())
    }

    write_bulk(&t, 10, 10).await;
    let search = Subscription::with_state("search", Arc::new(Barrier::new(5)), meet);
    let relay = relay(&t, search.batch_size(2).concurrency(5));
    let running = relay.start().await.unwrap();
    eventually(async || t.count(DELIVERED).await == 10).await;
    running.stop().await;
    assert_eq!(t.count("hare_delivery WHERE last_error IS NULL").await, 10);
}

#[on_backends(postgres, sqlite)]
async fn a_rate_limit_counts_events_and_its_calls_have_the_events_of_a_second(t: TestDb) {
    write_bulk(&t, 4, 1).await;
    let (search, calls) = search();
    flush(&relay(&t, search.rate_limit(2, SECOND))).await;
    assert_eq!(sizes(&calls), [2, 2]);
}

#[on_backends(sqlite)]
async fn a_replay_of_a_run_time_subscription_splits_its_calls_and_does_not_wait(t: TestDb) {
    admin(&t).create_subscription("search").await.unwrap();
    write_messages(&t, [message("large"), message("ok")]).await;
    let calls = Batches::new();
    let state = calls.clone();
    let relay = empty_relay(&t.db).serve_subscriptions("*", move |name| {
        Subscription::with_state(name, state.clone(), index)
            .batch_wait(HOUR)
            .max_delivery_attempts(1)
    });
    assert_eq!(flush(&relay).await.delivered, 2);
    assert_eq!(sizes(&calls), [2, 1, 1]);
    let search = relay.subscription("search").await.unwrap();
    assert_eq!(search.replay().to_another_receiver().await.unwrap(), 2);
    assert_eq!(sizes(&calls), [2, 1, 1]);
}

#[on_backends(sqlite)]
async fn the_events_of_calls_that_have_crashed_the_process_are_isolated(t: TestDb) {
    let written = write_messages(&t, [message("ok"), message("ok"), message("ok")]).await;
    let (search, calls) = search();
    let relay = relay(&t, search);
    flush(&relay).await;
    assert_eq!(sizes(&calls), [3]);
    t.execute("UPDATE hare_delivery SET published_at = NULL, lease_until = NULL, claims = 2")
        .await;
    assert_eq!(flush(&relay).await.delivered, 3);
    assert_eq!(calls.take(), Vec::from_iter(written.chunks(1)));
}

#[on_backends(sqlite)]
async fn writes_continue_the_depth_and_name_only_a_single_event_as_their_cause(t: TestDb) {
    async fn reply(db: DatabaseConnection, _: Vec<Model>) -> Result<(), hare_seaorm::Error> {
        outbox::enqueue(&db, message("effect")).await.map(drop)
    }

    for max_depth in [None, Some(5)] {
        t.execute("DELETE FROM hare_delivery").await;
        t.execute("DELETE FROM hare_outbox").await;
        let deep = message("ping").header(CAUSE_DEPTH_HEADER, &3).unwrap();
        write_messages(&t, [message("ping"), deep, message("ping")]).await;
        let mut echo = Subscription::with_state("echo", t.db.clone(), reply).topics(["ping"]);
        if let Some(depth) = max_depth {
            echo = echo.max_depth(depth);
        }
        flush(&relay(&t, echo)).await;

        let events = t.outbox().await;
        let effects = events[3..].iter().map(|event| event.headers.parse());
        let effects: Vec<Json> = effects.map(Result::unwrap).collect();
        let expected = match max_depth {
            None => json!([{CAUSE_DEPTH_HEADER: 4}]),
            Some(_) => json!([
                {CAUSE_DEPTH_HEADER: 1},
                {CAUSE_ID_HEADER: events[1].id, CAUSE_DEPTH_HEADER: 4},
            ]),
        };
        assert_eq!(json!(effects), expected);
    }
}

#[on_backends(sqlite)]
async fn options_that_do_not_fit_the_handler_are_refused(t: TestDb) {
    async fn bill(_: &Transaction, _: Vec<Model>) -> Result<(), Infallible> {
        Ok(())
    }

    let single = || Subscription::new("search", MemoryDelivery::new());
    for (subscription, problem) in [
        (search().0.batch_size(0), "`batch_size` is 0"),
        (search().0.batch_wait(25 * HOUR), "`batch_wait` is 90000s"),
        (search().0.inherit_headers(["user"]), "`with_context`"),
        (single().batch_size(5), "`batch_size` applies only"),
        (single().batch_wait(HOUR), "`batch_wait` applies only"),
        (
            Subscription::once("search", t.db.clone(), bill),
            "a `once` handler cannot take a `Vec`",
        ),
    ] {
        let relay = relay(&t, subscription);
        assert_error(relay.register_subscriptions().await, &[problem]);
    }
}
