//! Snapshots of the released migrations' statements. They must never change, because users have
//! already run them.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeMap;

use hare_seaorm_migration::{
    OutboxTable, history_migrations, inbox_migrations, migrations, previous_event_migrations,
    rate_limit_migrations, schedule_migrations, subscription_migrations,
};
use sea_orm_migration::prelude::*;
use sea_orm_migration::sea_orm::{
    DatabaseConnection, DbBackend, MockDatabase, MockExecResult, Value,
};

/// The most statements that one migration runs.
const STATEMENTS: usize = 20;

/// A server that has none of the tables. If `is_migrated` is true, it has every table and index.
fn server(backend: DbBackend, version: &str, is_migrated: bool) -> DatabaseConnection {
    let rows = match backend {
        // The only query is for the version, which is read as the first column.
        DbBackend::MySql => vec![BTreeMap::from([("1", Value::from(version))])],
        _ if is_migrated => vec![BTreeMap::from([
            ("name", Value::from("topic")),
            ("is_unique", Value::from(false)),
            ("is_valid", Value::from(true)),
        ])],
        _ => Vec::new(),
    };
    MockDatabase::new(backend)
        .append_query_results((0..STATEMENTS).map(|_| rows.clone()))
        .append_exec_results((0..STATEMENTS).map(|_| MockExecResult::default()))
        .into_connection()
}

/// Returns a custom outbox.
fn own() -> OutboxTable {
    OutboxTable::new("billing_outbox")
        .column(ColumnDef::new("tenant").string_len(40).not_null())
        .column(ColumnDef::new("answer").text())
        .conflict(["tenant", "idempotency_key"])
}

async fn statements(backend: DbBackend, version: &str) -> String {
    let mut text = String::new();
    let mut record = |title: &str, db: DatabaseConnection| {
        text.push_str(&format!("-- {title}\n"));
        for transaction in db.into_transaction_log() {
            for statement in transaction.statements() {
                text.push_str(&format!("{}\n\n", statement.sql));
            }
        }
    };
    let all = [
        migrations(),
        inbox_migrations(),
        previous_event_migrations(),
        history_migrations(),
        rate_limit_migrations(),
        subscription_migrations(),
        schedule_migrations(),
    ];
    for migration in all.iter().flatten() {
        let name = migration.name();
        let db = server(
            backend,
            version,
            name.contains("_drop_") || name.contains("_vacuum_"),
        );
        migration.up(&SchemaManager::new(&db)).await.unwrap();
        record(name, db);
    }
    let db = server(backend, version, false);
    own().create(&SchemaManager::new(&db)).await.unwrap();
    record("an outbox of one's own", db);
    let db = server(backend, version, false);
    own()
        .add_idempotency_key(&SchemaManager::new(&db))
        .await
        .unwrap();
    record("its idempotency key, added later", db);
    text
}

macro_rules! stay_as_released {
    ($($test:ident: $backend:ident, $version:literal;)*) => {$(
        #[tokio::test]
        async fn $test() {
            let statements = statements(DbBackend::$backend, $version).await;
            insta::assert_snapshot!(statements);
        }
    )*};
}

stay_as_released! {
    migrations_on_postgres_stay_as_released: Postgres, "18.0";
    migrations_on_mariadb_stay_as_released: MySql, "10.11.6-MariaDB";
    migrations_on_mysql_stay_as_released: MySql, "8.4.0";
    migrations_on_sqlite_stay_as_released: Sqlite, "3.50.0";
}
