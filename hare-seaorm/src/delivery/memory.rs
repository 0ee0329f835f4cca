//! A delivery that stores events in memory, for tests and examples.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

use derive_where::derive_where;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::{DeliveryError, OutboxDelivery, Receipt};
use crate::outbox::{self, OutboxEvent};

/// A delivery for tests that stores events in memory, in the order of delivery.
///
/// Clones share the stored events. You can inject failures to test how your application behaves
/// when a receiver rejects events.
///
/// ```
/// use hare_seaorm::{MemoryDelivery, OutboxDelivery, outbox};
///
/// let receiver = MemoryDelivery::new();
/// receiver.fail_next(1); // the first send fails, and the relay retries it
/// // let relay = OutboxRelay::new(db, receiver.clone()).start().await?;
/// assert!(receiver.events().is_empty());
/// # fn is_delivery(_: &impl OutboxDelivery) {} is_delivery(&receiver);
/// ```
#[doc(alias = "mock", alias = "fake")]
#[derive_where(Clone, Default)]
pub struct MemoryDelivery<M = outbox::Model> {
    /// Uses the `std` mutex, because the `parking_lot` mutex is not `RefUnwindSafe`.
    state: Arc<Mutex<State<M>>>,
    /// The total number of delivered events, including those that `take` has removed.
    delivered_count: watch::Sender<usize>,
}

/// Returns the error with which an event fails, or `None` to deliver the event.
type FailureRule<M> = Box<dyn FnMut(&M) -> Option<DeliveryError> + Send>;

#[derive_where(Default)]
struct State<M> {
    events: Vec<M>,
    /// The errors for the next sends. They take precedence over `failure_rule`.
    next_failures: VecDeque<DeliveryError>,
    failure_rule: Option<FailureRule<M>>,
}

impl<M> fmt::Debug for MemoryDelivery<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryDelivery")
            .field("events", &self.state.lock().events.len())
            .finish_non_exhaustive()
    }
}

impl MemoryDelivery {
    /// Creates an empty delivery for the built-in outbox that accepts every event.
    ///
    /// For a custom outbox, use `MemoryDelivery::<my_outbox::Model>::default()`.
    pub fn new() -> Self {
        Self::default()
    }
}

impl<M> MemoryDelivery<M> {
    /// Makes the next `count` sends fail, after any failures that are already queued.
    pub fn fail_next(&self, count: usize) {
        let failures =
            (0..count).map(|_| DeliveryError::failed("a failure injected by `fail_next`"));
        self.state.lock().next_failures.extend(failures);
    }

    /// Makes the next send fail with `error`, after any failures that are already queued.
    pub fn fail_next_with(&self, error: DeliveryError) {
        self.state.lock().next_failures.push_back(error);
    }

    /// Sets a function that decides which events fail, replacing any previous function.
    ///
    /// If `rule` returns an error, the event fails with that error. If it returns `None`, the
    /// event is delivered.
    pub fn fail_when(&self, rule: impl FnMut(&M) -> Option<DeliveryError> + Send + 'static) {
        self.state.lock().failure_rule = Some(Box::new(rule));
    }

    /// Removes all injected failures, so that every event is delivered.
    pub fn recover(&self) {
        let mut state = self.state.lock();
        state.failure_rule = None;
        state.next_failures.clear();
    }

    /// Waits until at least `count` events have been delivered in total.
    ///
    /// The total includes events that were removed with [`take`](Self::take).
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn wait_for(&self, count: usize) {
        let mut receiver = self.delivered_count.subscribe();
        // `wait_for` fails only if the sender is dropped, and `self` keeps it alive.
        drop(receiver.wait_for(|delivered| *delivered >= count).await);
    }

    /// Removes and returns the stored events.
    pub fn take(&self) -> Vec<M> {
        std::mem::take(&mut self.state.lock().events)
    }
}

impl<M: OutboxEvent> MemoryDelivery<M> {
    /// Returns a copy of the stored events.
    pub fn events(&self) -> Vec<M> {
        self.state.lock().events.clone()
    }

    /// Returns the topic of each stored event.
    pub fn topics(&self) -> Vec<String> {
        self.state
            .lock()
            .events
            .iter()
            .map(|event| event.topic().to_owned())
            .collect()
    }
}

#[async_trait::async_trait]
impl<M: OutboxEvent> OutboxDelivery<M> for MemoryDelivery<M> {
    async fn deliver(&self, event: &M) -> Result<Receipt, DeliveryError> {
        let mut state = self.state.lock();
        if let Some(error) = state.next_failures.pop_front() {
            return Err(error);
        }
        if let Some(rule) = &mut state.failure_rule
            && let Some(error) = rule(event)
        {
            return Err(error);
        }
        state.events.push(event.clone());
        drop(state);
        self.delivered_count.send_modify(|count| *count += 1);
        Ok(Receipt::default())
    }
}
