//! Determines why an event is undelivered, for [`OutboxAdmin::show`], `hare-outbox` and every page
//! of the dashboard.
//!
//! Invariant: a reason is true, and the action that goes with it removes it. Tested in
//! `tests/life/simulation/reasons.rs`.

use std::collections::HashMap;

use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

use super::{OutboxAdmin, TopicPause, WaitsFor};
use crate::error::Error;
use crate::event::Status;
use crate::event::subscription::{Start, StoredSubscription, SubscriptionSet};
#[cfg(feature = "dashboard")]
use crate::event::topics::TopicPattern;
use crate::store::Store;
use crate::store::inspect::events::NextInLine;
use crate::store::sql::conventions::backfill::backfill_recipient;
use crate::store::sql::conventions::last_error::{has_been_postponed, outage_error};
use crate::store::sql::conventions::parked::is_parked_until;

/// The state outside an event's row that can hold up its delivery.
#[derive(Debug, Default)]
pub(crate) struct Obstacles {
    /// The active pauses of the outbox and of the handle's subscriptions, oldest first.
    pub(crate) pauses: Vec<TopicPause>,
    pub(crate) subscriptions: SubscriptionSet,
}

impl OutboxAdmin {
    pub(crate) async fn obstacles(&self) -> Result<Obstacles, Error> {
        if self.is_audit_log() {
            return Ok(Obstacles::default());
        }
        let subscriptions = self.store()?.for_outbox().subscriptions().await?;
        let pauses = match self.subscription_name().is_some() || subscriptions.list.is_empty() {
            true => self.stored_pauses().await?,
            false => self.across_subscriptions().stored_pauses().await?,
        };
        Ok(Obstacles {
            pauses,
            subscriptions,
        })
    }
}

impl Obstacles {
    /// Returns why the events with these `sequences` are undelivered in the queue of `store`. It
    /// runs up to three statements, and omits the events that have been delivered or deleted.
    pub(super) async fn reasons(
        &self,
        store: &Store,
        sequences: &[i64],
    ) -> Result<HashMap<i64, WaitsFor>, Error> {
        if store.subscription().is_none() && !self.subscriptions.list.is_empty() {
            // Pauses, delays and earlier events do not hold up a dispatch.
            return Ok(sequences.iter().map(|&it| (it, WaitsFor::Relay)).collect());
        }
        let stored = (store.subscription()).and_then(|queue| self.subscriptions.get(queue.id));
        let (mut reasons, mut loaded_outages) = (HashMap::new(), None);
        for (sequence, next) in store.next_in_line(sequences).await? {
            if next.event.status == Status::Published || next.event.sequence > sequence {
                continue;
            }
            let mut reason = self.reason_of_row(stored, &next);
            // Only the few events that were sent before the circuit opened have an outage's error.
            if reason == WaitsFor::Relay {
                let outages = match &loaded_outages {
                    Some(outages) => outages,
                    None => loaded_outages.insert(store.sample_outages().await?),
                };
                let failed = (outages.iter())
                    .flat_map(|outage| outage.topics.iter().map(|topic| (topic, &outage.error)))
                    .filter(|(topic, _)| self.pause_of(stored, topic).is_none())
                    .min_by_key(|(topic, _)| **topic != next.event.topic);
                if let Some((topic, error)) = failed {
                    let other_topic = Some(topic.clone()).filter(|it| *it != next.event.topic);
                    let error = error.clone();
                    reason = WaitsFor::Receiver { error, other_topic };
                }
            }
            if next.event.sequence < sequence && stored.and_then(reason_of_subscription).is_none() {
                let (event, waits_for) = (Box::new(next.event), Box::new(reason));
                reason = WaitsFor::Earlier { event, waits_for };
            }
            reasons.insert(sequence, reason);
        }
        Ok(reasons)
    }

    /// Returns the reason for a row of the subscription `stored`, or of a direct relay's outbox,
    /// without regard to other rows.
    fn reason_of_row(&self, stored: Option<&StoredSubscription>, row: &NextInLine) -> WaitsFor {
        let (event, last_error) = (&row.event, row.event.last_error.as_deref());
        // A relay *parks* a blocked event with a due time in the year 9999.
        let due_at = (row.next_attempt_at).filter(|at| *at > row.now && !is_parked_until(*at));
        let is_scheduled = due_at.is_some() && !has_been_postponed(event.attempts, last_error);
        let pause = self
            .pause_of(stored, &event.topic)
            .filter(|pause| !is_scheduled && pause.until.is_none_or(|until| Some(until) > due_at));
        let is_dead = event.status == Status::DeadLettered;
        // The dead letters of a disabled subscription are about to be discarded.
        let stored = stored.filter(|stored| !is_dead || stored.disabled.is_some());
        if let Some(reason) = stored.and_then(reason_of_subscription) {
            reason
        } else if is_dead {
            WaitsFor::Decision
        } else if let Some(lease_until) = row.lease_until.filter(|until| *until >= row.now) {
            let relay = row.leased_by.clone().unwrap_or_default();
            WaitsFor::Outcome { relay, lease_until }
        } else if let Some(pause) = pause {
            WaitsFor::Paused(pause.clone())
        } else if let Some(due_at) = due_at {
            WaitsFor::Time { due_at }
        } else if let Some(error) = last_error.and_then(outage_error) {
            let (error, other_topic) = (error.to_owned(), None);
            WaitsFor::Receiver { error, other_topic }
        } else {
            WaitsFor::Relay
        }
    }

    /// Returns the longest pause of `topic` in the subscription `stored`, or in the outbox.
    fn pause_of(&self, stored: Option<&StoredSubscription>, topic: &str) -> Option<&TopicPause> {
        let name = stored.map(|stored| &*stored.name);
        (self.pauses.iter().rev())
            .filter(|pause| pause.subscription.is_none() || pause.subscription.as_deref() == name)
            .filter(|pause| pause.includes(topic))
            .max_by_key(|pause| pause.until.unwrap_or(DateTimeUtc::MAX_UTC))
    }

    /// Returns the pauses that hold a topic of `pattern` in the subscription `queue`, or in any
    /// queue for `None`.
    #[cfg(feature = "dashboard")]
    pub(crate) fn pauses_of(
        &self,
        queue: Option<&str>,
        pattern: &TopicPattern,
    ) -> Vec<&TopicPause> {
        let holds = |pause: &&TopicPause| {
            // Two patterns overlap only if one covers the other.
            let shared = match TopicPattern::parse_stored(&pause.topic) {
                Ok(paused) if paused.covers(pattern) => pattern.clone(),
                Ok(paused) if pattern.covers(&paused) => paused,
                _ => return false,
            };
            let name = pause.subscription.as_deref().or(queue);
            let stored = name.and_then(|name| self.subscriptions.named(name));
            queue.is_none_or(|queue| name == Some(queue))
                && stored.is_none_or(|stored| stored.topic_filter().overlaps(&[shared]))
        };
        self.pauses.iter().filter(holds).collect()
    }

    /// Returns the subscriptions that should have an event of `topic`, judging by their current
    /// definitions. A deleted dead letter and an event that a disabled subscription has missed
    /// leave no row, so only this comparison reveals them.
    pub(super) fn recipients(
        &self,
        id: Uuid,
        topic: &str,
        headers: &str,
        dispatched_at: DateTimeUtc,
    ) -> impl Iterator<Item = &StoredSubscription> {
        // The snapshots of a subscription's backfill go to no other subscription.
        let recipient = backfill_recipient(headers, id);
        self.subscriptions.list.iter().filter(move |stored| {
            (stored.created_at <= dispatched_at || stored.start == Start::Retained)
                && recipient.is_none_or(|recipient| recipient == stored.id)
                && stored.matches(topic)
        })
    }
}

/// Returns why the subscription delivers no event at all, if that is so.
pub(super) fn reason_of_subscription(stored: &StoredSubscription) -> Option<WaitsFor> {
    let is_switching_back = stored.is_switching_back;
    let change = (!stored.is_claimable()).then_some(WaitsFor::Subscription { is_switching_back });
    stored.disabled.map(WaitsFor::Disabled).or(change)
}
