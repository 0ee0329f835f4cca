//! The batches that a pipeline has claimed and not yet settled.
//!
//! The batches are futures in the pipeline's own task. They make progress only while the pipeline
//! awaits [`InFlightBatches::next`] or [`InFlightBatches::drive_during`].

use std::collections::BTreeSet;
use std::future::pending;
use std::pin::pin;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use tokio::time::Instant;

use crate::delivery::BatchGate;
use crate::error::Error;
use crate::relay::pipeline::settle::Settled;
use crate::relay::planner::Load;
use crate::relay::shared::state::PipelineState;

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

/// The result of a batch.
pub(super) struct EndedBatch {
    pub(super) settled: Settled,
    pub(super) follow_up: FollowUp,
}

/// What a pipeline must do after a batch.
pub(super) enum FollowUp {
    /// Claim at once, because the batch may have left events that can now be claimed.
    Claim,
    /// Check later whether any event is waiting for these keys. None is known to.
    Check(FreedKeys),
}

impl From<Error> for EndedBatch {
    fn from(error: Error) -> Self {
        Self {
            settled: Settled::from(error),
            follow_up: FollowUp::Claim,
        }
    }
}

/// Freed ordering keys whose next events have not been looked up yet.
#[derive(Debug, Default)]
pub(super) struct FreedKeys {
    keys: BTreeSet<String>,
    /// When the first of them was freed.
    pub(super) since: Option<Instant>,
}

impl FreedKeys {
    pub(super) fn new(keys: BTreeSet<String>, now: Instant) -> Self {
        Self {
            since: (!keys.is_empty()).then_some(now),
            keys,
        }
    }

    pub(super) fn add(&mut self, other: Self) {
        self.keys.extend(other.keys);
        self.since = self.since.or(other.since);
    }

    pub(super) fn take(&mut self) -> Vec<String> {
        Vec::from_iter(std::mem::take(self).keys)
    }
}

/// The futures of the batches, and one more that never ends.
///
/// A `FuturesUnordered` wakes its task again whenever it has polled all its futures. With a single
/// batch, that would double the wakeups of the relay.
struct BatchFutures<'a>(FuturesUnordered<BoxFuture<'a, (BatchSize, EndedBatch)>>);

impl Default for BatchFutures<'_> {
    fn default() -> Self {
        Self(FuturesUnordered::from_iter([pending().boxed()]))
    }
}

#[derive(Default)]
pub(in crate::relay) struct InFlightBatches<'a> {
    batches: BatchFutures<'a>,
    load: Load,
    has_isolated_event: bool,
    /// Whether a batch has ended since the flag was last cleared.
    pub(super) has_ended: bool,
    /// Whether a batch has ended with [`FollowUp::Claim`] since the flag was last cleared.
    pub(super) needs_claim: bool,
    pub(super) freed_keys: FreedKeys,
    /// The results of the batches that have ended since the last report.
    pub(in crate::relay) settled: Settled,
}

impl<'a> InFlightBatches<'a> {
    pub(super) fn is_empty(&self) -> bool {
        self.batches.0.len() == 1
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
        batch: impl Future<Output = EndedBatch> + Send + 'a,
    ) {
        self.load.batches += usize::from(size.kind != BatchKind::Probe);
        self.load.events += size.events;
        self.load.bytes += size.bytes;
        self.has_isolated_event |= size.kind == BatchKind::Isolated;
        let count = InFlightCount::new(Arc::clone(state), size.events);
        let batch = batch.map(move |ended| {
            drop(count);
            (size, ended)
        });
        self.batches.0.push(batch.boxed());
    }

    /// Waits for a batch to end. Returns `false` at once if there is none.
    ///
    /// # Cancel safety
    /// This method is cancel safe. The batches pause until the next call.
    pub(super) async fn next(&mut self) -> bool {
        if self.is_empty() {
            return false;
        }
        let Some((size, ended)) = self.batches.0.next().await else {
            return false;
        };
        self.load.batches -= usize::from(size.kind != BatchKind::Probe);
        self.load.events -= size.events;
        self.load.bytes -= size.bytes;
        self.has_isolated_event &= size.kind != BatchKind::Isolated;
        self.has_ended = true;
        match ended.follow_up {
            FollowUp::Claim => self.needs_claim = true,
            FollowUp::Check(keys) => self.freed_keys.add(keys),
        }
        self.settled.add(ended.settled);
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
