//! The examples of scheduled events in `docs/reference/custom-events.md`.

use std::time::Duration;

use hare_seaorm::outbox::{self, Cancellation};
use hare_seaorm::testing::TestClock;
use hare_seaorm::{Error, OutboxMessage, OutboxRelay, Subscription, Transaction};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::DatabaseConnection;
use sea_orm::prelude::DateTimeUtc;
use serde_json::json;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

const WEEK: Duration = Duration::from_hours(7 * 24);

#[rustfmt::skip]
async fn set_due_date(txn: &Transaction, loan: i32, due: Option<DateTimeUtc>) -> Result<(), Error> {
    let key = format!("reminder:{loan}");
    let previous = match due {
        Some(due) => {
            let reminder = OutboxMessage::new("mail.reminder", &json!({"loan": loan}))?;
            outbox::enqueue(txn, reminder.not_before(due).schedule_key(key)).await?.replaced
        }
        None => outbox::cancel(txn, &key).await?,
    };
    if previous == Cancellation::TooLate {
        println!("the previous reminder may have been sent");
    }
    Ok(())
}

#[on_backends(sqlite)]
async fn a_reminder_is_moved_and_cancelled(t: TestDb) {
    let day = |number: u64| DateTimeUtc::UNIX_EPOCH + Duration::from_secs(number * 86_400);
    for due in [Some(day(30_000)), Some(day(30_007)), None] {
        let txn = hare_seaorm::begin(&t.db).await.unwrap();
        set_due_date(&txn, 7, due).await.unwrap();
        txn.commit().await.unwrap();
        let events = t.outbox().await;
        let times = Vec::from_iter(events.iter().filter_map(|event| event.next_attempt_at));
        assert_eq!(times, Vec::from_iter(due));
    }
}

#[rustfmt::skip]
async fn remind_weekly(db: DatabaseConnection, event: outbox::Model) -> Result<(), BoxError> {
    let loan: i32 = event.payload.parse()?;
    let next = OutboxMessage::new("mail.weekly", &loan)?.delay(WEEK);
    if outbox::enqueue(&db, next.schedule_key(format!("weekly:{loan}"))).await?.is_superseded {
        return Ok(()); // the user has cancelled or moved the reminder
    }
    println!("loan {loan} is still open");
    Ok(())
}

#[on_backends(sqlite)]
async fn a_reminder_repeats_until_it_is_cancelled(t: TestDb) {
    let clock = TestClock::new();
    let relay = OutboxRelay::with_subscriptions(t.db.clone())
        .subscribe(Subscription::with_state(
            "weekly",
            t.db.clone(),
            remind_weekly,
        ))
        .clock(clock.clone());
    let first = OutboxMessage::new("mail.weekly", &7).unwrap().delay(WEEK);
    outbox::enqueue(&t.db, first.schedule_key("weekly:7"))
        .await
        .unwrap();
    let calls_in_a_week = async || {
        clock.advance(WEEK);
        relay.flush(100).await.unwrap().delivered
    };
    assert_eq!([calls_in_a_week().await, calls_in_a_week().await], [1, 1]);
    let result = outbox::cancel(&t.db, "weekly:7").await.unwrap();
    assert_eq!(
        (result, calls_in_a_week().await),
        (Cancellation::Cancelled, 0)
    );
}

#[rustfmt::skip]
async fn reindex(txn: &Transaction, loan: i32) -> Result<(), Error> {
    let message = OutboxMessage::new("search.reindex", &loan)?;
    let (delay, max_wait) = (Duration::from_secs(2), Duration::from_secs(30));
    outbox::enqueue(txn, message.debounce(format!("reindex:{loan}"), delay, max_wait)).await?;
    Ok(())
}

#[on_backends(sqlite)]
async fn a_burst_leaves_one_event_per_key(t: TestDb) {
    let txn = hare_seaorm::begin(&t.db).await.unwrap();
    for loan in [7, 8, 7, 7] {
        reindex(&txn, loan).await.unwrap();
    }
    txn.commit().await.unwrap();
    let keys = Vec::from_iter(
        t.outbox()
            .await
            .into_iter()
            .filter_map(|it| it.ordering_key),
    );
    assert_eq!(keys, ["reindex:8", "reindex:7"]);
}
