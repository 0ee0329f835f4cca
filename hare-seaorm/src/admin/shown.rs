//! Loads a single event and determines why it has not been delivered.

use sea_orm::prelude::DateTimeUtc;
use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use uuid::Uuid;

use super::{OutboxAdmin, TopicPause, WaitsFor};
use crate::error::Error;
use crate::event::subscription::EventInSubscription;
use crate::logs::redaction::redact;
use crate::outbox::listed::ListedEvent;
use crate::outbox::{self, Status};
use crate::store::queue::attempts::FailedAttempt;
use crate::store::sql::conventions::dispatched::is_dispatched;
use crate::store::sql::conventions::parked::is_parked_until;
use crate::store::verify::Needs;
use crate::text::format_time;

/// An event with its delivery state, returned by [`OutboxAdmin::show`].
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct ShownEvent {
    /// The event's row, including its payload, at the time of the query.
    pub event: outbox::Model,
    /// Whether the event is pending, published or a dead letter.
    pub status: Status,
    /// Whether `status` refers to the event's delivery, or to its dispatch to subscriptions.
    pub stage: Stage,
    /// The reason why the event is undelivered. It is `None` if the event has been delivered or
    /// dispatched, and in an [audit log](OutboxAdmin::is_audit_log).
    pub waits_for: Option<WaitsFor>,
    /// The event's failed delivery attempts, oldest first.
    ///
    /// Attempts are kept for 30 days, or until their event is deleted.
    pub failed_attempts: Vec<FailedAttempt>,
    /// The [selected subscription](OutboxAdmin::subscription), to which the fields above refer.
    pub subscription: Option<String>,
    /// The event's state in each subscription to which it has been dispatched, ordered by name.
    pub subscriptions: Vec<EventInSubscription>,
}

/// The step of delivery that a [`ShownEvent`] describes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Stage {
    /// The status is that of the delivery, by a direct relay or to the selected subscription.
    Delivery,
    /// The outbox has subscriptions, and no relay has dispatched the event yet.
    Undispatched,
    /// The event has been dispatched. Each subscription has its own status.
    Dispatched,
    /// The event is in an [audit log](OutboxAdmin::is_audit_log), and is never delivered.
    Recorded,
}

impl Stage {
    /// Returns the field `status` in the JSON of an event that has `status` at this stage.
    pub fn describe(self, status: Status) -> String {
        match self {
            Self::Delivery | Self::Undispatched => status.to_string(),
            Self::Dispatched => "dispatched".to_owned(),
            Self::Recorded => "recorded".to_owned(),
        }
    }
}

/// A complete dead letter, returned by [`DeadLetters::show`](super::DeadLetters::show).
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct ShownDeadLetter {
    /// The subscription in which the event is a dead letter, or `None` for the outbox table.
    pub subscription: Option<String>,
    /// The event's row, with its delivery state in that subscription.
    pub event: outbox::Model,
}

impl Serialize for ShownEvent {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut map = serialize_row(&self.event, self.subscription.as_deref(), to)?;
        map.serialize_entry("status", &self.stage.describe(self.status))?;
        map.serialize_entry("published_at", &self.event.published_at.map(format_time))?;
        map.serialize_entry("waits_for", &self.waits_for)?;
        map.serialize_entry("failed_attempts", &self.failed_attempts)?;
        if self.stage == Stage::Dispatched {
            map.serialize_entry("subscriptions", &self.subscriptions)?;
        }
        map.end()
    }
}

impl Serialize for ShownDeadLetter {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut map = serialize_row(&self.event, self.subscription.as_deref(), to)?;
        map.serialize_entry("releases_key", &self.event.releases_key)?;
        map.end()
    }
}

/// Begins an object with the columns of `event` that operators see.
fn serialize_row<S: Serializer>(
    event: &outbox::Model,
    subscription: Option<&str>,
    to: S,
) -> Result<S::SerializeMap, S::Error> {
    let mut map = to.serialize_map(None)?;
    if let Some(name) = subscription {
        map.serialize_entry("subscription", name)?;
    }
    map.serialize_entry("sequence", &event.sequence)?;
    map.serialize_entry("id", &event.id)?;
    map.serialize_entry("topic", &event.topic)?;
    map.serialize_entry("ordering_key", &event.ordering_key)?;
    map.serialize_entry("created_at", &format_time(event.created_at))?;
    map.serialize_entry("dead_lettered_at", &event.dead_lettered_at.map(format_time))?;
    map.serialize_entry("attempts", &event.attempts)?;
    map.serialize_entry("last_error", &event.last_error.as_deref().map(redact))?;
    map.serialize_entry("idempotency_key", &event.idempotency_key)?;
    map.serialize_entry("headers", &event.headers)?;
    map.serialize_entry("payload", &event.payload)?;
    Ok(map)
}

impl WaitsFor {
    /// Returns the reason why `event` is undelivered, ignoring earlier events of its ordering key.
    /// `now` is the database's current time.
    fn for_event(event: &outbox::Model, now: DateTimeUtc, pauses: &[TopicPause]) -> Self {
        if event.dead_lettered_at.is_some() {
            return Self::Decision;
        }
        match (event.lease_until, event.next_attempt_at) {
            (Some(lease_until), _) if lease_until >= now => Self::Outcome {
                relay: event.leased_by.clone().unwrap_or_default(),
                lease_until,
            },
            // Do not report a *parked* event as scheduled. A relay parks a blocked event by setting
            // `next_attempt_at` to a marker in the year 9999, so that claims skip the event.
            (_, Some(due_at)) if due_at > now && !is_parked_until(due_at) => Self::Time { due_at },
            _ => match pauses.iter().find(|pause| pause.includes(&event.topic)) {
                Some(pause) => Self::Paused(pause.clone()),
                None => Self::Relay,
            },
        }
    }
}

impl OutboxAdmin {
    /// Returns the event with this id, its failed attempts and the reason why it is undelivered.
    ///
    /// Returns `None` if the outbox, or the selected subscription, has no such event.
    ///
    /// A dispatched event has a reason for each subscription that awaits it, which takes a few
    /// queries each. If thousands can await an event, [select one](Self::subscription).
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a topic pattern is invalid. Returns [`Error::Database`] if a
    /// query fails or the row cannot be decoded as an event.
    ///
    /// # Cancel safety
    /// This method is cancel safe. It only reads.
    #[doc(alias = "describe", alias = "inspect", alias = "stuck")]
    pub async fn show(&self, id: Uuid) -> Result<Option<ShownEvent>, Error> {
        let is_selected = self.check_selected().await?;
        let Some(mut shown) = self.show_in_queue(id).await? else {
            return Ok(None);
        };
        if shown.stage == Stage::Dispatched {
            let queues = self.each_subscription().await?;
            for state in &mut shown.subscriptions {
                let name = Some(state.subscription.as_str());
                let found = queues.binary_search_by_key(&name, |it| it.subscription_name());
                if let (Ok(index), false) = (found, state.status == Status::Published) {
                    let in_queue = queues[index].show_in_queue(id).await?;
                    state.waits_for = in_queue.and_then(|shown| shown.waits_for);
                }
            }
        } else if !is_selected
            && (shown.stage, shown.status) == (Stage::Delivery, Status::Pending)
            && self.store()?.has_subscriptions().await?
        {
            // Pauses, delays and earlier events do not hold up a dispatch.
            (shown.stage, shown.waits_for) = (Stage::Undispatched, Some(WaitsFor::Relay));
        }
        Ok(Some(shown))
    }

    /// Like [`show`](Self::show), but explains the event only in this handle's own queue, so the
    /// number of queries does not grow with the subscriptions.
    pub(crate) async fn show_in_queue(&self, id: Uuid) -> Result<Option<ShownEvent>, Error> {
        let store = self.verified(Needs::SHOW).await?;
        store.require_queue(&[]).await?;
        let Some((event, now)) = store.find_event::<outbox::Model>(id).await? else {
            return Ok(None);
        };
        let status = Status::of(&event);
        let failed_attempts = store.failed_attempts(id).await?;
        let waits_for = if status == Status::Published || self.is_audit_log() {
            None
        } else {
            let pauses = self.stored_pauses().await?;
            // The *head* of an ordering key is its earliest event that is pending or is a blocking
            // dead letter. If `event` is the head itself, no earlier event blocks it.
            let head = store.head_of_same_key::<outbox::Model>(id).await?;
            Some(match head {
                Some(head) if status == Status::Pending && head.sequence < event.sequence => {
                    WaitsFor::Earlier {
                        waits_for: Box::new(WaitsFor::for_event(&head, now, &pauses)),
                        event: Box::new(into_listed_event(head)),
                    }
                }
                _ => WaitsFor::for_event(&event, now, &pauses),
            })
        };
        let subscriptions = store.subscriptions_of_event(id).await?;
        let subscription = self.subscription_name().map(str::to_owned);
        // A new subscription can also get a retained event that was delivered directly.
        let is_dispatched = is_dispatched(event.leased_by.as_deref()) || !subscriptions.is_empty();
        let stage = match status {
            _ if self.is_audit_log() => Stage::Recorded,
            Status::Published if subscription.is_none() && is_dispatched => Stage::Dispatched,
            _ => Stage::Delivery,
        };
        Ok(Some(ShownEvent {
            event,
            status,
            stage,
            subscription,
            waits_for,
            failed_attempts,
            subscriptions,
        }))
    }
}

/// Converts a full row to a [`ListedEvent`] without a payload.
fn into_listed_event(event: outbox::Model) -> ListedEvent {
    ListedEvent {
        status: Status::of(&event),
        sequence: event.sequence,
        id: event.id,
        topic: event.topic,
        ordering_key: event.ordering_key,
        created_at: event.created_at,
        attempts: event.attempts,
        last_error: event.last_error,
        payload: None,
    }
}
