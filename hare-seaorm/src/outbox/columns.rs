//! The values that an event sets for the custom columns of an outbox.
//!
//! A *custom column* is one that an outbox table has in addition to the built-in columns.

use sea_orm::sea_query::Expr;
use sea_orm::{ActiveModelTrait, ColumnTrait, IdenStatic, Iterable, Value};

use super::entity;
use super::validation::NUL_REASON;
use crate::error::Error;
use crate::event::OutboxEntity;
use crate::sql::as_integer;
use crate::store::write::insert::ExtraValue;

/// The reason in the validation error for a built-in column that users cannot set in any way.
pub(crate) const MANAGED_COLUMN_REASON: &str =
    "it is managed by the library; only custom columns can be set";

/// The custom column values of one event, with at most one value per column.
#[derive(Debug, Clone, Default)]
pub(crate) struct CustomColumns(Vec<ExtraValue>);

impl CustomColumns {
    /// Sets the value of a column, replacing any earlier value.
    ///
    /// The value must be null or have the type of the column's field, except that an integer may
    /// have a different width. A mismatch is only recorded here. [`check`](Self::check) reports it.
    pub(crate) fn set<E: OutboxEntity>(&mut self, column: E::Column, value: Value) {
        let converted = to_field_type::<E>(column, &value);
        let has_valid_type = converted.is_some() || value == value.as_null();
        let value = converted
            .or_else(|| has_valid_type.then(|| null_of::<E>(column))?)
            .unwrap_or(value);
        let entry = ExtraValue {
            column: column.as_str(),
            expr: column.save_as(Expr::val(value.clone())),
            value,
            has_valid_type,
        };
        self.0.retain(|existing| existing.column != entry.column);
        self.0.push(entry);
    }

    pub(super) fn get(&self, column: &str) -> Option<&Value> {
        let entry = self.0.iter().find(|entry| entry.column == column)?;
        Some(&entry.value)
    }

    /// Validates the columns that were set.
    ///
    /// `built_in_reason` takes the name of a built-in column and returns the reason for the error.
    /// The caller supplies it because custom and captured events set those columns differently.
    ///
    /// # Errors
    /// Returns [`Error::Validation`] if a column is built in, or if a value does not have the type
    /// of its column's field. If `reject_nul` is true, a string with a NUL character also fails.
    pub(crate) fn check(
        &self,
        reject_nul: bool,
        built_in_reason: fn(&str) -> String,
    ) -> Result<(), Error> {
        for entry in &self.0 {
            let column = entry.column;
            let what = || format!("the column `{column}`");
            // `entity::Column` lists exactly the built-in columns, because it belongs to the
            // built-in outbox, which has no custom ones.
            if entity::Column::iter().any(|built_in| built_in.as_str() == column) {
                return Err(Error::validation(what(), built_in_reason(column)));
            }
            if !entry.has_valid_type {
                return Err(Error::validation(
                    what(),
                    "the value does not match the type of the column's field",
                ));
            }
            if let Value::String(Some(text)) = &entry.value
                && reject_nul
                && text.contains('\0')
            {
                return Err(Error::validation(what(), NUL_REASON));
            }
        }
        Ok(())
    }

    /// Returns the values sorted by column name, so that events can share an INSERT even if they
    /// set the same columns in a different order.
    pub(crate) fn into_values(self) -> Vec<ExtraValue> {
        let mut values = self.0;
        values.sort_unstable_by_key(|entry| entry.column);
        values
    }
}

/// Converts `value` to the type of the column's field. Returns `None` if that is not possible.
///
/// A column must always be bound with the same type. On PostgreSQL, sqlx prepares each SQL text
/// once, with the parameter types of its first execution. If an `i32` were bound first and an `f32`
/// later, the server would decode the float's bytes as an integer.
fn to_field_type<E: OutboxEntity>(column: E::Column, value: &Value) -> Option<Value> {
    // Try `value` itself, and then the same number in every integer type. To test a candidate, set
    // it on a scratch row: `try_set` fails unless the candidate has the field's type.
    let mut row = <E::ActiveModel as ActiveModelTrait>::default();
    [value.clone()]
        .into_iter()
        .chain(in_all_integer_types(value))
        .find_map(|candidate| {
            row.try_set(column, candidate).ok()?;
            row.get(column).into_value()
        })
}

/// Returns the null that has the type of the column's field.
///
/// With transaction ids, PostgreSQL also converts the values of a column in one statement to a
/// [common type](https://www.postgresql.org/docs/current/typeconv-union-case.html). A null of the
/// type `f32` would then round the integers of other events.
fn null_of<E: OutboxEntity>(column: E::Column) -> Option<Value> {
    let row = <E::ActiveModel as ActiveModelTrait>::default_values();
    Some(row.get(column).into_value()?.as_null())
}

/// Converts an integer `value` to each integer type that can represent it, and returns the results.
///
/// A null integer converts to the null of every integer type. The result is empty if `value` is not
/// an integer.
fn in_all_integer_types(value: &Value) -> Vec<Value> {
    /// Returns `None` if the integer is out of range for `T`.
    fn narrow<T: TryFrom<i128>>(integer: Option<i128>) -> Option<Value>
    where
        Option<T>: Into<Value>,
    {
        let narrowed = integer.map(T::try_from).transpose().ok()?;
        Some(narrowed.into())
    }
    let Some(integer) = as_integer(value) else {
        return Vec::new();
    };
    let conversions = [
        narrow::<i8>,
        narrow::<i16>,
        narrow::<i32>,
        narrow::<i64>,
        narrow::<u8>,
        narrow::<u16>,
        narrow::<u32>,
        narrow::<u64>,
    ];
    conversions
        .iter()
        .filter_map(|convert| convert(integer))
        .collect()
}
