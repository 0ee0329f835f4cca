//! Queues a key's later events again after a send whose lease was lost. That send may have arrived
//! after them. The statements serve an outbox too.
//!
//! Invariant: if an event is queued again, so is each later event of its key that has been sent. A
//! send in flight loses its lease token, so it cannot be recorded. A claim that commits later sees
//! the earlier event, and sends nothing. Tested in `tests/life/late_sends.rs`, and modelled in
//! `tests/model/leases.pml`.
//!
//! A key is left alone if one of its later events is erased or may be deleted. The send may have
//! arrived in time, and repeating only some events would then undo the last one.

use std::collections::{HashMap, HashSet};

use sea_orm::prelude::DateTimeUtc;
use sea_orm::{FromQueryResult, Statement};
use uuid::Uuid;

use super::resend::reset_statement;
use super::retained::{decode, events_statement};
use crate::error::{Error, is_denied};
use crate::event::topics::{TopicFilter, TopicPattern};
use crate::store::queue::publish::{EventRef, RowFilter};
use crate::store::run::{Store, model};
use crate::store::sql::table::TableNames;
use crate::store::sql::{
    Fragment, in_sequences, max_list_len, number, padded, statement, unindexed,
};

const DURING: &str = "repeating the events after a late send";

/// An event with an ordering key that a relay has sent without holding its lease to the end.
#[derive(FromQueryResult)]
struct LateSend {
    sequence: i64,
    ordering_key: String,
    created_at: DateTimeUtc,
}

#[derive(FromQueryResult)]
struct Row {
    sequence: i64,
    id: Uuid,
    ordering_key: String,
    topic: String,
}

impl Store {
    /// Makes the events pending that follow one of `sent` in its key, and that other claims have
    /// sent. The sequences `sent` must be in order. Returns whether there were any.
    pub(crate) async fn repeat_after(&self, sent: &[i64]) -> Result<bool, Error> {
        let (names, mut has_repeated) = (&self.names, false);
        for chunk in sent.chunks(max_list_len(self.backend())) {
            let query = sent_statement(names, chunk);
            let sent = self.all(DURING, query, model::<LateSend>).await?;
            let mut after = sent.first().map(|send| send.sequence);
            let first_sends = sent.iter().rev().map(|send| (&*send.ordering_key, send));
            let mut open: HashMap<&str, &LateSend> = first_sends.collect();
            // The last query finds the events that were claimed before the others became pending.
            while let Some(sequence) = after.filter(|_| !open.is_empty()) {
                let keys = Vec::from_iter(open.keys().map(|&key| key.to_owned()));
                let query = later_statement(names, &keys, sequence);
                let mut rows = self.on_primary().all(DURING, query, model::<Row>).await?;
                after = rows.last().map(|row| row.sequence);
                rows.retain(|it| {
                    (open.get(&*it.ordering_key)).is_some_and(|own| own.sequence < it.sequence)
                });
                let erased = self.erased_among(&rows).await?;
                let horizons = self.sibling_horizons(&rows).await?;
                for (row, horizon) in rows.iter().zip(horizons) {
                    let own = open.get(&*row.ordering_key).map(|send| send.created_at);
                    if erased.contains(&row.sequence) || horizon >= own {
                        open.remove(&*row.ordering_key);
                    }
                }
                let rows = rows
                    .iter()
                    .filter(|row| open.contains_key(&*row.ordering_key));
                let events =
                    Vec::from_iter(rows.map(|&Row { sequence, id, .. }| EventRef { sequence, id }));
                if !events.is_empty() {
                    let statements =
                        [revoke_statement, reset_statement].map(|it| it(names, &events));
                    self.execute_atomically(DURING, statements.into()).await?;
                    has_repeated = true;
                }
            }
        }
        Ok(has_repeated)
    }

    /// Returns for each row the horizon of the topics that differ from its own only after the last
    /// dot, as those of one entity do.
    async fn sibling_horizons(&self, rows: &[Row]) -> Result<Vec<Option<DateTimeUtc>>, Error> {
        let stem = |row: &Row| row.topic.trim_end_matches(|it| it != '.').to_owned();
        let stems = Vec::from_iter(rows.iter().map(stem));
        let mut horizons = HashMap::new();
        for stem in HashSet::<&String>::from_iter(&stems) {
            let topics = TopicFilter::including(vec![TopicPattern::Prefix(stem.clone())]);
            let horizon = match self.for_outbox().horizon_of_topics(&topics).await {
                // Only a relay without retention can lack the privilege.
                Err(Error::Database { source, .. }) if is_denied(&source) => None,
                horizon => horizon?,
            };
            horizons.insert(stem, horizon);
        }
        Ok(stems.iter().map(|stem| horizons[stem]).collect())
    }

    async fn erased_among(&self, rows: &[Row]) -> Result<HashSet<i64>, Error> {
        let sequences = Vec::from_iter(rows.iter().map(|row| row.sequence));
        if sequences.is_empty() {
            return Ok(HashSet::new());
        }
        let query = events_statement(&self.names, &sequences, &Fragment::text("TRUE"));
        let events = self.all(DURING, query, decode).await?.into_iter();
        let erased = events.filter_map(|(event, is_erased)| is_erased.then_some(event.sequence));
        Ok(erased.collect())
    }
}

fn sent_statement(names: &TableNames, sequences: &[i64]) -> Statement {
    statement!(
        names,
        "SELECT o.sequence, o.ordering_key, o.created_at FROM {outbox_table} AS o{by_primary}\
         \nWHERE {is_listed} AND {has_key} ORDER BY o.sequence",
        is_listed = in_sequences(names.backend, "o.sequence", sequences),
        has_key = unindexed(names.backend, &Fragment::text("o.ordering_key IS NOT NULL")),
    )
}

/// Builds the query for the delivered and the leased events of `keys`. A dispatched event of an
/// outbox has a `leased_by`, but no token.
fn later_statement(names: &TableNames, keys: &[String], after: i64) -> Statement {
    statement!(
        names,
        "SELECT o.sequence, o.id, o.ordering_key, o.topic FROM {table} AS o{by_primary}\
         \nWHERE {o_scope}o.sequence > {after} AND o.ordering_key IN ({keys})\
         \n  AND (o.lease_token IS NOT NULL OR o.published_at IS NOT NULL AND o.leased_by IS NULL)\
         \nORDER BY o.sequence LIMIT {limit}",
        after,
        keys = padded(keys),
        limit = number(max_list_len(names.backend)),
    )
}

/// Builds the `UPDATE` that replaces the tokens of leased events. Their leases still run out, so no
/// further send overlaps the one in flight. It locks the other events too, or a claim could take
/// one before the earlier ones are pending.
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
