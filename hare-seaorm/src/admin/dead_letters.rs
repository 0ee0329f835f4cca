//! Lists, retries and deletes dead letters.

use uuid::Uuid;

use super::OutboxAdmin;
use super::queue_actions::describe_selection;
use super::queues::limit_page;
use super::shown::ShownDeadLetter;
use crate::error::Error;
use crate::event::{DeadLetter, DeadLetterFilter};
use crate::store::operate::dead_letters::FailureState::DeadLettered;
use crate::store::operate::operations::Action;
use crate::store::verify::Needs;

/// Lists, retries and deletes the dead letters of an outbox and its subscriptions.
///
/// A dead letter is an event that has failed its last attempt. It stays in the outbox table, so
/// there is no separate dead letter queue (DLQ). Get this type from [`OutboxAdmin::dead_letters`].
///
/// ```no_run
/// # use hare_seaorm::admin::OutboxAdmin;
/// # use hare_seaorm::relay::DeadLetterFilter;
/// # async fn inspect(db: sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
/// let admin = OutboxAdmin::new(db);
/// let dead = admin.dead_letters();
/// for letter in dead.list(&DeadLetterFilter::all(), 100, None).await? {
///     println!("{} {} {:?}", letter.id, letter.topic, letter.last_error);
/// }
/// let retried = dead.retry(&DeadLetterFilter::all().topics(["mail.*"])).await?;
/// # let _ = retried;
/// # Ok(())
/// # }
/// ```
#[doc(alias = "DLQ", alias = "dead letter queue")]
#[derive(Debug)]
#[must_use]
pub struct DeadLetters<'a> {
    admin: &'a OutboxAdmin,
}

impl OutboxAdmin {
    /// Returns a handle for listing, retrying and deleting dead letters.
    #[doc(alias = "DLQ", alias = "dead letter queue")]
    pub fn dead_letters(&self) -> DeadLetters<'_> {
        DeadLetters { admin: self }
    }

    /// A shorthand for [`DeadLetters::retry`], which describes the order of delivery.
    ///
    /// # Errors
    /// See [`DeadLetters::retry`].
    ///
    /// # Cancel safety
    /// See [`DeadLetters::retry`].
    pub async fn retry_dead_letters(&self, filter: &DeadLetterFilter) -> Result<u64, Error> {
        self.dead_letters().retry(filter).await
    }
}

impl DeadLetters<'_> {
    /// Returns the first `limit` matching dead letters in sequence order, without their payloads
    /// and headers.
    ///
    /// An event has a row for each subscription in which it is a dead letter. A page includes all
    /// rows of its last event, so it can exceed `limit`, whose range is 1 to 10,000. To get the
    /// next page, pass the last sequence as `after`.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Config`] if the options, the filter or `limit` are invalid, and
    /// [`Error::Database`] if the query fails.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. It only reads.
    pub async fn list(
        &self,
        filter: &DeadLetterFilter,
        limit: u64,
        after: Option<i64>,
    ) -> Result<Vec<DeadLetter>, Error> {
        let selection = self.admin.selection(DeadLettered, filter, Some(limit))?;
        let after = after.unwrap_or(i64::MIN);
        let mut page = Vec::new();
        for store in self.admin.readers().await? {
            page.extend(store.list_dead_letters(&selection, after, limit).await?);
        }
        limit_page(&mut page, limit, |it| (it.sequence, &it.subscription));
        Ok(page)
    }

    /// Returns the complete event with this id, once for each subscription in which it is a dead
    /// letter. The list is empty if the handle's topics have no such dead letter.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Config`] if the options are invalid. Returns [`Error::Database`] if the
    /// query fails or the row cannot be decoded.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. It only reads.
    pub async fn show(&self, id: Uuid) -> Result<Vec<ShownDeadLetter>, Error> {
        let filter = DeadLetterFilter::all().ids([id]);
        let selection = self.admin.selection(DeadLettered, &filter, None)?;
        let mut found = Vec::new();
        for queue in self.admin.queues_with(&selection).await? {
            let event = queue.store().find_dead_letter(&selection).await?;
            found.extend(event.map(|event| ShownDeadLetter {
                subscription: queue.subscription_name().map(str::to_owned),
                event,
            }));
        }
        Ok(found)
    }

    /// Makes the matching dead letters pending again, and returns their number.
    ///
    /// Each event is due immediately, with its attempt count reset to zero. Its `last_error` is
    /// kept. The method wakes the relays that share the handle's wakeup.
    ///
    /// # Ordering
    ///
    /// Under [`DeadLetterPolicy::Block`](crate::relay::DeadLetterPolicy::Block), the order is
    /// preserved. The retried event is delivered before the events that it blocked.
    ///
    /// Under [`DeadLetterPolicy::Skip`](crate::relay::DeadLetterPolicy::Skip), the retried event
    /// arrives **out of order**. Later events of its key may already be delivered or in flight.
    /// Once it is retried, the event blocks its key again.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Config`] if the options or the filter are invalid.
    ///
    /// Returns [`Error::Database`] or [`Error::Retryable`] if a statement fails. Some dead letters
    /// may already be pending. Call the method again to retry the rest.
    ///
    /// # Cancel safety
    ///
    /// If cancelled, some dead letters may already be pending. Relays find them at their next poll.
    #[doc(alias = "redrive", alias = "requeue")]
    pub async fn retry(&self, filter: &DeadLetterFilter) -> Result<u64, Error> {
        let selection = self.admin.selection(DeadLettered, filter, None)?;
        self.admin.outbox.check_retry().await?;
        let mut retried = 0;
        for queue in self.admin.queues_with(&selection).await? {
            let description = describe_selection(&queue.store(), &selection).await?;
            retried += queue.retry(selection.clone(), description).await?.events;
        }
        Ok(retried)
    }

    /// Permanently deletes the matching dead letters, and returns their number.
    ///
    /// Subscriptions can fail on the same event for different reasons. To delete it from only one,
    /// [select that subscription](OutboxAdmin::subscription).
    ///
    /// This unblocks the later events of their ordering keys. The method wakes relays in the same
    /// way as [`retry`](Self::retry).
    ///
    /// # Errors
    ///
    /// Returns [`Error::Config`] if the options or the filter are invalid.
    ///
    /// Returns [`Error::Database`] or [`Error::Retryable`] if a statement fails. Some dead letters
    /// may already be deleted. Call the method again to delete the rest.
    ///
    /// # Cancel safety
    ///
    /// If cancelled, some dead letters may already be deleted. Relays eventually find the events
    /// that they blocked.
    #[doc(alias = "delete", alias = "discard")]
    pub async fn remove(&self, filter: &DeadLetterFilter) -> Result<u64, Error> {
        let selection = self.admin.selection(DeadLettered, filter, None)?;
        self.admin.outbox.verified_for_action(Needs::DELETE).await?;
        let mut total = 0;
        // Visit every queue, because an interrupted deletion may have left events parked.
        for queue in self.admin.queues().await? {
            let description = describe_selection(&queue.store(), &selection).await?;
            let mut removed = 0;
            let result = queue.remove_failed(selection.clone(), &mut removed).await;
            let recorded = queue.record_operation(Action::Delete, description, removed);
            result.and(recorded.await)?;
            total += removed;
        }
        Ok(total)
    }
}
