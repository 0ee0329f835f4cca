//! A `hare_horizon.deleted_until` in the future, which shows that a direct relay is deleting the
//! topic's events on delivery. Nothing else raises a [horizon](crate::store::history::horizon) in
//! advance.

use std::time::Duration;

use sea_orm::prelude::DateTimeUtc;

/// How far ahead a relay raises a horizon.
pub(crate) const LEAD: Duration = Duration::from_secs(60);

/// Distinguishes a horizon that was raised in advance from one that was only rounded up.
const MIN_LEAD: Duration = Duration::from_secs(1);

/// Returns whether a horizon that was read at `now` has been raised in advance.
pub(crate) fn is_ahead(deleted_until: DateTimeUtc, now: DateTimeUtc) -> bool {
    deleted_until > now + MIN_LEAD
}
