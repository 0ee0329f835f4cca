//! An outbox without a delivery: its table, topics and wakeups.
//!
//! The admin API works on this handle. A relay adds a [`Mode`](crate::relay::mode::Mode) to it.

use std::marker::PhantomData;
use std::sync::Arc;

use derive_where::derive_where;
use parking_lot::Mutex;
use sea_orm::sea_query::TableRef;
use uuid::Uuid;

use crate::connection::{AnyPool, check_driver};
use crate::error::{ConfigError, Error};
use crate::event::subscription::SubscriptionRef;
use crate::outbox::topics::TopicFilter;
use crate::outbox::{self, OutboxEntity};
use crate::relay::listen;
use crate::relay::options::RelayOptions;
use crate::store::Store;
use crate::store::operate::operations::{Action, FinishedOperation};
use crate::store::sql::clock::Clock;
use crate::store::verify::Needs;
use crate::wakeup::{InProcessWakeup, OutboxWakeup};

/// The rows that a handle's statements apply to.
#[derive(Debug, Clone)]
pub(crate) enum Scope {
    /// The outbox table.
    Outbox,
    /// The rows of all subscriptions, without the outbox table. They can only be read.
    AcrossSubscriptions,
    Subscription(SubscriptionRef),
}

/// The wakeup that a relay shares with writers and other relays.
#[derive(Clone)]
enum SharedWakeup {
    /// The outbox's wakeup, which is looked up on demand.
    OfOutbox,
    Custom(Arc<dyn OutboxWakeup>),
    Disabled,
}

/// Manages one outbox table.
#[derive_where(Debug, Clone)]
pub(crate) struct OutboxHandle<E: OutboxEntity = outbox::Entity> {
    #[derive_where(skip)]
    pub(crate) db: AnyPool,
    /// Overrides the entity's table. It must have the same columns.
    table: Option<TableRef>,
    scope: Scope,
    pub(in crate::relay) options: RelayOptions,
    #[derive_where(skip)]
    pub(crate) clock: Clock,
    #[derive_where(skip)]
    wakeup: SharedWakeup,
    /// Wakes this handle's relay after one of its own methods has made events pending.
    #[derive_where(skip)]
    own_wakeup: Arc<dyn OutboxWakeup>,
    /// The name under which actions are [recorded](Self::record) in `hare_operation`.
    operator: Option<String>,
    /// The needs that this handle or a clone has verified.
    #[derive_where(skip)]
    verified: Arc<Mutex<Needs>>,
    #[derive_where(skip)]
    entity: PhantomData<fn() -> E>,
}

impl<E: OutboxEntity> OutboxHandle<E> {
    pub(crate) fn new(db: AnyPool, scope: Scope) -> Self {
        Self {
            db,
            table: None,
            scope,
            options: RelayOptions::default(),
            clock: Clock::default(),
            wakeup: SharedWakeup::OfOutbox,
            own_wakeup: Arc::new(InProcessWakeup::new()),
            operator: None,
            verified: Arc::default(),
            entity: PhantomData,
        }
    }

    /// Overrides the entity's table, for admin tools that know an outbox only by its name.
    pub(crate) fn set_table(&mut self, table: TableRef) {
        self.table = Some(table);
        self.verified = Arc::default();
    }

    pub(crate) fn set_operator(&mut self, name: String) {
        self.operator = Some(name);
    }

    pub(crate) fn set_topics(&mut self, patterns: Vec<String>) {
        self.options.topics.included = Some(patterns);
    }

    pub(crate) fn set_wakeup(&mut self, wakeup: Arc<dyn OutboxWakeup>) {
        self.wakeup = SharedWakeup::Custom(wakeup);
    }

    pub(in crate::relay) fn disable_wakeup(&mut self) {
        self.wakeup = SharedWakeup::Disabled;
    }

    /// Returns the same handle for other queues.
    pub(crate) fn with_scope(&self, scope: Scope) -> Self {
        Self {
            scope,
            ..self.clone()
        }
    }

    /// Returns a handle with the same table, scope, options, clock and operator, and defaults
    /// otherwise.
    pub(in crate::relay) fn for_new_relay(&self) -> Self {
        Self {
            table: self.table.clone(),
            options: self.options.clone(),
            clock: self.clock.clone(),
            operator: self.operator.clone(),
            ..Self::new(self.db.clone(), self.scope.clone())
        }
    }

    pub(crate) fn operator(&self) -> Option<&str> {
        self.operator.as_deref()
    }

    /// Returns the subscription that this handle is restricted to.
    pub(crate) fn subscription(&self) -> Option<&SubscriptionRef> {
        match &self.scope {
            Scope::Subscription(subscription) => Some(subscription),
            Scope::Outbox | Scope::AcrossSubscriptions => None,
        }
    }

    pub(crate) fn subscription_name(&self) -> Option<&str> {
        self.subscription().map(|subscription| &*subscription.name)
    }

    pub(crate) fn store(&self) -> Store {
        let db = self.db.plain().clone();
        let store = Store::new::<E>(db, self.table.clone(), self.clock.clone())
            .with_reserve(self.options.reserve())
            .with_verified(Arc::clone(&self.verified));
        match &self.scope {
            Scope::Subscription(subscription) => store.for_subscription(subscription.clone()),
            Scope::AcrossSubscriptions => store.across_subscriptions(),
            Scope::Outbox => store,
        }
    }

    /// Validates the options, and returns the topic filter. The error also lists `other_problems`.
    pub(crate) fn checked_topics(
        &self,
        other_problems: impl IntoIterator<Item = String>,
    ) -> Result<TopicFilter, ConfigError> {
        self.options.check(other_problems)?;
        Ok(self.options.topics.filter())
    }

    /// Validates the options, and returns the store and the topic filter.
    pub(crate) fn checked_store(&self) -> Result<(Store, TopicFilter), ConfigError> {
        Ok((self.store(), self.checked_topics([])?))
    }

    /// Returns the store, once it has [verified](Store::verify) `needs`.
    pub(crate) async fn verified(&self, needs: Needs) -> Result<Store, Error> {
        let store = self.store();
        store.verify(needs).await?;
        Ok(store)
    }

    /// Like [`verified`](Self::verified), for an action that is recorded if there is an operator.
    pub(crate) async fn verified_for_action(&self, mut needs: Needs) -> Result<Store, Error> {
        if self.operator.is_some() {
            needs |= Needs::RECORD;
        }
        self.verified(needs).await
    }

    /// Returns the wakeups that a relay listens to and that this handle signals.
    pub(crate) fn wakeups(&self) -> Vec<Arc<dyn OutboxWakeup>> {
        let shared = match &self.wakeup {
            SharedWakeup::OfOutbox => E::wakeup(),
            SharedWakeup::Custom(wakeup) => Some(Arc::clone(wakeup)),
            SharedWakeup::Disabled => None,
        };
        std::iter::chain([Arc::clone(&self.own_wakeup)], shared).collect()
    }

    /// Returns a message if the database's driver is missing, and one for each unusable wakeup.
    pub(crate) fn wakeup_problems(&self) -> Vec<String> {
        let backend = self.db.plain().get_database_backend();
        let mut checks = vec![check_driver(backend)];
        checks.extend(self.wakeups().iter().map(|wakeup| wakeup.check(backend)));
        let errors = checks.into_iter().filter_map(Result::err);
        errors.flat_map(|error| error.problems).collect()
    }

    /// Wakes this handle's relay and all relays that share its wakeup.
    pub(crate) async fn wake_relays(&self) {
        listen::wake(self.db.plain(), &self.wakeups()).await;
    }

    /// Records an operator's action on events in `hare_operation`, unless it has changed none.
    pub(crate) async fn record_operation(
        &self,
        action: Action,
        description: String,
        events: u64,
    ) -> Result<(), Error> {
        if events > 0 {
            self.record(action, None, description, events).await?;
        }
        Ok(())
    }

    /// Records an action in `hare_operation`, and returns the record's id. Without an operator,
    /// it records only dead-lettering, resends, and retries, which relays read.
    pub(crate) async fn record(
        &self,
        action: Action,
        topic: Option<String>,
        description: String,
        events: u64,
    ) -> Result<Option<Uuid>, Error> {
        if self.operator.is_none()
            && !matches!(
                action,
                Action::DeadLetter | Action::Retry | Action::Resend(_)
            )
        {
            return Ok(None);
        }
        let operation = FinishedOperation {
            action,
            topic,
            operator: self.operator.clone(),
            description,
            events,
        };
        self.store().record_operation(&operation).await.map(Some)
    }
}
