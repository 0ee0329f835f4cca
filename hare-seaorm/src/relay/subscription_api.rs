//! The methods of [`OutboxRelay`] that concern subscriptions.

use std::sync::Arc;

use super::mode::Mode;
use super::outbox_handle::{OutboxHandle, Scope};
use super::run::loops::{self, Loops};
use super::shared::state::RelayState;
use super::subscriptions::{Declarations, Subscription, Subscriptions, register};
use super::{NOT_FOR_SUBSCRIPTIONS, OutboxRelay};
use crate::connection::AnyPool;
use crate::error::{ConfigError, Error};
use crate::outbox::OutboxEntity;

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
    /// and report an error.
    #[doc(alias = "fan-out")]
    pub fn with_subscriptions(db: impl Into<AnyPool>) -> Self {
        Self::for_subscriptions(db.into(), loops::BUILT_IN)
    }

    /// Like [`with_subscriptions`](Self::with_subscriptions), but for a custom outbox.
    pub fn with_subscriptions_for_outbox<E: OutboxEntity>(
        db: impl Into<AnyPool>,
    ) -> OutboxRelay<E> {
        OutboxRelay::for_subscriptions(db.into(), Loops::new())
    }
}

impl<E: OutboxEntity> OutboxRelay<E> {
    /// Adds a subscription to a relay that was created by
    /// [`with_subscriptions`](OutboxRelay::with_subscriptions).
    ///
    /// The relay stores the subscription in the database when it [starts](Self::start).
    pub fn subscribe(self, subscription: Subscription<E::Model>) -> Self {
        self.declare(|declarations| declarations.add(subscription))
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
    ///     .start().await?;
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
        self,
        pattern: impl Into<String>,
        define: impl Fn(&str) -> Subscription<E::Model> + Send + Sync + 'static,
    ) -> Self {
        self.declare(|declarations| declarations.add_factory(pattern.into(), Arc::new(define)))
    }

    /// Allows the switch to subscriptions although nobody will receive these topics any more.
    ///
    /// An outbox's first subscription stops all direct relays. A relay therefore refuses to store
    /// it, or to dispatch without one, if the outbox shows that direct relays deliver other topics
    /// too. The patterns have the same syntax as for [`topics`](Self::topics). They have no effect
    /// once the outbox has a subscription. A direct relay ignores them.
    ///
    /// Each call replaces the previous one.
    pub fn abandon_topics<T: Into<String>>(self, patterns: impl IntoIterator<Item = T>) -> Self {
        let patterns = patterns.into_iter().map(Into::into).collect();
        match self.mode {
            Mode::Subscriptions(_) => self.declare(|all| all.abandoned = patterns),
            Mode::Direct(_) => self,
        }
    }

    /// Verifies the setup and stores this relay's subscriptions, without starting the relay.
    ///
    /// [`start`](Self::start) does both. Use this method in a deployment job, or before you write
    /// the events that a later [`flush`](Self::flush) is to deliver.
    ///
    /// # Errors
    /// Returns the same errors as [`start`](Self::start), and [`Error::Config`] during a
    /// [switch back](crate::admin::OutboxAdmin::switch_back).
    ///
    /// # Cancel safety
    /// If cancelled, the subscriptions may or may not be stored. Calling it again is harmless.
    pub async fn register_subscriptions(&self) -> Result<(), Error> {
        let declarations = self.checked_declarations()?;
        // Verify first, because a stored subscription stops the previous deploy's direct relays.
        self.verify().await?;
        register(declarations, &self.outbox.store(), &self.outbox.options).await
    }

    /// Returns a handle for one of the stored subscriptions that this relay serves.
    ///
    /// The handle's [`replay`](Self::replay) applies to that subscription only, and goes to its
    /// delivery. The handle cannot be started or polled. For the subscription's backlog and dead
    /// letters, use [`OutboxAdmin::subscription`](crate::admin::OutboxAdmin::subscription).
    ///
    /// # Errors
    /// Returns [`Error::Config`] if the options are invalid, or if the subscription is not stored
    /// or is not served by this relay. Returns [`Error::Database`] if a query fails.
    ///
    /// # Cancel safety
    /// This method is cancel safe. It only reads.
    pub async fn subscription(&self, name: &str) -> Result<Self, Error> {
        let declarations = self.checked_declarations()?;
        let (store, options) = (self.outbox.store(), &self.outbox.options);
        let (consumer, options, stored) = declarations.consumer(name, options, &store).await?;
        let scope = Scope::Subscription(stored.reference());
        let mut outbox = self.outbox.with_scope(scope);
        outbox.options = options;
        Ok(Self::from_parts(outbox, Mode::Direct(consumer), self.loops))
    }

    fn for_subscriptions(db: AnyPool, loops: Loops<E>) -> Self {
        let outbox = OutboxHandle::new(db, Scope::Outbox);
        Self::from_parts(outbox, Mode::Subscriptions(Subscriptions::default()), loops)
    }

    fn declare(mut self, change: impl FnOnce(&mut Declarations<E::Model>)) -> Self {
        match &mut self.mode {
            Mode::Subscriptions(subscriptions) => {
                change(&mut subscriptions.declarations);
                self.verified.take();
                // A relay stores its subscriptions, or is refused, only once, so start afresh.
                if subscriptions.states.has_tried_to_register() {
                    subscriptions.states = Arc::default();
                    self.state = Arc::new(RelayState::new(self.mode.states()));
                }
            }
            Mode::Direct(_) => self.has_misplaced_subscription = true,
        }
        self
    }

    fn checked_declarations(&self) -> Result<&Declarations<E::Model>, ConfigError> {
        self.check_for_delivery([])?;
        match &self.mode {
            Mode::Subscriptions(subscriptions) => Ok(&subscriptions.declarations),
            Mode::Direct(_) => Err(ConfigError::new(NOT_FOR_SUBSCRIPTIONS)),
        }
    }
}
