//! Each receiver has its own pipeline, so one that hangs, is unavailable or throttles delays only
//! its own events.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::delivery::{BatchLimits, DeliveryError, OutboxDelivery, Receipt};
use hare_seaorm::outbox::Model;
use hare_seaorm::relay::ReceiverState;
use hare_seaorm::{InProcessWakeup, MemoryDelivery, Receiver, TopicRouter};
use hare_seaorm_tests::bench::{
    LEASED, MINUTE, SECOND, Seen, UNPUBLISHED, at, is_background, is_for, manual_delivery, message,
    relay, relay_with_clock, row, sequences, set, write, write_and_wake, write_keys,
    write_messages,
};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, within};
use tokio::sync::watch;

/// The number of topics of an unavailable receiver. A claim can exclude only 512 by name.
const MANY_TOPICS: usize = 2_000;

/// Passes the events that `primary` does not accept to `secondary`.
struct Failover {
    primary: MemoryDelivery,
    secondary: MemoryDelivery,
}

#[async_trait::async_trait]
impl OutboxDelivery<Model> for Failover {
    async fn deliver(&self, _: &Model) -> Result<Receipt, DeliveryError> {
        unreachable!("relays and replays call `deliver_batch`")
    }

    async fn deliver_batch(
        &self,
        events: &[Model],
        limits: BatchLimits,
    ) -> Vec<Result<Receipt, DeliveryError>> {
        let mut results = self.primary.deliver_batch(events, limits.clone()).await;
        for (event, result) in events.iter().zip(&mut results) {
            if result.is_err() {
                let event = std::slice::from_ref(event);
                *result = self
                    .secondary
                    .deliver_batch(event, limits.clone())
                    .await
                    .remove(0);
            }
        }
        results
    }
}

/// Makes calls hang until [`resume`](Self::resume) is called.
#[derive(Clone, Default)]
struct Stall {
    has_hanging_call: watch::Sender<bool>,
    is_resumed: watch::Sender<bool>,
}

impl Stall {
    async fn hang(&self) {
        self.has_hanging_call.send_replace(true);
        until_set(&self.is_resumed).await;
    }

    fn resume(&self) {
        self.is_resumed.send_replace(true);
    }
}

async fn until_set(flag: &watch::Sender<bool>) {
    flag.subscribe().wait_for(|is_set| *is_set).await.unwrap();
}

/// Sends events one by one, and hangs in each send.
struct HangingSends(Stall);

#[async_trait::async_trait]
impl OutboxDelivery for HangingSends {
    async fn deliver(&self, _: &Model) -> Result<Receipt, DeliveryError> {
        self.0.hang().await;
        Ok(Receipt::default())
    }
}

/// Sends whole batches, and hangs in each.
struct HangingBatches(Stall);

#[async_trait::async_trait]
impl OutboxDelivery for HangingBatches {
    async fn deliver(&self, _: &Model) -> Result<Receipt, DeliveryError> {
        unreachable!("batches only")
    }

    async fn deliver_batch(
        &self,
        events: &[Model],
        _: BatchLimits,
    ) -> Vec<Result<Receipt, DeliveryError>> {
        self.0.hang().await;
        events.iter().map(|_| Ok(Receipt::default())).collect()
    }
}

/// Has one destination for `down.*` and another for all other topics.
struct TwoDestinations(MemoryDelivery);

#[async_trait::async_trait]
impl OutboxDelivery for TwoDestinations {
    async fn deliver(&self, event: &Model) -> Result<Receipt, DeliveryError> {
        self.0.deliver(event).await
    }

    fn receiver_of(&self, topic: &str) -> Option<u64> {
        Some(u64::from(topic.starts_with("down.")))
    }
}

/// Asserts that a healthy route gets all its events while the route `slow` hangs on `stall`.
async fn assert_isolated_from(t: &TestDb, slow: impl OutboxDelivery, stall: &Stall) {
    let healthy = MemoryDelivery::new();
    let router = TopicRouter::new()
        .route("slow", slow)
        .default_route(healthy.clone());
    let wakeup = Arc::new(InProcessWakeup::new());
    let handle = relay(&t.db, router)
        .wakeup(wakeup.clone())
        .delivery_timeout(60 * MINUTE)
        .start()
        .await
        .unwrap();
    let pair = |number: usize| {
        ["slow", "healthy"].map(|topic| message(topic).ordering_key(format!("{topic} {number}")))
    };
    let until_recorded = async |count: usize| {
        within(healthy.wait_for(count)).await;
        let unpublished = format!("{UNPUBLISHED} AND topic = 'healthy'");
        eventually(async || t.count(&unpublished).await == 0).await;
    };

    // A pipeline holds at most four batches of 100. Single commits reach the limit on batches, and
    // the large commit reaches the limit on events.
    for number in 0..40 {
        write_and_wake(t, pair(number), &wakeup).await;
        within(until_set(&stall.has_hanging_call)).await;
    }
    until_recorded(40).await;
    write_and_wake(t, (40..400).flat_map(pair), &wakeup).await;
    until_recorded(400).await;
    assert_eq!(t.count(UNPUBLISHED).await, 400);

    stall.resume();
    eventually(async || t.count(UNPUBLISHED).await == 0).await;
    within(handle.stop()).await;
    assert_eq!(healthy.events().len(), 400);
    assert_eq!(t.count("hare_outbox WHERE attempts > 0").await, 0);
}

/// Writes one event for each of [`MANY_TOPICS`] topics `down.*`, and then 50 for `healthy`.
async fn write_many_topics(t: &TestDb) {
    let down = (0..MANY_TOPICS).map(|number| message(&format!("down.{number}")));
    write_messages(t, down.chain(vec![message("healthy"); 50])).await;
}

/// Makes `delivery` report a ten-minute outage for `down.*`, and returns a counter of those sends.
fn start_outage(delivery: &MemoryDelivery) -> Arc<AtomicUsize> {
    let sends = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&sends);
    delivery.fail_when(move |event: &Model| {
        event.topic.starts_with("down.").then(|| {
            counter.fetch_add(1, Ordering::SeqCst);
            DeliveryError::unavailable("connection refused").retry_after(10 * MINUTE)
        })
    });
    sends
}

/// Returns a router whose receivers `a` and `b` both deliver to `received`.
fn two_routes(received: &MemoryDelivery) -> TopicRouter {
    TopicRouter::new()
        .route("a", Receiver::new("a", received.clone()))
        .route("b", Receiver::new("b", received.clone()))
}

/// Writes 12 events of one key, whose topic keeps switching between `a` and `b`.
async fn write_alternating_key(t: &TestDb) -> Vec<i64> {
    let topics = ["b", "a", "b", "b", "a", "a", "a", "b", "a", "b", "a", "b"];
    write_messages(t, topics.map(|topic| message(topic).ordering_key("key"))).await
}

/// Marks all events as delivered, so that a replay sends them.
async fn publish_all(t: &TestDb) {
    let now = at(t, 0.0);
    t.execute(&format!("UPDATE hare_outbox SET published_at = {now}"))
        .await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_route_whose_sends_hang_does_not_delay_another(t: TestDb) {
    let stall = Stall::default();
    assert_isolated_from(&t, HangingSends(stall.clone()), &stall).await;
}

#[on_every_backend]
async fn a_route_whose_batches_hang_does_not_delay_another(t: TestDb) {
    let stall = Stall::default();
    assert_isolated_from(&t, HangingBatches(stall.clone()), &stall).await;
}

#[on_every_backend]
async fn an_unavailable_route_with_many_topics_does_not_delay_another(t: TestDb) {
    write_many_topics(&t).await;
    let down = MemoryDelivery::new();
    let healthy = MemoryDelivery::new();
    let refused_sends = start_outage(&down);
    let router = TopicRouter::new()
        .route("down.*", down.clone())
        .default_route(healthy.clone());
    let wakeup = Arc::new(InProcessWakeup::new());
    let (relay, clock) = relay_with_clock(&t.db, router);
    let handle = relay
        .batch_size(500)
        .wakeup(wakeup.clone())
        .start()
        .await
        .unwrap();
    within(healthy.wait_for(50)).await;
    within(clock.until_idle()).await;

    write_and_wake(&t, [message("down.new"), message("healthy")], &wakeup).await;
    within(healthy.wait_for(51)).await;
    within(clock.until_idle()).await;
    assert_eq!(refused_sends.load(Ordering::SeqCst), 1);
    let untouched = format!("{UNPUBLISHED} AND attempts = 0 AND claims = 0 AND last_error IS NULL");
    assert_eq!(
        (t.count(UNPUBLISHED).await, t.count(&untouched).await),
        (2_001, 2_000),
        "only the event that was sent has an error"
    );

    down.recover();
    clock.advance(10 * MINUTE);
    within(down.wait_for(MANY_TOPICS + 1)).await;
    within(handle.stop()).await;
    assert_eq!(t.count(UNPUBLISHED).await, 0);
}

#[on_every_backend]
async fn an_unavailable_destination_with_many_topics_does_not_block_another(t: TestDb) {
    write_many_topics(&t).await;
    let received = MemoryDelivery::new();
    let refused_sends = start_outage(&received);
    let (relay, clock) = relay_with_clock(&t.db, TwoDestinations(received.clone()));
    let relay = relay.batch_size(500);
    let outcome = within(relay.flush(100_000)).await.unwrap();
    assert_eq!((outcome.delivered, outcome.failed), (50, 0));
    assert_eq!(
        outcome.released, MANY_TOPICS,
        "each event is claimed only once"
    );

    write(&t, "healthy", None).await;
    let outcome = within(relay.flush(100_000)).await.unwrap();
    assert_eq!((outcome.claimed, outcome.delivered), (1, 1));
    assert_eq!(refused_sends.load(Ordering::SeqCst), 1);
    assert_eq!(
        t.count("hare_outbox WHERE attempts > 0 OR claims > 0")
            .await,
        0
    );

    received.recover();
    clock.advance(11 * MINUTE);
    assert_eq!(
        within(relay.flush(100_000)).await.unwrap().delivered,
        MANY_TOPICS
    );
    assert_eq!(t.count(UNPUBLISHED).await, 0);
}

// The relay has no wakeup, and its poll interval is a day.
#[on_every_backend]
async fn a_key_that_alternates_between_routes_needs_no_poll_interval(t: TestDb) {
    let written = write_alternating_key(&t).await;
    let received = MemoryDelivery::new();
    let handle = relay(&t.db, two_routes(&received)).start().await.unwrap();
    within(received.wait_for(written.len())).await;
    within(handle.stop()).await;
    assert_eq!(sequences(&received.take()), written);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn one_poll_follows_a_key_across_routes_up_to_the_batch_size(t: TestDb) {
    let written = write_alternating_key(&t).await;
    let received = MemoryDelivery::new();
    let relay = relay(&t.db, two_routes(&received))
        .batch_size(9)
        .lane_length(9);
    for expected in written.chunks(9) {
        let outcome = within(relay.poll_once()).await.unwrap();
        assert_eq!(outcome.claimed, expected.len());
        assert_eq!(sequences(&received.take()), expected);
    }
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn a_receiver_can_override_the_concurrency_of_the_relay(t: TestDb) {
    write_messages(&t, ["own", "other"].repeat(10).into_iter().map(message)).await;
    let (own, own_sends) = manual_delivery();
    let (other, other_sends) = manual_delivery();
    let router = TopicRouter::new()
        .route("own", Receiver::new("own", own).concurrency(2))
        .default_route(other);
    let handle = relay(&t.db, router).concurrency(5).start().await.unwrap();
    eventually(async || {
        handle
            .health()
            .receivers
            .iter()
            .all(|receiver| receiver.in_flight == 10)
    })
    .await;
    for (mut sends, concurrency) in [(own_sends, 2), (other_sends, 5)] {
        let mut in_flight = VecDeque::new();
        for _ in 0..10 {
            in_flight.push_back(sends.next().await);
            if in_flight.len() == concurrency {
                assert!(
                    sends.is_empty(),
                    "more than {concurrency} sends are in flight"
                );
                in_flight.pop_front().unwrap().answer.send(Ok(())).unwrap();
            }
        }
        for send in in_flight {
            send.answer.send(Ok(())).unwrap();
        }
    }
    within(handle.stop()).await;
    assert_eq!(t.count(UNPUBLISHED).await, 0);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn max_in_flight_bounds_the_claimed_events_across_batches(t: TestDb) {
    write_keys(&t, [""; 10]).await;
    let (delivery, mut sends) = manual_delivery();
    let receiver = Receiver::new("mail", delivery).max_in_flight(3);
    let handle = relay(&t.db, receiver).batch_size(2).start().await.unwrap();
    let first_sends = [sends.next().await, sends.next().await, sends.next().await];
    assert_eq!(t.count(LEASED).await, 3);
    assert_eq!(handle.health().receivers[0].in_flight, 3);
    for send in first_sends {
        send.answer.send(Ok(())).unwrap();
    }
    for _ in 3..10 {
        let send = sends.next().await;
        assert!(t.count(LEASED).await <= 3);
        send.answer.send(Ok(())).unwrap();
    }
    within(handle.stop()).await;
    assert_eq!(t.count(UNPUBLISHED).await, 0);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_outage_stops_the_remaining_sends_of_the_same_call(t: TestDb) {
    for error in [
        DeliveryError::unavailable("refused"),
        DeliveryError::busy("429").retry_after(MINUTE),
    ] {
        t.execute("DELETE FROM hare_outbox").await;
        write_keys(&t, [""; 10]).await;
        let (delivery, mut sends) = manual_delivery();
        let relay = relay(&t.db, delivery).concurrency(2);
        let answering = async {
            let [first, second] = [sends.next().await, sends.next().await];
            second.answer.send(Err(error)).unwrap();
            eventually(async || relay.health().receivers[0].state == ReceiverState::Unavailable)
                .await;
            first.answer.send(Ok(())).unwrap();
        };
        let (outcome, ()) = within(async { tokio::join!(relay.poll_once(), answering) }).await;
        let outcome = outcome.unwrap();
        assert_eq!(
            (outcome.delivered, outcome.failed, outcome.released),
            (1, 0, 9)
        );
        assert!(sends.is_empty());
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_success_of_an_earlier_send_does_not_end_a_retry_after_delay(t: TestDb) {
    let (delivery, mut sends) = manual_delivery();
    let (relay, clock) = relay_with_clock(&t.db, delivery);
    let poll = async || within(relay.poll_once()).await.unwrap();
    write_keys(&t, [""]).await;
    let outage = async {
        let earlier = sends.next().await;
        write_keys(&t, [""]).await;
        let refusing = async {
            let error = DeliveryError::busy("429").retry_after(MINUTE);
            sends.next().await.answer.send(Err(error)).unwrap();
        };
        assert_eq!(tokio::join!(poll(), refusing).0.released, 1);
        earlier.answer.send(Ok(())).unwrap();
    };
    assert_eq!(tokio::join!(poll(), outage).0.delivered, 1);

    clock.advance(30 * SECOND);
    assert_eq!(poll().await.claimed, 0);
    clock.advance(30 * SECOND);
    let accepting = async { sends.next().await.answer.send(Ok(())).unwrap() };
    assert_eq!(tokio::join!(poll(), accepting).0.delivered, 1);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_throttled_event_is_deferred_without_an_attempt_and_blocks_only_its_key(t: TestDb) {
    let [throttled, blocked, other_key, keyless] = write_keys(&t, ["a", "a", "b", ""]).await;
    let received = MemoryDelivery::new();
    received.fail_next_with(DeliveryError::throttled("slow down", MINUTE));
    let (relay, clock) = relay_with_clock(&t.db, received.clone());
    let relay = relay.concurrency(1).max_delivery_attempts(1);
    let outcome = relay.poll_once().await.unwrap();
    assert_eq!(
        (outcome.claimed, outcome.delivered, outcome.released),
        (4, 2, 2)
    );
    assert_eq!(sequences(&received.take()), [other_key, keyless]);
    let deferred = row(&t, throttled).await;
    assert_eq!(
        (deferred.attempts, deferred.claims, deferred.lease_token),
        (0, 0, None)
    );
    assert_eq!(deferred.last_error.as_deref(), Some("deferred: slow down"));
    assert_eq!(t.count("hare_attempt").await, 0);
    assert_eq!(relay.health().receivers[0].state, ReceiverState::Idle);

    let [later] = write_keys(&t, ["b"]).await;
    clock.advance(30 * SECOND);
    assert_eq!(relay.flush(100).await.unwrap().claimed, 1);
    assert_eq!(sequences(&received.take()), [later]);
    clock.advance(31 * SECOND);
    relay.flush(100).await.unwrap();
    assert_eq!(sequences(&received.take()), [throttled, blocked]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_throttled_event_counts_as_lag_while_it_is_deferred(t: TestDb) {
    let [event] = write_keys(&t, [""]).await;
    set(&t, event, &format!("created_at = {}", at(&t, -100.0))).await;
    let delivery = MemoryDelivery::new();
    delivery.fail_next_with(DeliveryError::throttled("slow down", 10 * MINUTE));
    let relay = relay(&t.db, delivery);
    assert_eq!(relay.poll_once().await.unwrap().released, 1);
    let backlog = OutboxAdmin::new(t.db.clone()).status().await.unwrap().total;
    assert_eq!(backlog.pending, 1);
    assert!(
        backlog.oldest_pending_age > Some(99 * SECOND),
        "{backlog:?}"
    );

    set(&t, event, &format!("next_attempt_at = {}", at(&t, -1.0))).await;
    let backlog = OutboxAdmin::new(t.db.clone()).status().await.unwrap().total;
    assert!(
        backlog.oldest_pending_age > Some(99 * SECOND),
        "due again: {backlog:?}"
    );
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_wrapper_can_fall_back_when_its_primary_is_unavailable(t: TestDb) {
    let keys = ["a", "b", "a", "", "b", "a"];
    let secondary = MemoryDelivery::new();
    let primary = MemoryDelivery::new();
    primary.fail_when(|_: &Model| Some(DeliveryError::unavailable("connection refused")));
    let delivery = Failover {
        primary,
        secondary: secondary.clone(),
    };
    let relay = relay(&t.db, delivery).concurrency(1);
    let received = || {
        let mut events = secondary.take();
        events.sort_by_key(|event| event.ordering_key.clone());
        sequences(&events)
    };
    for _ in 0..2 {
        let [a1, b1, a2, keyless, b2, a3] = write_keys(&t, keys).await;
        assert_eq!(relay.poll_once().await.unwrap().delivered, 6);
        assert_eq!(received(), [keyless, a1, a2, a3, b1, b2]);
        assert_eq!(relay.health().receivers[0].state, ReceiverState::Idle);
    }
    assert_eq!(
        within(relay.replay().to_another_receiver().into_future())
            .await
            .unwrap(),
        12
    );
    assert_eq!(received().len(), 12);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_operator_sees_and_retries_a_deferred_event(t: TestDb) {
    let events = write_keys(&t, ["a", "a"]).await;
    let received = MemoryDelivery::new();
    received.fail_next_with(DeliveryError::throttled("slow down", 10 * MINUTE));
    let relay = relay(&t.db, received.clone());
    assert_eq!(relay.poll_once().await.unwrap().delivered, 0);

    let admin = OutboxAdmin::new(t.db.clone());
    let counts = admin.status().await.unwrap().total;
    assert_eq!(
        (counts.pending, counts.retrying, counts.held_back),
        (2, 1, 1)
    );
    assert_eq!(admin.retry_waiting().await.unwrap(), 1);
    relay.flush(100).await.unwrap();
    assert_eq!(sequences(&received.take()), events);
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn an_event_that_stays_throttled_fails_after_max_unavailable(t: TestDb) {
    let [event] = write_keys(&t, [""]).await;
    let delivery = MemoryDelivery::new();
    delivery.fail_when(|_: &Model| Some(DeliveryError::throttled("slow down", 2 * MINUTE)));
    let (relay, clock) = relay_with_clock(&t.db, delivery);
    let relay = relay.max_unavailable(5 * MINUTE);
    for expected in [(1, 0), (1, 0), (1, 0), (0, 1)] {
        let outcome = relay.poll_once().await.unwrap();
        assert_eq!((outcome.released, outcome.failed), expected);
        clock.advance(2 * MINUTE + SECOND);
    }
    assert_eq!(row(&t, event).await.attempts, 1);
}

#[on_every_backend]
async fn receivers_take_turns_in_poll_once(t: TestDb) {
    let topics = ["a", "b", "c"];
    write_messages(
        &t,
        topics.into_iter().flat_map(|topic| vec![message(topic); 6]),
    )
    .await;
    let received = MemoryDelivery::new();
    let relay = relay(&t.db, two_routes(&received).default_route(received.clone())).batch_size(2);
    for _ in 0..2 {
        for _ in topics {
            assert_eq!(relay.poll_once().await.unwrap().delivered, 2);
        }
        let mut delivered = Vec::from_iter(received.take().into_iter().map(|event| event.topic));
        delivered.sort_unstable();
        assert_eq!(delivered, ["a", "a", "b", "b", "c", "c"]);
    }
}

#[on_every_backend]
async fn an_idle_relay_with_many_routes_polls_without_claiming(t: TestDb) {
    let mut db = t.another_pool(2).await;
    let mut seen = Seen::watch(&mut db);
    let received = MemoryDelivery::new();
    let mut router = TopicRouter::new();
    for number in 0..20 {
        router = router.route(format!("topic.{number}"), received.clone());
    }
    let (relay, clock) = relay_with_clock(&db, router);
    let handle = relay.poll_interval(SECOND).start().await.unwrap();
    assert_eq!(handle.health().receivers.len(), 21);
    within(clock.until_idle()).await;
    seen.drain();

    let mut statements: Vec<String> = Vec::new();
    for polls in 1..=3 {
        clock.advance(SECOND);
        eventually(async || {
            statements.extend(seen.drain());
            statements
                .iter()
                .filter(|sql| is_for(sql, "checking for pending events"))
                .count()
                >= polls
        })
        .await;
    }
    // If a poll has woken a pipeline, this waits for its claim.
    within(clock.until_idle()).await;
    statements.extend(seen.drain());
    statements.retain(|sql| !is_background(sql));
    assert!(statements.is_empty(), "{statements:#?}");

    write(&t, "topic.7", None).await;
    clock.advance(SECOND);
    within(received.wait_for(1)).await;
    within(handle.stop()).await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_replay_sends_no_further_event_while_the_receiver_is_unavailable(t: TestDb) {
    let written = write_keys(&t, [""; 5]).await;
    publish_all(&t).await;
    let received = MemoryDelivery::new();
    for _ in 0..2 {
        received.fail_next_with(DeliveryError::unavailable("connection refused"));
    }
    let relay = relay(&t.db, received.clone())
        .concurrency(1)
        .retry_base(SECOND / 1_000);
    assert_eq!(
        within(relay.replay().to_another_receiver().into_future())
            .await
            .unwrap(),
        5
    );
    // If the sends had continued after an error, later events would have arrived first.
    assert_eq!(sequences(&received.take()), written);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_replay_does_not_count_throttled_sends_as_attempts(t: TestDb) {
    let written = write_keys(&t, ["a", "a"]).await;
    publish_all(&t).await;
    let received = MemoryDelivery::new();
    for _ in 0..3 {
        received.fail_next_with(DeliveryError::throttled("slow down", SECOND / 100));
    }
    let relay = relay(&t.db, received.clone()).max_delivery_attempts(1);
    assert_eq!(
        within(relay.replay().to_another_receiver().into_future())
            .await
            .unwrap(),
        2
    );
    assert_eq!(sequences(&received.take()), written);
}
