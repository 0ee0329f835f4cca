//! Deliveries send events to a broker, a webhook or a function.
//!
//! A delivery implements [`OutboxDelivery`]. It sends each event and returns the result. The relay
//! is responsible for retries, attempt counts and all updates to the outbox, so a custom delivery
//! has the same guarantees as a built-in one.

#[cfg(any(feature = "sns", feature = "sqs"))]
mod amazon;
mod batch;
mod callable;
#[cfg(any(
    feature = "kafka",
    feature = "nats",
    feature = "rabbitmq",
    feature = "webhook"
))]
mod cloud_events;
mod deduplication;
pub(crate) mod destination;
mod error;
mod failure_events;
mod gate;
mod guard;
pub(crate) mod header_filter;
mod headers;
#[cfg(feature = "kafka")]
pub(crate) mod kafka;
mod limits;
mod memory;
#[cfg(feature = "nats")]
mod nats;
mod one_by_one;
mod one_call;
#[cfg(feature = "_broker")]
pub(crate) mod ordering;
#[cfg(any(
    feature = "kafka",
    feature = "nats",
    feature = "rabbitmq",
    feature = "redis"
))]
mod pending;
#[cfg(feature = "rabbitmq")]
pub(crate) mod rabbitmq;
mod receipt;
mod receiver;
mod receivers;
#[cfg(feature = "redis")]
pub(crate) mod redis;
mod router;
pub(crate) mod signature;
mod span;
mod stop;
#[cfg(any(feature = "nats", feature = "redis"))]
mod tls;
#[cfg(feature = "webhook")]
pub mod webhook;

use std::sync::Arc;

use crate::error::ConfigError;
use crate::outbox::{self, OutboxEvent};

#[cfg(feature = "redis")]
pub use self::redis::RedisStreamsDelivery;
#[cfg(feature = "sns")]
pub use amazon::SnsDelivery;
#[cfg(feature = "sqs")]
pub use amazon::SqsDelivery;
pub(crate) use batch::DeliveryResult;
pub use callable::CallableDelivery;
pub(crate) use callable::call_result;
pub use deduplication::deduplication_id;
pub(crate) use deduplication::{REPLAY_ID_HEADER, Sender};
pub use error::DeliveryError;
pub(crate) use error::{MAX_RETRY_AFTER, panic_text};
pub(crate) use failure_events::REQUESTED_FAILURES;
pub(crate) use gate::{BatchGate, BatchPermit};
pub(crate) use guard::deliver_traced_batch;
pub use headers::HeaderNames;
#[cfg(feature = "kafka")]
pub use kafka::{KafkaDelivery, KafkaRecord};
pub use limits::BatchLimits;
pub(crate) use limits::SendControl;
pub use memory::MemoryDelivery;
#[cfg(feature = "nats")]
pub use nats::NatsDelivery;
use one_by_one::deliver_one_by_one;
pub(crate) use one_call::{BatchCall, deliver_in_one_call};
#[cfg(feature = "rabbitmq")]
pub use rabbitmq::RabbitMqDelivery;
pub use receipt::Receipt;
pub use receiver::Receiver;
pub(crate) use receivers::ReceiverSpec;
pub use receivers::Receivers;
pub use router::TopicRouter;
pub(crate) use stop::StopSignal;
#[cfg(feature = "webhook")]
pub use webhook::WebhookDelivery;

/// A transport that sends events to a receiver, such as a broker or an HTTP endpoint.
///
/// Only [`deliver`](Self::deliver) is required. If a send can be slow or uses the CPU, also
/// implement [`sends_individually`](Self::sends_individually). A delivery that wraps another
/// delivery must forward every method.
#[doc(alias = "transport", alias = "publisher", alias = "producer")]
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not implement `OutboxDelivery<{M}>`",
    label = "does not deliver `{M}`",
    note = "wrap an async function with `CallableDelivery::new`, \
            or implement the trait with `#[async_trait]`",
    note = "for a custom outbox, use `OutboxRelay::for_outbox::<my_outbox::Entity>` and \
            `TopicRouter::<my_outbox::Model>::default()`"
)]
#[async_trait::async_trait]
pub trait OutboxDelivery<M: OutboxEvent = outbox::Model>: Send + Sync + 'static {
    /// Sends one event.
    ///
    /// Return `Ok` only after the receiver has accepted the event. The relay then marks the event
    /// as published and does not retry it.
    ///
    /// # Errors
    ///
    /// - Return [`DeliveryError::failed`] if this event was rejected. The relay counts an attempt
    ///   and retries the event with backoff.
    /// - Return [`DeliveryError::unavailable`] if the receiver cannot accept any event. The relay
    ///   counts no attempt and pauses delivery to that receiver.
    ///
    /// # Cancel safety
    ///
    /// The future is dropped on a timeout or when the process exits. The event is then delivered
    /// again, so consumers must deduplicate by event id. If the broker deduplicates messages, use
    /// the [`deduplication_id`] as the message id. Subscriptions, replays and catch-ups all send an
    /// event with its original id, so the broker would drop their copies if that were the message
    /// id.
    async fn deliver(&self, event: &M) -> Result<Receipt, DeliveryError>;

    /// Sends a batch and returns one result per event, in the order of `events`.
    ///
    /// A batch contains at most one event per ordering key, unless
    /// [`keeps_key_order`](Self::keeps_key_order) returns `true`.
    ///
    /// The default implementation calls [`deliver`](Self::deliver) for each event, with up to
    /// `limits.concurrency` calls in flight. A call that panics or exceeds `limits.timeout` fails
    /// only its own event. An event is not sent if [`BatchLimits::may_start`] returns `false` for
    /// it.
    ///
    /// The events that such a call writes get a [cause](crate::relay::CAUSE_ID_HEADER). If you
    /// override this method, they get one only in a batch of one event.
    async fn deliver_batch(
        &self,
        events: &[M],
        limits: BatchLimits,
    ) -> Vec<Result<Receipt, DeliveryError>> {
        deliver_one_by_one(self.address(), &|event| self.deliver(event), events, limits).await
    }

    /// Returns whether [`deliver_batch`](Self::deliver_batch) preserves the order of events that
    /// share an ordering key. The default is `false`.
    ///
    /// If this returns `true`, a batch can contain several events of one key, in order. The
    /// delivery must then guarantee that a later event of the key never overtakes a rejected one.
    fn keeps_key_order(&self) -> bool {
        false
    }

    /// Returns whether the delivery sends each event on its own, so that it gains nothing from a
    /// batch. The default is `false`. Functions, typed handlers and webhooks return `true`.
    ///
    /// A relay then passes one event to each call of [`deliver_batch`](Self::deliver_batch), and
    /// makes up to `concurrency` calls at once. It records outcomes as they arrive, and claims only
    /// the events that it can start soon. After [`start`](crate::OutboxRelay::start), the calls run
    /// in separate tasks.
    ///
    /// A wrapper that forwards [`receivers`](Self::receivers) inherits the value of each receiver.
    #[doc(alias = "parallel", alias = "handler")]
    fn sends_individually(&self) -> bool {
        false
    }

    /// Returns the name of the column that stores the report of each event's last attempt. The
    /// default is `None`.
    ///
    /// The column must be a JSON column of a custom outbox. Its value comes from
    /// [`Receipt::report`] or [`DeliveryError::report`]. The relay writes the report after it has
    /// recorded the attempt. If that write fails, the relay only logs the error.
    fn report_column(&self) -> Option<&str> {
        None
    }

    /// Validates the delivery's configuration.
    ///
    /// The relay calls this method before it claims any events.
    ///
    /// # Errors
    ///
    /// Returns an error that lists the invalid options. The relay then fails to start and reports
    /// these options.
    #[doc(alias = "validate")]
    fn check(&self) -> Result<(), ConfigError> {
        Ok(())
    }

    /// Returns the delivery's receivers. The relay runs an independent pipeline for each.
    ///
    /// The default is a single receiver that gets every topic. A [`TopicRouter`] has one receiver
    /// for each of its deliveries, and a [`Receiver`] has a name and limits.
    ///
    /// Implement this method only in a delivery that wraps another, and forward the call. Otherwise
    /// all routes of a wrapped router share one pipeline, and the limits of a wrapped `Receiver`
    /// are ignored. Every pipeline sends its events through the wrapper.
    ///
    /// ```
    /// use hare_seaorm::delivery::{DeliveryError, OutboxDelivery, Receipt, Receivers};
    /// use hare_seaorm::outbox;
    ///
    /// struct Logged<D>(D);
    ///
    /// #[async_trait::async_trait]
    /// impl<D: OutboxDelivery> OutboxDelivery for Logged<D> {
    ///     async fn deliver(&self, event: &outbox::Model) -> Result<Receipt, DeliveryError> {
    ///         println!("sending {}", event.topic);
    ///         self.0.deliver(event).await
    ///     }
    ///
    ///     fn receivers(&self) -> Receivers {
    ///         self.0.receivers()
    ///     }
    ///
    ///     // Forward `check`, `close` and the other methods in the same way.
    /// }
    /// ```
    fn receivers(&self) -> Receivers {
        Receivers::default().individually_if(self.sends_individually())
    }

    /// Returns an id for the *destination* of `topic`, if the delivery has several that can become
    /// unavailable independently, such as Kafka topics.
    ///
    /// The destinations of a receiver share its pipeline and its limits. When one is unavailable,
    /// the relay pauses only that destination's topics. To isolate destinations that can be slow,
    /// give them separate routes in a [`TopicRouter`].
    ///
    /// The id can be any number that distinguishes the destinations, and must always be the same
    /// for a given topic. The default, `None`, means that the delivery has a single destination.
    fn receiver_of(&self, topic: &str) -> Option<u64> {
        let _ = topic;
        None
    }

    /// Returns `true` if [`deliver`](Self::deliver) would accept `event` without sending it, as a
    /// handler does if its condition is not met. Such an event uses no rate limit.
    ///
    /// The relay records the event as delivered without a call. `deliver` must still skip it,
    /// because a custom wrapper does not forward this method.
    #[doc(hidden)]
    fn skips_without_sending(&self, event: &M) -> bool {
        let _ = event;
        false
    }

    /// Returns the memory address of the delivery, which serves as its identity.
    ///
    /// An `Arc` returns the address of the delivery inside it, so all its clones count as the same
    /// delivery.
    #[doc(hidden)]
    fn address(&self) -> usize {
        std::ptr::from_ref(self).addr()
    }

    /// Closes the connections that the delivery opened.
    ///
    /// The relay calls this method after it has stopped and recorded all results. If the delivery
    /// is used again, it must reconnect.
    #[doc(alias = "shutdown")]
    async fn close(&self) -> Result<(), DeliveryError> {
        Ok(())
    }
}

#[async_trait::async_trait]
impl<M: OutboxEvent, D: OutboxDelivery<M> + ?Sized> OutboxDelivery<M> for Arc<D> {
    async fn deliver(&self, event: &M) -> DeliveryResult {
        (**self).deliver(event).await
    }

    async fn deliver_batch(&self, events: &[M], limits: BatchLimits) -> Vec<DeliveryResult> {
        (**self).deliver_batch(events, limits).await
    }
    fn keeps_key_order(&self) -> bool {
        (**self).keeps_key_order()
    }
    fn sends_individually(&self) -> bool {
        (**self).sends_individually()
    }
    fn report_column(&self) -> Option<&str> {
        (**self).report_column()
    }
    fn check(&self) -> Result<(), ConfigError> {
        (**self).check()
    }
    fn receivers(&self) -> Receivers {
        (**self).receivers()
    }
    fn receiver_of(&self, topic: &str) -> Option<u64> {
        (**self).receiver_of(topic)
    }
    fn skips_without_sending(&self, event: &M) -> bool {
        (**self).skips_without_sending(event)
    }
    fn address(&self) -> usize {
        (**self).address()
    }
    async fn close(&self) -> Result<(), DeliveryError> {
        (**self).close().await
    }
}

/// Returns the receivers of `delivery`. A wrapper can send individually even if they do not.
pub(crate) fn receivers_of<M: OutboxEvent>(delivery: &dyn OutboxDelivery<M>) -> Receivers {
    delivery
        .receivers()
        .individually_if(delivery.sends_individually())
}

/// Sends `event` as a batch of one, with a timeout of 30 seconds.
///
/// Deliveries that send whole batches implement [`OutboxDelivery::deliver`] with this function.
/// The timeout does not apply to a relay, which calls `deliver_batch` with its configured limits.
#[cfg(feature = "_broker")]
pub(crate) async fn deliver_one<M: OutboxEvent>(
    delivery: &dyn OutboxDelivery<M>,
    event: &M,
) -> DeliveryResult {
    let limits = BatchLimits::new(1, std::time::Duration::from_secs(30));
    let events = std::slice::from_ref(event);
    let result = delivery.deliver_batch(events, limits).await.pop();
    result.unwrap_or_else(|| Err(DeliveryError::failed("the event was not sent")))
}
