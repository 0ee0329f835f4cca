//! Deletes old events on demand. For automatic deletion, see
//! [`Retention`](crate::relay::Retention).

use std::pin::Pin;
use std::time::Duration;

use super::descriptions::{describe_age, describe_topics};
use super::outbox_handle::OutboxHandle;
use crate::error::{ConfigError, Error};
use crate::outbox::OutboxEntity;
use crate::relay::options::check;
use crate::store::Store;
use crate::store::operate::cleanup::{BatchStart, CleanupFilter, FinalState};
use crate::store::operate::operations::Action;
use crate::store::verify::Needs;

/// The default for the maximum number of events that one statement deletes.
pub(in crate::relay) const DEFAULT_BATCH_SIZE: u64 = 1000;

type ProgressCallback<'r> = Box<dyn FnMut(u64) + Send + Sync + 'r>;

/// A cleanup that deletes old events when it is awaited.
///
/// Created by [`OutboxAdmin::cleanup_published`](crate::admin::OutboxAdmin::cleanup_published) and
/// [`OutboxAdmin::cleanup_dead_lettered`](crate::admin::OutboxAdmin::cleanup_dead_lettered).
#[must_use = "a cleanup does nothing until it is awaited"]
pub struct Cleanup<'r, E: OutboxEntity> {
    outbox: &'r OutboxHandle<E>,
    state: FinalState,
    older_than: Duration,
    batch_size: u64,
    progress: Option<ProgressCallback<'r>>,
}

impl<E: OutboxEntity> std::fmt::Debug for Cleanup<'_, E> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cleanup")
            .field("over", &self.state)
            .field("older_than", &self.older_than)
            .field("batch_size", &self.batch_size)
            .finish_non_exhaustive()
    }
}

impl<E: OutboxEntity> OutboxHandle<E> {
    pub(crate) fn cleanup(&self, state: FinalState, older_than: Duration) -> Cleanup<'_, E> {
        Cleanup {
            outbox: self,
            state,
            older_than,
            batch_size: DEFAULT_BATCH_SIZE,
            progress: None,
        }
    }
}

impl<'r, E: OutboxEntity> Cleanup<'r, E> {
    /// Sets the maximum number of events to delete with one statement.
    ///
    /// The default is 1,000. The range is 1 to 10,000.
    pub fn batch_size(mut self, events: u64) -> Self {
        self.batch_size = events;
        self
    }

    /// Sets a callback that is called after each batch with the number of events deleted so far.
    pub fn on_progress(mut self, progress: impl FnMut(u64) + Send + Sync + 'r) -> Self {
        self.progress = Some(Box::new(progress));
        self
    }

    /// Returns the number of events that the cleanup would delete now, without deleting them.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Config`] if the options or the batch size are invalid, and
    /// [`Error::Database`] if the query fails.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. It only reads.
    #[doc(alias = "dry run")]
    pub async fn count(&self) -> Result<u64, Error> {
        let filter = self.filter()?;
        let store = self.outbox.verified(Needs::STATUS).await?;
        let mut old = store.count_old(&filter).await?;
        for subscription in store.subscriptions_to_clean(&filter).await? {
            old += subscription.count_old(&filter).await?;
        }
        Ok(old)
    }

    /// Validates the options, and returns the filter for the events to delete.
    fn filter(&self) -> Result<CleanupFilter, ConfigError> {
        let problem = check(
            "the `batch_size` of the cleanup",
            self.batch_size,
            1..=10_000,
        );
        let is_shared =
            self.state == FinalState::Published && self.outbox.store().subscription().is_some();
        let scope_problem = is_shared.then(|| {
            "delivered events cannot be deleted from one subscription, because all subscriptions \
             share them: clean up the whole outbox instead"
                .to_owned()
        });
        self.outbox
            .options
            .check(problem.into_iter().chain(scope_problem))?;
        Ok(CleanupFilter {
            state: self.state,
            older_than: self.older_than,
            topics: vec![self.outbox.options.topics.filter()],
        })
    }

    async fn run(mut self) -> Result<u64, Error> {
        let filter = self.filter()?;
        match self.state {
            FinalState::Published => self.outbox.verified(Needs::CLEANUP).await?,
            FinalState::DeadLettered => self.outbox.verified_for_action(Needs::DELETE).await?,
        };
        let mut deleted = 0;
        let mut result = self.clean_all(&filter, &mut deleted).await;
        // Deleting published events is routine, and a cron job would flood the audit log.
        if matches!(self.state, FinalState::DeadLettered) {
            let outbox = self.outbox;
            let description = format!(
                "Dead letters older than {}. {}",
                describe_age(self.older_than),
                describe_topics(&outbox.options.topics.filter())
            );
            let recorded = outbox.record_operation(Action::Delete, description, deleted);
            result = result.and(recorded.await);
        }
        result.map(|()| deleted)
    }

    async fn clean_all(&mut self, filter: &CleanupFilter, deleted: &mut u64) -> Result<(), Error> {
        let store = self.outbox.store();
        self.clean(&store, filter, deleted).await?;
        for subscription in store.subscriptions_to_clean(filter).await? {
            self.clean(&subscription, filter, deleted).await?;
        }
        store.prune_attempts().await
    }

    /// Cleans up one queue, and adds the number of deleted rows to `deleted`.
    async fn clean(
        &mut self,
        store: &Store,
        filter: &CleanupFilter,
        deleted: &mut u64,
    ) -> Result<(), Error> {
        let result = self.delete(store, filter, deleted).await;
        if self.state == FinalState::DeadLettered {
            let unblocked = self.outbox.unblock_keys(store, *deleted).await;
            return result.and(unblocked);
        }
        result
    }

    /// Deletes the matching events in batches. Updates `deleted` after each batch, so that the
    /// count is available even after an error.
    async fn delete(
        &mut self,
        store: &Store,
        filter: &CleanupFilter,
        deleted: &mut u64,
    ) -> Result<(), Error> {
        let mut start = Some(BatchStart::Oldest);
        while let Some(from) = start {
            let batch = store.delete_old(filter, from, self.batch_size).await?;
            *deleted += batch.deleted;
            start = batch.next;
            if let Some(progress) = &mut self.progress {
                progress(*deleted);
            }
        }
        Ok(())
    }
}

impl<'r, E: OutboxEntity> IntoFuture for Cleanup<'r, E> {
    type Output = Result<u64, Error>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send + 'r>>;

    /// Runs the cleanup and returns the number of deleted events.
    ///
    /// # Cancel safety
    ///
    /// If cancelled, some events may already be deleted.
    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.run())
    }
}
