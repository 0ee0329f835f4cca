//! A queue during one run: the outbox of a direct relay, or the rows of one subscription.

use std::sync::Arc;
use std::time::Duration;

use derive_where::derive_where;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use uuid::Uuid;

use super::context::RunContext;
use super::demand::Demand;
use super::state::{QueueState, QueueStates};
use crate::connection::{Concurrency, PoolLimit};
use crate::delivery::{OutboxDelivery, receivers_of};
use crate::error::Error;
use crate::event::failure::WatchedSubscription;
use crate::handler::subscription_inbox::SubscriptionInbox;
use crate::logs::Chain;
use crate::outbox::topics::TopicFilter;
use crate::outbox::{OutboxEntity, OutboxEvent};
use crate::relay::limits::turns::QueueClass;
use crate::relay::observer::Report;
use crate::relay::options::RelayOptions;
use crate::store::Store;
use crate::store::queue::settle::ClaimCount;

/// The delays before a failed statement is retried.
const RETRY_DELAYS: [Duration; 2] = [Duration::from_millis(50), Duration::from_millis(250)];

/// The delivery of one queue, and the state of its pipelines.
#[derive_where(Clone)]
pub(in crate::relay) struct Consumer<M> {
    pub(in crate::relay) delivery: Arc<dyn OutboxDelivery<M>>,
    pub(in crate::relay) state: Arc<QueueState>,
    /// The inbox, if the delivery calls a `once` handler.
    pub(in crate::relay) inbox: Option<Arc<SubscriptionInbox>>,
}

impl<M: OutboxEvent> Consumer<M> {
    pub(in crate::relay) fn new(delivery: Arc<dyn OutboxDelivery<M>>) -> Self {
        Self {
            state: Arc::new(QueueState::new(receivers_of(&*delivery))),
            delivery,
            inbox: None,
        }
    }

    /// Returns the limit from which each call needs a permit, if it holds a pooled connection.
    pub(in crate::relay) fn pool_limit(&self, options: &RelayOptions) -> Option<Arc<PoolLimit>> {
        let inbox = self.inbox.as_ref()?;
        // A subscription has one receiver.
        inbox.pool_limit(match self.state.pipelines.first()?.receiver.concurrency {
            Some(calls) => Concurrency::Explicit(calls),
            None if options.has_explicit_concurrency => Concurrency::Explicit(options.concurrency),
            None => Concurrency::Default(options.concurrency),
        })
    }
}

/// The resources that the pipelines of one queue share.
pub(in crate::relay) struct Queue<'r, E: OutboxEntity> {
    pub(in crate::relay) context: &'r RunContext,
    pub(in crate::relay) class: QueueClass,
    pub(in crate::relay) store: Store,
    pub(in crate::relay) delivery: Arc<dyn OutboxDelivery<E::Model>>,
    /// The relay's options, with the overrides of the subscription.
    pub(in crate::relay) options: RelayOptions,
    /// The topics whose events are deleted on delivery.
    pub(in crate::relay) zero_retention: Vec<TopicFilter>,
    pub(in crate::relay) state: Arc<QueueState>,
    pub(in crate::relay) demand: Demand,
    pub(in crate::relay) pool_limit: Option<Arc<PoolLimit>>,
}

impl<'r, E: OutboxEntity> Queue<'r, E> {
    /// Creates the queue of a direct relay.
    pub(in crate::relay) fn of_outbox(
        context: &'r RunContext,
        consumer: Consumer<E::Model>,
    ) -> Self {
        let store = context.store.clone();
        let options = context.options.clone();
        Self {
            zero_retention: options.retentions.zero_retention_topics(),
            ..Self::new(context, QueueClass::Outbox, store, consumer, options)
        }
    }

    /// Creates a queue that deletes no row on delivery. A subscription's row is deleted together
    /// with its event.
    pub(in crate::relay) fn new(
        context: &'r RunContext,
        class: QueueClass,
        store: Store,
        consumer: Consumer<E::Model>,
        options: RelayOptions,
    ) -> Self {
        let pool_limit = consumer.pool_limit(&options);
        let (delivery, state) = (consumer.delivery, consumer.state);
        context.allow_for_timeout(options.delivery_timeout);
        let topics = options.topics.filter();
        let pipelines = state.pipelines.iter();
        let pipeline_topics = pipelines.map(|pipeline| pipeline.topics_within(&topics));
        Self {
            context,
            class,
            store,
            delivery,
            options,
            zero_retention: Vec::new(),
            demand: Demand::new(pipeline_topics.collect(), context.activity.clone()),
            state,
            pool_limit,
        }
    }

    /// Returns this queue's subscription, if its dead letters get failure events.
    pub(in crate::relay) fn watched(&self) -> Option<WatchedSubscription> {
        let QueueStates::Subscriptions(states) = &self.context.state.queues else {
            return None;
        };
        let set = Arc::clone(&states.set.lock());
        WatchedSubscription::find(&set, self.store.subscription()?.id)
    }

    /// Runs a statement on claimed events, and retries it after an error. Their keys would
    /// otherwise wait until the leases expire.
    pub(in crate::relay) async fn with_retries<'s, T>(
        &self,
        statement: impl Fn() -> BoxFuture<'s, Result<T, Error>>,
    ) -> Result<T, Error> {
        for delay in RETRY_DELAYS {
            match statement().await {
                Ok(value) => return Ok(value),
                Err(error) => {
                    tracing::debug!(
                        name: "hare.outcome_not_recorded",
                        outbox = self.store.outbox(), error = %Chain(&error),
                        "a statement on claimed events failed; retrying"
                    );
                }
            }
            tokio::time::sleep(delay).await;
        }
        statement().await
    }

    /// Like [`Store::release`] with [`ClaimCount::Decrement`], with retries.
    pub(in crate::relay) async fn release(
        &self,
        token: Uuid,
        sequences: &[i64],
    ) -> Result<(), Error> {
        let release = || self.store.release(token, sequences, ClaimCount::Decrement);
        self.with_retries(|| release().boxed()).await
    }

    /// Like [`Store::release`] with [`ClaimCount::Keep`], with retries.
    pub(in crate::relay) async fn release_keeping_count(
        &self,
        token: Uuid,
        sequences: &[i64],
    ) -> Result<(), Error> {
        let release = || self.store.release(token, sequences, ClaimCount::Keep);
        self.with_retries(|| release().boxed()).await
    }

    /// Passes `reports` to the metrics and the observer.
    pub(in crate::relay) async fn publish_reports(&self, reports: &[Report]) {
        let subscription = self.store.subscription_name();
        self.context.publish_reports(reports, subscription).await;
    }
}
