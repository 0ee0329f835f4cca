//! Recognises the events that a reader has passed, to detect that a failover or restore has reused
//! their sequences.

use std::collections::BTreeMap;

use sea_orm::prelude::DateTimeUtc;

use super::position::Anchor;
use crate::store::feed::tail::NumberedEvent;

/// The number of recent events that are recognised by id. Older events are recognised by their
/// `created_at`.
const MAX_SEEN: usize = 1024;

/// The events that a reader has passed.
#[derive(Debug, Clone)]
pub(super) struct Seen {
    /// All seen events with a sequence above `ids_after`, by sequence.
    ids: BTreeMap<i64, NumberedEvent>,
    ids_after: i64,
    pub(super) anchor: Anchor,
    /// The latest `created_at` among the seen events.
    pub(super) newest_created_at: Option<DateTimeUtc>,
}

impl Seen {
    /// Creates the state of a reader that starts after the sequence `head`.
    pub(super) fn new(head: i64) -> Self {
        Self {
            ids: BTreeMap::new(),
            ids_after: head,
            anchor: Anchor::NONE,
            newest_created_at: None,
        }
    }

    pub(super) fn insert(&mut self, event: NumberedEvent) {
        self.newest_created_at = self.newest_created_at.max(event.created_at);
        self.anchor = self.anchor.or_later(&event);
        if event.sequence > self.ids_after {
            self.ids.insert(event.sequence, event);
        }
        if self.ids.len() > MAX_SEEN
            && let Some((oldest, _)) = self.ids.pop_first()
        {
            self.ids_after = oldest;
        }
    }

    /// Returns whether `event` was seen. An event that is too old to be recognised by id counts as
    /// seen if it is no newer than the newest seen event.
    pub(super) fn contains(&self, event: &NumberedEvent) -> bool {
        if self.has_id_for(event.sequence) {
            self.ids.get(&event.sequence).map(|seen| seen.id) == Some(event.id)
        } else {
            event.created_at <= self.newest_created_at
        }
    }

    /// Returns true if an event with this sequence is recognised by id, and not by time.
    pub(super) fn has_id_for(&self, sequence: i64) -> bool {
        sequence > self.ids_after
    }

    /// Returns the seen event with the highest sequence up to `sequence`, if it is a recent one.
    pub(super) fn last_through(&self, sequence: i64) -> Option<&NumberedEvent> {
        Some(self.ids.range(..=sequence).next_back()?.1)
    }

    /// Forgets the events above the sequence `head`.
    pub(super) fn rewind(&mut self, head: i64) {
        self.ids_after = self.ids_after.min(head);
        self.ids.retain(|sequence, _| *sequence <= head);
        if self.anchor.sequence > head {
            self.anchor = self.ids.values().fold(Anchor::NONE, Anchor::or_later);
        }
    }
}
