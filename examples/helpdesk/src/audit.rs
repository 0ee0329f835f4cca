//! The audit log, which `capture(history)` writes in the transaction of each change.

use chrono::{DateTime, Utc};
use hare_seaorm::history::{self, Difference};
use hare_seaorm::{Connection, Error};
use serde::Serialize;

use crate::ticket;

#[derive(Serialize)]
pub struct Entry {
    pub occurred_at: DateTime<Utc>,
    pub operation: &'static str,
    pub user: Option<String>,
    pub differences: Vec<Difference>,
}

/// Returns the changes of a ticket, oldest first.
pub async fn of_ticket(db: &Connection, id: i32) -> Result<Vec<Entry>, Error> {
    let history = history::of_id::<ticket::Entity>(id, db).await?;
    let mut entries = Vec::new();
    for change in history.changes.iter().filter(|change| !change.is_snapshot) {
        entries.push(Entry {
            occurred_at: change.occurred_at,
            operation: change.operation.past_tense(),
            user: change.header("user")?,
            differences: change.differences(),
        });
    }
    Ok(entries)
}
