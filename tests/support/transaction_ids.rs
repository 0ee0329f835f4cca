//! Transaction ids in random programs.
//!
//! The seed decides whether a program has them, so a rerun of one seed behaves the same. A process
//! cannot turn them off again, so it runs the programs without them first.

use std::collections::BTreeMap;
use std::ops::Range;

use hare_seaorm::outbox::{self, TRANSACTION_ID_HEADER};
use serde_json::Value as Json;
use uuid::Uuid;

/// Returns whether the program of this seed has transaction ids.
pub fn are_used_by(seed: u64) -> bool {
    !seed.is_multiple_of(3)
}

/// Returns the seeds in the order in which one process can run them.
pub fn ordered(seeds: Range<u64>) -> Vec<u64> {
    let mut seeds = Vec::from_iter(seeds);
    seeds.sort_by_key(|seed| are_used_by(*seed));
    seeds
}

/// Turns the ids on if the program of this seed has them, and returns whether it does.
pub fn enable_for(seed: u64) -> bool {
    if are_used_by(seed) {
        hare_seaorm::enable_transaction_ids();
    }
    are_used_by(seed)
}

/// Checks that the events of one transaction share an id, and that no other event has it.
///
/// Each event comes with the test's own number for its transaction, or with `None` if the
/// transaction cannot have an id.
pub fn check<'a>(
    has_ids: bool,
    events: impl IntoIterator<Item = (&'a outbox::Model, Option<i64>)>,
) -> Result<(), String> {
    let (mut ids, mut transactions) = (BTreeMap::new(), BTreeMap::new());
    for (event, transaction) in events {
        let headers: Json = event.headers.parse().expect("JSON");
        let fault = match (
            headers.get(TRANSACTION_ID_HEADER),
            transaction.filter(|_| has_ids),
        ) {
            (None, None) => continue,
            (None, Some(_)) => "lacks a transaction id",
            (Some(_), None) => "should have no transaction id",
            (Some(id), Some(transaction)) => {
                let id: Uuid = id.as_str().expect("a string").parse().expect("a UUID");
                if *ids.entry(transaction).or_insert(id) != id {
                    "has another id than an earlier event of its transaction"
                } else if *transactions.entry(id).or_insert(transaction) != transaction {
                    "has the id of another transaction"
                } else {
                    continue;
                }
            }
        };
        return Err(format!(
            "an event {fault}: {headers} {}",
            event.payload.as_str()
        ));
    }
    Ok(())
}
