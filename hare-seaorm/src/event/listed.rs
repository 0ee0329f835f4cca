//! The summary of an event that listings return.

use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

use super::Status;
use crate::json::JsonText;

/// A summary of an event, as of the time it was read.
#[derive(Debug, Clone, PartialEq, Eq)]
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
    pub created_at: DateTimeUtc,
    /// The event's delivery status.
    pub status: Status,
    /// The number of failed attempts.
    pub attempts: i32,
    /// The error message of the last failed attempt, deferral or outage.
    pub last_error: Option<String>,
    /// The payload, or `None` if it was not requested or is not valid JSON.
    pub payload: Option<JsonText>,
}
