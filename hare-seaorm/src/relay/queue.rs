//! A queue during one run: the outbox of a direct relay, or the rows of one subscription.

use std::sync::Arc;

use derive_where::derive_where;

use super::context::RunContext;
use super::demand::Demand;
use super::observer::Report;
use super::options::RelayOptions;
use super::state::QueueState;
use super::turns::QueueClass;
use crate::delivery::OutboxDelivery;
use crate::outbox::topics::TopicFilter;
use crate::outbox::{OutboxEntity, OutboxEvent};
use crate::store::Store;

/// The delivery of one queue, and the state of its pipelines.
#[derive_where(Clone)]
pub(super) struct Consumer<M> {
    pub(super) delivery: Arc<dyn OutboxDelivery<M>>,
    pub(super) state: Arc<QueueState>,
}

impl<M: OutboxEvent> Consumer<M> {
    pub(super) fn new(delivery: Arc<dyn OutboxDelivery<M>>) -> Self {
        Self {
            state: Arc::new(QueueState::new(delivery.receivers())),
            delivery,
        }
    }
}

/// The resources that the pipelines of one queue share.
pub(super) struct Queue<'r, E: OutboxEntity> {
    pub(super) context: &'r RunContext,
    pub(super) class: QueueClass,
    pub(super) store: Store,
    pub(super) delivery: Arc<dyn OutboxDelivery<E::Model>>,
    /// The relay's options, with the overrides of the subscription.
    pub(super) options: RelayOptions,
    /// The topics whose events are deleted on delivery.
    pub(super) zero_retention: Vec<TopicFilter>,
    pub(super) state: Arc<QueueState>,
    pub(super) demand: Demand,
}

impl<'r, E: OutboxEntity> Queue<'r, E> {
    /// Creates the queue of a direct relay.
    pub(super) fn of_outbox(context: &'r RunContext, consumer: Consumer<E::Model>) -> Self {
        let store = context.store.clone();
        let options = context.options.clone();
        Self {
            zero_retention: options.retentions.zero_retention_topics(),
            ..Self::new(context, QueueClass::Outbox, store, consumer, options)
        }
    }

    /// Creates a queue that deletes no row on delivery. A subscription's row is deleted together
    /// with its event.
    pub(super) fn new(
        context: &'r RunContext,
        class: QueueClass,
        store: Store,
        consumer: Consumer<E::Model>,
        options: RelayOptions,
    ) -> Self {
        let Consumer { delivery, state } = consumer;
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
        }
    }

    /// Passes `reports` to the metrics and the observer.
    pub(super) async fn publish_reports(&self, reports: &[Report]) {
        let subscription = self.store.subscription_name();
        self.context.publish_reports(reports, subscription).await;
    }
}
