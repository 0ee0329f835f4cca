//! Groups the events of a batch into lanes, one per ordering key. No I/O.
//!
//! Invariant: a lane starts at its key's head and has no gap. Delivering a lane in order therefore
//! delivers the key in order.

use std::collections::{HashMap, HashSet, VecDeque};

use super::outcomes::Outcomes;
use crate::delivery::DeliveryError;
use crate::outbox::OutboxEvent;
use crate::store::claim::DecodedRow;

/// Events that must be delivered in this order. An event without a key has a lane to itself.
pub(in crate::relay) type Lane<M> = VecDeque<M>;

/// Arranges `rows`, which are in sequence order, into lanes.
///
/// A lane ends before an unreadable event. That event fails if it is the head, and is released
/// otherwise. The events after it are released.
pub(in crate::relay) fn arrange<M>(
    rows: impl IntoIterator<Item = DecodedRow<M>>,
) -> (Vec<Lane<M>>, Outcomes<M>) {
    let mut lanes: Vec<Lane<M>> = Vec::new();
    let mut ended_lanes = HashSet::new();
    let mut index_by_key: HashMap<String, usize> = HashMap::new();
    let mut outcomes = Outcomes::default();
    for row in rows {
        let index = match row.ordering_key {
            Some(key) => *index_by_key.entry(key).or_insert(lanes.len()),
            None => lanes.len(),
        };
        if index == lanes.len() {
            lanes.push(Lane::new());
        }
        match row.event {
            _ if ended_lanes.contains(&index) => outcomes.released.push(row.sequence),
            Ok(event) => lanes[index].push_back(event),
            Err(unreadable) => {
                ended_lanes.insert(index);
                if lanes[index].is_empty() {
                    outcomes.unreadable.push(*unreadable);
                } else {
                    outcomes.released.push(row.sequence);
                }
            }
        }
    }
    lanes.retain(|lane| !lane.is_empty());
    (lanes, outcomes)
}

/// Ends `lane` before the event at `position`, which cannot be sent. That event fails with `error`
/// if it is the head, and is released otherwise. The events after it are released.
pub(in crate::relay) fn fail_at<M: OutboxEvent>(
    lane: &mut Lane<M>,
    position: usize,
    error: DeliveryError,
    outcomes: &mut Outcomes<M>,
) {
    let mut rest = lane.split_off(position);
    if position == 0
        && let Some(head) = rest.pop_front()
    {
        outcomes.failed.push((head, error));
    }
    outcomes.release(rest);
}

#[cfg(test)]
mod tests {
    use sea_orm::DbErr;

    use super::*;
    use crate::store::claim::{EventSummary, UnreadableEvent};

    fn row(sequence: i64, key: Option<&str>) -> DecodedRow<i64> {
        DecodedRow {
            sequence,
            ordering_key: key.map(str::to_owned),
            event: Ok(sequence),
        }
    }

    fn broken(mut row: DecodedRow<i64>) -> DecodedRow<i64> {
        let summary = EventSummary {
            sequence: row.sequence,
            ..EventSummary::default()
        };
        row.event = {
            let error = DbErr::Custom("not JSON".to_owned());
            Err(Box::new(UnreadableEvent {
                summary,
                error,
                is_missing: false,
            }))
        };
        row
    }

    #[test]
    fn events_of_a_key_share_a_lane_and_keyless_ones_do_not() {
        let keys = [Some("a"), None, Some("b"), Some("a"), None];
        let (lanes, outcomes) = arrange((1..).zip(keys).map(|(sequence, key)| row(sequence, key)));
        assert_eq!(lanes, [vec![1, 4], vec![2], vec![3], vec![5]]);
        assert!(outcomes.released.is_empty());
    }

    #[test]
    fn an_unreadable_event_blocks_the_rest_of_its_lane() {
        let rows = vec![
            broken(row(1, Some("a"))),
            row(2, Some("a")),
            row(3, Some("b")),
            broken(row(4, Some("b"))),
        ];
        let (lanes, outcomes) = arrange(rows);
        assert_eq!(lanes, [vec![3]]);
        assert!(matches!(&outcomes.unreadable[..], [row] if row.summary.sequence == 1));
        assert_eq!(outcomes.released, [2, 4]);
    }
}
