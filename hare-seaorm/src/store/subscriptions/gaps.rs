//! Records that a disabled subscription can no longer get all the events that it has missed.
//!
//! Invariant: `has_gap` is set before a cleanup deletes a missed event or marks it as expired. Once
//! the subscription is enabled, cleanups wait until its missed events are queued. Tested in
//! `tests/life/enabling.rs`.
//!
//! A scheduled event is sent even if it is marked, because its retention starts when it is due.

use std::collections::HashSet;

use sea_orm::{QueryResult, Statement};

use super::registry::{decode, select_statement};
use super::retention::{is_scheduled, offered_at};
use super::rows::{Candidate, candidate_columns};
use crate::error::Error;
use crate::event::disabling::MAX_SKIPPED;
use crate::store::row_security::{Command, Table};
use crate::store::run::Store;
use crate::store::sql::conventions::expired;
use crate::store::sql::table::TableNames;
use crate::store::sql::{in_sequences, number, statement, table_sql};

const DURING: &str = "recording the expiry of missed events";

impl Store {
    /// Sets `has_gap` in each disabled subscription that has missed one of the events `expiring`,
    /// which have these `topics`. A cleanup will mark those that are not `deleted`.
    pub(in crate::store) async fn record_gaps(
        &self,
        expiring: &[i64],
        deleted: &HashSet<i64>,
        topics: &HashSet<String>,
    ) -> Result<(), Error> {
        let names = &self.names;
        for stored in self.all(DURING, disabled_statement(names), decode).await? {
            if !topics.iter().any(|topic| stored.matches(topic)) {
                continue;
            }
            let read =
                |row: &QueryResult| Ok((Candidate::decode(row)?, row.try_get("", "is_scheduled")?));
            let is_lost = |(event, is_scheduled): &(Candidate, bool)| {
                (!is_scheduled || deleted.contains(&event.sequence))
                    && stored.matches(&event.topic)
                    && event.is_addressed_to(stored.id)
            };
            let missed = missed_statement(names, stored.id, expiring);
            if self.all(DURING, missed, read).await?.iter().any(is_lost) {
                self.require_rows(&[(Table::Subscription, Command::Update)])
                    .await?;
                self.execute(DURING, gap_statement(names, stored.id))
                    .await?;
            }
        }
        Ok(())
    }
}

fn disabled_statement(names: &TableNames) -> Statement {
    let clause =
        " WHERE s.outbox = {outbox_key} AND s.disabled_at IS NOT NULL AND s.has_gap IS NOT TRUE";
    select_statement(names, table_sql!(names, clause), "")
}

/// Builds the query for those of the events that the subscription `id` has missed, if it has their
/// topics. It has a row for an event that is delivered, or that it has yet to discard.
fn missed_statement(names: &TableNames, id: i64, events: &[i64]) -> Statement {
    statement!(
        names,
        "SELECT {columns}, {is_scheduled} AS is_scheduled FROM {outbox_table} AS o{by_primary}\
         \nWHERE {is_listed} AND COALESCE((SELECT d.published_at IS NULL FROM {delivery_table} AS d{by_primary}\
         \n  WHERE d.sequence = o.sequence AND d.subscription_id = {id} AND d.id = o.id),\
         \n  {offered_at} >= (SELECT s.missed_since FROM {subscription_table} AS s WHERE s.id = {id}))",
        columns = candidate_columns(names.backend),
        is_scheduled = is_scheduled(names),
        is_listed = in_sequences(names.backend, "o.sequence", events),
        id,
        offered_at = offered_at(names),
    )
}

fn gap_statement(names: &TableNames, id: i64) -> Statement {
    statement!(
        names,
        "UPDATE {subscription_table} SET has_gap = TRUE WHERE id = {id}",
        id
    )
}

/// Builds a query that returns a row if an undelivered event of the subscription has expired.
pub(super) fn expired_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT 1 AS one FROM (SELECT o.sequence FROM {table} AS o{no_primary} WHERE {o_scope}o.published_at IS NULL) AS d\
         \nWHERE (SELECT NOT ({is_unexpired} OR {is_scheduled}) FROM {outbox_table} AS o WHERE o.sequence = d.sequence) LIMIT 1",
        is_unexpired = expired::unexpired_condition(),
        is_scheduled = is_scheduled(names),
    )
}

/// Builds the query for the subscription's newest dead letters that have released their keys. No
/// other event can have been overtaken. The sum keeps the planner from walking the primary key.
pub(super) fn skipped_statement(names: &TableNames) -> Statement {
    statement!(
        names,
        "SELECT o.sequence FROM {table} AS o{no_primary}\
         \nWHERE {o_scope}o.published_at IS NULL AND o.dead_lettered_at IS NOT NULL AND o.releases_key AND o.ordering_key IS NOT NULL\
         \nORDER BY o.sequence + 0 DESC LIMIT {limit}",
        limit = number(MAX_SKIPPED),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_queue_sql!(|names| match names.subscription {
        Some(_) => vec![expired_statement(names), skipped_statement(names)],
        None => vec![
            disabled_statement(names),
            missed_statement(names, 1, &[1, 3]),
            gap_statement(names, 1),
        ],
    });
}
