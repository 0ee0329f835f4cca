//! Backs up the library's tables, and restores them while relays keep their state.

use hare_seaorm_tests::{Backend, TestDb};
use sea_orm::{ConnectionTrait, TransactionTrait};

pub(super) const TABLES: [&str; 6] = [
    "hare_outbox",
    "hare_delivery",
    "hare_subscription",
    "hare_operation",
    "hare_horizon",
    "hare_schedule",
];

/// Copies of the [`TABLES`] in the same database.
pub(super) struct Backup<'t>(&'t TestDb);

impl<'t> Backup<'t> {
    pub(super) async fn take(t: &'t TestDb) -> Self {
        for table in TABLES {
            t.execute(&format!(
                "CREATE TABLE copy_{table} AS SELECT * FROM {table}"
            ))
            .await;
        }
        Self(t)
    }

    /// Replaces the copies with the current rows.
    pub(super) async fn renew(&self) {
        self.copy("", "copy_").await;
    }

    /// Restores the rows, so that the next sequences and ids are those of the lost rows.
    pub(super) async fn restore(&self) {
        self.copy("copy_", "").await;
        let t = self.0;
        for (table, column) in [("hare_outbox", "sequence"), ("hare_subscription", "id")] {
            let last = format!("(SELECT COALESCE(MAX({column}), 0) FROM {table})");
            t.execute(&match t.backend {
                Backend::Postgres => {
                    format!("SELECT setval('{table}_{column}_seq', {last} + 1, false)")
                }
                Backend::MariaDb | Backend::MySql => {
                    format!("ALTER TABLE {table} AUTO_INCREMENT = 1")
                }
                Backend::Sqlite => {
                    format!("UPDATE sqlite_sequence SET seq = {last} WHERE name = '{table}'")
                }
            })
            .await;
        }
    }

    /// Replaces the rows of the tables with the prefix `to`.
    async fn copy(&self, from: &str, to: &str) {
        let script = TABLES.map(|table| {
            format!("DELETE FROM {to}{table}; INSERT INTO {to}{table} SELECT * FROM {from}{table}")
        });
        let transaction = self.0.db.begin().await.unwrap();
        transaction
            .execute_unprepared(&script.join("; "))
            .await
            .unwrap();
        transaction.commit().await.unwrap();
    }
}
