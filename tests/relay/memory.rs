//! `memory_budget` bounds the payload bytes that a relay or a replay holds.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

use hare_seaorm::outbox::Model;
use hare_seaorm::{Error, MemoryDelivery, OutboxMessage, TopicRouter};
use hare_seaorm_tests::bench::{
    Batches, LEASED, Seen, Send, Sends, UNPUBLISHED, manual_delivery, relay, sequences,
    write_messages,
};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend, within};

/// Returns a message whose payload starts with `number` and is `bytes` long, which must be even.
///
/// The padding has two bytes per character, so a relay that counted characters would exceed its
/// budget.
fn sized(topic: &str, number: usize, bytes: usize) -> OutboxMessage {
    // The digits and the JSON quotes take six bytes.
    let padding = "é".repeat((bytes - 6) / 2);
    OutboxMessage::new(topic, &format!("{number:04}{padding}")).unwrap()
}

/// Writes an event without a key for each size, and returns the sequences.
async fn write_sizes(t: &TestDb, topic: &str, sizes: &[usize]) -> Vec<i64> {
    let message = |(number, &bytes): (usize, &usize)| sized(topic, number, bytes);
    write_messages(t, sizes.iter().enumerate().map(message)).await
}

fn payload_bytes(event: &Model) -> usize {
    event.payload.as_str().len()
}

/// Waits for `count` sends, and leaves them unanswered.
async fn hold(sends: &mut Sends, count: usize) -> Vec<Send> {
    let mut held = Vec::new();
    for _ in 0..count {
        held.push(sends.next().await);
    }
    held
}

fn accept(sends: Vec<Send>) {
    for send in sends {
        send.answer.send(Ok(())).unwrap();
    }
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn overlapping_batches_fill_the_budget_and_do_not_exceed_it(t: TestDb) {
    write_sizes(&t, "a", &[1_000; 24]).await;
    let (delivery, mut sends) = manual_delivery();
    let handle = relay(&t.db, delivery)
        .memory_budget(8_500)
        .concurrency(50)
        .start()
        .await
        .unwrap();
    for _ in 0..3 {
        let held = hold(&mut sends, 8).await;
        assert_eq!(t.count(LEASED).await, 8);
        assert!(sends.is_empty());
        let claims = BTreeSet::from_iter(held.iter().map(|send| send.event.lease_token));
        assert!(
            claims.len() > 1,
            "the budget leaves room for a second batch"
        );
        accept(held);
    }
    within(handle.stop()).await;
    assert_eq!(t.count(UNPUBLISHED).await, 0);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn events_of_mixed_sizes_stay_within_the_budget_and_arrive_intact_and_in_order(t: TestDb) {
    const BUDGET: usize = 8_000;
    let messages = (0..56).map(|number| {
        let message = sized(
            "a",
            number,
            [10, 3_000, 400, 5_000, 50, 1_200, 2_500][number % 7],
        );
        match number % 4 {
            0 => message,
            key => message.ordering_key(key.to_string()),
        }
    });
    write_messages(&t, messages).await;
    let written = t.outbox().await;
    let (delivery, mut sends) = manual_delivery();
    let handle = relay(&t.db, delivery)
        .memory_budget(BUDGET)
        .concurrency(50)
        .start()
        .await
        .unwrap();

    let mut received = Vec::new();
    let mut unanswered = VecDeque::new();
    // Each entry has the tokens of batches that were in flight at the same time.
    let mut concurrent_batches = Vec::new();
    for _ in 0..written.len() {
        while unanswered.is_empty() || !sends.is_empty() {
            let send = sends.next().await;
            received.push(send.event.clone());
            unanswered.push_back(send);
        }
        concurrent_batches.push(BTreeSet::from_iter(
            unanswered.iter().map(|send| send.event.lease_token),
        ));
        // The relay can claim another batch during this query.
        assert!(t.count(LEASED).await > 0);
        unanswered.pop_front().unwrap().answer.send(Ok(())).unwrap();
    }
    within(handle.stop()).await;

    for tokens in concurrent_batches {
        let held = received
            .iter()
            .filter(|event| tokens.contains(&event.lease_token));
        let bytes: usize = held.map(payload_bytes).sum();
        assert!(bytes <= BUDGET, "{bytes} bytes were in flight");
    }
    let mut last_of_key = HashMap::new();
    for event in &received {
        assert_eq!(
            (event.claims, event.attempts),
            (1, 0),
            "a claim that did not fit is not counted"
        );
        if let Some(key) = &event.ordering_key {
            assert!(
                last_of_key.insert(key.clone(), event.sequence) < Some(event.sequence),
                "key {key}"
            );
        }
    }
    received.sort_unstable_by_key(|event| event.sequence);
    assert_eq!(sequences(&received), sequences(&written));
    for (received, written) in received.iter().zip(&written) {
        assert_eq!(received.payload.as_str(), written.payload.as_str());
    }
    assert_eq!(t.count(UNPUBLISHED).await, 0);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn an_event_that_exceeds_the_budget_is_sent_alone_and_is_not_overtaken(t: TestDb) {
    let written = write_sizes(&t, "a", &[500, 500, 500, 10_000, 500, 500, 500, 500]).await;
    let mut db = t.another_pool(3).await;
    let mut seen = Seen::watch(&mut db);
    let (delivery, mut sends) = manual_delivery();
    let handle = relay(&db, delivery)
        .memory_budget(4_000)
        .start()
        .await
        .unwrap();
    let earlier = hold(&mut sends, 3).await;
    // The second claim finds the large event while the earlier ones are in flight.
    seen.wait_for("claiming events").await;
    seen.wait_for("claiming events").await;
    accept(earlier);

    let large = sends.next().await;
    assert_eq!(
        (large.event.sequence, payload_bytes(&large.event)),
        (written[3], 10_000)
    );
    assert_eq!(large.event.claims, 1);
    assert_eq!(t.count(LEASED).await, 1);
    assert!(sends.is_empty());
    large.answer.send(Ok(())).unwrap();
    for _ in 0..4 {
        sends.next().await.answer.send(Ok(())).unwrap();
    }
    within(handle.stop()).await;
    assert_eq!(t.count(UNPUBLISHED).await, 0);
}

#[on_every_backend]
async fn the_smallest_budget_delivers_one_event_at_a_time(t: TestDb) {
    let written = write_sizes(&t, "a", &[10; 3]).await;
    let delivery = Batches::accepting();
    let batches = Arc::clone(&delivery.seen);
    within(relay(&t.db, delivery).memory_budget(1).flush(100))
        .await
        .unwrap();
    assert_eq!(*batches.lock().unwrap(), Vec::from_iter(written.chunks(1)));
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_hanging_receiver_leaves_another_its_share_of_the_budget(t: TestDb) {
    write_sizes(&t, "slow", &[1_000; 24]).await;
    write_sizes(&t, "healthy", &[1_000; 24]).await;
    let (slow, mut sends) = manual_delivery();
    let healthy = MemoryDelivery::new();
    let router = TopicRouter::new()
        .route("slow", slow)
        .default_route(healthy.clone());
    let handle = relay(&t.db, router)
        .memory_budget(2 * 8_500)
        .concurrency(50)
        .start()
        .await
        .unwrap();
    // Each receiver is guaranteed a quarter of the budget, and may borrow up to half of it.
    let held = hold(&mut sends, 4).await;
    within(healthy.wait_for(24)).await;
    let leased = t.count(&format!("{LEASED} AND topic = 'slow'")).await;
    assert!(leased <= 12, "{leased} events are leased");

    accept(held);
    for _ in 4..24 {
        sends.next().await.answer.send(Ok(())).unwrap();
    }
    within(handle.stop()).await;
    assert_eq!(t.count(UNPUBLISHED).await, 0);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn the_batches_of_a_replay_stay_within_the_budget(t: TestDb) {
    let written = write_sizes(
        &t,
        "a",
        &[1_000, 1_000, 1_000, 1_000, 1_000, 10_000, 1_000, 1_000],
    )
    .await;
    relay(&t.db, MemoryDelivery::new())
        .flush(100)
        .await
        .unwrap();
    let delivery = Batches::accepting();
    let batches = Arc::clone(&delivery.seen);
    // A batch gets half of the budget.
    let relay = relay(&t.db, delivery).memory_budget(6_000);
    assert_eq!(
        within(relay.replay().to_another_receiver().into_future())
            .await
            .unwrap(),
        8
    );
    assert_eq!(
        *batches.lock().unwrap(),
        [&written[..3], &written[3..5], &written[5..6], &written[6..]]
    );
}

#[tokio::test]
async fn a_budget_of_zero_is_rejected() {
    let t = TestDb::new(Backend::Sqlite).await;
    let relay = relay(&t.db, MemoryDelivery::new()).memory_budget(0);
    let error = relay.start().await.unwrap_err().to_string();
    assert!(error.contains("`memory_budget` is 0"), "{error}");
    assert!(matches!(relay.poll_once().await, Err(Error::Config(_))));
    assert!(matches!(
        relay.replay().to_another_receiver().await,
        Err(Error::Config(_))
    ));
}
