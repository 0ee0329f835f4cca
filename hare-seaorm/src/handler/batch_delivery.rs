//! A delivery that calls a typed handler with a `Vec` of decoded events.

use std::sync::Arc;

use futures_util::future::BoxFuture;

use super::delivery::HandlerDelivery;
use super::function::{Handled, HandlerInput};
use crate::delivery::{
    BatchCall, BatchLimits, DeliveryError, DeliveryResult, OutboxDelivery, deliver_in_one_call,
};
use crate::error::ConfigError;
use crate::forward::forward_async;
use crate::outbox::OutboxEvent;

/// Calls a handler with its last argument.
pub(crate) type Handle<I> = Arc<dyn Fn(I) -> Handled<'static> + Send + Sync>;

/// Begins a call of a batch handler, whose events the given delivery selects and decodes.
pub(crate) type BatchHandler<M> =
    Arc<dyn Fn(Arc<HandlerDelivery<M>>) -> Box<dyn BatchCall<M>> + Send + Sync>;

/// Returns `handle` as a batch handler, or `None` if it takes a single event.
pub(crate) fn batch_handler<M: OutboxEvent, I: HandlerInput<M>>(
    handle: Handle<I>,
) -> Option<BatchHandler<M>> {
    let join = I::JOIN?;
    let begin = move |decoder: Arc<HandlerDelivery<M>>| -> Box<dyn BatchCall<M>> {
        Box::new(Inputs {
            decoder,
            parts: Vec::new(),
            join,
            handle: Arc::clone(&handle),
        })
    };
    Some(Arc::new(begin))
}

/// The decoded events of one call.
struct Inputs<M, I> {
    decoder: Arc<HandlerDelivery<M>>,
    /// One input for each event, which `join` combines.
    parts: Vec<I>,
    join: fn(Vec<I>) -> I,
    handle: Handle<I>,
}

impl<M: OutboxEvent, I: HandlerInput<M>> BatchCall<M> for Inputs<M, I> {
    fn add<'a>(&'a mut self, event: &'a M) -> BoxFuture<'a, Result<bool, DeliveryError>> {
        Box::pin(async move {
            let Some(input) = self.decoder.decode::<I>(event).await? else {
                return Ok(false);
            };
            self.parts.push(input);
            Ok(true)
        })
    }

    fn start(self: Box<Self>) -> Handled<'static> {
        (self.handle)((self.join)(self.parts))
    }
}

/// The delivery of a subscription with a batch handler.
pub(crate) struct BatchDelivery<M> {
    /// Has the options for decoding, and calls the handler with a batch of one.
    single: Arc<HandlerDelivery<M>>,
    handler: BatchHandler<M>,
}

impl<M: OutboxEvent> BatchDelivery<M> {
    pub(crate) fn new(single: HandlerDelivery<M>, handler: BatchHandler<M>) -> Self {
        Self {
            single: Arc::new(single),
            handler,
        }
    }
}

impl<M: OutboxEvent> OutboxDelivery<M> for BatchDelivery<M> {
    forward_async! {
        fn deliver<'e>(&self, event: &'e M) -> DeliveryResult {
            self.single.deliver(event)
        }

        fn deliver_batch<'e>(&self, events: &'e [M], limits: BatchLimits)
            -> Vec<DeliveryResult> {
            Box::pin(async move {
                let call = (self.handler)(Arc::clone(&self.single));
                deliver_in_one_call(call, events, limits).await
            })
        }
    }

    fn keeps_key_order(&self) -> bool {
        true
    }

    fn skips_without_sending(&self, event: &M) -> bool {
        self.single.skips_without_sending(event)
    }

    fn check(&self) -> Result<(), ConfigError> {
        self.single.check()
    }
}
