//! Backs up the library's tables, and restores them while relays keep their state.

use sea_orm::{ConnectionTrait, TransactionTrait};

use crate::{Backend, TestDb};

const TABLES: [&str; 6] = [
    "hare_outbox",
    "hare_delivery",
    "hare_subscription",
    "hare_operation",
    "hare_horizon",
    "hare_schedule",
];

/// Copies of the library's tables in the same database.
#[derive(Debug)]
pub struct Backup<'t> {
    t: &'t TestDb,
    /// Parents come before their children.
    tables: Vec<&'static str>,
}

impl<'t> Backup<'t> {
    pub async fn take(t: &'t TestDb) -> Self {
        Self::including(t, &[]).await
    }

    /// Like [`take`](Self::take), and also copies these tables of the application.
    pub async fn including(t: &'t TestDb, others: &[&'static str]) -> Self {
        let tables = [&TABLES, others].concat();
        for table in &tables {
            t.execute(&format!(
                "CREATE TABLE copy_{table} AS SELECT * FROM {table}"
            ))
            .await;
        }
        Self { t, tables }
    }

    /// Replaces the copies with the current rows.
    pub async fn renew(&self) {
        self.copy("", "copy_").await;
    }

    /// Empties the tables and their copies, and resets the sequences.
    pub async fn clear(&self) {
        let deletes = self
            .tables
            .iter()
            .map(|it| format!("DELETE FROM copy_{it}"));
        self.t.execute(&Vec::from_iter(deletes).join("; ")).await;
        self.restore().await;
    }

    /// Restores the rows, so that the next sequences and ids are those of the lost rows.
    pub async fn restore(&self) {
        self.copy("copy_", "").await;
        let t = self.t;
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
        let script = self.tables.iter().map(|table| {
            format!("DELETE FROM {to}{table}; INSERT INTO {to}{table} SELECT * FROM {from}{table}")
        });
        let transaction = self.t.db.begin().await.unwrap();
        transaction
            .execute_unprepared(&Vec::from_iter(script).join("; "))
            .await
            .unwrap();
        transaction.commit().await.unwrap();
    }
}
