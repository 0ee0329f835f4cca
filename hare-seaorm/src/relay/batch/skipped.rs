//! The events that a delivery accepts without sending them, because its condition is not met.
//!
//! The relay records such an event as delivered without calling the delivery. The event therefore
//! takes no rate limit token, and is no evidence that an unavailable receiver has recovered.
//!
//! Invariant: a skipped event is recorded only after the earlier events of its lane were delivered.
//! Tested in `tests/subscriptions/skipped.rs`.

use std::collections::HashSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::lane::Lane;
use super::outcomes::Outcomes;
use crate::delivery::OutboxDelivery;
use crate::outbox::OutboxEvent;

/// Returns whether `delivery` skips `event`.
///
/// The answer can run user code. After a panic the event is sent, so that the delivery's own call
/// reports the panic as a failed attempt.
pub(in crate::relay) fn is_skipped<M: OutboxEvent>(
    delivery: &dyn OutboxDelivery<M>,
    event: &M,
) -> bool {
    catch_unwind(AssertUnwindSafe(|| delivery.skips_without_sending(event))).unwrap_or(false)
}

/// The sequences of a batch's skipped events.
#[derive(Debug)]
pub(in crate::relay) struct Skipped(HashSet<i64>);

impl Skipped {
    pub(in crate::relay) fn find<M: OutboxEvent>(
        delivery: &dyn OutboxDelivery<M>,
        lanes: &[Lane<M>],
    ) -> Self {
        let events = lanes.iter().flatten();
        let skipped = events.filter(|event| is_skipped(delivery, event));
        Self(skipped.map(M::sequence).collect())
    }

    /// Keeps at most `sends` events that are not skipped, and releases the rest of their lanes.
    pub(in crate::relay) fn limit_sends<M: OutboxEvent>(
        &mut self,
        mut sends: usize,
        lanes: &mut [Lane<M>],
        outcomes: &mut Outcomes<M>,
    ) {
        for lane in lanes {
            let mut kept = 0;
            for event in &*lane {
                let needed = usize::from(!self.contains(event.sequence()));
                if needed > sends {
                    break;
                }
                sends -= needed;
                kept += 1;
            }
            let rest = lane.split_off(kept);
            for event in &rest {
                self.0.remove(&event.sequence());
            }
            outcomes.release(rest);
        }
    }

    pub(in crate::relay) fn count(&self) -> usize {
        self.0.len()
    }

    pub(in crate::relay) fn contains(&self, sequence: i64) -> bool {
        self.0.contains(&sequence)
    }

    /// Removes the skipped events at the start of `lane`, and returns them.
    pub(in crate::relay) fn take_leading<M: OutboxEvent>(&self, lane: &mut Lane<M>) -> Vec<M> {
        let is_skipped = |event: &&M| self.contains(event.sequence());
        let count = lane.iter().take_while(is_skipped).count();
        lane.drain(..count).collect()
    }
}
