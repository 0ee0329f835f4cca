//! Creates production-like tables. Each kind is applied to every table that supports it.

use hare_seaorm_tests::{Backend, TestDb};
use sea_orm::{ConnectionTrait, DatabaseTransaction, TransactionTrait};

use super::entities::Table;
use crate::set;

/// The database feature that the tables use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Plain,
    /// The entity's table is a view of another one.
    View,
    /// The database computes the column `total`.
    Generated,
    /// One trigger computes `total`, and others log each row change.
    Triggers,
    /// A rule makes each update also write to another table.
    Rules,
    Partitions,
    /// The table is in a separate schema, which on MariaDB is a database.
    OtherSchema,
}

impl Kind {
    pub fn tables(self) -> &'static [Table] {
        match self {
            Self::Partitions => &[Table::Reading],
            Self::OtherSchema => &[Table::Qualified],
            _ => &[Table::Item, Table::Article, Table::Reading],
        }
    }

    /// Returns the name of the base table that stores the rows.
    fn stored(self, table: Table) -> String {
        let name = table.name();
        match self {
            Self::View => format!("{name}_data"),
            _ => name.to_owned(),
        }
    }
}

/// Creates the tables. If this returns a lock, the caller must release it.
pub async fn create(t: &TestDb, kind: Kind) -> Option<SchemaLock> {
    if t.backend == Backend::Postgres {
        set(t, "synchronous_commit = off").await;
        set(t, "deadlock_timeout = '20ms'").await;
        set(t, "lock_timeout = '10s'").await;
    }
    let mut schema_lock = None;
    if kind == Kind::OtherSchema {
        if t.backend.is_mysql_family() {
            schema_lock = Some(SchemaLock::acquire(t).await);
        }
        t.execute("CREATE SCHEMA hare_test_abroad").await;
    }
    let id = match t.backend {
        Backend::Postgres => "bigserial PRIMARY KEY",
        Backend::MariaDb | Backend::MySql => "bigint AUTO_INCREMENT PRIMARY KEY",
        Backend::Sqlite => "integer PRIMARY KEY AUTOINCREMENT",
    };
    t.execute(&format!(
        "CREATE TABLE shadow_log (id {id}, operation varchar(20), before_image text, \
         after_image text)"
    ))
    .await;
    for &table in kind.tables() {
        create_table(t, kind, table).await;
    }
    schema_lock
}

async fn create_table(t: &TestDb, kind: Kind, table: Table) {
    let (name, stored) = (table.name(), kind.stored(table));
    let total = match kind {
        Kind::Generated => "int GENERATED ALWAYS AS (size * 2) STORED",
        _ => "int",
    };
    let keys = table.keys(t.backend);
    let partitions = match (kind, t.backend) {
        (Kind::Partitions, Backend::Postgres) => "PARTITION BY LIST (region)",
        (Kind::Partitions, _) => "PARTITION BY KEY (id) PARTITIONS 3",
        _ => "",
    };
    t.execute(&format!(
        "CREATE TABLE {stored} (title varchar(50) NOT NULL, size int NOT NULL, total {total}, \
         {keys}) {partitions}"
    ))
    .await;
    match kind {
        Kind::Plain | Kind::Generated | Kind::OtherSchema => {}
        Kind::View => {
            t.execute(&format!(
                "CREATE VIEW {name} AS SELECT * FROM {stored} WHERE size >= 0"
            ))
            .await;
        }
        Kind::Triggers => {
            fill_in_total(t, name).await;
            log_changes(t, table).await;
        }
        Kind::Rules => {
            t.execute(&format!(
                "CREATE TABLE {name}_titles (title text); \
                 CREATE RULE keep_titles AS ON UPDATE TO {name} DO ALSO INSERT INTO {name}_titles \
                 VALUES (NEW.title)"
            ))
            .await;
        }
        Kind::Partitions if t.backend == Backend::Postgres => {
            t.execute(&format!(
                "CREATE TABLE {name}_europe PARTITION OF {name} FOR VALUES IN ('europe'); \
                 CREATE TABLE {name}_others PARTITION OF {name} DEFAULT"
            ))
            .await;
        }
        Kind::Partitions => {}
    }
}

/// Creates a trigger that computes `total`, except on SQLite, whose triggers cannot modify `NEW`.
async fn fill_in_total(t: &TestDb, table: &str) {
    match t.backend {
        Backend::Postgres => {
            t.execute(&format!(
                "CREATE FUNCTION fill_in_{table}() RETURNS trigger LANGUAGE plpgsql \
                 AS $$BEGIN NEW.total := NEW.size * 3; RETURN NEW; END$$; \
                 CREATE TRIGGER fill_in BEFORE INSERT OR UPDATE ON {table} FOR EACH ROW \
                 EXECUTE FUNCTION fill_in_{table}()"
            ))
            .await;
        }
        Backend::MariaDb | Backend::MySql => {
            for operation in ["INSERT", "UPDATE"] {
                t.execute(&format!(
                    "CREATE TRIGGER fill_in_{table}_{operation} BEFORE {operation} ON {table} \
                     FOR EACH ROW SET NEW.total = NEW.size * 3"
                ))
                .await;
            }
        }
        Backend::Sqlite => {}
    }
}

async fn log_changes(t: &TestDb, table: Table) {
    let image = |row: &str| {
        let columns = table
            .logged_columns()
            .map(|column| format!("{row}.{column}"));
        format!("concat_ws('|', {})", columns.join(", "))
    };
    for (operation, before, after) in [
        ("insert", "''".to_owned(), image("NEW")),
        ("update", image("OLD"), image("NEW")),
        ("delete", image("OLD"), "''".to_owned()),
    ] {
        let log = format!(
            "INSERT INTO shadow_log (operation, before_image, after_image) \
             VALUES ('{operation}', {before}, {after});"
        );
        let name = format!("log_{}_{operation}", table.name());
        let trigger = format!(
            "CREATE TRIGGER {name} AFTER {operation} ON {} FOR EACH ROW",
            table.name()
        );
        t.execute(&match t.backend {
            Backend::Postgres => format!(
                "CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql \
                 AS $$BEGIN {log} RETURN NULL; END$$; {trigger} EXECUTE FUNCTION {name}()"
            ),
            Backend::MariaDb | Backend::MySql => format!("{trigger} {log}"),
            Backend::Sqlite => format!("{trigger} BEGIN {log} END"),
        })
        .await;
    }
}

/// Deletes all rows, log entries and events, and restarts the generated keys at 1.
pub async fn clear(t: &TestDb, kind: Kind) {
    let tables = kind.tables().iter().map(|table| kind.stored(*table));
    let tables: Vec<_> = tables
        .chain(["shadow_log", "hare_outbox"].map(str::to_owned))
        .collect();
    t.execute(&match t.backend {
        Backend::Postgres => format!("TRUNCATE {} RESTART IDENTITY", tables.join(", ")),
        Backend::MariaDb | Backend::MySql => tables
            .iter()
            .map(|table| format!("TRUNCATE {table};"))
            .collect(),
        Backend::Sqlite => {
            let deletes: String = tables
                .iter()
                .map(|table| format!("DELETE FROM {table};"))
                .collect();
            format!("BEGIN; {deletes} DELETE FROM sqlite_sequence; COMMIT")
        }
    })
    .await;
}

/// Returns the trigger log: each operation, with the row before and after it.
pub async fn logged(t: &TestDb) -> Vec<[String; 3]> {
    let log = t
        .rows("SELECT operation, before_image, after_image FROM shadow_log ORDER BY id")
        .await;
    log.iter()
        .map(|row| [0, 1, 2].map(|index| row.try_get_by_index(index).expect("a text")))
        .collect()
}

/// Exclusive use of the separate schema, which on MariaDB and MySQL is shared by the whole server.
/// The transaction's session holds a named lock.
pub struct SchemaLock(DatabaseTransaction);

impl SchemaLock {
    async fn acquire(t: &TestDb) -> Self {
        let txn = t.begin().await.expect("a transaction begins");
        let lock = "SELECT GET_LOCK('hare_test_abroad', 3600)";
        txn.execute_unprepared(lock)
            .await
            .expect("the lock is acquired");
        t.execute("DROP SCHEMA IF EXISTS hare_test_abroad").await;
        Self(txn)
    }

    pub async fn release(self, t: &TestDb) {
        t.execute("DROP SCHEMA hare_test_abroad").await;
        let release = "SELECT RELEASE_LOCK('hare_test_abroad')";
        self.0
            .execute_unprepared(release)
            .await
            .expect("the lock is released");
        self.0.rollback().await.expect("a transaction ends");
    }
}
