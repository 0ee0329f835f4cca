//! The typed API of capture: the traits that entities and user code implement, and their types.
//!
//! The derive turns an entity's `#[hare(capture(...))]` options into a [`Declaration`]. The `erase`
//! module converts the declaration to an [`AnyEntity`] for the engine. Nothing in this folder runs
//! SQL.

pub(crate) mod behavior;
pub(crate) mod captured_change;
mod derive_support;
mod erase;
pub(crate) mod extension;
pub(crate) mod profile;
mod restrictions;
pub(crate) mod sink;
pub(crate) mod template;
pub(crate) mod tenant;
pub(crate) mod undo_write;

use std::borrow::Cow;

use futures_util::future::BoxFuture;
use sea_orm::{ConnectionTrait, DbErr, EntityTrait};

use self::captured_change::CapturedChange;
pub use self::derive_support::{
    json_form, name_of_module, ordering_key_of, outbox_column, topic_of,
};
use self::extension::Extension;
use self::undo_write::UndoWrite;
use crate::capture::data::coverage::Coverage;
use crate::capture::data::operation_format::OperationFormat;
use crate::capture::data::outbox_column::OutboxColumn;
use crate::capture::data::{
    AnyEntity, Code, EnvelopeForm, OnPool, Operation, Operations, Payload, Piece, Row, RowChange,
    Strategy, ValueKind,
};
use crate::error::Error;
use crate::json::JsonText;
use crate::outbox::OutboxEntity;

/// An entity whose writes produce events. Implemented by `#[derive(ChangeCapture)]`.
#[doc(alias = "CDC", alias = "change data capture")]
#[diagnostic::on_unimplemented(
    message = "the writes of `{Self}` are not captured",
    note = "name the `Entity`, not the `Model`, as in `EntityChange<order::Entity>`",
    note = "if `{Self}` is an entity, add `#[derive(ChangeCapture)]` to its `Model`"
)]
pub trait CapturedEntity: EntityTrait {
    /// The outbox that stores this entity's events.
    type Outbox: OutboxEntity;

    /// Returns the ordering key of the events of `row`, or `None` if they are unordered.
    ///
    /// Give a custom event this key to have it delivered in order with the row's captured events.
    /// For commit order, write or lock the row earlier in the same transaction.
    ///
    /// ```
    /// # mod order {
    /// #     use hare_seaorm::ChangeCapture;
    /// #     use sea_orm::entity::prelude::*;
    /// #     #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    /// #     #[sea_orm(table_name = "order")]
    /// #     #[hare(capture(app = "shop"))]
    /// #     pub struct Model {
    /// #         #[sea_orm(primary_key)]
    /// #         pub id: i32,
    /// #     }
    /// #     #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    /// #     pub enum Relation {}
    /// # }
    /// use hare_seaorm::OutboxMessage;
    /// use hare_seaorm::capture::{CapturedEntity, Operation};
    ///
    /// # fn message(order: order::Model) -> Result<(), hare_seaorm::Error> {
    /// let mut paid = OutboxMessage::new("shop.order.paid", &order.id)?;
    /// if let Some(key) = order::Entity::ordering_key(&order)? {
    ///     paid = paid.ordering_key(key);
    /// }
    /// assert_eq!(order::Entity::topic(Operation::Update, &order)?, "shop.order.updated");
    /// # let _ = paid;
    /// # Ok(())
    /// # }
    /// # message(order::Model { id: 7 }).unwrap();
    /// ```
    ///
    /// If the entity or its profile computes the key with a function, that function is called with
    /// a synthetic update that lists no changed columns.
    ///
    /// # Errors
    ///
    /// Returns any error from that function. Returns [`Error::Validation`] if the function's key is
    /// empty or longer than 255 characters.
    fn ordering_key(row: &Self::Model) -> Result<Option<String>, Error> {
        let row = Row::of::<Self>(row.clone());
        let change = RowChange::synthetic(&row, Operation::Update);
        change.ordering_key(Some(&change.to_captured_change(chrono::Utc::now())))
    }

    /// Returns the topic of the event that `operation` on `row` would produce.
    ///
    /// If the entity or its profile computes the topic with a function, that function is called
    /// with a synthetic change for `operation`. A synthetic update lists no changed columns.
    ///
    /// # Errors
    ///
    /// Returns any error from that function. Returns [`Error::Validation`] if the function's topic
    /// is empty or longer than 255 characters.
    fn topic(operation: Operation, row: &Self::Model) -> Result<String, Error> {
        let row = Row::of::<Self>(row.clone());
        let change = RowChange::synthetic(&row, operation);
        change.topic(Some(&change.to_captured_change(chrono::Utc::now())))
    }

    /// Returns the entity's capture options. Only the library calls this.
    #[doc(hidden)]
    fn declaration() -> Declaration<Self>;

    /// Returns the type-erased entity, which is built from the declaration on first use.
    #[doc(hidden)]
    fn captured() -> &'static AnyEntity;

    /// Runs the entity's `extend` or `extend_many` function on `changes`.
    ///
    /// Only called if the declaration's `code` is [`Code::Extend`]. The default adds nothing.
    #[doc(hidden)]
    fn extend_changes<'c, C: ConnectionTrait>(
        db: &'c C,
        changes: Vec<CapturedChange<Self>>,
    ) -> BoxFuture<'c, Result<Extensions<Self>, DbErr>> {
        let _ = db;
        no_extensions(changes.len())
    }

    /// Passes `changes` to the entity's sink.
    ///
    /// Only called if the declaration's `code` is [`Code::Sink`]. The default does nothing.
    #[doc(hidden)]
    fn sink_changes<'c, C: ConnectionTrait>(
        db: &'c C,
        changes: Vec<CapturedChange<Self>>,
    ) -> BoxFuture<'c, Result<(), DbErr>> {
        let _ = (db, changes);
        Box::pin(std::future::ready(Ok(())))
    }
}

/// Returns `count` empty extensions. Generic only over the outbox, which most entities share.
fn no_extensions<'c, O: OutboxEntity>(
    count: usize,
) -> BoxFuture<'c, Result<Vec<Option<Extension<O>>>, DbErr>> {
    let extensions = (0..count).map(|_| None).collect();
    Box::pin(std::future::ready(Ok(extensions)))
}

/// The capture options of an entity, as the derive generates them from `#[hare(capture(...))]`.
#[derive(Debug)]
pub struct Declaration<E: EntityTrait> {
    /// The first part of the label, such as `library` in `library.Loan`.
    pub app: &'static str,
    /// Whether `app` is the name of the Cargo package, because nothing sets it.
    pub has_default_app: bool,
    /// The second part of the label, such as `Loan` in `library.Loan`.
    pub name: String,
    /// The entity's former names or labels.
    pub renamed_from: &'static [&'static str],
    /// The fields that the entity no longer has.
    pub removed_fields: &'static [&'static str],
    /// Pairs of a field's current name and its former names.
    pub former_fields: &'static [(&'static str, &'static [&'static str])],
    /// The names in `former_fields` that only SeaORM's `renamed_from` implies.
    pub implied_fields: &'static [&'static str],
    /// Whether events are copied to `hare_history`.
    pub history: bool,
    /// The row data that events contain.
    pub payload: Payload,
    /// The operations that produce events.
    pub operations: Operations,
    /// The field name and column of each of the model's fields that has a column, in field order.
    pub stored: &'static [(&'static str, E::Column)],
    /// The type of each field in `stored`, in the same order.
    pub kinds: &'static [fn() -> ValueKind],
    /// The field name and column of each field in an event's `before` and `after`, in output order.
    pub held: &'static [(&'static str, E::Column)],
    /// The functions that replace the default JSON encoding of fields in `held`, by field name.
    pub json_with: &'static [(&'static str, JsonForm<E>)],
    /// The field name and column of each field that `skip_unchanged` compares in addition to the
    /// primary key, or `None` if every update produces an event.
    pub compared: Option<&'static [(&'static str, E::Column)]>,
    /// The fields in `ignore(...)`.
    pub ignored: &'static [&'static str],
    /// The function in `before_undo`.
    pub before_undo: Option<UndoFunction<E>>,
    /// The outbox's custom columns that are copied from the row.
    pub outbox_columns: Vec<OutboxColumn>,
    /// The fields that are marked `sensitive`, and their columns.
    pub sensitive: &'static [(&'static str, E::Column)],
    /// The profile's lists, which further restrict `operations` and `held`, and related options.
    pub coverage: Coverage,
    /// The field that is marked `tenant`.
    pub tenant: Option<&'static str>,
    /// The topic template.
    pub topic: Cow<'static, [Piece]>,
    /// The function that computes the topic. It takes precedence over the template.
    pub topic_with: Option<TopicOf<E>>,
    /// The ordering key template, or `None` for unordered events.
    pub ordering_key: Option<Cow<'static, [Piece]>>,
    /// The function that computes the ordering key. It takes precedence over the template.
    pub ordering_key_with: Option<OrderingKeyOf<E>>,
    /// Whether an update may change a row's primary key or ordering key.
    pub ordering_key_may_change: bool,
    /// Whether the entity has an `extend` function, a sink, or neither.
    pub code: Code,
    /// The payload format.
    pub envelope: EnvelopeForm,
    /// How the envelope spells its `operation`.
    pub operation_format: OperationFormat,
    /// How to handle generic inserts and deletes on a plain pool.
    pub on_pool: OnPool,
    /// How captured writes are executed.
    pub strategy: Strategy,
    /// Whether PostgreSQL triggers capture the writes that the library does not.
    pub triggers: bool,
}

impl<E: EntityTrait> Declaration<E> {
    /// Returns the name that identifies the entity in events, such as `library.Loan`.
    pub fn label(&self) -> String {
        format!("{}.{}", self.app, self.name)
    }
}

/// One entry per change, in the same order. `None` adds nothing to that change's event.
pub type Extensions<E> = Vec<Option<Extension<<E as CapturedEntity>::Outbox>>>;

/// A function that takes a model and returns the JSON of one of its columns.
pub type JsonForm<E> = fn(&<E as EntityTrait>::Model) -> Result<JsonText, Error>;

/// A function that refuses or extends a write of an undo.
type UndoFunction<E> = fn(&mut UndoWrite<E>) -> Result<(), DbErr>;

/// A function that returns the topic for a change.
pub type TopicOf<E> = fn(&CapturedChange<E>) -> Result<String, Error>;

/// A function that returns the ordering key for a change, or `None` for an unordered event.
pub type OrderingKeyOf<E> = fn(&CapturedChange<E>) -> Result<Option<String>, Error>;
