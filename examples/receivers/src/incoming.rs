//! Stores the messages of a broker in the local outbox, from which subscriptions deliver them.

use hare_seaorm::json::JsonText;
use hare_seaorm::{Error, OutboxMessage, outbox};
use sea_orm::DatabaseConnection;
use serde_json::json;

/// The parts of a message that all transports have.
#[derive(Default, Clone, Copy)]
pub struct Message<'a> {
    pub id: Option<&'a str>,
    pub topic: Option<&'a str>,
    pub ordering_key: Option<&'a str>,
    pub body: &'a [u8],
}

/// Stores a message, unless it is a duplicate. Acknowledge it only if this succeeds.
///
/// An invalid message becomes a dead letter, because redelivering it would block the queue.
pub async fn store(db: &DatabaseConnection, message: Message<'_>) -> Result<(), Error> {
    match enqueue(db, message).await {
        Err(error @ Error::Validation { .. }) => {
            // The escapes make any bytes valid in a payload.
            let body = message.body.escape_ascii().to_string();
            let report = json!({"error": format!("{error:?}"), "body": body});
            let invalid = OutboxMessage::new("received.invalid", &report)?.max_attempts(1);
            outbox::enqueue(db, invalid).await.map(drop)
        }
        result => result,
    }
}

/// Fails with `Error::Validation` if the body is not JSON, or the topic or the id is missing.
///
/// The prefixes keep the event apart from local ones. A key can have 255 characters, and cutting it
/// keeps the order. No header is copied, because the library interprets those named `hare-*`.
async fn enqueue(db: &DatabaseConnection, message: Message<'_>) -> Result<(), Error> {
    let payload = JsonText::from_text(str::from_utf8(message.body).unwrap_or_default())?;
    let topic = message.topic.map(|topic| format!("received.{topic}"));
    let mut event = OutboxMessage::new(topic.unwrap_or_default(), &payload)?
        .idempotency_key(message.id.unwrap_or_default());
    if let Some(key) = message.ordering_key {
        event = event.ordering_key(format!("received:{key:.246}"));
    }
    outbox::enqueue(db, event).await.map(drop)
}
