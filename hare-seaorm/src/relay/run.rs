//! One run of a relay: its pipelines and background tasks, from start to graceful shutdown.

use std::convert::Infallible;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::{BoxFuture, select_all};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};

use super::context::RunContext;
use super::health::HealthSource;
use super::listen::listen;
use super::pipeline::{Mode, Pipeline};
use super::subscriptions::{self, Declarations};
use super::{monitor, notices, sweep, telemetry};
use crate::delivery::StopSignal;
use crate::outbox::OutboxEntity;
use crate::store::deadline::STOP_GRACE;
use crate::wakeup::{OutboxWakeup, Signals};

/// The delay before a background task that panicked is restarted.
const RESTART_DELAY: Duration = Duration::from_secs(60);

/// A relay that counts as running until this value is dropped.
pub(super) struct Run<E: OutboxEntity> {
    context: RunContext<E>,
    health: HealthSource,
    wakeups: Vec<Arc<dyn OutboxWakeup>>,
    /// `None` for a relay without subscriptions.
    declarations: Option<Declarations<E::Model>>,
}

impl<E: OutboxEntity> Run<E> {
    pub(super) fn new(
        context: RunContext<E>,
        wakeups: Vec<Arc<dyn OutboxWakeup>>,
        declarations: Option<Declarations<E::Model>>,
    ) -> Self {
        telemetry::describe();
        context.state.runs.fetch_add(1, Ordering::Relaxed);
        Self {
            health: context.health(),
            context,
            wakeups,
            declarations,
        }
    }

    /// Delivers events until `stop` is requested. Then settles the batches in flight, stops
    /// listening and closes the delivery, in this order.
    pub(super) async fn until(self, stop: StopSignal) {
        let signals = Signals::default();
        // Enough for the last claim, the sends in flight, their outcomes and the observer.
        let shutdown_timeout = 2 * (self.context.options.delivery_timeout + STOP_GRACE);
        tokio::select! {
            // The listeners start before the first claim, so that one of the two sees each event.
            biased;
            never = self.listen(&signals) => match never {},
            never = self.run_background_tasks() => match never {},
            never = self.signal_drained(&stop) => match never {},
            ended = stop.with_grace(shutdown_timeout, self.deliver(&signals, &stop)) => {
                if ended.is_none() {
                    tracing::warn!(
                        name: "hare.stop_timed_out",
                        outbox = self.context.store.outbox(),
                        "graceful shutdown timed out; events in flight will be redelivered when \
                         their leases expire"
                    );
                }
            }
        }
        match &self.declarations {
            Some(declarations) => declarations.close(&self.context).await,
            None => self.context.close(&*self.context.delivery).await,
        }
    }

    async fn deliver(&self, signals: &Signals, stop: &StopSignal) {
        let context = &self.context;
        tokio::select! {
            biased;
            () = stop.requested() => {}
            // A notice that panics is skipped, like one that fails.
            _ = AssertUnwindSafe(notices::log_startup_notices(context)).catch_unwind() => {}
        }
        if let Some(declarations) = &self.declarations {
            return subscriptions::run(context, declarations, signals, stop).await;
        }
        tokio::select! {
            biased;
            never = self.dispatch_signals(signals) => match never {},
            never = self.poll_periodically() => match never {},
            () = self.run_pipelines(stop) => {}
        }
    }

    async fn run_pipelines(&self, stop: &StopSignal) {
        let pipelines = Pipeline::all(&self.context, stop, Mode::Run);
        let mut running = FuturesUnordered::new();
        for pipeline in &pipelines {
            running.push(pipeline.run().boxed());
        }
        while running.next().await.is_some() {}
    }

    async fn listen(&self, signals: &Signals) -> Infallible {
        let store = &self.context.store;
        let mut listeners = Vec::new();
        for wakeup in &self.wakeups {
            listeners.push(listen(&**wakeup, store.outbox(), store.db(), signals).boxed());
        }
        select_all(listeners).await.0
    }

    async fn dispatch_signals(&self, signals: &Signals) -> Infallible {
        loop {
            self.context.demand.dispatch(&signals.take().await);
        }
    }

    /// Wakes all pipelines once per poll interval, unless the outbox has nothing for them to do.
    /// An idle relay thus polls with one query, however many receivers it has.
    async fn poll_periodically(&self) -> Infallible {
        let store = &self.context.store;
        let interval = self.context.options.poll_interval;
        let mut next_poll_at = store.clock().monotonic() + interval;
        loop {
            store.clock().wait_until(next_poll_at).await;
            next_poll_at = store.clock().monotonic() + interval;
            // After an error, the pipelines poll and report the failure.
            if store.has_work_within(interval).await.unwrap_or(true) {
                self.context.demand.wake_all();
            }
        }
    }

    async fn run_background_tasks(&self) -> Infallible {
        let context = &self.context;
        let mut tasks = vec![
            self.restart_after_panics(|| sweep::apply_retentions(context, &self.wakeups).boxed())
                .boxed(),
            self.restart_after_panics(|| match &context.state.subscriptions {
                Some(states) => subscriptions::monitor(context, states).boxed(),
                None => monitor::measure_lag(context).boxed(),
            })
            .boxed(),
        ];
        if !context.options.retentions.deletes_published() {
            tasks.push(
                self.restart_after_panics(|| notices::warn_of_growth(context).boxed())
                    .boxed(),
            );
        }
        if telemetry::IS_ENABLED {
            tasks.push(
                self.restart_after_panics(|| monitor::export_health(context).boxed())
                    .boxed(),
            );
            tasks.push(
                self.restart_after_panics(|| monitor::export_backlog(context).boxed())
                    .boxed(),
            );
        }
        select_all(tasks).await.0
    }

    /// Runs a background task, and restarts it if it panics. sqlx panics on PostgreSQL's infinite
    /// timestamps, for example.
    async fn restart_after_panics<'a>(
        &self,
        task: impl Fn() -> BoxFuture<'a, Infallible>,
    ) -> Infallible {
        loop {
            let Err(_) = AssertUnwindSafe(task()).catch_unwind().await;
            tracing::error!(
                name: "hare.poll_panicked",
                outbox = self.context.store.outbox(),
                "a background task of the relay panicked; restarting it in {RESTART_DELAY:?}"
            );
            tokio::time::sleep(RESTART_DELAY).await;
        }
    }

    async fn signal_drained(&self, stop: &StopSignal) -> Infallible {
        stop.requested().await;
        self.context.sending.closed().await;
        self.context.drained.request();
        std::future::pending().await
    }
}

impl<E: OutboxEntity> Drop for Run<E> {
    fn drop(&mut self) {
        self.context.state.runs.fetch_sub(1, Ordering::Relaxed);
        if telemetry::IS_ENABLED {
            telemetry::record_health(&self.health.snapshot());
        }
    }
}
