//! The `releases_key` that marks a published event as *expired*: past its retention, and kept only
//! because a subscription still needs it.
//!
//! The column is otherwise true only on a dead letter that releases its ordering key.

use crate::store::sql::{Fragment, sql};

/// Returns the assignment that marks a published event as expired.
pub(crate) fn assignment() -> Fragment {
    Fragment::text("releases_key = TRUE")
}

/// Returns the condition that the event `o`, which must be published, has not expired.
pub(crate) fn is_unexpired() -> Fragment {
    Fragment::text("NOT o.releases_key")
}

/// Like [`is_unexpired`], for an event `o` in any state.
pub(crate) fn is_unpublished_or_unexpired() -> Fragment {
    sql!(
        "(o.published_at IS NULL OR {is_unexpired})",
        is_unexpired = is_unexpired()
    )
}

/// Returns the condition that the event `x` of an `{event_join}` has neither expired nor been
/// deleted.
pub(crate) fn is_joined_and_unexpired() -> Fragment {
    Fragment::text("NOT COALESCE(x.releases_key, TRUE)")
}
