//! The consumer, which deduplicates events and detects gaps.

use std::collections::BTreeMap;

use hare_seaorm::Connection;
use hare_seaorm::capture::BoxError;
use hare_seaorm::inbox::{Inbox, Processed};
use hare_seaorm::relay::PREVIOUS_HEADER;
use sea_orm::DbErr;

/// The result of receiving an event.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The event is new and was processed.
    Processed,
    /// The event was processed earlier, so it was skipped.
    Duplicate,
    /// The event was processed, but the previous event is missing. Contains the missing event's id.
    ProcessedAfterGap(String),
}

/// Processes an event once, and checks whether the previous event of its ordering key was missed.
pub async fn receive(
    db: &Connection,
    event_id: &str,
    headers: &BTreeMap<String, serde_json::Value>,
) -> Result<Outcome, BoxError> {
    let inbox = Inbox::new("bookkeeping");
    let mut outcome = Outcome::Processed;
    if let Some(previous) = headers.get(PREVIOUS_HEADER).and_then(|id| id.as_str())
        && inbox.has_missed(db, previous).await?
    {
        outcome = Outcome::ProcessedAfterGap(previous.to_owned());
    }
    let work = async |_txn: &_| Ok::<_, DbErr>(()); // write your changes on `_txn`
    match inbox.process_once(db, event_id, work).await? {
        Processed::Now(()) => Ok(outcome),
        Processed::Before => Ok(Outcome::Duplicate),
    }
}
