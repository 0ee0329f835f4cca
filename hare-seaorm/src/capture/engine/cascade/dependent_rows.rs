//! The captured rows that a statement cascades to, and the writing of their events.

use std::collections::VecDeque;

use sea_orm::DbErr;

use super::reached::ReachedBatch;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::options::Code;
use crate::capture::engine::emit::{EventBatch, write_events};
use crate::connection::Conn;
use crate::wakeup::SignalBatch;

/// The captured rows that a statement will delete or update through foreign keys.
///
/// The rows are locked and read before the statement runs. Call [`emit`](Self::emit) afterwards.
#[must_use = "these rows produce no events until `emit` is called"]
#[derive(Default)]
pub(crate) struct DependentRows {
    /// Children come before their parents.
    batches: Vec<ReachedBatch>,
}

impl DependentRows {
    pub(super) fn new(batches: Vec<ReachedBatch>) -> Self {
        Self { batches }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Returns the entity of each batch of rows.
    pub(crate) fn entities(&self) -> impl Iterator<Item = &'static AnyEntity> {
        self.batches.iter().map(|batch| batch.entity)
    }

    /// Makes [`emit`](Self::emit) check that each row is gone before it emits a delete event.
    ///
    /// Call this if the statement may have skipped some of its rows. The children of a skipped row
    /// are not deleted either.
    pub(crate) fn require_delete_check(&mut self) {
        for batch in &mut self.batches {
            batch.may_survive = true;
        }
    }

    /// Writes the events of the dependent rows, followed by `statement_events`, the events of the
    /// rows that the statement wrote directly. Call this after the statement has run.
    ///
    /// An entity's `extend` function or sink is called once with all of the entity's changes, just
    /// before the entity's first batch is written. Returns the wakeup signals for the new events.
    pub(crate) async fn emit(
        self,
        conn: Conn<'_>,
        statement_events: Option<EventBatch>,
    ) -> Result<SignalBatch, DbErr> {
        let statement_batch = match statement_events {
            Some(events) if self.is_empty() => return write_events(conn, Ok(events)).await,
            events => events.map(PendingBatch::from_events),
        };
        let mut queue: VecDeque<PendingBatch> = self
            .batches
            .into_iter()
            .map(PendingBatch::from_rows)
            .chain(statement_batch)
            .collect();
        let mut signals = SignalBatch::default();
        while let Some(mut batch) = queue.pop_front() {
            let entity = batch.build(conn).await?.entity;
            if entity.code != Code::None {
                // Call the entity's `extend` function or sink once for all of its batches.
                // `write_events` would call it once per batch, but skips the call for a batch that
                // has already had it. The later batches stay in the queue and are written in order.
                let mut later_batches = Vec::new();
                for later in &mut queue {
                    if later.events.entity.id == entity.id {
                        later_batches.push(later.build(conn).await?);
                    }
                }
                batch.events.run_callback(later_batches, conn).await?;
            }
            signals.join(write_events(conn, Ok(batch.events)).await?);
        }
        Ok(signals)
    }
}

/// A batch of one entity's events that is waiting to be written. The events are built on first use.
struct PendingBatch {
    /// Empty until the events are built.
    events: EventBatch,
    /// The rows to build the events from, or `None` once they are built.
    rows: Option<ReachedBatch>,
}

impl PendingBatch {
    fn from_events(events: EventBatch) -> Self {
        Self { events, rows: None }
    }

    fn from_rows(rows: ReachedBatch) -> Self {
        Self {
            events: EventBatch::empty(rows.entity),
            rows: Some(rows),
        }
    }

    /// Builds the events unless they are built already, and returns them.
    async fn build(&mut self, conn: Conn<'_>) -> Result<&mut EventBatch, DbErr> {
        if let Some(rows) = self.rows.take() {
            self.events = rows.into_events(conn).await?;
        }
        Ok(&mut self.events)
    }
}
