//! The argument of a handler of failure events, and the lookup of their dead letters.

use std::fmt;
use std::sync::OnceLock;

use uuid::Uuid;

use crate::delivery::DeliveryError;
use crate::event::failure::{FAILURE_TOPIC_PREFIX, FailurePayload};
use crate::event::subscription::SubscriptionRef;
use crate::outbox::topics::quote;
use crate::outbox::{self, OutboxEvent};
use crate::store::Store;

/// An event that has become a dead letter of another subscription, with its error.
///
/// `I` decodes the event, as the [argument](crate::inbox::HandlerInput) of a handler does. Select
/// the failing subscriptions with [`failures_of`](crate::Subscription::failures_of).
///
/// ```
/// use hare_seaorm::{CustomEvent, FailedEvent, ReceivedEvent, Subscription};
///
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Charge {
///     order_id: i32,
/// }
///
/// impl CustomEvent for Charge {
///     const TOPIC: &'static str = "shop.charge";
/// }
///
/// async fn report(failed: FailedEvent<ReceivedEvent<Charge>>) -> std::io::Result<()> {
///     println!("order {} is unpaid: {}", failed.event().order_id, failed.error());
///     Ok(())
/// }
///
/// let subscription = Subscription::typed("unpaid", report).failures_of(["payments"]);
/// ```
///
/// The relay loads the event before each call, and skips the call unless it is still a dead letter.
/// A retry that fails too gets another failure event. If the event has been deleted, the failure
/// event becomes a dead letter.
///
/// Conditions, `upcast` and `default_value` apply to the dead letter. `inherit_headers` and
/// `forward_headers` do not. If `I` cannot decode it, or is the `ReceivedEvent` of another topic,
/// the attempt fails. To handle such events too, take `FailedEvent<outbox::Model>`.
#[doc(alias = "fault", alias = "dead letter handler")]
#[derive(Clone)]
pub struct FailedEvent<I = outbox::Model> {
    event: I,
    subscription: String,
    error: String,
    attempts: i32,
}

impl<I> FailedEvent<I> {
    /// Decodes `dead_letter`, which is a row of the failing subscription's queue.
    pub(super) fn new<M: OutboxEvent, X>(
        dead_letter: M,
        decode: impl FnOnce(M) -> Result<I, X>,
    ) -> Result<Self, X> {
        Ok(Self {
            subscription: String::new(),
            error: dead_letter.last_error().unwrap_or_default().to_owned(),
            attempts: dead_letter.attempts(),
            event: decode(dead_letter)?,
        })
    }

    pub(super) fn set_subscription(&mut self, name: String) {
        self.subscription = name;
    }

    /// Returns the event that could not be delivered.
    pub fn event(&self) -> &I {
        &self.event
    }

    /// Returns the event that could not be delivered, by value.
    pub fn into_event(self) -> I {
        self.event
    }

    /// Returns the name that the failing subscription had when it gave up.
    pub fn subscription(&self) -> &str {
        &self.subscription
    }

    /// Returns the error of the last attempt, as stored in `last_error`.
    pub fn error(&self) -> &str {
        &self.error
    }

    /// Returns the number of failed attempts.
    pub fn attempts(&self) -> i32 {
        self.attempts
    }
}

/// Omits the event and the error, to keep their values out of logs.
impl<I> fmt::Debug for FailedEvent<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FailedEvent")
            .field("subscription", &self.subscription)
            .field("attempts", &self.attempts)
            .finish_non_exhaustive()
    }
}

/// The failure event that a call of a handler is for.
pub(crate) struct Failure {
    pub(super) id: Uuid,
    /// The name of the failing subscription.
    pub(super) subscription: String,
}

/// Loads the dead letters that failure events refer to.
#[derive(Debug, Default)]
pub(crate) struct DeadLetterLoader {
    store: OnceLock<Store>,
}

impl DeadLetterLoader {
    /// Sets the outbox. Call it before delivering an event.
    pub(crate) fn attach(&self, store: &Store) {
        // On a former primary, a new dead letter would look as if it had been retried.
        self.store.get_or_init(|| store.for_any_run().on_primary());
    }

    /// Returns the dead letter of `failure`, or `None` if it has been retried.
    pub(super) async fn load<M: OutboxEvent>(
        &self,
        failure: &M,
    ) -> Result<Option<(M, Failure)>, DeliveryError> {
        let payload = failure.payload().parse::<FailurePayload>().ok();
        let payload = payload.filter(|_| failure.topic().starts_with(FAILURE_TOPIC_PREFIX));
        let (Some(payload), Some(store)) = (payload, self.store.get()) else {
            return Err(DeliveryError::failed(format!(
                "the event is not a failure event: give a handler of `FailedEvent` only topics \
                 that start with `{FAILURE_TOPIC_PREFIX}`, and do not write such events yourself"
            )));
        };
        let queue = store.for_subscription(SubscriptionRef {
            id: payload.subscription_id,
            name: payload.subscription.as_str().into(),
        });
        let found = match payload.event_id {
            Some(id) => queue.find_event::<M>(id).await,
            None => Ok(None),
        };
        let Some((event, _)) = found.map_err(DeliveryError::failed)? else {
            let error = format!(
                "the dead letter with the sequence {} in the subscription {} no longer exists: it \
                 was deleted, or retried and delivered; check its outcome, and handle it by hand",
                payload.sequence,
                quote(&payload.subscription)
            );
            return Err(DeliveryError::failed(error).permanent());
        };
        let failure = Failure {
            id: failure.id(),
            subscription: payload.subscription,
        };
        Ok(event.dead_lettered_at().map(|_| (event, failure)))
    }
}
