//! A task that does not outlive its batch.

use futures_util::future::BoxFuture;
use tokio::task::JoinHandle;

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
