//! Ends the previous claim of a key when a claim takes over only a part of its lane.
//!
//! A relay records a lane in parts. If a crash or a failover undoes the record of event 1, another
//! claim can deliver and publish that event again while the first claim still holds event 2. The
//! first claim cannot distinguish that record from its own. It would publish event 2, and the
//! receiver would end on event 1.
//!
//! Invariant: before a claim delivers an event that it has taken over, it *revokes* any lease on
//! the event after its lane. The holder then records nothing more of the key. Tested in
//! `tests/it/relay/lost_leases.rs`.
//!
//! Revoking replaces only the token. The event may be in flight, so it stays leased until the lease
//! expires. It also keeps its `claims` count, which makes its next claim a takeover too.

use std::collections::HashMap;

use itertools::Itertools;
use sea_orm::{FromQueryResult, Statement};
use uuid::Uuid;

use super::ClaimedRow;
use crate::error::Error;
use crate::store::run::{Store, model};
use crate::store::settle::is_held;
use crate::store::sql::{MAX_CHUNK_ROWS, in_sequences, statement};
use crate::store::table::TableNames;
use crate::store::waiting::select_from_successor;

const DURING: &str = "taking over keys";

/// The event that follows a lane. Both fields are `None` if the key has no further event.
#[derive(FromQueryResult)]
struct Successor {
    sequence: Option<i64>,
    lease_token: Option<Uuid>,
}

impl Store {
    /// Revokes the lease on the event after each lane that the claim `token` has taken over. `rows`
    /// must be in sequence order. Runs no statement if every earlier claim has an outcome.
    ///
    /// # Errors
    /// Returns [`Error::Retryable`] if the query does not find the claim. After a switchover it may
    /// have read the old primary, so its result proves nothing.
    pub(super) async fn revoke_successors(
        &self,
        token: Uuid,
        rows: &[ClaimedRow],
    ) -> Result<(), Error> {
        for chunk in ends_of_taken_over_lanes(rows).chunks(MAX_CHUNK_ROWS) {
            let query = successors_statement(&self.names, token, chunk);
            let successors = self.all(DURING, query, model::<Successor>).await?;
            if successors.len() < chunk.len() {
                return Err(Error::Retryable {
                    what: DURING,
                    reason: "a claimed event was lost to another relay or in a failover".to_owned(),
                    source: None,
                });
            }
            let leased = successors
                .into_iter()
                .filter_map(|event| event.lease_token.zip(event.sequence))
                // Under a collation that ignores case, another lane of this claim can follow.
                .filter(|(holder, _)| *holder != token);
            for (holder, sequences) in leased.sorted().into_group_map() {
                let update = revoke_statement(&self.names, holder, Uuid::now_v7(), &sequences);
                self.execute(DURING, update).await?;
            }
        }
        Ok(())
    }
}

/// Returns the last sequence of each lane with an event whose previous claim has no outcome.
fn ends_of_taken_over_lanes(rows: &[ClaimedRow]) -> Vec<i64> {
    let mut ends = HashMap::new();
    for row in rows {
        if let Some(key) = &row.ordering_key
            && (row.claims > 1 || ends.contains_key(key))
        {
            ends.insert(key, row.sequence);
        }
    }
    ends.into_values().sorted().collect()
}

/// Builds a query for the [`Successor`] of each of these events that the claim `token` still holds.
fn successors_statement(names: &TableNames, token: Uuid, sequences: &[i64]) -> Statement {
    statement!(
        names,
        "SELECT ({sequence}) AS sequence, ({lease_token}) AS lease_token\
         \nFROM {table} AS o{by_primary} WHERE {o_scope}{is_listed} AND o.lease_token = {token}",
        sequence = select_from_successor(names, "e.sequence"),
        lease_token = select_from_successor(names, "e.lease_token"),
        is_listed = in_sequences(names.backend, "o.sequence", sequences),
        token,
    )
}

/// Builds the update that gives the token `unused` to those of these events that `holder` holds.
fn revoke_statement(
    names: &TableNames,
    holder: Uuid,
    unused: Uuid,
    sequences: &[i64],
) -> Statement {
    statement!(
        names,
        "UPDATE {table}{by_primary} SET lease_token = {unused}\nWHERE {scope}{is_held}",
        unused,
        is_held = is_held(names.backend, holder, sequences),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        vec![
            successors_statement(names, Uuid::nil(), &[1, 3]),
            revoke_statement(names, Uuid::nil(), Uuid::max(), &[2, 4]),
        ]
    }

    reviewed_queue_sql!(every_statement);
}
