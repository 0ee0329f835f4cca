//! Records successful deliveries, by marking their events as published or deleting them.
//!
//! Invariant: a sequence alone never identifies a delivered event. After a failover or a restore
//! the sequence may belong to a new event, which would be marked as published without having been
//! sent. A row must also carry the lease token of the claim that took the event, or the id of the
//! event. Tested in `tests/relay/failover.rs`.
//!
//! Every other write that uses a sequence from an earlier statement must match the token or the id
//! too, or be harmless for any row that matches its condition, as parking is. For the same reason,
//! a subscription's id does not come from a counter (`store/subscriptions/registry.rs`), and a
//! claim also checks its name.
//!
//! The token is tried first, because it is one value for the whole batch. That is safe only while
//! no other claim can have taken a part of a lane. Later, and if a lease was lost, each event is
//! checked first.
//!
//! Invariant: a delivery is never recorded before an earlier one of the same ordering key, or after
//! the lease on either was lost. Another claim may have repeated an earlier event, and the last
//! delivery of a key must be its latest event. Tested in `tests/relay/lost_leases.rs`.
//!
//! Invariant: the deliveries of a lane are recorded in one commit, or only that of its head is. A
//! crash or a failover could otherwise undo an earlier record and keep a later one. Tested in
//! `tests/relay/lanes.rs`.
//!
//! On PostgreSQL, the statements do not wait for the WAL flush. A server crash can then undo the
//! last of them, whose events are delivered again in order.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use itertools::Itertools;
use sea_orm::prelude::DateTimeUtc;
use sea_orm::{DbBackend, FromQueryResult, Statement};
use uuid::Uuid;

use super::settle::{CLEAR_LEASE, delete_clause, unpublished};
use super::waiting::head_of_key;
use crate::error::Error;
use crate::event::OutboxEvent;
use crate::store::run::{Store, model};
use crate::store::sql::clock::time_value;
use crate::store::sql::conventions::dispatched;
use crate::store::sql::table::TableNames;
use crate::store::sql::{
    Fragment, MAX_CHUNK_ROWS, and_without_scan, in_batch, in_sequences, is_range, max_list_len,
    padded, sql, statement, table_sql, unindexed,
};

const DURING: &str = "recording deliveries";

/// The longest list of sequences that gets [`and_without_scan`]. For a longer list or a range, the
/// estimated cost could make PostgreSQL
/// [compile](https://www.postgresql.org/docs/current/jit-decision.html) the statement.
const MAX_GUARDED_ROWS: usize = 256;

/// Identifies an event across statements. The sequence locates the row, and the id verifies that
/// the row is still the same event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct EventRef {
    pub(crate) sequence: i64,
    pub(crate) id: Uuid,
}

impl EventRef {
    pub(crate) fn of(event: &impl OutboxEvent) -> Self {
        Self {
            sequence: event.sequence(),
            id: event.id(),
        }
    }
}

/// The claim whose deliveries are recorded.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Claimant {
    pub(crate) token: Uuid,
    pub(crate) lease: Duration,
    /// No lease of the claim expires before this time, by the database's clock.
    pub(crate) exclusive_until: DateTimeUtc,
}

/// An event that a claim has delivered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SentEvent<'a> {
    pub(crate) event: EventRef,
    pub(crate) key: Option<&'a str>,
}

/// The conflicts with other claims that recording has found.
#[derive(Debug, Default)]
pub(crate) struct Conflicts {
    /// The sequences of the events whose leases were lost, or whose record may have missed them.
    pub(crate) lost: Vec<i64>,
    /// The keys for which the claim must record nothing more. Their events are delivered again.
    pub(crate) keys: HashSet<String>,
}

impl Conflicts {
    fn add_keys(&mut self, events: &[SentEvent<'_>]) {
        let keys = events.iter().filter_map(|sent| sent.key);
        self.keys.extend(keys.map(str::to_owned));
    }

    fn add_lost(&mut self, events: &[SentEvent<'_>]) {
        self.add_keys(events);
        self.lost.extend(sequences(&references(events)));
    }
}

/// Builds the update or delete for the rows that match a filter.
type RecordStatement = fn(&TableNames, Claimant, RowFilter<'_>) -> Statement;

/// Selects the rows of a non-empty list of events, by sequence and one more column.
#[derive(Clone, Copy)]
pub(in crate::store) enum RowFilter<'a> {
    /// Matches the events that are still leased under this token.
    Leased(Uuid, &'a [EventRef]),
    /// Matches the events by id, whether or not they are leased.
    ById(&'a [EventRef]),
}

impl RowFilter<'_> {
    /// Returns the `WHERE` condition. `qualifier` is the table alias followed by a dot, or empty.
    pub(in crate::store) fn condition(self, backend: DbBackend, qualifier: &str) -> Fragment {
        let (Self::Leased(_, events) | Self::ById(events)) = self;
        let alias = Fragment::text(qualifier);
        let column = format!("{qualifier}sequence");
        let sequences = sequences(events);
        if let Self::Leased(token, _) = self {
            let is_listed = in_batch(backend, &column, &sequences);
            return sql!(
                "{is_listed} AND {alias}lease_token = {token}",
                is_listed,
                alias,
                token
            );
        }
        let ids = Vec::from_iter(events.iter().map(|event| event.id));
        let id_matches = sql!("{alias}id IN ({ids})", alias, ids = padded(&ids));
        let without_scan = if is_range(&sequences) || sequences.len() > MAX_GUARDED_ROWS {
            Fragment::default()
        } else {
            and_without_scan(backend, &column)
        };
        sql!(
            "{sequence_matches} AND {id_matches}{without_scan}",
            sequence_matches = in_sequences(backend, &column, &sequences),
            id_matches = unindexed(backend, &id_matches),
            without_scan,
        )
    }
}

/// A row of [`current_statement`].
#[derive(FromQueryResult)]
struct CurrentRow {
    sequence: i64,
    lease_token: Option<Uuid>,
    lease_until: Option<DateTimeUtc>,
    /// The sequence of the earliest event that still blocks the row's ordering key, which may be
    /// this row itself. `None` if there is no such event.
    first: Option<i64>,
}

impl Store {
    /// Marks delivered events, which must be in sequence order, as published.
    ///
    /// An event that is already published keeps its publication time. An event without a key that
    /// was dead-lettered in the meantime stops being a dead letter.
    pub(crate) async fn publish(
        &self,
        claimant: Claimant,
        events: &[SentEvent<'_>],
    ) -> Result<Conflicts, Error> {
        self.record(claimant, events, publish_statement).await
    }

    /// Deletes the delivered events of a claim. The caller must first raise the
    /// [horizon](crate::store::history::horizon), the time up to which events may have been
    /// deleted, to cover these events.
    pub(crate) async fn remove(
        &self,
        claimant: Claimant,
        events: &[SentEvent<'_>],
    ) -> Result<Conflicts, Error> {
        self.record(claimant, events, remove_statement).await
    }

    /// Deletes each of `events` that is marked as published. The caller must first raise the
    /// horizon to cover these events.
    pub(crate) async fn remove_published(&self, events: &[EventRef]) -> Result<(), Error> {
        for chunk in events.chunks(MAX_CHUNK_ROWS) {
            self.execute(DURING, remove_published_statement(&self.names, chunk))
                .await?;
        }
        Ok(())
    }

    /// Runs the update or delete that `statement` builds on `events`, which are whole lanes.
    async fn record(
        &self,
        claimant: Claimant,
        events: &[SentEvent<'_>],
        statement: RecordStatement,
    ) -> Result<Conflicts, Error> {
        let matched = self.record_by_token(claimant, events, statement).await?;
        if matched == events.len() as u64 {
            return Ok(Conflicts::default());
        }
        self.check_and_record(claimant, events, matched, statement)
            .await
    }

    /// Records the events that `claimant` holds exclusively, in one commit. Returns their number.
    async fn record_by_token(
        &self,
        claimant: Claimant,
        events: &[SentEvent<'_>],
        statement: RecordStatement,
    ) -> Result<u64, Error> {
        let statements = events.chunks(max_list_len(self.backend())).map(|chunk| {
            let leased = RowFilter::Leased(claimant.token, &references(chunk));
            statement(&self.names, claimant, leased)
        });
        self.execute_atomically(DURING, statements.collect()).await
    }

    /// Records those of `events` that [may be recorded](recordable_events). `matched` of them have
    /// just been recorded by their token.
    ///
    /// A lane of several events is recorded under a renewed lease. Otherwise a claim of its head
    /// could leave only the rest of it recorded.
    async fn check_and_record(
        &self,
        claimant: Claimant,
        events: &[SentEvent<'_>],
        matched: u64,
        statement: RecordStatement,
    ) -> Result<Conflicts, Error> {
        let token = claimant.token;
        let long_lanes: HashSet<&str> = events
            .iter()
            .filter_map(|sent| sent.key)
            .duplicates()
            .collect();
        let all = references(events);
        if !long_lanes.is_empty() {
            self.renew(token, claimant.lease, &sequences(&all)).await?;
        }
        let mut rows = Vec::new();
        for chunk in all.chunks(MAX_CHUNK_ROWS) {
            let query = current_statement(&self.names, chunk);
            let current = self.all("identifying delivered events", query, model::<CurrentRow>);
            rows.extend(current.await?);
        }
        // If more rows are gone, another claim has recorded some, and it is unknown which.
        let token_has_matched = (events.len() - rows.len()) as u64 <= matched;
        let mut conflicts = Conflicts::default();
        let (lanes, mut singles): (Vec<_>, Vec<_>) =
            recordable_events(token, events, &rows, token_has_matched, &mut conflicts)
                .into_iter()
                .partition(|sent| sent.key.is_some_and(|key| long_lanes.contains(key)));
        let renewed = Claimant {
            exclusive_until: first_expiry(token, &rows),
            ..claimant
        };
        if self.record_by_token(renewed, &lanes, statement).await? < lanes.len() as u64 {
            conflicts.add_lost(&lanes);
            // The heads need no lease, so the keys advance even if statements always take longer.
            let heads = events.iter().unique_by(|sent| sent.key);
            singles.extend(heads.filter(|head| lanes.binary_search(head).is_ok()));
            singles.sort_unstable();
        }
        for chunk in singles.chunks(MAX_CHUNK_ROWS) {
            let update = statement(&self.names, claimant, RowFilter::ById(&references(chunk)));
            if self.execute(DURING, update).await? < chunk.len() as u64 {
                // Another claim has taken one of the events since the query.
                conflicts.add_lost(chunk);
            }
        }
        Ok(conflicts)
    }
}

/// Returns the unpublished `events` that may be recorded, and adds the others to `conflicts`.
///
/// A lane ends at an event whose lease was lost, or that an earlier event blocks. For example, a
/// failover can make the published event 1 pending again while event 2 is in flight. Event 2 must
/// then be redelivered after event 1, or the receiver would end on an outdated state.
///
/// `token_has_matched` means that this claim has just recorded the events that have no row.
fn recordable_events<'e>(
    token: Uuid,
    events: &[SentEvent<'e>],
    rows: &[CurrentRow],
    token_has_matched: bool,
    conflicts: &mut Conflicts,
) -> Vec<SentEvent<'e>> {
    let rows: HashMap<i64, &CurrentRow> = rows.iter().map(|row| (row.sequence, row)).collect();
    let mut seen_keys = HashSet::new();
    let mut recordable = Vec::new();
    for &sent in events {
        let sequence = sent.event.sequence;
        let row = rows.get(&sequence);
        if row.is_none() && token_has_matched {
            continue;
        }
        let is_lost = row.is_none_or(|row| row.lease_token != Some(token));
        let is_blocked = seen_keys.insert(sent.key)
            && row
                .and_then(|row| row.first)
                .is_some_and(|first| first < sequence);
        conflicts.lost.extend(is_lost.then_some(sequence));
        if is_lost || is_blocked {
            conflicts.add_keys(&[sent]);
        }
        if row.is_some() && sent.key.is_none_or(|key| !conflicts.keys.contains(key)) {
            recordable.push(sent);
        }
    }
    recordable
}

/// Returns when the first lease of the claim `token` expires.
fn first_expiry(token: Uuid, rows: &[CurrentRow]) -> DateTimeUtc {
    let held = rows.iter().filter(|row| row.lease_token == Some(token));
    held.map(|row| row.lease_until)
        .min()
        .flatten()
        .unwrap_or_default()
}

fn references(events: &[SentEvent<'_>]) -> Vec<EventRef> {
    events.iter().map(|sent| sent.event).collect()
}

fn sequences(events: &[EventRef]) -> Vec<i64> {
    events.iter().map(|event| event.sequence).collect()
}

/// Returns the condition under which `claimant` may record `rows`.
fn recordable(
    names: &TableNames,
    claimant: Claimant,
    rows: RowFilter<'_>,
    qualifier: &str,
) -> Fragment {
    let is_exclusive = match rows {
        // A failover may have undone the renewal.
        RowFilter::Leased(..) => table_sql!(
            names,
            "{now} < {until} AND lease_until >= {until}",
            until = time_value(names.backend, Some(claimant.exclusive_until)),
        ),
        RowFilter::ById(_) => sql!(
            "(ordering_key IS NULL OR lease_token = {token})",
            token = claimant.token,
        ),
    };
    sql!(
        "{rows} AND {is_exclusive}",
        rows = rows.condition(names.backend, qualifier),
        is_exclusive
    )
}

fn publish_statement(names: &TableNames, claimant: Claimant, rows: RowFilter<'_>) -> Statement {
    statement!(
        names,
        "UPDATE {table}{by_primary} SET published_at = {now}, claims = 0, dead_lettered_at = NULL, releases_key = {no}, {clear_lease}\
         \nWHERE {scope}{rows} AND {unpublished}{without_flush}",
        no = false,
        clear_lease = Fragment::text(CLEAR_LEASE),
        rows = recordable(names, claimant, rows, ""),
        unpublished = unpublished(names.backend),
    )
}

/// Builds the `DELETE` of delivered events. It keeps an event that has been published meanwhile,
/// because a subscription may need it.
fn remove_statement(names: &TableNames, claimant: Claimant, rows: RowFilter<'_>) -> Statement {
    let (delete, qualifier) = delete_clause(names);
    statement!(
        names,
        "{delete} WHERE {scope}{rows} AND {unpublished}{without_flush}",
        delete,
        rows = recordable(names, claimant, rows, qualifier),
        unpublished = unpublished(names.backend),
    )
}

/// Builds the `DELETE` of published events. It keeps one that has been dispatched to subscriptions.
fn remove_published_statement(names: &TableNames, events: &[EventRef]) -> Statement {
    let (delete, qualifier) = delete_clause(names);
    statement!(
        names,
        "{delete} WHERE {scope}{rows} AND {published}",
        delete,
        rows = RowFilter::ById(events).condition(names.backend, qualifier),
        published = unindexed(names.backend, &dispatched::delivered_condition(qualifier)),
    )
}

/// Builds a query for a [`CurrentRow`] for each of `events` that is still unpublished.
fn current_statement(names: &TableNames, events: &[EventRef]) -> Statement {
    statement!(
        names,
        "SELECT o.sequence, o.lease_token, o.lease_until, ({first}) AS first\
         \nFROM {table} AS o{by_primary} WHERE {o_scope}{rows} AND {unpublished}",
        unpublished = unpublished(names.backend),
        first = head_of_key(names, "o.ordering_key"),
        rows = RowFilter::ById(events).condition(names.backend, "o."),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let events = [1, 2].map(|sequence| EventRef {
            sequence,
            id: Uuid::nil(),
        });
        let leased = RowFilter::Leased(Uuid::nil(), &events);
        let by_id = RowFilter::ById(&events);
        let claimant = Claimant {
            token: Uuid::nil(),
            lease: Duration::ZERO,
            exclusive_until: DateTimeUtc::default(),
        };
        vec![
            publish_statement(names, claimant, leased),
            publish_statement(names, claimant, by_id),
            remove_statement(names, claimant, leased),
            remove_statement(names, claimant, by_id),
            remove_published_statement(names, &events),
            current_statement(names, &events),
        ]
    }

    reviewed_queue_sql!(every_statement);
}
