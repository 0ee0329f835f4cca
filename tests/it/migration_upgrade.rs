//! `OutboxTable::upgrade` gives a custom outbox everything that the library needs.

use futures_util::StreamExt;
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::feed::FeedItem;
use hare_seaorm::outbox::{self, OutboxEntity};
use hare_seaorm::{LiveFeed, MemoryDelivery, OutboxMessage, OutboxRelay, Subscription};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::bench::SECOND;
use hare_seaorm_tests::subscriptions::HOUR;
use hare_seaorm_tests::{Backend, Empty, Migrator, TestDb, on_backends, on_every_backend, within};
use sea_orm::{ConnectionTrait, TransactionTrait};
use sea_orm_migration::{MigratorTrait, SchemaManager};

use crate::migration_rerun::schema;

const OUTBOX: &str = "billing_outbox";
/// On MariaDB and MySQL, this is a database of the shared server, so only one test may use it.
const SCHEMA: &str = "hare_test_upgrade";

mod local {
    #[hare_seaorm::outbox_event(table_name = "billing_outbox", conflict(tenant, idempotency_key))]
    pub struct Model {
        pub tenant: String,
    }
}

mod external {
    #[hare_seaorm::outbox_event(
        table_name = "billing_outbox",
        schema_name = "hare_test_upgrade",
        conflict(tenant, idempotency_key)
    )]
    pub struct Model {
        pub tenant: String,
    }
}

/// Creates `billing_outbox` without side tables, from the snapshot of its released statements. It
/// has the extra columns `tenant` and `answer`.
pub(crate) async fn create_released_outbox(t: &TestDb, schema: Option<&str>) {
    let (database, quote) = match t.backend {
        Backend::Postgres => ("postgres", '"'),
        Backend::MariaDb => ("mariadb", '`'),
        Backend::MySql => ("mysql", '`'),
        Backend::Sqlite => ("sqlite", '"'),
    };
    let snapshot = std::fs::read_to_string(format!(
        "{}/../hare-seaorm-migration/tests/snapshots/\
         released__migrations_on_{database}_stay_as_released.snap",
        env!("CARGO_MANIFEST_DIR")
    ));
    let name = format!("{quote}{OUTBOX}{quote}");
    let qualified = schema.map_or_else(|| name.clone(), |schema| format!("{schema}.{name}"));
    let snapshot = snapshot.unwrap();
    let (_, rest) = snapshot.split_once("-- an outbox of one's own").unwrap();
    let (statements, _) = rest.split_once("\n--").unwrap();
    for sql in statements.lines().filter(|sql| sql.starts_with("CREATE")) {
        t.execute(&sql.replace(&name, &qualified)).await;
    }
}

/// Uses each side table of the outbox `E`, which is called `table` and has no pending events.
async fn use_every_feature<E: OutboxEntity>(
    t: &TestDb,
    table: &str,
    message: impl Fn() -> OutboxMessage<E>,
) {
    let feed = LiveFeed::for_outbox::<E>(t.db.clone()).poll_interval(SECOND / 100);
    let mut listener = within(feed.listen().start()).await.unwrap();
    outbox::enqueue(&t.db, message()).await.unwrap();
    let item = within(listener.next()).await;
    assert!(matches!(item, Some(FeedItem::Event(_))));

    let admin = OutboxAdmin::new(t.db.clone()).table(table);
    let direct = OutboxRelay::for_outbox::<E>(t.db.clone(), MemoryDelivery::<E::Model>::default());
    admin.pause("*").await.unwrap();
    assert_eq!(admin.pauses().await.unwrap().len(), 1);
    assert!(admin.resume("*").await.unwrap());
    assert_eq!(within(direct.flush(10)).await.unwrap().delivered, 1);

    let delivery = MemoryDelivery::<E::Model>::default();
    let relay = OutboxRelay::with_subscriptions_for_outbox::<E>(t.db.clone())
        .subscribe(Subscription::new("mail", delivery.clone()).rate_limit(100, SECOND));
    relay.register_subscriptions().await.unwrap();
    outbox::enqueue(&t.db, message()).await.unwrap();
    let later = message().not_before(chrono::Utc::now() + HOUR);
    outbox::enqueue(&t.db, later.schedule_key("k"))
        .await
        .unwrap();
    within(relay.flush(10)).await.unwrap();
    assert_eq!(delivery.take().len(), 1);
    outbox::cancel_for_outbox::<E>(&t.db, "k").await.unwrap();
    assert_eq!(t.count(table).await, 2);
    let report = admin.check().await.unwrap();
    assert!(report.problems().is_empty(), "{report}");
}

#[on_every_backend]
async fn an_upgraded_outbox_needs_no_other_migration(t: Empty) {
    create_released_outbox(&t, None).await;
    let db = t.another_pool(1).await;
    let table = OutboxTable::new(OUTBOX);
    let transaction = db.begin().await.unwrap();
    let manager = SchemaManager::new(&transaction);
    table.upgrade(&manager).await.unwrap();
    transaction.commit().await.unwrap();
    use_every_feature(&t, OUTBOX, || {
        let message = OutboxMessage::for_outbox::<local::Entity>("a", &1).unwrap();
        message.set(local::Column::Tenant, "acme")
    })
    .await;

    let once = schema(&t).await;
    table.upgrade(&SchemaManager::new(&db)).await.unwrap();
    assert_eq!(schema(&t).await, once);
    assert_eq!(t.count(OUTBOX).await, 2);
    assert_eq!(t.count("hare_subscription WHERE name = 'mail'").await, 1);
}

#[on_backends(postgres, mariadb, mysql)]
async fn an_outbox_in_another_schema_gets_its_side_tables(t: TestDb) {
    let cascade = match t.backend {
        Backend::Postgres => "CASCADE",
        _ => "",
    };
    let drop_schema = format!("DROP SCHEMA IF EXISTS {SCHEMA} {cascade}");
    t.execute(&format!("{drop_schema}; CREATE SCHEMA {SCHEMA}"))
        .await;
    let before = schema(&t).await;
    create_released_outbox(&t, Some(SCHEMA)).await;
    let (table, manager) = (
        OutboxTable::new(OUTBOX).schema(SCHEMA),
        SchemaManager::new(&t.db),
    );
    // The table exists, but lacks its later columns.
    table.create_schedule_table(&manager).await.unwrap();
    for _ in 0..2 {
        table.upgrade(&manager).await.unwrap();
    }
    assert_eq!(schema(&t).await, before);
    use_every_feature(&t, &format!("{SCHEMA}.{OUTBOX}"), || {
        let message = OutboxMessage::for_outbox::<external::Entity>("a", &1).unwrap();
        message.set(external::Column::Tenant, "acme")
    })
    .await;
    for probe in [
        "hare_subscription WHERE pending_copy = 'x' AND recent_attempts = 'x'",
        "hare_schedule WHERE earlier_causes = 'x' AND late_events = 'x'",
    ] {
        assert_eq!(t.count(&format!("{SCHEMA}.{probe}")).await, 0);
    }
    assert_eq!(t.count("hare_subscription").await, 0);
    t.execute(&drop_schema).await;
}

#[on_every_backend]
async fn create_gives_one_schema_before_and_after_the_librarys_migrations(after: TestDb) {
    let table = OutboxTable::new("own");
    table.create(&SchemaManager::new(&after.db)).await.unwrap();

    let before = TestDb::empty(after.backend).await;
    let db = before.another_pool(1).await;
    table.create(&SchemaManager::new(&db)).await.unwrap();
    let (alone, expected) = (schema(&before).await, schema(&after).await);
    // The side tables are complete, and only the built-in outboxes and the inbox are left out.
    let others = ["hare_outbox", "hare_history", "hare_inbox", "seaql_"];
    let mut side_tables = expected.clone();
    side_tables.retain(|line| !others.iter().any(|table| line.contains(table)));
    assert_eq!(alone, side_tables);
    Migrator::up(&db, None).await.unwrap();
    assert_eq!(schema(&before).await, expected);

    Migrator::reset(&db).await.unwrap();
    table.drop(&SchemaManager::new(&db)).await.unwrap();
    assert_eq!(schema(&before).await, [""; 0]);
}

#[on_every_backend]
async fn the_single_steps_run_in_any_order_after_create_and_can_be_reverted(t: Empty) {
    let db = t.another_pool(1).await;
    let (table, manager) = (OutboxTable::new("own"), SchemaManager::new(&db));
    table.create(&manager).await.unwrap();
    let created = schema(&t).await;
    table.add_earlier_causes(&manager).await.unwrap();
    table.extend_schedule_table(&manager).await.unwrap();
    table.create_schedule_table(&manager).await.unwrap();
    table.add_pending_copy(&manager).await.unwrap();
    table.create_subscription_tables(&manager).await.unwrap();
    table.index_topic(&manager).await.unwrap();
    table.set_autovacuum(&manager).await.unwrap();
    table.set_fillfactor(&manager).await.unwrap();
    assert_eq!(schema(&t).await, created);

    table.reset_fillfactor(&manager).await.unwrap();
    table.reset_autovacuum(&manager).await.unwrap();
    table.drop_pending_copy(&manager).await.unwrap();
    table.drop_subscription_tables(&manager).await.unwrap();
    table.drop_earlier_causes(&manager).await.unwrap();
    table.revert_schedule_extension(&manager).await.unwrap();
    table.drop_schedule_table(&manager).await.unwrap();
    table.upgrade(&manager).await.unwrap();
    assert_eq!(schema(&t).await, created);
}

#[on_every_backend]
async fn upgrade_keeps_the_indexes_and_parameters_that_a_user_has_chosen(t: Empty) {
    let db = t.another_pool(1).await;
    let manager = SchemaManager::new(&db);
    let tables = ["indexed", "lean"].map(OutboxTable::new);
    for table in &tables {
        table.create(&manager).await.unwrap();
    }
    tables[0].index_previous(&manager).await.unwrap();
    tables[1].drop_topic_index(&manager).await.unwrap();
    if t.backend == Backend::Postgres {
        t.execute(
            "ALTER TABLE lean SET (fillfactor = 100, autovacuum_vacuum_scale_factor = 0.1); \
             ALTER TABLE hare_delivery SET (fillfactor = 70)",
        )
        .await;
    }
    let chosen = schema(&t).await;
    for table in &tables {
        table.upgrade(&manager).await.unwrap();
    }
    assert_eq!(schema(&t).await, chosen);
}

#[on_backends(postgres)]
async fn side_tables_later_in_the_search_path_are_not_hidden(t: TestDb) {
    let public = schema(&t).await;
    let db = t.another_pool(1).await;
    db.execute_unprepared("CREATE SCHEMA tenant; SET search_path = tenant, public")
        .await
        .unwrap();
    let manager = SchemaManager::new(&db);
    let error = OutboxTable::new("own").create(&manager).await.unwrap_err();
    assert!(error.to_string().contains("would hide"), "{error}");
    assert_eq!(t.count("pg_tables WHERE schemaname = 'tenant'").await, 0);

    for name in ["hare_outbox", "own"] {
        OutboxTable::new(name).create(&manager).await.unwrap();
    }
    let sql = "SELECT string_agg(tablename, ' ' ORDER BY tablename) FROM pg_tables \
               WHERE schemaname = 'tenant'";
    let created: String = t.rows(sql).await[0].try_get_by_index(0).unwrap();
    assert_eq!(
        created,
        "hare_delivery hare_outbox hare_schedule hare_subscription own"
    );
    assert_eq!(schema(&t).await, public);
}

#[on_every_backend]
async fn upgrading_a_missing_outbox_fails_before_any_change(t: Empty) {
    let table = OutboxTable::new("misspelled");
    let error = table.upgrade(&SchemaManager::new(&t.db)).await.unwrap_err();
    let error = error.to_string();
    assert!(
        error.contains("misspelled") && error.contains("`OutboxTable::create`"),
        "{error}"
    );
    assert_eq!(schema(&t).await, [""; 0]);
}
