//! The batches that a pipeline has claimed and not yet settled.
//!
//! The batches are futures in the pipeline's own task. They make progress only while the pipeline
//! awaits [`InFlightBatches::next`] or [`InFlightBatches::drive_during`].

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;

use futures_util::FutureExt;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::error::Error;
use crate::relay::batch::task::FutureSet;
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

/// The result of settling a batch, or a part of one.
pub(super) struct SettledPart {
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

impl From<Error> for SettledPart {
    fn from(error: Error) -> Self {
        Self {
            settled: Settled {
                error: Some(error),
                ..Settled::default()
            },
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

/// Carries the parts that are settled before their batches end.
struct EarlyParts {
    sender: mpsc::UnboundedSender<(BatchSize, SettledPart)>,
    receiver: mpsc::UnboundedReceiver<(BatchSize, SettledPart)>,
}

impl Default for EarlyParts {
    fn default() -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        Self { sender, receiver }
    }
}

#[derive(Default)]
pub(super) struct InFlightBatches<'a> {
    early_parts: EarlyParts,
    batches: FutureSet<'a, (BatchSize, SettledPart)>,
    load: Load,
    has_isolated_event: bool,
    /// Whether a batch, or a part of one, has ended since the flag was last cleared.
    pub(super) has_ended: bool,
    /// Whether one has ended with [`FollowUp::Claim`] since the flag was last cleared.
    pub(super) needs_claim: bool,
    pub(super) freed_keys: FreedKeys,
    /// The results of the batches that have ended since the last report.
    pub(super) settled: Settled,
}

impl<'a> InFlightBatches<'a> {
    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    pub(super) fn has_isolated_event(&self) -> bool {
        self.has_isolated_event
    }

    pub(super) fn load(&self) -> Load {
        self.load
    }

    /// Adds a batch. Its future must return the result of [`Occupancy::end`].
    pub(super) fn push<F: Future<Output = (BatchSize, SettledPart)> + Send + 'a>(
        &mut self,
        state: &Arc<PipelineState>,
        size: BatchSize,
        batch: impl FnOnce(Occupancy) -> F,
    ) {
        self.load.batches += usize::from(size.kind != BatchKind::Probe);
        self.load.events += size.events;
        self.load.bytes += size.bytes;
        self.has_isolated_event |= size.kind == BatchKind::Isolated;
        state.status.lock().in_flight += size.events;
        let occupancy = Occupancy {
            state: Arc::clone(state),
            remaining: size,
            early_parts: self.early_parts.sender.clone(),
        };
        self.batches.push(batch(occupancy).boxed());
    }

    /// Waits for a batch, or a part of one, to end. Returns `false` at once if there is no batch.
    ///
    /// # Cancel safety
    /// This method is cancel safe. The batches pause until the next call.
    pub(super) async fn next(&mut self) -> bool {
        if self.is_empty() {
            return false;
        }
        tokio::select! {
            biased;
            Some((size, part)) = self.early_parts.receiver.recv() => self.end_part(size, part),
            Some((size, part)) = self.batches.next() => {
                while let Ok((size, part)) = self.early_parts.receiver.try_recv() {
                    self.end_part(size, part);
                }
                self.load.batches -= usize::from(size.kind != BatchKind::Probe);
                self.has_isolated_event &= size.kind != BatchKind::Isolated;
                self.end_part(size, part);
            }
        }
        true
    }

    fn end_part(&mut self, size: BatchSize, ended: SettledPart) {
        self.load.events -= size.events;
        self.load.bytes -= size.bytes;
        self.has_ended = true;
        match ended.follow_up {
            FollowUp::Claim => self.needs_claim = true,
            FollowUp::Check(keys) => self.freed_keys.add(keys),
        }
        self.settled.add(ended.settled);
    }

    /// Waits for all batches to end.
    pub(super) async fn finish(&mut self) {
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

/// The capacity that a batch still occupies. Its events count in the pipeline's status until this
/// value is dropped.
pub(super) struct Occupancy {
    state: Arc<PipelineState>,
    remaining: BatchSize,
    early_parts: mpsc::UnboundedSender<(BatchSize, SettledPart)>,
}

impl Occupancy {
    /// Passes a part to the pipeline while the rest of the batch is in flight.
    pub(super) fn end_part(&mut self, events: usize, bytes: usize, part: SettledPart) {
        self.remaining.events -= events;
        self.remaining.bytes -= bytes;
        self.state.status.lock().in_flight -= events;
        let size = BatchSize {
            events,
            bytes,
            ..self.remaining
        };
        // The receiver outlives the batches.
        drop(self.early_parts.send((size, part)));
    }

    pub(super) fn end(self, last: SettledPart) -> (BatchSize, SettledPart) {
        (self.remaining, last)
    }
}

impl Drop for Occupancy {
    fn drop(&mut self) {
        self.state.status.lock().in_flight -= self.remaining.events;
    }
}
