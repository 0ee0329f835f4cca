//! The resources that the pipelines and background tasks of one run share.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use sea_orm::DbBackend;
use tokio::sync::{Mutex, Semaphore, SemaphorePermit, watch};

use super::activity::Activity;
use super::demand::Demand;
use super::health::HealthSource;
use super::observer::{self, RelayObserver, Report};
use super::options::RelayOptions;
use super::state::RelayState;
use super::telemetry;
use crate::delivery::{DeliveryError, OutboxDelivery, StopSignal};
use crate::event::subscription::SubscriptionRef;
use crate::logs::Chain;
use crate::outbox::OutboxEntity;
use crate::outbox::topics::TopicFilter;
use crate::store::Store;
use crate::store::deadline::Deadline;

/// The most claims that the subscriptions of a relay run at once. An event for a thousand
/// subscriptions would otherwise queue a thousand claims ahead of the application's own statements.
const MAX_SUBSCRIPTION_CLAIMS: usize = 4;

/// A relay with validated options, for one call of `start`, `run_until`, `poll_once` or `flush`.
///
/// A relay with subscriptions has one for the outbox, and one for each subscription with events.
pub(super) struct RunContext<E: OutboxEntity> {
    /// Gives every statement a deadline.
    pub(super) store: Store,
    pub(super) delivery: Arc<dyn OutboxDelivery<E::Model>>,
    pub(super) options: RelayOptions,
    /// The topics of the whole relay.
    pub(super) topics: TopicFilter,
    /// The topics whose events are deleted on delivery.
    pub(super) zero_retention: Vec<TopicFilter>,
    pub(super) state: Arc<RelayState>,
    pub(super) demand: Demand,
    pub(super) activity: Activity,
    /// The number of pipelines between which the memory budget is divided.
    pub(super) memory_shares: Arc<AtomicUsize>,
    /// The lock makes pipelines call the observer one at a time.
    observer: Option<Arc<Mutex<Arc<dyn RelayObserver>>>>,
    claim_permits: Arc<Semaphore>,
    /// Has one subscriber for each batch that is being sent.
    pub(super) sending: watch::Sender<()>,
    /// Requested once the relay is stopping and its sends have ended. The database then has
    /// `STOP_GRACE` to answer. Before that, handlers may hold the connections that it waits for.
    pub(super) drained: StopSignal,
}

impl<E: OutboxEntity> RunContext<E> {
    pub(super) fn new(
        store: Store,
        delivery: Arc<dyn OutboxDelivery<E::Model>>,
        options: RelayOptions,
        state: Arc<RelayState>,
        observer: Option<Arc<dyn RelayObserver>>,
    ) -> Self {
        let drained = StopSignal::default();
        let deadline = Deadline {
            timeout: options.statement_timeout,
            stopping: drained.subscribe(),
            timed_out: Arc::clone(&state.timed_out),
            last_round_trip: Arc::clone(&state.last_round_trip),
        };
        let topics = options.topics.filter();
        let pipeline_topics = state
            .pipelines
            .iter()
            .map(|pipeline| pipeline.topics_within(&topics));
        let activity = Activity::new(store.clock().clone());
        let max_claims = match store.db().get_database_backend() {
            // InnoDB briefly locks each row that a claim reads, including those of other receivers:
            // <https://dev.mysql.com/doc/refman/8.4/en/innodb-locks-set.html>. A concurrent claim
            // would skip its own event as locked, and the event would wait for the next poll.
            DbBackend::MySql => 1,
            _ if state.subscriptions.is_some() => MAX_SUBSCRIPTION_CLAIMS,
            _ => Semaphore::MAX_PERMITS,
        };
        Self {
            demand: Demand::new(pipeline_topics.collect(), activity.clone()),
            activity,
            memory_shares: Arc::new(AtomicUsize::new(state.pipelines.len())),
            store: store.with_deadline(deadline),
            zero_retention: options.retentions.zero_retention_topics(),
            delivery,
            options,
            topics,
            state,
            observer: observer.map(Mutex::new).map(Arc::new),
            claim_permits: Arc::new(Semaphore::new(max_claims)),
            sending: watch::Sender::new(()),
            drained,
        }
    }

    /// Creates the context of a subscription's pipeline. `delivery` must have a single receiver.
    pub(super) fn for_subscription(
        &self,
        subscription: SubscriptionRef,
        delivery: Arc<dyn OutboxDelivery<E::Model>>,
        options: RelayOptions,
        state: Arc<RelayState>,
    ) -> Self {
        let topics = options.topics.filter();
        Self {
            store: self.store.for_subscription(subscription),
            demand: Demand::new(vec![topics.clone()], self.activity.clone()),
            // A delivered row is deleted together with its event.
            zero_retention: Vec::new(),
            delivery,
            options,
            topics,
            state,
            activity: self.activity.clone(),
            memory_shares: Arc::clone(&self.memory_shares),
            observer: self.observer.clone(),
            claim_permits: Arc::clone(&self.claim_permits),
            sending: self.sending.clone(),
            drained: self.drained.clone(),
        }
    }

    /// Returns one pipeline's share of the memory budget, in bytes.
    pub(super) fn memory_share(&self) -> usize {
        let shares = self.memory_shares.load(Ordering::Relaxed).max(1);
        (self.options.memory_budget / shares).max(1)
    }

    /// Closes `delivery` within the delivery timeout, and logs a failure.
    pub(super) async fn close(&self, delivery: &dyn OutboxDelivery<E::Model>) {
        let timeout = self.options.delivery_timeout;
        let timed_out = |_| DeliveryError::failed(format!("closing timed out after {timeout:?}"));
        let closed = tokio::time::timeout(timeout, delivery.close()).await;
        if let Err(error) = closed.map_err(timed_out).flatten() {
            tracing::warn!(
                name: "hare.delivery_not_closed", target: "hare_seaorm::relay::run",
                outbox = self.store.outbox(), error = %Chain(&error),
                "failed to close the delivery"
            );
        }
    }

    pub(super) fn health(&self) -> HealthSource {
        HealthSource {
            outbox: self.store.outbox(),
            state: Arc::clone(&self.state),
            clock: self.store.clock().clone(),
        }
    }

    /// Waits until another claim may run.
    pub(super) async fn claim_permit(&self) -> Option<SemaphorePermit<'_>> {
        self.claim_permits.acquire().await.ok()
    }

    /// Returns whether an observer or the metrics need a report of each outcome.
    pub(super) fn needs_reports(&self) -> bool {
        self.observer.is_some() || telemetry::IS_ENABLED
    }

    /// Passes `reports` to the metrics and the observer.
    pub(super) async fn publish_reports(&self, reports: &[Report]) {
        telemetry::record_reports(reports, self.store.subscription_name());
        if let Some(observer) = self.observer.as_ref().filter(|_| !reports.is_empty()) {
            let observer = observer.lock().await;
            let timeout = self.options.delivery_timeout;
            observer::notify(&**observer, self.store.outbox(), reports, timeout).await;
        }
    }
}
