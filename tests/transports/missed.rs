//! Each event names the previous one, so that a receiver can detect missed events.

use std::collections::HashSet;
use std::time::Duration;

use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::inbox::Inbox;
use hare_seaorm::outbox::{self, Model};
use hare_seaorm::relay::PREVIOUS_HEADER;
use hare_seaorm::{DeadLetterPolicy, Error, MemoryDelivery, OutboxMessage, OutboxRelay};
use hare_seaorm_tests::{Backend, Migrator, TestDb, on_every_backend, start_all, within};
use sea_orm::{DbErr, TransactionTrait};
use sea_orm_migration::MigratorTrait;
use uuid::Uuid;

fn message(topic: &str, key: &str) -> OutboxMessage {
    let message = OutboxMessage::new(topic, &"body").unwrap();
    if key.is_empty() {
        message
    } else {
        message.ordering_key(key)
    }
}

async fn write(t: &TestDb, topic: &str, key: &str) -> Uuid {
    outbox::enqueue(&t.db, message(topic, key))
        .await
        .unwrap()
        .event
        .id
}

fn relay(t: &TestDb, receiver: &MemoryDelivery) -> OutboxRelay {
    OutboxRelay::new(t.db.clone(), receiver.clone()).previous_events()
}

fn previous(event: &Model) -> Option<Uuid> {
    let headers: serde_json::Value = event.headers.parse().unwrap();
    headers[PREVIOUS_HEADER]
        .as_str()
        .map(|id| id.parse().unwrap())
}

async fn process(t: &TestDb, inbox: &Inbox, id: Uuid) {
    let work = async |_: &_| Ok::<_, DbErr>(());
    let _ = inbox.process_once(&t.db, id, work).await.unwrap();
    // The timestamp in an id has millisecond resolution.
    tokio::time::sleep(Duration::from_millis(2)).await;
}

#[on_every_backend]
async fn each_event_names_the_previous_event_of_its_topic_and_key(t: TestDb) {
    let mut written = Vec::new();
    for (topic, key) in [
        ("a", "1"),
        ("a", "2"),
        ("b", "1"),
        ("a", ""),
        ("a", "1"),
        ("a", ""),
        ("b", "1"),
        ("a", "1"),
    ] {
        written.push(write(&t, topic, key).await);
    }
    let expected = [
        None,
        None,
        None,
        None,
        Some(written[0]),
        None,
        Some(written[2]),
        Some(written[4]),
    ];
    let receiver = MemoryDelivery::new();
    // Some events are in the same claim as their previous event, and some in a later one.
    let relay = relay(&t, &receiver).batch_size(3);
    relay.flush(100).await.unwrap();
    for _ in 0..2 {
        let mut events = receiver.take();
        events.sort_by_key(|event| event.sequence);
        assert_eq!(events.iter().map(previous).collect::<Vec<_>>(), expected);
        relay.replay().to_another_receiver().await.unwrap();
    }
    Migrator::down(&t.db, None).await.unwrap();
}

#[on_every_backend]
async fn a_previous_header_copied_from_a_received_event_is_removed(t: TestDb) {
    let copied = message("a", "1")
        .header(PREVIOUS_HEADER, &Uuid::now_v7())
        .unwrap();
    outbox::enqueue(&t.db, copied).await.unwrap();
    let receiver = MemoryDelivery::new();
    relay(&t, &receiver).flush(10).await.unwrap();
    assert_eq!(receiver.take()[0].headers.as_str(), "{}");
}

#[on_every_backend]
async fn has_missed_detects_a_lost_event_without_false_positives(t: TestDb) {
    let (billing, new) = (Inbox::new("billing"), Inbox::new("new"));
    let first = write(&t, "a", "1").await;
    process(&t, &billing, first).await;
    let lost = write(&t, "a", "1").await;
    assert!(billing.has_missed(&t.db, lost).await.unwrap());
    assert!(!billing.has_missed(&t.db, first).await.unwrap());
    // An inbox cannot detect a missed event before its first entry, or after cleanup.
    let last = write(&t, "a", "1").await;
    process(&t, &new, last).await;
    assert!(!new.has_missed(&t.db, lost).await.unwrap());
    billing.cleanup(&t.db, Duration::ZERO).await.unwrap();
    assert!(!billing.has_missed(&t.db, first).await.unwrap());
    assert!(!billing.has_missed(&t.db, lost).await.unwrap());
    for bad in ["seven", "0190163d-8694-439b-aea5-966c26f8ad91"] {
        assert!(matches!(
            billing.has_missed(&t.db, bad).await,
            Err(Error::Validation { .. })
        ));
    }
}

#[on_every_backend]
async fn a_skipped_dead_letter_counts_as_missed(t: TestDb) {
    let receiver = MemoryDelivery::new();
    receiver.fail_when(|event: &Model| {
        (event.sequence == 2).then(|| DeliveryError::failed("refused").permanent())
    });
    let inbox = Inbox::new("billing");
    let relay = relay(&t, &receiver).dead_letter_policy("*", DeadLetterPolicy::Skip);
    let mut missed = Vec::new();
    for _ in 0..3 {
        write(&t, "a", "1").await;
        relay.flush(10).await.unwrap();
        for event in receiver.take() {
            if let Some(previous) = previous(&event) {
                missed.push(inbox.has_missed(&t.db, previous).await.unwrap());
            }
            process(&t, &inbox, event.id).await;
        }
    }
    assert_eq!(missed, [true]);
}

// This also holds if a transaction commits after later transactions with the same key.
#[on_every_backend]
async fn the_previous_event_is_always_delivered_first(t: TestDb) {
    let receiver = MemoryDelivery::new();
    let relays = start_all([1, 2].map(|_| {
        relay(&t, &receiver)
            .batch_size(7)
            .poll_interval(Duration::from_millis(20))
    }))
    .await;
    let writers = (0..3).map(|writer| {
        let db = t.db.clone();
        async move {
            for number in 0..60 {
                let txn = db.begin().await.unwrap();
                let count = if t.backend == Backend::Sqlite { 1 } else { 2 };
                for part in 0..count {
                    let key = format!("{}", (number + part) % 4);
                    outbox::enqueue(&txn, message("a", &key)).await.unwrap();
                    tokio::task::yield_now().await;
                }
                if (number + writer) % 5 == 0 {
                    txn.rollback().await
                } else {
                    txn.commit().await
                }
                .unwrap();
            }
        }
    });
    futures_util::future::join_all(writers).await;
    let count = t.outbox().await.len();
    within(receiver.wait_for(count)).await;
    for relay in relays {
        within(relay.stop()).await;
    }
    let (mut seen, mut named) = (HashSet::new(), 0);
    for event in receiver.take() {
        if let Some(previous) = previous(&event) {
            assert!(seen.contains(&previous), "{event:?}");
            named += 1;
        }
        seen.insert(event.id);
    }
    // The first event of each key has no previous event, and neither do those that it overtook.
    assert!(named > count / 2, "{named} of {count}");
}
