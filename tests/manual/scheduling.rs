//! The examples of `docs/reference/scheduling.md`.

use std::time::Duration;

use hare_seaorm::outbox::{self, Cancellation};
use hare_seaorm::{Error, OutboxMessage, Transaction};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::prelude::DateTimeUtc;
use serde_json::json;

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
