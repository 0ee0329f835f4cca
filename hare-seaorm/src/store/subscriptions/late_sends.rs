//! Queues a key's later events again after a send whose lease was lost. That send may have arrived
//! after them. The statements serve an outbox too.
//!
//! Invariant: if an event is queued again, so is each later event of its key that has been sent. A
//! send in flight loses its lease token, so it cannot be recorded. A claim that commits later sees
//! the earlier event, and sends nothing. Tested in `tests/life/late_sends.rs`, and modelled in
//! `tests/model/leases.pml`.

use std::collections::{HashMap, HashSet};

use sea_orm::{FromQueryResult, Statement};
use uuid::Uuid;

use super::resend::reset_statement;
use super::retained::{decode, events_statement};
use crate::error::Error;
use crate::store::queue::publish::{EventRef, RowFilter};
use crate::store::run::{Store, model};
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, in_sequences, max_list_len, number, padded, statement};

const DURING: &str = "repeating the events after a late send";

#[derive(FromQueryResult)]
struct Row {
    sequence: i64,
    id: Uuid,
    ordering_key: String,
    leased_by: Option<String>,
}

impl Store {
    /// Makes the events pending that follow one of `sent` in its key, and that other claims have
    /// sent. `relay` is the name of the calling relay. Returns whether there were any.
    pub(crate) async fn repeat_after(&self, sent: &[i64], relay: &str) -> Result<bool, Error> {
        let (names, mut repeated) = (&self.names, HashSet::new());
        for chunk in sent.chunks(max_list_len(self.backend())) {
            let rows = self
                .all(DURING, sent_statement(names, chunk), model::<Row>)
                .await?;
            let last_sent = HashMap::<_, _>::from_iter(
                rows.into_iter().map(|it| (it.ordering_key, it.sequence)),
            );
            let keys = Vec::from_iter(last_sent.keys().cloned());
            let mut after = last_sent.values().copied().min();
            // The last query finds the events that were claimed before the others became pending.
            while let Some(sequence) = after {
                let query = later_statement(names, &keys, sequence);
                let mut rows = self.on_primary().all(DURING, query, model::<Row>).await?;
                after = rows.last().map(|row| row.sequence);
                rows.retain(|row| {
                    // A relay's own claim has waited for the late send.
                    let is_own = row.leased_by.as_deref() == Some(relay);
                    let is_affected = Some(&row.sequence) > last_sent.get(&row.ordering_key)
                        && (!is_own || repeated.contains(&row.ordering_key));
                    repeated.extend(is_affected.then(|| row.ordering_key.clone()));
                    is_affected
                });
                self.repeat(&rows).await?;
            }
        }
        Ok(!repeated.is_empty())
    }

    /// Makes `rows` pending, except those of erased events.
    async fn repeat(&self, rows: &[Row]) -> Result<(), Error> {
        let sequences = Vec::from_iter(rows.iter().map(|row| row.sequence));
        if sequences.is_empty() {
            return Ok(());
        }
        let query = events_statement(&self.names, &sequences, &Fragment::text("TRUE"));
        let events = self.all(DURING, query, decode).await?;
        let erased =
            HashSet::<_>::from_iter(events.iter().filter(|it| it.1).map(|it| it.0.sequence));
        let rows = rows.iter().filter(|row| !erased.contains(&row.sequence));
        let events =
            Vec::from_iter(rows.map(|&Row { sequence, id, .. }| EventRef { sequence, id }));
        if !events.is_empty() {
            let statements = [revoke_statement, reset_statement].map(|it| it(&self.names, &events));
            self.execute_atomically(DURING, statements.into()).await?;
        }
        Ok(())
    }
}

fn sent_statement(names: &TableNames, sequences: &[i64]) -> Statement {
    statement!(
        names,
        "SELECT o.sequence, o.id, o.ordering_key, o.leased_by FROM {table} AS o{by_primary}\
         \nWHERE {o_scope}{is_listed} AND o.ordering_key IS NOT NULL ORDER BY o.sequence",
        is_listed = in_sequences(names.backend, "o.sequence", sequences),
    )
}

/// Builds the query for the delivered and the leased events of `keys`. A dispatched event of an
/// outbox has a `leased_by`, but no token.
fn later_statement(names: &TableNames, keys: &[String], after: i64) -> Statement {
    statement!(
        names,
        "SELECT o.sequence, o.id, o.ordering_key, o.leased_by FROM {table} AS o{by_primary}\
         \nWHERE {o_scope}o.sequence > {after} AND o.ordering_key IN ({keys})\
         \n  AND (o.lease_token IS NOT NULL OR o.published_at IS NOT NULL AND o.leased_by IS NULL)\
         \nORDER BY o.sequence LIMIT {limit}",
        after,
        keys = padded(keys),
        limit = number(max_list_len(names.backend)),
    )
}

/// Builds the `UPDATE` that replaces the tokens of leased events. Their leases still run out, so no
/// further send overlaps the one in flight. It locks the other events too, or a claim could take one
/// before the earlier ones are pending.
fn revoke_statement(names: &TableNames, events: &[EventRef]) -> Statement {
    statement!(
        names,
        "UPDATE {table}{by_primary} SET lease_token = CASE WHEN lease_token IS NOT NULL THEN {token} END\
         \nWHERE {scope}{is_listed}",
        token = Uuid::now_v7(),
        is_listed = RowFilter::ById(events).condition(names.backend, ""),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_queue_sql!(|names| {
        let event = EventRef {
            sequence: 1,
            id: Uuid::nil(),
        };
        vec![
            sent_statement(names, &[1, 3]),
            later_statement(names, &["key".to_owned()], 1),
            revoke_statement(names, &[event]),
        ]
    });
}
