//! The backlog that each library drains, and the receiver that it delivers to.

use std::sync::Arc;

use sea_orm::{ConnectionTrait, DatabaseConnection, DbErr, Statement};
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

/// The payload of an event, for libraries that deserialize it into a type.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct ChangePayload {
    before: Option<String>,
    after: String,
}

impl ChangePayload {
    /// Returns a payload of about 200 bytes, like those in the table `events`.
    pub fn sample() -> Self {
        Self {
            before: None,
            after: "x".repeat(170),
        }
    }
}

/// Creates the table `events`, with the given number of payloads of about 200 bytes each. Every
/// queue is filled from this table.
pub async fn create_events(db: &DatabaseConnection, events: u32) -> Result<(), DbErr> {
    let payload = format!(r#"{{"before": null, "after": "{}"}}"#, "x".repeat(170));
    db.execute_unprepared(&format!(
        "CREATE TABLE events AS SELECT n, '{payload}' AS payload FROM generate_series(1, {events}) AS n"
    ))
    .await
    .map(drop)
}

/// The tables and SQL for one library's queue.
pub struct Queue {
    /// A comma-separated list of the tables that hold events. They are truncated after each
    /// measurement, so they must hold nothing else.
    pub tables: &'static str,
    /// Fills the queue from the table `events`.
    pub fill_sql: &'static str,
    /// Counts the events that are not yet recorded as delivered.
    pub count_pending_sql: &'static str,
}

impl Queue {
    /// Fills the queue, then vacuums and analyzes its tables.
    pub async fn fill(&self, db: &DatabaseConnection) -> Result<(), DbErr> {
        db.execute_unprepared(self.fill_sql).await?;
        let analyze = format!("VACUUM ANALYZE {}", self.tables);
        db.execute_unprepared(&analyze).await.map(drop)
    }

    /// Returns `true` if none of the queue's tables has a row.
    pub async fn is_empty(&self, db: &DatabaseConnection) -> Result<bool, DbErr> {
        let selects: Vec<String> = self
            .tables
            .split(',')
            .map(|table| format!("SELECT 1 FROM {table}"))
            .collect();
        let sql = format!("{} LIMIT 1", selects.join(" UNION ALL "));
        let any_row = Statement::from_string(db.get_database_backend(), sql);
        Ok(db.query_one_raw(any_row).await?.is_none())
    }

    /// Checks that every event is recorded as delivered, then truncates the queue's tables.
    ///
    /// Without the truncation, autovacuum would process the dead rows during the next measurement.
    pub async fn verify_and_truncate(&self, db: &DatabaseConnection) -> Result<(), DbErr> {
        let count = Statement::from_string(db.get_database_backend(), self.count_pending_sql);
        let row = db.query_one_raw(count).await?;
        let pending: Option<i64> = row.map(|row| row.try_get_by_index(0)).transpose()?;
        if pending != Some(0) {
            return Err(DbErr::Custom(format!(
                "{pending:?} events are left in {}",
                self.tables
            )));
        }
        let truncate = format!("TRUNCATE {}", self.tables);
        db.execute_unprepared(&truncate).await.map(drop)
    }
}

/// A receiver that accepts every event immediately, and counts events as semaphore permits. Clones
/// share the count.
#[derive(Clone, Debug)]
pub struct CountingReceiver(Arc<Semaphore>);

impl CountingReceiver {
    pub fn new() -> Self {
        Self(Arc::new(Semaphore::new(0)))
    }

    /// Adds `events` events to the count.
    pub fn accept(&self, events: usize) {
        self.0.add_permits(events);
    }

    /// Waits until `events` events have been accepted, and subtracts them from the count.
    pub async fn wait_for(&self, events: u32) {
        // Acquiring fails only if the semaphore is closed, which never happens.
        if let Ok(permits) = self.0.acquire_many(events).await {
            permits.forget();
        }
    }
}
