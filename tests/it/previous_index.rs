//! The optional index of previous events is reported if it is missing.

use hare_seaorm::{MemoryDelivery, OutboxRelay, Subscription};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::bench::{relay, write_keys};
use hare_seaorm_tests::subscriptions::empty_relay;
use hare_seaorm_tests::{TestDb, logs, on_backends, on_every_backend, within};
use sea_orm_migration::SchemaManager;

/// Delivers two batches with `relay`. Returns its warnings about the index.
async fn warnings(t: &TestDb, relay: OutboxRelay) -> Vec<String> {
    logs::listen();
    for _ in 0..2 {
        write_keys(t, ["k"]).await;
        assert_eq!(within(relay.flush(10)).await.unwrap().delivered, 1);
    }
    let lines = logs::take_own("hare.previous_not_indexed");
    lines.into_iter().map(|line| line.text).collect()
}

#[on_every_backend]
async fn a_relay_with_previous_events_warns_until_an_index_has_the_columns(t: TestDb) {
    let relay = || relay(&t.db, MemoryDelivery::new());
    assert!(warnings(&t, relay()).await.is_empty());

    let logged = warnings(&t, relay().previous_events()).await;
    let [warning] = logged.try_into().unwrap();
    assert!(
        warning.contains("`OutboxTable::index_previous`"),
        "{warning}"
    );

    t.execute("CREATE INDEX by_hand ON hare_outbox (ordering_key, topic, sequence)")
        .await;
    assert!(warnings(&t, relay().previous_events()).await.is_empty());
}

#[on_backends(sqlite)]
async fn index_previous_builds_the_index_of_a_direct_relay(t: TestDb) {
    OutboxTable::new("hare_outbox")
        .index_previous(&SchemaManager::new(&t.db))
        .await
        .unwrap();
    let relay = relay(&t.db, MemoryDelivery::new()).previous_events();
    assert!(warnings(&t, relay).await.is_empty());
}

#[on_backends(sqlite)]
async fn subscriptions_need_the_index_of_deliveries(t: TestDb) {
    let (table, manager) = (OutboxTable::new("hare_outbox"), SchemaManager::new(&t.db));
    table.index_previous(&manager).await.unwrap();
    let relay = || {
        empty_relay(&t.db)
            .subscribe(Subscription::new("mail", MemoryDelivery::new()))
            .previous_events()
    };
    relay().register_subscriptions().await.unwrap();
    let [warning] = warnings(&t, relay()).await.try_into().unwrap();
    assert!(warning.contains("index_previous_deliveries"), "{warning}");

    table.index_previous_deliveries(&manager).await.unwrap();
    assert!(warnings(&t, relay()).await.is_empty());
}
