//! Decodes a custom event into its payload type.

use std::fmt;
use std::ops::Deref;
use std::str::FromStr;

use serde::de::DeserializeOwned;

use super::decode::DEPLOY_WRITER;
use super::upcast::Upcasts;
use crate::error::Error;
use crate::event::tenant;
use crate::inbox::change::{Members, redacted_message};
use crate::outbox::topics::quote;
use crate::outbox::{self, CustomEvent, OutboxEvent};

/// A custom event with its payload decoded as `T`, to which it dereferences.
///
/// A [typed handler](crate::Subscription::typed) that takes it subscribes to the topic of `T`. `M`
/// is the model of the outbox. If the topic has `{tenant}`, the handler subscribes to all topics
/// that start with the text before that, and skips those of other types.
///
/// A payload that does not fit `T` is a failed attempt. The relay does not start if the topic
/// contains `*` or `?`.
///
/// ```
/// use hare_seaorm::{CustomEvent, ReceivedEvent, Subscription};
///
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Reminder {
///     loan_id: i32,
/// }
///
/// impl CustomEvent for Reminder {
///     const TOPIC: &'static str = "mail.reminder";
/// }
///
/// async fn remind(reminder: ReceivedEvent<Reminder>) -> std::io::Result<()> {
///     println!("loan {} is due (event {})", reminder.loan_id, reminder.event().id);
///     Ok(())
/// }
///
/// let subscription = Subscription::typed("remind", remind);
/// ```
#[doc(alias = "job", alias = "typed custom event")]
#[derive(Clone)]
pub struct ReceivedEvent<T, M = outbox::Model> {
    payload: T,
    event: M,
}

impl<T: CustomEvent + DeserializeOwned, M: OutboxEvent> ReceivedEvent<T, M> {
    /// Decodes an outbox row, such as one from a [`LiveFeed`](crate::LiveFeed).
    ///
    /// # Errors
    ///
    /// Returns [`Error::Unsupported`] if the event has another topic, or if its payload does not
    /// fit `T`. The error contains no values of the payload.
    pub fn from_event(event: M) -> Result<Self, Error> {
        if !tenant::has_template(event.topic(), T::TOPIC) {
            let reason = format!("it has the topic {}", quote(event.topic()));
            return Err(decode_error(&event, T::TOPIC, reason));
        }
        Self::with_upcasts(event, &Upcasts::default())
    }

    /// Returns the event's [tenant](crate::OutboxMessage::tenant), as in `event.tenant::<i32>()?`.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Unsupported`] if the tenant is not a `V`.
    pub fn tenant<V: FromStr>(&self) -> Result<Option<V>, Error> {
        match tenant::segment_in(self.event.topic(), T::TOPIC) {
            Some(segment) => tenant::parse(tenant::from_segment(segment)),
            None => self.event.tenant(),
        }
    }

    /// Accepts any topic, because a subscription can list a former one.
    pub(super) fn with_upcasts(event: M, upcasts: &Upcasts) -> Result<Self, Error> {
        let stored = event.payload().as_str();
        let payload = upcast(stored, upcasts).and_then(|rewritten| {
            serde_json::from_str(rewritten.as_deref().unwrap_or(stored)).map_err(|error| {
                format!(
                    "{}; make the type accept it, for example with `#[serde(default)]`, or convert \
                     it with `.upcast(...)` on the subscription; {DEPLOY_WRITER}",
                    redacted_message(&error)
                )
            })
        });
        match payload {
            Ok(payload) => Ok(Self { payload, event }),
            Err(reason) => Err(decode_error(&event, T::TOPIC, reason)),
        }
    }
}

impl<T, M> ReceivedEvent<T, M> {
    /// Returns the outbox row, with the event's id, topic and headers.
    pub fn event(&self) -> &M {
        &self.event
    }

    /// Returns the payload.
    pub fn into_inner(self) -> T {
        self.payload
    }
}

impl<T, M> Deref for ReceivedEvent<T, M> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.payload
    }
}

/// Omits the payload, to keep it out of logs.
impl<T, M: OutboxEvent> fmt::Debug for ReceivedEvent<T, M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReceivedEvent")
            .field("id", &self.event.id())
            .field("topic", &self.event.topic())
            .finish_non_exhaustive()
    }
}

/// Returns the rewritten payload, or `None` if there is no `upcast` function.
fn upcast(payload: &str, upcasts: &Upcasts) -> Result<Option<String>, String> {
    if upcasts.functions.is_empty() {
        return Ok(None);
    }
    let mut members: Members = serde_json::from_str(payload).map_err(
        |_| "`upcast` needs a payload that is a JSON object; convert it in `Deserialize` instead",
    )?;
    upcasts.rewrite(&mut members, &mut Members::new())?;
    let rewritten = serde_json::to_string(&members).map_err(|error| error.to_string())?;
    Ok(Some(rewritten))
}

fn decode_error(event: &impl OutboxEvent, topic: &str, reason: String) -> Error {
    let action = format!("decode event {} as the payload of `{topic}`", event.id());
    Error::cannot(action, reason)
}
