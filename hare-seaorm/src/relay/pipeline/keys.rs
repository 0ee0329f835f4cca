//! Finds the next events of the ordering keys that a batch has freed.
//!
//! Such an event may be parked, or belong to another receiver. If the pipeline has caught up, its
//! keys rarely have a next event. It then collects the keys of many batches for one lookup.
//!
//! The keys are not looked up if the relay stops first. The periodic scan of the parked events
//! covers that, as it covers a crash or a failed lookup.

use std::time::Duration;

use super::Pipeline;
use super::in_flight::InFlightBatches;
use crate::outbox::OutboxEntity;

/// How long a busy pipeline collects freed keys.
const LOOKUP_INTERVAL: Duration = Duration::from_millis(100);

impl<E: OutboxEntity> Pipeline<'_, E> {
    /// Unparks the next events of the collected keys, if the first has waited long enough.
    pub(super) async fn unpark_freed_keys_if_due(&self, batches: &mut InFlightBatches<'_>) {
        let since = batches.freed_keys.since;
        if since.is_some_and(|since| since + LOOKUP_INTERVAL <= self.now()) {
            let keys = batches.freed_keys.take();
            batches.drive_during(self.unpark_keys(&keys)).await;
        }
    }

    /// Unparks the next events of `keys`, and returns whether any was parked.
    pub(super) async fn unpark_keys(&self, keys: &[String]) -> bool {
        let store = &self.queue.store;
        store.ok_or_log(store.unpark_heads(keys).await) == Some(true)
    }

    /// Unparks the next events of `keys`, and wakes the other pipelines that deliver them.
    pub(super) async fn continue_keys(&self, keys: &[String]) {
        self.unpark_keys(keys).await;
        if !self.has_siblings() {
            return;
        }
        let demand = &self.queue.demand;
        let store = &self.queue.store;
        // Without the heads, every pipeline has to look for itself.
        let Some(heads) = store.ok_or_log(store.heads_of_keys(keys).await) else {
            return demand.wake_all();
        };
        for head in heads {
            let owner = demand.pipeline_of(&head.topic);
            if let Some(index) = owner.filter(|&index| index != self.index) {
                let pipeline = &self.queue.state.pipelines[index];
                pipeline.planner.lock().rewind(head.sequence);
                demand.wake(index);
            }
        }
    }
}
