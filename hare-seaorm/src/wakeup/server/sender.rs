//! Buffers the signals of many writers after their commits, and sends them in a few messages from a
//! background task.
//!
//! Invariants:
//!
//! - A writer never waits for a message to be sent, and never fails because sending failed.
//! - However the background task ends, the next signal starts a new one.

use std::error::Error as StdError;
use std::mem::DropGuard;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use sea_orm::DbErr;
use tokio::runtime::Handle;

use crate::connection::run_to_completion;
use crate::logs::Chain;
use crate::wakeup::{PendingSignals, WakeupError};

/// How long signals are buffered before they are sent.
const LINGER: Duration = Duration::from_millis(5);

/// The timeout for sending one message.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);

/// The maximum number of topics in one message. If more topics are buffered, the message names
/// none, which wakes every relay.
const MAX_TOPICS: usize = 1_000;

/// A client for the database or broker that carries signals to listeners.
#[async_trait::async_trait]
pub(super) trait Transport: Send + Sync + 'static {
    /// Notifies the listeners of `channel` that these topics have new events.
    ///
    /// An empty slice means that any topic may have new events.
    async fn notify(&self, channel: &str, topics: &[String]) -> Result<(), WakeupError>;

    /// Closes the connections that this transport opened. The next use reopens them.
    async fn close(&self) {}
}

/// Buffers signals and sends them through a [`Transport`] in the background.
pub(super) struct Sender<T> {
    pub(super) transport: T,
    /// The channel, exchange or Kafka topic that signals are sent to.
    pub(super) channel: String,
    buffer: Mutex<Buffer>,
    /// Held while a message is in flight, so that `close` waits for that message before it closes
    /// the transport.
    flush_lock: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct Buffer {
    pending: PendingSignals,
    /// Whether a background task exists that will send `pending`. A sender has at most one.
    has_task: bool,
}

impl<T: Transport> Sender<T> {
    pub(super) fn new(transport: T, channel: String) -> Arc<Self> {
        Arc::new(Self {
            transport,
            channel,
            buffer: Mutex::default(),
            flush_lock: tokio::sync::Mutex::default(),
        })
    }

    /// Buffers the topics, and spawns a task to send them unless one is already running.
    ///
    /// An empty slice means that any topic may have new events.
    ///
    /// # Errors
    /// Fails if it is called outside a Tokio runtime.
    pub(super) fn signal(self: &Arc<Self>, topics: &[String]) -> Result<(), WakeupError> {
        let runtime = Handle::try_current().map_err(WakeupError::new)?;
        if self.add_to_buffer(topics) {
            // If a panic or a runtime shutdown drops the task early, the next signal must start a
            // new one.
            let sender = DropGuard::new(Arc::clone(self), |it| it.buffer.lock().has_task = false);
            runtime.spawn(async move {
                sender.flush_until_empty().await;
                // From now on, the flag may belong to a newer task.
                DropGuard::dismiss(sender);
            });
        }
        Ok(())
    }

    /// Sends the buffered signals, then closes the transport.
    ///
    /// # Cancel safety
    /// The work runs in a separate task, and completes even if this future is dropped.
    pub(super) async fn close(self: &Arc<Self>) {
        let sender = Arc::clone(self);
        let closed = run_to_completion(async move {
            sender.flush().await;
            sender.transport.close().await;
            Ok::<_, DbErr>(())
        });
        if let Err(error) = closed.await {
            tracing::warn!(
                name: "hare.notification_lost",
                error = %Chain(&error),
                "failed to close the wakeup; buffered notifications may not have been sent"
            );
        }
    }

    /// Adds topics to the buffer. Returns true if the caller must spawn a task to send them,
    /// because none exists. Beyond [`MAX_TOPICS`], the buffered topics collapse into "any topic".
    fn add_to_buffer(&self, topics: &[String]) -> bool {
        let mut buffer = self.buffer.lock();
        buffer.pending.add(topics);
        if buffer.pending.topics.len() > MAX_TOPICS {
            buffer.pending.any = true;
        }
        if buffer.pending.any {
            // Clear the topics, because `flush` sends them as they are, and only an empty list
            // means "any topic".
            buffer.pending.topics.clear();
        }
        !std::mem::replace(&mut buffer.has_task, true)
    }

    /// Waits for [`LINGER`] and flushes, repeatedly, until the buffer is empty after a flush.
    async fn flush_until_empty(&self) {
        loop {
            tokio::time::sleep(LINGER).await;
            self.flush().await;
            // Check the buffer and clear the flag under one lock. If the lock were released in
            // between, a signal that arrived then would have no task to send it.
            let mut buffer = self.buffer.lock();
            buffer.has_task = !buffer.pending.is_empty();
            if !buffer.has_task {
                return;
            }
        }
    }

    /// Sends the buffered signals, if there are any, as one message.
    ///
    /// A failure is only logged, because the events are already committed and relays find them by
    /// polling.
    async fn flush(&self) {
        let _flush_guard = self.flush_lock.lock().await;
        let pending = std::mem::take(&mut self.buffer.lock().pending);
        if pending.is_empty() {
            return;
        }
        let topics = Vec::from_iter(pending.topics);
        let request = self.transport.notify(&self.channel, &topics);
        let timeout_message =
            || format!("sending the notification timed out after {SEND_TIMEOUT:?}");
        if let Err(error) = with_timeout(SEND_TIMEOUT, request, timeout_message).await {
            tracing::warn!(
                name: "hare.notification_failed",
                error = %Chain(&error),
                channel = self.channel.as_str(),
                "relays could not be notified; they will find the events by polling"
            );
        }
    }
}

/// Waits at most `timeout` for `request`, and wraps its error in a [`WakeupError`].
///
/// On a timeout, drops `request` and returns an error with the text from `timeout_message`.
pub(super) async fn with_timeout<T, E: StdError + Send + Sync + 'static>(
    timeout: Duration,
    request: impl Future<Output = Result<T, E>>,
    timeout_message: impl FnOnce() -> String,
) -> Result<T, WakeupError> {
    match tokio::time::timeout(timeout, request).await {
        Ok(result) => result.map_err(WakeupError::new),
        Err(_) => Err(WakeupError::new(timeout_message())),
    }
}
