//! The records of `install`, and the transaction ids and the debounced key that
//! `tests/released/src/transactions.rs` left.

use hare_seaorm::outbox::OutboxEvent;
use hare_seaorm::testing::TestClock;
use hare_seaorm::{Cancellation, MemoryDelivery, OutboxMessage, OutboxRelay, history, outbox};
use hare_seaorm_migration::{install, recommended_migrations};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use sea_orm::EntityTrait;
use sea_orm_migration::SchemaManager;

use crate::baseline::DumpsSinceAb0c7f3;
use crate::tables::{DECADE, renewals_outbox};

type Event = renewals_outbox::Model;

/// Returns the events that are delivered `decades` after the dump was written, oldest first.
async fn flush(t: &TestDb, topic: &str, decades: u32) -> Vec<Event> {
    let stored = renewals_outbox::Entity::find().all(&t.db).await.unwrap();
    let written_at = stored.iter().map(|event| event.created_at).min().unwrap();
    let ahead = written_at + decades * DECADE - chrono::Utc::now();
    let clock = TestClock::new();
    clock.advance(ahead.to_std().unwrap_or_default());
    let delivery = MemoryDelivery::<Event>::default();
    let relay = OutboxRelay::for_outbox::<renewals_outbox::Entity>(t.db.clone(), delivery.clone());
    relay.topics([topic]).clock(clock).flush(100).await.unwrap();
    let mut events = delivery.take();
    events.sort_by_key(|event| event.sequence);
    events
}

async fn reindexed(t: &TestDb, decades: u32) -> Vec<String> {
    let events = flush(t, "reindex", decades).await;
    Vec::from_iter(events.iter().map(|event| event.payload.as_str().to_owned()))
}

#[on_every_backend]
async fn install_skips_the_migrations_in_its_stored_table(dumps: DumpsSinceAb0c7f3) {
    for t in dumps {
        let rows = t.rows("SELECT version FROM hare_migration").await;
        let mut recorded =
            Vec::<String>::from_iter(rows.iter().map(|row| row.try_get_by_index(0).unwrap()));
        let migrations = recommended_migrations();
        let mut names = Vec::from_iter(migrations.iter().map(|migration| migration.name()));
        recorded.sort();
        names.sort_unstable();
        assert_eq!(recorded, names);

        // A repeated migration would create the table again.
        t.execute("DROP TABLE hare_inbox").await;
        install(&t.db).await.unwrap();
        let manager = SchemaManager::new(&t.db);
        assert!(!manager.has_table("hare_inbox").await.unwrap());
        t.execute("DELETE FROM hare_migration WHERE version LIKE '%create_inbox'")
            .await;
        install(&t.db).await.unwrap();
        assert!(manager.has_table("hare_inbox").await.unwrap());
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn stored_transaction_ids_are_delivered_and_found(dumps: DumpsSinceAb0c7f3) {
    for t in dumps {
        let id = |event: &Event| event.transaction_id().unwrap();
        let renewals = flush(&t, "library.renewal.inserted", 0).await;
        let (shared, other) = (id(&flush(&t, "receipt", 0).await[0]), id(&renewals[2]));
        assert_eq!(
            Vec::from_iter(renewals.iter().map(id)),
            [shared, shared, other]
        );
        for (id, expected) in [(shared, &["1", "2"][..]), (other, &["3"][..])] {
            // `with_transaction_id` fails here, because a relay has deleted events of parcels.
            let changes = history::with_header("hare-outbox-transaction-id", &id, &t.db).await;
            let changes = changes.unwrap();
            let keys = Vec::from_iter(changes.iter().map(|change| change.pk.as_str()));
            assert_eq!(keys, expected);
        }
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_last_message_of_a_stored_burst_arrives_when_due(dumps: DumpsSinceAb0c7f3) {
    for t in dumps {
        assert_eq!(reindexed(&t, 4).await, [""; 0]);
        assert_eq!(reindexed(&t, 6).await, ["2"]);
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_stored_burst_keeps_its_maximum_wait(dumps: DumpsSinceAb0c7f3) {
    for t in dumps {
        let message = OutboxMessage::for_outbox::<renewals_outbox::Entity>("reindex", &3).unwrap();
        let message = message.debounce("reindex", 9 * DECADE, 9 * DECADE);
        let enqueued = outbox::enqueue(&t.db, message).await.unwrap();
        assert_eq!(enqueued.replaced, Cancellation::Cancelled);
        assert_eq!(reindexed(&t, 6).await, [""; 0]);
        assert_eq!(reindexed(&t, 8).await, ["3"]);
    }
}
