//! Changes, enables, renames and removes subscriptions, and switches back to direct relays.

use std::time::Duration;

use itertools::Itertools;

use super::OutboxAdmin;
use crate::error::{ConfigError, Error};
use crate::event::disabling::MissedEvents;
use crate::event::subscription::{
    STILL_STARTING, StoredSubscription, SubscriptionSet, about_subscription, definition_problems,
    name_problem,
};
use crate::outbox::topics::{coverage, quote, quote_list};
use crate::relay::{Scope, is_inside_delivery};
use crate::store::Store;
use crate::store::operate::operations::Action;
use crate::store::row_security::{Command, Table};
use crate::store::subscriptions::InFlight;
use crate::store::subscriptions::in_transaction::Change;
use crate::store::verify::Needs;

/// How long a transaction that dispatches events may be idle before the server ends it.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

impl OutboxAdmin {
    /// Replaces the topics of a subscription, and discards its pending events and dead letters of
    /// all other topics. Returns the number of discarded events.
    ///
    /// A new pattern applies to the events that are dispatched afterwards, and to the scheduled
    /// events that are not due yet. For the others, [catch up](Self::catch_up_subscription). A
    /// starting relay adds the patterns that it [declares](crate::Subscription::topics) again, so
    /// change its code first. The call waits for the events in flight, like
    /// [`remove_subscription`](Self::remove_subscription). The subscription's deliveries pause
    /// while the call searches the outbox for the scheduled events of new patterns.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a pattern is invalid, or if the subscription does not exist or
    /// is still getting the retained events. Returns
    /// [`Error::Database`] or [`Error::Retryable`] if a statement fails.
    ///
    /// # Cancel safety
    /// If the call is cancelled or fails, some events of other topics may remain. Call it again.
    pub async fn set_subscription_topics<T: Into<String>>(
        &self,
        name: &str,
        patterns: impl IntoIterator<Item = T>,
    ) -> Result<u64, Error> {
        let topics: Vec<String> = patterns.into_iter().map(Into::into).collect();
        ConfigError::check(definition_problems(name, &topics))?;
        let (store, set) = self.subscriptions_to_change().await?;
        let id = set.require(name)?.id;
        set.require_no_switch_back()?;
        store.require_queue(&[]).await?;
        let list = quote_list(&topics);
        store
            .apply_change(Change::SetTopics(name.to_owned(), topics))
            .await?;
        // A failure to record the change must not leave it half done.
        let description = format!("Set the topics of the subscription {name} to {list}");
        let recorded = self.record_change(description).await;
        let discarded = store
            .discard_unwanted(id, in_flight(), IDLE_TIMEOUT)
            .await?;
        let is_changed = |stored: &StoredSubscription| stored.id == id;
        store.finish_copies(&is_changed, IDLE_TIMEOUT).await?;
        self.finish_discarding(
            format!("Other topics of the subscription {name}"),
            discarded,
        )
        .await?;
        recorded.and(Ok(discarded))
    }

    /// Enables a disabled subscription, like [`InTransaction::enable_subscription`], and records
    /// that in the audit log. It does not wait until a relay has queued the missed events.
    ///
    /// [`InTransaction::enable_subscription`]: super::InTransaction::enable_subscription
    ///
    /// # Errors
    /// Returns [`Error::Config`] if the subscription does not exist, [`Error::Unsupported`] if
    /// [`MissedEvents::Send`] cannot send all missed events, and [`Error::Database`] or
    /// [`Error::Retryable`] if a statement fails.
    ///
    /// # Cancel safety
    /// If cancelled, the subscription may be enabled without an audit log entry.
    pub async fn enable_subscription(
        &self,
        name: &str,
        missed: MissedEvents,
    ) -> Result<bool, Error> {
        let with = match missed {
            MissedEvents::Send => "with its",
            MissedEvents::SendRetained => "with its retained",
            MissedEvents::Skip => "without its",
        };
        let description = format!("Enabled the subscription {name}, {with} missed events");
        let change = Change::Enable(name.to_owned(), missed);
        self.change_start(name, change, description).await
    }

    /// Applies a change that begins or ends a relay's work on the subscription `name`, and records
    /// it. Returns false if it has no effect.
    pub(super) async fn change_start(
        &self,
        name: &str,
        change: Change,
        description: String,
    ) -> Result<bool, Error> {
        let (store, set) = self.stored_subscriptions().await?;
        set.require(name)?;
        if !store.apply_change(change).await? {
            return Ok(false);
        }
        self.outbox.wake_relays().await;
        self.record_change(description).await.map(|()| true)
    }

    /// Removes a subscription, with its pending events and dead letters. Returns their number.
    ///
    /// Relays claim no more of its events. The call waits until those in flight have been sent or
    /// their leases have ended, so nothing is sent afterwards. A call from inside a delivery does
    /// not wait, and counts the events in flight as discarded.
    ///
    /// A relay that still declares the subscription creates a new one when its process restarts,
    /// so change its code first. To keep the events for a direct relay, use
    /// [`switch_back`](Self::switch_back).
    ///
    /// # Errors
    /// Returns [`Error::Config`] if the subscription does not exist, and [`Error::Database`] or
    /// [`Error::Retryable`] if a statement fails.
    ///
    /// # Cancel safety
    /// If cancelled, the subscription may have been removed. Its remaining rows are then deleted
    /// with their events.
    #[doc(alias = "unsubscribe", alias = "delete_subscription")]
    pub async fn remove_subscription(&self, name: &str) -> Result<u64, Error> {
        let (store, set) = self.subscriptions_to_change().await?;
        let stored = set.require(name)?;
        store.apply_change(Change::Remove(name.to_owned())).await?;
        // A failure to record the removal must not leave it half done.
        let recorded = self
            .record_change(format!("Removed the subscription {name}"))
            .await;
        self.outbox.wake_relays().await;
        let queue = store.for_subscription(stored.reference());
        let discarded = queue.discard_undelivered(in_flight()).await?;
        self.finish_discarding(format!("The subscription {name}"), discarded)
            .await?;
        recorded.and(Ok(discarded))
    }

    /// Renames a subscription, which keeps its events, dead letters and pauses. Returns `false` if
    /// it has already been renamed to `to`.
    ///
    /// Rename it first, and then deploy the code with the new name. A relay that
    /// [declares](crate::OutboxRelay::subscribe) the former name keeps serving the subscription,
    /// also after a restart, until a subscription of that name is
    /// [created](Self::create_subscription).
    ///
    /// # Errors
    /// Returns [`Error::Config`] if the subscription does not exist, or if `to` is invalid or
    /// belongs to another subscription. Returns [`Error::Database`] or [`Error::Retryable`] if a
    /// statement fails.
    ///
    /// # Cancel safety
    /// If cancelled, the subscription may or may not be renamed. Calling it again is harmless.
    pub async fn rename_subscription(&self, from: &str, to: &str) -> Result<bool, Error> {
        if let Some(problem) = name_problem(to) {
            return Err(refusal(to, &problem));
        }
        let (store, set) = self.subscriptions_to_change().await?;
        if set.known_as(from).is_some_and(|stored| *stored.name == *to) {
            return Ok(false);
        }
        let stored = set.require(from)?;
        if let Some(other) = set.known_as(to).filter(|other| other.id != stored.id) {
            let problem = if other.was_named(to) {
                format!(
                    "it is a former name of {}: choose another name",
                    quote(&other.name)
                )
            } else {
                "it already exists: choose another name, or remove it first".to_owned()
            };
            return Err(refusal(to, &problem));
        }
        store.rename_subscription(stored, to).await?;
        self.record_change(format!("Renamed the subscription {from} to {to}"))
            .await?;
        self.outbox.wake_relays().await;
        Ok(true)
    }

    /// Removes all subscriptions, and returns their undelivered events to the outbox for direct
    /// relays. Returns the number of those events.
    ///
    /// Dead letters stay dead letters, and scheduled events keep their due time. The call waits
    /// for the events in flight. Direct relays then resume by themselves.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if two subscriptions share a topic, or if one is paused, disabled
    /// or still starting. Nothing has changed then. Returns [`Error::Database`] or
    /// [`Error::Retryable`] if a statement fails, after which you must call it again.
    ///
    /// # Cancel safety
    /// If cancelled, no event is lost, but delivery may stop until another call has completed.
    /// Relays and [`check`](Self::check) report that.
    #[doc(alias = "rollback")]
    pub async fn switch_back(&self) -> Result<u64, Error> {
        self.require_table().await?;
        let (store, set) = self.subscriptions_to_change().await?;
        if set.list.is_empty() {
            return Ok(0);
        }
        // The events of other tenants would stay in the queues of the removed subscriptions.
        store.policies().await?.require_all_rows(Table::Outbox)?;
        check_switch_back(&store, &set).await?;
        let returned = store.switch_back(&set, IDLE_TIMEOUT).await?;
        self.record_change(
            "Removed all subscriptions, and switched back to direct relays".to_owned(),
        )
        .await?;
        self.outbox.wake_relays().await;
        Ok(returned)
    }

    /// Returns the store of the whole outbox, and its subscriptions.
    pub(super) async fn stored_subscriptions(&self) -> Result<(Store, SubscriptionSet), Error> {
        let store = self.store()?.for_outbox();
        self.outbox
            .verified_for_action(Needs::SUBSCRIPTIONS)
            .await?;
        let set = store.subscriptions().await?;
        let needs = [Table::Outbox, Table::Subscription, Table::Delivery];
        store
            .require_rows(&needs.map(|table| (table, Command::Update)))
            .await?;
        Ok((store, set))
    }

    /// Like [`stored_subscriptions`](Self::stored_subscriptions), for a change that deletes rows.
    async fn subscriptions_to_change(&self) -> Result<(Store, SubscriptionSet), Error> {
        let (store, set) = self.stored_subscriptions().await?;
        let needs = [Table::Subscription, Table::Delivery];
        store
            .require_rows(&needs.map(|table| (table, Command::Delete)))
            .await?;
        Ok((store, set))
    }

    async fn finish_discarding(&self, description: String, events: u64) -> Result<(), Error> {
        let outbox = self.outbox.with_scope(Scope::Outbox);
        outbox.wake_relays().await;
        outbox
            .record_operation(Action::Delete, description, events)
            .await
    }

    /// Records a change of the subscriptions in the audit log of the whole outbox.
    pub(super) async fn record_change(&self, description: String) -> Result<(), Error> {
        let outbox = self.outbox.with_scope(Scope::Outbox);
        outbox
            .record(Action::Subscription, None, description, 0)
            .await
            .map(drop)
    }
}

pub(super) fn refusal(name: &str, problem: &str) -> Error {
    ConfigError::new(about_subscription(name, problem)).into()
}

fn in_flight() -> InFlight {
    if is_inside_delivery() {
        InFlight::Discard
    } else {
        InFlight::Wait
    }
}

/// Fails if direct relays could not continue exactly where the subscriptions stop.
async fn check_switch_back(store: &Store, set: &SubscriptionSet) -> Result<(), Error> {
    let others = Vec::from_iter(set.list.iter().map(|it| (it, coverage(&it.topics))));
    for (one, (other, has)) in set.list.iter().cartesian_product(&others) {
        if one.id != other.id
            && let Some(shared) = one.topics.iter().find(|pattern| has(pattern))
        {
            let problem = format!(
                "it shares the topic {} with {}, but direct relays deliver an event to only one \
                 consumer: remove one of the two, or change its topics",
                quote(&shared.to_string()),
                quote(&other.name)
            );
            return Err(refusal(&one.name, &problem));
        }
    }
    store.verify(Needs::PAUSES).await?;
    let outbox = store.name_in_operations().await?;
    for stored in &set.list {
        stored.require_enabled()?;
        if !stored.has_initial_events() || stored.discard_before.is_some() {
            return Err(refusal(&stored.name, STILL_STARTING));
        }
        let holds = store
            .for_subscription(stored.reference())
            .active_holds(&outbox)
            .await?;
        if holds.iter().any(|hold| hold.pause.subscription.is_some()) {
            let problem = "it has a pause, which direct relays would not obey: pause the topic in \
                           the whole outbox instead";
            return Err(refusal(&stored.name, problem));
        }
    }
    Ok(())
}
