//! The result of a tenant's erasure.

use std::collections::BTreeSet;

use serde::Serialize;

/// The events that [`erase_tenant`](crate::history::erase_tenant) has erased, and the places that
/// can still hold the tenant's data.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
#[must_use = "the tenant's data may remain; check `is_complete`"]
pub struct TenantErasureReport {
    /// The number of events that this call erased, other than those in `hare_history`.
    pub outbox_events: usize,
    /// The number of events that this call erased in `hare_history`.
    pub history_events: usize,
    /// The topics of the erased events.
    pub topics: BTreeSet<String>,
    /// The number of events that this call cancelled, or deleted as dead letters.
    pub discarded: usize,
    /// The number of events that remain because they are pending or scheduled, in an outbox or in
    /// any subscription. It excludes dead letters. While a new subscription is to copy the retained
    /// events, all events of its outbox count.
    ///
    /// If such an event, a dead letter or a skipped event has no tenant, the changes of the row
    /// with its ordering key remain too. They are not counted.
    pub undelivered: usize,
    /// The number of events that remain because they are dead letters.
    pub dead_letters: usize,
    /// The topics of the undelivered events and the dead letters.
    pub undelivered_topics: BTreeSet<String>,
    /// The topics of the events that may hold the tenant's data, and were left alone. They have no
    /// tenant, or have it in another letter case.
    ///
    /// Pass their namespace, erase their rows, wait for their retention, or declare them as
    /// [shared](crate::history::EraseTenant::shared_topics).
    pub skipped_topics: BTreeSet<String>,
    /// The outboxes that the database lacks.
    pub skipped_tables: BTreeSet<String>,
    /// The outboxes' custom columns, except for the tenant's and the
    /// [kept](crate::history::EraseTenant::keep_columns) ones. To clear one, update the events by
    /// their topics or their tenant's column.
    pub remaining_columns: BTreeSet<String>,
}

impl TenantErasureReport {
    /// Returns true if the call left no undelivered event, dead letter, skipped topic or remaining
    /// column.
    pub fn is_complete(&self) -> bool {
        self.undelivered == 0
            && self.dead_letters == 0
            && self.skipped_topics.is_empty()
            && self.remaining_columns.is_empty()
    }
}
