//! Replays all delivered events repeatedly during a campaign.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use hare_seaorm::MemoryDelivery;
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::outbox::Model;
use tokio::task::JoinHandle;

#[derive(Debug)]
pub(crate) struct Replaying {
    should_stop: Arc<AtomicBool>,
    task: JoinHandle<usize>,
}

impl Replaying {
    /// Starts replaying `queue`, which is the outbox or a subscription.
    pub(crate) fn start(queue: OutboxAdmin) -> Self {
        let should_stop = Arc::new(AtomicBool::new(false));
        Self {
            task: tokio::spawn(replay_repeatedly(queue, Arc::clone(&should_stop))),
            should_stop,
        }
    }

    /// Stops replaying, and returns the number of complete replays.
    pub(crate) async fn stop(self) -> usize {
        self.should_stop.store(true, Ordering::Relaxed);
        self.task.await.unwrap()
    }
}

async fn replay_repeatedly(queue: OutboxAdmin, should_stop: Arc<AtomicBool>) -> usize {
    let mut times = 0;
    while !should_stop.load(Ordering::Relaxed) {
        replay_all(&queue).await;
        times += 1;
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    times
}

/// Replays and returns all delivered events, and asserts their order per key. An interrupted replay
/// resumes from its last position.
pub(crate) async fn replay_all(queue: &OutboxAdmin) -> Vec<Model> {
    let receiver = MemoryDelivery::new();
    let relay = queue.relay_to(receiver.clone()).batch_size(500);
    let mut last = 0;
    while let Err(error) = relay
        .replay()
        .to_another_receiver()
        .sequences(last + 1..)
        .on_progress(|progress| last = progress.last())
        .await
    {
        let is_transient = matches!(
            error,
            hare_seaorm::Error::Database { .. } | hare_seaorm::Error::Retryable { .. }
        );
        assert!(
            is_transient || error.to_string().contains("a cleanup has overtaken"),
            "{error:?}"
        );
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let events = receiver.take();
    let mut last_by_key = HashMap::new();
    for event in &events {
        if let Some(key) = &event.ordering_key {
            let before = last_by_key.insert(key, event.sequence);
            assert!(
                before < Some(event.sequence),
                "`{key}` is out of order at {}",
                event.sequence
            );
        }
    }
    events
}
