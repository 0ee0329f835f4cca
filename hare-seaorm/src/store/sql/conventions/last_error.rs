//! How an event's row records a deferral: a delay that the relay imposes without counting an
//! attempt.
//!
//! A deferral sets `next_attempt_at` and `last_error`, and can leave `attempts` at 0. A dead letter
//! that an operator has retried looks the same, so a deferral marks `last_error` with a prefix.
//!
//! An outage has a prefix too. It changes only `last_error`, so that other processes can report it.
//!
//! A deferral overwrites the due time. If an event's wait began well after it was first due, a
//! suffix therefore keeps the time from which `max_unavailable` counts.

use sea_orm::prelude::DateTimeUtc;

use crate::store::sql::{Fragment, sql};

/// The start of the `last_error` of a deferred event. It contains no `LIKE` wildcard and no quote.
const DEFERRAL_PREFIX: &str = "deferred: ";

/// Precedes the error of a send that found the receiver unavailable and counted no attempt. It can
/// follow [`DEFERRAL_PREFIX`], and contains no `LIKE` wildcard and no quote.
const OUTAGE_PREFIX: &str = "receiver unavailable: ";

/// Precedes the time at the end of the `last_error` of a deferred event.
const SINCE_SEPARATOR: &str = "; waiting since ";

/// Returns the suffix for the `last_error` of a deferred event whose wait began at `time`.
pub(crate) fn since_suffix(time: DateTimeUtc) -> String {
    format!("{SINCE_SEPARATOR}{}", time.format("%FT%T%.3fZ"))
}

/// Splits `last_error` into its text and the time of its [`since_suffix`], if it has one.
pub(crate) fn split_since(last_error: &str) -> Option<(&str, DateTimeUtc)> {
    let (text, time) = last_error.rsplit_once(SINCE_SEPARATOR)?;
    Some((text, time.parse().ok()?))
}

/// Returns the `last_error` of an event that is deferred for `reason`.
pub(crate) fn deferral_text(reason: &str) -> String {
    format!("{DEFERRAL_PREFIX}{reason}")
}

/// Returns the `last_error` that replaces `previous` after an outage. A deferred event stays marked
/// as deferred, because its `next_attempt_at` is still that of the deferral.
pub(crate) fn outage_text(previous: Option<&str>, error: &str) -> String {
    let deferral = if is_deferral(previous) {
        DEFERRAL_PREFIX
    } else {
        ""
    };
    format!("{deferral}{OUTAGE_PREFIX}{error}")
}

/// Returns the delivery's error if `last_error` is an [`outage_text`].
pub(crate) fn outage_error(last_error: &str) -> Option<&str> {
    let last_error = split_since(last_error).map_or(last_error, |(text, _)| text);
    let text = last_error.strip_prefix(DEFERRAL_PREFIX);
    text.unwrap_or(last_error).strip_prefix(OUTAGE_PREFIX)
}

/// Returns whether `last_error` was written by a send that found the receiver unavailable.
#[cfg(feature = "dashboard")]
pub(crate) fn is_outage(last_error: Option<&str>) -> bool {
    last_error.and_then(outage_error).is_some()
}

/// Returns whether `last_error` was written by a deferral.
pub fn is_deferral(last_error: Option<&str>) -> bool {
    last_error.is_some_and(|error| error.starts_with(DEFERRAL_PREFIX))
}

/// Returns whether an event has had a failed attempt or a deferral.
pub(crate) fn has_been_postponed(attempts: i32, last_error: Option<&str>) -> bool {
    attempts > 0 || is_deferral(last_error)
}

/// Returns the condition that a row has had a failed attempt or a deferral. A dead letter that an
/// operator has retried counts as new. `prefix` is a table alias with a dot, or empty.
///
/// The condition can be null, so it must not be negated.
pub(crate) fn postponed_condition(prefix: &str) -> Fragment {
    sql!(
        "({of}attempts > 0 OR {of}last_error LIKE '{deferral}%')",
        of = Fragment::text(prefix),
        deferral = Fragment::text(DEFERRAL_PREFIX),
    )
}

/// Like [`postponed_condition`], but also true if a send has found the receiver unavailable.
pub(crate) fn unsuccessful_condition(prefix: &str) -> Fragment {
    sql!(
        "({postponed} OR {of}last_error LIKE '{outage}%')",
        postponed = postponed_condition(prefix),
        of = Fragment::text(prefix),
        outage = Fragment::text(OUTAGE_PREFIX),
    )
}

/// Returns the condition that the last send of the row `o` found its receiver unavailable and
/// counted no attempt. The condition can be null, so it must not be negated.
pub(crate) fn outage_condition() -> Fragment {
    sql!(
        "(o.last_error LIKE '{outage}%' OR o.last_error LIKE '{deferral}{outage}%')",
        outage = Fragment::text(OUTAGE_PREFIX),
        deferral = Fragment::text(DEFERRAL_PREFIX),
    )
}
