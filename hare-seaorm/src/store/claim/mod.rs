//! Claims: selecting the events that a relay may deliver next, and leasing them.
//!
//! An event is *claimable* if it is unpublished, not a dead letter, due, not leased and in one of
//! the requested topics. A claim starts from *heads*: claimable events that no earlier event of
//! their ordering key blocks. A claimable event without a key is always a head.
//!
//! A claim takes heads in sequence order. With each head it takes the *followers*, which are the
//! next events of the same key, up to the first that is not claimable. A head and its followers
//! form a *lane*. The first few events of a lane have [the priority of its
//! head](Scan::lane_priority). This keeps one claim from leasing every busy key at once, so that
//! other pending events remain claimable.
//!
//! # Ordering
//!
//! Invariant: a claim that contains an event also contains every earlier event of the same key that
//! was unpublished when the claim read it, except dead letters that release the key. Every relay
//! therefore delivers a key in order, starting after its published events. The first deliveries of
//! a key's events are in order, however relays interleave.
//!
//! The invariant holds while other relays claim, settle and renew, for these reasons:
//!
//! * A claim reads from committed data that all events before a head are published. Publication is
//!   final, so this cannot become false later. There are two exceptions, both requested by an
//!   operator: the retry of a dead letter that has released its key, and a subscription's catch-up.
//! * The claim's snapshot may predate another relay's lease. The claim therefore locks each row and
//!   rechecks its latest version before leasing it. PostgreSQL rechecks for `FOR NO KEY UPDATE` in
//!   READ COMMITTED, InnoDB's locking reads always read the latest version, and on SQLite the
//!   statement that leases the rows rechecks them. A row that is locked by another transaction or
//!   is no longer claimable is skipped, never waited for.
//! * A lane ends before the first skipped row, so no later event of that key is claimed.
//!
//! The invariant does not keep two claims from holding different events of one key. A relay
//! therefore [checks its keys](exclusion) after the claim has committed.
//!
//! Locking the heads first, up to the limit, is not needed for correctness. It improves throughput,
//! because concurrent claims divide the queue between them.
//!
//! Leasing never waits for a row lock, so it cannot be part of a deadlock.
//!
//! Between claiming and settling, a relay holds only leases: no transaction, database lock or
//! connection. `docs/internals/relay.md#the-lease-protocol` explains how settling keeps the order.
//!
//! # Cost
//!
//! The cost of a claim depends on the number of events that it takes, not on the size of the table.
//! Heads come from two ranges of one index: events without a due time, and events whose due time
//! has passed. Events that are due later or are [parked](super::queue::waiting) lie outside both
//! ranges. Behind an old snapshot, the first range starts at the queue's
//! [floor](super::sql::floor).
//!
//! The statements avoid forms that a query planner could turn into a scan of the whole backlog:
//!
//! * The check for an earlier event of a key is a scalar subquery with `LIMIT 1`, which costs one
//!   probe of the lane index.
//! * A lane is read by a lateral query with a limit, or by one limited query per lane in `steps`.
//! * Rows are located by a list of sequences.

mod claimed;
mod exclusion;
pub(crate) mod floor_scan;
mod parts;
mod postgres;
mod preview;
mod request;
mod steps;

use std::collections::HashMap;

use sea_orm::{DbBackend, Statement};
use uuid::Uuid;

use super::run::Store;
use super::sql::table::TableNames;
use super::sql::{in_sequences, max_list_len, statement};
use crate::connection::Conn;
use crate::error::Error;
pub(crate) use claimed::{
    Claimed, ClaimedRow, DecodedRow, EventSummary, Ownership, UnreadableEvent,
};
pub(crate) use exclusion::{Checkpoints, KeyConflict};
use parts::Parts;
pub(crate) use request::{ClaimFilter, ClaimRequest, Narrowing, NewLease, Scan};

const DURING: &str = "claiming events";

impl Store {
    /// Leases and returns the events that `request` describes.
    ///
    /// Rows whose payload exceeds `request.max_payload_bytes` must be passed to
    /// [`load_large_payloads`](Self::load_large_payloads) before they are decoded.
    ///
    /// # Cancel safety
    /// If cancelled, events may be leased. Their leases expire.
    pub(crate) async fn claim(&self, request: &ClaimRequest) -> Result<Claimed, Error> {
        let claimed = self.lease_events(request).await?;
        if let Some(last) = claimed.rows.last() {
            let mut floors = self.floors();
            floors.record_events(self.queue_id(), last.sequence);
            // A follower that was parked has no due time now, and may be released later.
            floors.include(self.queue_id(), claimed.followers());
        }
        Ok(claimed)
    }

    async fn lease_events(&self, request: &ClaimRequest) -> Result<Claimed, Error> {
        match self.backend() {
            DbBackend::Postgres => {
                let statement = postgres::statement(&Parts::new(&self.names_with_floor(), request));
                let rows = self.bounded().rows(DURING, statement).await?;
                postgres::read(rows).map_err(|error| Error::database(DURING, error))
            }
            DbBackend::MySql => {
                let (names, request) = (self.names_with_floor().into_owned(), request.clone());
                self.in_transaction(DURING, move |db| {
                    Box::pin(async move { steps::claim(&Conn::new(db), &names, &request).await })
                })
                .await
            }
            _ => {
                let db = self.pool();
                let names = self.names.clone();
                let request = request.clone();
                let claim = async move { steps::claim(&Conn::new(&db), &names, &request).await };
                self.run(DURING, claim).await
            }
        }
    }

    /// Reloads the rows whose payloads the claim `token` omitted, because they exceed
    /// `max_payload_bytes`.
    ///
    /// # Errors
    /// Returns [`Error::Retryable`] if the claim no longer holds one of these events. The rest of
    /// the event's lane must not be delivered without it.
    pub(crate) async fn load_large_payloads(
        &self,
        token: Uuid,
        max_payload_bytes: usize,
        rows: &mut [ClaimedRow],
    ) -> Result<(), Error> {
        const DURING: &str = "reading large payloads";
        let mut large: Vec<&mut ClaimedRow> = rows
            .iter_mut()
            .filter(|row| row.payload_bytes > max_payload_bytes)
            .collect();
        for chunk in large.chunks_mut(max_list_len(self.backend())) {
            let sequences: Vec<i64> = chunk.iter().map(|row| row.sequence).collect();
            let statement = held_rows_statement(&self.names, token, &sequences);
            let mut loaded = HashMap::new();
            for columns in self.rows(DURING, statement).await? {
                let sequence = super::run::sequence(&columns);
                let sequence = sequence.map_err(|error| Error::database(DURING, error))?;
                loaded.insert(sequence, columns);
            }
            for row in chunk {
                let reason = "a claimed event was deleted or taken over by another relay";
                let lost = || Error::retryable(DURING, reason);
                row.columns = loaded.remove(&row.sequence).ok_or_else(lost)?;
            }
        }
        Ok(())
    }
}

/// Builds the query for the complete rows of these events, if the claim `token` holds them.
fn held_rows_statement(names: &TableNames, token: Uuid, sequences: &[i64]) -> Statement {
    statement!(
        names,
        "SELECT {all_columns} FROM {table} AS o{by_primary}{event_join}\
         \nWHERE {o_scope}{is_listed} AND o.lease_token = {token}",
        is_listed = in_sequences(names.backend, "o.sequence", sequences),
        token,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_queue_sql!(|names| vec![held_rows_statement(names, Uuid::nil(), &[1, 3])]);
}
