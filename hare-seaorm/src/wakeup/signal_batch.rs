//! Collects the signals for a writer's new events until they can be sent.

use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use sea_orm::{DbBackend, Statement};

use super::{OutboxWakeup, WakeupError};
use crate::logs::Chain;

/// How long a writer waits for one call of [`OutboxWakeup::signal`]. By then, relays with the
/// default poll interval have found the events anyway.
const SIGNAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Unsent signals: the topics of newly written events, grouped by the wakeup to signal.
#[derive(Default)]
pub(crate) struct SignalBatch(Vec<(Arc<dyn OutboxWakeup>, BTreeSet<String>)>);

impl std::fmt::Debug for SignalBatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list()
            .entries(self.0.iter().map(|(_, topics)| topics))
            .finish()
    }
}

impl SignalBatch {
    /// Adds topics to signal through `wakeup`. No topics stand for any topic, which includes all
    /// others. Wakeups are compared by pointer.
    pub(crate) fn add(
        &mut self,
        wakeup: &Arc<dyn OutboxWakeup>,
        topics: impl IntoIterator<Item = String>,
    ) {
        let mut topics = topics.into_iter().peekable();
        match self.0.iter_mut().find(|(it, _)| Arc::ptr_eq(it, wakeup)) {
            Some((_, existing)) if topics.peek().is_none() => existing.clear(),
            Some((_, existing)) if existing.is_empty() => {}
            Some((_, existing)) => existing.extend(topics),
            None => self.0.push((Arc::clone(wakeup), topics.collect())),
        }
    }

    /// Adds all signals of `other` to this batch.
    pub(crate) fn join(&mut self, other: Self) {
        for (wakeup, topics) in other.0 {
            self.add(&wakeup, topics);
        }
    }

    /// Signals each wakeup, one after the other.
    ///
    /// An error, a panic or a timeout is only logged, because the events are already committed and
    /// relays find them by polling.
    pub(crate) async fn send(self) {
        for (wakeup, topics) in self.0 {
            let topics: Vec<String> = topics.into_iter().collect();
            if let Err(error) = signal_guarded(&*wakeup, &topics).await {
                tracing::warn!(
                    name: "hare.signal_failed",
                    error = %Chain(&error), ?topics,
                    "failed to signal a wakeup; relays will find the events by polling"
                );
            }
        }
    }

    /// Returns the statements that a plain SeaORM transaction must run to notify relays on commit.
    ///
    /// Calls [`OutboxWakeup::in_transaction`] on every wakeup, which can have side effects. Only
    /// wakeups that go through the database return a statement. The in-process wakeup returns none,
    /// but makes its relays poll more often for a while.
    pub(crate) fn statements(&self, backend: DbBackend) -> Vec<Statement> {
        self.0
            .iter()
            .filter_map(|(wakeup, topics)| {
                wakeup.in_transaction(backend, &topics.iter().cloned().collect::<Vec<_>>())
            })
            .collect()
    }
}

/// Signals one wakeup, and converts a panic or a timeout into an error. The writer has already
/// committed, so a faulty wakeup must not crash or hang the writer.
async fn signal_guarded(wakeup: &dyn OutboxWakeup, topics: &[String]) -> Result<(), WakeupError> {
    let signal = AssertUnwindSafe(async { wakeup.signal(topics).await }).catch_unwind();
    // Wrap `sleep` in an async block, so that the timer is created only if `signal` does not
    // complete immediately. Most wakeups never need the timer.
    let timeout = async { tokio::time::sleep(SIGNAL_TIMEOUT).await };
    tokio::select! {
        biased;
        result = signal => result.unwrap_or_else(|_| Err(WakeupError::new("the wakeup panicked"))),
        () = timeout => {
            Err(WakeupError::new(format!("the signal timed out after {SIGNAL_TIMEOUT:?}")))
        }
    }
}

#[cfg(test)]
mod tests {
    use sea_orm::DatabaseConnection;
    use tokio::time::Instant;

    use super::*;
    use crate::wakeup::{InProcessWakeup, Signals};

    struct HangingWakeup;

    #[async_trait::async_trait]
    impl OutboxWakeup for HangingWakeup {
        async fn signal(&self, _: &[String]) -> Result<(), WakeupError> {
            std::future::pending().await
        }
        async fn listen(&self, _: &DatabaseConnection, _: &Signals) -> Result<(), WakeupError> {
            std::future::pending().await
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_hanging_wakeup_times_out_and_the_others_are_still_signalled() {
        let received = Signals::default();
        let in_process = Arc::new(InProcessWakeup::new());
        let db = DatabaseConnection::default();
        let mut batch = SignalBatch::default();
        let wakeups: [Arc<dyn OutboxWakeup>; 2] = [Arc::new(HangingWakeup), in_process.clone()];
        for wakeup in &wakeups {
            batch.add(wakeup, ["a".to_owned()]);
        }
        let start = Instant::now();
        tokio::select! {
            biased;
            ended = in_process.listen(&db, &received) => panic!("it listens for ever: {ended:?}"),
            () = batch.send() => {}
        }
        assert_eq!(start.elapsed().as_secs(), 5);
        assert!(received.take().await.topics.contains("a"));
    }
}
