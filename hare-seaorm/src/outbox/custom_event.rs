//! [`CustomEvent`], a payload type that states its topic.

use serde::Serialize;

use super::message::OutboxMessage;
use crate::error::Error;

/// The payload of a custom event, with its topic.
pub trait CustomEvent {
    /// The topic of these events.
    const TOPIC: &'static str;

    /// Creates a message with this payload, for the built-in outbox.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`OutboxMessage::new`].
    fn to_message(&self) -> Result<OutboxMessage, Error>
    where
        Self: Serialize,
    {
        OutboxMessage::new(Self::TOPIC, self)
    }
}
