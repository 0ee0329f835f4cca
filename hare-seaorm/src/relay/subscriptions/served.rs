//! Follows the stored subscriptions during a run, and creates their queues.

use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use derive_where::derive_where;
use futures_util::FutureExt;
use itertools::Itertools;

use super::declarations::Declarations;
use super::registration::Registrar;
use super::subscription::Definition;
use crate::capture::TableName;
use crate::capture::schema::tenant_topics::find_segment;
use crate::capture::subscription_backfill::unknown_label;
use crate::check::deploys::Writers;
use crate::error::{ConfigError, Error};
use crate::event::failure::unknown_names;
use crate::event::subscription::{StoredSubscription, SubscriptionSet};
use crate::event::topics::coverage;
use crate::logs::Chain;
use crate::outbox::{OutboxEntity, OutboxEvent};
use crate::relay::background::notices::warn_of_topics;
use crate::relay::limits::turns::QueueClass;
use crate::relay::options::RelayOptions;
use crate::relay::shared::context::RunContext;
use crate::relay::shared::queue::{Consumer, Queue};
use crate::relay::shared::state::{
    QueueState, Registration, SubscriptionState, SubscriptionStates,
};
use crate::relay::shared::telemetry;
use crate::store::Store;
use crate::store::subscriptions::{DispatchOptions, Dispatched};

/// A short lease must not make the database end the sessions of a relay that is merely slow.
const MIN_IDLE_TIMEOUT: Duration = Duration::from_secs(5);

const MAX_LOGGED_TOPICS: usize = 20;

/// Returns a text that is the same for the topics of all tenants, so that they are logged once. A
/// dispatch reads only the topic, so in that of a custom event, it recognises only generated ids.
fn for_all_tenants(topic: &str) -> String {
    if let Some((label, _)) = find_segment(topic).next() {
        return label.to_owned();
    }
    let is_id = |part: &str| part.parse::<i128>().is_ok() || uuid::Uuid::try_parse(part).is_ok();
    topic.split('.').filter(|part| !is_id(part)).join(".")
}

/// The subscriptions that a relay declares, and those that it has found in the database.
#[derive_where(Clone, Default)]
pub(in crate::relay) struct Subscriptions<M> {
    pub(in crate::relay) declarations: Declarations<M>,
    pub(in crate::relay) states: Arc<SubscriptionStates>,
}

/// The subscriptions of one run.
#[derive_where(Clone, Copy)]
pub(super) struct Served<'r, E: OutboxEntity> {
    pub(super) context: &'r RunContext,
    declarations: &'r Declarations<E::Model>,
    pub(super) states: &'r SubscriptionStates,
}

impl<'r, E: OutboxEntity> Served<'r, E> {
    pub(super) fn new(context: &'r RunContext, subscriptions: &'r Subscriptions<E::Model>) -> Self {
        Self {
            context,
            declarations: &subscriptions.declarations,
            states: &subscriptions.states,
        }
    }

    /// Returns the subscriptions as of the last dispatch.
    pub(super) fn set(&self) -> Arc<SubscriptionSet> {
        Arc::clone(&self.states.set.lock())
    }

    /// Dispatches the next batch of events, and updates the [`set`](Self::set). Before the relay's
    /// first dispatch, stores its subscriptions.
    pub(super) async fn dispatch(&self) -> Result<Dispatched, Error> {
        let store = &self.context.store;
        self.context.require_rows().await?;
        let state = self.states.registration.lock().await;
        // During a switch back, no dispatch runs that would notice a change. Without subscriptions,
        // a reload finds direct relays that have started since, but would slow down a backlog.
        let mut is_current = state.confirmed_at.is_some()
            && self.set().require_no_switch_back().is_ok()
            && (state.has_backlog || !self.declarations.dispatches_to_nobody(&self.set()));
        drop(state);
        let mut follows_changes = false;
        let dispatched = loop {
            let reloads = !is_current && !follows_changes;
            if reloads {
                self.reload().await?;
            }
            let set = self.set();
            set.require_no_switch_back()?;
            let options = DispatchOptions {
                without_subscriptions: self.declarations.dispatches_to_nobody(&set),
                starts_at_floor: true,
                follows_changes,
                idle_timeout: idle_timeout(&self.context.options),
            };
            match store.dispatch(&set, options).await? {
                Some(dispatched) => break dispatched,
                None => (is_current, follows_changes) = (false, reloads),
            }
        };
        let mut state = self.states.registration.lock().await;
        state.confirmed_at = Some(dispatched.confirmed_at);
        state.has_backlog = dispatched.continues_after.is_some();
        drop(state);
        self.log_unsubscribed(&dispatched.unsubscribed_topics);
        Ok(dispatched)
    }

    fn log_unsubscribed(&self, topics: &[String]) {
        for topic in topics {
            if self
                .states
                .unsubscribed_topics
                .allows(for_all_tenants(topic))
            {
                tracing::info!(
                    name: "hare.topic_unsubscribed",
                    outbox = self.context.store.outbox(), topic,
                    "no subscription has this topic, so its events are delivered to nobody; if you \
                     add it later, `hare-outbox subscriptions catch-up` queues the retained ones"
                );
            }
        }
    }

    async fn reload(&self) -> Result<(), Error> {
        let store = &self.context.store;
        self.declarations
            .register_pool_limits(&self.context.options);
        let mut state = self.states.registration.lock().await;
        let known = self.set();
        let registrar = Registrar {
            declarations: self.declarations,
            store,
            state: &mut state,
            idle_timeout: idle_timeout(&self.context.options),
        };
        let set = registrar.load(&known).boxed().await?;
        let added = self.follow(&known, Arc::new(set));
        drop(state);
        // If this fails, the monitor records them later.
        store.ok_or_log(store.mark_served(&added).await);
        store.ok_or_log(store.forget_old_removals(&self.set()).await);
        self.warn_of_new_topics(&known).boxed().await;
        Ok(())
    }

    /// Checks the spelling of the topics that this relay has begun to serve since `known`.
    async fn warn_of_new_topics(&self, known: &SubscriptionSet) {
        let set = self.set();
        let is_new = |stored: &&StoredSubscription| {
            self.is_local(stored.id)
                && known
                    .get(stored.id)
                    .is_none_or(|old| old.topics != stored.topics)
        };
        let new = Vec::from_iter(set.list.iter().filter(is_new));
        if new.is_empty() {
            return;
        }
        let writers = Writers::of(&TableName::of::<E>());
        warn_of_topics(self.context, &writers, |topics| {
            new.iter()
                .flat_map(|stored| {
                    [
                        writers.topic_mistakes(stored, topics),
                        unknown_names(stored, &set),
                    ]
                    .concat()
                })
                .collect()
        })
        .await;
    }

    /// Replaces the known subscriptions, and returns the ids of the new ones that this relay
    /// serves.
    fn follow(&self, known: &SubscriptionSet, set: Arc<SubscriptionSet>) -> Vec<i64> {
        let outbox = self.context.store.outbox();
        let mut entries = self.states.entries.lock();
        for removed in known.list.iter().filter(|stored| !set.still_has(stored)) {
            entries.remove(&removed.id);
            telemetry::clear_subscription(outbox, &removed.name);
            if set.get(removed.id).is_some() {
                continue;
            }
            tracing::info!(
                name: "hare.subscription_removed",
                outbox, subscription = &*removed.name,
                "the subscription has been removed"
            );
            if !set.has_newer_change(removed.id, known) && set.named(&removed.name).is_none() {
                tracing::warn!(
                    name: "hare.subscription_lost",
                    outbox, subscription = &*removed.name,
                    "the subscription is gone without a recorded removal, as after a restore; \
                     create it again if it is still needed"
                );
            }
        }
        let mut added = Vec::new();
        for stored in &set.list {
            if let Entry::Vacant(entry) = entries.entry(stored.id) {
                let is_local = self.declarations.serves(stored);
                self.warn_of_former_name(stored);
                added.extend(is_local.then_some(stored.id));
                entry.insert(SubscriptionState {
                    is_local,
                    ..SubscriptionState::default()
                });
            }
            // Its pipeline stops, so no probe would close the circuit after it has been enabled.
            if stored.missed_since.is_some() {
                entries.entry(stored.id).or_default().queue = None;
            }
            if known
                .get(stored.id)
                .is_none_or(|old| old.topics != stored.topics)
            {
                self.warn_of_undeclared_topics(stored);
            }
        }
        drop(entries);
        *self.states.set.lock() = set;
        added
    }

    fn warn_of_former_name(&self, stored: &StoredSubscription) {
        if let Some(definition) = self.declarations.declared(stored)
            && *definition.name != *stored.name
        {
            tracing::warn!(
                name: "hare.subscription_renamed",
                outbox = self.context.store.outbox(), subscription = &*stored.name,
                receiver = definition.name,
                "this relay serves the subscription under a former name; deploy the new name"
            );
        }
    }

    fn warn_of_undeclared_topics(&self, stored: &StoredSubscription) {
        let Some(definition) = self.declarations.declared(stored) else {
            return;
        };
        let options = definition.options_of(stored, &self.context.options);
        let Some(declared) = options.topics.filter().included else {
            return;
        };
        let is_declared = coverage(&declared);
        let topics = stored
            .topics
            .iter()
            .filter(|pattern| !is_declared(pattern))
            .take(MAX_LOGGED_TOPICS)
            .map(|pattern| pattern.to_string().escape_debug().to_string())
            .join(", ");
        if !topics.is_empty() {
            tracing::warn!(
                name: "hare.subscription_topics_undeclared",
                outbox = self.context.store.outbox(), subscription = definition.name, topics,
                "the stored subscription has topics that this relay does not deliver, and their \
                 events block their keys; deploy the version that declares them, or run \
                 `hare-outbox subscriptions set-topics`"
            );
        }
    }

    pub(super) fn is_local(&self, id: i64) -> bool {
        self.states
            .entries
            .lock()
            .get(&id)
            .is_some_and(|entry| entry.is_local)
    }

    /// Returns the subscriptions of this relay that need a [start](super::start).
    pub(super) fn unstarted(&self) -> Vec<StoredSubscription> {
        let set = self.set();
        // In a rolling deploy, an old process may lack an entity that a new one has requested.
        let can_begin = |it: &StoredSubscription| {
            it.awaits_backfill()
                && unknown_label(&TableName::of::<E>(), &it.backfills.pending).is_none()
        };
        let unstarted = set.list.iter().filter(|it| {
            (!it.is_started || it.discard_before.is_some() || can_begin(it)) && self.is_local(it.id)
        });
        unstarted.cloned().collect()
    }

    /// Finishes the pending copies. It includes the subscriptions of other relays, unless row-level
    /// security may hide their events from this one. `waits` is whether to wait for a
    /// subscription that is locked.
    pub(super) async fn finish_copies(&self, waits: bool) -> Result<(), Error> {
        let store = &self.context.store;
        let sees_all = store.sees_all_events().await?;
        let is_wanted = |stored: &StoredSubscription| sees_all || self.is_local(stored.id);
        let mut scheduled = self.states.scheduled.lock().await;
        let timeout = idle_timeout(&self.context.options);
        let finishing = store.finish_copies_from(&mut scheduled, &is_wanted, waits, timeout);
        finishing.boxed().await.map(drop)
    }

    /// Returns the definition that serves `stored`. It can call the application.
    pub(super) fn definition(
        &self,
        stored: &StoredSubscription,
    ) -> Result<Arc<Definition<E::Model>>, ConfigError> {
        let declared = self.declarations.declared(stored);
        let name = declared.map_or(&*stored.name, |definition| &definition.name);
        self.declarations.define(name, &self.context.options)
    }

    /// Creates the queue of a subscription. Returns `None` if this relay must not claim its events.
    pub(super) fn queue(&self, id: i64) -> Option<Queue<'r, E>> {
        let set = self.set();
        let stored = set
            .get(id)
            .filter(|stored| stored.is_claimable() && self.is_local(id))?;
        let context = self.context;
        // This can call the application, so no lock is held.
        let definition = self.definition(stored);
        let class = match self.declarations.declared(stored) {
            Some(_) => QueueClass::Declared,
            None => QueueClass::RunTime,
        };
        let mut entries = self.states.entries.lock();
        let entry = entries.get_mut(&id)?;
        let was_invalid = std::mem::replace(&mut entry.is_invalid, definition.is_err());
        let definition = match definition {
            Ok(definition) => definition,
            Err(_) if was_invalid => return None,
            Err(error) => {
                tracing::error!(
                    name: "hare.subscription_invalid",
                    outbox = context.store.outbox(), subscription = &*stored.name, error = %Chain(&error),
                    "the subscription's definition is invalid; its events stay pending"
                );
                return None;
            }
        };
        definition.follow(stored, &context.store, &self.declarations.fixed);
        let delivery = Arc::clone(&definition.delivery);
        let new_state = || Arc::new(QueueState::new(delivery.receivers()));
        let state = Arc::clone(entry.queue.get_or_insert_with(new_state));
        let pipelines = entries.values().filter(|entry| entry.is_local).count();
        context.memory.set_pipelines(pipelines);
        let store = context.store.for_subscription(stored.reference());
        let consumer = Consumer {
            delivery,
            state,
            inbox: definition.inbox.clone(),
        };
        let options = definition.options_of(stored, &context.options);
        Some(Queue::new(context, class, store, consumer, options))
    }
}

/// Stores the subscriptions of a relay that is about to run.
///
/// It stores nothing during a switch back, which is a step of a rollback. The running relay reports
/// that state until the operator has ended it.
pub(in crate::relay) async fn register_for_run<E: OutboxEntity>(
    context: &RunContext,
    subscriptions: &Subscriptions<E::Model>,
) -> Result<(), Error> {
    let result = Served::<E>::new(context, subscriptions).reload().await;
    if matches!(result, Err(Error::Config(_)))
        && (context.store.subscriptions().await?)
            .require_no_switch_back()
            .is_err()
    {
        return Ok(());
    }
    result
}

/// Stores the subscriptions of `declarations`, outside a run.
pub(in crate::relay) async fn register<M: OutboxEvent>(
    declarations: &Declarations<M>,
    store: &Store,
    options: &RelayOptions,
) -> Result<(), Error> {
    let registrar = Registrar {
        declarations,
        store,
        state: &mut Registration::default(),
        idle_timeout: idle_timeout(options),
    };
    let known = SubscriptionSet::default();
    if registrar.load(&known).boxed().await?.has_pending_copies() {
        let is_declared = |stored: &StoredSubscription| declarations.declared(stored).is_some();
        store
            .finish_copies(&is_declared, idle_timeout(options))
            .boxed()
            .await?;
    }
    Ok(())
}

/// Returns how long a transaction that copies events may be idle. It is also the lease on a start.
pub(super) fn idle_timeout(options: &RelayOptions) -> Duration {
    options.lease.max(MIN_IDLE_TIMEOUT)
}
