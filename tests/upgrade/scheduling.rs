//! A schedule key beside the events of each dump.

use std::time::Duration;

use hare_seaorm::OutboxMessage;
use hare_seaorm::outbox::{self, Cancellation};
use hare_seaorm_tests::on_backends;

use crate::baseline::DumpsSince543e947;

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_cancellation_deletes_only_its_own_event(dumps: DumpsSince543e947) {
    for t in dumps {
        let events = t.outbox().await;
        let message = OutboxMessage::new("reminder", &1).unwrap();
        let message = message.delay(Duration::ZERO).schedule_key("a");
        outbox::enqueue(&t.db, message).await.unwrap();
        let result = outbox::cancel(&t.db, "a").await.unwrap();
        assert_eq!(result, Cancellation::Cancelled);
        assert_eq!(t.outbox().await, events);
    }
}
