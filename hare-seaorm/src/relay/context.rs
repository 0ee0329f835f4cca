//! The resources that the pipelines and background tasks of one run share.

use std::sync::Arc;

use sea_orm::DbBackend;
use tokio::sync::{Mutex, MutexGuard, watch};

use super::demand::Demand;
use super::health::HealthSource;
use super::observer::{self, RelayObserver, Report};
use super::options::RelayOptions;
use super::state::RelayState;
use super::telemetry;
use crate::delivery::{OutboxDelivery, StopSignal};
use crate::outbox::OutboxEntity;
use crate::outbox::topics::TopicFilter;
use crate::store::Store;
use crate::store::deadline::Deadline;

/// A relay with validated options, for one call of `start`, `run_until`, `poll_once` or `flush`.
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
    /// The lock makes pipelines call the observer one at a time.
    observer: Option<Mutex<Arc<dyn RelayObserver>>>,
    claim_lock: Mutex<()>,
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
        Self {
            demand: Demand::new(pipeline_topics.collect(), store.clock().clone()),
            store: store.with_deadline(deadline),
            zero_retention: options.retentions.zero_retention_topics(),
            delivery,
            options,
            topics,
            state,
            observer: observer.map(Mutex::new),
            claim_lock: Mutex::new(()),
            sending: watch::Sender::new(()),
            drained,
        }
    }

    pub(super) fn health(&self) -> HealthSource {
        HealthSource {
            outbox: self.store.outbox(),
            state: Arc::clone(&self.state),
            clock: self.store.clock().clone(),
        }
    }

    /// Makes the pipelines claim one at a time on MariaDB and MySQL.
    ///
    /// InnoDB [briefly locks](https://dev.mysql.com/doc/refman/8.4/en/innodb-locks-set.html) each
    /// row that a claim reads, including those of other receivers. A concurrent claim would skip
    /// its own event as locked, and the event would wait for the next poll.
    pub(super) async fn lock_claims(&self) -> Option<MutexGuard<'_, ()>> {
        if self.store.db().get_database_backend() == DbBackend::MySql {
            Some(self.claim_lock.lock().await)
        } else {
            None
        }
    }

    /// Returns whether an observer or the metrics need a report of each outcome.
    pub(super) fn needs_reports(&self) -> bool {
        self.observer.is_some() || telemetry::IS_ENABLED
    }

    /// Passes `reports` to the metrics and the observer.
    pub(super) async fn publish_reports(&self, reports: &[Report]) {
        telemetry::record_reports(reports);
        if let Some(observer) = self.observer.as_ref().filter(|_| !reports.is_empty()) {
            let observer = observer.lock().await;
            let timeout = self.options.delivery_timeout;
            observer::notify(&**observer, self.store.outbox(), reports, timeout).await;
        }
    }
}
