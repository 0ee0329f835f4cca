//! The optional index of previous events is reported if it is missing or unused.

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::{MemoryDelivery, OutboxRelay, Subscription};
use hare_seaorm_migration::{OutboxTable, all_migrations};
use hare_seaorm_tests::bench::{relay, write_keys};
use hare_seaorm_tests::cost::read_so_far;
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::subscriptions::empty_relay;
use hare_seaorm_tests::{Empty, TestDb, logs, on_backends, on_every_backend, within};
use sea_orm::{ConnectionTrait, DatabaseConnection};
use sea_orm_migration::{MigrationTrait, MigratorTrait, SchemaManager};

struct AllMigrations;

impl MigratorTrait for AllMigrations {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        all_migrations()
    }
}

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
async fn all_migrations_builds_the_index_of_a_direct_relay(t: Empty) {
    AllMigrations::up(&t.another_pool(1).await, None)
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

async fn has_note(db: &DatabaseConnection) -> bool {
    let report = OutboxAdmin::new(db.clone()).check().await.unwrap();
    assert!(report.problems().is_empty(), "{report}");
    let fix = "`DROP INDEX CONCURRENTLY hare_outbox_previous`";
    report.notes().iter().any(|note| note.contains(fix))
}

#[on_backends(postgres)]
async fn the_check_notes_a_large_index_until_it_is_read(t: TestDb) {
    let one = t.another_pool(1).await;
    let execute = async |sql: &str| {
        one.execute_unprepared(sql).await.unwrap();
        // This publishes the session's statistics.
        read_so_far(&one, t.backend).await;
    };
    OutboxTable::new("hare_outbox")
        .index_previous(&SchemaManager::new(&one))
        .await
        .unwrap();
    assert!(!has_note(&t.db).await);

    execute(
        "INSERT INTO hare_outbox (id, topic, payload, headers, ordering_key, published_at) \
         SELECT gen_random_uuid(), 'a', '1', '{}', md5(n::text), now() \
         FROM generate_series(1, 25000) AS n; ANALYZE hare_outbox",
    )
    .await;
    assert!(has_note(&t.db).await);

    let role = Role::new(&t).await;
    role.grant_only(&["SELECT ON hare_outbox, hare_subscription, hare_delivery"])
        .await;
    assert!(has_note(&role.db).await);
    t.execute("REVOKE SELECT ON pg_stat_user_indexes FROM PUBLIC")
        .await;
    let has_note_without_privilege = has_note(&role.db).await;
    t.execute("GRANT SELECT ON pg_stat_user_indexes TO PUBLIC")
        .await;
    role.drop().await;
    assert!(!has_note_without_privilege);

    execute("SELECT id FROM hare_outbox WHERE ordering_key = 'k'").await;
    assert!(!has_note(&t.db).await);
}
