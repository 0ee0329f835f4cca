//! Determines whether events may have been deleted before a reader reached them.
//!
//! In the table, a deleted event looks the same as a rollback. Only the
//! [horizon](crate::store::horizon) distinguishes the two.

use chrono::TimeDelta;
use sea_orm::prelude::DateTimeUtc;

use crate::error::Error;
use crate::outbox::topics::TopicFilter;
use crate::store::Store;
use crate::store::horizon::Horizon;

/// Allows for events whose `created_at` is slightly out of sequence order, and for clock skew.
const MARGIN: TimeDelta = TimeDelta::seconds(5);

/// Returns true if an event of `topics` may have been deleted that was created after `since`, or at
/// any time for `None`. Call it after reading the events.
pub(super) async fn may_be_deleted(
    store: &Store,
    topics: &TopicFilter,
    since: Option<DateTimeUtc>,
) -> Result<bool, Error> {
    Ok(match store.horizon_of_topics(topics).await? {
        Horizon::None => false,
        Horizon::At(horizon) => since.is_none_or(|since| since - horizon <= MARGIN),
        Horizon::Unreadable => true,
    })
}
