//! Adding `hare_schedule` to the database of each baseline, and cancelling beside its relays.

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::outbox::{self, Cancellation};
use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay};
use hare_seaorm_migration::schedule_migrations;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm_migration::SchemaManager;

use crate::baseline::{Baseline, EveryDump};
use crate::rate_limits::row_counts;

/// Creates `hare_schedule`, unless the dump has it.
async fn migrate(t: &TestDb) {
    for migration in schedule_migrations() {
        migration.up(&SchemaManager::new(&t.db)).await.unwrap();
    }
}

/// Returns a message with the ordering key `k`.
fn message(topic: &str) -> OutboxMessage {
    OutboxMessage::new(topic, "body").unwrap().ordering_key("k")
}

fn reminder(topic: &str, hours: i64) -> OutboxMessage {
    let due = chrono::Utc::now() + chrono::TimeDelta::hours(hours);
    message(topic).not_before(due).schedule_key("a")
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_migration_keeps_the_stored_data(dumps: EveryDump) {
    for t in dumps {
        let (events, counts) = (t.outbox().await, row_counts(&t).await);
        migrate(&t).await;
        outbox::enqueue(&t.db, reminder("new", -1)).await.unwrap();
        let result = outbox::cancel(&t.db, "a").await.unwrap();
        assert_eq!(result, Cancellation::Cancelled);
        assert_eq!((t.outbox().await, row_counts(&t).await), (events, counts));
        // Each dump has six events that are due.
        let relay = OutboxRelay::new(t.db.clone(), MemoryDelivery::new());
        assert_eq!(relay.flush(1_000).await.unwrap().delivered, 6);
    }
}

/// Replaces a scheduled event between two runs of the baseline's `command`.
async fn assert_only_the_replacement_is_sent(baseline: Baseline, t: &TestDb, command: &str) {
    let free = OutboxMessage::new("free", "body").unwrap();
    let messages = [reminder("first", 1), message("follower"), free];
    outbox::enqueue_many(&t.db, messages).await.unwrap();
    let mut old_relay = baseline.start(command, t);
    assert!(old_relay.line().await.starts_with("free "));
    assert!(old_relay.end().await.is_empty());

    let second = outbox::enqueue(&t.db, reminder("second", -1)).await;
    assert_eq!(second.unwrap().replaced, Cancellation::Cancelled);
    let mut old_relay = baseline.start(command, t);
    for topic in ["follower ", "second "] {
        assert!(old_relay.line().await.starts_with(topic), "{baseline:?}");
    }
    assert!(old_relay.end().await.is_empty());
    let result = outbox::cancel(&t.db, "a").await.unwrap();
    assert_eq!(result, Cancellation::TooLate);
}

// `scripts/soak baselines` also runs these two with e9e1b68 and e72e732, which do not know
// `hare_schedule`.
#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_released_relay_sends_only_the_replacement(t: TestDb) {
    for (baseline, t) in Baseline::programs_with_databases("e9e1b68", t).await {
        assert_only_the_replacement_is_sent(baseline, &t, "relay").await;
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_released_subscription_gets_only_the_replacement(t: TestDb) {
    for (baseline, t) in Baseline::programs_with_databases("e9e1b68", t).await {
        let admin = OutboxAdmin::new(t.db.clone());
        admin.create_subscription("search").await.unwrap();
        assert_only_the_replacement_is_sent(baseline, &t, "subscribe").await;
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_released_process_cancels_a_current_key_unless_it_is_too_late(t: TestDb) {
    for (baseline, t) in Baseline::programs_with_databases("6ae9f33", t).await {
        let relay = OutboxRelay::new(t.db.clone(), MemoryDelivery::new());
        outbox::enqueue(&t.db, reminder("first", -1)).await.unwrap();
        assert_eq!(baseline.start("cancel", &t).end().await, ["Cancelled"]);
        assert_eq!(relay.flush(10).await.unwrap().delivered, 0);

        let second = outbox::enqueue(&t.db, reminder("second", -1)).await;
        assert_eq!(second.unwrap().replaced, Cancellation::NotFound);
        assert_eq!(relay.flush(10).await.unwrap().delivered, 1);
        assert_eq!(baseline.start("cancel", &t).end().await, ["TooLate"]);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_released_process_sees_that_an_earlier_event_is_pending(t: TestDb) {
    for (baseline, t) in Baseline::programs_with_databases("6ae9f33", t).await {
        let receiver = MemoryDelivery::new();
        receiver.fail_next(1);
        outbox::enqueue(&t.db, reminder("first", -1)).await.unwrap();
        let relay = OutboxRelay::new(t.db.clone(), receiver);
        assert_eq!(relay.poll_once().await.unwrap().failed, 1);
        outbox::enqueue(&t.db, reminder("second", 1)).await.unwrap();
        let result = outbox::cancel(&t.db, "a").await.unwrap();
        assert_eq!(result, Cancellation::TooLate);
        assert_eq!(baseline.start("cancel", &t).end().await, ["TooLate"]);
        assert_eq!(t.count("hare_outbox").await, 1);
    }
}
