//! Ends the backoff of a pipeline's open circuits when an operator retries their events.
//!
//! The events of an open circuit are due, so each poll wakes the pipeline. It needs no timer.

use std::time::Duration;

use super::Pipeline;
use super::in_flight::InFlightBatches;
use crate::outbox::OutboxEntity;

/// How long pipelines share a lookup. On a busy relay, signals wake them far more often.
const MAX_LOOKUP_AGE: Duration = Duration::from_secs(1);

impl<E: OutboxEntity> Pipeline<'_, E> {
    /// Makes the probes due that an operator has requested. Runs no query unless a circuit is in
    /// its backoff.
    pub(super) async fn apply_retries(&self, batches: &mut InFlightBatches<'_>) {
        let next_probe = self.state.breaker.lock().next_probe_after(self.now());
        if next_probe.is_none() || self.stop.is_requested() {
            return;
        }
        let queue = self.queue;
        // With an old result, the next claim would defer the retried events again.
        let max_age = if self.state.breaker.lock().defers_events() {
            Duration::ZERO
        } else {
            MAX_LOOKUP_AGE.min(queue.options.poll_interval / 2)
        };
        let lookup = queue.context.retries.get(&queue.store, max_age);
        let requests = batches.drive_during(lookup).await;
        // A circuit knows only some of its topics. A prefix pattern is routed like a topic.
        let retried_at = |topic: &str| {
            requests.latest(&queue.store, |pattern| {
                pattern.matches(topic) || self.topics.includes(&pattern.to_string())
            })
        };
        let mut breaker = self.state.breaker.lock();
        breaker.end_retried_backoffs(self.now(), retried_at);
    }
}
