//! The size and time span of an audit log.

use sea_orm::prelude::DateTimeUtc;
use serde::Serialize;

use super::serialize;

/// The number and time span of the changes in an audit log, or in one of its topics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct RecordedChanges {
    /// The number of changes, including erased ones.
    #[serde(rename = "changes")]
    pub count: u64,
    /// When the oldest change was recorded, or `None` if there are no changes.
    #[serde(
        rename = "oldest_change_at",
        serialize_with = "serialize::optional_time"
    )]
    pub oldest_at: Option<DateTimeUtc>,
    /// When the newest change was recorded, or `None` if there are no changes.
    #[serde(
        rename = "newest_change_at",
        serialize_with = "serialize::optional_time"
    )]
    pub newest_at: Option<DateTimeUtc>,
}

impl RecordedChanges {
    /// Adds the count of `other`, and widens the time span to include the span of `other`.
    pub(crate) fn add(&mut self, other: &Self) {
        self.count += other.count;
        // Avoid `Option::min`, which would prefer `None` to any time.
        self.oldest_at = self.oldest_at.into_iter().chain(other.oldest_at).min();
        self.newest_at = self.newest_at.max(other.newest_at);
    }
}
