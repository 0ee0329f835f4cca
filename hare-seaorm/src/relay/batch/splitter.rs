//! Sizes the calls of a batch handler after a failure, to find the events that cause it.
//!
//! A failed call halves the size, and the second successful call in a row doubles it. One failing
//! event therefore costs about 3 × log2(n) calls. If every call fails, the size stays at 1, so n
//! events cost n + log2(n) calls.

use super::outcomes::loggable_text;
use crate::delivery::{DeliveryError, Receipt};
use crate::store::Store;

/// The size of the next call.
#[derive(Debug, Default)]
pub(in crate::relay) struct Splitter {
    /// `None` until a call has been split.
    size: Option<usize>,
    /// Whether a call has succeeded since the last split.
    has_succeeded: bool,
}

impl Splitter {
    /// Returns the most events that the next call may have.
    pub(in crate::relay) fn size(&self) -> usize {
        self.size.unwrap_or(usize::MAX)
    }

    /// Records the results of a batch handler's call. Returns `true` if they do not show which
    /// event has failed. The caller must then discard them, and send all the events again.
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
                let factor = if self.has_succeeded { 2 } else { 1 };
                self.size = self.size.map(|size| size.saturating_mul(factor));
                self.has_succeeded = true;
            }
            return false;
        };
        if self.size.is_none() {
            tracing::warn!(
                name: "hare.batch_split", target: "hare_seaorm::relay::serve",
                outbox = store.outbox(), subscription = store.subscription_name(),
                events = shared.len(), error = loggable_text(error),
                "a call of a batch handler failed; calling it again with fewer events"
            );
        }
        self.size = Some(shared.len().div_ceil(2));
        self.has_succeeded = false;
        true
    }
}
