//! Sizes the calls of a batch handler after failures. No I/O.
//!
//! | A call | Effect |
//! |---|---|
//! | fails with several events | The size is halved |
//! | times out with several events | The size restarts at 1, and grows to at most half of it |
//! | succeeds after another success | The size doubles |
//!
//! One failing event therefore costs about 3 × log2(n) calls. Tested in
//! `tests/subscriptions/handlers/`.

use std::collections::HashSet;

use super::key_locks::LockedLane;
use super::outcomes::loggable_text;
use crate::delivery::{DeliveryError, Receipt};
use crate::outbox::OutboxEvent;
use crate::store::Store;

/// The number of successful calls near a [`Ceiling`] after which it doubles.
const CEILING_CALLS: u32 = 100;

/// The number of remembered events above which they are forgotten. Another relay may have delivered
/// them.
const MAX_TIMED_OUT_EVENTS: usize = 20_000;

/// Statistics from the recent calls of a batch handler, used to size the next one.
#[derive(Debug, Default)]
pub(in crate::relay) struct Splitter {
    split: Option<Split>,
    ceiling: Option<Ceiling>,
    /// The sequences of the events whose last calls have timed out.
    timed_out: HashSet<i64>,
}

/// The search for the events that have made a call fail.
#[derive(Debug)]
struct Split {
    size: usize,
    /// The size of the first call that failed. The search ends when `size` has reached it again.
    failed_size: usize,
    /// Whether a call has succeeded since the last one that was split.
    has_succeeded: bool,
}

/// A limit on the size, because a larger call has timed out.
#[derive(Debug)]
struct Ceiling {
    size: usize,
    successes: u32,
}

impl Splitter {
    /// Returns the most events that the next call may have.
    pub(in crate::relay) fn size(&self) -> usize {
        let split = self.split.as_ref().map(|split| split.size);
        let ceiling = self.ceiling.as_ref().map(|ceiling| ceiling.size);
        split.into_iter().chain(ceiling).min().unwrap_or(usize::MAX)
    }

    /// Makes the next call small, unless a split is in progress. A batch has `events` events.
    pub(in crate::relay) fn start_small(&mut self, events: usize) {
        self.split.get_or_insert(Split {
            size: 1,
            failed_size: events,
            has_succeeded: false,
        });
    }

    /// Records that a batch has given all its events a result, so that the next can be sent whole.
    /// After a timeout, the size has to grow step by step.
    pub(in crate::relay) fn end_split(&mut self) {
        self.split.take_if(|_| self.ceiling.is_none());
    }

    /// Removes and returns the lanes whose heads have timed out in their last calls.
    pub(in crate::relay) fn take_timed_out<M: OutboxEvent>(
        &self,
        lanes: &mut Vec<LockedLane<M>>,
    ) -> Vec<LockedLane<M>> {
        let has_timed_out = |head: &M| self.timed_out.contains(&head.sequence());
        Vec::from_iter(lanes.extract_if(.., |lane| lane.events.front().is_some_and(has_timed_out)))
    }

    /// Records the results of a call. Returns `true` if they do not show which event has failed.
    /// The caller must then discard them, and send all the events again.
    ///
    /// An outage splits no call. A `throttled` error splits it only if an event `is_overdue`,
    /// because the error would then count as an attempt.
    pub(in crate::relay) fn must_split(
        &mut self,
        results: &[Result<Receipt, DeliveryError>],
        is_overdue: bool,
        store: &Store,
    ) -> bool {
        let errors = results.iter().filter_map(|result| result.as_ref().err());
        let is_inconclusive = |error: &&DeliveryError| {
            // An abort fails every event of the call too.
            let is_shared = error.is_shared() || (error.is_aborted() && results.len() > 1);
            is_shared && !error.stops_sends() && (is_overdue || !error.is_throttled())
        };
        let shared = Vec::from_iter(errors.filter(is_inconclusive));
        let Some(&error) = shared.first() else {
            if results.iter().all(Result::is_ok) {
                self.record_success(results.len());
            }
            return false;
        };
        if self.split.is_none() || error.is_timeout() {
            tracing::warn!(
                name: "hare.batch_split",
                outbox = store.outbox(), subscription = store.subscription_name(),
                events = shared.len(), error = loggable_text(error),
                "a call of a batch handler failed; calling it again with fewer events"
            );
        }
        let half = shared.len().div_ceil(2);
        if error.is_timeout() {
            self.ceiling = Some(Ceiling {
                size: half,
                successes: 0,
            });
        }
        let failed_size = self.split.take().map_or(shared.len(), |it| it.failed_size);
        self.split = Some(Split {
            size: if error.is_timeout() { 1 } else { half },
            failed_size,
            has_succeeded: false,
        });
        true
    }

    fn record_success(&mut self, events: usize) {
        self.split.take_if(|split| {
            if std::mem::replace(&mut split.has_succeeded, true) {
                split.size *= 2;
            }
            split.size >= split.failed_size
        });
        if let Some(ceiling) = self.ceiling.as_mut().filter(|it| events > it.size / 2) {
            ceiling.successes = (ceiling.successes + 1) % CEILING_CALLS;
            if ceiling.successes == 0 {
                ceiling.size = ceiling.size.saturating_mul(2);
            }
        }
    }

    /// Records the events of a call that has timed out and is split.
    pub(in crate::relay) fn record_timeout(&mut self, sequences: impl IntoIterator<Item = i64>) {
        if self.timed_out.len() > MAX_TIMED_OUT_EVENTS {
            self.timed_out.clear();
        }
        self.timed_out.extend(sequences);
    }

    /// Records the final result of an event. A first attempt that times out alone explains the
    /// earlier timeout, so the size of the calls was not the cause.
    pub(in crate::relay) fn record_event(
        &mut self,
        event: &impl OutboxEvent,
        error: Option<&DeliveryError>,
    ) {
        match error {
            Some(error) if error.is_timeout() => {
                if event.attempts() == 0 {
                    (self.split, self.ceiling) = (None, None);
                }
                self.record_timeout([event.sequence()]);
            }
            Some(error) if error.is_not_started() => {}
            _ => drop(self.timed_out.remove(&event.sequence())),
        }
    }
}
