//! The parameters of a claim.

use std::time::Duration;

use uuid::Uuid;

use crate::event::topics::TopicFilter;

/// Describes which events to claim, how to search for them, and the lease to put on them.
#[derive(Debug, Clone)]
pub(crate) struct ClaimRequest {
    pub(crate) filter: ClaimFilter,
    pub(crate) scan: Scan,
    pub(crate) lease: NewLease,
    /// The claim returns larger payloads as null. They must be read separately.
    pub(crate) max_payload_bytes: usize,
}

/// Selects the events that a claim may take. An event that it leaves out still blocks its key.
#[derive(Debug, Clone)]
pub(crate) struct ClaimFilter {
    pub(crate) topics: TopicFilter,
    pub(crate) narrowing: Narrowing,
    /// The sequence of one more event to leave out.
    pub(crate) except: Option<i64>,
}

/// Restricts one claim to some of its pipeline's topics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Narrowing {
    Only(Vec<String>),
    Without(Vec<String>),
}

/// The size of a claim, and the part of the queue that it searches for heads.
///
/// No value of these fields can reorder a key. Whether an event is a head is always checked against
/// the whole table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Scan {
    /// The maximum number of events.
    pub(crate) limit: usize,
    /// The number of heads at which the search stops. At most `limit`.
    pub(crate) heads: usize,
    /// The maximum number of events of one ordering key.
    pub(crate) lane_length: usize,
    /// The number of events of each lane that take the position of its head in the queue. The rest
    /// of the lane competes for the batch by sequence.
    pub(crate) lane_priority: usize,
    /// The lowest sequence to search among the events without a due time. 0 is the start.
    pub(crate) from: i64,
    /// The number of events without a due time to search. `None` searches them all.
    pub(crate) window: Option<usize>,
    /// Whether the queue starts with many blocked events that are not parked yet.
    pub(crate) is_obstructed: bool,
}

impl Scan {
    /// Returns a search of the whole queue for one event.
    pub(crate) fn single_event() -> Self {
        Self {
            limit: 1,
            heads: 1,
            lane_length: 1,
            lane_priority: 1,
            from: 0,
            window: None,
            is_obstructed: false,
        }
    }
}

/// The lease that a claim writes to its events.
#[derive(Debug, Clone)]
pub(crate) struct NewLease {
    /// Unique to the claim. Failures, releases and renewals must present it.
    pub(crate) token: Uuid,
    pub(crate) duration: Duration,
    /// The relay's name, for operators.
    pub(crate) holder: String,
    /// The value at which the claim stops incrementing an event's `claims` column.
    pub(crate) max_claims: i32,
}
