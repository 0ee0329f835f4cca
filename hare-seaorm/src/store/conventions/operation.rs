//! The values of `hare_operation.outbox` that are not the name of an outbox.
//!
//! The operations of a subscription are stored under `{outbox}#{id}`. An empty value identifies the
//! marker row of an [external outbox](crate::store::operations), whose name is in `topic`.

use crate::store::sql::{Fragment, sql};

/// Separates an outbox's name from a subscription's id. It needs no escaping in a `LIKE` pattern.
const SEPARATOR: char = '#';

/// Returns the `outbox` of the operations on the subscription `id`.
pub(crate) fn subscription_name(outbox: &str, id: i64) -> String {
    format!("{outbox}{SEPARATOR}{id}")
}

/// Splits a [`subscription_name`] into the outbox and the id. Returns `None` for any other name.
pub(crate) fn parse_subscription_name(name: &str) -> Option<(&str, i64)> {
    let (outbox, id) = name.rsplit_once(SEPARATOR)?;
    Some((outbox, id.parse().ok()?))
}

/// Returns a condition that holds for every row with a [`subscription_name`].
#[cfg(feature = "dashboard")]
pub(crate) fn may_be_of_subscription() -> Fragment {
    sql!(
        "outbox LIKE '%{separator}%'",
        separator = Fragment::text(SEPARATOR)
    )
}

/// Returns the `outbox`, `action` and `topic` of the row that marks `outbox` as external.
pub(crate) fn external_marker_values(outbox: &str) -> Fragment {
    sql!("'', 'external', {outbox}", outbox)
}

/// Returns the condition that a row marks an outbox as external. `prefix` is a table alias with a
/// dot, or empty.
pub(crate) fn external_marker_condition(prefix: &str) -> Fragment {
    sql!("{of}outbox = ''", of = Fragment::text(prefix))
}
