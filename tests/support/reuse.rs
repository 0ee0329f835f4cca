//! Reuses databases on MariaDB and MySQL, which cannot copy a template and are slow to run DDL.
//!
//! A test process leases the database of an earlier one, and recreates only the tables that were
//! written or altered. Invariant: the result is indistinguishable from a new database. Tested in
//! `tests/it/fixtures.rs`.

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicBool, Ordering};

use sea_orm::{ConnectionTrait, DatabaseConnection, DbBackend, Statement};
use serde::{Deserialize, Serialize};

use crate::database::{
    Backend, LIMIT_LOCK_WAITS, admin_connection, drop_database, run_on_server, url_of,
};

const MIGRATIONS: &str = "seaql_migrations";
const TABLE_NAMES: &str = "SELECT CAST(table_name AS CHAR) FROM information_schema.tables \
                           WHERE table_schema = DATABASE()";

/// The exclusive use of a database until the process exits.
#[derive(Debug)]
pub(crate) struct Lease {
    backend: Backend,
    admin: String,
    name: String,
    /// A locked file. It has the database's name only after a test has released it, so the database
    /// of a killed test is not reused. It is never closed, because the test's tasks may outlive the
    /// lease.
    slot: &'static File,
}

impl Lease {
    /// Leases a released database, or a new one. Only the first call of a process succeeds.
    pub(crate) async fn acquire(backend: Backend, admin: &str) -> Option<Self> {
        static IS_TAKEN: AtomicBool = AtomicBool::new(false);
        if IS_TAKEN.swap(true, Ordering::Relaxed) {
            return None;
        }
        let mut slot = &*Box::leak(Box::new(lock_free_slot(admin)));
        let mut name = String::new();
        slot.read_to_string(&mut name).unwrap();
        slot.set_len(0).unwrap();
        if !name.is_empty() && !is_reusable(backend, admin, &name).await {
            drop_database(backend, admin, &name).await.unwrap();
            name.clear();
        }
        if name.is_empty() {
            // Not `unique_name`, because a later process can have the same id.
            name = format!("hare_test_reused_{:08x}", rand::random::<u32>());
            let create = format!("CREATE DATABASE {name} {}", backend.unicode());
            run_on_server(admin, &[create]).await.unwrap();
        }
        Some(Self {
            backend,
            admin: admin.to_owned(),
            name,
            slot,
        })
    }

    pub(crate) fn url(&self) -> String {
        url_of(&self.admin, &self.name)
    }

    /// Offers the database to later tests, or drops it if the test has failed.
    ///
    /// # Errors
    /// Fails if a transaction stays open on one of the tables.
    pub(crate) async fn release(&self, has_failed: bool) -> Result<(), String> {
        if has_failed {
            return drop_database(self.backend, &self.admin, &self.name).await;
        }
        let db = admin_connection(&self.url()).await;
        let base_tables = format!("{TABLE_NAMES} AND table_type = 'BASE TABLE'");
        let tables = column(&db, &base_tables, 0).await;
        let locks = Vec::from_iter(tables.iter().map(|name| quoted(name) + " WRITE"));
        if !locks.is_empty() {
            let locks = locks.join(", ");
            let wait = format!("{LIMIT_LOCK_WAITS}; LOCK TABLES {locks}; UNLOCK TABLES");
            let waited = db.execute_unprepared(&wait).await;
            waited.map_err(|error| error.to_string())?;
        }
        db.close().await.unwrap();
        self.slot.write_all_at(self.name.as_bytes(), 0).unwrap();
        Ok(())
    }
}

fn lock_free_slot(server: &str) -> File {
    let mut hasher = DefaultHasher::new();
    server.hash(&mut hasher);
    let server = hasher.finish();
    let mut options = File::options();
    options.read(true).write(true).create(true);
    let paths = (0..).map(|n| std::env::temp_dir().join(format!("hare_test_slot_{server:x}_{n}")));
    let mut slots = paths.map(|path| options.open(path).unwrap());
    let is_locked_now = |slot: &File| match slot.try_lock() {
        Ok(()) => true,
        Err(TryLockError::WouldBlock) => false,
        Err(error) => panic!("cannot lock a file in the temporary directory: {error}"),
    };
    slots.find(is_locked_now).unwrap()
}

/// Returns true if the database exists with its original collation, no sessions, and only tables.
async fn is_reusable(backend: Backend, admin: &str, name: &str) -> bool {
    let others = [
        ("information_schema.views", "table_schema"),
        ("information_schema.triggers", "event_object_schema"),
        ("information_schema.routines", "routine_schema"),
        ("information_schema.events", "event_schema"),
        (backend.processlist(), "db"),
    ];
    let absent = others.map(|(view, column)| {
        format!(" AND NOT EXISTS (SELECT 1 FROM {view} WHERE {column} = '{name}')")
    });
    let sql = format!(
        "SELECT CAST(schema_name AS CHAR) FROM information_schema.schemata \
         WHERE schema_name = '{name}' \
         AND default_collation_name = (SELECT COLLATION(CONVERT('' USING utf8mb4))){}",
        absent.concat()
    );
    let db = admin_connection(admin).await;
    let found = column(&db, &sql, 0).await;
    db.close().await.unwrap();
    !found.is_empty()
}

/// The empty tables of a database, and the migrations that created them.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Tables {
    /// The result of `SHOW CREATE TABLE`, by name. It includes a used `AUTO_INCREMENT` counter.
    definitions: BTreeMap<String, String>,
    versions: Vec<String>,
}

impl Tables {
    pub(crate) async fn of(db: &DatabaseConnection) -> Self {
        let mut definitions = BTreeMap::new();
        for table in column(db, TABLE_NAMES, 0).await {
            let definition = definition(db, &table).await;
            definitions.insert(table, definition);
        }
        let versions = column(db, &format!("SELECT version FROM {MIGRATIONS}"), 0).await;
        Self {
            definitions,
            versions,
        }
    }

    /// Makes these the only tables of the database at `url`.
    pub(crate) async fn restore(&self, backend: Backend, url: &str) {
        let db = admin_connection(url).await;
        if backend == Backend::MySql {
            let uncached = "SET information_schema_stats_expiry = 0";
            db.execute_unprepared(uncached).await.unwrap();
        }
        // A table that was filled and emptied again has other statistics than a new one.
        let updated = format!("{TABLE_NAMES} AND update_time IS NOT NULL");
        let updated = column(&db, &updated, 0).await;
        let mut missing = self.definitions.clone();
        let mut script = vec!["SET foreign_key_checks = 0".to_owned()];
        for table in column(&db, TABLE_NAMES, 0).await {
            let is_kept = missing.contains_key(&table)
                && (table == MIGRATIONS
                    || !updated.contains(&table) && is_empty(&db, &table).await)
                && definition(&db, &table).await == missing[&table];
            if is_kept {
                missing.remove(&table);
            } else {
                script.push(format!("DROP TABLE {}", quoted(&table)));
            }
        }
        script.extend(missing.into_values());
        let rows = self.versions.iter().map(|name| format!("('{name}', 0)"));
        script.push(format!("DELETE FROM {MIGRATIONS}"));
        script.push(format!(
            "INSERT INTO {MIGRATIONS} (version, applied_at) VALUES {}",
            Vec::from_iter(rows).join(", ")
        ));
        db.execute_unprepared(&script.join(";\n")).await.unwrap();
        db.close().await.unwrap();
    }
}

/// `update_time` is not enough, because InnoDB forgets it when it evicts the table from its cache:
/// <https://dev.mysql.com/doc/refman/8.4/en/information-schema-tables-table.html>.
async fn is_empty(db: &DatabaseConnection, table: &str) -> bool {
    let sql = format!("SELECT 'row' FROM {} LIMIT 1", quoted(table));
    column(db, &sql, 0).await.is_empty()
}

async fn definition(db: &DatabaseConnection, table: &str) -> String {
    let sql = format!("SHOW CREATE TABLE {}", quoted(table));
    column(db, &sql, 1).await.remove(0)
}

fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Returns one text column of a query's result.
async fn column(db: &DatabaseConnection, sql: &str, index: usize) -> Vec<String> {
    let statement = Statement::from_string(DbBackend::MySql, sql);
    let rows = db.query_all_raw(statement).await;
    let rows = rows.unwrap_or_else(|error| panic!("{sql}: {error}"));
    Vec::from_iter(rows.iter().map(|row| row.try_get_by_index(index).unwrap()))
}
