//! The values of `hare_operation.outbox` that are not the name of an outbox.
//!
//! The operations of a subscription are stored under `{outbox}#{id}`. An empty value identifies the
//! marker row of an [external outbox](crate::store::operate::operations), whose name is in `topic`.

use sea_orm::DbBackend;

use crate::store::sql::{Fragment, sql};

/// Separates an outbox's name from a subscription's id.
pub(crate) const SEPARATOR: char = '#';

/// Returns the `outbox` of the operations on the subscription `id`.
pub(crate) fn subscription_name(outbox: &str, id: i64) -> String {
    format!("{outbox}{SEPARATOR}{id}")
}

/// Splits a [`subscription_name`] into the outbox and the id. Returns `None` for any other name.
pub(crate) fn parse_subscription_name(name: &str) -> Option<(&str, i64)> {
    let (outbox, id) = name.rsplit_once(SEPARATOR)?;
    Some((outbox, id.parse().ok()?))
}

/// Returns an expression for the [`subscription_name`] in the row `o` without its id. For any other
/// name, the result does not end with the [`SEPARATOR`].
pub(crate) fn name_without_id(backend: DbBackend) -> Fragment {
    match backend {
        DbBackend::MySql => sql!(
            "LEFT(o.outbox, CHAR_LENGTH(o.outbox) - CHAR_LENGTH(SUBSTRING_INDEX(o.outbox, '{separator}', -1)))",
            separator = Fragment::text(SEPARATOR)
        ),
        _ => Fragment::text("rtrim(o.outbox, '0123456789')"),
    }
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
