//! How an event's row records a deferral: a delay that the relay imposes without counting an
//! attempt.
//!
//! A deferral sets `next_attempt_at` and `last_error`, and can leave `attempts` at 0. A dead letter
//! that an operator has retried looks the same, so a deferral marks `last_error` with a prefix.

/// The start of the `last_error` of a deferred event. It contains no `LIKE` wildcard and no quote.
pub(crate) const DEFERRAL_PREFIX: &str = "deferred: ";

/// Returns whether `last_error` was written by a deferral.
pub(crate) fn is_deferral(last_error: Option<&str>) -> bool {
    last_error.is_some_and(|error| error.starts_with(DEFERRAL_PREFIX))
}

/// Returns whether an event has had a failed attempt or a deferral.
#[cfg(feature = "dashboard")]
pub(crate) fn has_been_postponed(attempts: i32, last_error: Option<&str>) -> bool {
    attempts > 0 || is_deferral(last_error)
}
