//! The result of enqueueing a message.

use crate::store::schedule::Cancellation;

/// The result of enqueueing one message with [`enqueue`](super::enqueue()) or
/// [`enqueue_many`](super::enqueue_many()).
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Enqueued<M> {
    /// The stored event. If the message [is superseded](Self::is_superseded), it is not stored.
    pub event: M,
    /// Whether this call wrote the event.
    ///
    /// If false, the message is superseded, or its idempotency key was already in use. In the
    /// second case, `event` is the existing event, unchanged.
    pub is_new: bool,
    /// What happened to the previous events with the message's
    /// [schedule key](super::OutboxMessage::schedule_key).
    ///
    /// It is [`NotFound`](Cancellation::NotFound) without such a key, and unless the event is new.
    pub replaced: Cancellation,
    /// Whether the event was not written, because the caller handles an event of the same schedule
    /// key that the application has since cancelled or replaced.
    pub is_superseded: bool,
}

impl<M> Enqueued<M> {
    /// Returns the result of a message that has replaced nothing.
    pub(super) fn new(event: M, is_new: bool) -> Self {
        Self {
            event,
            is_new,
            replaced: Cancellation::NotFound,
            is_superseded: false,
        }
    }
}
