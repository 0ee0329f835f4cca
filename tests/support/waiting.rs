//! Waits with a time limit.

use std::panic::Location;
use std::time::Duration;

/// Awaits `future`. Panics with the caller's location if it takes more than a minute.
#[track_caller]
pub fn within<F: Future>(future: F) -> impl Future<Output = F::Output> {
    let place = Location::caller();
    async move {
        let waited = tokio::time::timeout(Duration::from_secs(60), future).await;
        waited.unwrap_or_else(|_| panic!("the wait at {place} timed out after a minute"))
    }
}

/// Polls a state that has no signal of its own until `is_reached`, for a minute at most.
#[track_caller]
pub fn eventually(mut is_reached: impl AsyncFnMut() -> bool) -> impl Future<Output = ()> {
    within(async move {
        while !is_reached().await {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
}
