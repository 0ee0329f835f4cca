//! A process can die between any two statements of a migration, or before SeaORM records it.

use hare_seaorm_migration::{OutboxTable, recommended_migrations};
use hare_seaorm_tests::{Backend, Empty, Migrator, TestDb, on_backends, on_every_backend};
use sea_orm::ConnectionTrait;
use sea_orm_migration::MigratorTrait;
use sea_orm_migration::prelude::{ColumnDef, SchemaManager};

/// Returns one line per column and index of the database.
pub(crate) async fn schema(t: &TestDb) -> Vec<String> {
    let sql = match t.backend {
        Backend::Postgres => {
            "SELECT concat_ws(' ', c.oid::regclass, \
             ARRAY(SELECT unnest(c.reloptions) ORDER BY 1), attname, \
             format_type(atttypid, atttypmod), attnotnull, attidentity, \
             pg_get_expr(adbin, adrelid)) \
             FROM pg_class c JOIN pg_attribute ON attrelid = c.oid \
             LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum \
             WHERE relnamespace = 'public'::regnamespace AND relkind = 'r' \
             AND attnum > 0 AND NOT attisdropped \
             UNION ALL SELECT concat_ws(' ', pg_get_indexdef(indexrelid), indisvalid) \
             FROM pg_index JOIN pg_class c ON c.oid = indrelid \
             WHERE relnamespace = 'public'::regnamespace"
        }
        Backend::MariaDb | Backend::MySql => {
            "SELECT CAST(CONCAT_WS(' ', TABLE_NAME, COLUMN_NAME, COLUMN_TYPE, \
             COLLATION_NAME, IS_NULLABLE, COLUMN_DEFAULT, EXTRA) AS CHAR) \
             FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = DATABASE() \
             UNION ALL SELECT CAST(CONCAT_WS(' ', TABLE_NAME, INDEX_NAME, NON_UNIQUE, \
             SEQ_IN_INDEX, COLUMN_NAME) AS CHAR) \
             FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = DATABASE()"
        }
        Backend::Sqlite => {
            "SELECT sql FROM sqlite_master WHERE sql IS NOT NULL AND name <> 'sqlite_sequence'"
        }
    };
    let rows = t.rows(sql).await;
    let mut lines: Vec<String> = rows
        .iter()
        .map(|row| row.try_get_by_index(0).unwrap())
        .collect();
    lines.sort();
    lines
}

/// Returns the [`schema`] without the side tables that outboxes of all schemas share.
async fn schema_without_shared_tables(t: &TestDb) -> Vec<String> {
    let shared =
        ["attempt", "form", "horizon", "operation", "rate_limit"].map(|it| format!("hare_{it}"));
    let mut lines = schema(t).await;
    lines.retain(|line| !shared.iter().any(|table| line.contains(table)));
    lines
}

async fn drop_index(t: &TestDb, db: &impl ConnectionTrait, index: &str) {
    let table = if t.backend.is_mysql_family() {
        " ON own"
    } else {
        ""
    };
    db.execute_unprepared(&format!("DROP INDEX {index}{table}"))
        .await
        .unwrap();
}

fn custom_outbox() -> OutboxTable {
    OutboxTable::new("own")
        .column(
            ColumnDef::new("tenant")
                .string_len(40)
                .not_null()
                .default("acme"),
        )
        .conflict(["tenant", "idempotency_key"])
}

#[on_every_backend]
async fn every_migration_can_run_twice_in_both_directions(t: Empty) {
    let db = t.another_pool(1).await;
    let manager = SchemaManager::new(&db);
    let all = recommended_migrations();
    let mut applied = Vec::new();
    for migration in &all {
        applied.push((migration, schema(&t).await));
        migration.up(&manager).await.unwrap();
        let once = schema(&t).await;
        migration
            .up(&manager)
            .await
            .unwrap_or_else(|error| panic!("{}: {error}", migration.name()));
        assert_eq!(schema(&t).await, once, "{}", migration.name());
    }
    for (migration, before) in applied.into_iter().rev() {
        for _ in 0..2 {
            migration
                .down(&manager)
                .await
                .unwrap_or_else(|error| panic!("{}: {error}", migration.name()));
            assert_eq!(schema(&t).await, before, "{}", migration.name());
        }
    }
}

#[on_every_backend]
async fn unrecorded_migrations_are_rerun_and_keep_the_events(t: TestDb) {
    t.insert_event("hare_outbox", &[]).await.unwrap();
    let expected = schema(&t).await;
    t.execute("DELETE FROM seaql_migrations").await;
    Migrator::up(&t.db, None).await.unwrap();
    assert_eq!(schema(&t).await, expected);
    assert_eq!(t.count("hare_outbox").await, 1);
}

#[on_every_backend]
async fn create_adds_the_missing_indexes(t: Empty) {
    let db = t.another_pool(1).await;
    let manager = SchemaManager::new(&db);
    custom_outbox().create(&manager).await.unwrap();
    let expected = schema(&t).await;
    let indexes = [
        "id",
        "idempotency_key",
        "topic",
        "pending",
        "lane",
        "published",
        "dead",
    ];
    let indexes = if t.backend.is_mysql_family() {
        &indexes[..5]
    } else {
        &indexes[..]
    };
    for created in 0..indexes.len() {
        for suffix in &indexes[created..] {
            drop_index(&t, &db, &format!("own_{suffix}")).await;
        }
        custom_outbox().create(&manager).await.unwrap();
        assert_eq!(schema(&t).await, expected, "after {created} indexes");
    }
}

#[on_every_backend]
async fn the_tables_of_subscriptions_are_completed_from_any_point(t: Empty) {
    let db = t.another_pool(1).await;
    let manager = SchemaManager::new(&db);
    custom_outbox()
        .create_subscription_tables(&manager)
        .await
        .unwrap();
    let expected = schema(&t).await;
    let on = |table: &str| {
        if t.backend.is_mysql_family() {
            format!(" ON {table}")
        } else {
            String::new()
        }
    };
    for undo in [
        format!(
            "DROP INDEX hare_subscription_name{}",
            on("hare_subscription")
        ),
        "DROP TABLE hare_subscription".to_owned(),
        format!("DROP INDEX hare_delivery_lane{}", on("hare_delivery")),
    ] {
        db.execute_unprepared(&undo).await.unwrap();
        custom_outbox()
            .create_subscription_tables(&manager)
            .await
            .unwrap();
        assert_eq!(schema(&t).await, expected, "after {undo}");
    }
}

#[on_every_backend]
async fn a_migration_of_several_steps_can_be_rerun_from_the_start(t: Empty) {
    let db = t.another_pool(1).await;
    let manager = SchemaManager::new(&db);
    let table = match t.backend {
        Backend::Postgres => custom_outbox().schema("public"),
        Backend::MariaDb | Backend::MySql => {
            custom_outbox().schema(t.url.rsplit_once('/').unwrap().1)
        }
        Backend::Sqlite => custom_outbox(),
    };
    let mut schemas = Vec::new();
    for _ in 0..2 {
        table.create(&manager).await.unwrap();
        table.set_fillfactor(&manager).await.unwrap();
        table.set_autovacuum(&manager).await.unwrap();
        table.index_previous(&manager).await.unwrap();
        table.drop_topic_index(&manager).await.unwrap();
        table.create_subscription_tables(&manager).await.unwrap();
        table.index_previous_deliveries(&manager).await.unwrap();
        schemas.push(schema(&t).await);
    }
    assert_eq!(schemas[0], schemas[1]);
    for _ in 0..2 {
        table
            .drop_previous_deliveries_index(&manager)
            .await
            .unwrap();
        table.drop_subscription_tables(&manager).await.unwrap();
        table.drop_previous_index(&manager).await.unwrap();
        table.drop_idempotency_key(&manager).await.unwrap();
        table.reset_autovacuum(&manager).await.unwrap();
        table.reset_fillfactor(&manager).await.unwrap();
        table.drop_schedule_table(&manager).await.unwrap();
        table.drop(&manager).await.unwrap();
        assert_eq!(schema_without_shared_tables(&t).await, [""; 0]);
    }
}

#[on_every_backend]
async fn the_idempotency_key_is_added_and_dropped_from_any_point(t: Empty) {
    let db = t.another_pool(1).await;
    let manager = SchemaManager::new(&db);
    custom_outbox().create(&manager).await.unwrap();
    custom_outbox()
        .drop_idempotency_key(&manager)
        .await
        .unwrap();
    let without = schema(&t).await;
    custom_outbox()
        .drop_idempotency_key(&manager)
        .await
        .unwrap();
    assert_eq!(schema(&t).await, without);
    custom_outbox().add_idempotency_key(&manager).await.unwrap();
    let with = schema(&t).await;
    custom_outbox().add_idempotency_key(&manager).await.unwrap();
    assert_eq!(schema(&t).await, with);
    // MariaDB changes the column and the index in one statement.
    if !t.backend.is_mysql_family() {
        drop_index(&t, &db, "own_idempotency_key").await;
        custom_outbox().add_idempotency_key(&manager).await.unwrap();
        assert_eq!(schema(&t).await, with);
        drop_index(&t, &db, "own_idempotency_key").await;
        custom_outbox()
            .drop_idempotency_key(&manager)
            .await
            .unwrap();
        assert_eq!(schema(&t).await, without);
    }
}

#[on_every_backend]
async fn another_table_or_key_of_the_same_name_is_refused(t: Empty) {
    let db = t.another_pool(1).await;
    let manager = SchemaManager::new(&db);
    db.execute_unprepared("CREATE TABLE other (id integer)")
        .await
        .unwrap();
    let error = OutboxTable::new("other")
        .create(&manager)
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("table `other` already exists without the columns `sequence`, `topic`"),
        "{error}"
    );

    custom_outbox()
        .conflict(["idempotency_key"])
        .create(&manager)
        .await
        .unwrap();
    for refused in [
        custom_outbox().create(&manager).await,
        custom_outbox().add_idempotency_key(&manager).await,
    ] {
        let error = refused.unwrap_err().to_string();
        assert!(
            error.contains("index `own_idempotency_key` already exists"),
            "{error}"
        );
    }
    OutboxTable::new("missing")
        .index_previous(&manager)
        .await
        .unwrap_err();
}

// Index names are unique per schema, so `IF NOT EXISTS` would leave the new table without any.
#[on_backends(postgres, sqlite)]
async fn the_indexes_of_a_renamed_table_do_not_count(t: Empty) {
    let db = t.another_pool(1).await;
    let manager = SchemaManager::new(&db);
    custom_outbox().create(&manager).await.unwrap();
    db.execute_unprepared("ALTER TABLE own RENAME TO archive")
        .await
        .unwrap();
    let error = custom_outbox()
        .create(&manager)
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains("own_id"), "{error}");
}

#[on_backends(postgres)]
async fn an_invalid_index_does_not_count_as_existing(t: Empty) {
    let manager = SchemaManager::new(&t.db);
    custom_outbox().create(&manager).await.unwrap();
    custom_outbox().index_previous(&manager).await.unwrap();
    let expected = schema(&t).await;
    // An interrupted `CREATE INDEX CONCURRENTLY` or `DROP INDEX CONCURRENTLY` leaves an invalid
    // index.
    let invalidate = async |index: &str| {
        t.execute(&format!(
            "UPDATE pg_index SET indisvalid = false WHERE indexrelid = '{index}'::regclass"
        ))
        .await;
    };
    invalidate("own_previous").await;
    custom_outbox().index_previous(&manager).await.unwrap();
    invalidate("own_topic").await;
    custom_outbox().index_topic(&manager).await.unwrap();
    invalidate("own_idempotency_key").await;
    custom_outbox().add_idempotency_key(&manager).await.unwrap();
    assert_eq!(schema(&t).await, expected);
    invalidate("own_lane").await;
    custom_outbox().create(&manager).await.unwrap();
    assert_eq!(schema(&t).await, expected);

    invalidate("own_topic").await;
    custom_outbox().drop_topic_index(&manager).await.unwrap();
    assert!(!manager.has_index("own", "own_topic").await.unwrap());
}

#[on_backends(postgres)]
async fn a_rerun_leaves_a_table_later_in_the_search_path_alone(t: Empty) {
    custom_outbox()
        .create(&SchemaManager::new(&t.db))
        .await
        .unwrap();
    let public = schema(&t).await;
    let db = t.another_pool(1).await;
    db.execute_unprepared("CREATE SCHEMA tenant; SET search_path = tenant, public")
        .await
        .unwrap();
    let manager = SchemaManager::new(&db);
    custom_outbox().create(&manager).await.unwrap();
    assert_eq!(t.count("tenant.own").await, 0);
    for _ in 0..2 {
        custom_outbox().drop_topic_index(&manager).await.unwrap();
        custom_outbox()
            .drop_idempotency_key(&manager)
            .await
            .unwrap();
        custom_outbox().drop(&manager).await.unwrap();
    }
    assert_eq!(schema(&t).await, public);
}
