//! The summary of an event that listings return.

use sea_orm::prelude::DateTimeUtc;
use serde::Serialize;
use uuid::Uuid;

use super::Status;
use super::serialize;
use crate::json::JsonText;

/// A summary of an event, as of the time it was read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct ListedEvent {
    /// The event's sequence number.
    pub sequence: i64,
    /// The event's id.
    pub id: Uuid,
    /// The event's topic.
    pub topic: String,
    /// The event's ordering key.
    pub ordering_key: Option<String>,
    /// When the event was written.
    #[serde(serialize_with = "serialize::time")]
    pub created_at: DateTimeUtc,
    /// The event's delivery status.
    pub status: Status,
    /// The number of failed attempts.
    pub attempts: i32,
    /// The error message of the last failed attempt, deferral or outage.
    #[serde(serialize_with = "serialize::optional_error")]
    pub last_error: Option<String>,
    /// The payload, or `None` if it was not requested or is not valid JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub payload: Option<JsonText>,
}
