//! The methods of [`OutboxRelay`] that concern subscriptions.

use std::sync::Arc;

use futures_util::FutureExt;
use sea_orm::DatabaseConnection;

use super::registration::Registrar;
use super::served::idle_timeout;
use super::subscription::{Definition, Subscription};
use crate::capture::{TableName, subscription_backfill};
use crate::delivery::MemoryDelivery;
use crate::error::{ConfigError, Error};
use crate::event::subscription::{Start, SubscriptionRef, SubscriptionSet, about_subscription};
use crate::outbox::OutboxEntity;
use crate::relay::OutboxRelay;
use crate::relay::state::{Registration, RelayState};
use crate::relay::topics::Topics;

impl OutboxRelay {
    /// Creates a relay that delivers the built-in outbox to [subscriptions](Subscription).
    ///
    /// Add them with [`subscribe`](Self::subscribe) and
    /// [`serve_subscriptions`](Self::serve_subscriptions). The relay's options apply to each,
    /// except that [`topics`](Self::topics) and [`exclude_topics`](Self::exclude_topics) cannot be
    /// used.
    ///
    /// The relay *dispatches* each event to all matching subscriptions in the database, including
    /// those that only other processes serve. The event then counts as published, but retention
    /// keeps it until every subscription has received it.
    ///
    /// While an outbox has a subscription, relays without subscriptions deliver none of its events,
    /// and report an error. Versions of this crate that predate subscriptions do not notice them.
    /// Stop their relays and cleanups before you create the first subscription.
    #[doc(alias = "fan-out")]
    pub fn with_subscriptions(db: DatabaseConnection) -> Self {
        Self::new(db, MemoryDelivery::new()).into_dispatcher()
    }

    /// Like [`with_subscriptions`](Self::with_subscriptions), but for a custom outbox.
    pub fn with_subscriptions_for_outbox<E: OutboxEntity>(
        db: DatabaseConnection,
    ) -> OutboxRelay<E> {
        OutboxRelay::for_outbox(db, MemoryDelivery::<E::Model>::default()).into_dispatcher()
    }
}

impl<E: OutboxEntity> OutboxRelay<E> {
    /// Adds a subscription to a relay that was created by
    /// [`with_subscriptions`](OutboxRelay::with_subscriptions).
    ///
    /// The relay stores the subscription in the database before it dispatches its first event.
    pub fn subscribe(mut self, subscription: Subscription<E::Model>) -> Self {
        self.declarations
            .fixed
            .push(Arc::new(Definition::from(subscription)));
        self
    }

    /// Serves the subscriptions that are
    /// [created at run time](crate::admin::OutboxAdmin::create_subscription) and whose names match
    /// `pattern`, which is a name or a prefix followed by `*`.
    ///
    /// A running relay calls `define` with the name of such a subscription when it first has events
    /// to deliver, and keeps the result until the subscription is removed or renamed. The function
    /// must return a [`Subscription`] of that name, without `topics` or `start_at`, which come from
    /// the database. An idle subscription has no pipeline and causes no queries of its own.
    /// [`flush`](Self::flush) and [`poll_once`](Self::poll_once) call `define` for each batch.
    ///
    /// ```no_run
    /// use hare_seaorm::admin::OutboxAdmin;
    /// use hare_seaorm::{MemoryDelivery, OutboxRelay, Subscription};
    ///
    /// # fn webhook_of(_: &str) -> MemoryDelivery { MemoryDelivery::new() }
    /// # async fn start(db: sea_orm::DatabaseConnection) -> Result<(), hare_seaorm::Error> {
    /// let relay = OutboxRelay::with_subscriptions(db.clone())
    ///     .serve_subscriptions("customer-*", |name| Subscription::new(name, webhook_of(name)))
    ///     .start()?;
    ///
    /// // Later, in any process:
    /// OutboxAdmin::new(db).create_subscription("customer-7").topics(["order.paid"]).await?;
    /// # relay.stop().await;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// A name that was passed to [`subscribe`](Self::subscribe) takes precedence, and then the
    /// first matching pattern. If `define` panics or returns invalid options, the relay logs
    /// `hare.subscription_invalid`, keeps the events and calls it again at the next poll.
    #[doc(alias = "dynamic subscriptions", alias = "webhook endpoints")]
    pub fn serve_subscriptions(
        mut self,
        pattern: impl Into<String>,
        define: impl Fn(&str) -> Subscription<E::Model> + Send + Sync + 'static,
    ) -> Self {
        self.declarations
            .factories
            .push((pattern.into(), Arc::new(define)));
        self
    }

    /// Allows the switch to subscriptions although nobody will receive these topics any more.
    ///
    /// An outbox's first subscription stops all plain relays. A relay therefore refuses to store
    /// it, or to dispatch without one, if the outbox shows that plain relays deliver other topics
    /// too. The patterns have the same syntax as for [`topics`](Self::topics). They have no effect
    /// once the outbox has a subscription.
    pub fn abandon_topics<T: Into<String>>(
        mut self,
        patterns: impl IntoIterator<Item = T>,
    ) -> Self {
        self.declarations.abandoned = patterns.into_iter().map(Into::into).collect();
        self
    }

    /// Stores this relay's subscriptions in the database, unless they are already there.
    ///
    /// [`start`](Self::start) does the same in the background. Call this method first to fail early
    /// if a migration is missing, or to know that a new subscription gets every later event even if
    /// the relay of another process dispatches it.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if the options are invalid, if the tables are missing, or if the
    /// subscriptions leave out [topics of plain relays](Self::abandon_topics). Returns
    /// [`Error::Database`] if a statement fails.
    ///
    /// # Cancel safety
    /// If cancelled, the subscriptions may or may not be stored. Calling it again is harmless.
    pub async fn register_subscriptions(&self) -> Result<(), Error> {
        self.require_subscriptions()?;
        let registrar = Registrar {
            declarations: &self.declarations,
            store: &self.store(),
            state: &mut Registration::default(),
            idle_timeout: idle_timeout(&self.options),
        };
        registrar
            .load(&SubscriptionSet::default())
            .boxed()
            .await
            .map(drop)
    }

    /// Returns a handle for one of the stored subscriptions that this relay serves.
    ///
    /// The handle's [`dead_letters`](Self::dead_letters), [`retry_waiting`](Self::retry_waiting),
    /// [`replay`](Self::replay) and [`backlog`](Self::backlog) apply to that subscription only. A
    /// replay goes to the subscription's delivery. The handle cannot be started or polled.
    ///
    /// # Errors
    /// Returns [`Error::Config`] if the options are invalid, or if the subscription is not stored
    /// or is not served by this relay. Returns [`Error::Database`] if a query fails.
    ///
    /// # Cancel safety
    /// This method is cancel safe. It only reads.
    pub async fn subscription(&self, name: &str) -> Result<Self, Error> {
        self.require_subscriptions()?;
        let definition = self.declarations.define(name, &self.options)?;
        let stored = self.store().require_subscription(name).await?;
        Ok(Self {
            options: definition.options(&self.options),
            state: Arc::new(RelayState::new(definition.delivery.receivers())),
            delivery: Arc::clone(&definition.delivery),
            ..self.managing(Some(stored.reference()))
        })
    }

    /// Turns a new relay into one with subscriptions. Nothing is ever sent to its own delivery.
    fn into_dispatcher(self) -> Self {
        Self {
            state: Arc::new(RelayState::with_subscriptions()),
            ..self
        }
    }

    /// Returns a relay with the same table, options and wakeups that manages `subscription`, or the
    /// whole outbox for `None`. It delivers nothing.
    pub(crate) fn managing(&self, subscription: Option<SubscriptionRef>) -> Self {
        Self {
            clock: self.clock.clone(),
            wakeup: self.wakeup.clone(),
            own_wakeup: Arc::clone(&self.own_wakeup),
            operator: self.operator.clone(),
            subscription,
            ..self.with_delivery(MemoryDelivery::<E::Model>::default())
        }
    }

    /// Returns the name of the subscription that this handle manages.
    pub(crate) fn subscription_name(&self) -> Option<&str> {
        self.subscription
            .as_ref()
            .map(|subscription| &*subscription.name)
    }

    pub(in crate::relay) fn has_subscriptions(&self) -> bool {
        self.state.subscriptions.is_some()
    }

    fn require_subscriptions(&self) -> Result<(), ConfigError> {
        let problem = (!self.has_subscriptions()).then(|| NOT_FOR_SUBSCRIPTIONS.to_owned());
        self.check_for_delivery(problem)
    }

    /// Returns a message for each invalid subscription, and for each option that cannot be combined
    /// with subscriptions.
    pub(in crate::relay) fn subscription_problems(&self) -> Vec<String> {
        if !self.has_subscriptions() {
            return Vec::from_iter(
                (!self.declarations.is_empty()).then(|| NOT_FOR_SUBSCRIPTIONS.to_owned()),
            );
        }
        let mut problems = self.declarations.problems(&self.options);
        if self.declarations.is_empty() {
            problems.push(
                "the relay has no subscription: call `subscribe` or `serve_subscriptions`"
                    .to_owned(),
            );
        }
        if self.options.topics != Topics::default() {
            problems.push(
                "a relay with subscriptions dispatches all topics: remove `topics` and \
                 `exclude_topics`, and use `Subscription::topics`"
                    .to_owned(),
            );
        }
        for definition in &self.declarations.fixed {
            if definition.start == Some(Start::Backfill)
                && let Ok(topics) = definition.options(&self.options).topics.parse()
                && let Some(problem) =
                    subscription_backfill::problem(&TableName::of::<E>(), &topics)
            {
                problems.push(about_subscription(&definition.name, &problem));
            }
        }
        problems
    }

    /// Returns a message if this value is only a handle for managing a subscription.
    pub(in crate::relay) fn run_problem(&self) -> Option<String> {
        let problem =
            "its handle cannot deliver events: run the relay that serves the subscription";
        self.subscription_name()
            .map(|name| about_subscription(name, problem))
    }

    /// Returns a message if an operation on one queue is applied to all subscriptions.
    pub(in crate::relay) fn single_queue_problem(&self) -> Option<String> {
        self.has_subscriptions().then(|| {
            "each subscription has its own dead letters, retries and replays: select one with \
             `relay.subscription(name)`"
                .to_owned()
        })
    }
}

const NOT_FOR_SUBSCRIPTIONS: &str = "this relay has a delivery instead of subscriptions: create it \
    with `OutboxRelay::with_subscriptions`";
