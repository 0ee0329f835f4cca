//! Stores the subscriptions that a relay declares: when it starts, and after a restore or a
//! failover has lost them.
//!
//! Invariant: a running relay undoes no change by an operator. Each such change leaves a record, so
//! a subscription or topic that is missing without a newer record has been lost. Tested in
//! `tests/subscriptions/restores.rs`.

use std::collections::btree_map::Entry;
use std::time::Duration;

use super::declarations::Declarations;
use crate::capture::{TableName, subscription_backfill};
use crate::error::Error;
use crate::event::subscription::{NewSubscription, Start, StoredSubscription, SubscriptionSet};
use crate::outbox::OutboxEvent;
use crate::outbox::topics::{TopicFilter, TopicPattern, coverage, quote_list, stored_patterns};
use crate::relay::shared::state::Registration;
use crate::store::Store;
use crate::store::check::direct_topics::Deleted;
use crate::store::check::survey::Survey;
use crate::store::subscriptions::new_id;

/// How often a relay reads the stored subscriptions while others keep changing them.
const MAX_ROUNDS: usize = 10;

/// Brings the stored subscriptions in line with a relay's declarations.
pub(super) struct Registrar<'a, M> {
    pub(super) declarations: &'a Declarations<M>,
    pub(super) store: &'a Store,
    pub(super) state: &'a mut Registration,
    pub(super) idle_timeout: Duration,
}

impl<M: OutboxEvent> Registrar<'_, M> {
    /// Returns the current subscriptions. The first call stores all that the relay declares, and
    /// later calls store what has been lost since `known`.
    ///
    /// # Cancel safety
    /// If cancelled, some changes may have been stored. Call it again with the same `known`.
    pub(super) async fn load(mut self, known: &SubscriptionSet) -> Result<SubscriptionSet, Error> {
        let set = if self.state.confirmed_at.is_some() {
            self.repair(known).await?
        } else {
            let declared = self
                .declarations
                .fixed
                .iter()
                .map(|definition| definition.to_new());
            self.store_missing(&Vec::from_iter(declared)).await?
        };
        if self.declarations.dispatches_to_nobody(&set) {
            self.check_switch(&set, &[]).await?;
        }
        *self.state = Registration {
            confirmed_at: Some(set.read_at),
            ..Registration::default()
        };
        Ok(set)
    }

    async fn repair(&mut self, known: &SubscriptionSet) -> Result<SubscriptionSet, Error> {
        let store = self.store;
        let mut set = store.subscriptions().await?;
        for before in &known.list {
            let Some(definition) = self.declarations.declared(before) else {
                continue;
            };
            if let Some(stored) = set.get(before.id)
                && before.was_named(&stored.name)
                && set.known_as(&definition.name).is_none()
            {
                log_restored(store, &definition.name);
                store.rename_subscription(stored, &definition.name).await?;
                set = store.subscriptions().await?;
            }
            if set.has_newer_change(before.id, known) {
                self.state.lost.remove(&before.id);
            } else if let Entry::Vacant(entry) = self.state.lost.entry(before.id)
                && let Some(lost) = lost_part(definition.to_new(), before, &set)
            {
                log_restored(store, &lost.name);
                entry.insert(lost);
            }
        }
        let lost = Vec::from_iter(self.state.lost.values().cloned());
        if lost.is_empty() {
            return Ok(set);
        }
        // Other relays may have dispatched events since the restore. Copy those before any later
        // ones are dispatched, and again for the dispatches that were still running.
        self.catch_up(&set).await?;
        let set = self.store_missing(&lost).await?;
        store.dispatch_existing(self.idle_timeout).await?;
        self.catch_up(&set).await?;
        Ok(set)
    }

    async fn check_switch(
        &mut self,
        set: &SubscriptionSet,
        first: &[NewSubscription],
    ) -> Result<(), Error> {
        if let Some(refusal) = self.state.refusal.clone().filter(|_| set.list.is_empty()) {
            return Err(refusal.into());
        }
        let deleted = match (self.state.confirmed_at, &self.declarations.factories[..]) {
            (None, []) => Deleted::AreEvidence,
            _ => Deleted::MayBeDispatched,
        };
        let abandoned = &self.declarations.abandoned;
        let checked = self
            .store
            .check_switch(set, first, abandoned, deleted)
            .await;
        if let Err(Error::Config(refusal)) = &checked {
            self.state.refusal = Some(refusal.clone());
        }
        checked
    }

    /// Stores those of `wanted` that are missing, and gives the others their topics and backfills.
    async fn store_missing(
        &mut self,
        wanted: &[NewSubscription],
    ) -> Result<SubscriptionSet, Error> {
        let store = self.store;
        for _ in 0..MAX_ROUNDS {
            let set = store.subscriptions().await?;
            set.require_no_switch_back()?;
            let mut missing = Vec::new();
            let mut is_complete = true;
            for new in wanted {
                let Some(stored) = self.declarations.stored_for(&set, &new.name) else {
                    missing.push(new.clone());
                    continue;
                };
                let mut topics = stored.patterns();
                if !stored.has_patterns(&new.topics) {
                    let has = covers(stored);
                    topics.extend(new.topics.iter().filter(|text| !has(text)).cloned());
                }
                let mut backfills = stored.backfills.clone();
                if new.start == Start::Backfill {
                    let declared = TopicFilter::including(stored_patterns(&new.topics));
                    let outbox = TableName::of::<M::Entity>();
                    backfills = subscription_backfill::requested(&outbox, stored, &declared);
                }
                let gains_topics = topics.len() > stored.topics.len();
                if gains_topics && stored.pending_copy.is_some() {
                    // A subscription has room for one pending copy.
                    let is_same = |other: &StoredSubscription| other.id == stored.id;
                    store.finish_copies(&is_same, self.idle_timeout).await?;
                    is_complete = false;
                } else if gains_topics || backfills != stored.backfills {
                    store
                        .add_topics(stored, &topics, &backfills, self.idle_timeout)
                        .await?;
                    // After a restore, the relay copies the missed events itself.
                    if gains_topics && self.state.confirmed_at.is_none() {
                        warn_of_missed_events(store, stored, &topics[stored.topics.len()..]).await;
                    }
                    is_complete = false;
                }
            }
            if !missing.is_empty() {
                self.check_switch(&set, &missing).await?;
                // Another relay may store the same names first, with other topics.
                store
                    .create_subscriptions(&missing, self.idle_timeout)
                    .await?;
            } else if is_complete {
                return Ok(set);
            }
        }
        Err(Error::retryable(
            "creating subscriptions",
            "other sessions keep changing them",
        ))
    }

    /// Copies the events of the lost topics that were dispatched after the relay last saw those
    /// topics. The restored data is older than that, so these are the events since the restore.
    async fn catch_up(&self, set: &SubscriptionSet) -> Result<(), Error> {
        for lost in self.state.lost.values() {
            let stored = self.declarations.stored_for(set, &lost.name);
            let id = stored.map(|stored| stored.id).or(lost.id);
            if let Some((id, since)) = id.zip(self.state.confirmed_at) {
                let topics = stored_patterns(&lost.topics);
                self.store
                    .copy_dispatched(id, &topics, since, self.idle_timeout)
                    .await?;
            }
        }
        Ok(())
    }
}

/// Returns the part of `declared` that the subscription `before` had, and no longer has in `set`.
fn lost_part(
    mut declared: NewSubscription,
    before: &StoredSubscription,
    set: &SubscriptionSet,
) -> Option<NewSubscription> {
    // After a restore, an id from the table's counter can belong to another subscription.
    match set
        .get(before.id)
        .filter(|stored| stored.created_at == before.created_at)
    {
        Some(stored) if stored.topics == before.topics => return None,
        Some(stored) => {
            let (had, has) = (covers(before), covers(stored));
            declared.topics.retain(|text| had(text) && !has(text));
        }
        None => declared.id = Some(new_id()),
    }
    (!declared.topics.is_empty()).then_some(declared)
}

/// Returns a function that tests whether `stored` receives every topic of a pattern.
fn covers(stored: &StoredSubscription) -> impl Fn(&str) -> bool {
    let is_covered = coverage(&stored.topics);
    move |text| TopicPattern::parse_stored(text).is_ok_and(|pattern| is_covered(&pattern))
}

/// Warns if recent events of the `added` topics were published before `stored` had them.
async fn warn_of_missed_events(store: &Store, stored: &StoredSubscription, added: &[String]) {
    let added = stored_patterns(added);
    let published = Survey::Store(store).published_topics().await;
    let mut topics = store.ok_or_log(published).unwrap_or_default();
    topics.retain(|topic| !stored.matches(topic) && added.iter().any(|new| new.matches(topic)));
    if !topics.is_empty() {
        tracing::warn!(
            name: "hare.topics_added_late",
            outbox = store.outbox(), subscription = &*stored.name, topics = quote_list(&topics),
            "the subscription has new topics whose earlier events it has not received; if it needs \
             them, call `catch_up_subscription` or run `hare-outbox subscriptions catch-up`"
        );
    }
}

fn log_restored(store: &Store, subscription: &str) {
    tracing::warn!(
        name: "hare.subscription_restored",
        outbox = store.outbox(), subscription,
        "a restore or failover has lost the subscription, its name or some of its topics; the \
         relay is storing them again, and the events of a lost topic may arrive out of order"
    );
}
