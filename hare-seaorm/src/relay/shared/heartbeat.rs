//! Keeps the timers and I/O of a multi-threaded runtime running while one of its threads blocks.
//!
//! Only one idle thread of tokio polls for timers and I/O. If it then runs a task that blocks, the
//! others [stay parked](https://github.com/tokio-rs/tokio/issues/4730), and no lease is renewed. A
//! task that is spawned from outside wakes one of them, which then takes over the polling.
//!
//! Tested in `tests/relay/blocked_threads.rs`.

use std::sync::OnceLock;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use futures_util::FutureExt;
use tokio::runtime::{Handle, RuntimeFlavor};

/// A renewal is due after a third of the lease, and can need a heartbeat for each round trip.
const BEATS_PER_LEASE: u32 = 10;
const MIN_INTERVAL: Duration = Duration::from_millis(10);

/// The other receivers wait for the heartbeat too, however long the lease is.
const MAX_INTERVAL: Duration = Duration::from_secs(1);

/// A thread that periodically spawns an empty task. It ends when this value is dropped.
#[derive(Debug, Default)]
pub(in crate::relay) struct Heartbeat(OnceLock<mpsc::Sender<()>>);

impl Heartbeat {
    /// Starts the thread for the current runtime, unless it has been started or is of no use.
    pub(in crate::relay) fn start(&self, lease: Duration) {
        self.0.get_or_init(|| {
            let (running, dropped) = mpsc::channel();
            let runtime = Handle::current();
            if runtime.runtime_flavor() == RuntimeFlavor::CurrentThread {
                return running;
            }
            let interval = (lease / BEATS_PER_LEASE).clamp(MIN_INTERVAL, MAX_INTERVAL);
            let beat = move || {
                while dropped.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                    runtime.spawn(async {}.boxed());
                }
            };
            let thread = std::thread::Builder::new().name("hare-heartbeat".to_owned());
            if let Err(error) = thread.spawn(beat) {
                tracing::warn!(
                    name: "hare.heartbeat_not_started", %error,
                    "failed to start a thread; a delivery that blocks may let its leases expire"
                );
            }
            running
        });
    }
}
