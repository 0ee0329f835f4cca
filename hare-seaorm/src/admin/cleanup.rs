//! Deletes old events on demand. For automatic deletion, see
//! [`Retention`](crate::relay::Retention).

use std::pin::Pin;
use std::time::Duration;

use derive_where::derive_where;

use super::OutboxAdmin;
use crate::error::{ConfigError, Error, check_range};
use crate::store::Store;
use crate::store::operate::cleanup::{BatchStart, CleanupFilter, DEFAULT_BATCH_SIZE, FinalState};
use crate::store::operate::operations::Action;
use crate::store::verify::Needs;

type ProgressCallback<'r> = Box<dyn FnMut(u64) + Send + Sync + 'r>;

/// A cleanup that deletes old events when it is awaited.
///
/// Created by [`OutboxAdmin::cleanup_published`] and [`OutboxAdmin::cleanup_dead_lettered`].
#[derive_where(Debug)]
#[must_use = "a cleanup does nothing until it is awaited"]
pub struct Cleanup<'r> {
    admin: &'r OutboxAdmin,
    state: FinalState,
    older_than: Duration,
    batch_size: u64,
    #[derive_where(skip)]
    progress: Option<ProgressCallback<'r>>,
}

impl OutboxAdmin {
    /// Returns a cleanup that deletes the events published more than `older_than` ago.
    ///
    /// Awaiting it returns their number. It applies only to this handle's [`topics`](Self::topics)
    /// and uses the database's clock. After an event is deleted, its idempotency key can be used
    /// again. To delete old events automatically, set
    /// [`OutboxRelay::retention`](crate::OutboxRelay::retention).
    ///
    /// Events are deleted in batches, and each batch commits on its own. The cleanup does not wait
    /// for writers, except on MySQL if a writer has locked a row that is to be deleted.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # use hare_seaorm::admin::OutboxAdmin;
    /// # async fn clean(db: sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
    /// const WEEK: Duration = Duration::from_hours(7 * 24);
    /// let admin = OutboxAdmin::new(db);
    /// let deleted = admin.cleanup_published(WEEK).await?;
    /// let deleted_in_small_batches = admin.cleanup_published(WEEK).batch_size(100).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The cleanup returns [`Error::Config`] if a topic pattern or the batch size is invalid, or if
    /// this handle is for one [subscription](Self::subscription).
    ///
    /// It returns [`Error::Database`] or [`Error::Retryable`] if a statement fails. Some events may
    /// already be deleted. Run the cleanup again to delete the rest.
    #[doc(alias = "purge", alias = "prune")]
    pub fn cleanup_published(&self, older_than: Duration) -> Cleanup<'_> {
        self.cleanup(FinalState::Published, older_than)
    }

    /// Returns a cleanup that deletes the events dead-lettered more than `older_than` ago.
    ///
    /// It works like [`cleanup_published`](Self::cleanup_published), but also accepts a handle for
    /// one subscription. It unblocks the later events of the affected ordering keys, and wakes
    /// relays to deliver them. It keeps a dead letter until its failure handlers have run.
    pub fn cleanup_dead_lettered(&self, older_than: Duration) -> Cleanup<'_> {
        self.cleanup(FinalState::DeadLettered, older_than)
    }

    fn cleanup(&self, state: FinalState, older_than: Duration) -> Cleanup<'_> {
        Cleanup {
            admin: self,
            state,
            older_than,
            batch_size: DEFAULT_BATCH_SIZE,
            progress: None,
        }
    }
}

impl<'r> Cleanup<'r> {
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
        let store = self.admin.outbox.verified(Needs::STATUS).await?;
        self.admin.check_selected().await?;
        let mut old = store.count_old(&filter).await?;
        for subscription in store.subscriptions_to_clean(&filter).await? {
            old += subscription.count_old(&filter).await?;
        }
        Ok(old)
    }

    /// Validates the options, and returns the filter for the events to delete.
    fn filter(&self) -> Result<CleanupFilter, ConfigError> {
        let (outbox, name) = (&self.admin.outbox, "the `batch_size` of the cleanup");
        let problem = check_range(name, self.batch_size, 1..=10_000);
        let is_shared = self.state == FinalState::Published && outbox.subscription().is_some();
        let scope_problem = is_shared.then(|| {
            "delivered events cannot be deleted from one subscription, because all subscriptions \
             share them: clean up the whole outbox instead"
                .to_owned()
        });
        let topics = outbox.checked_topics(problem.into_iter().chain(scope_problem))?;
        Ok(CleanupFilter {
            state: self.state,
            older_than: self.older_than,
            topics: vec![topics],
        })
    }

    async fn run(mut self) -> Result<u64, Error> {
        let filter = self.filter()?;
        let outbox = &self.admin.outbox;
        match self.state {
            FinalState::Published => outbox.verified(Needs::CLEANUP).await?,
            FinalState::DeadLettered => outbox.verified_for_action(Needs::DELETE).await?,
        };
        self.admin.check_selected().await?;
        let mut deleted = 0;
        let mut result = self.clean_all(&filter, &mut deleted).await;
        // Deleting published events is routine, and a cron job would flood the audit log.
        if matches!(self.state, FinalState::DeadLettered) {
            let (age, topics) = (describe_age(self.older_than), filter.topics[0].describe());
            let description = format!("Dead letters older than {age}. {topics}");
            let recorded = outbox.record_operation(Action::Delete, description, deleted);
            result = result.and(recorded.await);
        }
        result.map(|()| deleted)
    }

    async fn clean_all(&mut self, filter: &CleanupFilter, deleted: &mut u64) -> Result<(), Error> {
        let store = self.admin.outbox.store();
        self.clean(&store, filter, deleted).await?;
        for subscription in store.subscriptions_to_clean(filter).await? {
            self.clean(&subscription, filter, deleted).await?;
        }
        store.prune_attempts().await
    }

    /// Cleans up one queue in batches. Updates `deleted` after each batch, so that the count is
    /// available even after an error.
    async fn clean(
        &mut self,
        store: &Store,
        filter: &CleanupFilter,
        deleted: &mut u64,
    ) -> Result<(), Error> {
        let batches = async {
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
        };
        let result = batches.await;
        if self.state == FinalState::DeadLettered {
            let unblocked = self.admin.outbox.unblock_keys(store, *deleted).await;
            return result.and(unblocked);
        }
        result
    }
}

impl<'r> IntoFuture for Cleanup<'r> {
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

/// Formats `age` exactly, in the largest unit that divides it, as in `7d` or `90m`.
fn describe_age(age: Duration) -> String {
    let seconds = age.as_secs();
    let (length, unit) = [(24 * 60 * 60, 'd'), (60 * 60, 'h'), (60, 'm')]
        .into_iter()
        .find(|&(length, _)| seconds > 0 && seconds.is_multiple_of(length))
        .unwrap_or((1, 's'));
    format!("{}{unit}", seconds / length)
}
