//! The captured rows that a statement cascades to, and the writing of their events.

use std::collections::VecDeque;
use std::ops::Range;

use sea_orm::DbErr;

use super::reached::ReachedBatch;
use super::visited::VisitedRows;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::engine::emit::{EventBatch, write_events};
use crate::capture::engine::find::keys::chunk_rows;
use crate::capture::engine::find::{RowOrKey, Spool};
use crate::capture::schema::foreign_keys::ParentChange;
use crate::connection::Conn;
use crate::error::Error;
use crate::wakeup::SignalBatch;

/// The captured rows that a statement will delete or update through foreign keys.
///
/// The rows are locked and read before the statement runs. Call [`emit`](Self::emit) afterwards.
#[must_use = "these rows produce no events until `emit` is called"]
#[derive(Default)]
pub(crate) struct DependentRows {
    /// Children come before their parents.
    pub(super) batches: Vec<SpooledBatch>,
    rows: Spool,
    pub(super) visited: VisitedRows,
    pub(crate) own_rows: OwnRows,
    /// Whether the statement is a DELETE.
    is_from_delete: bool,
}

/// What a cascade does to rows of the table that its statement writes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum OwnRows {
    /// It reaches none.
    #[default]
    None,
    /// It only deletes rows, of which this many are among the statement's locked rows.
    Deleted { locked: u64 },
    /// It updates rows, or its effect on the locked rows is unknown.
    Changed,
}

/// A batch whose rows have moved to a range of the spool.
pub(super) struct SpooledBatch(ReachedBatch, Range<usize>);

impl DependentRows {
    /// Returns an empty result for a statement that applies `cause` to its own rows.
    pub(super) fn of(cause: &ParentChange) -> Self {
        Self {
            is_from_delete: *cause == ParentChange::Delete,
            ..Self::default()
        }
    }

    /// Moves the rows of `batch` to the spool. The caller adds the result to `batches`.
    pub(super) fn spool(&mut self, mut batch: ReachedBatch) -> Result<SpooledBatch, DbErr> {
        let start = self.rows.len();
        let rows = std::mem::take(&mut batch.rows);
        self.rows.extend(rows.into_iter().map(RowOrKey::Row))?;
        Ok(SpooledBatch(batch, start..self.rows.len()))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Returns the entity of each batch of rows.
    pub(crate) fn entities(&self) -> impl Iterator<Item = &'static AnyEntity> {
        self.batches
            .iter()
            .map(|SpooledBatch(batch, _)| batch.entity)
    }

    /// Makes [`emit`](Self::emit) check that each row is gone before it emits a delete event.
    ///
    /// Call this if the statement may have skipped some of its rows. The children of a skipped row
    /// are not deleted either.
    pub(crate) fn require_delete_check(&mut self) {
        for SpooledBatch(batch, _) in &mut self.batches {
            batch.may_survive = true;
        }
    }

    /// Writes the events of the dependent rows, followed by `statement_events`, which builds those
    /// of the statement's own rows a chunk at a time. Call this after the statement has run.
    ///
    /// An entity's `extend` function or sink is called once for all of the entity's changes, unless
    /// they exceed a chunk. Returns the wakeup signals for the new events.
    pub(crate) async fn emit(
        mut self,
        conn: Conn<'_>,
        statement_events: &mut (dyn Iterator<Item = Result<EventBatch, Error>> + Send),
    ) -> Result<SignalBatch, DbErr> {
        let batches = std::mem::take(&mut self.batches);
        let mut queue = VecDeque::from_iter(batches.into_iter().map(|rows| PendingBatch {
            events: EventBatch::empty(rows.0.entity),
            rows: Some(rows),
        }));
        if let Some(events) = statement_events.next().transpose()? {
            queue.push_back(PendingBatch { events, rows: None });
        }
        let mut signals = SignalBatch::default();
        while let Some(mut batch) = queue.pop_front() {
            self.build(&mut batch, conn).await?;
            let entity = batch.events.entity;
            let mut change_count = batch.events.pending_changes();
            if change_count > 0 {
                // `write_events` would call the function once per batch, but skips the call for a
                // batch that has already had it. The later batches are still written in order.
                let mut later_batches = Vec::new();
                for later in &mut queue {
                    if later.events.entity.id == entity.id && change_count < chunk_rows() {
                        self.build(later, conn).await?;
                        change_count += later.events.pending_changes();
                        later_batches.push(&mut later.events);
                    }
                }
                batch.events.run_callback(later_batches, conn).await?;
            }
            signals.join(write_events(conn, Ok(batch.events)).await?);
        }
        for events in statement_events {
            signals.join(write_events(conn, events).await?);
        }
        Ok(signals)
    }

    /// Builds the events of `pending`, unless they are built already.
    async fn build(&mut self, pending: &mut PendingBatch, conn: Conn<'_>) -> Result<(), DbErr> {
        if let Some(SpooledBatch(mut batch, range)) = pending.rows.take() {
            let rows = self.rows.take_all(range)?;
            batch.rows = rows.into_iter().filter_map(RowOrKey::into_row).collect();
            pending.events = batch
                .into_events(conn, &self.visited, self.is_from_delete)
                .await?;
        }
        Ok(())
    }
}

/// A batch of one entity's events that is waiting to be written. The events are built on first use.
struct PendingBatch {
    /// Empty until the events are built.
    events: EventBatch,
    /// The rows to build the events from, or `None` once they are built.
    rows: Option<SpooledBatch>,
}
