//! The outcomes of a batch's events, before they are recorded.

use derive_where::derive_where;

use crate::delivery::DeliveryError;
use crate::outbox::OutboxEvent;
use crate::store::claim::UnreadableEvent;
use crate::store::queue::publish::EventRef;
use crate::store::queue::settle::Deferral;

/// The maximum length of an error in `last_error` and in logs, in characters.
const MAX_ERROR_CHARS: usize = 4000;

/// The outcome of each event of a batch. An event is in exactly one of the first five lists.
#[derive_where(Default)]
pub(in crate::relay) struct Outcomes<M> {
    pub(in crate::relay) delivered: Vec<M>,
    pub(in crate::relay) failed: Vec<(M, DeliveryError)>,
    /// Heads that cannot be decoded. They count as failed.
    pub(in crate::relay) unreadable: Vec<UnreadableEvent>,
    /// Events that are postponed without counting an attempt.
    pub(in crate::relay) deferred: Vec<Deferral>,
    /// Events that can be claimed again at once, without counting an attempt.
    pub(in crate::relay) released: Vec<i64>,
    /// How many of the released events were released only to end their lanes early.
    pub(in crate::relay) interrupted: usize,
    /// The sequence and new `last_error` of each event whose send failed without counting an
    /// attempt, as in an outage.
    pub(in crate::relay) errors: Vec<(i64, String)>,
    /// Whether the receiver has accepted an event. It is set only with `disable_after`.
    pub(in crate::relay) has_success: bool,
    /// An event that has met an outage, and the [loggable](loggable_text) error.
    pub(in crate::relay) outage: Option<(EventRef, String)>,
    /// The values for the delivery's report column.
    pub(in crate::relay) reports: Vec<(EventRef, serde_json::Value)>,
}

impl<M: OutboxEvent> Outcomes<M> {
    /// Returns the sequences of all events.
    pub(in crate::relay) fn sequences(&self) -> impl Iterator<Item = i64> {
        itertools::chain!(
            self.delivered.iter().map(M::sequence),
            self.failed.iter().map(|(event, _)| event.sequence()),
            self.unreadable.iter().map(|event| event.summary.sequence),
            self.deferred.iter().map(|deferral| deferral.sequence),
            self.released.iter().copied(),
        )
    }

    /// Returns the sequences of the events that the receiver may have got.
    pub(in crate::relay) fn sent(&self) -> impl Iterator<Item = i64> {
        itertools::chain!(
            self.delivered.iter().map(M::sequence),
            self.failed.iter().map(|(event, _)| event.sequence()),
            self.deferred.iter().map(|deferral| deferral.sequence),
            self.errors.iter().map(|(sequence, _)| *sequence),
        )
    }

    pub(in crate::relay) fn is_empty(&self) -> bool {
        self.sequences().next().is_none()
    }

    pub(in crate::relay) fn add(&mut self, other: Self) {
        self.delivered.extend(other.delivered);
        self.failed.extend(other.failed);
        self.unreadable.extend(other.unreadable);
        self.deferred.extend(other.deferred);
        self.released.extend(other.released);
        self.interrupted += other.interrupted;
        self.errors.extend(other.errors);
        self.has_success |= other.has_success;
        self.outage = other.outage.or(self.outage.take());
        self.reports.extend(other.reports);
    }

    pub(in crate::relay) fn release(&mut self, events: impl IntoIterator<Item = M>) {
        self.released
            .extend(events.into_iter().map(|event| event.sequence()));
    }
}

/// Truncates an error's text, and escapes NUL, which PostgreSQL rejects in text.
pub(in crate::relay) fn storable_text(text: &str) -> String {
    text.replace('\0', "\\0")
        .chars()
        .take(MAX_ERROR_CHARS)
        .collect()
}

/// Returns a delivery's error and its causes for the log, without the receiver's response.
pub(in crate::relay) fn loggable_text(error: &DeliveryError) -> String {
    storable_text(&error.text())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_is_stored_but_not_logged() {
        let error = DeliveryError::failed("answered 422").answer("no such customer: Zoë");
        assert_eq!(
            error.text_with_answer(),
            "answered 422: no such customer: Zoë"
        );
        assert_eq!(loggable_text(&error), "answered 422");
    }

    #[test]
    fn error_texts_are_truncated_by_characters_and_escape_nul() {
        assert_eq!(storable_text("a\0b"), "a\\0b");
        assert_eq!(storable_text(&"é".repeat(5000)), "é".repeat(4000));
        #[derive(Debug, thiserror::Error)]
        #[error("")]
        struct Silent;
        assert!(DeliveryError::failed(Silent).text().ends_with("::Silent"));
    }
}
