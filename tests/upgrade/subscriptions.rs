//! The first subscription of the direct outbox in each dump.

use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::{MemoryDelivery, OutboxRelay, Start, Subscription};
use hare_seaorm_tests::{TestDb, on_backends};

use crate::baseline::DumpsSince543e947;
use crate::stored::summaries;

/// The events of each dump that are due, in the order of [`flush`].
const DUE: [&str; 6] = [
    "paid 2",
    "leased 1",
    "library.loan.updated null",
    "retried 1",
    "retried 2",
    "skipped 2",
];

/// Returns a relay with the subscription `search`.
fn subscribe(t: &TestDb, delivery: &MemoryDelivery, start: Start) -> OutboxRelay {
    let search = Subscription::new("search", delivery.clone()).start_at(start);
    OutboxRelay::with_subscriptions(t.db.clone()).subscribe(search)
}

/// Delivers the due events, and returns their topics and numbers. Events without a key come first.
/// The others are sorted by key, and stay in the order of their delivery within it.
async fn flush(relay: &OutboxRelay, delivery: &MemoryDelivery) -> Vec<String> {
    relay.flush(1_000).await.unwrap();
    let mut events = delivery.take();
    events.sort_by_key(|event| match &event.ordering_key {
        Some(key) => (Some(key.clone()), 0),
        None => (None, event.sequence),
    });
    summaries(&events)
}

async fn assert_check_passes(t: &TestDb) {
    let report = OutboxAdmin::new(t.db.clone()).check().await.unwrap();
    assert!(
        report.problems().is_empty() && report.warnings().is_empty(),
        "{report}"
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_first_subscription_takes_over_pending_events_and_dead_letters(dumps: DumpsSince543e947) {
    for t in dumps {
        let admin = OutboxAdmin::new(t.db.clone());
        let all = DeadLetterFilter::all();
        let mut dead = admin.dead_letters().list(&all, 10, None).await.unwrap();
        assert_eq!(dead.len(), 2);
        for letter in &mut dead {
            assert_eq!(letter.subscription.replace("search".to_owned()), None);
        }

        let delivery = MemoryDelivery::new();
        let relay = subscribe(&t, &delivery, Start::Now);
        assert_eq!(flush(&relay, &delivery).await, DUE);
        let search = admin.subscription("search").await.unwrap();
        assert_eq!(
            search.dead_letters().list(&all, 10, None).await.unwrap(),
            dead
        );
        assert_check_passes(&t).await;

        admin.cleanup_published(Duration::ZERO).await.unwrap();
        let needed = ["blocking 1", "skipped 1", "blocking 2", "later 1"];
        assert_eq!(summaries(&t.outbox().await), needed);
        assert_eq!(search.dead_letters().retry(&all).await.unwrap(), 2);
        assert_eq!(
            flush(&relay, &delivery).await,
            ["blocking 1", "blocking 2", "skipped 1"]
        );
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_retained_events_include_those_that_the_baseline_delivered(dumps: DumpsSince543e947) {
    for t in dumps {
        let delivery = MemoryDelivery::new();
        let relay = subscribe(&t, &delivery, Start::Retained);
        let expected = [
            "paid 1",
            "paid 2",
            "leased 1",
            "library.loan.inserted null",
            "library.loan.updated null",
            "retried 1",
            "retried 2",
            "skipped 2",
        ];
        assert_eq!(flush(&relay, &delivery).await, expected);
        let stored = OutboxAdmin::new(t.db.clone())
            .subscriptions()
            .await
            .unwrap();
        // `blocking 2` is blocked by a dead letter, and `later 1` is not due.
        assert_eq!((stored[0].dead_lettered, stored[0].pending), (2, 2));
    }
}
