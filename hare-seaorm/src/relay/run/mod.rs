//! One run of a relay: its scheduler and background tasks, from start to graceful shutdown.

pub(super) mod handle;
pub(super) mod loops;
mod scheduler;

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, select_all};

use super::background::monitor;
use super::background::notices;
use super::background::sweep;
use super::listen::listen;
use super::mode::Mode;
use super::shared::context::RunContext;
use super::shared::telemetry;
use super::subscriptions;
use crate::delivery::StopSignal;
use crate::outbox::OutboxEntity;
use crate::wakeup::OutboxWakeup;

/// The delay before a background task that panicked is restarted.
const RESTART_DELAY: Duration = Duration::from_secs(60);

/// A relay that counts as running until this value is dropped.
pub(super) struct Run<E: OutboxEntity> {
    context: RunContext,
    wakeups: Vec<Arc<dyn OutboxWakeup>>,
    mode: Mode<E::Model>,
}

impl<E: OutboxEntity> Run<E> {
    pub(super) fn new(
        context: RunContext,
        wakeups: Vec<Arc<dyn OutboxWakeup>>,
        mode: Mode<E::Model>,
    ) -> Self {
        telemetry::describe();
        context.state.runs.fetch_add(1, Ordering::Relaxed);
        Self {
            context,
            wakeups,
            mode,
        }
    }

    /// Delivers events until `stop` is requested. Then settles the batches in flight, stops
    /// listening and closes the delivery, in this order.
    pub(super) async fn until(self, stop: StopSignal) {
        let shutdown_expired = async {
            stop.requested().await;
            tokio::time::sleep(self.context.shutdown_timeout()).await;
        };
        tokio::select! {
            // The listeners start before the first claim, so that one of the two sees each event.
            biased;
            never = self.listen() => match never {},
            never = self.run_background_tasks() => match never {},
            never = self.signal_drained(&stop) => match never {},
            () = self.deliver(&stop) => {}
            () = shutdown_expired => tracing::warn!(
                name: "hare.stop_timed_out",
                outbox = self.context.store.outbox(),
                "graceful shutdown timed out; events in flight will be redelivered when their \
                 leases expire"
            ),
        }
        match &self.mode {
            Mode::Direct(consumer) => self.context.close(&*consumer.delivery).await,
            Mode::Subscriptions(all) => all.declarations.close(&self.context).await,
        }
    }

    async fn deliver(&self, stop: &StopSignal) {
        let context = &self.context;
        let notices = notices::log_startup_notices(context);
        tokio::select! {
            biased;
            () = stop.requested() => {}
            // A notice that panics is skipped, like one that fails.
            _ = AssertUnwindSafe(notices).catch_unwind() => {}
        }
        scheduler::run::<E>(context, &self.mode, stop).await;
    }

    async fn listen(&self) -> ! {
        let RunContext { store, signals, .. } = &self.context;
        let mut listeners = Vec::new();
        for wakeup in &self.wakeups {
            listeners.push(listen(&**wakeup, store.outbox(), store.db(), signals).boxed());
        }
        select_all(listeners).await.0
    }

    async fn run_background_tasks(&self) -> ! {
        let context = &self.context;
        let mut tasks = vec![
            self.restart_after_panics(|| {
                sweep::apply_retentions::<E>(context, &self.wakeups).boxed()
            }),
            self.restart_after_panics(|| sweep::prune_attempts(context).boxed()),
            self.restart_after_panics(|| match &self.mode {
                Mode::Direct(consumer) => monitor::measure_lag(context, &consumer.state).boxed(),
                Mode::Subscriptions(all) => subscriptions::monitor(context, &all.states).boxed(),
            }),
        ];
        if !context.options.retentions.deletes_published() {
            tasks.push(self.restart_after_panics(|| notices::warn_of_growth(context).boxed()));
        }
        if let Mode::Subscriptions(all) = &self.mode {
            tasks.push(
                self.restart_after_panics(|| subscriptions::clean_inboxes(context, all).boxed()),
            );
        }
        if telemetry::IS_ENABLED {
            tasks.push(self.restart_after_panics(|| monitor::export_health(context).boxed()));
            tasks.push(self.restart_after_panics(|| monitor::export_backlog(context).boxed()));
        }
        select_all(tasks).await.0
    }

    /// Runs a background task, and restarts it if it panics. sqlx panics on PostgreSQL's infinite
    /// timestamps, for example.
    fn restart_after_panics<'a>(
        &'a self,
        task: impl Fn() -> BoxFuture<'a, !> + Send + Sync + 'a,
    ) -> BoxFuture<'a, !> {
        Box::pin(async move {
            loop {
                let Err(_) = AssertUnwindSafe(task()).catch_unwind().await;
                tracing::error!(
                    name: "hare.poll_panicked",
                    outbox = self.context.store.outbox(),
                    "a background task of the relay panicked; restarting it in {RESTART_DELAY:?}"
                );
                tokio::time::sleep(RESTART_DELAY).await;
            }
        })
    }

    async fn signal_drained(&self, stop: &StopSignal) -> ! {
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
            telemetry::record_health(&self.context.health().snapshot());
        }
    }
}
