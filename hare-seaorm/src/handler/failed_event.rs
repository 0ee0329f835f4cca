//! The argument of a handler of failure events.

use derive_where::derive_where;

use crate::outbox::{self, OutboxEvent};

/// An event that has become a dead letter of another subscription, with its error.
///
/// `I` decodes the event, as the [argument](super::HandlerInput) of a handler does. Select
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
/// A retry that fails too gets another failure event, so the handler can run several times for one
/// event. If the event has been deleted, the relay logs `hare.failure_not_handled`.
///
/// Conditions, `upcast`, `default_value` and `inherit_headers` apply to the dead letter, but
/// `forward_headers` does not. The handler's events get its tenant.
///
/// If `I` cannot decode the dead letter, the attempt fails. To handle such events too, take
/// `FailedEvent<outbox::Model>`. A `ReceivedEvent<T>` takes the topic of `T`, and every topic of a
/// subscription that this relay declares with a handler of `T`. Unless the relay declares that
/// subscription with another type, the topic can also start with `received.`, or with a namespace
/// and a tenant.
#[doc(alias = "fault", alias = "dead letter handler")]
#[derive(Clone)]
#[derive_where(Debug)] // omits the event and the error, to keep their values out of logs
pub struct FailedEvent<I = outbox::Model> {
    #[derive_where(skip)]
    event: I,
    subscription: String,
    #[derive_where(skip)]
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
