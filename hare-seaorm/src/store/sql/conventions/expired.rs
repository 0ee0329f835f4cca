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
pub(crate) fn unexpired_condition() -> Fragment {
    Fragment::text("NOT o.releases_key")
}

/// Like [`unexpired_condition`], for an event `o` in any state.
pub(crate) fn unpublished_or_unexpired_condition() -> Fragment {
    sql!(
        "(o.published_at IS NULL OR {is_unexpired})",
        is_unexpired = unexpired_condition()
    )
}

/// Returns the condition that the event `x` of an `{event_join}` has neither expired nor been
/// deleted.
pub(crate) fn joined_and_unexpired_condition() -> Fragment {
    Fragment::text("NOT COALESCE(x.releases_key, TRUE)")
}
