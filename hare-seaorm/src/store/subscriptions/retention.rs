//! Makes a cleanup keep the events that subscriptions need, and delete the rows of the others.
//!
//! Invariant: an event stays in the outbox while it is pending or a dead letter in any
//! subscription, and while a new or enabled subscription is still to copy events. The retention of
//! a scheduled event starts when it is due. Tested in `tests/subscriptions/`.
//!
//! An event that is kept beyond its retention is marked as *expired*, by `releases_key`, together
//! with the deletion of the other events of its key (`store/operate/expiry.rs`). Replays and new
//! subscriptions treat it as deleted, because it would leave their consumer with an outdated state.
//! New subscriptions still get an event that is not due yet. Tested in
//! `tests/subscriptions/replays.rs`.

use std::time::Duration;

use sea_orm::{DbBackend, Statement};
use uuid::Uuid;

use crate::error::Error;
use crate::store::row_security::{Policies, Table};
use crate::store::run::Store;
use crate::store::sql::conventions::dispatched;
use crate::store::sql::conventions::last_error::postponed_condition;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, in_sequences, padded, sql, statement, table_sql, unindexed};

impl Store {
    /// Fails if one of these events is undelivered in a subscription that `policies` may hide,
    /// which [`is_unneeded`] would take for a removed one.
    pub(in crate::store) async fn require_no_hidden_subscriber(
        &self,
        policies: &Policies,
        sequences: &[i64],
    ) -> Result<(), Error> {
        let Err(hidden) = policies.require_all_rows(Table::Subscription) else {
            return Ok(());
        };
        let statement = unknown_subscriber_statement(&self.names, sequences);
        if self.exists("looking for subscriptions", statement).await? {
            return Err(hidden.into());
        }
        Ok(())
    }
}

/// Returns the condition that the event `o` is scheduled for later than `time`. A backoff does not
/// count. The condition can be null.
pub(super) fn is_due_after(names: &TableNames, time: &Fragment) -> Fragment {
    table_sql!(
        names,
        "o.next_attempt_at > {time} AND o.next_attempt_at <> {parked} AND {postponed} IS NOT TRUE",
        time,
        postponed = postponed_condition("o."),
    )
}

/// Returns the condition that the event `o` was dispatched before it was due.
pub(super) fn is_scheduled(names: &TableNames) -> Fragment {
    let is_due_later = is_due_after(names, &Fragment::text("o.published_at"));
    sql!("(({is_due_later}) IS TRUE)", is_due_later)
}

/// Returns an expression for when the event `o` was dispatched, or for its due time if that is
/// later.
pub(super) fn offered_at(names: &TableNames) -> Fragment {
    sql!(
        "CASE WHEN {is_scheduled} THEN o.next_attempt_at ELSE o.published_at END",
        is_scheduled = is_due_after(names, &Fragment::text("o.published_at")),
    )
}

/// Like [`is_due_after`], but only for a dispatched event.
pub(super) fn is_dispatched_and_due_after(names: &TableNames, time: &Fragment) -> Fragment {
    sql!(
        "({is_due_later} AND {is_dispatched})",
        is_due_later = is_due_after(names, time),
        is_dispatched = dispatched::condition(),
    )
}

/// Returns the condition that the event `o` has been due for `age`, and is undelivered in no
/// subscription. A pending copy may need any event that has a due time.
///
/// A removed subscription can leave rows behind, which do not count. The scalar subquery costs
/// one lookup per event, whereas `NOT EXISTS` could become a scan of all of `hare_delivery`.
pub(in crate::store) fn is_unneeded(names: &TableNames, age: Duration) -> Fragment {
    let is_needed = table_sql!(
        names,
        "d.id = o.id AND d.published_at IS NULL\
         \n    AND (SELECT s.id FROM {subscription_table} AS s WHERE s.id = d.subscription_id) IS NOT NULL",
    );
    table_sql!(
        names,
        "{is_due_later} IS NOT TRUE AND (o.next_attempt_at IS NULL OR NOT EXISTS (\
         \n    SELECT 1 FROM {subscription_table} AS s WHERE s.outbox = {outbox_key} AND s.pending_copy IS NOT NULL))\
         \n  AND (SELECT 1 FROM {delivery_table} AS d{by_primary} WHERE d.sequence = o.sequence AND {is_needed} LIMIT 1) IS NULL",
        is_due_later = is_dispatched_and_due_after(names, &names.before(age)),
        is_needed = unindexed(names.backend, &is_needed),
    )
}

/// Returns the condition that no subscription is still to copy retained or missed events.
pub(in crate::store) fn nobody_is_copying(names: &TableNames) -> Fragment {
    table_sql!(
        names,
        "NOT EXISTS (SELECT 1 FROM {subscription_table} AS s\
         \n    WHERE s.outbox = {outbox_key} AND NOT s.is_started AND (s.start_mode = 'retained' OR s.missed_since IS NOT NULL))",
    )
}

/// Builds a query for an undelivered row with one of these sequences and no visible subscription.
fn unknown_subscriber_statement(names: &TableNames, sequences: &[i64]) -> Statement {
    statement!(
        names,
        "SELECT 1 AS one FROM {delivery_table} AS d WHERE {is_listed} AND d.published_at IS NULL\
         \n  AND (SELECT s.id FROM {subscription_table} AS s WHERE s.id = d.subscription_id) IS NULL LIMIT 1",
        is_listed = in_sequences(names.backend, "d.sequence", sequences),
    )
}

/// Builds the `DELETE` of the rows with these sequences whose events no longer exist. It keeps the
/// rows of other outboxes, which have the same sequences.
///
/// The `ids` of the deleted events save the lookup of the subscription. On MySQL, that would wait
/// for a transaction that is changing it.
pub(in crate::store) fn orphans_statement(
    names: &TableNames,
    sequences: &[i64],
    ids: &[Uuid],
) -> Statement {
    let nil = [Uuid::nil()];
    statement!(
        names,
        "{by_key_is_safe}DELETE{target} FROM {delivery_table} AS d{by_primary} WHERE {is_listed}\
         \n  AND (SELECT x.sequence FROM {outbox_table} AS x WHERE x.sequence = d.sequence AND x.id = d.id) IS NULL\
         \n  AND CASE WHEN d.id IN ({ids}) THEN TRUE\
         \n    ELSE (SELECT s.id FROM {subscription_table} AS s WHERE s.id = d.subscription_id AND s.outbox <> {outbox_key}) IS NULL END",
        ids = padded(if ids.is_empty() { &nil } else { ids }),
        target = names.only_on(DbBackend::MySql, " d"),
        is_listed = in_sequences(names.backend, "d.sequence", sequences),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| vec![
        is_unneeded(names, Duration::ZERO).into_statement(names.backend),
        nobody_is_copying(names).into_statement(names.backend),
        unknown_subscriber_statement(names, &[1, 3]),
        orphans_statement(names, &[1, 3], &[]),
    ]);
}
