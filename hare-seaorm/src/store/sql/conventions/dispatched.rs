//! The `leased_by` that marks a published event as dispatched to subscriptions.
//!
//! A direct relay clears the column when it publishes an event. A published event without the
//! marker has therefore been delivered by such a relay.

use std::str::FromStr;

use sea_orm::EntityTrait;

use crate::event::OutboxEvent;
use crate::store::sql::{Fragment, sql};

/// The `leased_by` of a dispatched event.
pub(crate) const MARKER: &str = "hare:dispatched";

/// Returns whether an outbox row with this `leased_by` has been dispatched.
pub(crate) fn is_dispatched(leased_by: Option<&str>) -> bool {
    leased_by == Some(MARKER)
}

/// Returns whether `event` has been dispatched.
pub(crate) fn has_marker<M: OutboxEvent>(event: &M) -> bool {
    let column = <M::Entity as EntityTrait>::Column::from_str("leased_by");
    column.is_ok_and(|column| event.get(column) == MARKER.into())
}

/// Returns the condition that the event `o` has been dispatched. The condition can be null, so use
/// `negated_condition` instead of negating it.
pub(crate) fn condition() -> Fragment {
    sql!("o.leased_by = {marker}", marker = MARKER)
}

/// Returns the condition that the event `o` has not been dispatched.
#[cfg(feature = "dashboard")]
pub(crate) fn negated_condition() -> Fragment {
    sql!("COALESCE(o.leased_by, '') <> {marker}", marker = MARKER)
}

/// Returns the condition that a row was published by a delivery, and not by a dispatch. `prefix` is
/// a table alias with a dot, or empty.
pub(crate) fn delivered_condition(prefix: &str) -> Fragment {
    sql!(
        "{of}published_at IS NOT NULL AND {of}leased_by IS NULL",
        of = Fragment::text(prefix)
    )
}
