//! A column whose entity type is erased.

use sea_orm::sea_query::{DynIden, Expr, ExprTrait};
use sea_orm::{DbBackend, DbErr, Value};

use super::any_model::AnyModel;
use super::value_kind::ValueKind;
use crate::error::Error;
use crate::json::JsonText;
use crate::store::sql::returning;

/// A column of a captured entity, without the entity's Rust type.
pub(crate) struct Column {
    /// The column's name in the database.
    pub(crate) name: &'static str,
    /// The position among the entity's columns.
    pub(crate) index: usize,
    /// The name of the model's field, which events use. Equal to `name` if there is no field.
    pub(crate) field: &'static str,
    /// The names that the field may have in older events.
    pub(crate) former_fields: &'static [&'static str],
    /// The type of the field, or `None` if the model has no field for the column.
    pub(crate) kind: Option<ValueKind>,
    /// Whether the column is part of the primary key.
    pub(crate) is_key: bool,
    /// Whether the entity's `ignore(...)` lists the column. Its updates are recorded nowhere, and
    /// an undo neither compares nor reverts them.
    pub(crate) is_ignored: bool,
    /// Whether the entity declares the column as unique.
    pub(crate) is_unique: bool,
    /// Whether the entity declares the column as nullable.
    pub(crate) may_be_null: bool,
    /// Whether the entity declares the column as a date, datetime or timestamp.
    pub(crate) is_date: bool,
    /// Whether the field has a `select_as` or `save_as` attribute.
    pub(crate) has_cast: bool,
    /// The user's `json_with` function, which replaces the default JSON encoding.
    pub(crate) json_with: Option<JsonWith>,
    /// The table and the column, as sea-query identifiers.
    pub(crate) reference: (DynIden, DynIden),
    /// The operations that need the entity's Rust type.
    pub(crate) typed: Box<dyn TypedColumn>,
}

impl Column {
    /// Returns true if the field is an `Option` that is stored as a single JSON document.
    pub(crate) fn is_nullable_json(&self) -> bool {
        self.kind.as_ref().is_some_and(ValueKind::is_nullable_json)
    }

    /// Returns true if the field has a `select_as` attribute.
    pub(crate) fn has_select_as(&self) -> bool {
        self.select_expr() != self.typed.select_enum_as(self.expr())
    }

    /// Returns the expression `table.column`, without a cast.
    pub(crate) fn expr(&self) -> Expr {
        Expr::col(self.reference.clone())
    }

    /// Like [`expr`](Self::expr), in a statement that may give the table an alias.
    pub(crate) fn aliased_expr(&self, alias: Option<&str>) -> Expr {
        alias.map_or_else(
            || self.expr(),
            |alias| Expr::col((alias.to_owned(), self.name)),
        )
    }

    /// Returns the column for a `SELECT` list, with any cast that the model needs to decode it.
    pub(crate) fn select_expr(&self) -> Expr {
        self.cast_for_select(self.expr())
    }

    /// Like [`select_expr`](Self::select_expr), in a statement that may give the table an alias.
    pub(crate) fn aliased_select_expr(&self, alias: Option<&str>) -> Expr {
        self.cast_for_select(self.aliased_expr(alias))
    }

    /// Wraps `expr`, which yields a value of this column, in any cast that the model needs to
    /// decode it.
    pub(crate) fn cast_for_select(&self, expr: Expr) -> Expr {
        self.typed.select_as(expr)
    }

    /// Returns the column for a `RETURNING` list, with any cast that the model needs to decode it.
    /// The result has the column's name.
    pub(crate) fn returning_expr(&self, backend: DbBackend) -> Expr {
        let expr = self.typed.returning_expr(backend);
        returning::named(expr, |expr| self.cast_for_select(expr), self.name, backend)
    }

    /// Returns `value` as an expression, with any cast that is needed to store it in the column.
    pub(crate) fn value_expr(&self, value: Value) -> Expr {
        self.typed.save_as(Expr::val(value))
    }

    /// Returns the condition `table.column = value`.
    pub(crate) fn equals(&self, value: Value) -> Expr {
        self.expr().eq(self.value_expr(value))
    }
}

/// A type-erased `json_with` function. It takes the whole model and returns the JSON of one column.
pub(crate) type JsonWith = Box<dyn Fn(&dyn AnyModel) -> Result<JsonText, Error> + Send + Sync>;

/// An object-safe subset of SeaORM's `ColumnTrait` and `ModelTrait`, for one column.
///
/// `declaration/erase.rs` implements it by forwarding to those traits.
pub(crate) trait TypedColumn: Send + Sync {
    fn returning_expr(&self, backend: DbBackend) -> Expr;
    fn select_as(&self, expr: Expr) -> Expr;
    fn select_enum_as(&self, expr: Expr) -> Expr;
    fn save_as(&self, value: Expr) -> Expr;
    fn save_enum_as(&self, value: Expr) -> Expr;
    /// Returns a clone of the column's value in `model`.
    fn get(&self, model: &dyn AnyModel) -> Value;
    /// Sets the column's field in `model`. Fails if the field's type cannot hold `value`.
    fn set(&self, model: &mut dyn AnyModel, value: Value) -> Result<(), DbErr>;
}
