//! Lists, creates, changes and removes the subscriptions of an outbox.

use std::time::Duration;

use derive_where::derive_where;
use futures_util::future::BoxFuture;
use sea_orm::prelude::DateTimeUtc;

use super::OutboxAdmin;
use crate::capture::Report;
use crate::error::{ConfigError, Error};
use crate::event::subscription::{
    NewSubscription, Start, StoredSubscription, about_subscription, definition_problems,
};
use crate::outbox::topics::{TopicFilter, TopicPattern, parse_patterns};
use crate::store::operations::Action;

/// How long a transaction that dispatches events may be idle before the server ends it.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// A stored subscription and its backlog, returned by [`OutboxAdmin::subscriptions`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SubscriptionStatus {
    /// The subscription's name.
    pub name: String,
    /// The patterns of its topics.
    pub topics: Vec<String>,
    /// How it was started.
    pub start: Start,
    /// Whether it has got all its retained events, or its whole backfill.
    pub is_started: bool,
    /// When it was stored.
    pub created_at: DateTimeUtc,
    /// When a relay last recorded that it serves the subscription. A running relay does so every
    /// 20 s.
    pub served_at: Option<DateTimeUtc>,
    /// Whether no relay has served the subscription for a minute.
    pub is_unserved: bool,
    /// The number of dispatched events that it has still to receive, excluding dead letters.
    pub pending: u64,
    /// The longest time that a pending event has been due. It is `None` if no event is pending.
    pub lag: Option<Duration>,
    /// The number of its dead letters.
    pub dead_lettered: u64,
}

impl OutboxAdmin {
    /// Returns the outbox's [subscriptions](crate::Subscription), ordered by name.
    ///
    /// The list is empty if their tables do not exist. The method reads every undelivered event of
    /// every subscription, so its cost grows with their backlogs.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a topic pattern is invalid, and [`Error::Database`] if a query
    /// fails.
    ///
    /// # Cancel safety
    /// This method is cancel safe. It only reads.
    pub async fn subscriptions(&self) -> Result<Vec<SubscriptionStatus>, Error> {
        let store = self.store()?;
        if !store.has_subscription_tables().await? {
            return Ok(Vec::new());
        }
        let set = store.subscriptions().await?;
        let backlogs = store.subscription_backlogs().await?;
        let status = |stored: &StoredSubscription| {
            let backlog = backlogs.get(&stored.id)?;
            Some(SubscriptionStatus {
                name: stored.name.to_string(),
                topics: stored.patterns(),
                start: stored.start,
                is_started: stored.is_started,
                created_at: stored.created_at,
                served_at: backlog.served_at,
                is_unserved: backlog.is_unserved,
                pending: backlog.pending,
                lag: backlog.lag,
                dead_lettered: backlog.dead_lettered,
            })
        };
        let mut subscriptions = Vec::from_iter(set.0.iter().filter_map(status));
        subscriptions.sort_unstable_by(|one, other| one.name.cmp(&other.name));
        Ok(subscriptions)
    }

    /// Returns a handle for one subscription.
    ///
    /// Its [`status`](Self::status), [`show`](Self::show), [`dead_letters`](Self::dead_letters),
    /// [`retry_waiting`](Self::retry_waiting), [pauses](Self::pause) and
    /// [replays](Self::relay_to) apply to that subscription only. A pause of the whole outbox
    /// applies to every subscription.
    ///
    /// ```no_run
    /// # async fn example(db: sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
    /// use hare_seaorm::admin::OutboxAdmin;
    /// use hare_seaorm::relay::DeadLetterFilter;
    ///
    /// let mail = OutboxAdmin::new(db).subscription("mail").await?;
    /// mail.dead_letters().retry(&DeadLetterFilter::all()).await?;
    /// mail.pause("*").reason("the provider is down").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Returns [`Error::Config`] if the subscription does not exist, and [`Error::Database`] if a
    /// query fails.
    ///
    /// # Cancel safety
    /// This method is cancel safe. It only reads.
    pub async fn subscription(&self, name: &str) -> Result<Self, Error> {
        let stored = self.store()?.require_subscription(name).await?;
        Ok(Self {
            db: self.db.clone(),
            table: self.table.clone(),
            relay: self.relay.managing(Some(stored.reference())),
        })
    }

    /// Returns a handle for each subscription, ordered by name. It reads no backlog.
    #[cfg(feature = "dashboard")]
    pub(crate) async fn each_subscription(&self) -> Result<Vec<Self>, Error> {
        let store = self.store()?;
        if !store.has_subscription_tables().await? {
            return Ok(Vec::new());
        }
        let mut stored = store.subscriptions().await?.0;
        stored.sort_unstable_by(|one, other| one.name.cmp(&other.name));
        let handle = |stored: &StoredSubscription| Self {
            db: self.db.clone(),
            table: self.table.clone(),
            relay: self.relay.managing(Some(stored.reference())),
        };
        Ok(stored.iter().map(handle).collect())
    }

    /// Returns the name of the subscription that this handle is
    /// [restricted to](Self::subscription).
    pub fn subscription_name(&self) -> Option<&str> {
        self.relay.subscription_name()
    }

    /// Creates a subscription at run time. Relays deliver its events if they
    /// [serve](crate::OutboxRelay::serve_subscriptions) its name.
    ///
    /// Await the returned builder. The result is `false` if the subscription already exists with
    /// the same topics. The subscription receives every matching event that commits afterwards.
    ///
    /// If the outbox has other subscriptions, its backlog is first dispatched to those, so that the
    /// new one does not receive it.
    ///
    /// # Errors
    /// Awaiting the builder returns [`Error::Config`] if the name or a pattern is invalid, if the
    /// tables are missing, or if the subscription exists with other topics. It returns
    /// [`Error::Database`] if a statement fails.
    ///
    /// # Cancel safety
    /// If cancelled, the subscription may or may not exist. Creating it again is harmless.
    pub fn create_subscription(&self, name: impl Into<String>) -> CreateSubscription<'_> {
        CreateSubscription {
            admin: self,
            new: NewSubscription {
                name: name.into(),
                topics: vec!["*".to_owned()],
                start: Start::Now,
            },
        }
    }

    /// Replaces the topics of a subscription, and discards its pending events and dead letters of
    /// all other topics. Returns the number of discarded events.
    ///
    /// A new pattern applies to the events that are dispatched afterwards. A starting relay adds
    /// the patterns that it [declares](crate::Subscription::topics) again, so change its code
    /// first.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if a pattern is invalid, or if the subscription does not exist or
    /// is still getting the retained events. Returns
    /// [`Error::Database`] or [`Error::Retryable`] if a statement fails.
    ///
    /// # Cancel safety
    /// If cancelled, some events may remain. Call it again.
    pub async fn set_subscription_topics<T: Into<String>>(
        &self,
        name: &str,
        patterns: impl IntoIterator<Item = T>,
    ) -> Result<u64, Error> {
        let topics: Vec<String> = patterns.into_iter().map(Into::into).collect();
        ConfigError::check(definition_problems(name, &topics))?;
        let store = self.store()?;
        let stored = store.require_subscription(name).await?;
        // The copy would keep adding events of the old topics.
        if !stored.is_claimable() {
            let problem = "it is still getting the retained events: wait for that, or remove it";
            return Err(ConfigError::new(about_subscription(name, problem)).into());
        }
        if !store.replace_topics(&stored, &topics).await? {
            return Err(Error::Retryable {
                what: "changing a subscription",
                reason: "another session changed it at the same time".to_owned(),
                source: None,
            });
        }
        let excluded = parse_patterns("topics", &topics).unwrap_or_default();
        if excluded.iter().any(TopicPattern::is_every_topic) {
            return Ok(0);
        }
        let others = TopicFilter {
            excluded,
            ..TopicFilter::default()
        };
        // A dispatch that has read the old topics must not add rows after they are discarded.
        store.for_outbox().dispatch_existing(IDLE_TIMEOUT).await?;
        let queue = store.for_subscription(stored.reference());
        let discarded = queue.discard_undelivered(&others).await?;
        queue.unpark_all_heads().await?;
        self.finish_discarding(
            format!("Other topics of the subscription {name}"),
            discarded,
        )
        .await;
        Ok(discarded)
    }

    /// Removes a subscription, with its pending events and dead letters. Returns their number.
    ///
    /// Running relays stop serving it at their next dispatch. A relay that still declares the
    /// subscription creates a new one when its process restarts, so change its code first.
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
        let store = self.store()?;
        let stored = store.require_subscription(name).await?;
        store.remove_subscription(stored.id).await?;
        let queue = store.for_subscription(stored.reference());
        let discarded = queue.discard_undelivered(&TopicFilter::default()).await?;
        self.finish_discarding(format!("The subscription {name}"), discarded)
            .await;
        Ok(discarded)
    }

    async fn finish_discarding(&self, description: String, events: u64) {
        let outbox = self.relay.managing(None);
        outbox
            .record_operation(Action::Delete, description, events)
            .await;
        outbox.wake_relays().await;
    }

    /// Reports the events that a relay has delivered without dispatching them. They are a problem
    /// for a day, and then a warning, because they stay in the outbox after the fault has been
    /// fixed.
    pub(super) async fn check_for_bypass(&self, report: &mut Report) -> Result<(), Error> {
        const DAY: Duration = Duration::from_secs(24 * 60 * 60);
        let store = self.store()?;
        if !store.has_subscription_tables().await? {
            return Ok(());
        }
        let Some(bypassed) = store.bypassed_events(None).await? else {
            return Ok(());
        };
        let finding = format!(
            "{} events between the sequences {} and {} were delivered by a relay that predates \
             subscriptions, so no subscription received them: stop that relay, and replay this range \
             from the outbox to each consumer",
            bypassed.events, bypassed.first_sequence, bypassed.last_sequence
        );
        match store.bypassed_events(Some(DAY)).await? {
            Some(_) => report.add_problem(finding),
            None => report.add_warning(finding),
        }
        Ok(())
    }
}

/// A builder for a subscription, returned by [`OutboxAdmin::create_subscription`]. Await it to
/// create the subscription.
#[must_use = "the subscription is not created unless you `.await` this"]
#[derive_where(Debug)]
pub struct CreateSubscription<'a> {
    #[derive_where(skip)]
    admin: &'a OutboxAdmin,
    new: NewSubscription,
}

impl CreateSubscription<'_> {
    /// Restricts the subscription to the topics that match one of the patterns, which have the same
    /// syntax as for [`OutboxRelay::topics`](crate::OutboxRelay::topics). The default is all
    /// topics.
    pub fn topics<T: Into<String>>(mut self, patterns: impl IntoIterator<Item = T>) -> Self {
        self.new.topics = patterns.into_iter().map(Into::into).collect();
        self
    }

    /// Selects the first events of the subscription. The default is [`Start::Now`].
    ///
    /// A relay that serves the subscription copies the retained events or runs the backfill.
    pub fn start_at(mut self, start: Start) -> Self {
        self.new.start = start;
        self
    }

    async fn create(self) -> Result<bool, Error> {
        let Self { admin, new } = self;
        ConfigError::check(definition_problems(&new.name, &new.topics))?;
        let store = admin.store()?.for_outbox();
        admin.require_table().await?;
        store.require_subscription_tables().await?;
        let set = store.subscriptions().await?;
        let is_new = set.named(&new.name).is_none();
        if is_new {
            store.dispatch_existing(IDLE_TIMEOUT).await?;
            store.add_subscriptions(std::slice::from_ref(&new)).await?;
            admin.relay.wake_relays().await;
        }
        let patterns = store.require_subscription(&new.name).await?.patterns();
        if patterns != new.topics {
            let problem = format!(
                "it already exists with the topics `{}`: change them with \
                 `set_subscription_topics`, or choose another name",
                patterns.join("`, `")
            );
            return Err(ConfigError::new(about_subscription(&new.name, &problem)).into());
        }
        Ok(is_new)
    }
}

impl<'a> IntoFuture for CreateSubscription<'a> {
    type Output = Result<bool, Error>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.create())
    }
}
