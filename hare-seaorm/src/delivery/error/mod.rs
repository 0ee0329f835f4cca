//! The error that a delivery returns for an event that it did not deliver.

mod wrapped;

use std::any::{Any, type_name};
use std::collections::HashSet;
use std::error::Error as StdError;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use uuid::Uuid;

use crate::error::panic_message;
use crate::logs::redaction::redact;

/// The upper bound for a delay that a receiver requests with [`DeliveryError::retry_after`].
pub(crate) const MAX_RETRY_AFTER: Duration = Duration::from_hours(1);

/// The shortest wait for a throttled event. A wait of zero would make the sender spin.
const MIN_THROTTLE_DELAY: Duration = Duration::from_millis(10);

/// The reason why an event was not delivered.
///
/// The constructor determines what the relay does next:
///
/// | Constructor | Meaning | Counts as an attempt |
/// |---|---|---|
/// | [`failed`](Self::failed) | The receiver rejected this event | Yes |
/// | [`unavailable`](Self::unavailable) | The receiver cannot accept any event | No |
/// | [`busy`](Self::busy) | The receiver reported an outage | Only if it accepts a later event |
/// | [`throttled`](Self::throttled) | This event must wait, but others may be sent | No |
/// | [`not_started`](Self::not_started) | The relay did not allow the send to start | No |
///
/// An `unavailable`, `busy` or `throttled` error does count as an attempt once the event has waited
/// for longer than the relay's `max_unavailable`.
///
/// A handler can return this error inside another one, such as an `anyhow::Error` or an enum that
/// derives `thiserror::Error`. The outermost `DeliveryError` among the sources and the formatted
/// fields then determines the kind. That includes SeaORM's `TransactionError`, although it has no
/// `source`. Of the causes inside it, only those of an `anyhow::Error` or a `DeliveryError` are
/// found.
///
/// The relay logs the message with its chain of sources, stores that text in the event's
/// `last_error` and passes it to observers. It keeps only the scheme, host and port of each URL,
/// and no value of `password=`. Keep other secrets and payloads out of all these messages.
pub struct DeliveryError {
    pub(super) source: Box<dyn StdError + Send + Sync>,
    /// The type name of `source`. It is shown instead of a blank error message.
    type_name: &'static str,
    kind: Kind,
    is_untried: bool,
    is_permanent: bool,
    /// Whether the receiver has declined all further events.
    is_gone: bool,
    is_aborted: bool,
    is_timeout: bool,
    /// Whether it is the result of a batch handler's call that had several events.
    is_shared: bool,
    /// The ids from [`for_events`](Self::for_events).
    events: Option<Arc<HashSet<Uuid>>>,
    retry_after: Option<Duration>,
    /// The text of the receiver's response. It can quote the payload, so it must not be logged.
    answer: Option<String>,
    pub(super) report: Option<serde_json::Value>,
}

impl fmt::Display for DeliveryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        wrapped::report_formatted(self);
        write!(f, "{}", self.source)
    }
}

impl fmt::Debug for DeliveryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        wrapped::report_formatted(self);
        f.debug_struct("DeliveryError")
            .field("source", &self.source)
            .field("kind", &self.kind)
            .field("is_permanent", &self.is_permanent)
            .field("is_untried", &self.is_untried)
            .field("retry_after", &self.retry_after)
            .field("answer", &self.answer)
            .field("report", &self.report)
            .finish_non_exhaustive()
    }
}

impl StdError for DeliveryError {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        Some(&*self.source)
    }
}

/// The class of a [`DeliveryError`]. Each variant corresponds to one of the error's constructors.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Failed,
    Unavailable,
    /// The receiver responded with an outage, which the event itself may have caused.
    Busy,
    Throttled,
    NotStarted,
}

impl DeliveryError {
    /// Creates an error for an event that the receiver rejected or did not acknowledge in time.
    ///
    /// The relay counts an attempt and retries the event with backoff.
    pub fn failed<S: Into<Box<dyn StdError + Send + Sync>>>(source: S) -> Self {
        Self::new(Kind::Failed, source)
    }

    /// Creates an error for a receiver that cannot accept any event, for example because it is
    /// unreachable.
    ///
    /// The relay starts no further send to the receiver, releases its events and waits for it to
    /// recover. It counts no attempt until an event has waited for longer than the relay's
    /// `max_unavailable`.
    #[doc(alias = "outage")]
    pub fn unavailable<S: Into<Box<dyn StdError + Send + Sync>>>(source: S) -> Self {
        Self::new(Kind::Unavailable, source)
    }

    /// Creates an error for a receiver that reported a temporary outage, such as HTTP 502 or 503.
    ///
    /// The relay treats this like [`unavailable`](Self::unavailable), but allows for the
    /// possibility that the event itself caused the error. If the receiver accepts a later event in
    /// the meantime, this event counts as failed. If the receiver accepts no later event, the
    /// relay probes the receiver with a different event.
    ///
    /// The remaining events of the batch are still sent, unless you also set
    /// [`retry_after`](Self::retry_after).
    pub fn busy<S: Into<Box<dyn StdError + Send + Sync>>>(source: S) -> Self {
        Self::new(Kind::Busy, source)
    }

    /// Creates an error for an event that must wait for `wait`, for example because its tenant has
    /// exceeded a rate limit.
    ///
    /// The relay defers this event by `wait`, capped at one hour, and counts no attempt. It keeps
    /// sending the receiver's other events, except the later events of the same ordering key. Once
    /// it has been deferred for the relay's `max_unavailable`, the error counts as an attempt.
    /// A deferred event is listed as retrying, and its `last_error` starts with `deferred: `.
    ///
    /// If the limit applies to all events of the receiver, use [`unavailable`](Self::unavailable)
    /// with [`retry_after`](Self::retry_after) instead. In a batch handler, the error defers all
    /// events of the call, unless you select some with [`for_events`](Self::for_events).
    ///
    /// ```
    /// use hare_seaorm::delivery::DeliveryError;
    /// use std::time::Duration;
    ///
    /// let wait = Duration::from_secs(30);
    /// let error = DeliveryError::throttled("the tenant has used up its quota", wait);
    /// assert!(error.is_throttled() && !error.is_unavailable());
    /// assert_eq!(error.wait(), Some(wait));
    /// ```
    #[doc(alias = "snooze", alias = "defer", alias = "429")]
    pub fn throttled<S: Into<Box<dyn StdError + Send + Sync>>>(source: S, wait: Duration) -> Self {
        Self::new(Kind::Throttled, source).retry_after(wait)
    }

    /// Creates an error for an event that was not sent because the relay is stopping, has lost the
    /// lease, or has paused the receiver after it reported an outage.
    ///
    /// Return this from [`deliver_batch`](super::OutboxDelivery::deliver_batch) if
    /// [`BatchLimits::may_start`](super::BatchLimits::may_start) returns `false`. The relay
    /// releases the event and counts no attempt. You can also return this error for an event that
    /// follows an undelivered event of the same ordering key.
    ///
    /// If you return this error for any other reason, the relay counts a failed attempt.
    pub fn not_started() -> Self {
        Self::new(
            Kind::NotStarted,
            "the event was not sent: the relay is stopping, has lost the lease \
             or is waiting for the receiver",
        )
    }

    /// Creates the failure of an event whose call timed out, panicked or returned the wrong number
    /// of results.
    pub(super) fn aborted(message: String) -> Self {
        Self {
            is_aborted: true,
            ..Self::failed(message)
        }
    }

    /// Returns `true` if the error was created with [`aborted`](Self::aborted).
    pub(crate) fn is_aborted(&self) -> bool {
        self.is_aborted
    }

    /// Marks the error as the result of a call that the relay has cancelled after its timeout.
    pub(super) fn timed_out(mut self) -> Self {
        self.is_timeout = true;
        self
    }

    /// Returns `true` if the error was marked with [`timed_out`](Self::timed_out).
    pub(crate) fn is_timeout(&self) -> bool {
        self.is_timeout
    }

    /// Marks the error as status 410, with which a receiver declines all further events.
    #[cfg(feature = "webhook")]
    pub(super) fn gone(mut self) -> Self {
        self.is_gone = true;
        self
    }

    pub(crate) fn is_gone(&self) -> bool {
        self.is_gone
    }

    /// Marks the error as the result of one call that had this many events.
    pub(super) fn shared_by(mut self, events: usize) -> Self {
        self.is_shared = events > 1;
        self
    }

    /// Returns `true` if another event of the same call may have caused the error.
    pub(crate) fn is_shared(&self) -> bool {
        self.is_shared
    }

    /// Returns a copy that has only the text of the sources.
    fn with_text_only(&self) -> Self {
        Self {
            source: self.unredacted_text().into(),
            events: self.events.clone(),
            answer: self.answer.clone(),
            report: self.report.clone(),
            ..*self
        }
    }

    /// Like [`with_text_only`](Self::with_text_only), but without the report.
    pub(super) fn flattened(&self) -> Self {
        Self {
            report: None,
            ..self.with_text_only()
        }
    }

    /// Returns `error` unchanged if it is a `DeliveryError`. Otherwise `error` becomes the source
    /// of one that is like the `DeliveryError` inside it, or else [`failed`](Self::failed).
    pub(super) fn from_any<E: Into<Box<dyn StdError + Send + Sync>>>(error: E) -> Self {
        Self::from_boxed(error.into(), type_name::<E>())
    }

    fn from_boxed(error: Box<dyn StdError + Send + Sync>, type_name: &'static str) -> Self {
        match error.downcast::<Self>() {
            Ok(error) => *error,
            Err(source) => {
                let inner = wrapped::find(&*source).unwrap_or_else(|| Self::failed(""));
                Self {
                    source,
                    type_name,
                    ..inner
                }
            }
        }
    }

    fn new<S: Into<Box<dyn StdError + Send + Sync>>>(kind: Kind, source: S) -> Self {
        Self {
            source: source.into(),
            type_name: type_name::<S>(),
            kind,
            is_untried: false,
            is_permanent: false,
            is_gone: false,
            is_aborted: false,
            is_timeout: false,
            is_shared: false,
            events: None,
            retry_after: None,
            answer: None,
            report: None,
        }
    }

    /// Sets the minimum delay that the receiver requested, for example with `Retry-After`.
    ///
    /// For a failed event, the requested delay is capped at the relay's `retry_max`, or at the
    /// longest of its `retry_delays` if that is longer. For an unavailable receiver, the relay
    /// sends nothing during the delay, which is capped at one hour. For a
    /// [throttled](Self::throttled) event, this replaces the delay.
    #[doc(alias = "backoff", alias = "rate limit")]
    #[must_use]
    pub fn retry_after(mut self, wait: Duration) -> Self {
        self.retry_after = Some(wait);
        self
    }

    /// Limits the error of a [batch handler](crate::Subscription::batch_size) to the events with
    /// these ids.
    ///
    /// The relay defers or fails only those, and calls the handler again with the other events,
    /// except for the later ones of the same ordering keys. No event of the failed call counts as
    /// delivered, so return the error before you process any. Name all affected events at once,
    /// because each such error costs another call.
    ///
    /// This applies to [`throttled`](Self::throttled) and [`failed`](Self::failed) errors. It has
    /// no effect if the call has none of the events, or in a replay.
    ///
    /// ```
    /// use hare_seaorm::{DeliveryError, outbox};
    /// use std::time::Duration;
    ///
    /// # fn is_ready(_: &outbox::Model) -> bool { true }
    /// async fn index(events: Vec<outbox::Model>) -> Result<(), DeliveryError> {
    ///     let late = Vec::from_iter(events.iter().filter(|it| !is_ready(it)).map(|it| it.id));
    ///     if !late.is_empty() {
    ///         let error = DeliveryError::throttled("not ready", Duration::from_secs(60));
    ///         return Err(error.for_events(late));
    ///     }
    ///     println!("indexing {} events", events.len());
    ///     Ok(())
    /// }
    /// ```
    #[doc(alias = "partial batch failure", alias = "batch item failures")]
    #[must_use]
    pub fn for_events(mut self, ids: impl IntoIterator<Item = Uuid>) -> Self {
        self.events = Some(Arc::new(ids.into_iter().collect()));
        self
    }

    /// Returns `true` if [`for_events`](Self::for_events) limits the error to the event `id`.
    pub(crate) fn is_for(&self, id: Uuid) -> bool {
        matches!(self.kind, Kind::Failed | Kind::Throttled)
            && self.events.as_ref().is_some_and(|ids| ids.contains(&id))
    }

    /// Marks a failure in which the event was never sent, for example because a circuit breaker is
    /// open.
    ///
    /// The failure counts as an attempt, so that no event waits forever for a dead receiver.
    /// However, the event gets ten attempts beyond the usual maximum before such a failure turns it
    /// into a dead letter. Each retry waits for at least [`retry_after`](Self::retry_after), capped
    /// at one hour.
    ///
    /// On a [throttled](Self::throttled) error, the mark takes effect only when the error counts as
    /// an attempt.
    #[doc(alias = "circuit open")]
    #[must_use]
    pub fn untried(mut self) -> Self {
        self.is_untried = true;
        self
    }

    /// Marks a failure as permanent, so that the event becomes a dead letter without a backoff.
    ///
    /// Use this if the receiver no longer exists or will never accept the event. An operator can
    /// still retry the dead letter.
    ///
    /// If the relay has claimed the event together with earlier events of its ordering key, it
    /// first sends the event once more, without counting an attempt.
    ///
    /// ```
    /// use hare_seaorm::delivery::DeliveryError;
    ///
    /// let error = DeliveryError::failed("the customer has disabled the webhook").permanent();
    /// assert!(error.is_permanent());
    /// ```
    #[doc(alias = "non-retryable", alias = "fatal", alias = "DLQ")]
    #[must_use]
    pub fn permanent(mut self) -> Self {
        self.is_permanent = true;
        self
    }

    /// Attaches the text of the receiver's response.
    ///
    /// The relay appends the text to the error message in the event's `last_error` and for
    /// observers. It does not log the text, because a response can quote the payload.
    #[doc(alias = "response")]
    #[must_use]
    pub fn answer(mut self, text: impl Into<String>) -> Self {
        self.answer = Some(text.into());
        self
    }

    /// Attaches a report, which the relay stores in the
    /// [`report_column`](super::OutboxDelivery::report_column).
    #[must_use]
    pub fn report(mut self, report: serde_json::Value) -> Self {
        self.report = Some(report);
        self
    }

    /// Removes and returns the attached report.
    pub(crate) fn take_report(&mut self) -> Option<serde_json::Value> {
        self.report.take()
    }

    /// Returns `true` if the error is marked as [`untried`](Self::untried).
    pub fn is_untried(&self) -> bool {
        self.is_untried
    }

    /// Returns `true` if the error is marked as [`permanent`](Self::permanent).
    pub fn is_permanent(&self) -> bool {
        self.is_permanent
    }

    /// Returns `true` if the error was created with [`unavailable`](Self::unavailable) or
    /// [`busy`](Self::busy).
    pub fn is_unavailable(&self) -> bool {
        matches!(self.kind, Kind::Unavailable | Kind::Busy)
    }

    /// Returns `true` if the error was created with [`busy`](Self::busy).
    pub fn is_busy(&self) -> bool {
        self.kind == Kind::Busy
    }

    /// Returns `true` if the error was created with [`throttled`](Self::throttled).
    pub fn is_throttled(&self) -> bool {
        self.kind == Kind::Throttled
    }

    /// Returns `true` if no further send to the receiver may start, even in the same batch.
    ///
    /// A [`busy`](Self::busy) error without a requested delay does not stop sends. The relay needs
    /// the results of the later events to determine whether this event caused the error.
    pub(crate) fn stops_sends(&self) -> bool {
        match self.kind {
            Kind::Unavailable => true,
            Kind::Busy => self.retry_after.is_some(),
            Kind::Failed | Kind::Throttled | Kind::NotStarted => false,
        }
    }

    /// Reclassifies the error as [`throttled`](Self::throttled) for `wait`.
    #[cfg(feature = "webhook")]
    pub(super) fn into_throttled(mut self, wait: Duration) -> Self {
        self.kind = Kind::Throttled;
        self.retry_after(wait)
    }

    /// Reclassifies the error as [`failed`](Self::failed), so that it counts as an attempt.
    pub(super) fn into_failed(mut self) -> Self {
        self.kind = Kind::Failed;
        self
    }

    /// Turns a [`busy`](Self::busy) error into a failure if its destination has accepted a later
    /// send. The destination is then working, so the event itself caused the error.
    pub(crate) fn resolve_busy(self, has_accepted_later: bool) -> Self {
        if self.is_busy() && has_accepted_later {
            self.into_failed()
        } else {
            self
        }
    }

    /// Returns `true` if the error was created with [`not_started`](Self::not_started).
    pub fn is_not_started(&self) -> bool {
        self.kind == Kind::NotStarted
    }

    /// Returns the delay that was set with [`retry_after`](Self::retry_after) or
    /// [`throttled`](Self::throttled).
    pub fn wait(&self) -> Option<Duration> {
        self.retry_after
    }

    /// Returns how long a throttled event waits before it is sent again.
    pub(crate) fn throttle_delay(&self) -> Duration {
        let requested = self.retry_after.unwrap_or_default();
        requested.clamp(MIN_THROTTLE_DELAY, MAX_RETRY_AFTER)
    }

    /// Returns the message with its chain of sources, or the type name of the source if they are
    /// all blank. Secrets are [redacted](redact).
    pub(crate) fn text(&self) -> String {
        redact(&self.unredacted_text())
    }

    fn unredacted_text(&self) -> String {
        let text = wrapped::with_causes(&*self.source);
        if text.trim().is_empty() {
            self.type_name.to_owned()
        } else {
            text
        }
    }

    /// Removes the receiver's response, which can quote the payload. Replaces the source with its
    /// [`text`](Self::text), if that omits a secret.
    pub(crate) fn redacted(mut self) -> Self {
        (self.answer, self.report) = (None, None);
        if self.text() != self.unredacted_text() {
            self.source = self.text().into();
        }
        self
    }

    /// Returns [`text`](Self::text), followed by the receiver's response if one was attached with
    /// [`answer`](Self::answer).
    ///
    /// The result is meant for `last_error` and observers. It can quote the payload, so it must not
    /// be logged.
    pub(crate) fn text_with_answer(&self) -> String {
        match &self.answer {
            // The response can echo a part of a URL that is in the message.
            Some(answer) => redact(&format!("{}: {answer}", self.unredacted_text())),
            None => self.text(),
        }
    }
}

/// Returns the error message for a panic that was caught in a delivery.
pub(crate) fn panic_text(panic: &(dyn Any + Send)) -> String {
    format!("the delivery panicked: {}", panic_message(panic))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_of_a_panic_is_redacted() {
        assert_eq!(panic_message(&"no https://h/s3cret"), "no https://h/…");
    }

    #[test]
    fn only_an_outage_of_the_whole_receiver_stops_sends() {
        let wait = Duration::from_secs(1);
        for (error, stops_sends) in [
            (DeliveryError::unavailable(""), true),
            (DeliveryError::busy("").retry_after(wait), true),
            (DeliveryError::busy(""), false),
            (DeliveryError::throttled("", wait), false),
            (DeliveryError::failed("").retry_after(wait), false),
            (DeliveryError::not_started(), false),
        ] {
            assert_eq!(error.stops_sends(), stops_sends, "{error:?}");
        }
    }
}
