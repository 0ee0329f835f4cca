//! A delivery that calls an async function with the decoded changes of one entity.

use std::any::{Any, TypeId};
use std::collections::BTreeSet;
use std::error::Error as StdError;
use std::sync::Arc;

use derive_where::derive_where;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use sea_orm::{ColumnTrait, EntityTrait, TryIntoModel, Value};
use serde::de::IgnoredAny;

use super::conditions::{Conditions, Subject, Transition};
use super::decode::{DEPLOY_WRITER, as_field, has_label, omission, read_change, sink_problem};
use super::decoded_change::Rows;
use super::entity_change::EntityChange;
use super::label::label_of;
use super::substitutions::Substitutions;
use super::upcast::Upcasts;
use crate::capture::{AnyEntity, CapturedEntity, Operation, all_captured};
use crate::delivery::{DeliveryError, OutboxDelivery, Receipt, call_result};
use crate::error::ConfigError;
use crate::inbox::change::ReceivedChange;
use crate::outbox::topics::quote;
use crate::outbox::{self, OutboxEvent};

type BoxError = Box<dyn StdError + Send + Sync>;

/// Decodes an event and calls the handler.
pub(super) type Call<M> =
    dyn Fn(M, Arc<Upcasts>) -> BoxFuture<'static, Result<Receipt, DeliveryError>> + Send + Sync;

/// How a delivery treats an event that it does not fail.
pub(super) enum Action {
    Call,
    Skip,
}

/// The maximum number of unknown labels that one delivery warns about.
const MAX_REPORTED_LABELS: usize = 1_000;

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
#[derive_where(Debug, Clone)]
pub struct ChangeDelivery<M = outbox::Model> {
    subject: Subject,
    rows: Rows,
    skips_other_events: bool,
    is_strict: bool,
    /// The name of the subscription that it was created for.
    subscription: Option<String>,
    #[derive_where(skip(Debug))]
    pub(super) upcasts: Arc<Upcasts>,
    #[derive_where(skip(Debug))]
    conditions: Conditions,
    #[derive_where(skip(Debug))]
    call: Arc<Call<M>>,
    #[derive_where(skip(Debug))]
    reported_labels: Arc<Mutex<BTreeSet<String>>>,
}

impl<M: OutboxEvent> ChangeDelivery<M> {
    /// Creates a delivery that calls `handler` with each change of the entity `E`.
    pub fn new<E>(handler: impl ChangeHandler<E>) -> Self
    where
        E: CapturedEntity,
        E::Outbox: EntityTrait<Model = M>,
        E::ActiveModel: TryIntoModel<E::Model>,
    {
        let handler = Arc::new(handler);
        let call = move |event: M, upcasts: Arc<Upcasts>| {
            let handler = Arc::clone(&handler);
            let called = async move {
                let change = EntityChange::<E>::with_upcasts(event, &upcasts);
                let called = change.map(|change| handler.handle(change))?;
                called.await.map_err(Into::<BoxError>::into)
            };
            called.map(call_result).boxed()
        };
        Self::calling::<E>(Arc::new(call), Rows::Models)
    }

    pub(super) fn calling<E: CapturedEntity>(call: Arc<Call<M>>, rows: Rows) -> Self {
        Self {
            subject: Subject {
                entity: E::captured(),
                column_type: TypeId::of::<E::Column>(),
                as_field: as_field::<E>,
            },
            rows,
            skips_other_events: false,
            is_strict: false,
            subscription: None,
            upcasts: Arc::new(Upcasts {
                substitutions: Some(Arc::new(Substitutions::new(E::captured(), None))),
                ..Upcasts::default()
            }),
            conditions: Conditions::default(),
            call,
            reported_labels: Arc::default(),
        }
    }

    /// Counts custom events and the changes of other entities as delivered, without a call.
    ///
    /// By default such an event fails, because a direct relay is its only consumer and skipping it
    /// would lose it. A label that no entity of this process declares causes the warning
    /// `hare.unknown_label_skipped`, unless the delivery is [`strict`](Self::strict).
    #[must_use]
    pub fn skip_other_events(mut self) -> Self {
        self.skips_other_events = true;
        self
    }

    /// Fails the changes with an unknown label even with
    /// [`skip_other_events`](Self::skip_other_events), like
    /// [`Subscription::strict`](crate::Subscription::strict).
    #[must_use]
    pub fn strict(mut self) -> Self {
        self.is_strict = true;
        self
    }

    /// Sets the value of a field that older events lack, like
    /// [`Subscription::default_value`](crate::Subscription::default_value).
    #[must_use]
    pub fn default_value(mut self, column: impl ColumnTrait, value: impl Into<Value>) -> Self {
        let defaults = &mut Arc::make_mut(&mut self.upcasts).defaults;
        defaults.insert(column.as_str(), value.into());
        self
    }

    /// Rewrites the JSON of each row before it is decoded, like
    /// [`Subscription::upcast`](crate::Subscription::upcast).
    #[must_use]
    pub fn upcast(
        mut self,
        rewrite: impl Fn(&mut serde_json::Value) + Send + Sync + 'static,
    ) -> Self {
        let functions = &mut Arc::make_mut(&mut self.upcasts).functions;
        functions.push(Arc::new(rewrite));
        self
    }

    pub(crate) fn for_subscription(mut self, name: &str) -> Self {
        self.subscription = Some(name.to_owned());
        let substitutions = Substitutions::new(self.entity(), Some(name));
        Arc::make_mut(&mut self.upcasts).substitutions = Some(Arc::new(substitutions));
        self.skip_other_events()
    }

    pub(crate) fn skip_unknown_labels(mut self) -> Self {
        self.is_strict = false;
        self
    }

    pub(crate) fn on(mut self, operation: Operation) -> Self {
        self.conditions.operations.push(operation);
        self
    }

    pub(crate) fn when_becomes(mut self, column: impl ColumnTrait, value: Value) -> Self {
        let transition = Transition::new(column, value);
        self.conditions.transitions.push(transition);
        self
    }

    pub(crate) fn has_conditions(&self) -> bool {
        !self.conditions.is_empty()
    }

    pub(crate) fn entity(&self) -> &'static AnyEntity {
        self.subject.entity
    }

    pub(super) fn action(&self, event: &M) -> Result<Action, DeliveryError> {
        let label = label_of(event.payload().as_str());
        if !label
            .as_ref()
            .is_some_and(|label| has_label(self.entity(), label))
        {
            return self.skip(event, label).map_err(DeliveryError::failed);
        }
        let is_match = self.conditions.is_empty()
            || read_change(self.entity(), event, &self.upcasts, |envelope| {
                let warn = |field: &str| self.warn_of_near_value(event, field);
                self.conditions.matches(&self.subject, envelope, warn)
            })
            .map_err(DeliveryError::failed)?;
        Ok(if is_match { Action::Call } else { Action::Skip })
    }

    /// Skips or fails an event that is not a change of the entity.
    fn skip(&self, event: &M, label: Option<String>) -> Result<Action, String> {
        let own = &self.entity().label;
        // A custom event can have the members that `label_of` looks for.
        let unknown = label.filter(|label| {
            !all_captured().any(|entity| has_label(entity, label))
                && event
                    .payload()
                    .parse::<ReceivedChange<IgnoredAny>>()
                    .is_ok()
        });
        match unknown {
            Some(label) if self.is_strict || !self.skips_other_events => Err(format!(
                "the event is a change of {}, which no entity of this process declares: if it \
                 belongs to `{own}`, add the label to `renamed_from`; {DEPLOY_WRITER}; if another \
                 service wrote it, {}",
                quote(&label),
                if self.subscription.is_some() {
                    "call `skip_unknown_labels`"
                } else if self.is_strict {
                    "remove `strict`"
                } else {
                    "call `skip_other_events`"
                },
            )),
            None if !self.skips_other_events => Err(format!(
                "the event is not a change of `{own}`: route its topic to another delivery, or \
                 call `skip_other_events`"
            )),
            // Warn here and not in `deliver`, which a replay does not call for a skipped event.
            Some(label) => {
                self.warn_of_label(event, &label);
                Ok(Action::Skip)
            }
            None => Ok(Action::Skip),
        }
    }

    /// Returns the reason why a `default_value` cannot be used, if there is one.
    fn default_problem(&self, name: &str, value: &Value) -> Option<String> {
        if (self.subject.as_field)(name, value.clone()).is_none() {
            return Some(format!(
                "the `default_value` for `{name}` fits no field of that name: pass a column of \
                 this entity and a value of exactly its type, such as `0_i64`"
            ));
        }
        let entity = self.entity();
        let column = entity.model_columns().find(|column| column.name == name)?;
        let reason = omission(entity, column).filter(|_| self.rows == Rows::ActiveModels)?;
        Some(format!(
            "the field `{}` {reason}, so it is always `NotSet`: remove its `default_value`",
            column.field
        ))
    }

    fn warn_of_label(&self, event: &M, label: &str) {
        let label = quote(label);
        let mut reported = self.reported_labels.lock();
        if reported.len() >= MAX_REPORTED_LABELS || !reported.insert(label.clone()) {
            return;
        }
        drop(reported);
        let subscription = self.subscription.as_deref();
        tracing::warn!(
            name: "hare.unknown_label_skipped",
            target: "hare_seaorm::inbox::change_delivery",
            subscription, entity = self.entity().label, label, sequence = event.sequence(),
            "skipping the changes with a label that no entity of this process declares; unless \
             they belong to another service, deploy a version that has the label or lists it in \
             `renamed_from`, and recover them with `{}`",
            self.replay_call()
        );
    }

    fn warn_of_near_value(&self, event: &M, field: &str) {
        let subscription = self.subscription.as_deref();
        tracing::warn!(
            name: "hare.condition_nearly_met",
            target: "hare_seaorm::inbox::change_delivery",
            subscription, entity = self.entity().label, field, sequence = event.sequence(),
            "`when_becomes` does not match a value that differs only in padding or rounding; if \
             the column is a `char(n)`, add `#[sea_orm(column_type = \"Char(Some(n))\")]` to the \
             field, and otherwise pass the value as the column stores it; then recover the skipped \
             changes with `{}`",
            self.replay_call()
        );
    }

    /// Returns the code that delivers skipped events again.
    fn replay_call(&self) -> String {
        let subscription = self.subscription.as_deref();
        let selection = subscription.map(|name| format!(".subscription({name:?}).await?"));
        let selection = selection.unwrap_or_default();
        format!("relay{selection}.replay().hold_new_events().await")
    }
}

#[async_trait::async_trait]
impl<M: OutboxEvent> OutboxDelivery<M> for ChangeDelivery<M> {
    async fn deliver(&self, event: &M) -> Result<Receipt, DeliveryError> {
        match self.action(event)? {
            Action::Call => (self.call)(event.clone(), Arc::clone(&self.upcasts)).await,
            Action::Skip => Ok(Receipt::default()),
        }
    }

    fn skips_without_sending(&self, event: &M) -> bool {
        matches!(self.action(event), Ok(Action::Skip))
    }

    fn sends_individually(&self) -> bool {
        true
    }

    fn check(&self) -> Result<(), ConfigError> {
        let (entity, label) = (self.entity(), &self.entity().label);
        let defaults = self.upcasts.defaults.iter();
        let declaration = sink_problem(entity).or_else(|| self.rows.problem(entity));
        let decoding = defaults
            .filter_map(|(name, value)| self.default_problem(name, value))
            .chain(declaration)
            .map(|problem| format!("cannot decode the changes of `{label}`: {problem}"));
        let conditions = self.conditions.problems(&self.subject).into_iter();
        let conditions =
            conditions.map(|problem| format!("cannot select the changes of `{label}`: {problem}"));
        ConfigError::check(decoding.chain(conditions))
    }
}
