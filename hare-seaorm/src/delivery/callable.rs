//! A delivery that calls an async function.

use std::any::Any;
use std::error::Error as StdError;
use std::marker::PhantomData;

use derive_where::derive_where;

use super::{DeliveryError, OutboxDelivery, Receipt};
use crate::outbox::OutboxEvent;

/// A delivery that calls an async function for each event.
///
/// The event is delivered when the function returns `Ok`. If the value is a [`Receipt`], it is
/// passed to the relay. Any other value is ignored.
///
/// If the function returns a [`DeliveryError`], directly or inside another error, the relay handles
/// it according to its kind. Any other error counts as a failed attempt, and the event is retried.
///
/// The function runs outside any transaction and may use the database. A relay treats
/// [each call on its own](OutboxDelivery::sends_individually), so calls for different ordering keys
/// can run in parallel.
///
/// ```
/// use hare_seaorm::{CallableDelivery, outbox};
///
/// let delivery = CallableDelivery::new(|event: outbox::Model| async move {
///     println!("{} {}", event.topic, event.payload.as_str());
///     Ok::<_, std::io::Error>(())
/// });
/// # let _: &dyn hare_seaorm::OutboxDelivery = &delivery;
/// ```
#[doc(alias = "handler", alias = "callback", alias = "closure")]
#[derive_where(Debug)]
#[derive_where(skip_inner)]
pub struct CallableDelivery<F, M> {
    function: F,
    events: PhantomData<fn(M)>,
}

impl<F, M> CallableDelivery<F, M> {
    /// Creates a delivery that calls `function` with a clone of each event.
    pub fn new<Called, T, E>(function: F) -> Self
    where
        F: Fn(M) -> Called + Send + Sync + 'static,
        Called: Future<Output = Result<T, E>> + Send,
        T: Any + Send,
        E: Into<Box<dyn StdError + Send + Sync>> + 'static,
    {
        Self {
            function,
            events: PhantomData,
        }
    }
}

#[async_trait::async_trait]
impl<F, M, Called, T, E> OutboxDelivery<M> for CallableDelivery<F, M>
where
    M: OutboxEvent,
    F: Fn(M) -> Called + Send + Sync + 'static,
    Called: Future<Output = Result<T, E>> + Send,
    T: Any + Send,
    E: Into<Box<dyn StdError + Send + Sync>> + 'static,
{
    async fn deliver(&self, event: &M) -> Result<Receipt, DeliveryError> {
        call_result((self.function)(event.clone()).await)
    }

    fn sends_individually(&self) -> bool {
        true
    }
}

/// Converts the result of an application's function to that of a delivery.
pub(crate) fn call_result<T, E>(result: Result<T, E>) -> Result<Receipt, DeliveryError>
where
    T: Any,
    E: Into<Box<dyn StdError + Send + Sync>> + 'static,
{
    // `T` is generic, so only a downcast can determine whether it is a `Receipt`.
    let value: Box<dyn Any> = Box::new(result.map_err(DeliveryError::from_any)?);
    Ok(value.downcast().map(|receipt| *receipt).unwrap_or_default())
}
