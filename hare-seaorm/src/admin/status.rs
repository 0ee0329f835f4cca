//! Counts the undelivered events of an outbox and its subscriptions.

use std::collections::BTreeMap;

use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};

use super::subscriptions::printed_errors;
use super::{Counts, Outage, OutboxAdmin, SubscriptionStatus};
use crate::error::Error;
use crate::event::DeadLetterFilter;
use crate::event::topics::TopicFilter;
use crate::relay::Scope;
use crate::store::Store;
use crate::store::check::survey::Survey;
use crate::store::operate::dead_letters::FailureState;
use crate::store::verify::Needs;
use crate::text::format_time;

/// The undelivered events of an outbox and its subscriptions, returned by [`OutboxAdmin::status`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct OutboxStatus {
    /// The sum of `undispatched` and `subscriptions`, with the highest age among them.
    #[serde(flatten)]
    pub total: Counts,
    /// The same sum for each topic that has pending events or dead letters.
    pub topics: BTreeMap<String, Counts>,
    /// The events in the outbox table. Without subscriptions, this equals `total`.
    pub undispatched: Counts,
    /// The subscriptions that have one of the handle's topics or events of it, ordered by name. A
    /// selected subscription is always listed.
    pub subscriptions: Vec<SubscriptionCounts>,
    /// The topics that no subscription has, each with its count among the newest 10,000 events.
    /// No receiver gets such events, which may be intended. The map is empty for an outbox without
    /// subscriptions, and for a selected subscription.
    pub unsubscribed_topics: BTreeMap<String, u64>,
    /// The receivers that are unavailable, ordered by subscription.
    pub outages: Vec<Outage>,
}

/// A subscription in an [`OutboxStatus`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct SubscriptionCounts {
    /// The subscription, with its backlog of all topics.
    #[serde(flatten, serialize_with = "serialize_state")]
    pub subscription: SubscriptionStatus,
    /// Its events of the handle's topics.
    #[serde(flatten)]
    pub counts: Counts,
}

/// Serialises the fields that show whether a subscription receives events.
fn serialize_state<S: Serializer>(it: &SubscriptionStatus, to: S) -> Result<S::Ok, S::Error> {
    let mut map = to.serialize_map(None)?;
    map.serialize_entry("name", &it.name)?;
    map.serialize_entry("state", &it.state)?;
    map.serialize_entry("disabled", &it.disabled)?;
    map.serialize_entry("last_success_at", &it.last_success_at.map(format_time))?;
    map.serialize_entry("last_errors", &printed_errors(&it.last_errors))?;
    map.end()
}

impl OutboxStatus {
    /// Adds the backlog and the outages of one queue, and returns its counts.
    async fn add_queue(&mut self, queue: &Store, topics: &TopicFilter) -> Result<Counts, Error> {
        queue.require_queue(&[]).await?;
        let sum = self.add_topics(queue.backlog_by_topic(topics).await?);
        if sum.retrying + sum.retry_due > 0 || (sum.pending > 0 && sum.dead_lettered > 0) {
            self.outages.extend(queue.find_outages(topics, None).await?);
        }
        Ok(sum)
    }

    fn add_topics(&mut self, topics: impl IntoIterator<Item = (String, Counts)>) -> Counts {
        let mut sum = Counts::default();
        for (topic, counts) in topics {
            self.topics.entry(topic).or_default().add(&counts);
            sum.add(&counts);
        }
        self.total.add(&sum);
        sum
    }
}

impl OutboxAdmin {
    /// Counts the pending events and dead letters: in total, per topic and per subscription.
    ///
    /// The method reads every undelivered event, so its cost grows with the backlog. For a selected
    /// subscription, it also counts the undispatched events of that subscription's topics. For
    /// `hare_history`, use [`audit_log_status`](Self::audit_log_status).
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a topic pattern is invalid.
    /// Returns [`Error::Database`] if a query fails.
    ///
    /// # Cancel safety
    /// This method is cancel safe. It only reads.
    #[doc(alias = "lag", alias = "queue depth", alias = "health check")]
    pub async fn status(&self) -> Result<OutboxStatus, Error> {
        let (store, topics) = self.outbox.checked_store()?;
        store.verify(Needs::STATUS).await?;
        let table = store.for_outbox();
        // Read the table first. An event that is dispatched meanwhile is then counted twice,
        // instead of not at all.
        let mut status = OutboxStatus::default();
        status.add_queue(&table, &topics).await?;
        let only = self.outbox.subscription().map(|selected| selected.id);
        let (set, subscriptions) = self.read_subscriptions(only).await?;
        let selected = self.selected_in(&set)?;
        if let Some(selected) = selected {
            let undispatched = std::mem::take(&mut status).topics.into_iter();
            status.add_topics(undispatched.filter(|(topic, _)| selected.wants(topic)));
        } else if !subscriptions.is_empty() {
            status.unsubscribed_topics = Survey::Store(&table).unsubscribed_topics(&set).await?;
            (status.unsubscribed_topics).retain(|topic, _| topics.includes(topic));
        }
        status.undispatched = status.total;
        let by_name = BTreeMap::from_iter(set.list.iter().map(|stored| (&*stored.name, stored)));
        for subscription in subscriptions {
            let stored = by_name[subscription.name.as_str()];
            let mut counts = Counts::default();
            if subscription.pending + subscription.dead_lettered > 0 {
                let queue = table.for_subscription(stored.reference());
                counts = status.add_queue(&queue, &topics).await?;
            }
            if selected.is_some()
                || counts.pending + counts.dead_lettered > 0
                || topics.overlaps(&stored.topics)
            {
                status.subscriptions.push(SubscriptionCounts {
                    subscription,
                    counts,
                });
            }
        }
        Ok(status)
    }

    /// Returns the receivers that are unavailable, ordered by subscription.
    ///
    /// The method reads every pending event, so its cost grows with the backlog.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a topic pattern is invalid.
    /// Returns [`Error::Database`] if a query fails.
    ///
    /// # Cancel safety
    /// This method is cancel safe. It only reads.
    #[doc(alias = "circuit breaker", alias = "unavailable")]
    pub async fn outages(&self) -> Result<Vec<Outage>, Error> {
        let selection = self.selection(FailureState::Retrying, &DeadLetterFilter::all(), None)?;
        let mut queues = self.queues_with(&selection).await?;
        if self.subscription_name().is_none() {
            let others = self.store()?.recently_unavailable().await?.into_iter();
            queues.extend(others.map(|it| self.outbox.with_scope(Scope::Subscription(it))));
            queues.sort_by(|one, other| one.subscription_name().cmp(&other.subscription_name()));
            queues.dedup_by(|one, other| one.subscription() == other.subscription());
        }
        let mut outages = Vec::new();
        for queue in queues {
            let (store, topics) = queue.checked_store()?;
            outages.extend(store.find_outages(&topics, None).await?);
        }
        Ok(outages)
    }
}
