//! Floors let searches skip the index entries that an old snapshot keeps alive. No I/O.
//!
//! The database cannot remove a delivered event from the index of pending events while an older
//! snapshot exists. A queue's *floor* is the sequence at which searches among its events without a
//! due time start. The few such events that are still pending below it are *stragglers*, and claims
//! look them up by primary key.
//!
//! Invariant: a wrong floor delays events, but never reorders a key. Claims and dispatches check
//! each key in the lane index, to which no floor applies. Tested in
//! `tests/subscriptions/old_snapshots.rs`.

use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of stragglers. It exceeds the number of blocked events that stay unparked.
pub(in crate::store) const MAX_STRAGGLERS: usize = 256;

/// An event becomes a straggler only if that raises the floor by more than this.
const MIN_GAIN: i64 = 8;

/// Identifies one of the queues of an outbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum QueueId {
    Outbox,
    Subscription(i64),
}

/// The floor of one queue.
#[derive(Debug, Clone)]
pub(crate) struct Floor {
    pub(in crate::store) from: i64,
    /// In ascending order, and all below `from`.
    pub(super) stragglers: Vec<i64>,
    /// The lowest sequence that was [included](Floors::include) since the last scan began. That
    /// scan may have missed the event.
    lowered_to: i64,
}

impl Floor {
    pub(in crate::store) fn new(from: i64) -> Self {
        Self {
            from,
            stragglers: Vec::new(),
            lowered_to: i64::MAX,
        }
    }

    /// Returns the lowest sequence that may be pending.
    pub(crate) fn lowest(&self) -> i64 {
        self.stragglers.first().copied().unwrap_or(self.from)
    }

    /// Returns whether searches miss the event with this sequence.
    pub(crate) fn hides(&self, sequence: i64) -> bool {
        sequence < self.from && self.stragglers.binary_search(&sequence).is_err()
    }

    /// Returns the highest floor that needs no stragglers.
    pub(in crate::store) fn without_stragglers(self) -> Self {
        Self::new(self.lowest())
    }

    #[cfg(test)]
    pub(in crate::store) fn example() -> Self {
        Self {
            stragglers: vec![1, 3],
            ..Self::new(70)
        }
    }
}

/// The floors of one run of a relay. Normally no queue has one.
#[derive(Debug, Default)]
pub(crate) struct Floors {
    floors: BTreeMap<QueueId, Floor>,
    /// The highest sequence that the relay has claimed or dispatched.
    pub(crate) newest: i64,
    /// The queues that have had events since the last probe.
    pub(crate) used: BTreeSet<QueueId>,
}

impl Floors {
    pub(crate) fn is_empty(&self) -> bool {
        self.floors.is_empty()
    }

    pub(crate) fn get(&self, queue: QueueId) -> Option<Floor> {
        self.floors.get(&queue).cloned()
    }

    /// Returns the ids of the subscriptions that have a floor.
    pub(crate) fn subscriptions(&self) -> Vec<i64> {
        let id = |queue: &QueueId| match *queue {
            QueueId::Outbox => None,
            QueueId::Subscription(id) => Some(id),
        };
        self.floors.keys().filter_map(id).collect()
    }

    pub(in crate::store) fn insert(&mut self, queue: QueueId, floor: Floor) {
        self.floors.insert(queue, floor);
    }

    pub(crate) fn remove(&mut self, queue: QueueId) {
        self.floors.remove(&queue);
    }

    /// Records that the relay has claimed or dispatched events up to the sequence `last`.
    pub(in crate::store) fn record_events(&mut self, queue: QueueId, last: i64) {
        self.newest = self.newest.max(last);
        self.used.insert(queue);
    }

    /// Lowers the floor so that searches find these events, which are in ascending order.
    pub(in crate::store) fn include(
        &mut self,
        queue: QueueId,
        sequences: impl IntoIterator<Item = i64>,
    ) {
        let Some(floor) = self.floors.get_mut(&queue) else {
            return;
        };
        let is_unlisted = |sequence: &i64| floor.stragglers.binary_search(sequence).is_err();
        if let Some(first) = sequences.into_iter().find(is_unlisted) {
            floor.lowered_to = floor.lowered_to.min(first);
            floor.from = floor.from.min(first);
            floor.stragglers.retain(|&sequence| sequence < first);
        }
    }

    /// Returns the floor from which to scan for [`raise`](Self::raise).
    pub(in crate::store) fn begin_scan(&mut self, queue: QueueId) -> Option<Floor> {
        let floor = self.floors.get_mut(&queue)?;
        floor.lowered_to = i64::MAX;
        Some(floor.clone())
    }

    /// Raises the floor towards `limit`. `pending` has all pending events below `limit`, or at
    /// least the first [`MAX_STRAGGLERS`] and one more.
    pub(in crate::store) fn raise(&mut self, queue: QueueId, pending: &BTreeSet<i64>, limit: i64) {
        let Some(floor) = self.floors.get_mut(&queue) else {
            return;
        };
        let overflow = pending.iter().nth(MAX_STRAGGLERS).unwrap_or(&i64::MAX);
        floor.from = limit.min(floor.lowered_to).min(*overflow);
        floor.stragglers = pending.range(..floor.from).copied().collect();
        while let Some(&last) = floor.stragglers.last()
            && floor.from <= last.saturating_add(MIN_GAIN)
        {
            floor.from = last;
            floor.stragglers.pop();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUEUE: QueueId = QueueId::Outbox;

    /// Raises a floor towards 100,000. `included` are claimed during the scan.
    fn raised(pending: impl IntoIterator<Item = i64>, included: Option<i64>) -> (i64, Vec<i64>) {
        let mut floors = Floors::default();
        floors.insert(QUEUE, Floor::new(0));
        floors.begin_scan(QUEUE);
        floors.include(QUEUE, included);
        floors.raise(QUEUE, &pending.into_iter().collect(), 100_000);
        let floor = floors.get(QUEUE).unwrap();
        (floor.from, floor.stragglers)
    }

    #[test]
    fn a_floor_passes_a_few_events_but_not_a_backlog() {
        assert_eq!(raised([5, 6, 100_001], None), (100_000, vec![5, 6]));
        assert_eq!(
            raised([5].into_iter().chain(500..900), None),
            (500, vec![5])
        );
        let (from, stragglers) = raised((1..400).map(|number| 100 * number), None);
        assert_eq!((from, stragglers.len()), (25_700, MAX_STRAGGLERS));
    }

    #[test]
    fn an_event_that_is_unparked_during_a_scan_holds_the_floor() {
        assert_eq!(raised([5, 90], Some(70)), (70, vec![5]));
    }
}
