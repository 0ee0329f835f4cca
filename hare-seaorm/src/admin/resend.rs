//! Sends a delivered event to one subscription again.

use uuid::Uuid;

use super::OutboxAdmin;
use crate::error::{ConfigError, Error};
use crate::outbox::Model;
use crate::store::operate::operations::{Action, SINGLE_EVENT_PREFIX};
use crate::store::queue::publish::EventRef;
use crate::store::row_security::Command;
use crate::store::subscriptions::Resend;
use crate::store::verify::Needs;

impl OutboxAdmin {
    /// Queues a delivered event again for the [selected subscription](Self::subscription).
    ///
    /// ```no_run
    /// # use hare_seaorm::admin::{OutboxAdmin, Resend};
    /// # async fn example(admin: OutboxAdmin, id: uuid::Uuid) -> Result<(), hare_seaorm::Error> {
    /// let customer = admin.operator("ada").subscription("customer-7").await?;
    /// if customer.resend(id).await? == Resend::QueuedOutOfOrder {
    ///     println!("the customer may already have a later event");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// A relay delivers the event as usual, with new attempts. Until then, it blocks the pending
    /// events of its ordering key. The action is recorded in the audit log.
    ///
    /// The event keeps its id and its headers. A receiver that has processed it may therefore skip
    /// it as a duplicate, as do a [`once`](crate::Subscription::once) handler and a broker that
    /// deduplicates. A [backfill](Self::backfill_subscription) has new ids.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if no subscription is selected, or if it is disabled or has been
    /// removed. Returns [`Error::Database`] or [`Error::Retryable`] if a statement fails.
    ///
    /// # Cancel safety
    /// If cancelled, the event may still be queued, without an audit log entry.
    #[doc(alias = "redeliver")]
    pub async fn resend(&self, id: Uuid) -> Result<Resend, Error> {
        if self.subscription_name().is_none() {
            let problem = "an event is resent to one subscription: select it with `subscription`";
            return Err(ConfigError::new(problem).into());
        }
        let (store, topics) = self.outbox.checked_store()?;
        store.verify(Needs::RETRY | Needs::SHOW).await?;
        store.require_queue(&[Command::Update]).await?;
        let set = store.subscriptions().await?;
        self.selected_in(&set)?
            .map_or(Ok(()), |it| it.require_enabled())?;
        let event = store.find_event::<Model>(id).await?.map(|(event, _)| event);
        let Some(event) = event.filter(|event| topics.includes(&event.topic)) else {
            return Ok(Resend::NotFound);
        };
        let queued = match store.has_later_events(&event).await? {
            true => Resend::QueuedOutOfOrder,
            false => Resend::Queued,
        };
        let result = store.resend(EventRef::of(&event)).await?;
        if result != Resend::Queued {
            return Ok(result);
        }
        let description = format!("{SINGLE_EVENT_PREFIX}{id} (topic {})", event.topic);
        let action = Action::Resend(event.published_at);
        let outbox = &self.outbox;
        outbox.wake_relays().await;
        outbox.record(action, None, description, 1).await?;
        Ok(queued)
    }
}
