//! Runs the futures of batches, in the current task or in tasks that do not outlive their batch.

use std::future::pending;

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, Next};
use futures_util::{FutureExt, StreamExt};
use tokio::task::JoinHandle;

use crate::delivery::StopSignal;

/// Raises its signal when it is dropped, even if its task panics or is aborted.
#[derive(Default)]
pub(in crate::relay) struct StopOnDrop(pub(in crate::relay) StopSignal);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.request();
    }
}

/// A set of futures, with a hidden one that never ends.
///
/// A `FuturesUnordered` wakes its task again whenever it has polled all its futures. With a single
/// future, that would double the wakeups of the relay.
pub(in crate::relay) struct FutureSet<'a, T>(FuturesUnordered<BoxFuture<'a, T>>);

impl<T: 'static> Default for FutureSet<'_, T> {
    fn default() -> Self {
        Self(FuturesUnordered::from_iter([pending().boxed()]))
    }
}

impl<'a, T> FutureSet<'a, T> {
    pub(in crate::relay) fn is_empty(&self) -> bool {
        self.0.len() == 1
    }

    pub(in crate::relay) fn push(&mut self, future: BoxFuture<'a, T>) {
        self.0.push(future);
    }

    /// Waits for a future to end, and never returns `None`. This method is cancel safe.
    pub(in crate::relay) fn next(&mut self) -> Next<'_, FuturesUnordered<BoxFuture<'a, T>>> {
        self.0.next()
    }
}

/// A spawned task, which is aborted when this value is dropped.
#[derive(Debug)]
pub(in crate::relay) struct OwnedTask(JoinHandle<()>);

impl OwnedTask {
    pub(in crate::relay) fn spawn(work: BoxFuture<'static, ()>) -> Self {
        Self(tokio::spawn(work))
    }

    /// Waits for the task to end, and resumes its panic.
    pub(in crate::relay) async fn join(mut self) {
        if let Err(error) = (&mut self.0).await
            && let Ok(panic) = error.try_into_panic()
        {
            std::panic::resume_unwind(panic);
        }
    }
}

/// Lets other threads run the task that this thread has just spawned.
///
/// tokio keeps the newest task in a slot from which no other thread takes it, and wakes none. If
/// this thread then blocked, that task would wait, and no thread might poll for I/O:
/// <https://github.com/tokio-rs/tokio/issues/4730>.
pub(in crate::relay) fn share_newest_task() {
    tokio::spawn(async {}.boxed());
}

impl From<JoinHandle<()>> for OwnedTask {
    fn from(task: JoinHandle<()>) -> Self {
        Self(task)
    }
}

impl Drop for OwnedTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}
