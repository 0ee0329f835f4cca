//! Renamed and removed subscriptions, and expired and scheduled events, as
//! `tests/released/src/life_cycle.rs` left them.

use std::time::Duration;

use chrono::{DateTime, Utc};
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{MemoryDelivery, OutboxRelay, Start, Subscription};
use hare_seaorm_tests::{TestDb, on_backends};

use crate::baseline::DumpsSinceE72e732;
use crate::tables::{REMINDER_DUE_AT, fines_outbox};

const EMAIL_TOPICS: [&str; 2] = ["notice", "reminder"];

fn admin(t: &TestDb) -> OutboxAdmin {
    OutboxAdmin::new(t.db.clone()).table("fines_outbox")
}

/// Serves a subscription, and returns the topics of the delivered events. A new subscription starts
/// with the retained events.
async fn flush(t: &TestDb, name: &str, topics: [&str; 2], clock: &TestClock) -> Vec<String> {
    let delivery = MemoryDelivery::<fines_outbox::Model>::default();
    let subscription = Subscription::new(name, delivery.clone()).topics(topics);
    OutboxRelay::with_subscriptions_for_outbox::<fines_outbox::Entity>(t.db.clone())
        .subscribe(subscription.start_at(Start::Retained))
        .clock(clock.clone())
        .flush(100)
        .await
        .unwrap();
    Vec::from_iter(delivery.take().into_iter().map(|event| event.topic))
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_former_name_is_served_and_records_are_not_subscriptions(dumps: DumpsSinceE72e732) {
    for t in dumps {
        let clock = TestClock::new();
        assert_eq!(flush(&t, "mail", EMAIL_TOPICS, &clock).await, ["notice"]);
        assert_eq!(flush(&t, "email", EMAIL_TOPICS, &clock).await, [""; 0]);
        let stored = admin(&t).subscriptions().await.unwrap();
        let [email] = &stored[..] else {
            panic!("{stored:?}");
        };
        assert_eq!(email.name, "email");
        assert_eq!(email.former_names, ["mail"]);
        let report = admin(&t).check().await.unwrap();
        assert!(report.problems().is_empty(), "{report}");
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_recreated_subscription_gets_retained_but_not_expired_events(dumps: DumpsSinceE72e732) {
    for t in dumps {
        assert_eq!(t.count("fines_outbox WHERE topic = 'notice'").await, 1);
        let delivered = flush(&t, "fax", ["notice", "receipt"], &TestClock::new()).await;
        assert_eq!(delivered, ["receipt"]);
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_scheduled_event_survives_a_cleanup_and_arrives_when_due(dumps: DumpsSinceE72e732) {
    const HOUR: Duration = Duration::from_hours(1);
    let due_at: DateTime<Utc> = REMINDER_DUE_AT.parse().unwrap();
    for t in dumps {
        admin(&t).cleanup_published(Duration::ZERO).await.unwrap();
        let clock = TestClock::new();
        clock.advance((due_at - Utc::now()).to_std().unwrap() - HOUR);
        assert_eq!(flush(&t, "email", EMAIL_TOPICS, &clock).await, ["notice"]);
        clock.advance(2 * HOUR);
        assert_eq!(flush(&t, "email", EMAIL_TOPICS, &clock).await, ["reminder"]);
    }
}
