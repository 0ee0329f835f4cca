//! The functions that a typed subscription accepts, and the types of their last argument.

use std::any::Any;
use std::error::Error as StdError;
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use sea_orm::TryIntoModel;
use serde::de::DeserializeOwned;

use self::sealed::{Decode, IntoReceipt, Invoke, OneEvent};
use super::change_filter::ChangeFilter;
use super::custom_event::ReceivedEvent;
use super::dead_letters::Failure;
use super::decode::EventOf;
use super::decoded_change::Rows;
use super::delivery::{Filter, HandlerDelivery};
use super::entity_change::EntityChange;
use super::failed_event::FailedEvent;
use super::partial_change::PartialChange;
use super::received_change;
use super::upcast::Upcasts;
use crate::capture::CapturedEntity;
use crate::delivery::{DeliveryError, Receipt, call_result};
use crate::error::Error;
use crate::inbox::change::ReceivedChange;
use crate::outbox::{CustomEvent, OutboxEvent};

/// An async function or closure with the arguments `Args`, which is a tuple.
///
/// Its future must be `Send`, and return a [`HandlerResult`]. It is cloned for each call, so a
/// closure can use the values that it captures without cloning them itself. The arguments of a
/// closure need type annotations.
///
/// This trait is sealed.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a handler with the arguments `{Args}`",
    label = "expected an async function",
    note = "`typed` takes `async fn(Input)`, and `with_state` takes `async fn(State, Input)`",
    note = "`once` takes `async fn(&Transaction, Input)`, and `once_with_state` takes \
            `async fn(State, &Transaction, Input)`",
    note = "for a delivery, use `Subscription::new`"
)]
pub trait TypedHandler<Args>: Invoke<Args> + Clone + Send + Sync + 'static {}

macro_rules! impl_handler {
    ($($argument:ident: $Argument:ident),+) => {
        impl<F, Called, $($Argument),+> TypedHandler<($($Argument,)+)> for F
        where
            F: FnOnce($($Argument),+) -> Called + Clone + Send + Sync + 'static,
            Called: Future<Output: HandlerResult> + Send,
        {
        }

        impl<F, Called, $($Argument),+> Invoke<($($Argument,)+)> for F
        where
            F: FnOnce($($Argument),+) -> Called,
            Called: Future<Output: HandlerResult> + Send,
        {
            type Future = Called;

            fn invoke(self, ($($argument,)+): ($($Argument,)+)) -> Called {
                self($($argument),+)
            }
        }
    };
}

impl_handler!(input: I);
impl_handler!(first: A, input: I);
impl_handler!(first: A, second: B, input: I);

/// The return type of a [`TypedHandler`]: a `Result` whose error converts to a boxed error.
///
/// The relay treats it as the result of a [`CallableDelivery`](crate::CallableDelivery). This trait
/// is sealed.
#[diagnostic::on_unimplemented(
    message = "a handler cannot return `{Self}`",
    note = "return a `Result`, such as `Result<(), DeliveryError>` or \
            `Result<(), Box<dyn Error + Send + Sync>>`"
)]
pub trait HandlerResult: IntoReceipt {}

impl<T: Any, X: Into<Box<dyn StdError + Send + Sync>> + 'static> HandlerResult for Result<T, X> {}

impl<T: Any, X: Into<Box<dyn StdError + Send + Sync>> + 'static> IntoReceipt for Result<T, X> {
    fn into_receipt(self) -> Result<Receipt, DeliveryError> {
        call_result(self)
    }
}

/// The last argument of a [`TypedHandler`], which selects its topics and how events are decoded.
///
/// | Type | Topics |
/// |---|---|
/// | [`EntityChange<E>`], [`PartialChange<E>`] | Those of the entity `E` |
/// | [`ReceivedEvent<T>`] | [`T::TOPIC`](CustomEvent::TOPIC) |
/// | [`ReceivedChange<T>`] | Those that you [list](crate::Subscription::topics) |
/// | The outbox's model `M` | All |
/// | A `Vec` of one of these, for [batches](crate::Subscription::batch_size) | The same |
/// | A [`FailedEvent`] of one event | Set by [`failures_of`](crate::Subscription::failures_of) |
///
/// This trait is sealed.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be the last argument of a handler",
    note = "take `EntityChange<my::Entity>`, `PartialChange<my::Entity>`, `outbox::Model`, or \
            `ReceivedEvent<T>` with `T: CustomEvent + Deserialize`",
    note = "for the changes of another service, take `ReceivedChange<T>` with `T: Deserialize`",
    note = "for batches, take a `Vec` of one of these types",
    note = "for a custom outbox, take its model or `ReceivedEvent<T, my_outbox::Model>`"
)]
pub trait HandlerInput<M>: Decode<M> + Send + 'static {}

impl<E> HandlerInput<EventOf<E>> for EntityChange<E>
where
    E: CapturedEntity,
    E::ActiveModel: TryIntoModel<E::Model>,
    Self: Send,
{
}

impl<E> Decode<EventOf<E>> for EntityChange<E>
where
    E: CapturedEntity,
    E::ActiveModel: TryIntoModel<E::Model>,
{
    fn decode(event: EventOf<E>, upcasts: &Upcasts) -> Result<Self, Error> {
        Self::with_upcasts(event, upcasts)
    }

    fn event_filter() -> Filter {
        Filter::Changes(ChangeFilter::new::<E>(Rows::Models))
    }
}

impl<E: CapturedEntity> HandlerInput<EventOf<E>> for PartialChange<E> where Self: Send {}

impl<E: CapturedEntity> Decode<EventOf<E>> for PartialChange<E> {
    fn decode(event: EventOf<E>, upcasts: &Upcasts) -> Result<Self, Error> {
        Self::with_upcasts(event, upcasts)
    }

    fn event_filter() -> Filter {
        Filter::Changes(ChangeFilter::new::<E>(Rows::ActiveModels))
    }
}

impl<T, M> HandlerInput<M> for ReceivedEvent<T, M>
where
    T: CustomEvent + DeserializeOwned + Send + 'static,
    M: OutboxEvent,
{
}

impl<T: CustomEvent + DeserializeOwned, M: OutboxEvent> Decode<M> for ReceivedEvent<T, M> {
    fn decode(event: M, upcasts: &Upcasts) -> Result<Self, Error> {
        Self::with_upcasts(event, upcasts)
    }

    fn event_filter() -> Filter {
        Filter::Custom(T::TOPIC)
    }
}

#[diagnostic::do_not_recommend]
impl<T: DeserializeOwned + Send + 'static, M: OutboxEvent> HandlerInput<M> for ReceivedChange<T> {}

impl<T: DeserializeOwned, M: OutboxEvent> Decode<M> for ReceivedChange<T> {
    fn decode(event: M, _: &Upcasts) -> Result<Self, Error> {
        received_change::decode(&event)
    }

    fn event_filter() -> Filter {
        Filter::Received
    }
}

#[diagnostic::do_not_recommend]
impl<M: OutboxEvent> HandlerInput<M> for M {}

impl<M: OutboxEvent> Decode<M> for M {
    fn decode(event: M, _: &Upcasts) -> Result<Self, Error> {
        Ok(event)
    }

    fn event_filter() -> Filter {
        Filter::All
    }
}

#[diagnostic::do_not_recommend]
impl<M, I: HandlerInput<M> + OneEvent> HandlerInput<M> for Vec<I> {}

impl<M, I: Decode<M>> Decode<M> for Vec<I> {
    const JOIN: Option<fn(Vec<Self>) -> Self> = Some(|parts| parts.into_iter().flatten().collect());

    fn decode(event: M, upcasts: &Upcasts) -> Result<Self, Error> {
        Ok(vec![I::decode(event, upcasts)?])
    }

    fn event_filter() -> Filter {
        <I as Decode<M>>::event_filter()
    }
}

#[diagnostic::do_not_recommend]
impl<M: OutboxEvent, I: HandlerInput<M> + OneEvent> HandlerInput<M> for FailedEvent<I> {}

impl<M: OutboxEvent, I: Decode<M>> Decode<M> for FailedEvent<I> {
    const FAILED_IN: Option<fn(&mut Self, String)> = Some(Self::set_subscription);

    fn decode(dead_letter: M, upcasts: &Upcasts) -> Result<Self, Error> {
        Self::new(dead_letter, |event| I::decode(event, upcasts))
    }

    fn event_filter() -> Filter {
        <I as Decode<M>>::event_filter()
    }
}

impl<E: CapturedEntity> OneEvent for EntityChange<E> {}
impl<E: CapturedEntity> OneEvent for PartialChange<E> {}
impl<T, M> OneEvent for ReceivedEvent<T, M> {}
impl<T> OneEvent for ReceivedChange<T> {}
impl<M: OutboxEvent> OneEvent for M {}

impl<M: OutboxEvent> HandlerDelivery<M> {
    /// Creates a delivery that decodes each event, and passes the result and its id to `handle`.
    pub(crate) fn new<I: HandlerInput<M>>(
        handle: impl Fn(I, uuid::Uuid) -> Handled<'static> + Send + Sync + 'static,
    ) -> Self {
        let call = move |event: M, failure: Option<&Failure>, upcasts: &Upcasts| {
            let id = failure.map_or(event.id(), |failure| failure.id);
            let mut input = I::decode(event, upcasts)?;
            if let Some((set, failure)) = I::FAILED_IN.zip(failure) {
                set(&mut input, failure.subscription.clone());
            }
            Ok(handle(input, id))
        };
        let mut delivery = Self::calling(Arc::new(call), <I as Decode<M>>::event_filter());
        delivery.dead_letters = I::FAILED_IN.map(|_| Arc::default());
        delivery
    }

    /// Decodes `event` without calling the handler. Returns `None` if the handler skips it.
    pub(super) async fn decode<I: HandlerInput<M>>(
        &self,
        event: &M,
    ) -> Result<Option<I>, DeliveryError> {
        if !self.accepts(event)? {
            return Ok(None);
        }
        let decode = |upcasts: &Upcasts| I::decode(event.clone(), upcasts);
        self.decoded(event, decode).await.map(Some)
    }
}

/// A call of a handler.
pub(crate) type Handled<'a> = BoxFuture<'a, Result<Receipt, DeliveryError>>;

/// Calls a clone of `handler`.
pub(crate) fn call_handler<'a, Args: 'a>(
    handler: &impl TypedHandler<Args>,
    arguments: Args,
) -> Handled<'a> {
    let called = handler.clone().invoke(arguments);
    async move { called.await.into_receipt() }.boxed()
}

mod sealed {
    use super::{DeliveryError, Error, Filter, HandlerResult, Receipt, Upcasts};

    pub trait Invoke<Args> {
        type Future: Future<Output: HandlerResult> + Send;

        fn invoke(self, arguments: Args) -> Self::Future;
    }

    pub trait IntoReceipt {
        fn into_receipt(self) -> Result<Receipt, DeliveryError>;
    }

    /// An input that can be the element of a batch.
    pub trait OneEvent {}

    pub trait Decode<M>: Sized {
        /// Joins the inputs of several events. `None` unless the input is a batch.
        const JOIN: Option<fn(Vec<Self>) -> Self> = None;
        /// Sets the name of the failing subscription. `None` unless the input is a dead letter.
        const FAILED_IN: Option<fn(&mut Self, String)> = None;

        fn decode(event: M, upcasts: &Upcasts) -> Result<Self, Error>;

        fn event_filter() -> Filter;
    }
}
