//! The handle to a running relay, and the task behind it.

use std::sync::{Arc, Weak};

use tokio::runtime::Handle;
use tokio::task::AbortHandle;

use crate::delivery::StopSignal;
use crate::relay::batch::task::StopOnDrop;
use crate::relay::shared::health::{HealthSource, RelayHealth};

/// A handle to a running relay.
///
/// Call [`stop`](Self::stop) before the process exits. Dropping the last handle without calling
/// `stop` aborts the relay immediately, and its events wait until their leases expire.
#[derive(Debug, Clone)]
#[must_use = "dropping the handle aborts the relay"]
pub struct RelayHandle {
    run: Arc<Run>,
}

#[derive(Debug)]
struct Run {
    stop: StopSignal,
    ended: StopSignal,
    task: AbortHandle,
    health: HealthSource,
}

impl RelayHandle {
    /// Returns the relay's health immediately, without a query.
    ///
    /// ```
    /// # fn check(relay: hare_seaorm::RelayHandle) {
    /// let health = relay.health();
    /// for receiver in &health.receivers {
    ///     println!("{}: {:?}, lag {:?}", receiver.name, receiver.state, receiver.lag);
    /// }
    /// let status = if health.is_healthy { 200 } else { 503 };
    /// # let _ = status;
    /// # }
    /// ```
    #[doc(alias = "healthz", alias = "status")]
    pub fn health(&self) -> RelayHealth {
        self.run.health.snapshot()
    }

    /// Shuts the relay down gracefully and waits until it has stopped.
    ///
    /// The relay finishes and records the sends in flight, releases its remaining leases, stops
    /// listening for wakeups and closes the delivery. An idle relay stops immediately. If you call
    /// `stop` again, it only waits for the same shutdown.
    ///
    /// The relay does not drain the outbox first. Pending events stay in the table for another
    /// relay or the next start.
    ///
    /// After the sends have finished, the relay waits about 5 s for the database, and 10 s at most.
    /// Events whose outcomes are not recorded by then are delivered again when their leases expire.
    /// If the sends, the observer and closing the delivery all hang too, `stop` returns after 10 s
    /// plus three times the longest
    /// [`delivery_timeout`](crate::relay::OutboxRelay::delivery_timeout).
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is cancelled, the relay still shuts down and records its
    /// outcomes.
    #[doc(alias = "graceful shutdown", alias = "shutdown")]
    pub async fn stop(&self) {
        self.run.stop.request();
        self.run.ended.requested().await;
    }
}

impl Drop for Run {
    /// Aborts the task, unless it is shutting down and must still record the outcomes of its sends.
    fn drop(&mut self) {
        if !self.stop.is_requested() {
            self.task.abort();
        }
    }
}

/// The most recent run of a relay. It is tracked so that two runs never overlap.
#[derive(Debug, Default)]
pub(in crate::relay) struct LastRun {
    run: Weak<Run>,
    ended: Option<StopSignal>,
}

impl LastRun {
    /// Returns a handle to the active run. If there is none, spawns a new run, which starts after
    /// the previous one has ended.
    pub(in crate::relay) fn join_or_spawn<F>(
        &mut self,
        runtime: &Handle,
        health: HealthSource,
        run: impl FnOnce(StopSignal) -> F,
    ) -> RelayHandle
    where
        F: Future<Output = ()> + Send + 'static,
    {
        if let Some(run) = self.run.upgrade()
            && !run.stop.is_requested()
            && !run.ended.is_requested()
        {
            return RelayHandle { run };
        }
        let stop = StopSignal::default();
        let ended = StopSignal::default();
        let running = run(stop.clone());
        let end_guard = StopOnDrop(ended.clone());
        let previous_ended = self.ended.replace(ended.clone());
        let task = runtime.spawn(async move {
            let _end_guard = end_guard;
            if let Some(previous_ended) = previous_ended {
                previous_ended.requested().await;
            }
            running.await;
        });
        let task = task.abort_handle();
        let run = Arc::new(Run {
            stop,
            ended,
            task,
            health,
        });
        self.run = Arc::downgrade(&run);
        RelayHandle { run }
    }
}
