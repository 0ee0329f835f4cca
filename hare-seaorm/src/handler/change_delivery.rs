//! A delivery that calls an async function with the decoded changes of one entity.

use std::any::Any;
use std::error::Error as StdError;
use std::sync::Arc;

use derive_where::derive_where;
use futures_util::FutureExt;
use sea_orm::{ColumnTrait, EntityTrait, TryIntoModel, Value};

use super::change_filter::ChangeFilter;
use super::dead_letters::Failure;
use super::decoded_change::Rows;
use super::delivery::{Filter, HandlerDelivery};
use super::entity_change::EntityChange;
use super::upcast::Upcasts;
use crate::capture::CapturedEntity;
use crate::delivery::{DeliveryError, OutboxDelivery, Receipt, call_result};
use crate::error::ConfigError;
use crate::forward::forward_async;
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
/// subscription, use [`Subscription::typed`](crate::Subscription::typed).
///
/// The function's result is treated as that of a [`CallableDelivery`](crate::CallableDelivery). An
/// event that cannot be decoded counts as a failed attempt, without a call. It is retried, because
/// another version of the application may be able to decode it.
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
/// use hare_seaorm::handler::{ChangeDelivery, EntityChange};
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
#[derive_where(Debug, Clone)]
pub struct ChangeDelivery<M = outbox::Model> {
    pub(crate) inner: HandlerDelivery<M>,
}

impl<M: OutboxEvent> ChangeDelivery<M> {
    /// Creates a delivery that calls `handler` with each change of the entity `E`.
    pub fn new<E>(handler: impl ChangeHandler<E>) -> Self
    where
        E: CapturedEntity,
        E::Outbox: EntityTrait<Model = M>,
        E::ActiveModel: TryIntoModel<E::Model>,
    {
        let call = move |event: M, _: Option<&Failure>, upcasts: &Upcasts| {
            let change = EntityChange::<E>::with_upcasts(event, upcasts)?;
            Ok(handler.handle(change).map(call_result).boxed())
        };
        let filter = Filter::Changes(ChangeFilter::new::<E>(Rows::Models));
        let inner = HandlerDelivery::<M>::calling(Arc::new(call), filter);
        Self { inner }
    }

    /// Counts custom events and the changes of other entities as delivered, without a call.
    ///
    /// By default such an event fails, because a direct relay is its only consumer and skipping it
    /// would lose it. A change whose label no entity of this process declares still fails, unless
    /// [`skip_labels`](Self::skip_labels) lists it.
    #[must_use]
    pub fn skip_other_events(mut self) -> Self {
        self.inner.skip_other_events();
        self
    }

    /// Counts the changes with one of these labels as delivered, like
    /// [`Subscription::skip_labels`](crate::Subscription::skip_labels).
    #[must_use]
    pub fn skip_labels(mut self, labels: impl IntoIterator<Item: Into<String>>) -> Self {
        if let Some(changes) = self.inner.changes_mut() {
            (changes.skipped_labels).extend(labels.into_iter().map(Into::into));
        }
        self
    }

    /// Sets the value of a field that older events lack, like
    /// [`Subscription::default_value`](crate::Subscription::default_value).
    #[must_use]
    pub fn default_value(mut self, column: impl ColumnTrait, value: impl Into<Value>) -> Self {
        self.inner.set_default_value(column.as_str(), value.into());
        self
    }

    /// Rewrites the JSON of each row before it is decoded, like
    /// [`Subscription::upcast`](crate::Subscription::upcast).
    #[must_use]
    pub fn upcast(
        mut self,
        rewrite: impl Fn(&mut serde_json::Value) + Send + Sync + 'static,
    ) -> Self {
        self.inner.add_upcast(Arc::new(rewrite));
        self
    }
}

impl<M: OutboxEvent> OutboxDelivery<M> for ChangeDelivery<M> {
    forward_async! {
        fn deliver<'life1>(&self, event: &'life1 M) -> Result<Receipt, DeliveryError> {
            self.inner.deliver(event)
        }
    }

    fn skips_without_sending(&self, event: &M) -> bool {
        self.inner.skips_without_sending(event)
    }

    fn sends_individually(&self) -> bool {
        true
    }

    fn check(&self) -> Result<(), ConfigError> {
        self.inner.check()
    }
}
