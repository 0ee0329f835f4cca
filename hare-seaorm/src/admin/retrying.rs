//! Lists retrying events, and turns them into dead letters.

use super::OutboxAdmin;
use super::queues::limit_page;
use crate::error::Error;
use crate::event::retrying::RetryingEvent;
use crate::relay::DeadLetterFilter;
use crate::store::operate::dead_letters::FailureState;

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
    ///
    /// It covers the outbox table and all subscriptions, unless you have
    /// [selected one](Self::subscription).
    pub fn retrying(&self) -> RetryingEvents<'_> {
        RetryingEvents { admin: self }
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
        let mut page: Vec<RetryingEvent> = Vec::new();
        for reader in self.admin.readers().await? {
            page.extend(reader.outbox.list_retrying(filter, limit, after).await?);
        }
        page.sort_by(|one, other| one.subscription.cmp(&other.subscription));
        limit_page(&mut page, limit, |event| event.sequence);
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
        let mut dead_lettered = 0;
        for queue in self
            .admin
            .queues_with(FailureState::Retrying, filter)
            .await?
        {
            dead_lettered += queue.outbox.dead_letter_retrying(filter).await?;
        }
        Ok(dead_lettered)
    }
}
