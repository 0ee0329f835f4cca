//! Runs the futures of a relay's queues and starts, which borrow from the run, in one task.

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use tokio::sync::mpsc;

/// Adds futures to a running set.
pub(super) struct Tasks<'r>(mpsc::UnboundedSender<BoxFuture<'r, ()>>);

impl<'r> Tasks<'r> {
    /// Creates a set, and the future that runs it. That future ends once the set has been dropped
    /// and all its tasks have ended.
    pub(super) fn new() -> (Self, BoxFuture<'r, ()>) {
        let (sender, mut receiver) = mpsc::unbounded_channel();
        let driver = async move {
            let mut tasks = FuturesUnordered::new();
            loop {
                tokio::select! {
                    Some(task) = receiver.recv() => tasks.push(task),
                    Some(()) = tasks.next() => {}
                    else => return,
                }
            }
        };
        (Self(sender), driver.boxed())
    }

    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'r) {
        // The driver outlives the set.
        drop(self.0.send(task.boxed()));
    }
}
