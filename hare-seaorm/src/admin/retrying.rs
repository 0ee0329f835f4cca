//! Lists retrying events, skips their backoff, and turns them into dead letters.

use super::OutboxAdmin;
use super::queue_actions::{Retried, describe_selection};
use super::queues::limit_page;
use crate::error::Error;
use crate::event::DeadLetterFilter;
use crate::event::retrying::RetryingEvent;
use crate::relay::OutboxHandle;
use crate::store::operate::dead_letters::FailureState::{AwaitingRetry, Retrying};
use crate::store::operate::operations::Action;
use crate::store::verify::Needs;

/// Manages the pending events that have failed, were deferred or found their receiver unavailable.
/// Get it from [`OutboxAdmin::retrying`].
///
/// ```no_run
/// # async fn example(db: sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
/// use hare_seaorm::admin::OutboxAdmin;
/// use hare_seaorm::relay::DeadLetterFilter;
///
/// let admin = OutboxAdmin::new(db).operator("ada");
/// let faxes = DeadLetterFilter::all().topics(["fax.*"]);
/// for event in admin.retrying().list(&faxes, 100, None).await? {
///     println!("{} {:?} {:?}", event.id, event.subscription, event.last_error);
/// }
/// admin.retrying().dead_letter(&faxes).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
#[must_use]
pub struct RetryingEvents<'a> {
    admin: &'a OutboxAdmin,
}

impl OutboxAdmin {
    /// Returns a handle for listing retrying events and turning them into dead letters.
    pub fn retrying(&self) -> RetryingEvents<'_> {
        RetryingEvents { admin: self }
    }

    /// Skips the backoff of all events that are waiting for a retry, and returns their number.
    ///
    /// Call this method after you have fixed the cause of the failures, because the next attempt
    /// may be hours away. It does not reset attempt counts. It wakes the relays that share this
    /// handle's [`wakeup`](Self::wakeup).
    ///
    /// Every relay also probes its unavailable receivers of this handle's [`topics`](Self::topics)
    /// within a poll, even before their `Retry-After` has ended. Relays learn of the retry from
    /// `hare_operation`. The events of an outage are due already, so the result does not count
    /// them.
    ///
    /// ```no_run
    /// # use hare_seaorm::admin::OutboxAdmin;
    /// # async fn retry(db: sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
    /// let retried = OutboxAdmin::new(db).topics(["billing.*"]).retry_waiting().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a topic pattern or the wakeup is invalid.
    ///
    /// Returns [`Error::Database`] or [`Error::Retryable`] if a statement fails. Some events may
    /// already be due. Call the method again to process the rest.
    ///
    /// # Cancel safety
    /// If cancelled, some events may already be due. Relays find them at their next poll.
    #[doc(alias = "retry now", alias = "skip backoff")]
    pub async fn retry_waiting(&self) -> Result<u64, Error> {
        Ok(self.retry_and_probe().await?.events)
    }

    /// Like [`retry_waiting`](Self::retry_waiting), but also returns whether relays will probe.
    pub(crate) async fn retry_and_probe(&self) -> Result<Retried, Error> {
        self.outbox.check_retry().await?;
        self.retry_waiting_in(self.queues().await?).await
    }

    /// Like [`retry_and_probe`](Self::retry_and_probe), but only for this handle's own queue.
    #[cfg(feature = "dashboard")]
    pub(crate) async fn request_probe(&self) -> Result<Retried, Error> {
        self.retry_waiting_in(vec![self.outbox.clone()]).await
    }

    async fn retry_waiting_in(&self, queues: Vec<OutboxHandle>) -> Result<Retried, Error> {
        let selection = self.selection(AwaitingRetry, &DeadLetterFilter::all(), None)?;
        let mut total = Retried::default();
        for queue in queues {
            let description = describe_selection(&queue.store(), &selection).await?;
            let retried = queue.retry(selection.clone(), description).await?;
            total.events += retried.events;
            total.is_recorded |= retried.is_recorded;
        }
        Ok(total)
    }
}

impl RetryingEvents<'_> {
    /// Returns the first `limit` matching events in sequence order, including those whose retry is
    /// due or in flight.
    ///
    /// An event has a row for each subscription in which it is retrying. A page includes all rows
    /// of its last event, so it can exceed `limit`, whose range is 1 to 10,000. To get the next
    /// page, pass the last sequence as `after`. The cost grows with the number of pending events.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a topic pattern or an argument is invalid.
    /// Returns [`Error::Database`] if a query fails.
    ///
    /// # Cancel safety
    /// This method is cancel safe. It only reads.
    pub async fn list(
        &self,
        filter: &DeadLetterFilter,
        limit: u64,
        after: Option<i64>,
    ) -> Result<Vec<RetryingEvent>, Error> {
        let selection = self.admin.selection(Retrying, filter, Some(limit))?;
        let after = after.unwrap_or(i64::MIN);
        let mut page = Vec::new();
        for store in self.admin.readers().await? {
            page.extend(store.list_retrying(&selection, after, limit).await?);
        }
        limit_page(&mut page, limit, |it| (it.sequence, &it.subscription));
        Ok(page)
    }

    /// Turns the matching events into dead letters, and returns their number.
    ///
    /// Events that are [in flight](RetryingEvent::is_leased) are skipped. The others keep their
    /// attempt count and last error. The action is recorded in the audit log of operator actions,
    /// even without an [operator name](OutboxAdmin::operator). No relay's observer is notified,
    /// but [failure events](crate::Subscription::failures_of) are written.
    ///
    /// Each dead letter blocks its ordering key until you retry or delete it, whatever the relay's
    /// [`DeadLetterPolicy`](crate::relay::DeadLetterPolicy) is. The retention of dead letters
    /// applies to it.
    ///
    /// A relay whose lease has expired may still complete its send. If that succeeds, an event
    /// without an ordering key is recorded as delivered. Any other event stays a dead letter.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a topic pattern or an argument is invalid.
    /// Returns [`Error::Database`] or [`Error::Retryable`] if a statement fails. Call the method
    /// again to process the remaining events.
    ///
    /// # Cancel safety
    /// If cancelled, some events may already have been processed, without an audit log entry.
    #[doc(alias = "cancel", alias = "give up", alias = "poison")]
    pub async fn dead_letter(&self, filter: &DeadLetterFilter) -> Result<u64, Error> {
        let selection = self.admin.selection(Retrying, filter, None)?;
        self.admin.verified(Needs::RETRY).await?;
        let mut total = 0;
        for queue in self.admin.queues_with(&selection).await? {
            let description = describe_selection(&queue.store(), &selection).await?;
            let mut count = 0;
            let result = queue
                .dead_letter_failed(selection.clone(), &mut count)
                .await;
            let recorded = queue.record_operation(Action::DeadLetter, description, count);
            result.and(recorded.await)?;
            total += count;
        }
        Ok(total)
    }
}
