//! The batches that a pipeline has claimed and not yet settled.
//!
//! The batches are futures in the pipeline's own task. They make progress only while the pipeline
//! awaits [`InFlightBatches::next`] or [`InFlightBatches::drive_during`].

use std::pin::pin;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};

use crate::delivery::BatchGate;
use crate::relay::planner::Load;
use crate::relay::settle::Settled;
use crate::relay::state::PipelineState;

/// How a batch was claimed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BatchKind {
    Regular,
    /// One event that tests whether a destination has recovered.
    Probe,
    /// One event that the pipeline delivers while it holds no other.
    Isolated,
}

/// The capacity that a batch occupies.
#[derive(Debug, Clone, Copy)]
pub(super) struct BatchSize {
    pub(super) kind: BatchKind,
    pub(super) events: usize,
    pub(super) bytes: usize,
}

#[derive(Default)]
pub(in crate::relay) struct InFlightBatches<'a> {
    batches: FuturesUnordered<BoxFuture<'a, (BatchSize, Settled)>>,
    load: Load,
    has_isolated_event: bool,
    /// Whether a batch has ended since the flag was last cleared.
    pub(super) has_ended: bool,
    /// The results of the batches that have ended since the last report.
    pub(in crate::relay) settled: Settled,
}

impl<'a> InFlightBatches<'a> {
    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    pub(super) fn has_isolated_event(&self) -> bool {
        self.has_isolated_event
    }

    pub(super) fn load(&self, gate: &BatchGate) -> Load {
        Load {
            draining_batches: gate.draining_calls(),
            ..self.load
        }
    }

    pub(super) fn push(
        &mut self,
        state: &Arc<PipelineState>,
        size: BatchSize,
        batch: impl Future<Output = Settled> + Send + 'a,
    ) {
        self.load.batches += usize::from(size.kind != BatchKind::Probe);
        self.load.events += size.events;
        self.load.bytes += size.bytes;
        self.has_isolated_event |= size.kind == BatchKind::Isolated;
        let count = InFlightCount::new(Arc::clone(state), size.events);
        let batch = batch.map(move |settled| {
            drop(count);
            (size, settled)
        });
        self.batches.push(batch.boxed());
    }

    /// Waits for a batch to end. Returns `false` at once if there is none.
    ///
    /// # Cancel safety
    /// This method is cancel safe. The batches pause until the next call.
    pub(super) async fn next(&mut self) -> bool {
        let Some((size, settled)) = self.batches.next().await else {
            return false;
        };
        self.load.batches -= usize::from(size.kind != BatchKind::Probe);
        self.load.events -= size.events;
        self.load.bytes -= size.bytes;
        self.has_isolated_event &= size.kind != BatchKind::Isolated;
        self.has_ended = true;
        self.settled.add(settled);
        true
    }

    /// Waits for all batches to end.
    pub(in crate::relay) async fn finish(&mut self) {
        while self.next().await {}
    }

    /// Awaits `work` while the batches continue.
    pub(super) async fn drive_during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            tokio::select! {
                biased;
                output = &mut work => return output,
                true = self.next() => {}
            }
        }
    }
}

/// Counts a batch's events in the pipeline's status until the batch ends or is cancelled.
struct InFlightCount {
    state: Arc<PipelineState>,
    events: usize,
}

impl InFlightCount {
    fn new(state: Arc<PipelineState>, events: usize) -> Self {
        state.status.lock().in_flight += events;
        Self { state, events }
    }
}

impl Drop for InFlightCount {
    fn drop(&mut self) {
        self.state.status.lock().in_flight -= self.events;
    }
}
