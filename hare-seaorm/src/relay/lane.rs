//! Lanes: the claimed events of one ordering key, to be delivered one after the other. Pure.
//!
//! Invariant: a lane starts at its key's first unpublished event and has no gap, so what stands before an event in its lane is
//! all that must be delivered before it.

use std::collections::{HashMap, HashSet, VecDeque};

use sea_orm::prelude::DateTimeUtc;

use crate::delivery::DeliveryError;
use crate::outbox::OutboxEvent;
use crate::store::claim::{Row, Unreadable};

/// A claimed event.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Claim<M> {
    pub(super) event: M,
    /// By the database's clock.
    pub(super) claimed_at: DateTimeUtc,
}

impl<M: OutboxEvent> Claim<M> {
    pub(super) fn sequence(&self) -> i64 {
        self.event.sequence()
    }
}

/// Events that must be delivered in this order; a keyless event is a lane of its own.
pub(super) type Lane<M> = VecDeque<Claim<M>>;

/// A claim, arranged for delivery.
#[derive(Debug)]
pub(super) struct Arranged<M> {
    pub(super) lanes: Vec<Lane<M>>,
    /// First events of their keys that cannot be read.
    pub(super) unreadable: Vec<(i64, Unreadable)>,
    /// Events that fail without being sent.
    pub(super) failed: Vec<(Claim<M>, DeliveryError)>,
    /// Claimed but not to be delivered now: what stands behind an unreadable event.
    pub(super) surplus: Vec<i64>,
}

type ReadRow<M> = Row<Result<M, Unreadable>>;

/// Arranges claimed rows, given in sequence order.
pub(super) fn arrange<M: OutboxEvent>(rows: impl IntoIterator<Item = ReadRow<M>>) -> Arranged<M> {
    let mut lanes: Vec<Lane<M>> = Vec::new();
    // The lanes that have ended at an unreadable event.
    let mut ended = HashSet::new();
    let mut by_key: HashMap<String, usize> = HashMap::new();
    let (mut unreadable, mut surplus) = (Vec::new(), Vec::new());
    for row in rows {
        let index = match row.ordering_key {
            Some(key) => *by_key.entry(key).or_insert(lanes.len()),
            None => lanes.len(),
        };
        if index == lanes.len() {
            lanes.push(Lane::new());
        }
        let (lane, claimed_at) = (&mut lanes[index], row.claimed_at);
        match row.event {
            _ if ended.contains(&index) => surplus.push(row.sequence),
            Ok(event) => lane.push_back(Claim { event, claimed_at }),
            Err(error) => {
                ended.insert(index);
                match lane.is_empty() {
                    true => unreadable.push((row.sequence, error)),
                    false => surplus.push(row.sequence),
                }
            }
        }
    }
    lanes.retain(|lane| !lane.is_empty());
    Arranged {
        lanes,
        failed: Vec::new(),
        unreadable,
        surplus,
    }
}

#[cfg(test)]
mod tests {
    use sea_orm::DbErr;
    use uuid::Uuid;

    use super::*;
    use crate::json::JsonText;
    use crate::outbox::Model;

    fn model(sequence: i64) -> Model {
        let json = || JsonText::of(&0).unwrap();
        Model {
            sequence,
            id: Uuid::from_u128(u128::try_from(sequence).unwrap()),
            topic: "t".to_owned(),
            payload: json(),
            headers: json(),
            ordering_key: None,
            idempotency_key: None,
            created_at: DateTimeUtc::UNIX_EPOCH,
            attempts: 0,
            max_attempts: None,
            last_error: None,
            next_attempt_at: None,
            lease_until: None,
            leased_by: None,
            lease_token: None,
            claims: 0,
            releases_key: false,
            published_at: None,
            dead_lettered_at: None,
        }
    }

    fn row(sequence: i64, key: Option<&str>) -> ReadRow<Model> {
        Row {
            sequence,
            ordering_key: key.map(str::to_owned),
            claimed_at: DateTimeUtc::UNIX_EPOCH,
            event: Ok(model(sequence)),
        }
    }

    fn broken(mut row: ReadRow<Model>) -> ReadRow<Model> {
        row.event = Err(Unreadable {
            id: None,
            topic: String::new(),
            ordering_key: row.ordering_key.clone(),
            age: None,
            attempts: 0,
            max_attempts: None,
            source: DbErr::Custom("not JSON".to_owned()),
        });
        row
    }

    fn sequences(arranged: &Arranged<Model>) -> Vec<Vec<i64>> {
        let of_lane = |lane: &Lane<Model>| lane.iter().map(Claim::sequence).collect();
        arranged.lanes.iter().map(of_lane).collect()
    }

    #[test]
    fn events_of_a_key_share_a_lane_and_keyless_ones_do_not() {
        let keys = [Some("a"), None, Some("b"), Some("a"), None];
        let arranged = arrange((1..).zip(keys).map(|(sequence, key)| row(sequence, key)));
        assert_eq!(sequences(&arranged), [vec![1, 4], vec![2], vec![3], vec![5]]);
        assert!(arranged.surplus.is_empty());
    }

    #[test]
    fn an_unreadable_event_holds_back_what_stands_behind_it() {
        let rows = vec![
            broken(row(1, Some("a"))),
            row(2, Some("a")),
            row(3, Some("b")),
            broken(row(4, Some("b"))),
        ];
        let arranged = arrange(rows);
        assert_eq!(sequences(&arranged), [vec![3]]);
        assert!(matches!(arranged.unreadable[..], [(1, _)]));
        assert_eq!(arranged.surplus, [2, 4]);
    }
}
