//! The result of enqueueing a message.

use crate::store::schedule::Cancellation;

/// The result of enqueueing one message with [`enqueue`](super::enqueue()) or
/// [`enqueue_many`](super::enqueue_many()).
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Enqueued<M> {
    /// The stored event.
    pub event: M,
    /// Whether this call wrote the event.
    ///
    /// If false, the idempotency key was already in use, and `event` is the existing event,
    /// unchanged.
    pub is_new: bool,
    /// What happened to the previous event with the message's
    /// [schedule key](super::OutboxMessage::schedule_key).
    ///
    /// It is [`NotFound`](Cancellation::NotFound) without such a key, and for a duplicate.
    pub replaced: Cancellation,
}
