//! A resend, changes to subscriptions that no relay has seen, and a failure event with a custom
//! column, as `tests/released/src/resends.rs` left them.

use chrono::{DateTime, TimeDelta, Utc};
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{MemoryDelivery, OutboxRelay, Subscription};
use hare_seaorm_tests::{TestDb, on_every_backend};

use crate::baseline::DumpsSince51837c5;
use crate::tables::{REMINDER_DUE_AT, invoices_outbox};

type Event = invoices_outbox::Model;

/// Serves a subscription `hours` after the due time of `due 3`, and returns the delivered events.
async fn deliver(t: &TestDb, name: &str, topics: &[&str], hours: i64) -> Vec<Event> {
    let due_at: DateTime<Utc> = REMINDER_DUE_AT.parse().unwrap();
    let ahead = due_at + TimeDelta::hours(hours) - Utc::now();
    let clock = TestClock::new();
    clock.advance(ahead.to_std().unwrap());
    let delivery = MemoryDelivery::<Event>::default();
    let subscription = Subscription::new(name, delivery.clone()).topics(topics.iter().copied());
    OutboxRelay::with_subscriptions_for_outbox::<invoices_outbox::Entity>(t.db.clone())
        .subscribe(subscription)
        .clock(clock)
        .flush(100)
        .await
        .unwrap();
    delivery.take()
}

/// Like [`deliver`], but returns the topic and the payload of each event.
async fn flush(t: &TestDb, name: &str, topics: &[&str], hours: i64) -> Vec<String> {
    let events = deliver(t, name, topics, hours).await;
    let summary = |event: &Event| format!("{} {}", event.topic, event.payload.as_str());
    events.iter().map(summary).collect()
}

#[on_every_backend]
async fn a_stored_resend_arrives_once_before_the_next_event_of_its_key(dumps: DumpsSince51837c5) {
    for t in dumps {
        assert_eq!(t.count("hare_operation WHERE action = 'resend'").await, 1);
        let ledger = async || flush(&t, "ledger", &["paid"], -1).await;
        assert_eq!(ledger().await, ["paid 1", "paid 5"]);
        assert_eq!(ledger().await, [""; 0]);
    }
}

#[on_every_backend]
async fn subscriptions_and_topics_that_no_relay_has_seen_get_their_events(
    dumps: DumpsSince51837c5,
) {
    let (names, topics) = (["customer", "partner", "archive"], ["paid", "due"]);
    for t in dumps {
        for (hours, expected) in [(-1, "paid 5"), (1, "due 3")] {
            for name in names {
                assert_eq!(flush(&t, name, &topics, hours).await, [expected], "{name}");
            }
        }
    }
}

#[on_every_backend]
async fn a_subscription_that_a_transaction_removed_stays_removed(dumps: DumpsSince51837c5) {
    for t in dumps {
        let admin = OutboxAdmin::new(t.db.clone()).table("invoices_outbox");
        let stored = admin.subscriptions().await.unwrap();
        assert_eq!(
            Vec::from_iter(stored.iter().map(|one| &*one.name)),
            ["archive", "card", "customer", "ledger", "partner", "unpaid"]
        );
        // A new subscription of that name does not inherit its two pending events.
        assert_eq!(flush(&t, "former", &["paid"], -1).await, ["paid 5"]);
    }
}

#[on_every_backend]
async fn a_stored_failure_event_has_the_custom_column_of_its_dead_letter(dumps: DumpsSince51837c5) {
    for t in dumps {
        let events = deliver(&t, "unpaid", &["hare.failed.card"], -1).await;
        let tenants = Vec::from_iter(events.iter().map(|event| &*event.tenant));
        assert_eq!(tenants, ["acme"]);
    }
}
