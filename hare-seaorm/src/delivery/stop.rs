//! The signal that starts the graceful shutdown of a relay.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

/// A stop request that all tasks of a running relay can observe.
///
/// Clones share their state. A request cannot be withdrawn.
#[derive(Debug, Clone, Default)]
pub(crate) struct StopSignal(Arc<watch::Sender<bool>>);

impl StopSignal {
    /// Requests the stop and wakes all tasks that wait for it.
    pub(crate) fn request(&self) {
        self.0.send_replace(true);
    }

    pub(crate) fn is_requested(&self) -> bool {
        *self.0.borrow()
    }

    /// Returns a receiver whose value becomes `true` when the stop is requested.
    pub(crate) fn subscribe(&self) -> watch::Receiver<bool> {
        self.0.subscribe()
    }

    /// Waits until the stop is requested. Returns immediately if it already is.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub(crate) async fn requested(&self) {
        let mut receiver = self.0.subscribe();
        // `wait_for` fails only if the sender is dropped, and `self` keeps it alive.
        drop(receiver.wait_for(|requested| *requested).await);
    }

    /// Awaits `work`, but for at most `grace` after the stop is requested. Returns `None` if `work`
    /// was cancelled.
    pub(crate) async fn with_grace<T>(
        &self,
        grace: Duration,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let expired = async {
            self.requested().await;
            tokio::time::sleep(grace).await;
        };
        tokio::select! {
            biased;
            output = work => Some(output),
            () = expired => None,
        }
    }
}
