//! The conventions of `hare_subscription`.
//!
//! A *record* is a row that describes an operator's change instead of a subscription. Its `outbox`
//! has a suffix, so queries for the outbox's subscriptions never match it.
//!
//! | `outbox` | `name` | `revision` | Purpose |
//! |---|---|---|---|
//! | `{outbox}#changes` | A subscription's id | Its last change's number | Rules out a restore |
//! | `{outbox}#names` | A former name | The subscription's id | Keeps the name working |
//!
//! The columns that track a subscription's start also record a failed start, the time at which the
//! start ended, and a switch back to direct relays.

use uuid::Uuid;

use crate::store::sql::{Fragment, sql};

/// Ends the `outbox` of a change record. Templates refer to the whole value as `{changes_key}`.
pub(crate) const CHANGES_SUFFIX: &str = "#changes";

/// Ends the `outbox` of a former name. Templates refer to the whole value as `{names_key}`.
pub(crate) const NAMES_SUFFIX: &str = "#names";

/// The `start_mode` of a change record.
pub(crate) const CHANGE: &str = "change";

/// The `start_mode` of the record of a former name.
pub(crate) const FORMER_NAME: &str = "former_name";

/// The `start_position` of a started subscription whose events are being returned to the outbox.
pub(crate) const SWITCHING_BACK: &str = "hare:switching-back";

/// The `lease_token` between a failed start and the next attempt. No relay uses it as its token.
pub(crate) const FAILED_TOKEN: Uuid = Uuid::nil();

/// Returns whether a subscription with this `start_position` is switching back.
pub(crate) fn is_switching_back(start_position: Option<&str>) -> bool {
    start_position == Some(SWITCHING_BACK)
}

/// Returns the condition that the subscription `s` is not switching back.
pub(crate) fn not_switching_back_condition() -> Fragment {
    sql!(
        "COALESCE(s.start_position, '') <> {marker}",
        marker = SWITCHING_BACK
    )
}

/// Returns whether an attempt to start a subscription has failed, and the next has not begun.
pub(crate) fn has_start_failed(lease_token: Option<Uuid>) -> bool {
    lease_token == Some(FAILED_TOKEN)
}

/// Returns the assignment that keeps `time`, at which a start ended, for [`started_at`].
pub(crate) fn started_at_assignment(time: &Fragment) -> Fragment {
    sql!("lease_until = {time}", time)
}

/// Returns an expression for the time at which the last start of the subscription `s` ended, such
/// as the copy of its retained or missed events. Without one, it is the time of its creation. It is
/// null during a start.
pub(crate) fn started_at() -> Fragment {
    Fragment::text("CASE WHEN s.is_started THEN COALESCE(s.lease_until, s.created_at) END")
}
