//! The options of a subscription whose handler takes a `Vec`.

use std::time::Duration;

use super::subscription::Subscription;
use crate::outbox::OutboxEvent;

/// A *batch handler* takes a `Vec` of events, for example to send one bulk request.
///
/// ```
/// use hare_seaorm::{DeliveryError, Subscription, outbox};
/// use std::time::Duration;
///
/// async fn archive(events: Vec<outbox::Model>) -> Result<(), DeliveryError> {
///     println!("uploading {} events", events.len());
///     Ok(())
/// }
///
/// let subscription = Subscription::typed("archive", archive)
///     .batch_size(500)
///     .batch_wait(Duration::from_secs(5));
/// ```
///
/// The `Vec` is never empty, and has the events of each ordering key in order. A relay makes one
/// call at a time, unless the subscription has a [`concurrency`](Self::concurrency) or a call has
/// timed out.
///
/// If a call fails or panics, the relay calls the handler again with fewer events, until the
/// failing ones are alone. Only those count an attempt, and are retried alone. The handler must
/// therefore tolerate events that it has partly processed. They count against a
/// [`rate_limit`](Self::rate_limit) each time.
///
/// After ten events in a row have failed, the handler gets one call per second until a call
/// succeeds. The relay can defer the other events of each batch for up to a minute.
///
/// If a call times out, each of its events gets a call of its own, and later calls are smaller. To
/// keep an event that hangs from delaying other keys, these calls run in addition to the others, up
/// to the relay's [`concurrency`](crate::OutboxRelay::concurrency). The subscription's own
/// `concurrency` limits all calls of one relay together. The calls of different relays can overlap
/// even if it is 1, so lock any row that the events of several ordering keys update.
///
/// An [`unavailable`](crate::DeliveryError::unavailable) or
/// [`throttled`](crate::DeliveryError::throttled) error applies to all events of the call. After
/// an outage, the first call has a single event. Beyond
/// [`max_unavailable`](Self::max_unavailable), a throttled call is split too. To defer or fail only
/// some events, use [`for_events`](crate::DeliveryError::for_events).
///
/// The relay logs `hare.batch_split` when it starts to split calls, and splits even if the error is
/// permanent. An event that cannot be decoded fails without a call.
impl<M: OutboxEvent> Subscription<M> {
    /// Sets the maximum number of events in one call of a batch handler.
    ///
    /// The default is 100, whatever the relay's `batch_size` is. The range is 1 to 10,000. Events
    /// that a condition skips count towards it.
    ///
    /// A batch can be smaller to fit the relay's memory budget, and where the number of ordering
    /// keys in a backlog changes. With a [`rate_limit`](Self::rate_limit), a call has at most
    /// [`burst`](Self::burst) events, and waits up to a second for them to be allowed.
    #[doc(alias = "bulk", alias = "batch handler")]
    pub fn batch_size(self, events: usize) -> Self {
        self.for_batches("batch_size")
            .with(move |options| options.batch_size = events)
    }

    /// Sets how long an event may wait for the batch of a batch handler to fill.
    ///
    /// The handler is called as soon as the batch is full, or its oldest event was written this
    /// long ago. A scheduled or debounced event waits from its due time. The default is zero, so a
    /// call has the events that are pending at that moment. The maximum is one day. The wait counts
    /// as lag.
    ///
    /// The time from the write to its commit is part of the wait, so choose a wait that is longer
    /// than your transactions.
    ///
    /// Retries, replays, [`flush`](crate::OutboxRelay::flush) and
    /// [`poll_once`](crate::OutboxRelay::poll_once) do not wait. A shutdown leaves the waiting
    /// events pending.
    #[doc(alias = "linger", alias = "batch timeout", alias = "max wait")]
    pub fn batch_wait(self, wait: Duration) -> Self {
        self.for_batches("batch_wait")
            .with(move |options| options.batch_wait = wait)
    }
}
