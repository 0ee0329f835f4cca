//! Sizes a claim by the pipeline's free capacity, in events and in bytes.

/// The number of batches that a pipeline can have in flight: one that is being sent, one that
/// waits for it, and two that are being settled.
pub(in crate::relay) const MAX_BATCHES: usize = 4;

/// The limits of one pipeline.
#[derive(Debug, Clone, Copy)]
pub(in crate::relay) struct Limits {
    pub(in crate::relay) batch_size: usize,
    pub(in crate::relay) concurrency: usize,
    /// The maximum number of events of one key in a batch.
    pub(in crate::relay) lane_length: usize,
    /// Whether lanes may exceed `lane_length` if a few keys have all the events.
    pub(in crate::relay) lanes_may_grow: bool,
    /// Whether `batch_size` is small only because the duration of a call is still unknown.
    pub(in crate::relay) is_trial: bool,
    pub(in crate::relay) max_in_flight: usize,
    /// The most that the pipeline may hold of the memory budget.
    pub(in crate::relay) max_bytes: usize,
}

/// The batches that a pipeline has claimed and not yet settled.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::relay) struct Load {
    /// Probes are not counted.
    pub(in crate::relay) batches: usize,
    /// The number of batches that have started all their sends and only wait for responses. They
    /// do not count towards [`MAX_BATCHES`], so that a few slow sends do not stall the pipeline.
    pub(in crate::relay) draining_batches: usize,
    pub(in crate::relay) events: usize,
    pub(in crate::relay) bytes: usize,
}

/// The most that the next claim may take.
#[derive(Debug, Clone, Copy)]
pub(in crate::relay) struct Capacity {
    /// The limits with which to plan the claim.
    pub(in crate::relay) limits: Limits,
    pub(in crate::relay) events: usize,
    pub(in crate::relay) bytes: usize,
}

/// Returns the capacity for a claim, or `None` if a batch must end first.
///
/// `event_bytes` is the expected size of an event.
pub(super) fn free_capacity(limits: &Limits, load: Load, event_bytes: usize) -> Option<Capacity> {
    let free_events = limits.max_in_flight.saturating_sub(load.events);
    let free_bytes = limits.max_bytes.saturating_sub(load.bytes);
    // An event that exceeds the whole budget is delivered while the pipeline holds nothing else.
    let single_event_bytes = if load.events == 0 {
        usize::MAX
    } else {
        free_bytes
    };
    if load.batches >= MAX_BATCHES + load.draining_batches
        || free_events == 0
        || single_event_bytes < event_bytes.max(1)
    {
        return None;
    }
    // Half of the budget stays free for the next batch, which is claimed while this one is sent.
    let bytes = free_bytes.min(limits.max_bytes / 2);
    let events = free_events.min(bytes / event_bytes.max(1)).max(1);
    let full_batch = limits.batch_size.min(limits.max_in_flight);
    Some(Capacity {
        limits: *limits,
        // The number is part of the SQL text. Powers of two keep the prepared statements few.
        events: if events >= full_batch {
            full_batch
        } else {
            1 << events.ilog2()
        },
        bytes,
    })
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::relay::planner) const LIMITS: Limits = Limits {
        batch_size: 100,
        concurrency: 10,
        lane_length: 25,
        lanes_may_grow: false,
        is_trial: false,
        max_in_flight: 250,
        max_bytes: 64_000,
    };

    fn load(batches: usize, events: usize, bytes: usize) -> Load {
        Load {
            batches,
            draining_batches: 0,
            events,
            bytes,
        }
    }

    fn events(load: Load, event_bytes: usize) -> Option<usize> {
        free_capacity(&LIMITS, load, event_bytes).map(|capacity| capacity.events)
    }

    #[test]
    fn a_claim_is_limited_by_the_events_in_flight() {
        assert_eq!(events(load(1, 100, 0), 10), Some(100));
        assert_eq!(events(load(2, 200, 0), 10), Some(32));
        assert_eq!(events(load(3, 250, 0), 10), None);
    }

    #[test]
    fn draining_batches_leave_room_for_more() {
        let mut load = load(MAX_BATCHES, 4, 0);
        assert_eq!(events(load, 10), None);
        load.draining_batches = 1;
        assert_eq!(events(load, 10), Some(100));
    }

    #[test]
    fn large_events_make_batches_smaller() {
        assert_eq!(events(Load::default(), 4_000), Some(8));
        assert_eq!(events(load(2, 14, 56_000), 4_000), Some(2));
        assert_eq!(events(load(2, 16, 62_000), 4_000), None);
    }

    #[test]
    fn an_event_that_exceeds_the_budget_travels_alone() {
        assert_eq!(events(load(1, 1, 10), 100_000), None);
        assert_eq!(events(Load::default(), 100_000), Some(1));
        assert_eq!(events(load(1, 1, 100_000), 0), None);
    }
}
