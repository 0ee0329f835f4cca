//! The limits that a delivery must respect while it sends a batch.

use std::sync::Arc;
use std::time::Duration;

#[cfg(feature = "webhook")]
use futures_util::future::BoxFuture;

use super::DeliveryError;
use super::gate::BatchPermit;
use super::stop::StopSignal;
use crate::connection::PoolPermit;
use crate::context::Cause;
use crate::event::topics::TopicPattern;
use crate::outbox::OutboxEvent;

/// The concurrency limit, timeout and shutdown state for one call of
/// [`deliver_batch`](super::OutboxDelivery::deliver_batch).
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct BatchLimits {
    /// The maximum number of sends in flight.
    pub concurrency: usize,
    /// The timeout for one send, or for the whole batch if the transport sends it at once.
    ///
    /// The delivery must enforce this timeout. The relay's own deadline is only a backstop: it
    /// allows about one `timeout` for every `concurrency` events of the batch. During shutdown, the
    /// relay waits for about one more `timeout`.
    pub timeout: Duration,
    /// The *grace period*: how long a `deliver_batch` call may run beyond the timeouts of its sends
    /// before it is cancelled.
    pub(super) grace: Duration,
    pub(super) stop: StopSignal,
    /// The relay's next batch waits until all clones of this permit are dropped. `None` if no other
    /// batch waits for this batch.
    pub(super) permit: Option<BatchPermit>,
    /// One for each event of a `once` handler, and otherwise empty.
    pub(super) pool_permits: Vec<PoolPermit>,
    /// The relay's patterns that ask for failure events.
    pub(super) requested_failures: Vec<TopicPattern>,
    /// `None` in limits from [`new`](Self::new), which allow every send.
    control: Option<Arc<dyn SendControl>>,
}

/// Lets the caller of a delivery stop sends that have not started yet, and give each its cause.
pub(crate) trait SendControl: std::fmt::Debug + Send + Sync {
    /// Returns `true` if the send of this event may start.
    ///
    /// After returning `false` for a sequence, it must not return `true` for that sequence during
    /// the same call of the delivery.
    fn may_start(&self, sequence: i64) -> bool;

    /// Returns the event as the cause of those that its send writes.
    fn cause(&self, _sequence: i64) -> Option<Arc<Cause>> {
        None
    }

    /// Returns when an operator last retried the events of `topic`. This queries the database, so
    /// call it only if an open circuit has rejected an event.
    #[cfg(feature = "webhook")]
    fn retried_at<'a>(&'a self, _topic: &'a str) -> BoxFuture<'a, Option<tokio::time::Instant>> {
        Box::pin(std::future::ready(None))
    }

    /// Returns how far a test has advanced the relay's clock.
    #[cfg(feature = "webhook")]
    fn clock_offset(&self) -> Duration {
        Duration::ZERO
    }

    /// Reports a failed send while the rest of its batch is still being sent.
    fn send_failed(&self, sequence: i64, topic: &str, error: &DeliveryError);

    /// Reports, after the outermost call, that an event's result [is an
    /// abort](DeliveryError::is_aborted). The result then does not show whether a wrapper has
    /// recovered from the event's failed send.
    fn call_aborted(&self, _sequence: i64) {}
}

impl BatchLimits {
    /// Creates limits that are not attached to a relay, for example to test a delivery.
    ///
    /// With these limits, [`may_start`](Self::may_start) always returns `true`.
    pub fn new(concurrency: usize, timeout: Duration) -> Self {
        Self {
            concurrency,
            timeout,
            grace: Duration::from_secs(1),
            stop: StopSignal::default(),
            permit: None,
            pool_permits: Vec::new(),
            requested_failures: Vec::new(),
            control: None,
        }
    }

    /// Halves the grace period, the extra time that a `deliver_batch` call gets before it is
    /// cancelled.
    ///
    /// A router passes its limits on to its deliveries. With the shorter grace period, a delivery
    /// that hangs is cancelled before the router is. If the router were cancelled first, it would
    /// lose the results of its other deliveries.
    pub(super) fn for_nested_call(mut self) -> Self {
        self.grace /= 2;
        self
    }

    pub(crate) fn with_permit(mut self, permit: Option<BatchPermit>) -> Self {
        self.permit = permit;
        self
    }

    pub(crate) fn with_pool_permits(mut self, permits: Vec<PoolPermit>) -> Self {
        self.pool_permits = permits;
        self
    }

    pub(crate) fn with_requested_failures(mut self, patterns: Vec<TopicPattern>) -> Self {
        self.requested_failures = patterns;
        self
    }

    pub(crate) fn with_stop_signal(mut self, stop: StopSignal) -> Self {
        self.stop = stop;
        self
    }

    pub(crate) fn with_send_control(mut self, control: Arc<dyn SendControl>) -> Self {
        self.control = Some(control);
        self
    }

    /// Returns `true` if the relay is shutting down.
    ///
    /// Sends in flight may finish. For the remaining events, return [`DeliveryError::not_started`].
    #[doc(alias = "graceful shutdown")]
    pub fn is_stopping(&self) -> bool {
        self.stop.is_requested()
    }

    /// Returns `true` if the delivery may start sending `event`.
    ///
    /// Returns `false` if the relay is shutting down, if the event's receiver has just become
    /// unavailable, or if the relay may have lost its lease on the event. The lease can be lost,
    /// for example, if the process stalls for longer than the lease duration.
    ///
    /// Call this method immediately before each send. If it returns `false`, return
    /// [`DeliveryError::not_started`] for this event and for the later events of its ordering key.
    pub fn may_start(&self, event: &impl OutboxEvent) -> bool {
        let allows = |control: &Arc<dyn SendControl>| control.may_start(event.sequence());
        !self.is_stopping() && self.control.as_ref().is_none_or(allows)
    }

    /// Reports a failed send before the batch has ended, so that an outage stops the sends that
    /// have not started yet.
    pub(crate) fn report_failure(&self, event: &impl OutboxEvent, error: &DeliveryError) {
        if let Some(control) = &self.control {
            control.send_failed(event.sequence(), event.topic(), error);
        }
    }

    pub(super) fn cause(&self, event: &impl OutboxEvent) -> Option<Arc<Cause>> {
        self.control.as_ref()?.cause(event.sequence())
    }

    pub(super) fn send_control(&self) -> Option<Arc<dyn SendControl>> {
        self.control.clone()
    }

    /// Returns [`DeliveryError::not_started`] if [`may_start`](Self::may_start) is `false` for
    /// `event`.
    pub(crate) fn check_may_start(&self, event: &impl OutboxEvent) -> Result<(), DeliveryError> {
        self.may_start(event).ok_or_else(DeliveryError::not_started)
    }
}

/// Returns how long a delivery should wait for the receiver, which is `timeout` minus a margin.
///
/// The margin is 10% of `timeout`, up to 500 ms. The relay may cancel a send after the full
/// `timeout`, with a generic error. The margin lets the delivery return a more specific error
/// first.
#[cfg(any(
    feature = "kafka",
    feature = "nats",
    feature = "sns",
    feature = "sqs",
    feature = "webhook"
))]
pub(super) fn response_timeout(timeout: Duration) -> Duration {
    timeout - (timeout / 10).min(Duration::from_millis(500))
}
