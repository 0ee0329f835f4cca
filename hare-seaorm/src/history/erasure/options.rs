//! The options and the result of [`erase_with`](crate::history::erase_with).

use std::collections::{BTreeMap, BTreeSet};

use sea_orm::Value;

use crate::capture::TableName;
use crate::error::Error;
use crate::outbox::{CustomColumns, MANAGED_COLUMN_REASON, OutboxEntity};
use crate::store::sql::conventions::backfill::BACKFILL_HEADER;

/// Selects the data that [`erase_with`](crate::history::erase_with) removes.
#[derive(Debug, Clone, Default)]
#[must_use]
pub struct EraseOptions {
    pub(super) headers: BTreeSet<String>,
    pub(super) columns: BTreeMap<TableName, CustomColumns>,
    pub(super) erases_keys: bool,
    pub(super) keeps_values: bool,
}

impl EraseOptions {
    /// Creates options that remove only the column values, like [`erase`](crate::history::erase).
    pub fn new() -> Self {
        Self::default()
    }

    /// Also removes this header. The name is case-sensitive.
    pub fn header(mut self, name: impl Into<String>) -> Self {
        self.headers.insert(name.into());
        self
    }

    /// Also overwrites a custom column of the outbox `O`, such as one of an entity's
    /// `outbox_columns`. Pass `None` or a placeholder that the column's constraints accept.
    ///
    /// It also overwrites the copies in the [failure events](crate::Subscription::failures_of) of
    /// these changes, which scans the outbox. The report still lists the column if another failure
    /// event's change is deleted, because that may belong to the same row.
    pub fn column<O: OutboxEntity>(mut self, column: O::Column, value: impl Into<Value>) -> Self {
        let columns = self.columns.entry(TableName::of::<O>()).or_default();
        columns.set::<O>(column, value.into());
        self
    }

    /// Also removes the primary key, the ordering key and a CloudEvent's `subject`.
    ///
    /// The events then belong to no row, so a deleted row appears never to have existed. Pass all
    /// of a row's changes in one call. [Gap detection](crate::OutboxRelay::previous_events) treats
    /// the events as deleted.
    pub fn keys(mut self) -> Self {
        self.erases_keys = true;
        self
    }

    /// Keeps the payloads, so that the changes can still be undone and replayed. Use it to remove a
    /// user's headers from the changes that they made to other people's rows.
    pub fn keep_values(mut self) -> Self {
        self.keeps_values = true;
        self
    }

    pub(super) fn check(&self, reject_nul: bool) -> Result<(), Error> {
        if self.erases_keys && self.keeps_values {
            return Err(Error::validation(
                "the erasure option `keys`",
                "the values contain the primary key; remove `keep_values`",
            ));
        }
        if self.headers.contains(BACKFILL_HEADER) {
            return Err(Error::validation(
                format!("the erased header `{BACKFILL_HEADER}`"),
                "it keeps the event from other subscriptions; remove it from the options",
            ));
        }
        self.columns
            .values()
            .try_for_each(|columns| columns.check(reject_nul, |_| MANAGED_COLUMN_REASON.to_owned()))
    }
}

/// The places in which the events of an [erasure](crate::history::erase_with) can still hold
/// personal data.
///
/// Each event also keeps its id, entity, operation, column names and times.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ErasureReport {
    /// The number of events that were found. An event and its copy in `hare_history` count as one.
    pub events: usize,
    /// The names of the remaining headers.
    pub remaining_headers: BTreeSet<String>,
    /// The custom columns of the entities' outboxes that this call did not overwrite everywhere,
    /// and `topic` if an entity uses `topic_with` or `{tenant}`.
    pub remaining_columns: BTreeSet<String>,
    /// Whether this call left the primary keys and ordering keys in place.
    pub has_remaining_keys: bool,
}
