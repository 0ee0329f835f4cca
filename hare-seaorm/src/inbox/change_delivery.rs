//! A delivery that calls an async function with the decoded changes of one entity.

use std::any::Any;
use std::error::Error as StdError;

use derive_where::derive_where;
use sea_orm::{EntityTrait, TryIntoModel};

use super::entity_change::{EntityChange, declaration_problem, has_label};
use super::label::label_of;
use crate::capture::{AnyEntity, CapturedEntity};
use crate::delivery::{CallableDelivery, DeliveryError, OutboxDelivery, Receipt};
use crate::error::ConfigError;
use crate::outbox::{self, OutboxEvent};

type BoxError = Box<dyn StdError + Send + Sync>;

/// An async function that takes an [`EntityChange<E>`] and returns a `Result`.
///
/// This trait is sealed. It is implemented for closures such as
/// `|change: EntityChange<E>| async move { ... }`, whose argument needs its type annotation.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot handle the changes of `{E}`",
    note = "pass `|change: EntityChange<{E}>| async move {{ ... }}`, and return a `Result`"
)]
pub trait ChangeHandler<E: CapturedEntity>: sealed::Sealed<E> + Send + Sync + 'static {
    /// The function's value on success.
    type Value: Any + Send;
    /// The function's error.
    type Error: Into<BoxError> + 'static;
    /// The future that the function returns.
    type Future: Future<Output = Result<Self::Value, Self::Error>> + Send;

    /// Calls the function.
    fn handle(&self, change: EntityChange<E>) -> Self::Future;
}

impl<E, F, Called, T, X> ChangeHandler<E> for F
where
    E: CapturedEntity,
    F: Fn(EntityChange<E>) -> Called + Send + Sync + 'static,
    Called: Future<Output = Result<T, X>> + Send,
    T: Any + Send,
    X: Into<BoxError> + 'static,
{
    type Value = T;
    type Error = X;
    type Future = Called;

    fn handle(&self, change: EntityChange<E>) -> Called {
        self(change)
    }
}

mod sealed {
    use super::{CapturedEntity, EntityChange};

    pub trait Sealed<E> {}

    impl<E: CapturedEntity, F: Fn(EntityChange<E>) -> Called, Called> Sealed<E> for F {}
}

/// A delivery that calls an async function with each change of one entity, as an [`EntityChange`].
///
/// Use it with a direct relay or as a route of a [`TopicRouter`](crate::TopicRouter). For a
/// subscription, use [`Subscription::for_changes`](crate::Subscription::for_changes).
///
/// The function's result is treated as that of a [`CallableDelivery`]. An event that cannot be
/// decoded counts as a failed attempt, without a call. It is retried, because another version of
/// the application may be able to decode it.
///
/// ```
/// # mod loan {
/// # use hare_seaorm::ChangeCapture;
/// # use sea_orm::entity::prelude::*;
/// # #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
/// # #[sea_orm(table_name = "loan")]
/// # #[hare(capture(app = "library"))]
/// # pub struct Model {
/// #     #[sea_orm(primary_key)]
/// #     pub id: i32,
/// #     pub status: String,
/// # }
/// # #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
/// # pub enum Relation {}
/// # }
/// use hare_seaorm::inbox::{ChangeDelivery, EntityChange};
///
/// let delivery = ChangeDelivery::new(|change: EntityChange<loan::Entity>| async move {
///     match change.after() {
///         Some(loan) => println!("loan {} is {}", loan.id, loan.status),
///         None => println!("loan {} was deleted", change.key()),
///     }
///     Ok::<_, std::io::Error>(())
/// });
/// # let _: &dyn hare_seaorm::OutboxDelivery = &delivery;
/// ```
#[doc(alias = "typed handler")]
#[derive_where(Debug)]
pub struct ChangeDelivery<M: OutboxEvent = outbox::Model> {
    entity: &'static AnyEntity,
    skips_other_events: bool,
    /// Decodes an event and calls the handler.
    #[derive_where(skip)]
    callable: Box<dyn OutboxDelivery<M>>,
}

impl<M: OutboxEvent> ChangeDelivery<M> {
    /// Creates a delivery that calls `handler` with each change of the entity `E`.
    pub fn new<E>(handler: impl ChangeHandler<E>) -> Self
    where
        E: CapturedEntity,
        E::Outbox: EntityTrait<Model = M>,
        E::ActiveModel: TryIntoModel<E::Model>,
    {
        let function = move |event: M| {
            let change = EntityChange::<E>::from_event(event);
            let called = change.map(|change| handler.handle(change));
            async move {
                match called {
                    Ok(called) => called.await.map_err(Into::<BoxError>::into),
                    Err(error) => Err(BoxError::from(error)),
                }
            }
        };
        Self {
            entity: E::captured(),
            skips_other_events: false,
            callable: Box::new(CallableDelivery::<_, M>::new(function)),
        }
    }

    /// Counts custom events and the changes of other entities as delivered, without a call.
    ///
    /// By default such an event fails, because a direct relay is its only consumer and skipping it
    /// would lose it.
    #[must_use]
    pub fn skip_other_events(mut self) -> Self {
        self.skips_other_events = true;
        self
    }
}

#[async_trait::async_trait]
impl<M: OutboxEvent> OutboxDelivery<M> for ChangeDelivery<M> {
    async fn deliver(&self, event: &M) -> Result<Receipt, DeliveryError> {
        let label = label_of(event.payload().as_str());
        if label.is_some_and(|label| has_label(self.entity, &label)) {
            self.callable.deliver(event).await
        } else if self.skips_other_events {
            Ok(Receipt::default())
        } else {
            Err(DeliveryError::failed(format!(
                "the event is not a change of `{}`: route its topic to another delivery, or call \
                 `skip_other_events`",
                self.entity.label
            )))
        }
    }

    fn sends_individually(&self) -> bool {
        true
    }

    fn check(&self) -> Result<(), ConfigError> {
        let label = &self.entity.label;
        ConfigError::check(
            declaration_problem(self.entity)
                .map(|problem| format!("cannot decode the changes of `{label}`: {problem}")),
        )
    }
}
