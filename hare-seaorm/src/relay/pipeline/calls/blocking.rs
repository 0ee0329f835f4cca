//! Moves the workers of a delivery that blocks its thread to tokio's blocking pool.
//!
//! Such workers can occupy every thread of the runtime. tokio then checks I/O and timers only after
//! [61 polls](https://docs.rs/tokio/latest/tokio/runtime/struct.Builder.html#method.event_interval),
//! so outcomes would stay unrecorded and leases would expire.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, select};
use parking_lot::Mutex;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{Semaphore, oneshot};

use crate::relay::batch::task::OwnedTask;

/// The shortest poll that counts as blocking.
const MIN_BLOCKING_TIME: Duration = Duration::from_millis(20);

/// How long a delivery counts as blocking, as a multiple of the time for which it has blocked. A
/// thread that was merely preempted therefore has a brief effect.
const MEMORY_FACTOR: u32 = 50;
const MAX_MEMORY: Duration = Duration::from_secs(600);

/// The threads of the blocking pool that all relays may use. The application needs the rest, and so
/// do the calls themselves, for files and DNS.
static THREADS: Semaphore = Semaphore::const_new(64);

/// The time until which a pipeline's delivery counts as blocking.
#[derive(Default)]
pub(super) struct Blocking(Mutex<Option<Instant>>);

impl Blocking {
    /// Runs a worker, on the blocking pool if the delivery has blocked recently.
    ///
    /// # Cancel safety
    /// If cancelled, the worker is cancelled too.
    pub(super) async fn run(self: Arc<Self>, mut worker: BoxFuture<'static, ()>) {
        let is_blocking = self.0.lock().is_some_and(|until| Instant::now() < until)
            && Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread;
        let worker = poll_fn(move |cx| {
            let started_at = Instant::now();
            let poll = worker.poll_unpin(cx);
            self.record_poll(started_at.elapsed());
            poll
        });
        let Some(Ok(thread)) = is_blocking.then(|| THREADS.try_acquire()) else {
            return worker.await;
        };
        let (_cancel_on_drop, cancelled) = oneshot::channel::<()>();
        let task = tokio::task::spawn_blocking(move || {
            Handle::current().block_on(select(cancelled, worker));
            drop(thread);
        });
        OwnedTask::from(task).join().await;
    }

    fn record_poll(&self, duration: Duration) {
        if duration >= MIN_BLOCKING_TIME {
            let mut until = self.0.lock();
            *until = Some(Instant::now() + MAX_MEMORY.min(MEMORY_FACTOR * duration)).max(*until);
        }
    }
}
