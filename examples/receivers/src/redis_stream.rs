//! A consumer for a Redis stream.

use redis::streams::{StreamReadOptions, StreamReadReply};
use redis::{AsyncCommands, AsyncConnectionConfig};
use sea_orm::DatabaseConnection;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::BoxError;
use crate::incoming::{Message, store};

/// The JSON in the `event` field of a stream entry.
#[derive(Deserialize)]
struct Event {
    id: String,
    topic: String,
    ordering_key: Option<String>,
    payload: Box<RawValue>,
}

/// Consumes a stream as a member of a consumer group.
pub async fn receive(db: &DatabaseConnection, url: &str, stream: &str) -> Result<(), BoxError> {
    let group = "reminders";
    let consumer = "1"; // each process needs a unique, stable consumer name
    let config = AsyncConnectionConfig::new().set_response_timeout(None); // allow blocking reads
    let mut redis = redis::Client::open(url)?
        .get_multiplexed_async_connection_with_config(&config)
        .await?;
    let created: redis::RedisResult<()> = redis.xgroup_create_mkstream(stream, group, "0").await;
    // `BUSYGROUP` means that the group already exists.
    if let Err(error) = created
        && error.code() != Some("BUSYGROUP")
    {
        return Err(error.into());
    }
    let options = StreamReadOptions::default()
        .group(group, consumer)
        .count(100)
        .block(5_000);
    // Read this consumer's unacknowledged entries ("0") until there are none, then new ones (">").
    let mut start_id = "0";
    loop {
        let reply: Option<StreamReadReply> = redis
            .xread_options(&[stream], &[start_id], &options)
            .await?;
        let entries = reply
            .into_iter()
            .flat_map(|reply| reply.keys)
            .flat_map(|key| key.ids);
        let mut is_empty = true;
        for entry in entries {
            is_empty = false;
            let field: Vec<u8> = entry.get("event").unwrap_or_default();
            let event = serde_json::from_slice::<Event>(&field);
            let message = match &event {
                Ok(event) => Message {
                    id: Some(&event.id),
                    topic: Some(&event.topic),
                    ordering_key: event.ordering_key.as_deref(),
                    body: event.payload.get().as_bytes(),
                },
                // Without an id, it is stored as an invalid message.
                Err(_) => Message {
                    body: &field,
                    ..Message::default()
                },
            };
            store(db, message).await?;
            let _: i32 = redis.xack(stream, group, &[&entry.id]).await?;
        }
        if is_empty {
            start_id = ">";
        }
    }
}
