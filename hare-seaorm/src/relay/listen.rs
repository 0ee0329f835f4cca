//! Runs a wakeup's listener, restarts it after failures, and signals the relays that listen.

use std::cmp::Ordering;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use sea_orm::DatabaseConnection;
use tokio::time::Instant;

use crate::backoff::Backoff;
use crate::logs::Chain;
use crate::wakeup::{OutboxWakeup, SignalBatch, Signals, WakeupError};

/// The delay before restarting the listener after each of the first consecutive failures.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(4));

/// The number of consecutive failures after which the relay relies on polling.
const MAX_FAILURES: u32 = 5;

/// The delay between restarts after [`MAX_FAILURES`].
const FALLBACK_RESTART_DELAY: Duration = Duration::from_secs(60);

/// A listener that ran for this long was healthy, so its failure resets the backoff.
const MIN_HEALTHY_UPTIME: Duration = Duration::from_secs(60);

/// Runs the listener forever, and restarts it with backoff when it fails. After five consecutive
/// failures, the relay falls back to polling and restarts the listener once a minute.
///
/// # Cancel safety
/// This function is cancel safe. Dropping the future unsubscribes.
pub(crate) async fn listen(
    wakeup: &dyn OutboxWakeup,
    outbox: &'static str,
    db: &DatabaseConnection,
    signals: &Signals,
) -> ! {
    let mut failures = 0;
    loop {
        let started = Instant::now();
        let listening = AssertUnwindSafe(wakeup.listen(db, signals));
        let error = match listening.catch_unwind().await {
            Ok(Err(error)) => error,
            Ok(Ok(())) => WakeupError::new("the listener exited unexpectedly"),
            Err(_) => WakeupError::new("the listener panicked"),
        };
        if started.elapsed() >= MIN_HEALTHY_UPTIME {
            failures = 0;
        }
        failures += 1;
        tokio::time::sleep(report_failure(failures, outbox, &error)).await;
        // Signals were missed while the listener was down, so any topic may have new events.
        signals.merge(&[]);
    }
}

/// Logs a listener failure, and returns the delay before the restart.
fn report_failure(failures: u32, outbox: &'static str, error: &WakeupError) -> Duration {
    let error = tracing::field::display(Chain(error));
    match failures.cmp(&MAX_FAILURES) {
        Ordering::Less => {
            let wait = BACKOFF.delay(failures);
            tracing::warn!(
                name: "hare.listener_failed",
                outbox, error,
                "the wakeup listener failed; retrying in {wait:?}"
            );
            wait
        }
        Ordering::Equal => {
            tracing::error!(
                name: "hare.listener_given_up",
                outbox,
                error,
                failures,
                "the wakeup listener failed {failures} times in a row; falling back to polling and \
                 retrying every minute"
            );
            FALLBACK_RESTART_DELAY
        }
        Ordering::Greater => {
            tracing::debug!(
                name: "hare.listener_still_failing",
                outbox, error,
                "the wakeup listener is still failing"
            );
            FALLBACK_RESTART_DELAY
        }
    }
}

/// Wakes every relay that listens to these wakeups, regardless of its topics. Skips wakeups that do
/// not support this database.
pub(super) async fn wake(db: &DatabaseConnection, wakeups: &[Arc<dyn OutboxWakeup>]) {
    let backend = db.get_database_backend();
    let mut signals = SignalBatch::default();
    for wakeup in wakeups.iter().filter(|it| it.check(backend).is_ok()) {
        signals.add(wakeup, []);
    }
    signals.send().await;
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use tracing::span::{Attributes, Id, Record};
    use tracing::{Event, Level, Metadata, Subscriber};

    use super::*;

    /// A wakeup whose listener always fails after `uptime`. It records the time of each start.
    #[derive(Default)]
    struct FailingWakeup {
        uptime: Duration,
        panics: bool,
        starts: Mutex<Vec<Instant>>,
    }

    #[async_trait::async_trait]
    impl OutboxWakeup for FailingWakeup {
        async fn signal(&self, _: &[String]) -> Result<(), WakeupError> {
            Ok(())
        }
        async fn listen(&self, _: &DatabaseConnection, _: &Signals) -> Result<(), WakeupError> {
            self.starts.lock().unwrap().push(Instant::now());
            tokio::time::sleep(self.uptime).await;
            assert!(!self.panics, "a bug in a custom wakeup");
            Err(WakeupError::new("refused"))
        }
    }

    /// Records the level of each log event.
    #[derive(Clone, Default)]
    struct Levels(Arc<Mutex<Vec<Level>>>);

    impl Subscriber for Levels {
        fn enabled(&self, metadata: &Metadata<'_>) -> bool {
            metadata.target().starts_with("hare_seaorm")
        }
        fn new_span(&self, _: &Attributes<'_>) -> Id {
            Id::from_u64(1)
        }
        fn record(&self, _: &Id, _: &Record<'_>) {}
        fn record_follows_from(&self, _: &Id, _: &Id) {}
        fn event(&self, event: &Event<'_>) {
            self.0.lock().unwrap().push(*event.metadata().level());
        }
        fn enter(&self, _: &Id) {}
        fn exit(&self, _: &Id) {}
    }

    /// Runs the listener for `time`. Returns its start times in milliseconds, and the logged
    /// levels.
    async fn listen_for(time: Duration, wakeup: FailingWakeup) -> (Vec<u128>, Vec<Level>) {
        let levels = Levels::default();
        let _logged = tracing::subscriber::set_default(levels.clone());
        let start = Instant::now();
        let db = DatabaseConnection::default();
        let signals = Signals::default();
        let listening = listen(&wakeup, "hare_outbox", &db, &signals);
        assert!(tokio::time::timeout(time, listening).await.is_err());
        let starts = wakeup.starts.into_inner().unwrap();
        let starts = starts.iter().map(|at| (*at - start).as_millis()).collect();
        let levels = levels.0.lock().unwrap().clone();
        (starts, levels)
    }

    #[tokio::test(start_paused = true)]
    async fn listener_restarts_once_a_minute_after_five_failures() {
        let (starts, levels) = listen_for(Duration::from_secs(130), FailingWakeup::default()).await;
        assert_eq!(starts, [0, 500, 1_500, 3_500, 7_500, 67_500, 127_500]);
        let count = |level| levels.iter().filter(|logged| **logged == level).count();
        assert_eq!((count(Level::WARN), count(Level::ERROR)), (4, 1));
    }

    #[tokio::test(start_paused = true)]
    async fn listener_panic_counts_as_a_failure() {
        let panicking = FailingWakeup {
            panics: true,
            ..FailingWakeup::default()
        };
        let (starts, levels) = listen_for(Duration::from_secs(3), panicking).await;
        assert_eq!(starts, [0, 500, 1_500]);
        assert_eq!(levels, [Level::WARN; 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_minute_of_uptime_resets_the_backoff() {
        let long_lived = FailingWakeup {
            uptime: Duration::from_secs(60),
            ..FailingWakeup::default()
        };
        let (starts, levels) = listen_for(Duration::from_secs(700), long_lived).await;
        assert_eq!(
            starts.len(),
            12,
            "half a second after each minute: {starts:?}"
        );
        assert!(levels.iter().all(|level| *level == Level::WARN));
    }

    #[tokio::test(start_paused = true)]
    async fn restart_signals_all_topics() {
        let wakeup = FailingWakeup::default();
        let db = DatabaseConnection::default();
        let signals = Signals::default();
        let received = tokio::select! {
            never = listen(&wakeup, "hare_outbox", &db, &signals) => match never {},
            received = tokio::time::timeout(Duration::from_secs(1), signals.take()) => received,
        };
        assert!(received.is_ok_and(|pending| pending.any));
    }
}
