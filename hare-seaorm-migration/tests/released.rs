//! Snapshots of the released migrations' statements. They must never change, because users have
//! already run them.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeMap;

use hare_seaorm_migration::{OutboxTable, recommended_migrations};
use sea_orm_migration::prelude::*;
use sea_orm_migration::sea_orm::{
    DatabaseConnection, DbBackend, MockDatabase, MockExecResult, Value,
};

/// The most statements that one step runs.
const STATEMENTS: usize = 100;

/// A server that has none of the tables. If `is_migrated` is true, it has every table and index.
fn server(backend: DbBackend, version: &str, is_migrated: bool) -> DatabaseConnection {
    let first = match backend {
        // The first query is for the version, which is read as the first column.
        DbBackend::MySql => Some(vec![BTreeMap::from([("1", Value::from(version))])]),
        _ => None,
    };
    let rows = match backend {
        DbBackend::Postgres if is_migrated => vec![BTreeMap::from([
            ("name", Value::from("topic")),
            ("is_unique", Value::from(false)),
            ("is_valid", Value::from(true)),
        ])],
        _ => Vec::new(),
    };
    MockDatabase::new(backend)
        .append_query_results(first)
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

fn log(db: DatabaseConnection) -> Vec<String> {
    let transactions = db.into_transaction_log();
    let statements = transactions.iter().flat_map(|it| it.statements());
    statements.map(|statement| statement.sql.clone()).collect()
}

async fn statements(backend: DbBackend, version: &str) -> String {
    let mut text = String::new();
    let mut record = |title: &str, statements: &[String]| {
        text.push_str(&format!("-- {title}\n"));
        for statement in statements {
            text.push_str(&format!("{statement}\n\n"));
        }
    };
    for migration in recommended_migrations() {
        let name = migration.name();
        // Its statements depend on the catalog. `tests/it/migration_charset.rs` runs them.
        if name.ends_with("_convert_to_utf8mb4") {
            continue;
        }
        let db = server(
            backend,
            version,
            name.contains("_drop_") || name.contains("_vacuum_"),
        );
        let manager = SchemaManager::new(&db);
        migration.up(&manager).await.unwrap();
        // A database that has this index must have the one that `index_previous` builds.
        if name.ends_with("_index_previous") {
            let outbox = OutboxTable::new("hare_outbox");
            outbox.index_previous(&manager).await.unwrap();
        }
        record(name, &log(db));
    }
    let db = server(backend, version, false);
    own().create(&SchemaManager::new(&db)).await.unwrap();
    // The later statements are those of `upgrade`, which grow with the library.
    let created = log(db);
    let last = created
        .iter()
        .rposition(|sql| sql.contains("billing_outbox") && !sql.starts_with("DO "));
    record("an outbox of one's own", &created[..=last.unwrap()]);
    let db = server(backend, version, false);
    own()
        .add_idempotency_key(&SchemaManager::new(&db))
        .await
        .unwrap();
    record("its idempotency key, added later", &log(db));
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
