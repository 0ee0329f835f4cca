//! A pause of delivery, as operators see it.

use sea_orm::prelude::DateTimeUtc;
use serde::Serialize;

use super::serialize;
use super::topics::TopicPattern;

/// An active pause, returned by [`OutboxAdmin::pauses`](crate::admin::OutboxAdmin::pauses).
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct TopicPause {
    /// The paused topic, or a prefix pattern such as `mail.*`.
    pub topic: String,
    /// When the pause started.
    #[serde(serialize_with = "serialize::time")]
    pub since: DateTimeUtc,
    /// When the pause expires, or `None` if it lasts until the topic is resumed.
    #[serde(serialize_with = "serialize::optional_time")]
    pub until: Option<DateTimeUtc>,
    /// The operator who paused the topic. For a replay, this is the name of its relay.
    pub operator: Option<String>,
    /// The reason that the operator gave.
    pub reason: Option<String>,
    /// Whether the pause belongs to a [replay](crate::OutboxRelay::replay), and ends with it.
    pub is_replay: bool,
    /// The subscription that is paused, or `None` if the pause applies to the whole outbox.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subscription: Option<String>,
}

impl TopicPause {
    /// Returns `true` if the pause applies to `topic`.
    pub fn includes(&self, topic: &str) -> bool {
        TopicPattern::parse_stored(&self.topic).is_ok_and(|pattern| pattern.matches(topic))
    }
}
