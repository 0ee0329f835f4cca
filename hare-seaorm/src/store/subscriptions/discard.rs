//! Deletes the pending events and dead letters of a subscription from `hare_delivery`.
//!
//! Invariant: a discard deletes no event that the subscription has come to want again. Each batch
//! commits only while the subscription has the revision that the discard has read. Tested in
//! `tests/subscriptions/deselection.rs` and `tests/faults/sign_ups.rs`.

use std::time::Duration;

use sea_orm::Statement;
use sea_orm::prelude::DateTimeUtc;

use super::catch_up::guard_statement;
use super::due_later::time;
use super::records::conflict;
use super::registry::new_revision;
use super::retention::offered_at;
use crate::error::Error;
use crate::event::subscription::StoredSubscription;
use crate::event::topics::TopicFilter;
use crate::store::queue::settle::delete_clause;
use crate::store::run::{Store, sequence};
use crate::store::sql::table::TableNames;
use crate::store::sql::topics::and_topics;
use crate::store::sql::{
    Fragment, in_sequences, max_list_len, number, statement, table_sql, unindexed,
};

const DURING: &str = "discarding a subscription's events";

/// The interval between checks of the events in flight.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How often in a row the same batch may delete nothing. A relay can claim all its rows first, but
/// a trigger or a row security policy could keep them forever.
const MAX_EMPTY_BATCHES: usize = 10;

/// What happens to the events that a relay has leased.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InFlight {
    /// They are deleted only if they are still undelivered when their leases end.
    Wait,
    /// They are deleted at once, although the relay may still send them.
    Discard,
}

impl Store {
    /// Deletes the undelivered rows of this store's subscription, which has been removed. Returns
    /// their number. The events stay in the outbox.
    pub(crate) async fn discard_undelivered(&self, in_flight: InFlight) -> Result<u64, Error> {
        let (all, mut total) = (Fragment::default(), 0);
        self.take_undelivered(&all, in_flight, &|_| Vec::new(), &mut total)
            .await?;
        Ok(total)
    }

    /// Deletes the undelivered rows that the subscription `id` no longer wants, and ends its
    /// [pending discard](StoredSubscription::discard_before). Returns their number.
    ///
    /// # Cancel safety
    /// If cancelled, another call continues.
    pub(crate) async fn discard_unwanted(
        &self,
        id: i64,
        in_flight: InFlight,
        idle_timeout: Duration,
    ) -> Result<u64, Error> {
        let mut total = 0;
        let mut set = self.subscriptions().await?;
        while let Some(stored) = set.get(id).cloned() {
            // A dispatch that has read the former state must not add rows afterwards.
            self.dispatch_existing(idle_timeout).await?;
            let queue = self.for_subscription(stored.reference());
            let result = queue.discard_for(&stored, in_flight, &mut total).await;
            if matches!(result, Ok(true)) {
                break;
            }
            set = self.subscriptions().await?;
            if set.get(id).is_some_and(|it| it.revision == stored.revision) {
                result?;
                return Err(conflict(DURING));
            }
        }
        Ok(total)
    }

    /// Runs the steps of a discard in the store of `stored`. If that subscription changes
    /// meanwhile, it returns false or an error.
    async fn discard_for(
        &self,
        stored: &StoredSubscription,
        in_flight: InFlight,
        total: &mut u64,
    ) -> Result<bool, Error> {
        let (names, id, revision) = (&self.names, stored.id, stored.revision);
        let mut guard = guard_statement(names, id, revision, revision);
        if stored.missed_since.is_some() {
            let store = self.on_primary().without_deadline();
            let oldest = store.one(DURING, oldest_statement(names), |row| {
                row.try_get("", "oldest")
            });
            if let Some(oldest) = oldest.await? {
                guard = missed_statement(names, id, revision, oldest);
            }
        }
        let guard = |_: &[i64]| vec![guard.clone()];
        let is_unwanted = and_unwanted(names, stored);
        self.take_undelivered(&is_unwanted, in_flight, &guard, total)
            .await?;
        self.unpark_all_heads().await?;
        let end = end_statement(names, id, revision);
        Ok(stored.discard_before.is_none() || self.execute(DURING, end).await? > 0)
    }

    /// Deletes the undelivered rows `o` that match `condition` in batches, and adds their number to
    /// `total`. The statements of `prepare` run before the `DELETE` of each batch of sequences, and
    /// [guard](Self::execute_guarded) it.
    pub(super) async fn take_undelivered(
        &self,
        condition: &Fragment,
        in_flight: InFlight,
        prepare: &(dyn Fn(&[i64]) -> Vec<Statement> + Sync),
        total: &mut u64,
    ) -> Result<(), Error> {
        assert!(self.subscription().is_some(), "not a subscription's store");
        let names = &self.names;
        let (mut previous, mut empty_batches) = (Vec::new(), 0);
        while empty_batches < MAX_EMPTY_BATCHES {
            let statement = undelivered_statement(names, condition, in_flight);
            let mut sequences = self.all(DURING, statement, sequence).await?;
            if sequences.is_empty() {
                let remaining = undelivered_statement(names, condition, InFlight::Discard);
                if !self.exists(DURING, remaining).await? {
                    return Ok(());
                }
                tokio::time::sleep(POLL_INTERVAL).await;
                continue;
            }
            sequences.sort_unstable();
            let mut statements = prepare(&sequences);
            statements.push(discard_statement(names, &sequences, in_flight));
            let deleted = self.execute_guarded(DURING, statements).await?;
            *total += deleted;
            let is_stuck = deleted == 0 && sequences == previous;
            empty_batches = if is_stuck { empty_batches + 1 } else { 0 };
            previous = sequences;
        }
        Err(Error::retryable(
            DURING,
            "other sessions keep changing the rows, or they cannot be deleted",
        ))
    }
}

/// Returns the condition that a row may be deleted now.
fn is_discardable(names: &TableNames, in_flight: InFlight) -> Fragment {
    let template = match in_flight {
        InFlight::Wait => "published_at IS NULL AND (lease_until IS NULL OR lease_until < {now})",
        InFlight::Discard => "published_at IS NULL",
    };
    table_sql!(names, template)
}

/// Returns the further condition that `stored` no longer wants the row `o`.
fn and_unwanted(names: &TableNames, stored: &StoredSubscription) -> Fragment {
    if stored.disabled.is_some() {
        return Fragment::default();
    }
    let others = TopicFilter {
        excluded: stored.topic_filter().included.unwrap_or_default(),
        ..TopicFilter::default()
    };
    let others = and_topics(names.backend, "o.", &others);
    // The subscription was enabled before the rows from its disabling had been discarded.
    let Some(before) = (stored.discard_before).filter(|&it| it > DateTimeUtc::UNIX_EPOCH) else {
        return others;
    };
    table_sql!(
        names,
        " AND (TRUE{others}\
         \n  OR (SELECT x.published_at FROM {outbox_table} AS x WHERE x.sequence = o.sequence) < {before})",
        others,
        before = time(names, before),
    )
}

/// Builds the query for the time from which the undelivered rows count as missed.
fn oldest_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT MIN((SELECT {offered_at}\
         \n  FROM {outbox_table} AS o WHERE o.sequence = d.sequence)) AS oldest\
         \nFROM (SELECT o.sequence FROM {table} AS o{no_primary} WHERE {o_scope}o.published_at IS NULL) AS d",
        offered_at = offered_at(names),
    )
}

/// Builds a [guard](guard_statement) that also lowers `missed_since`. Each batch runs it, because a
/// failover could lose a transaction of its own.
fn missed_statement(names: &TableNames, id: i64, revision: i64, since: DateTimeUtc) -> Statement {
    statement!(
        names,
        "UPDATE {subscription_table}\
         \nSET missed_since = CASE WHEN missed_since > {since} THEN {since} ELSE missed_since END\
         \nWHERE id = {id} AND revision = {revision}",
        since = time(names, since),
        id,
        revision,
    )
}

fn end_statement(names: &TableNames, id: i64, revision: i64) -> Statement {
    statement!(
        names,
        "UPDATE {subscription_table} SET discard_before = NULL, revision = {new}\
         \nWHERE id = {id} AND revision = {revision}",
        new = new_revision(),
        id,
        revision,
    )
}

/// `condition` is empty, or starts with ` AND`.
fn undelivered_statement(
    names: &TableNames,
    condition: &Fragment,
    in_flight: InFlight,
) -> Statement {
    statement!(
        names,
        "SELECT o.sequence FROM {table} AS o{no_primary}\
         \nWHERE {o_scope}{is_discardable}{condition} LIMIT {limit}",
        is_discardable = is_discardable(names, in_flight),
        condition,
        limit = number(max_list_len(names.backend)),
    )
}

fn discard_statement(names: &TableNames, sequences: &[i64], in_flight: InFlight) -> Statement {
    let (delete, prefix) = delete_clause(names);
    statement!(
        names,
        "{delete} WHERE {scope}{is_listed} AND {is_discardable}",
        delete,
        is_listed = in_sequences(names.backend, &format!("{prefix}sequence"), sequences),
        is_discardable = unindexed(names.backend, &is_discardable(names, in_flight)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_queue_sql!(|names| vec![
        undelivered_statement(names, &Fragment::default(), InFlight::Wait),
        oldest_statement(names),
        missed_statement(names, 1, 2, DateTimeUtc::UNIX_EPOCH),
        end_statement(names, 1, 2),
        discard_statement(names, &[1, 3], InFlight::Wait),
    ]);
}
