//! The subscriptions that a relay serves.

use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use derive_where::derive_where;
use futures_util::future::join_all;
use itertools::Itertools;
use parking_lot::Mutex;

use super::subscription::{Definition, Subscription};
use crate::capture::{TableName, subscription_backfill};
use crate::check::deploys::Writers;
use crate::error::{ConfigError, Error, panic_message};
use crate::event::subscription::{
    Start, StoredSubscription, SubscriptionSet, abandoned_problems, about_subscription,
};
use crate::handler::subscription_inbox::SubscriptionInbox;
use crate::outbox::OutboxEvent;
use crate::outbox::topics::{TopicPattern, quote};
use crate::relay::options::RelayOptions;
use crate::relay::options::topics::Topics;
use crate::relay::shared::context::RunContext;
use crate::relay::shared::queue::Consumer;
use crate::store::Store;

const DISCARDED_TWICE: &str = "another subscription discards the same dead letters, so each would \
    wait for the other: call `discard_dead_letters` on only one";

/// Defines a stored subscription, given its name.
pub(in crate::relay) type Factory<M> = Arc<dyn Fn(&str) -> Subscription<M> + Send + Sync>;

/// The arguments of a relay's `subscribe`, `serve_subscriptions` and `abandon_topics` calls.
#[derive_where(Clone, Default)]
pub(in crate::relay) struct Declarations<M> {
    pub(super) fixed: Vec<Arc<Definition<M>>>,
    /// Each factory with the pattern of the names that it serves.
    pub(super) factories: Vec<(String, Factory<M>)>,
    /// The inboxes of the subscriptions that the factories have defined, by name.
    run_time_inboxes: Arc<Mutex<HashMap<String, Arc<SubscriptionInbox>>>>,
    /// The topics of direct relays that need no subscription.
    pub(in crate::relay) abandoned: Vec<String>,
}

impl<M: OutboxEvent> Declarations<M> {
    pub(in crate::relay) fn add(&mut self, subscription: Subscription<M>) {
        self.fixed.push(Arc::new(Definition::from(subscription)));
    }

    pub(in crate::relay) fn add_factory(&mut self, pattern: String, factory: Factory<M>) {
        self.factories.push((pattern, factory));
    }

    /// Returns a message for each invalid subscription, and for each option that cannot be combined
    /// with subscriptions.
    pub(in crate::relay) fn problems(
        &self,
        outbox: &TableName,
        options: &RelayOptions,
    ) -> Vec<String> {
        let mut problems = self.argument_problems(options);
        if self.fixed.is_empty() && self.factories.is_empty() {
            problems.push(
                "the relay has no subscription: call `subscribe` or `serve_subscriptions`"
                    .to_owned(),
            );
        }
        if options.topics != Topics::default() {
            problems.push(
                "a relay with subscriptions dispatches all topics: remove `topics` and \
                 `exclude_topics`, and use `Subscription::topics`"
                    .to_owned(),
            );
        }
        let (writers, mut discarded) = (Writers::of(outbox), Vec::new());
        for definition in &self.fixed {
            let own = definition.options(options);
            if own.discards_dead_letters {
                if own.topics.filter().overlaps(&discarded) {
                    problems.push(about_subscription(&definition.name, DISCARDED_TWICE));
                }
                discarded.extend(own.topics.failure_patterns());
            }
            let patterns = own.topics.filter().included.unwrap_or_default();
            if definition.has_listed_topics
                && let Some(problem) = writers.missing_tenant(&patterns)
            {
                problems.push(about_subscription(&definition.name, &problem));
            }
            if definition.start == Some(Start::Backfill)
                && let Ok(topics) = own.topics.parse()
                && let Some(problem) = subscription_backfill::problem(outbox, &topics)
            {
                problems.push(about_subscription(&definition.name, &problem));
            }
        }
        problems
    }

    fn argument_problems(&self, options: &RelayOptions) -> Vec<String> {
        let names = self.fixed.iter().map(|definition| &definition.name);
        let problem = "the name is used twice: give each subscription its own";
        let duplicates = names.duplicates().map(|it| about_subscription(it, problem));
        let patterns = self.factories.iter().map(|(pattern, _)| pattern);
        let invalid = patterns.filter(|pattern| TopicPattern::parse(pattern).is_err());
        let patterns = invalid.map(|pattern| {
            format!(
                "`serve_subscriptions` has the invalid pattern {}: use a name, or a prefix \
                 followed by one `*`, without commas or whitespace",
                quote(pattern)
            )
        });
        let definitions = self.fixed.iter().flat_map(|it| it.problems(options));
        definitions
            .chain(duplicates)
            .chain(patterns)
            .chain(abandoned_problems(&self.abandoned))
            .collect()
    }

    fn fixed(&self, name: &str) -> Option<&Arc<Definition<M>>> {
        self.fixed.iter().find(|definition| definition.name == name)
    }

    /// Returns the declaration of `stored`, which may have one of its former names.
    pub(super) fn declared(&self, stored: &StoredSubscription) -> Option<&Arc<Definition<M>>> {
        let under_former_name = || self.fixed.iter().find(|it| stored.was_named(&it.name));
        self.fixed(&stored.name).or_else(under_former_name)
    }

    fn factory(&self, name: &str) -> Option<&Factory<M>> {
        let matches =
            |pattern| TopicPattern::parse(pattern).is_ok_and(|pattern| pattern.matches(name));
        let (_, factory) = self.factories.iter().find(|(it, _)| matches(it))?;
        Some(factory)
    }

    pub(super) fn serves(&self, stored: &StoredSubscription) -> bool {
        self.declared(stored).is_some() || self.factory(&stored.name).is_some()
    }

    /// Returns the definition of the subscription `name`, which may call a factory.
    ///
    /// # Errors
    /// Fails if the relay does not serve it, or if the factory panics or returns an invalid one.
    pub(super) fn define(
        &self,
        name: &str,
        options: &RelayOptions,
    ) -> Result<Arc<Definition<M>>, ConfigError> {
        if let Some(definition) = self.fixed(name) {
            return Ok(Arc::clone(definition));
        }
        let error = |problem: &str| ConfigError::new(about_subscription(name, problem));
        let factory = self.factory(name).ok_or_else(|| {
            error(
                "this relay does not serve it: check the name, or use `OutboxAdmin::subscription`",
            )
        })?;
        let subscription = catch_unwind(AssertUnwindSafe(|| factory(name))).map_err(|panic| {
            error(&format!(
                "the function of `serve_subscriptions` panicked: {}",
                panic_message(&*panic)
            ))
        })?;
        let sets_stored_options = subscription.sets_stored_options();
        let mut definition = Definition::from(subscription);
        // The stored topics replace those of a typed handler.
        definition.topics = None;
        definition.lacks_topics = false;
        if definition.name != name || sets_stored_options {
            return Err(error(
                "the function of `serve_subscriptions` changed its name, topics or start: use the \
                 given name, and set the rest in `create_subscription`",
            ));
        }
        ConfigError::check(definition.problems(options))?;
        if let Some(inbox) = definition.inbox.clone() {
            self.run_time_inboxes.lock().insert(name.to_owned(), inbox);
        }
        Ok(Arc::new(definition))
    }

    /// Returns the subscriptions of `set` that have a `once` handler here, with their inboxes. A
    /// run-time subscription is included once it has been defined.
    pub(super) fn inboxes<'s>(
        &self,
        set: &'s SubscriptionSet,
    ) -> Vec<(&'s StoredSubscription, Arc<SubscriptionInbox>)> {
        let mut run_time = self.run_time_inboxes.lock();
        run_time.retain(|name, _| set.named(name).is_some());
        let inbox = |stored: &StoredSubscription| match self.declared(stored) {
            Some(definition) => definition.inbox.clone(),
            None => run_time.get(&*stored.name).cloned(),
        };
        let all = set.list.iter();
        all.filter_map(|stored| Some((stored, inbox(stored)?)))
            .collect()
    }

    /// Registers the declared `once` handlers with their pools, so that a pool that is too small
    /// causes a warning before the first event.
    pub(super) fn register_pool_limits(&self, options: &RelayOptions) {
        for definition in &self.fixed {
            if definition.inbox.is_some() {
                definition.consumer().pool_limit(options);
            }
        }
    }

    /// Fails if the inbox table of a declared `once` handler is missing.
    pub(in crate::relay) async fn require_inboxes(&self) -> Result<(), Error> {
        for definition in &self.fixed {
            if let Some(inbox) = &definition.inbox {
                inbox.require_table().await?;
            }
        }
        Ok(())
    }

    /// Returns a new consumer for the subscription `name`, its options and its stored row.
    ///
    /// # Errors
    /// Fails like [`define`](Self::define), or if the subscription cannot be loaded.
    pub(in crate::relay) async fn consumer(
        &self,
        name: &str,
        options: &RelayOptions,
        store: &Store,
    ) -> Result<(Consumer<M>, RelayOptions, StoredSubscription), Error> {
        let definition = self.define(name, options)?;
        let stored = store.require_subscription(name).await?;
        definition.follow(&stored, store, &self.fixed);
        let options = definition.options_of(&stored, options);
        Ok((definition.consumer(), options, stored))
    }

    /// Returns the subscription that the declaration `name` serves.
    pub(super) fn stored_for<'s>(
        &self,
        set: &'s SubscriptionSet,
        name: &str,
    ) -> Option<&'s StoredSubscription> {
        let stored = set.known_as(name)?;
        (self.declared(stored)?.name == name).then_some(stored)
    }

    /// Returns whether the relay dispatches events to nobody while `set` is empty, so that a first
    /// customer does not get the events of the past. Otherwise, it leaves them to direct relays.
    pub(super) fn dispatches_to_nobody(&self, set: &SubscriptionSet) -> bool {
        set.list.is_empty()
            && !self.factories.is_empty()
            && set.switched_back_topics().next().is_none()
    }

    /// Closes the deliveries of the declared subscriptions.
    pub(in crate::relay) async fn close(&self, context: &RunContext) {
        let mut closing = Vec::new();
        for definition in &self.fixed {
            closing.push(context.close(&*definition.delivery));
        }
        join_all(closing).await;
    }
}
