//! Decides which of the first events a dispatch locks, and which it then takes.
//!
//! A dispatch skips an event with a due time that another transaction has locked, so that an open
//! [cancellation](crate::store::schedule) delays only its own ordering key.
//!
//! Invariant: a dispatch that leaves out an event also leaves out the later events of its key.

use std::collections::HashSet;

use sea_orm::{DbBackend, DbErr, QueryResult};

use super::rows::{Candidate, Locks};
use crate::store::sql::in_batch;

/// An unpublished event at the front of the outbox.
pub(super) struct FrontEvent {
    pub(super) candidate: Candidate,
    ordering_key: Option<String>,
    has_due_time: bool,
}

impl FrontEvent {
    pub(super) fn decode(row: &QueryResult) -> Result<Self, DbErr> {
        Ok(Self {
            candidate: Candidate::decode(row)?,
            ordering_key: row.try_get("", "ordering_key")?,
            has_due_time: row.try_get("", "has_due_time")?,
        })
    }
}

/// Returns the locks for `events`. On MariaDB and MySQL, a dispatch waits for at most one event.
pub(super) fn locks(backend: DbBackend, events: &[FrontEvent]) -> Locks {
    let (mut awaited, mut attempted) = (Vec::new(), Vec::new());
    for event in events {
        let waits = !event.has_due_time && (backend != DbBackend::MySql || awaited.is_empty());
        let list = if waits { &mut awaited } else { &mut attempted };
        list.push(event.candidate.sequence);
    }
    let [awaited, attempted] = [awaited, attempted]
        .map(|list| (!list.is_empty()).then(|| in_batch(backend, "o.sequence", &list)));
    Locks { awaited, attempted }
}

/// The events that a dispatch takes.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Selection {
    /// In ascending order.
    pub(super) sequences: Vec<i64>,
    /// The number of front events that were taken or skipped.
    pub(super) length: usize,
    /// The sequence of the first event that was skipped.
    pub(super) first_skipped: Option<i64>,
}

/// Selects from `events` after they have been locked. `blocked_keys` have an earlier event that was
/// left out.
pub(super) fn select<'a>(
    backend: DbBackend,
    events: &'a [FrontEvent],
    is_locked: impl Fn(i64) -> bool,
    mut blocked_keys: HashSet<&'a str>,
) -> Selection {
    let mut selection = Selection::default();
    let mut has_waited = false;
    for event in events {
        let sequence = event.candidate.sequence;
        let key = event.ordering_key.as_deref();
        let is_missing = !is_locked(sequence);
        if !event.has_due_time {
            // The next dispatch waits for this event.
            if is_missing && has_waited && backend == DbBackend::MySql {
                break;
            }
            has_waited = true;
        }
        if (is_missing && event.has_due_time) || key.is_some_and(|key| blocked_keys.contains(key)) {
            blocked_keys.extend(key);
            selection.first_skipped.get_or_insert(sequence);
        } else {
            selection.sequences.push(sequence);
        }
        selection.length += 1;
    }
    selection
}
