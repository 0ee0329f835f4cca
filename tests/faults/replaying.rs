//! A receiver that wants everything again, over and over.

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
    is_over: Arc<AtomicBool>,
    task: JoinHandle<usize>,
}

impl Replaying {
    /// Starts replaying `queue`, which is the outbox or a subscription.
    pub(crate) fn start(queue: OutboxAdmin) -> Self {
        let is_over = Arc::new(AtomicBool::new(false));
        Self {
            task: tokio::spawn(again_and_again(queue, Arc::clone(&is_over))),
            is_over,
        }
    }

    /// How often it got everything.
    pub(crate) async fn stop(self) -> usize {
        self.is_over.store(true, Ordering::Relaxed);
        self.task.await.unwrap()
    }
}

async fn again_and_again(queue: OutboxAdmin, is_over: Arc<AtomicBool>) -> usize {
    let mut times = 0;
    while !is_over.load(Ordering::Relaxed) {
        everything(&queue).await;
        times += 1;
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    times
}

/// All events that were delivered, in order per key. A replay that was cut goes on where it was.
pub(crate) async fn everything(queue: &OutboxAdmin) -> Vec<Model> {
    let receiver = MemoryDelivery::new();
    let relay = queue.relay_to(receiver.clone()).batch_size(500);
    let mut last = 0;
    while let Err(error) = relay
        .replay()
        .sequences(last + 1..)
        .on_progress(|so_far| last = so_far.last())
        .await
    {
        assert!(
            matches!(
                error,
                hare_seaorm::Error::Database { .. } | hare_seaorm::Error::Retryable { .. }
            ),
            "{error:?}"
        );
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let events = receiver.take();
    let mut of_keys = HashMap::new();
    for event in &events {
        if let Some(key) = &event.ordering_key {
            let before = of_keys.insert(key, event.sequence);
            assert!(
                before < Some(event.sequence),
                "`{key}` is out of order at {}",
                event.sequence
            );
        }
    }
    events
}
