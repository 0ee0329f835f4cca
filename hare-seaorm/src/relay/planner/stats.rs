//! The planner's input after a claim, and its answer.

use std::time::Duration;

use tokio::time::Instant;

/// The result of a claim, as far as it matters for planning the next.
#[derive(Debug, Clone, Copy)]
pub(in crate::relay) struct ClaimStats {
    pub(in crate::relay) events: usize,
    pub(in crate::relay) found_heads: usize,
    pub(in crate::relay) taken_heads: usize,
    /// The most events that the claim took of one key.
    pub(in crate::relay) longest_lane: usize,
    /// The median sequence of the taken heads. It ignores a few old events that were retried.
    pub(in crate::relay) position: Option<i64>,
    /// Whether the pipeline had a batch in flight when the claim started.
    pub(in crate::relay) was_busy: bool,
    pub(in crate::relay) duration: Duration,
    pub(in crate::relay) ended_at: Instant,
}

/// When the next claim may find events. The variants are ordered from earliest to latest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::relay) enum NextClaim {
    Now,
    /// The last claim skipped a part of the queue, which is to be searched at this time.
    At(Instant),
    /// Only after a signal, a poll interval, a due time or the end of a batch.
    OnDemand,
}

#[cfg(test)]
impl ClaimStats {
    pub(super) fn new(events: usize, found_heads: usize, taken_heads: usize, now: Instant) -> Self {
        Self {
            events,
            found_heads,
            taken_heads,
            longest_lane: 1,
            position: None,
            was_busy: false,
            duration: Duration::from_millis(1),
            ended_at: now,
        }
    }

    pub(super) fn while_busy(self) -> Self {
        Self {
            was_busy: true,
            ..self
        }
    }
}
