//! Decodes a change into the consumer's own type, for a handler that lacks the entity.

use serde::de::DeserializeOwned;

use crate::error::Error;
use crate::inbox::change::ReceivedChange;
use crate::outbox::OutboxEvent;

/// Decodes `event`, whatever its label is. The error contains no values of the payload.
pub(super) fn decode<T: DeserializeOwned>(
    event: &impl OutboxEvent,
) -> Result<ReceivedChange<T>, Error> {
    let id = event.id();
    let mut change: ReceivedChange<T> = event.payload().parse().map_err(|error| {
        Error::cannot(
            format!("decode event {id} as a `ReceivedChange`"),
            format!(
                "{error}; if it is a change that the handler needs, make the row's type accept it, \
                 for example with `#[serde(default)]`, and otherwise delete its dead letter"
            ),
        )
    })?;
    // A consumer stores the producer's id as the idempotency key.
    let stored_id = || {
        event
            .idempotency_key()
            .map_or_else(|| id.to_string(), str::to_owned)
    };
    change.event_id.get_or_insert_with(stored_id);
    Ok(change)
}
