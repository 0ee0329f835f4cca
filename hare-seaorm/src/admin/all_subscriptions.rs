//! Applies an operation to an outbox table and all its subscriptions.
//!
//! Tested in `tests/subscriptions/all_subscriptions.rs`.

use std::collections::BTreeMap;

use uuid::Uuid;

use super::queues::limit_page;
use super::{Counts, Outage, OutboxAdmin, RetryingEvents, SubscriptionStatus, TopicPause};
use crate::error::Error;
use crate::outbox::{self, DeadLetter};
use crate::relay::{DeadLetterFilter, Retried, Scope};
use crate::store::check::survey::Survey;
use crate::store::operate::dead_letters::FailureState;

/// Manages an outbox together with all its subscriptions, as `hare-outbox` does. Get it from
/// [`OutboxAdmin::all_subscriptions`].
///
/// Each call looks up the current subscriptions and changes them in turn, so it is not atomic. An
/// event counts once for each subscription. See the [module documentation](crate::admin) for an
/// example.
#[derive(Debug, Clone)]
#[must_use]
pub struct AllSubscriptions {
    admin: OutboxAdmin,
}

/// The undelivered events of an outbox and its subscriptions, returned by
/// [`AllSubscriptions::status`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CombinedStatus {
    /// The sum of `undispatched` and `subscriptions`, with the highest age among them.
    pub total: Counts,
    /// The same sum for each topic that has pending events or dead letters.
    pub topics: BTreeMap<String, Counts>,
    /// The events in the outbox table. Without subscriptions, this equals `total`.
    pub undispatched: Counts,
    /// The subscriptions that have one of the handle's topics or events of it, with their counts
    /// for those topics, ordered by name. A selected subscription is always listed.
    pub subscriptions: Vec<(SubscriptionStatus, Counts)>,
    /// The topics that no subscription has, each with its count among the newest 10,000 events.
    /// No receiver gets such events, which may be intended. The map is empty for an outbox without
    /// subscriptions, and for a selected subscription.
    pub unsubscribed_topics: BTreeMap<String, u64>,
    /// The receivers that are unavailable, ordered by subscription.
    pub outages: Vec<Outage>,
}

impl CombinedStatus {
    fn add_topics(&mut self, topics: BTreeMap<String, Counts>) {
        for (topic, counts) in topics {
            self.topics.entry(topic).or_default().add(&counts);
            self.total.add(&counts);
        }
    }
}

impl OutboxAdmin {
    /// Returns a handle whose status, dead letters and retries cover the outbox table and all its
    /// subscriptions. It also works for an outbox that has none.
    ///
    /// The handle keeps the restrictions of this one: its [`topics`](Self::topics), and its
    /// [`subscription`](Self::subscription) if you have selected one.
    pub fn all_subscriptions(&self) -> AllSubscriptions {
        AllSubscriptions {
            admin: self.clone(),
        }
    }
}

impl AllSubscriptions {
    /// Counts the pending events and dead letters: in total, per topic and per subscription.
    ///
    /// The method reads every undelivered event, so its cost grows with the backlog. For a selected
    /// subscription, it also counts the undispatched events of that subscription's topics.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a topic pattern is invalid.
    /// Returns [`Error::Database`] if a query fails.
    ///
    /// # Cancel safety
    /// This method is cancel safe. It only reads.
    pub async fn status(&self) -> Result<CombinedStatus, Error> {
        // Read the table first. An event that is dispatched meanwhile is then counted twice,
        // instead of not at all.
        let table = self.admin.with_scope(Scope::Undispatched);
        let mut undispatched = table.status().await?;
        let (set, mut subscriptions) = table.read_subscriptions().await?;
        let (store, topics) = table.outbox.checked_store()?;
        let mut status = CombinedStatus::default();
        if let Some(name) = self.admin.subscription_name() {
            let selected = store.require_subscription(name).await?;
            subscriptions.retain(|subscription| *subscription.name == *selected.name);
            undispatched.topics.retain(|topic, _| selected.wants(topic));
            status.add_topics(undispatched.topics);
        } else {
            status.total = undispatched.total;
            status.topics = undispatched.topics;
            status.outages = undispatched.outages;
            if !subscriptions.is_empty() {
                status.unsubscribed_topics =
                    Survey::Store(&store).unsubscribed_topics(&set).await?;
                status
                    .unsubscribed_topics
                    .retain(|topic, _| topics.includes(topic));
            }
        }
        status.undispatched = status.total;
        let by_name = BTreeMap::from_iter(set.list.iter().map(|stored| (&*stored.name, stored)));
        for subscription in subscriptions {
            let Some(stored) = by_name.get(subscription.name.as_str()) else {
                continue;
            };
            let mut counts = Counts::default();
            if subscription.pending + subscription.dead_lettered > 0 {
                let queue = table.with_scope(Scope::Subscription(stored.reference()));
                let part = queue.status().await?;
                counts = part.total;
                status.add_topics(part.topics);
                status.outages.extend(part.outages);
            }
            if self.admin.subscription_name().is_some()
                || counts.pending + counts.dead_lettered > 0
                || topics.overlaps(&stored.topics)
            {
                status.subscriptions.push((subscription, counts));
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
        let (state, all) = (FailureState::Retrying, DeadLetterFilter::all());
        let mut outages = Vec::new();
        for queue in self.admin.queues_with(state, &all).await? {
            let (store, topics) = queue.outbox.checked_store()?;
            store.require_queue(&[]).await?;
            outages.extend(store.find_outages(&topics, None).await?);
        }
        Ok(outages)
    }

    /// Returns the first `limit` matching dead letters in sequence order.
    ///
    /// A page includes all dead letters of its last event, so it can exceed `limit`, whose range is
    /// 1 to 10,000. To get the next page, pass the last sequence as `after`.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a topic pattern or an argument is invalid.
    /// Returns [`Error::Database`] if a query fails.
    ///
    /// # Cancel safety
    /// This method is cancel safe. It only reads.
    pub async fn list_dead_letters(
        &self,
        filter: &DeadLetterFilter,
        limit: u64,
        after: Option<i64>,
    ) -> Result<Vec<DeadLetter>, Error> {
        let mut page: Vec<DeadLetter> = Vec::new();
        for reader in self.admin.readers().await? {
            page.extend(reader.dead_letters().list(filter, limit, after).await?);
        }
        if let Some(name) = self.admin.subscription_name() {
            for letter in &mut page {
                letter.subscription = Some(name.to_owned());
            }
        }
        page.sort_by(|one, other| one.subscription.cmp(&other.subscription));
        limit_page(&mut page, limit, |letter| letter.sequence);
        Ok(page)
    }

    /// Returns the name of each subscription in which the event `id` is a dead letter, with the
    /// complete event. The name is `None` for the outbox table.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a topic pattern is invalid.
    /// Returns [`Error::Database`] if a query fails.
    ///
    /// # Cancel safety
    /// This method is cancel safe. It only reads.
    pub async fn show_dead_letter(
        &self,
        id: Uuid,
    ) -> Result<Vec<(Option<String>, outbox::Model)>, Error> {
        let filter = DeadLetterFilter::all().ids([id]);
        let mut found = Vec::new();
        for queue in self.queues_with_dead_letters(&filter).await? {
            if let Some(letter) = queue.dead_letters().show(id).await? {
                found.push((queue.subscription_name().map(str::to_owned), letter));
            }
        }
        Ok(found)
    }

    /// [Retries](crate::relay::DeadLetters::retry) the matching dead letters, and returns their
    /// number.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a topic pattern or an argument is invalid.
    /// Returns [`Error::Database`] or [`Error::Retryable`] if a statement fails. Call the method
    /// again to process the remaining events.
    ///
    /// # Cancel safety
    /// If cancelled, some events may already have been processed, without an audit log entry.
    pub async fn retry_dead_letters(&self, filter: &DeadLetterFilter) -> Result<u64, Error> {
        let mut retried = 0;
        for queue in self.queues_with_dead_letters(filter).await? {
            retried += queue.dead_letters().retry(filter).await?;
        }
        Ok(retried)
    }

    /// Permanently [deletes](crate::relay::DeadLetters::remove) the matching dead letters, and
    /// returns their number.
    ///
    /// Subscriptions can fail on the same event for different reasons. To delete it from only one,
    /// [select that subscription](OutboxAdmin::subscription).
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a topic pattern or an argument is invalid.
    /// Returns [`Error::Database`] or [`Error::Retryable`] if a statement fails. Call the method
    /// again to process the remaining events.
    ///
    /// # Cancel safety
    /// If cancelled, some events may already have been processed, without an audit log entry.
    #[doc(alias = "delete", alias = "discard")]
    pub async fn remove_dead_letters(&self, filter: &DeadLetterFilter) -> Result<u64, Error> {
        let mut removed = 0;
        // Visit every queue, because an interrupted deletion may have left events parked.
        for queue in self.admin.queues().await? {
            removed += queue.dead_letters().remove(filter).await?;
        }
        Ok(removed)
    }

    /// Returns the same handle as [`OutboxAdmin::retrying`], which covers all subscriptions too.
    pub fn retrying(&self) -> RetryingEvents<'_> {
        self.admin.retrying()
    }

    /// Skips the backoff of all events that are waiting for a retry, and returns their number.
    /// Relays also [probe](OutboxAdmin::retry_waiting) the receivers that are unavailable.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a topic pattern is invalid.
    /// Returns [`Error::Database`] or [`Error::Retryable`] if a statement fails. Call the method
    /// again to process the remaining events.
    ///
    /// # Cancel safety
    /// If cancelled, some events may already have been processed.
    pub async fn retry_waiting(&self) -> Result<u64, Error> {
        Ok(self.retry_and_probe().await?.events)
    }

    /// Like [`retry_waiting`](Self::retry_waiting), but also returns whether relays will probe.
    pub(crate) async fn retry_and_probe(&self) -> Result<Retried, Error> {
        let mut total = Retried::default();
        for queue in self.admin.queues().await? {
            let retried = queue.outbox.retry_waiting().await?;
            total.events += retried.events;
            total.is_recorded |= retried.is_recorded;
        }
        Ok(total)
    }

    /// Returns the active pauses of the whole outbox and of each subscription, oldest first.
    ///
    /// # Errors
    /// See [`OutboxAdmin::pauses`].
    ///
    /// # Cancel safety
    /// This method is cancel safe. It only reads.
    pub async fn pauses(&self) -> Result<Vec<TopicPause>, Error> {
        self.admin.require_table().await?;
        // The last reader also lists the pauses of the whole outbox.
        let reader = self.admin.readers().await?.pop();
        reader.as_ref().unwrap_or(&self.admin).stored_pauses().await
    }

    async fn queues_with_dead_letters(
        &self,
        filter: &DeadLetterFilter,
    ) -> Result<Vec<OutboxAdmin>, Error> {
        let state = FailureState::DeadLettered;
        self.admin.queues_with(state, filter).await
    }
}
