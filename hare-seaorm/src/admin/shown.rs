//! Loads a single event with its delivery state.

use std::collections::HashSet;

use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use uuid::Uuid;

use super::obstacles::{Obstacles, reason_of_subscription};
use super::{OutboxAdmin, WaitsFor};
use crate::error::Error;
use crate::event::subscription::{EventInSubscription, Start};
use crate::logs::redaction::redact;
use crate::outbox::{self, Status};
use crate::store::queue::attempts::FailedAttempt;
use crate::store::sql::conventions::dispatched::is_dispatched;
use crate::store::sql::conventions::erased::is_erased;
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
    ///
    /// The event also counts as pending in a subscription that is disabled, or for which a relay
    /// has not queued it yet. A handle that selects such a subscription does not find it.
    pub subscriptions: Vec<EventInSubscription>,
    /// The subscriptions that have the event's topic but will not get the event. It was deleted or
    /// skipped there, has expired or been erased, or they had other topics at the time.
    pub missing_from: Vec<String>,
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
            map.serialize_entry("missing_from", &self.missing_from)?;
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
        self.check_selected().await?;
        self.verified(Needs::SHOW).await?;
        let obstacles = self.obstacles().await?;
        let mut shown = self.show_in_queue(id).await?;
        if let Some(shown) = &mut shown {
            self.explain(shown, &obstacles, usize::MAX).await?;
        }
        Ok(shown)
    }

    /// Adds the reasons to an event from [`show_in_queue`](Self::show_in_queue). Of the
    /// subscriptions that have the event, only the `limit` most urgent get one.
    ///
    /// Read `obstacles` before the event. Otherwise an event that a relay queues in between would
    /// be reported as missing.
    pub(crate) async fn explain(
        &self,
        shown: &mut ShownEvent,
        obstacles: &Obstacles,
        limit: usize,
    ) -> Result<(), Error> {
        let (store, sequence) = (self.store()?, shown.event.sequence);
        let reason = async |store| {
            let mut reasons = obstacles.reasons(&store, &[sequence]).await?;
            // An event that has been delivered meanwhile is still shown as pending.
            Ok::<_, Error>(reasons.remove(&sequence).or(Some(WaitsFor::Relay)))
        };
        let has_subscriptions = !obstacles.subscriptions.list.is_empty();
        match (shown.stage, shown.status) {
            (Stage::Dispatched, _) => {
                shown
                    .subscriptions
                    .sort_by_key(EventInSubscription::urgency);
                for state in shown.subscriptions.iter_mut().take(limit) {
                    if state.status != Status::Published
                        && let Some(stored) = obstacles.subscriptions.named(&state.subscription)
                    {
                        state.waits_for =
                            reason(store.for_subscription(stored.reference())).await?;
                    }
                }
                shown.add_absences(obstacles);
            }
            (Stage::Recorded, _) | (_, Status::Published) => {}
            (_, Status::DeadLettered) if shown.subscription.is_none() => {
                shown.waits_for = Some(WaitsFor::Decision);
            }
            _ => {
                if has_subscriptions && shown.subscription.is_none() {
                    shown.stage = Stage::Undispatched;
                }
                shown.waits_for = reason(store).await?;
            }
        }
        Ok(())
    }

    /// Like [`show`](Self::show), but without any reason.
    pub(crate) async fn show_in_queue(&self, id: Uuid) -> Result<Option<ShownEvent>, Error> {
        let store = self.verified(Needs::SHOW).await?;
        store.require_queue(&[]).await?;
        let Some((event, _)) = store.find_event::<outbox::Model>(id).await? else {
            return Ok(None);
        };
        let status = Status::of(&event);
        let failed_attempts = store.failed_attempts(id).await?;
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
            waits_for: None,
            failed_attempts,
            subscriptions,
            missing_from: Vec::new(),
        }))
    }
}

impl ShownEvent {
    /// Adds the subscriptions that should have this dispatched event, but have no row for it.
    fn add_absences(&mut self, obstacles: &Obstacles) {
        let (event, states) = (&self.event, &mut self.subscriptions);
        let queued: HashSet<_> = states.iter().map(|it| it.subscription.clone()).collect();
        let due_at = event.next_attempt_at.filter(|at| !is_parked_until(*at));
        // `releases_key` marks a published event as expired.
        let is_sendable =
            !event.releases_key && !is_erased(event.id, &event.payload, &event.headers);
        let offered_at = event.published_at.max(due_at);
        let dispatched_at = event
            .published_at
            .filter(|_| is_dispatched(event.leased_by.as_deref()));
        let recipients =
            |at| obstacles.recipients(event.id, &event.topic, event.headers.as_str(), at);
        let recipients = dispatched_at.into_iter().flat_map(recipients);
        for stored in recipients.filter(|stored| !queued.contains(&*stored.name)) {
            let subscription = stored.name.to_string();
            let will_be_queued = match stored.missed_since {
                Some(since) => Some(since) <= offered_at,
                None => {
                    stored.start == Start::Retained && !stored.is_started
                        || stored.pending_copy.is_some() && due_at > event.published_at
                }
            };
            if will_be_queued && is_sendable {
                states.push(EventInSubscription {
                    subscription,
                    status: Status::Pending,
                    attempts: 0,
                    last_error: None,
                    published_at: None,
                    dead_lettered_at: None,
                    waits_for: reason_of_subscription(stored),
                });
            } else {
                self.missing_from.push(subscription);
            }
        }
        states.sort_by(|one, other| one.subscription.cmp(&other.subscription));
    }
}
