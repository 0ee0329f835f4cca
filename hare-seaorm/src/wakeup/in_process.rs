//! Wakes the relays of this process, from any thread and any runtime.

use std::mem::DropGuard;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use sea_orm::{DatabaseConnection, DbBackend, Statement};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::signals::Signals;
use super::{OutboxWakeup, WakeupError};

/// The delay of the first poll after a write in a plain SeaORM transaction, whose commit the
/// library cannot observe. It is also the minimum interval between the following polls.
const MIN_POLL_DELAY: Duration = Duration::from_millis(25);

/// How long the extra polls continue after a write in a plain transaction. A later commit is found
/// at the relay's regular poll interval.
const MAX_POLLING_PERIOD: Duration = Duration::from_secs(60);

/// Wakes the relays of this process immediately after a commit.
///
/// This is the default wakeup of the built-in outbox. Relays in other processes are not notified,
/// and find the events at their next poll.
///
/// The library cannot observe the commit of a plain SeaORM transaction. After a write in one,
/// relays poll after 25 ms and then at growing intervals, for up to a minute. If the transaction
/// commits in that time, the delay until the next poll is at most 25 ms or half of the
/// transaction's duration, whichever is longer.
#[derive(Debug, Default)]
pub struct InProcessWakeup {
    /// A `std` mutex, because `parking_lot`'s is not `RefUnwindSafe`.
    listeners: Mutex<Vec<Listener>>,
}

impl InProcessWakeup {
    /// Creates a wakeup with no listeners.
    pub fn new() -> Self {
        Self::default()
    }
}

/// A relay that is listening to this wakeup.
#[derive(Debug, Clone)]
struct Listener {
    signals: Signals,
    /// Notified on each write in a plain SeaORM transaction.
    uncommitted_write: Arc<Notify>,
}

impl Listener {
    /// After each write in a plain transaction, wakes the relay at growing intervals for up to
    /// [`MAX_POLLING_PERIOD`], so that the relay notices the commit. A new write restarts the
    /// period and the intervals, but never postpones the next poll. Never returns.
    async fn poll_for_commits(&self) -> ! {
        loop {
            self.uncommitted_write.notified().await;
            let mut written_at = Instant::now();
            let mut next_poll_at = written_at + MIN_POLL_DELAY;
            while next_poll_at < written_at + MAX_POLLING_PERIOD {
                tokio::select! {
                    // Check the timer first, so that a steady stream of writes cannot starve it.
                    biased;
                    () = tokio::time::sleep_until(next_poll_at) => {
                        self.signals.merge(&[]);
                        next_poll_at += MIN_POLL_DELAY.max((next_poll_at - written_at) / 2);
                    }
                    () = self.uncommitted_write.notified() => {
                        written_at = Instant::now();
                        next_poll_at = next_poll_at.min(written_at + MIN_POLL_DELAY);
                    }
                }
            }
        }
    }
}

#[async_trait::async_trait]
impl OutboxWakeup for InProcessWakeup {
    async fn signal(&self, topics: &[String]) -> Result<(), WakeupError> {
        for listener in self.listeners.lock().iter() {
            listener.signals.merge(topics);
        }
        Ok(())
    }

    /// Makes every listening relay poll more often for up to a minute, so that it notices the
    /// commit soon. Returns no statement, because this wakeup does not use the database.
    fn in_transaction(&self, _backend: DbBackend, _topics: &[String]) -> Option<Statement> {
        for listener in self.listeners.lock().iter() {
            listener.uncommitted_write.notify_one();
        }
        None
    }

    async fn listen(&self, _db: &DatabaseConnection, signals: &Signals) -> Result<(), WakeupError> {
        let listener = Listener {
            signals: signals.clone(),
            uncommitted_write: Arc::default(),
        };
        self.listeners.lock().push(listener.clone());
        // Unregisters the listener when this future is dropped.
        let _registered = DropGuard::new(&self.listeners, |listeners| {
            listeners.lock().retain(|it| !it.signals.is_same(signals));
        });
        match listener.poll_for_commits().await {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs `writes` and listens for `duration`. Returns the time of each signal, in milliseconds.
    async fn signal_times(duration: Duration, writes: impl AsyncFn(&InProcessWakeup)) -> Vec<u128> {
        let wakeup = InProcessWakeup::new();
        let signals = Signals::default();
        let db = DatabaseConnection::default();
        let start = Instant::now();
        let mut times = Vec::new();
        let receiving = async {
            loop {
                signals.take().await;
                times.push(start.elapsed().as_millis());
            }
        };
        let writing = async {
            writes(&wakeup).await;
            std::future::pending::<()>().await;
        };
        tokio::select! {
            biased;
            ended = wakeup.listen(&db, &signals) => panic!("it listens for ever: {ended:?}"),
            () = writing => {}
            () = receiving => {}
            () = tokio::time::sleep(duration) => {}
        }
        times
    }

    #[tokio::test(start_paused = true)]
    async fn polls_for_an_unobserved_commit_back_off() {
        let write = async |wakeup: &InProcessWakeup| {
            assert!(wakeup.in_transaction(DbBackend::Sqlite, &[]).is_none());
        };
        let times = signal_times(Duration::from_hours(1), write).await;
        assert_eq!(times[..6], [25, 50, 75, 113, 169, 254]);
        assert!(times.len() == 19 && times[18] < 60_000, "{times:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn frequent_writes_do_not_postpone_polls() {
        let writes = async |wakeup: &InProcessWakeup| {
            for _ in 0..1_000 {
                wakeup.in_transaction(DbBackend::Sqlite, &[]);
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        let times = signal_times(Duration::from_secs(1), writes).await;
        assert!((30..=40).contains(&times.len()), "{times:?}");
    }
}
