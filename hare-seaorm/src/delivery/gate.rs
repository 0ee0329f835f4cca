//! Makes the batches of one pipeline start in order, while letting them overlap at the end.
//!
//! There is a single [`BatchPermit`], and a batch must hold it to start. A delivery can drop the
//! permit as soon as it has started its last send. The delivery's `deliver_batch` call is then
//! *draining*: the call only waits for responses. The next batch can start in the meantime, so one
//! slow send does not stall the pipeline.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Issues the [`BatchPermit`] to one batch at a time.
#[derive(Debug)]
pub(crate) struct BatchGate {
    /// Has a single permit.
    batch_semaphore: Arc<Semaphore>,
    send_semaphores: Arc<SendSemaphores>,
}

impl BatchGate {
    /// Creates a gate that allows each delivery `concurrency` sends in flight, across all batches.
    pub(crate) fn new(concurrency: usize) -> Self {
        Self {
            batch_semaphore: Arc::new(Semaphore::new(1)),
            send_semaphores: Arc::new(SendSemaphores {
                concurrency,
                by_delivery: Mutex::default(),
            }),
        }
    }

    /// Waits until all earlier batches have released the permit, and returns it.
    ///
    /// Callers are served in FIFO order. The result is always `Some`, because the semaphore is
    /// never closed.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, but a cancelled caller loses its position in the queue.
    pub(crate) async fn acquire(&self) -> Option<BatchPermit> {
        let permit = Arc::clone(&self.batch_semaphore)
            .acquire_owned()
            .await
            .ok()?;
        Some(BatchPermit {
            _permit: Arc::new(permit),
            send_semaphores: Arc::clone(&self.send_semaphores),
        })
    }

    /// Returns the number of `deliver_batch` calls that have started all their sends and only wait
    /// for responses, capped at the concurrency limit.
    ///
    /// The relay may have this many additional batches in flight. Returns 0 while a batch holds the
    /// [`BatchPermit`], because that batch still has sends to start.
    pub(crate) fn draining_calls(&self) -> usize {
        if self.batch_semaphore.available_permits() == 0 {
            return 0;
        }
        // Each call keeps the `Arc` from `BatchPermit::send_semaphore` until the call returns. So a
        // semaphore's reference count is its number of calls, plus one for `by_delivery`.
        let by_delivery = self.send_semaphores.by_delivery.lock();
        let calls: usize = by_delivery
            .values()
            .map(|semaphore| Arc::strong_count(semaphore) - 1)
            .sum();
        calls.min(self.send_semaphores.concurrency)
    }
}

/// The permission for a batch to start sends. The next batch waits until all clones are dropped.
///
/// A delivery drops the permit when it has started its last send, or at the latest when its call
/// returns.
#[derive(Debug, Clone)]
pub(crate) struct BatchPermit {
    _permit: Arc<OwnedSemaphorePermit>,
    send_semaphores: Arc<SendSemaphores>,
}

impl BatchPermit {
    /// Waits until a send can start without queuing behind earlier batches, and returns how many
    /// can.
    ///
    /// The result stays valid while the permit is held, because no other batch starts sends.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub(crate) async fn free_sends(&self) -> usize {
        let semaphores = Vec::from_iter(self.send_semaphores.by_delivery.lock().values().cloned());
        let mut free = self.send_semaphores.concurrency;
        for semaphore in semaphores {
            drop(semaphore.acquire().await);
            free = free.min(semaphore.available_permits());
        }
        free.max(1)
    }

    /// Returns the semaphore that limits the sends in flight of the delivery at `delivery_address`.
    ///
    /// The delivery must keep the `Arc` until its `deliver_batch` call returns, because
    /// [`BatchGate::draining_calls`] counts each such `Arc` as one unfinished call.
    pub(super) fn send_semaphore(&self, delivery_address: usize) -> Arc<Semaphore> {
        let mut by_delivery = self.send_semaphores.by_delivery.lock();
        let semaphore = by_delivery
            .entry(delivery_address)
            .or_insert_with(|| Arc::new(Semaphore::new(self.send_semaphores.concurrency)));
        Arc::clone(semaphore)
    }
}

/// The semaphores that limit the sends in flight.
///
/// A pipeline normally has one delivery. It has several if a router is wrapped in a single
/// receiver. Each then has a separate semaphore, so that one that hangs cannot starve the others.
#[derive(Debug)]
struct SendSemaphores {
    /// The number of permits of each semaphore.
    concurrency: usize,
    /// The key is the memory address of the delivery.
    by_delivery: Mutex<HashMap<usize, Arc<Semaphore>>>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_call_is_draining_after_it_drops_the_permit() {
        let gate = BatchGate::new(2);
        let permit = gate.acquire().await.unwrap();
        let semaphore = permit.send_semaphore(1);
        assert_eq!(gate.draining_calls(), 0);
        drop(permit);
        assert_eq!(gate.draining_calls(), 1);
        let next_permit = gate.acquire().await;
        assert_eq!(gate.draining_calls(), 0);
        drop((semaphore, next_permit));
        assert_eq!(gate.draining_calls(), 0);
    }
}
