//! The schedule keys that `tests/released/src/handlers.rs` left.

use chrono::{DateTime, TimeDelta, Utc};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{Cancellation, CustomEvent, MemoryDelivery, ReceivedEvent, Subscription, outbox};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};

use crate::baseline::DumpsSince6ae9f33;
use crate::stored_handlers::{Event, relay};
use crate::tables::{REMINDER_DUE_AT, Reminder, billing_outbox, holds_outbox};

/// Serves `mail` at a time that is `hours` after the stored due time, and returns the texts of the
/// delivered reminders, sorted.
async fn flush(t: &TestDb, hours: i64) -> Vec<String> {
    let due_at: DateTime<Utc> = REMINDER_DUE_AT.parse().unwrap();
    let ahead = due_at + TimeDelta::hours(hours) - Utc::now();
    let clock = TestClock::new();
    clock.advance(ahead.to_std().unwrap());
    let delivery = MemoryDelivery::<Event>::default();
    let mail = Subscription::new("mail", delivery.clone()).topics([Reminder::TOPIC]);
    relay(t, mail).clock(clock).flush(100).await.unwrap();
    let text = |event: Event| {
        let reminder = ReceivedEvent::<Reminder, Event>::from_event(event);
        reminder.unwrap().into_inner().text
    };
    let mut texts = Vec::from_iter(delivery.take().into_iter().map(text));
    texts.sort();
    texts
}

async fn cancel(t: &TestDb, key: &str) -> Cancellation {
    let result = outbox::cancel_for_outbox::<holds_outbox::Entity>(&t.db, key).await;
    result.unwrap()
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn only_the_pending_events_arrive_when_due(dumps: DumpsSince6ae9f33) {
    for t in dumps {
        assert_eq!(flush(&t, -1).await, [""; 0]);
        let pending = ["pending", "replacement", "undispatched"];
        assert_eq!(flush(&t, 1).await, pending);
        assert_eq!(cancel(&t, "pending").await, Cancellation::TooLate);
    }
}

#[on_every_backend]
async fn a_stored_key_can_be_moved_or_cancelled(dumps: DumpsSince6ae9f33) {
    for t in dumps {
        assert_keys_work(&t).await;
    }
}

async fn assert_keys_work(t: &TestDb) {
    for (key, expected) in [
        ("sent", Cancellation::TooLate),
        ("cancelled", Cancellation::NotFound),
        ("replaced", Cancellation::Cancelled),
        ("undispatched", Cancellation::Cancelled),
    ] {
        assert_eq!(cancel(t, key).await, expected, "{key}");
    }
    let text = "moved".to_owned();
    let message = Reminder { text }.to_message_for::<holds_outbox::Entity>();
    let message = message
        .unwrap()
        .not_before(Utc::now() + TimeDelta::hours(1));
    let moved = outbox::enqueue(&t.db, message.schedule_key("pending")).await;
    assert_eq!(moved.unwrap().replaced, Cancellation::Cancelled);
    assert_eq!(flush(t, -1).await, ["moved"]);
    assert_eq!(flush(t, 1).await, [""; 0]);

    // This outbox has a key of the same name, and no subscriptions.
    let overdue = "billing_outbox WHERE topic = 'overdue'";
    assert_eq!(t.count(overdue).await, 1);
    let result = outbox::cancel_for_outbox::<billing_outbox::Entity>(&t.db, "pending").await;
    assert_eq!(result.unwrap(), Cancellation::Cancelled);
    assert_eq!(t.count(overdue).await, 0);
}
