//! Waits for a pipeline's rate limit.

use std::time::Duration;

use super::Pipeline;
use crate::error::Error;
use crate::outbox::OutboxEntity;
use crate::relay::limits::rate_limit::take_tokens;
use crate::store::rate_limit::Grant;

/// The longest wait for the rate limit during which a batch keeps its leases.
const MAX_TOKEN_WAIT: Duration = Duration::from_secs(1);

/// How long a pipeline claims nothing after it failed to read its rate limit.
const TOKEN_ERROR_BACKOFF: Duration = Duration::from_secs(5);

impl<E: OutboxEntity> Pipeline<'_, E> {
    /// Returns how many of `wanted` sends the rate limit allows now. Returns 0 if the wait is too
    /// long to keep the batch, or if the relay is stopping.
    ///
    /// Ask only for sends that can start at once. Sends that queued with their tokens could start
    /// together later, and exceed the burst.
    pub(super) async fn wait_for_tokens(&self, wanted: usize) -> Result<usize, Error> {
        let Self {
            queue, state, stop, ..
        } = self;
        let Some(limit) = state.receiver.rate_limit else {
            return Ok(wanted);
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
            let delay = match take_tokens(&queue.store, bucket, limit, wanted).await {
                Ok(Grant::Granted(tokens)) => return Ok(tokens),
                Ok(Grant::Wait(delay)) => delay,
                Err(error) => {
                    pause_claims(TOKEN_ERROR_BACKOFF);
                    return Err(error);
                }
            };
            let until = pause_claims(delay);
            if delay > MAX_TOKEN_WAIT {
                break;
            }
            tokio::select! {
                () = clock.wait_until(until) => {}
                () = stop.requested() => {}
            }
        }
        Ok(0)
    }
}
