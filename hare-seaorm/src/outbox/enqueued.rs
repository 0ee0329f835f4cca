//! The result of enqueueing a message.

use crate::store::schedule::Cancellation;

/// The result of enqueueing one message with [`enqueue`](super::enqueue()) or
/// [`enqueue_many`](super::enqueue_many()).
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Enqueued<M> {
    /// The stored event. A successor that is not [new](Self::is_new) is not stored.
    pub event: M,
    /// Whether this call wrote the event.
    ///
    /// It is false if the message's idempotency key was already in use, and `event` is then the
    /// existing event, unchanged. It is also false for a handler's
    /// [successor](super::OutboxMessage::schedule_key) that is superseded, or that an earlier call
    /// has scheduled and a relay has already claimed.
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
