//! The subscriptions that a relay serves, and storing them in the database.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use derive_where::derive_where;
use futures_util::future::join_all;
use itertools::Itertools;

use super::subscription::{Definition, Subscription};
use crate::error::{ConfigError, Error, panic_message};
use crate::event::subscription::{StoredSubscription, about_subscription};
use crate::outbox::topics::TopicPattern;
use crate::outbox::{OutboxEntity, OutboxEvent};
use crate::relay::context::RunContext;
use crate::relay::options::RelayOptions;
use crate::store::Store;

/// How often a relay reads the stored subscriptions while others keep changing them.
const MAX_REGISTRATION_ROUNDS: usize = 10;

/// Defines a stored subscription, given its name.
pub(super) type Factory<M> = Arc<dyn Fn(&str) -> Subscription<M> + Send + Sync>;

/// The arguments of a relay's `subscribe` and `serve_subscriptions` calls.
#[derive_where(Clone, Default)]
pub(in crate::relay) struct Declarations<M> {
    pub(super) fixed: Vec<Arc<Definition<M>>>,
    /// Each factory with the pattern of the names that it serves.
    pub(super) factories: Vec<(String, Factory<M>)>,
}

impl<M: OutboxEvent> Declarations<M> {
    pub(super) fn is_empty(&self) -> bool {
        self.fixed.is_empty() && self.factories.is_empty()
    }

    pub(super) fn problems(&self, options: &RelayOptions) -> Vec<String> {
        let names = self.fixed.iter().map(|definition| &definition.name);
        let duplicates = names.duplicates().map(|name| {
            about_subscription(
                name,
                "the name is used twice: give each subscription its own",
            )
        });
        let patterns = self.factories.iter().map(|(pattern, _)| pattern);
        let invalid = patterns.filter(|pattern| TopicPattern::parse(pattern).is_err());
        let patterns = invalid.map(|pattern| {
            format!(
                "`serve_subscriptions` has the invalid pattern `{pattern}`: use a name, or a prefix \
                 followed by one `*`"
            )
        });
        let definitions = self
            .fixed
            .iter()
            .flat_map(|definition| definition.problems(options));
        definitions.chain(duplicates).chain(patterns).collect()
    }

    pub(super) fn fixed(&self, name: &str) -> Option<&Arc<Definition<M>>> {
        self.fixed.iter().find(|definition| definition.name == name)
    }

    fn factory(&self, name: &str) -> Option<&Factory<M>> {
        let matches =
            |pattern| TopicPattern::parse(pattern).is_ok_and(|pattern| pattern.matches(name));
        let (_, factory) = self
            .factories
            .iter()
            .find(|(pattern, _)| matches(pattern))?;
        Some(factory)
    }

    pub(super) fn serves(&self, name: &str) -> bool {
        self.fixed(name).is_some() || self.factory(name).is_some()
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
        let definition = Definition::from(subscription);
        if definition.name != name || definition.topics.is_some() || definition.start.is_some() {
            return Err(error(
                "the function of `serve_subscriptions` changed its name, topics or start: use the \
                 given name, and set the rest in `create_subscription`",
            ));
        }
        ConfigError::check(definition.problems(options))?;
        Ok(Arc::new(definition))
    }

    /// Stores the declared subscriptions that are missing, and adds missing topics to the others.
    ///
    /// # Cancel safety
    /// If cancelled, some changes may have been stored. Calling it again is harmless.
    pub(super) async fn register(&self, store: &Store) -> Result<(), Error> {
        store.require_subscription_tables().await?;
        for _ in 0..MAX_REGISTRATION_ROUNDS {
            let set = store.subscriptions().await?;
            let mut missing = Vec::new();
            let mut is_current = true;
            for new in self.fixed.iter().map(|definition| definition.to_new()) {
                let Some(stored) = set.named(&new.name) else {
                    missing.push(new);
                    continue;
                };
                if let Some(topics) = widened_topics(stored, &new.topics) {
                    is_current &= store.replace_topics(stored, &topics).await?;
                }
            }
            if !missing.is_empty() {
                // Another relay may store the same names first, with other topics.
                store.add_subscriptions(&missing).await?;
            } else if is_current {
                return Ok(());
            }
        }
        Err(Error::Retryable {
            what: "creating subscriptions",
            reason: "other sessions keep changing them".to_owned(),
            source: None,
        })
    }

    /// Closes the deliveries of the declared subscriptions.
    pub(in crate::relay) async fn close<E: OutboxEntity<Model = M>>(
        &self,
        context: &RunContext<E>,
    ) {
        let mut closing = Vec::new();
        for definition in &self.fixed {
            closing.push(context.close(&*definition.delivery));
        }
        join_all(closing).await;
    }
}

/// Returns the stored patterns together with `declared`, or `None` if they already cover those.
fn widened_topics(stored: &StoredSubscription, declared: &[String]) -> Option<Vec<String>> {
    let is_covered = |text: &str| {
        TopicPattern::parse(text).is_ok_and(|new| stored.topics.iter().any(|old| old.covers(&new)))
    };
    let added = Vec::from_iter(declared.iter().filter(|text| !is_covered(text)).cloned());
    (!added.is_empty()).then(|| [stored.patterns(), added].concat())
}
