//! The summary of a dead letter that listings return.

use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

/// A summary of a dead letter, which is an event that has failed its last attempt.
///
/// The summary omits the payload and headers, which may be large or impossible to decode.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeadLetter {
    /// The subscription in which the event is a dead letter, in a list of
    /// [all subscriptions](crate::admin::AllSubscriptions::list_dead_letters). It is `None` for the
    /// outbox table, and in the list of a single queue.
    pub subscription: Option<String>,
    /// The event's sequence number, which is also the cursor for the next page.
    pub sequence: i64,
    /// The event's id.
    pub id: Uuid,
    /// The event's topic.
    pub topic: String,
    /// The event's ordering key. The dead letter blocks this key unless
    /// [`releases_key`](Self::releases_key) is true.
    pub ordering_key: Option<String>,
    /// When the event was written.
    pub created_at: DateTimeUtc,
    /// When the event became a dead letter.
    pub dead_lettered_at: DateTimeUtc,
    /// The number of failed attempts.
    pub attempts: i32,
    /// The error message of the last failed attempt.
    pub last_error: Option<String>,
    /// Whether later events of the ordering key are delivered without this one.
    pub releases_key: bool,
}
