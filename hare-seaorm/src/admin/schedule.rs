//! Cancels scheduled events on behalf of an operator.

use sea_orm::DbBackend;
use uuid::Uuid;

use super::OutboxAdmin;
use crate::error::{ConfigError, Error};
use crate::outbox::{Cancellation, check_key};
use crate::relay::Scope;
use crate::store::operate::operations::{Action, SINGLE_EVENT_PREFIX};
use crate::store::schedule::Outcome;
use crate::store::verify::Needs;

impl OutboxAdmin {
    /// Cancels the event with this [schedule key](crate::OutboxMessage::schedule_key), like
    /// [`outbox::cancel`](crate::outbox::cancel).
    ///
    /// The action is recorded in the audit log of operator actions if the handle has an
    /// [operator name](Self::operator). An event outside the handle's [topics](Self::topics) counts
    /// as not found.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if the handle has selected a subscription, because a cancellation
    /// applies to all. Otherwise returns the errors of [`outbox::cancel`](crate::outbox::cancel).
    ///
    /// # Cancel safety
    /// If the future is dropped, the event may still be cancelled, without an audit log entry.
    pub async fn cancel_scheduled(&self, key: &str) -> Result<Cancellation, Error> {
        if self.outbox.subscription_name().is_some() {
            let problem = "a scheduled event cannot be cancelled in one subscription: call \
                           `cancel_scheduled` on the whole outbox";
            return Err(ConfigError::new(problem).into());
        }
        let is_postgres = self.db.get_database_backend() == DbBackend::Postgres;
        check_key("the schedule key", key, is_postgres)?;
        let (store, topics) = self.outbox.checked_store()?;
        self.outbox.verified_for_action(Needs::CANCEL).await?;
        // The application may replace the event between the lookup and the cancellation.
        while let Some(event) = store.scheduled_event(key).await? {
            let topic = event.topic.as_deref();
            if topic.is_some_and(|topic| !topics.includes(topic)) {
                break;
            }
            match self.cancel_event(key, event.id, topic).await?.cancellation {
                Cancellation::NotFound => {}
                result => return Ok(result),
            }
        }
        Ok(Cancellation::NotFound)
    }

    /// Cancels the event `id` in all subscriptions, if `key` still refers to it.
    pub(crate) async fn cancel_event(
        &self,
        key: &str,
        id: Uuid,
        topic: Option<&str>,
    ) -> Result<Outcome, Error> {
        let outbox = self.outbox.with_scope(Scope::Outbox);
        let store = outbox.verified_for_action(Needs::CANCEL).await?;
        let result = store.cancel_scheduled(key, id).await?;
        if result.has_effect {
            let topic = topic.unwrap_or_default();
            let description =
                format!("{SINGLE_EVENT_PREFIX}{id} (topic {topic}, schedule key {key})");
            outbox.wake_relays().await;
            outbox
                .record_operation(Action::Cancel, description, result.has_deleted.into())
                .await?;
        }
        Ok(result)
    }
}
