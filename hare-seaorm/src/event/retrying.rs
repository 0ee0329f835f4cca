//! The summary of a retrying event that listings return.

use sea_orm::prelude::DateTimeUtc;
use serde::Serialize;
use uuid::Uuid;

use super::serialize;

/// A summary of a pending event that has failed or was deferred, without its payload and headers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct RetryingEvent {
    /// The subscription in which the event is retrying, or `None` for the outbox table.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subscription: Option<String>,
    /// The event's sequence number, which is also the cursor for the next page.
    pub sequence: i64,
    /// The event's id.
    pub id: Uuid,
    /// The event's topic.
    pub topic: String,
    /// The ordering key that the event blocks.
    pub ordering_key: Option<String>,
    /// When the event was written.
    #[serde(serialize_with = "serialize::time")]
    pub created_at: DateTimeUtc,
    /// The number of failed attempts. A deferral does not count.
    pub attempts: i32,
    /// The error message of the last failed attempt, deferral or outage.
    #[serde(serialize_with = "serialize::optional_error")]
    pub last_error: Option<String>,
    /// When the next attempt is due, or `None` if it is due as soon as no earlier event blocks it.
    #[serde(serialize_with = "serialize::optional_time")]
    pub next_attempt_at: Option<DateTimeUtc>,
    /// Whether the event is in flight: a relay holds a lease that has not expired.
    #[serde(rename = "leased")]
    pub is_leased: bool,
}
