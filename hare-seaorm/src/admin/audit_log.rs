//! Statistics for the audit log, `hare_history`. The table has the columns of an outbox, but its
//! events are never delivered.

use std::collections::BTreeMap;

use serde::Serialize;

use super::{OutboxAdmin, RecordedChanges};
use crate::error::Error;
use crate::store::verify::Needs;

/// A summary of an audit log, returned by [`OutboxAdmin::audit_log_status`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct AuditLogStatus {
    /// The changes of all topics together.
    #[serde(flatten)]
    pub total: RecordedChanges,
    /// The changes of each topic that has any.
    pub topics: BTreeMap<String, RecordedChanges>,
}

impl OutboxAdmin {
    /// Returns true if the selected table is the [audit log](crate::history), `hare_history`, in
    /// any schema.
    ///
    /// No relay delivers an audit log's events, so [`status`](Self::status) counts all of them as
    /// pending. Use [`audit_log_status`](Self::audit_log_status) instead.
    pub fn is_audit_log(&self) -> bool {
        self.table.is_history()
    }

    /// Counts all events in the table as recorded changes, in total and per topic.
    ///
    /// This runs one statement whose cost grows with the table.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a topic pattern is invalid, and [`Error::Database`] if the
    /// query fails.
    ///
    /// # Cancel safety
    /// This method is cancel safe. It only reads.
    pub async fn audit_log_status(&self) -> Result<AuditLogStatus, Error> {
        let (store, topics) = self.outbox.checked_store()?;
        store.verify(Needs::EVENTS).await?;
        store.require_queue(&[]).await?;
        let topics = store.recorded_by_topic(&topics).await?;
        let mut total = RecordedChanges::default();
        for changes in topics.values() {
            total.add(changes);
        }
        Ok(AuditLogStatus { total, topics })
    }
}
