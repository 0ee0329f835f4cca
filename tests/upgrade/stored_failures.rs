//! A failure event, the earlier causes of a schedule key and a pending copy, as
//! `tests/released/src/failures.rs` left them.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use chrono::{DateTime, Utc};
use hare_seaorm::outbox::Enqueued;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{
    Error, FailedEvent, MemoryDelivery, OutboxMessage, OutboxRelay, Subscription, outbox,
};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::DatabaseConnection;

use crate::baseline::DumpsSinceBb662d8;
use crate::tables::{REMINDER_DUE_AT, recalls_outbox};

type Event = recalls_outbox::Model;
type Calls<T> = Arc<Mutex<Vec<T>>>;

const DAY: Duration = Duration::from_hours(24);

/// Returns the due time of reminder 3.
fn due_at() -> DateTime<Utc> {
    REMINDER_DUE_AT.parse().unwrap()
}

/// Delivers the events of `subscription` that are due at `time`.
async fn flush(t: &TestDb, subscription: Subscription<Event>, time: DateTime<Utc>) {
    let clock = TestClock::new();
    clock.advance((time - Utc::now()).to_std().unwrap_or_default());
    OutboxRelay::with_subscriptions_for_outbox::<recalls_outbox::Entity>(t.db.clone())
        .subscribe(subscription)
        .clock(clock)
        .flush(100)
        .await
        .unwrap();
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_stored_failure_event_is_delivered_with_its_dead_letter(dumps: DumpsSinceBb662d8) {
    async fn record(
        calls: Calls<FailedEvent<Event>>,
        failed: FailedEvent<Event>,
    ) -> Result<(), Error> {
        calls.lock().unwrap().push(failed);
        Ok(())
    }
    for t in dumps {
        let calls = Calls::default();
        // The second flush must deliver nothing.
        for _ in 0..2 {
            let alert = Subscription::with_state("alert", Arc::clone(&calls), record);
            flush(&t, alert.failures_of(["print"]), Utc::now()).await;
        }
        let calls = calls.lock().unwrap();
        let [failed] = &calls[..] else {
            panic!("{calls:?}");
        };
        let letter = failed.event();
        assert_eq!((&*letter.topic, letter.payload.as_str()), ("letter", "1"));
        assert_eq!((failed.subscription(), failed.attempts()), ("print", 1));
        assert_eq!(failed.error(), "out of paper");
    }
}

/// Without its stored causes, the key would report the retry of reminder 1 as superseded, and its
/// handler would not send it.
#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_retry_of_a_stored_earlier_cause_starts_no_second_chain(dumps: DumpsSinceBb662d8) {
    type State = (DatabaseConnection, Calls<(String, Enqueued<Event>)>);
    async fn chase((db, calls): State, event: Event) -> Result<(), Error> {
        let successor = OutboxMessage::for_outbox::<recalls_outbox::Entity>("reminder", &4)?;
        let successor = successor.not_before(due_at() + 7 * DAY);
        let enqueued = outbox::enqueue(&db, successor.schedule_key("loan:1")).await?;
        let number = event.payload.as_str().to_owned();
        calls.lock().unwrap().push((number, enqueued));
        Ok(())
    }
    for t in dumps {
        let calls = Calls::default();
        for time in [due_at() - DAY, due_at() + DAY] {
            let state = (t.db.clone(), Arc::clone(&calls));
            let subscription = Subscription::with_state("chase", state, chase);
            flush(&t, subscription.topics(["reminder"]), time).await;
        }
        let calls = calls.lock().unwrap();
        let outcomes = (calls.iter()).map(|(number, it)| (&**number, it.is_new, it.is_superseded));
        assert_eq!(
            Vec::from_iter(outcomes),
            [("1", false, false), ("3", true, false)]
        );
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_relay_finishes_a_stored_copy(dumps: DumpsSinceBb662d8) {
    let pending = "hare_subscription WHERE name = 'audit' AND pending_copy IS NOT NULL";
    for t in dumps {
        assert_eq!(t.count(pending).await, 1);
        let delivery = MemoryDelivery::<Event>::default();
        let audit = || Subscription::new("audit", delivery.clone()).topics(["reminder"]);
        flush(&t, audit(), due_at() - DAY).await;
        assert_eq!((t.count(pending).await, delivery.take().len()), (0, 0));
        flush(&t, audit(), due_at() + DAY).await;
        let events = delivery.take();
        let numbers = Vec::from_iter(events.iter().map(|event| event.payload.as_str()));
        assert_eq!(numbers, ["3"]);
    }
}
