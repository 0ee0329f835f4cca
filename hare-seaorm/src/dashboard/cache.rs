//! A cache for one value that is expensive to query.
//!
//! A value is cached for [`TTL_FACTOR`] times as long as it took to load. Refreshing an expired
//! value therefore occupies at most 5% of one database connection, however many pages are open.
//! That limit does not apply after an error or an invalidation, when the next caller reloads
//! immediately.
//!
//! Invariant: a page reports the [`age`] of the oldest value that it has used, so that it does not
//! pass for live.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use derive_where::derive_where;
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::error::Error;

/// A value's time to live, as a multiple of the time it took to load.
const TTL_FACTOR: u32 = 20;

tokio::task_local! {
    static AGE: Cell<Duration>;
}

/// Awaits the rendering of one page, within which [`age`] covers its cached values.
pub(super) async fn tracking_age<T>(page: impl Future<Output = T>) -> T {
    AGE.scope(Cell::default(), page).await
}

/// Returns the age of the oldest cached value that the current page has used.
pub(super) fn age() -> Duration {
    AGE.try_with(Cell::get).unwrap_or_default()
}

#[derive(Debug)]
#[derive_where(Default)]
pub(super) struct Cache<T>(Mutex<Option<Entry<T>>>);

#[derive(Debug)]
struct Entry<T> {
    value: Arc<T>,
    /// When the load began.
    loaded_at: Instant,
    expires_at: Instant,
}

impl<T> Cache<T> {
    /// Returns the cached value, or awaits `load` if the value is missing or expired. Errors are
    /// not cached.
    pub(super) async fn get_or_load(
        &self,
        load: impl Future<Output = Result<T, Error>>,
    ) -> Result<Arc<T>, Error> {
        // The lock is held while loading, so that concurrent callers share one load.
        let mut slot = self.0.lock().await;
        let started_at = Instant::now();
        if let Some(entry) = &*slot
            && started_at < entry.expires_at
        {
            // An action is outside any scope. The page that it redirects to is a new request.
            let oldest = age().max(started_at - entry.loaded_at);
            AGE.try_with(|age| age.set(oldest)).unwrap_or_default();
            return Ok(Arc::clone(&entry.value));
        }
        let value = Arc::new(load.await?);
        *slot = Some(Entry {
            value: Arc::clone(&value),
            loaded_at: started_at,
            expires_at: Instant::now() + started_at.elapsed() * TTL_FACTOR,
        });
        Ok(value)
    }

    /// Discards the cached value, so that the next caller loads a new one.
    pub(super) async fn invalidate(&self) {
        *self.0.lock().await = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_page_has_the_age_of_its_cached_value() {
        let cache = Cache::default();
        let page = async || {
            let load = async {
                tokio::time::advance(Duration::from_secs(1)).await;
                Ok(())
            };
            cache.get_or_load(load).await.unwrap();
            age().as_secs()
        };
        for (pause, age) in [(0, 0), (14, 15), (10, 0)] {
            tokio::time::advance(Duration::from_secs(pause)).await;
            assert_eq!(tracking_age(page()).await, age);
        }
    }
}
