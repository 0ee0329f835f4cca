//! Waits for a pipeline's rate limit, and for the pool of its `once` handler.

use std::time::Duration;

use super::Pipeline;
use crate::connection::PoolPermit;
use crate::error::Error;
use crate::outbox::OutboxEntity;
use crate::relay::limits::rate_limit::take_tokens;
use crate::store::queue::rate_limit::Grant;

/// The longest wait for the rate limit during which a batch keeps its leases.
const MAX_TOKEN_WAIT: Duration = Duration::from_secs(1);

/// How long a pipeline claims nothing after it failed to read its rate limit.
const TOKEN_ERROR_BACKOFF: Duration = Duration::from_secs(5);

/// The sends that may start now.
#[derive(Default)]
pub(super) struct Clearance {
    pub(super) sends: usize,
    /// One for each send of a `once` handler, and otherwise empty.
    pub(super) pool_permits: Vec<PoolPermit>,
}

impl<E: OutboxEntity> Pipeline<'_, E> {
    /// Waits until some of `wanted` sends may start. Clears none if the wait for the rate limit is
    /// too long to keep the batch, or if the relay stops during it. The caller must cancel a wait
    /// for the pool when the relay stops.
    ///
    /// Ask only for sends that can start at once. Sends that queued with their tokens could start
    /// together later, and exceed the burst.
    pub(super) async fn wait_for_clearance(&self, wanted: usize) -> Result<Clearance, Error> {
        let Self {
            queue, state, stop, ..
        } = self;
        let Some(limit) = state.receiver.rate_limit else {
            return Ok(self.wait_for_pool(wanted).await);
        };
        let clock = queue.store.clock();
        let pause_claims = |delay| {
            let until = clock.monotonic() + delay;
            state.status.lock().rate_limited_until = Some(until);
            until
        };
        // The old and the new code of a renamed subscription share one bucket.
        let bucket = queue
            .store
            .subscription_name()
            .unwrap_or(&state.receiver.name);
        while !stop.is_requested() {
            let mut clearance = self.wait_for_pool(wanted).await;
            let is_batch = queue.options.has_batch_handler;
            let taking = take_tokens(&queue.store, bucket, limit, clearance.sends, is_batch);
            let delay = match taking.await {
                Ok(Grant::Granted(tokens)) => {
                    clearance.sends = tokens;
                    clearance.pool_permits.truncate(tokens);
                    return Ok(clearance);
                }
                Ok(Grant::Wait(delay)) => delay,
                Err(error) => {
                    pause_claims(TOKEN_ERROR_BACKOFF);
                    return Err(error);
                }
            };
            // Other handlers use the pool in the meantime.
            drop(clearance);
            let until = pause_claims(delay);
            if delay > MAX_TOKEN_WAIT {
                break;
            }
            tokio::select! {
                () = clock.wait_until(until) => {}
                () = stop.requested() => {}
            }
        }
        Ok(Clearance::default())
    }

    async fn wait_for_pool(&self, wanted: usize) -> Clearance {
        let Some(limit) = &self.queue.pool_limit else {
            return Clearance {
                sends: wanted,
                pool_permits: Vec::new(),
            };
        };
        let pool_permits = limit.acquire(wanted).await;
        Clearance {
            sends: pool_permits.len(),
            pool_permits,
        }
    }
}
