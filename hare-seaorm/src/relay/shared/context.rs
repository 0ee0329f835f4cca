//! The resources that the queues and background tasks of one run share.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, watch};

use super::activity::Activity;
use super::health::HealthSource;
use super::heartbeat::Heartbeat;
use super::state::{QueueStates, RelayState};
use super::telemetry;
use crate::delivery::{DeliveryError, OutboxDelivery, StopSignal};
use crate::error::Error;
use crate::logs::Chain;
use crate::outbox::OutboxEvent;
use crate::outbox::topics::TopicFilter;
use crate::relay::limits::memory::MemoryBudget;
use crate::relay::limits::pace::Pace;
use crate::relay::limits::retries::RetryCache;
use crate::relay::limits::turns::Turns;
use crate::relay::observer::{self, RelayObserver, Report};
use crate::relay::options::RelayOptions;
use crate::store::Store;
use crate::store::row_security::{Command, Table};
use crate::store::run::deadline::{Deadline, STOP_GRACE};
use crate::wakeup::Signals;

/// A relay with validated options, for one call of `start`, `run_until`, `poll_once` or `flush`.
pub(in crate::relay) struct RunContext {
    /// The store of the outbox. It gives every statement a deadline.
    pub(in crate::relay) store: Store,
    pub(in crate::relay) options: RelayOptions,
    /// The topics of the whole relay.
    pub(in crate::relay) topics: TopicFilter,
    pub(in crate::relay) state: Arc<RelayState>,
    pub(in crate::relay) activity: Activity,
    pub(in crate::relay) memory: MemoryBudget,
    pub(in crate::relay) turns: Turns,
    pub(in crate::relay) pace: Pace,
    pub(in crate::relay) retries: RetryCache,
    pub(in crate::relay) heartbeat: Heartbeat,
    /// Wakes the scheduler, if the run has one.
    pub(in crate::relay) signals: Signals,
    /// Whether individual calls run in separate tasks. Only `start` sets this, because the other
    /// methods keep their caller's task-local values.
    pub(in crate::relay) spawns_calls: bool,
    /// Whether a topic has a retention of zero.
    deletes_on_delivery: bool,
    /// The longest `delivery_timeout` of the relay and its queues.
    longest_timeout: parking_lot::Mutex<Duration>,
    /// The lock makes pipelines call the observer one at a time.
    observer: Option<Mutex<Arc<dyn RelayObserver>>>,
    /// Has one subscriber for each batch that is being sent.
    pub(in crate::relay) sending: watch::Sender<()>,
    /// Requested once the relay is stopping and its sends have ended. The database then has
    /// `STOP_GRACE` to answer. Before that, handlers may hold the connections that it waits for.
    pub(in crate::relay) drained: StopSignal,
}

impl RunContext {
    pub(in crate::relay) fn new(
        store: Store,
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
        let receivers = match &state.queues {
            QueueStates::Direct(queue) => queue.pipelines.len(),
            QueueStates::Subscriptions(_) => 0,
        };
        Self {
            activity: Activity::new(store.clock().clone()),
            memory: MemoryBudget::new(options.memory_budget, receivers),
            turns: Turns::new(store.db().get_database_backend()),
            pace: Pace::default(),
            retries: RetryCache::default(),
            heartbeat: Heartbeat::default(),
            signals: Signals::default(),
            spawns_calls: false,
            deletes_on_delivery: !options.retentions.zero_retention_topics().is_empty(),
            longest_timeout: options.delivery_timeout.into(),
            store: store.with_deadline(deadline),
            topics: options.topics.filter(),
            options,
            state,
            observer: observer.map(Mutex::new),
            sending: watch::Sender::new(()),
            drained,
        }
    }

    /// Fails if row-level security keeps the relay from claiming or settling events, or hides its
    /// pauses.
    pub(in crate::relay) async fn require_rows(&self) -> Result<(), Error> {
        let needs: &[_] = match self.state.queues {
            QueueStates::Subscriptions(_) => &[
                (Table::Outbox, Command::Update),
                (Table::Subscription, Command::Update),
                (Table::Delivery, Command::Update),
            ],
            QueueStates::Direct(_) if self.deletes_on_delivery => &[
                (Table::Outbox, Command::Update),
                (Table::Outbox, Command::Delete),
            ],
            QueueStates::Direct(_) => &[(Table::Outbox, Command::Update)],
        };
        let logs = [
            (Table::Operation, Command::Select),
            (Table::Attempt, Command::Delete),
        ];
        let needs = [needs, &logs].concat();
        self.state.policy_check.require(&self.store, &needs).await
    }

    /// Makes a graceful shutdown wait for sends with this timeout.
    pub(super) fn allow_for_timeout(&self, timeout: Duration) {
        let mut longest = self.longest_timeout.lock();
        *longest = timeout.max(*longest);
    }

    /// Returns enough time for the last claim, the sends in flight, their outcomes and the
    /// observer.
    pub(in crate::relay) fn shutdown_timeout(&self) -> Duration {
        *self.longest_timeout.lock() + self.options.delivery_timeout + 2 * STOP_GRACE
    }

    /// Closes `delivery` within the delivery timeout, and logs a failure.
    pub(in crate::relay) async fn close<M: OutboxEvent>(&self, delivery: &dyn OutboxDelivery<M>) {
        let timeout = self.options.delivery_timeout;
        let timed_out = |_| {
            DeliveryError::failed(format!(
                "closing timed out after {timeout:?} (`delivery_timeout`)"
            ))
        };
        let closed = tokio::time::timeout(timeout, delivery.close()).await;
        if let Err(error) = closed.map_err(timed_out).flatten() {
            tracing::warn!(
                name: "hare.delivery_not_closed",
                outbox = self.store.outbox(), error = %Chain(&error),
                "failed to close the delivery"
            );
        }
    }

    pub(in crate::relay) fn health(&self) -> HealthSource {
        HealthSource {
            outbox: self.store.outbox(),
            state: Arc::clone(&self.state),
            clock: self.store.clock().clone(),
        }
    }

    /// Returns whether an observer or the metrics need a report of each outcome.
    pub(in crate::relay) fn needs_reports(&self) -> bool {
        self.observer.is_some() || telemetry::IS_ENABLED
    }

    /// Passes the reports of the outbox or of one subscription to the metrics and the observer.
    pub(in crate::relay) async fn publish_reports(
        &self,
        reports: &[Report],
        subscription: Option<&str>,
    ) {
        telemetry::record_reports(reports, subscription);
        if let Some(observer) = self.observer.as_ref().filter(|_| !reports.is_empty()) {
            let observer = observer.lock().await;
            let timeout = self.options.delivery_timeout;
            observer::notify(&**observer, self.store.outbox(), reports, timeout).await;
        }
    }
}
