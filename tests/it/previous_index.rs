//! The optional index of previous events is reported if it is missing or unused.

use hare_seaorm::{MemoryDelivery, OutboxRelay, Subscription};
use hare_seaorm_migration::{OutboxTable, all_migrations};
use hare_seaorm_tests::{Empty, TestDb, on_backends, on_every_backend, within};
use sea_orm_migration::{MigrationTrait, MigratorTrait, SchemaManager};

use crate::relay::bench::{relay, write_keys};
use crate::relay::logs;
use crate::subscriptions::fixtures::empty_relay;

struct AllMigrations;

impl MigratorTrait for AllMigrations {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        all_migrations()
    }
}

/// Runs `relay` until it has delivered one more event. Returns its warnings about the index.
async fn warnings(t: &TestDb, relay: &OutboxRelay, receiver: &MemoryDelivery) -> Vec<String> {
    logs::listen();
    write_keys(t, ["k"]).await;
    let delivered = receiver.wait_for(receiver.events().len() + 1);
    within(relay.run_until(delivered)).await.unwrap();
    let lines = logs::take_own("hare.previous_not_indexed");
    lines.into_iter().map(|line| line.text).collect()
}

#[on_every_backend]
async fn a_relay_with_previous_events_warns_until_an_index_has_the_columns(t: TestDb) {
    let receiver = MemoryDelivery::new();
    let plain = relay(&t.db, receiver.clone());
    assert!(warnings(&t, &plain, &receiver).await.is_empty());

    let relay = plain.previous_events();
    let [warning] = warnings(&t, &relay, &receiver).await.try_into().unwrap();
    assert!(
        warning.contains("`OutboxTable::index_previous`"),
        "{warning}"
    );

    t.execute("CREATE INDEX by_hand ON hare_outbox (ordering_key, topic, sequence)")
        .await;
    assert!(warnings(&t, &relay, &receiver).await.is_empty());
}

#[on_backends(sqlite)]
async fn all_migrations_builds_the_index_of_a_direct_relay(t: Empty) {
    AllMigrations::up(&t.another_pool(1).await, None)
        .await
        .unwrap();
    let receiver = MemoryDelivery::new();
    let relay = relay(&t.db, receiver.clone()).previous_events();
    assert!(warnings(&t, &relay, &receiver).await.is_empty());
}

#[on_backends(sqlite)]
async fn subscriptions_need_the_index_of_deliveries(t: TestDb) {
    let (table, manager) = (OutboxTable::new("hare_outbox"), SchemaManager::new(&t.db));
    table.index_previous(&manager).await.unwrap();
    let receiver = MemoryDelivery::new();
    let relay = empty_relay(&t.db)
        .subscribe(Subscription::new("mail", receiver.clone()))
        .previous_events();
    relay.register_subscriptions().await.unwrap();
    let [warning] = warnings(&t, &relay, &receiver).await.try_into().unwrap();
    assert!(warning.contains("index_previous_deliveries"), "{warning}");

    table.index_previous_deliveries(&manager).await.unwrap();
    assert!(warnings(&t, &relay, &receiver).await.is_empty());
}
