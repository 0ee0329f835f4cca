//! Runs the workers of one batch, in separate tasks or in the pipeline's own.

use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::blocking::Blocking;
use crate::relay::batch::task::{FutureSet, OwnedTask, share_newest_task};

/// The running workers. Dropping this value cancels them.
pub(super) struct Workers {
    spawns: bool,
    running: FutureSet<'static, ()>,
}

impl Workers {
    pub(super) fn new(spawns: bool) -> Self {
        let running = FutureSet::default();
        Self { spawns, running }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.running.is_empty()
    }

    pub(super) fn start(&mut self, workers: Vec<BoxFuture<'static, ()>>, blocking: &Arc<Blocking>) {
        let is_single = workers.len() == 1;
        for mut worker in workers {
            if self.spawns {
                let task = OwnedTask::spawn(Arc::clone(blocking).run(worker).boxed());
                worker = task.join().boxed();
            }
            self.running.push(worker);
        }
        if self.spawns && is_single {
            share_newest_task();
        }
    }

    /// Waits until at least one worker has ended.
    ///
    /// # Cancel safety
    /// This method is cancel safe.
    pub(super) async fn next(&mut self) {
        self.running.next().await;
        if self.spawns {
            while self.running.next().now_or_never().is_some() {}
        }
    }

    /// Lets the pipeline record outcomes between calls that run in its task and never wait.
    pub(super) async fn yield_if_inline(&mut self) {
        if !self.spawns {
            tokio::task::yield_now().await;
        }
    }
}
