//! The operations that need an entity's Rust type. `declaration/erase.rs` implements them.

use std::any::Any;
use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use sea_orm::prelude::DateTimeUtc;
use sea_orm::sea_query::Expr;
use sea_orm::{DbErr, QueryResult, Value};

use super::additions::Additions;
use super::any_model::AnyModel;
use super::key::Key;
use super::operation::Operation;
use crate::connection::CallbackConn;
use crate::error::Error;
use crate::json::JsonText;

/// An object-safe interface to the code that is generic over a captured entity.
pub(crate) trait TypedEntity: Send + Sync {
    /// Decodes the model from a row that has all of the entity's columns.
    fn read_model(&self, row: &QueryResult) -> Result<Box<dyn AnyModel>, DbErr>;

    /// Decodes the primary key as the model sees it.
    ///
    /// [`AnyEntity::read_key`](super::any_entity::AnyEntity::read_key) also adds the key's *stored
    /// forms*: the values that a `WHERE` clause must bind to find the row again.
    fn read_key(&self, row: &QueryResult) -> Result<Key, DbErr>;

    /// Converts an auto-increment id to the type of the primary key.
    ///
    /// Returns `None` if the key is composite, or if its type cannot represent `id`.
    fn generated_key(&self, id: u64) -> Option<Value>;

    /// Builds the `CapturedChange` that the entity's callbacks receive. This clones `rows`, which
    /// are the before and the after image.
    fn captured_change(&self, facts: ChangeFacts, rows: [Option<RowParts<'_>>; 2]) -> AnyChange;

    /// Runs the entity's `extend` or `extend_many` function on `changes`.
    fn extend<'c>(
        &self,
        db: &'c CallbackConn<'c>,
        changes: Vec<AnyChange>,
    ) -> CallbackFuture<'c, AdditionsPerChange>;

    /// Passes `changes` to the entity's sink.
    fn sink<'c>(&self, db: &'c CallbackConn<'c>, changes: Vec<AnyChange>)
    -> CallbackFuture<'c, ()>;
}

/// A [`CapturedChange`](crate::capture::CapturedChange) whose entity type is erased.
pub(crate) type AnyChange = Box<dyn Any + Send>;

/// A type-erased `topic_with` or `ordering_key_with` function.
pub(crate) type ChangeCallback<T> = Box<dyn Fn(&AnyChange) -> Result<T, Error> + Send + Sync>;

/// The future of a call to an `extend` function or a sink.
pub(crate) type CallbackFuture<'c, T> = BoxFuture<'c, Result<T, DbErr>>;

/// One entry per change, in the same order. `None` adds nothing to that change's event.
pub(crate) type AdditionsPerChange = Vec<Option<Additions>>;

/// A type-erased `before_undo` function.
pub(crate) type BeforeUndo = Box<dyn Fn(UndoParts) -> Result<UndoParts, DbErr> + Send + Sync>;

/// The contents of an `UndoWrite`. The keys of the maps are column names.
pub(crate) struct UndoParts {
    pub(crate) operation: Operation,
    /// The values that the undo restores.
    pub(crate) recorded: BTreeMap<&'static str, Expr>,
    /// The values that the function has set.
    pub(crate) assigned: BTreeMap<&'static str, Expr>,
}

/// The contents of a `CapturedChange`, except for its rows.
pub(crate) struct ChangeFacts {
    pub(crate) operation: Operation,
    pub(crate) key: Key,
    pub(crate) previous_key: Option<Key>,
    pub(crate) changed: Option<Vec<&'static str>>,
    pub(crate) tenant: Option<Value>,
    /// The ordering key, if its template has columns.
    pub(crate) column_key: Option<String>,
    pub(crate) is_snapshot: bool,
    pub(crate) occurred_at: DateTimeUtc,
}

/// The contents of a row: its model, and the stored text of its JSON columns by field name.
pub(crate) struct RowParts<'a> {
    pub(crate) model: &'a dyn AnyModel,
    pub(crate) documents: &'a [(&'static str, JsonText)],
}
