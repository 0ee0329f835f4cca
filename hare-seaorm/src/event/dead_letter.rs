//! The summary of a dead letter that listings return, and the filter that selects dead letters.

use sea_orm::prelude::DateTimeUtc;
use serde::Serialize;
use uuid::Uuid;

use super::serialize;

/// A summary of a dead letter, which is an event that has failed its last attempt.
///
/// The summary omits the payload and headers, which may be large or impossible to decode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct DeadLetter {
    /// The subscription in which the event is a dead letter, or `None` for the outbox table.
    #[serde(skip_serializing_if = "Option::is_none")]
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
    #[serde(serialize_with = "serialize::time")]
    pub created_at: DateTimeUtc,
    /// When the event became a dead letter.
    #[serde(serialize_with = "serialize::time")]
    pub dead_lettered_at: DateTimeUtc,
    /// The number of failed attempts.
    pub attempts: i32,
    /// The error message of the last failed attempt.
    #[serde(serialize_with = "serialize::optional_error")]
    pub last_error: Option<String>,
    /// Whether later events of the ordering key are delivered without this one.
    pub releases_key: bool,
}

/// Selects dead letters, or [retrying events](crate::admin::RetryingEvents), by topic or id. An
/// event must match every condition that is set.
///
/// ```
/// use hare_seaorm::relay::DeadLetterFilter;
///
/// let everything = DeadLetterFilter::all();
/// let mail = DeadLetterFilter::all().topics(["mail.*"]);
/// # let _ = (everything, mail);
/// ```
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[must_use]
pub struct DeadLetterFilter {
    pub(crate) topics: Option<Vec<String>>,
    pub(crate) ids: Option<Vec<Uuid>>,
}

impl DeadLetterFilter {
    /// Creates a filter that matches every dead letter of the handle's topics.
    pub fn all() -> Self {
        Self::default()
    }

    /// Restricts the filter to topics that match one of the patterns.
    ///
    /// The patterns have the same syntax as for
    /// [`OutboxRelay::topics`](crate::OutboxRelay::topics). The list must not be empty.
    ///
    /// Each call replaces the patterns of the previous call, so pass them all at once.
    pub fn topics<T: Into<String>>(mut self, patterns: impl IntoIterator<Item = T>) -> Self {
        self.topics = Some(patterns.into_iter().map(Into::into).collect());
        self
    }

    /// Restricts the filter to these event ids.
    ///
    /// At most 10,000 ids are allowed. An empty list matches nothing.
    ///
    /// Each call replaces the previous one.
    pub fn ids(mut self, ids: impl IntoIterator<Item = Uuid>) -> Self {
        self.ids = Some(ids.into_iter().collect());
        self
    }
}
