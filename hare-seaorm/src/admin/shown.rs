//! Loads a single event and determines why it has not been delivered.

use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

use super::{OutboxAdmin, TopicPause};
use crate::error::Error;
use crate::event::subscription::EventInSubscription;
use crate::outbox::listed::ListedEvent;
use crate::outbox::{self, Status};
use crate::store::queue::attempts::FailedAttempt;
use crate::store::sql::conventions::parked::is_parked_until;
use crate::store::verify::Needs;

/// An event with its delivery state, returned by [`OutboxAdmin::show`].
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct ShownEvent {
    /// The event's row, including its payload, at the time of the query.
    pub event: outbox::Model,
    /// Whether the event is pending, published or a dead letter.
    pub status: Status,
    /// The reason why the event has not been delivered, or `None` if it has been.
    ///
    /// The field is always `None` in an [audit log](OutboxAdmin::is_audit_log), whose events are
    /// never delivered.
    pub waits_for: Option<WaitsFor>,
    /// The event's failed delivery attempts, oldest first.
    ///
    /// Attempts are kept for 30 days, or until their event is deleted.
    pub failed_attempts: Vec<FailedAttempt>,
    /// The event's state in each subscription to which it has been dispatched, ordered by name.
    ///
    /// For an outbox with subscriptions, the status `Published` means only that the event has been
    /// dispatched. To learn why it waits in one of them, call `show` on
    /// [that subscription](OutboxAdmin::subscription).
    pub subscriptions: Vec<EventInSubscription>,
}

/// The reason why an event has not been delivered.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum WaitsFor {
    /// The event is due, and is waiting for a relay that serves its topic to claim it.
    Relay,
    /// The event is in flight: a relay holds its lease.
    ///
    /// If that relay has crashed, another relay delivers the event after the lease expires.
    Outcome {
        /// The name of the relay that holds the lease.
        relay: String,
        /// When the lease expires, unless the relay renews it.
        lease_until: DateTimeUtc,
    },
    /// The event is not due yet: it is scheduled for later, or is waiting for a retry.
    Time {
        /// When the event becomes due.
        due_at: DateTimeUtc,
    },
    /// The event's topic is [paused](OutboxAdmin::pause).
    Paused(TopicPause),
    /// The event is a dead letter, which an operator must retry or delete.
    ///
    /// See [`OutboxAdmin::dead_letters`].
    Decision,
    /// The event is blocked by an earlier event with the same ordering key.
    Earlier {
        /// The blocking event, without its payload.
        event: Box<ListedEvent>,
        /// The reason why the blocking event has not been delivered.
        waits_for: Box<Self>,
    },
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
    /// Returns `None` if the outbox has no such event.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a topic pattern is invalid. Returns [`Error::Database`] if a
    /// query fails or the row cannot be decoded as an event.
    ///
    /// # Cancel safety
    /// This method is cancel safe. It only reads.
    #[doc(alias = "describe", alias = "inspect", alias = "stuck")]
    pub async fn show(&self, id: Uuid) -> Result<Option<ShownEvent>, Error> {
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
        Ok(Some(ShownEvent {
            event,
            status,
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
