//! Adding subscriptions to the database of each baseline, and a released relay that bypasses them.

use std::time::Duration;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay, Start, Subscription, outbox};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use sea_orm::TransactionTrait;
use sea_orm_migration::{MigrationTrait, MigratorTrait};

use crate::baseline::{Baseline, EveryDump, add_table};
use crate::rate_limits::row_counts;
use crate::stored::summaries;
use crate::tables::Migrator;

/// The events of each dump that are due, in the order of [`flush`].
const DUE: [&str; 6] = [
    "paid 2",
    "leased 1",
    "library.loan.updated null",
    "retried 1",
    "retried 2",
    "skipped 2",
];

/// The application's migrations after it has added subscriptions.
struct WithSubscriptions;

impl MigratorTrait for WithSubscriptions {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        let mut migrations = Migrator::migrations();
        migrations.extend(hare_seaorm_migration::subscription_migrations());
        migrations
    }
}

/// Adds the tables if a dump lacks them, and returns a relay with the subscription `search`.
async fn subscribe(t: &TestDb, delivery: &MemoryDelivery, start: Start) -> OutboxRelay {
    add_table::<WithSubscriptions>(t, "hare_subscription").await;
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

async fn enqueue(t: &TestDb, topic: &str) -> i64 {
    let message = OutboxMessage::new(topic, &0).unwrap();
    let enqueued = outbox::enqueue(&t.db, message).await.unwrap();
    enqueued.event.sequence
}

#[on_every_backend]
async fn a_first_subscription_takes_over_pending_events_and_dead_letters(dumps: EveryDump) {
    for t in dumps {
        let events = t.outbox().await;
        let counts = row_counts(&t).await;
        let admin = OutboxAdmin::new(t.db.clone());
        let all = DeadLetterFilter::all();
        let dead = admin.dead_letters().list(&all, 10, None).await.unwrap();
        assert_eq!(dead.len(), 2);

        let delivery = MemoryDelivery::new();
        let relay = subscribe(&t, &delivery, Start::Now).await;
        assert_eq!(t.outbox().await, events);
        assert_eq!(row_counts(&t).await, counts);
        assert_check_passes(&t).await;

        assert_eq!(flush(&relay, &delivery).await, DUE);
        let search = admin.subscription("search").await.unwrap();
        assert_eq!(
            search.dead_letters().list(&all, 10, None).await.unwrap(),
            dead
        );
        // The events that the baseline had delivered do not count as bypassed.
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

#[on_every_backend]
async fn the_retained_events_include_those_that_the_baseline_delivered(dumps: EveryDump) {
    for t in dumps {
        let delivery = MemoryDelivery::new();
        let relay = subscribe(&t, &delivery, Start::Retained).await;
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

#[on_every_backend]
#[ignore = "run by `scripts/soak baselines`, which builds the older programs"]
async fn the_check_reports_a_released_relay_that_bypasses_subscriptions(t: TestDb) {
    for baseline in Baseline::all() {
        if baseline.has_subscriptions() {
            continue;
        }
        let t = t.twin().await;
        let delivery = MemoryDelivery::new();
        let relay = subscribe(&t, &delivery, Start::Now).await;
        enqueue(&t, "dispatched").await;
        assert_eq!(flush(&relay, &delivery).await, ["dispatched null"]);
        assert_check_passes(&t).await;

        let first = enqueue(&t, "bypassed").await;
        let last = enqueue(&t, "bypassed").await;
        let mut old_relay = baseline.start("relay", &t);
        for _ in 0..2 {
            assert!(
                old_relay.line().await.starts_with("bypassed "),
                "{baseline:?}"
            );
        }
        assert!(old_relay.end().await.is_empty(), "{baseline:?}");
        assert!(flush(&relay, &delivery).await.is_empty());

        let report = OutboxAdmin::new(t.db.clone()).check().await.unwrap();
        let events = format!("2 events between the sequences {first} and {last}");
        assert!(
            matches!(report.problems(), [problem] if problem.contains(&events)),
            "{baseline:?}: {report}"
        );
    }
}

// `scripts/soak baselines` also runs this with e9e1b68, which does not know records.
#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_released_relay_dispatches_beside_new_ids_and_records(t: TestDb) {
    for (baseline, t) in Baseline::programs_with_databases("e9e1b68", t).await {
        let admin = OutboxAdmin::new(t.db.clone());
        for name in ["mail", "removed"] {
            admin.create_subscription(name).await.unwrap();
        }
        admin.rename_subscription("mail", "email").await.unwrap();
        admin.remove_subscription("removed").await.unwrap();
        let mut old_relay = baseline.start("subscribe", &t);
        enqueue(&t, "both").await;
        assert!(old_relay.line().await.starts_with("both "));
        assert!(old_relay.end().await.is_empty());

        let stored = admin.subscriptions().await.unwrap();
        let backlogs = Vec::from_iter(stored.iter().map(|one| (&*one.name, one.pending)));
        assert_eq!(backlogs, [("email", 1), ("search", 0)]);
        assert_eq!(t.count("hare_delivery").await, 2);
    }
}

// A relay that could not read the record would take the removal for a restore, and undo it.
#[on_every_backend]
async fn a_running_relay_respects_a_removal_by_a_released_process(t: TestDb) {
    for (baseline, t) in Baseline::programs_with_databases("e72e732", t).await {
        let mail = MemoryDelivery::new();
        let relay = subscribe(&t, &MemoryDelivery::new(), Start::Now)
            .await
            .subscribe(Subscription::new("mail", mail.clone()))
            .poll_interval(Duration::from_millis(10));
        relay.register_subscriptions().await.unwrap();
        let running = relay.start().await.unwrap();
        let deliver = async |topic| {
            enqueue(&t, topic).await;
            eventually(async || mail.take().iter().any(|event| event.topic == topic)).await;
        };
        deliver("before").await;
        baseline.start("remove", &t).end().await;
        deliver("after").await;
        running.stop().await;

        let stored = OutboxAdmin::new(t.db.clone()).subscriptions().await;
        let names = Vec::from_iter(stored.unwrap().into_iter().map(|one| one.name));
        assert_eq!(names, ["mail"], "{baseline:?}");
    }
}

// The released relay takes the subscription for one whose creator died, and finishes the copy.
#[on_backends(postgres, matrix(mariadb, mysql, sqlite))]
async fn a_released_relay_serves_a_subscription_created_in_a_transaction(t: TestDb) {
    for (baseline, t) in Baseline::programs_with_databases("bb662d8", t).await {
        let admin = OutboxAdmin::new(t.db.clone());
        admin.create_subscription("mail").await.unwrap();
        let txn = t.db.begin().await.unwrap();
        let sign_up = admin.in_transaction(&txn);
        sign_up.create_subscription("search").await.unwrap();
        txn.commit().await.unwrap();
        enqueue(&t, "first").await;

        let mut old_relay = baseline.start("subscribe", &t);
        assert!(old_relay.line().await.starts_with("first "));
        assert!(old_relay.end().await.is_empty());
    }
}
