//! The outbox table: its columns, keys and indexes on each backend.

use hare_seaorm::outbox::{self, OutboxMessage};
use hare_seaorm_migration::{OutboxTable, recommended_migrations};
use hare_seaorm_tests::database::{Migrator, until_someone_waits_for_a_lock};
use hare_seaorm_tests::{Backend, Empty, TestDb, on_backends, on_every_backend, within};
use sea_orm::{DatabaseConnection, DbErr, TransactionTrait};
use sea_orm_migration::MigratorTrait;
use sea_orm_migration::prelude::{ColumnDef, SchemaManager};

/// Inserts an event with raw SQL. `columns` pairs column names with SQL literals.
async fn insert(t: &TestDb, columns: &[(&str, String)]) -> Result<(), DbErr> {
    t.insert_event("hare_outbox", columns).await
}

/// Returns a single connection for schema changes. On SQLite, other connections still see a dropped
/// column until they next read the table.
async fn one_connection(t: &TestDb) -> DatabaseConnection {
    t.another_pool(1).await
}

fn text(value: &str) -> String {
    format!("'{value}'")
}

#[on_every_backend]
async fn a_cleaned_up_sequence_is_never_used_again(t: TestDb) {
    insert(&t, &[]).await.unwrap();
    insert(&t, &[]).await.unwrap();
    let last = t.outbox().await.last().unwrap().sequence;
    t.execute("DELETE FROM hare_outbox").await;
    insert(&t, &[]).await.unwrap();
    assert!(t.outbox().await[0].sequence > last);
}

#[on_every_backend]
async fn an_id_is_unique(t: TestDb) {
    let id = if t.backend == Backend::Postgres {
        text("0190163d-8694-739b-aea5-966c26f8ad91")
    } else {
        "x'0190163d8694739baea5966c26f8ad91'".to_owned()
    };
    insert(&t, &[("id", id.clone())]).await.unwrap();
    insert(&t, &[("id", id)]).await.unwrap_err();
}

#[on_every_backend]
async fn topic_and_keys_hold_255_characters(t: TestDb) {
    let long = text(&"ä".repeat(255));
    insert(
        &t,
        &[
            ("topic", long.clone()),
            ("ordering_key", long.clone()),
            ("idempotency_key", long.clone()),
            ("leased_by", long),
        ],
    )
    .await
    .unwrap();
    assert_eq!(t.outbox().await[0].topic.chars().count(), 255);
}

#[on_every_backend]
async fn an_idempotency_key_is_unique_and_nulls_are_not(t: TestDb) {
    for _ in 0..3 {
        insert(&t, &[]).await.unwrap();
    }
    insert(&t, &[("idempotency_key", text("k"))]).await.unwrap();
    insert(&t, &[("idempotency_key", text("k"))])
        .await
        .unwrap_err();
    // Keys that differ in case, accents or trailing spaces are distinct.
    for other in ["K", "k ", "ķ"] {
        insert(&t, &[("idempotency_key", text(other))])
            .await
            .unwrap();
    }
    assert_eq!(t.count("hare_outbox").await, 7);
}

async fn storage_parameters(t: &TestDb, table: &str) -> String {
    let sql = format!(
        "SELECT COALESCE(array_to_string(reloptions, ' '), '') FROM pg_class \
         WHERE oid = '{table}'::regclass"
    );
    t.rows(&sql).await[0].try_get_by_index(0).unwrap()
}

#[on_backends(postgres)]
async fn queues_are_vacuumed_early_unless_an_operator_has_tuned_them(t: TestDb) {
    let manager = SchemaManager::new(&t.db);
    for name in ["hare_outbox", "hare_delivery"] {
        assert_eq!(
            storage_parameters(&t, name).await,
            "fillfactor=50 autovacuum_vacuum_scale_factor=0.02 vacuum_index_cleanup=on"
        );
    }
    let table = OutboxTable::new("hare_outbox");
    table.reset_autovacuum(&manager).await.unwrap();
    assert_eq!(storage_parameters(&t, "hare_outbox").await, "fillfactor=50");

    t.execute("ALTER TABLE hare_outbox SET (autovacuum_vacuum_scale_factor = 0.001)")
        .await;
    let tuned = storage_parameters(&t, "hare_outbox").await;
    table.set_autovacuum(&manager).await.unwrap();
    let completed = storage_parameters(&t, "hare_outbox").await;
    assert_eq!(completed, format!("{tuned} vacuum_index_cleanup=on"));
    table.reset_autovacuum(&manager).await.unwrap();
    assert_eq!(storage_parameters(&t, "hare_outbox").await, tuned);

    t.execute("CREATE TABLE parted (LIKE hare_outbox) PARTITION BY RANGE (sequence)")
        .await;
    t.execute("CREATE INDEX parted_previous ON parted (ordering_key, topic, sequence)")
        .await;
    for name in ["parted", "missing"] {
        let table = OutboxTable::new(name);
        table.set_autovacuum(&manager).await.unwrap();
        table.drop_previous_index(&manager).await.unwrap();
    }
    assert_eq!(storage_parameters(&t, "parted").await, "");
}

#[on_every_backend]
async fn the_fillfactor_leaves_room_for_relay_updates(t: TestDb) {
    if t.backend == Backend::Postgres {
        let parameters = storage_parameters(&t, "hare_outbox").await;
        assert!(parameters.contains("fillfactor=50"), "{parameters}");
    }
    let db = one_connection(&t).await;
    let table = OutboxTable::new("own");
    table.create(&SchemaManager::new(&db)).await.unwrap();
    table
        .set_fillfactor(&SchemaManager::new(&db))
        .await
        .unwrap();
    table
        .reset_fillfactor(&SchemaManager::new(&db))
        .await
        .unwrap();
    table.drop(&SchemaManager::new(&db)).await.unwrap();
}

#[on_every_backend]
async fn the_topic_index_can_be_dropped_and_recreated(t: Empty) {
    let db = one_connection(&t).await;
    let (table, manager) = (OutboxTable::new("own"), SchemaManager::new(&db));
    let has_index = async || manager.has_index("own", "own_topic").await.unwrap();
    table.create(&manager).await.unwrap();
    assert!(has_index().await);
    table.drop_topic_index(&manager).await.unwrap();
    assert!(!has_index().await);
    table.index_topic(&manager).await.unwrap();
    assert!(has_index().await);
    // A migration may run in a transaction.
    let transaction = db.begin().await.unwrap();
    table
        .drop_topic_index(&SchemaManager::new(&transaction))
        .await
        .unwrap();
    transaction.commit().await.unwrap();
    assert!(!has_index().await);
}

#[on_every_backend]
async fn a_new_row_has_the_default_delivery_state(t: TestDb) {
    let before = chrono::Utc::now();
    insert(&t, &[]).await.unwrap();
    let row = t.outbox().await.remove(0);
    let age = row.created_at - before;
    assert!(
        age.num_seconds().abs() < 5,
        "created_at must be the current UTC time: {}, compared with {before}",
        row.created_at
    );
    assert_eq!(
        (row.attempts, row.claims, row.releases_key, row.max_attempts),
        (0, 0, false, None)
    );
    assert_eq!(
        (row.last_error, row.leased_by, row.lease_token),
        (None, None, None)
    );
    assert_eq!(
        (
            row.next_attempt_at,
            row.lease_until,
            row.published_at,
            row.dead_lettered_at
        ),
        (None, None, None, None)
    );
}

#[on_every_backend]
async fn the_migrations_create_the_expected_indexes(t: TestDb) {
    let sql = match t.backend {
        Backend::Postgres => {
            "SELECT indexname || ' ' || indexdef FROM pg_indexes WHERE tablename = 'hare_outbox'"
        }
        Backend::MariaDb | Backend::MySql => {
            "SELECT CONCAT(INDEX_NAME, ' ', IF(NON_UNIQUE, '', 'UNIQUE '), \
             GROUP_CONCAT(COLUMN_NAME ORDER BY SEQ_IN_INDEX)) \
             FROM information_schema.STATISTICS \
             WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = 'hare_outbox' \
             GROUP BY INDEX_NAME, NON_UNIQUE"
        }
        Backend::Sqlite => {
            "SELECT name || ' ' || sql FROM sqlite_master \
             WHERE type = 'index' AND tbl_name = 'hare_outbox'"
        }
    };
    let indexes: Vec<String> = t
        .rows(sql)
        .await
        .iter()
        .map(|row| row.try_get_by_index::<String>(0).unwrap().replace('"', ""))
        .collect();
    let expected: &[(&str, &[&str])] = if t.backend.is_mysql_family() {
        &[
            ("hare_outbox_id ", &["UNIQUE", "id"]),
            (
                "hare_outbox_idempotency_key ",
                &["UNIQUE", "idempotency_key"],
            ),
            (
                "hare_outbox_pending ",
                &["published_at,dead_lettered_at,next_attempt_at,sequence"],
            ),
            ("hare_outbox_lane ", &["ordering_key,published_at,sequence"]),
        ]
    } else {
        &[
            ("hare_outbox_id ", &["UNIQUE", "(id)"]),
            (
                "hare_outbox_idempotency_key ",
                &["UNIQUE", "(idempotency_key)"],
            ),
            (
                "hare_outbox_pending ",
                &[
                    "(next_attempt_at, sequence)",
                    "WHERE",
                    "published_at IS NULL",
                    "dead_lettered_at IS NULL",
                ],
            ),
            (
                "hare_outbox_lane ",
                &["(ordering_key, sequence)", "WHERE", "published_at IS NULL"],
            ),
            (
                "hare_outbox_published ",
                &["(published_at)", "published_at IS NOT NULL"],
            ),
            (
                "hare_outbox_dead ",
                &["(dead_lettered_at)", "dead_lettered_at IS NOT NULL"],
            ),
        ]
    };
    let is_topic_index = |index: &&String| index.starts_with("hare_outbox_topic");
    assert_eq!(indexes.iter().find(is_topic_index), None);
    for (name, parts) in expected {
        let index = indexes.iter().find(|index| index.starts_with(name));
        let index = index.unwrap_or_else(|| panic!("no index {name}among {indexes:#?}"));
        for part in *parts {
            assert!(index.contains(part), "{index} has no {part}");
        }
    }
}

#[on_every_backend]
async fn timestamps_compare_correctly_with_and_without_fractional_seconds(t: TestDb) {
    let due = |seconds: &str| match t.backend {
        Backend::Postgres => {
            format!("timestamptz '2026-12-01 00:00:00+00' + interval '{seconds} seconds'")
        }
        Backend::MariaDb | Backend::MySql => {
            format!("'2026-12-01 00:00:00' + INTERVAL {seconds} SECOND")
        }
        Backend::Sqlite => format!(
            "strftime('%Y-%m-%d %H:%M:%f000+00:00', '2026-12-01 00:00:00', '{seconds} seconds')"
        ),
    };
    for seconds in ["1", "0.5", "1.5", "0"] {
        insert(
            &t,
            &[("next_attempt_at", due(seconds)), ("topic", text(seconds))],
        )
        .await
        .unwrap();
    }
    let sql = format!(
        "SELECT topic FROM hare_outbox WHERE next_attempt_at <= {} ORDER BY next_attempt_at",
        due("1")
    );
    let in_order: Vec<String> = t
        .rows(&sql)
        .await
        .iter()
        .map(|row| row.try_get_by_index(0).unwrap())
        .collect();
    assert_eq!(in_order, ["0", "0.5", "1"]);
    let rows = t.outbox().await;
    assert_eq!(
        rows[1].next_attempt_at.unwrap().timestamp_subsec_millis(),
        500
    );
}

#[on_every_backend]
async fn down_drops_the_table_and_up_recreates_it(t: Empty) {
    Migrator::up(&t.db, None).await.unwrap();
    insert(&t, &[]).await.unwrap();
    Migrator::down(&t.db, None).await.unwrap();
    insert(&t, &[]).await.unwrap_err();
    Migrator::up(&t.db, None).await.unwrap();
    assert_eq!(t.count("hare_outbox").await, 0);
}

#[on_every_backend]
async fn a_table_with_events_gets_an_idempotency_key(t: Empty) {
    const LEGACY: &str = "legacy_outbox";
    let db = one_connection(&t).await;
    let manager = SchemaManager::new(&db);
    let table = OutboxTable::new(LEGACY);
    table.create(&manager).await.unwrap();
    table.drop_idempotency_key(&manager).await.unwrap();
    assert!(!manager.has_column(LEGACY, "idempotency_key").await.unwrap());
    let key = |key: &str| [("idempotency_key", text(key))];
    t.insert_event(LEGACY, &key("k")).await.unwrap_err();
    for _ in 0..3 {
        t.insert_event(LEGACY, &[("ordering_key", text("before"))])
            .await
            .unwrap();
    }
    let before = t.rows("SELECT * FROM legacy_outbox").await.len();

    table.add_idempotency_key(&manager).await.unwrap();
    for _ in 0..2 {
        t.insert_event(LEGACY, &[]).await.unwrap();
    }
    t.insert_event(LEGACY, &key("k")).await.unwrap();
    t.insert_event(LEGACY, &key("k")).await.unwrap_err();
    for other in ["K", "k ", "ķ"] {
        t.insert_event(LEGACY, &key(other)).await.unwrap();
    }
    t.insert_event(LEGACY, &key(&"ä".repeat(255)))
        .await
        .unwrap();
    assert_eq!(t.count(LEGACY).await, i64::try_from(before).unwrap() + 7);
    assert_eq!(
        t.count("legacy_outbox WHERE idempotency_key IS NULL AND ordering_key = 'before'")
            .await,
        3
    );

    // The column is the same as in an outbox that was created with it.
    OutboxTable::new("fresh_outbox")
        .create(&manager)
        .await
        .unwrap();
    let column_definition = |table: &'static str| {
        let (t, sql) = (
            &t,
            match t.backend {
                Backend::Postgres => format!(
                    "SELECT format_type(a.atttypid, a.atttypmod) || a.attnotnull \
                     FROM pg_attribute a \
                     WHERE a.attrelid = '{table}'::regclass AND a.attname = 'idempotency_key'"
                ),
                Backend::MariaDb | Backend::MySql => format!(
                    "SELECT CONCAT(COLUMN_TYPE, ' ', COLLATION_NAME, ' ', IS_NULLABLE, ' ', \
                     COLUMN_KEY) FROM information_schema.COLUMNS \
                     WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = '{table}' \
                     AND COLUMN_NAME = 'idempotency_key'"
                ),
                Backend::Sqlite => format!(
                    "SELECT type || \"notnull\" FROM pragma_table_info('{table}') \
                     WHERE name = 'idempotency_key'"
                ),
            },
        );
        async move { t.rows(&sql).await[0].try_get_by_index::<String>(0).unwrap() }
    };
    assert_eq!(
        column_definition(LEGACY).await,
        column_definition("fresh_outbox").await
    );
    assert!(
        manager
            .has_index(LEGACY, "legacy_outbox_idempotency_key")
            .await
            .unwrap()
    );

    table.drop_idempotency_key(&manager).await.unwrap();
    assert!(!manager.has_column(LEGACY, "idempotency_key").await.unwrap());
    assert!(
        !manager
            .has_index(LEGACY, "legacy_outbox_idempotency_key")
            .await
            .unwrap()
    );
    table.add_idempotency_key(&manager).await.unwrap();
}

#[on_every_backend]
async fn a_table_with_events_gets_a_key_per_tenant(t: Empty) {
    let db = one_connection(&t).await;
    let manager = SchemaManager::new(&db);
    let table = OutboxTable::new("legacy_outbox")
        .column(
            ColumnDef::new("tenant")
                .string_len(40)
                .not_null()
                .default("acme"),
        )
        .conflict(["tenant", "idempotency_key"]);
    table.create(&manager).await.unwrap();
    t.insert_event("legacy_outbox", &[("tenant", text("acme"))])
        .await
        .unwrap();
    t.insert_event("legacy_outbox", &[("tenant", text("acme"))])
        .await
        .unwrap();
    // On MariaDB, dropping only the column would leave a unique key on `tenant`, whose values are
    // not unique.
    table.drop_idempotency_key(&manager).await.unwrap();
    table.add_idempotency_key(&manager).await.unwrap();
    let event = |tenant: &str| [("tenant", text(tenant)), ("idempotency_key", text("k"))];
    for tenant in ["acme", "Acme", "acme "] {
        t.insert_event("legacy_outbox", &event(tenant))
            .await
            .unwrap();
    }
    t.insert_event("legacy_outbox", &event("acme"))
        .await
        .unwrap_err();
}

#[on_every_backend]
async fn an_outbox_without_keys_has_the_column_and_no_unique_key(t: Empty) {
    let db = one_connection(&t).await;
    let manager = SchemaManager::new(&db);
    OutboxTable::new("keyless")
        .conflict([])
        .create(&manager)
        .await
        .unwrap();
    for _ in 0..2 {
        t.insert_event("keyless", &[("idempotency_key", text("k"))])
            .await
            .unwrap();
    }
}

#[on_backends(sqlite)]
async fn an_invalid_table_definition_is_rejected_before_any_statement(t: Empty) {
    let db = one_connection(&t).await;
    let manager = SchemaManager::new(&db);
    let column = |name: &'static str| ColumnDef::new(name).integer().not_null().take();
    let invalid = OutboxTable::new("own")
        .column(column("Topic"))
        .column(column("tenant"))
        .column(column("TENANT"))
        .column(ColumnDef::new("number").integer().primary_key())
        .column(ColumnDef::new("region").integer())
        .conflict(["tenant", "tenant", "region", "topic"]);
    let DbErr::Migration(message) = invalid.create(&manager).await.unwrap_err() else {
        panic!("expected a migration error");
    };
    for problem in [
        "extra column `topic` has the name of a standard outbox column",
        "column `tenant` is defined more than once",
        "`number` cannot be the primary key",
        "`conflict` lists `tenant` more than once",
        "`conflict` lists the nullable column `region`",
        "`conflict` lists `topic`, which is not an extra column",
        "`conflict` must include `idempotency_key`, or be empty",
    ] {
        assert!(message.contains(problem), "{message}");
    }
    assert!(!manager.has_table("own").await.unwrap());

    let refused = |table: OutboxTable| {
        let manager = &manager;
        async move { table.create(manager).await.unwrap_err().to_string() }
    };
    assert!(
        refused(OutboxTable::new(""))
            .await
            .contains("its name is empty")
    );
    assert!(
        refused(OutboxTable::new("t".repeat(64)))
            .await
            .contains("64 bytes")
    );
    let without = OutboxTable::new("own")
        .conflict(["tenant"])
        .add_idempotency_key(&manager)
        .await;
    assert!(
        without
            .unwrap_err()
            .to_string()
            .contains("`conflict` must include `idempotency_key`")
    );
}

#[on_every_backend]
async fn tables_with_long_names_get_distinct_index_names(t: Empty) {
    let db = one_connection(&t).await;
    let manager = SchemaManager::new(&db);
    let names = ["billing", "refunds"]
        .map(|end| format!("an_outbox_of_the_department_of_very_long_names_for_the_{end}"));
    for name in &names {
        assert!(name.len() <= 63);
        OutboxTable::new(name).create(&manager).await.unwrap();
        t.insert_event(name, &[("idempotency_key", text("k"))])
            .await
            .unwrap();
        t.insert_event(name, &[("idempotency_key", text("k"))])
            .await
            .unwrap_err();
    }
    for name in &names {
        let table = OutboxTable::new(name);
        table.drop_idempotency_key(&manager).await.unwrap();
        table.add_idempotency_key(&manager).await.unwrap();
        t.insert_event(name, &[("idempotency_key", text("k"))])
            .await
            .unwrap();
        t.insert_event(name, &[("idempotency_key", text("k"))])
            .await
            .unwrap_err();
        table.drop(&manager).await.unwrap();
    }
}

#[on_every_backend]
async fn a_table_can_be_in_a_schema_except_on_sqlite(t: Empty) {
    let db = one_connection(&t).await;
    let manager = SchemaManager::new(&db);
    let schema = match t.backend {
        Backend::Postgres => {
            t.execute("CREATE SCHEMA billing").await;
            "billing".to_owned()
        }
        // On MariaDB and MySQL a schema is a database, so use the test database's name.
        Backend::MariaDb | Backend::MySql => t.rows("SELECT DATABASE()").await[0]
            .try_get_by_index(0)
            .unwrap(),
        Backend::Sqlite => {
            let refused = OutboxTable::new("own")
                .schema("main")
                .create(&manager)
                .await
                .unwrap_err();
            assert!(
                refused.to_string().contains("SQLite has no schemas"),
                "{refused}"
            );
            // An error, not a panic.
            OutboxTable::new("own")
                .schema("main")
                .index_previous(&manager)
                .await
                .unwrap_err();
            return;
        }
    };
    let table = OutboxTable::new("own").schema(&schema);
    table.create(&manager).await.unwrap();
    table.drop_topic_index(&manager).await.unwrap();
    table.index_topic(&manager).await.unwrap();
    table.index_previous(&manager).await.unwrap();
    table.drop_previous_index(&manager).await.unwrap();
    table.drop_idempotency_key(&manager).await.unwrap();
    table.add_idempotency_key(&manager).await.unwrap();
    table.create_subscription_tables(&manager).await.unwrap();
    for sibling in ["hare_subscription", "hare_delivery"] {
        assert_eq!(t.count(&format!("{schema}.{sibling}")).await, 0);
    }
    table.drop_subscription_tables(&manager).await.unwrap();
    let name = format!("{schema}.own");
    t.insert_event(&name, &[("idempotency_key", text("k"))])
        .await
        .unwrap();
    t.insert_event(&name, &[("idempotency_key", text("k"))])
        .await
        .unwrap_err();
    table.drop(&manager).await.unwrap();
    t.insert_event(&name, &[]).await.unwrap_err();
}

#[test]
fn every_migration_name_contains_hare() {
    for migration in recommended_migrations() {
        assert!(migration.name().contains("hare"), "{}", migration.name());
    }
}

#[on_backends(postgres)]
async fn dropping_the_topic_index_does_not_block_writers(t: TestDb) {
    let name = "m20261222_000005_hare_drop_topic_index";
    let migration = recommended_migrations()
        .into_iter()
        .find(|migration| migration.name() == name)
        .unwrap();
    let db = one_connection(&t).await;
    migration.down(&SchemaManager::new(&db)).await.unwrap();
    let early = t.db.begin().await.unwrap();
    outbox::enqueue(&early, OutboxMessage::new("a", &1).unwrap())
        .await
        .unwrap();
    let dropping = tokio::spawn(async move { migration.up(&SchemaManager::new(&db)).await });
    within(until_someone_waits_for_a_lock(&t)).await;
    within(insert(&t, &[])).await.unwrap();
    early.commit().await.unwrap();
    within(dropping).await.unwrap().unwrap();
}
