//! The migrations as SQL, for other migration tools.
//!
//! Each migration runs on a mock connection, which records its statements.
//!
//! Invariant: a released step keeps its number, name and statements. The number is the migration's
//! position in the order of names, so a new migration's name must sort last. Tested in
//! `tests/it/install.rs`.

use std::collections::BTreeMap;
use std::iter::repeat_n;

use sea_orm::{
    DatabaseConnection, DbBackend, DbErr, MockDatabase, MockExecResult, TransactionTrait, Value,
};
use sea_orm_migration::{MigrationName, MigrationTrait, SchemaManager};

use crate::m20261226_000002_hare_create_history_horizon::Migration as HistoryHorizon;
use crate::m20270105_000001_hare_convert_to_utf8mb4::{
    FREE_TEXT_TABLES, Migration as ConvertToUtf8mb4,
};
use crate::{recommended_migrations, utf8mb4};

/// The most queries, and the most other statements, that one migration can run.
const MAX_STATEMENTS: usize = 100;

/// The database for which [`sql_steps`] writes SQL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum SqlDialect {
    /// PostgreSQL.
    Postgres,
    /// MySQL.
    MySql,
    /// MariaDB, whose collations differ from MySQL's.
    MariaDb,
    /// SQLite.
    Sqlite,
}

/// One migration as SQL.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SqlStep {
    /// The step's number, which is the same on every database. Numbers have gaps.
    pub number: usize,
    /// The migration's name, as a `Migrator` records it.
    pub name: String,
    /// The statements in order, without semicolons. Run them in one session.
    pub statements: Vec<String>,
}

/// Returns [`recommended_migrations`] as SQL, for tools such as sqlx and Sqitch.
///
/// Apply each step once, in order. A released step never changes, and a later release only appends
/// steps. Migrations that do nothing on this database are omitted.
///
/// Unlike the migrations, most steps are not idempotent and do not adapt to the server. On MariaDB
/// and MySQL, `innodb_default_row_format` must be `dynamic`. On PostgreSQL, they set
/// `autovacuum_vacuum_scale_factor` even if the server's is lower.
///
/// This function needs the feature `sql`, and no database. `hare-outbox sql` prints its result.
///
/// # Errors
///
/// Returns an error only if this crate has a bug.
#[doc(alias = "DDL", alias = "sqlx", alias = "Sqitch", alias = "Flyway")]
pub async fn sql_steps(dialect: SqlDialect) -> Result<Vec<SqlStep>, DbErr> {
    let mut migrations = recommended_migrations();
    migrations.sort_by(|a, b| a.name().cmp(b.name()));
    let mut steps = Vec::new();
    for (index, migration) in migrations.into_iter().enumerate() {
        let statements = record(migration.as_ref(), dialect).await?;
        // The migration before `HistoryHorizon` has created the same table.
        if !statements.is_empty() && migration.name() != HistoryHorizon.name() {
            steps.push(SqlStep {
                number: index + 1,
                name: migration.name().to_owned(),
                statements,
            });
        }
    }
    Ok(steps)
}

/// Returns the statements with which `migration` changes the schema.
async fn record(migration: &dyn MigrationTrait, dialect: SqlDialect) -> Result<Vec<String>, DbErr> {
    // This migration's statements depend on the catalog, so the server must build them.
    if migration.name() == ConvertToUtf8mb4.name()
        && matches!(dialect, SqlDialect::MySql | SqlDialect::MariaDb)
    {
        return Ok(utf8mb4::statements(&FREE_TEXT_TABLES));
    }
    let db = database_before(migration.name(), dialect);
    // Most tools run a step in a transaction, where a migration avoids `CONCURRENTLY`.
    let transaction = db.begin().await?;
    migration.up(&SchemaManager::new(&transaction)).await?;
    transaction.commit().await?;
    let log = db.into_transaction_log();
    Ok(log
        .iter()
        .flat_map(|transaction| transaction.statements())
        .map(|statement| statement.sql.clone())
        .filter(|sql| !matches!(sql.split(' ').next(), Some("BEGIN" | "COMMIT" | "SELECT")))
        .collect())
}

/// Returns a mock connection whose answers show that the migration `name` has work to do.
fn database_before(name: &str, dialect: SqlDialect) -> DatabaseConnection {
    // PostgreSQL checks its catalog before each statement. A migration that drops or tunes an
    // object must find it there, and any other must find nothing.
    let needs_object = name.contains("_drop_") || name.contains("_vacuum_");
    let object = BTreeMap::from([
        ("name", Value::from("")),
        ("is_unique", Value::from(false)),
        ("is_valid", Value::from(true)),
    ]);
    let version = |server: &str| vec![BTreeMap::from([("version", Value::from(server))])];
    let (backend, rows) = match dialect {
        SqlDialect::Postgres if needs_object => (DbBackend::Postgres, vec![object]),
        SqlDialect::Postgres => (DbBackend::Postgres, Vec::new()),
        SqlDialect::MySql => (DbBackend::MySql, version("MySQL")),
        SqlDialect::MariaDb => (DbBackend::MySql, version("MariaDB")),
        SqlDialect::Sqlite => (DbBackend::Sqlite, Vec::new()),
    };
    MockDatabase::new(backend)
        .append_query_results(repeat_n(rows, MAX_STATEMENTS))
        .append_exec_results(repeat_n(MockExecResult::default(), MAX_STATEMENTS))
        .into_connection()
}
