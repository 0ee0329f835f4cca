//! [`CustomEvent`], a payload type that states its topic.

use sea_orm::Value;
use serde::Serialize;

use super::message::OutboxMessage;
use super::tenant::fill_topic;
use crate::error::Error;
use crate::event::disabling::SubscriptionDisabled;
use crate::event::topics::{DISABLED_TOPIC, quote};
use crate::event::{OutboxEntity, tenant};

/// The payload of a custom event, with its topic.
///
/// The type states its topic once. Writers, handlers, tests and the
/// [contract](crate::contract::Contract) all take it from there, so they cannot disagree.
///
/// ```
/// use hare_seaorm::{CustomEvent, Error, outbox};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Serialize, Deserialize)]
/// struct Receipt {
///     order_id: i32,
/// }
///
/// impl CustomEvent for Receipt {
///     const TOPIC: &'static str = "mail.receipt";
/// }
///
/// async fn request_receipt(txn: &hare_seaorm::Transaction, order_id: i32) -> Result<(), Error> {
///     let message = Receipt { order_id }.to_message()?;
///     outbox::enqueue(txn, message.idempotency_key(format!("receipt:{order_id}"))).await?;
///     Ok(())
/// }
/// ```
///
/// A writer needs only `Serialize`, and a handler only `Deserialize`. Stored events outlive a
/// deploy, so keep the topic when you rename the type, and give a new field `#[serde(default)]`.
#[doc(alias = "JobArgs", alias = "typed event", alias = "domain event")]
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not state the topic of its events",
    note = "add `impl CustomEvent for {Self} {{ const TOPIC: &'static str = \"...\"; }}`"
)]
pub trait CustomEvent {
    /// The topic of these events, such as `mail.receipt`. Give each type its own.
    ///
    /// It must have 1 to 255 characters. Leave out `*` and `?`, which a subscription cannot match
    /// literally. It can contain [`{tenant}`](OutboxMessage::tenant), as in `mail.sent.{tenant}`.
    /// No other topic may then fit that form, because a handler would take it for a tenant's.
    const TOPIC: &'static str;

    /// Returns the topic of one tenant's events, for a subscription, a listener or a pull.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Validation`] if [`TOPIC`](Self::TOPIC) lacks `{tenant}`, or if `tenant` is
    /// NULL or ends with a space.
    fn tenant_topic(tenant: impl Into<Value>) -> Result<String, Error>
    where
        Self: Sized,
    {
        let mut topic = Self::TOPIC.to_owned();
        if fill_topic(&mut topic, Some(&Some(tenant::required(&tenant.into())?)))?.is_none() {
            let reason = "all tenants share it; add `{tenant}` to the `TOPIC`";
            return Err(Error::validation(
                format!("the topic {}", quote(&topic)),
                reason,
            ));
        }
        Ok(topic)
    }

    /// Creates a message with this payload, for the built-in outbox.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`OutboxMessage::new`]. A unit struct serialises to `null`, which
    /// is refused, so declare an event without fields as `struct Ping {}`.
    fn to_message(&self) -> Result<OutboxMessage, Error>
    where
        Self: Serialize,
    {
        OutboxMessage::new(Self::TOPIC, self)
    }

    /// Creates a message with this payload, for a custom outbox:
    /// `receipt.to_message_for::<my_outbox::Entity>()`.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`to_message`](Self::to_message).
    fn to_message_for<E: OutboxEntity>(&self) -> Result<OutboxMessage<E>, Error>
    where
        Self: Serialize,
    {
        OutboxMessage::for_outbox(Self::TOPIC, self)
    }
}

impl CustomEvent for SubscriptionDisabled {
    const TOPIC: &'static str = DISABLED_TOPIC;
}
