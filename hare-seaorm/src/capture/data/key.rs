//! The primary key of a row.
//!
//! Events contain a key's values as the model decodes them. Binding those values in a `WHERE`
//! clause does not always find the row again, so a key also keeps their [`StoredForm`]s.
//!
//! Invariant: a key that was read from a row finds that row again, and no row with another key.
//! Tested in `tests/capture/key_round_trips/` and `stored_keys.rs`.

use std::ops::Deref;

use derive_where::derive_where;
use sea_orm::Value;
use sea_orm::sea_query::{Expr, ValueTuple};

use super::column::Column;
use super::stored_form::StoredForm;
use crate::sql::as_integer;

/// The values of a primary key, in column order.
///
/// Equality, hashing and `Deref` use the decoded values and ignore the stored forms.
#[derive(Debug, Clone)]
#[derive_where(PartialEq, Eq, Hash)]
pub(crate) struct Key {
    /// The values as the model decodes them.
    values: Box<[Value]>,
    /// See [`Self::stored_forms`].
    #[derive_where(skip)]
    stored: Box<[Option<StoredForm>]>,
}

impl Key {
    /// Attaches the stored forms. `forms` has one element per key column.
    pub(crate) fn with_stored_forms(mut self, forms: Vec<Option<StoredForm>>) -> Self {
        if forms.iter().any(Option::is_some) {
            self.stored = forms.into();
        }
        self
    }

    /// Returns the stored form of each value, or `None` where the decoded value is to be bound. The
    /// list can be empty if that applies to all values.
    pub(crate) fn stored_forms(&self) -> &[Option<StoredForm>] {
        &self.stored
    }

    pub(crate) fn stored_form(&self, index: usize) -> Option<&StoredForm> {
        self.stored.get(index)?.as_ref()
    }

    /// Returns the expression to compare `column` with, which has this `index` in the key.
    pub(crate) fn operand(&self, index: usize, column: &Column) -> Expr {
        match self.stored_form(index) {
            Some(form) => form.to_expr(),
            None => column.value_expr(self.values[index].clone()),
        }
    }

    /// Like `==`, but also compares the stored forms. Both keys must have been read from rows.
    pub(crate) fn is_stored_like(&self, other: &Self) -> bool {
        self == other && self.stored == other.stored
    }

    /// Returns true if SQLite may store any of the values in a different form than sqlx binds.
    pub(crate) fn may_differ_on_sqlite(&self) -> bool {
        !self.values.iter().all(is_stored_as_bound)
    }

    /// Replaces the value at `index` with `value`.
    pub(crate) fn set(&mut self, index: usize, value: &Value) {
        self.values[index] = value.clone();
        if let Some(form) = self.stored.get_mut(index) {
            *form = form.take().and_then(|form| form.for_other_value(value));
        }
    }
}

impl FromIterator<Value> for Key {
    fn from_iter<I: IntoIterator<Item = Value>>(values: I) -> Self {
        Self {
            values: values.into_iter().collect(),
            stored: Box::default(),
        }
    }
}

impl Deref for Key {
    type Target = [Value];

    fn deref(&self) -> &[Value] {
        &self.values
    }
}

/// Returns true for an integer, text or bytes, which are normally stored as sqlx binds them.
pub(crate) fn is_stored_as_bound(value: &Value) -> bool {
    use Value::{Bytes, Enum, String, Uuid};
    is_integer(value) || matches!(value, String(_) | Enum(_) | Bytes(_) | Uuid(_))
}

/// Returns true for a value of any integer type, including its NULL.
pub(crate) fn is_integer(value: &Value) -> bool {
    as_integer(value).is_some()
}

/// Converts a key's values to the `ValueTuple` variant that SeaORM expects for a key of that
/// length.
pub(crate) fn value_tuple(key: Vec<Value>) -> ValueTuple {
    if key.len() > 3 {
        return ValueTuple::Many(key);
    }
    let mut values = key.into_iter();
    match (values.next(), values.next(), values.next()) {
        (Some(a), Some(b), Some(c)) => ValueTuple::Three(a, b, c),
        (Some(a), Some(b), None) => ValueTuple::Two(a, b),
        (Some(a), ..) => ValueTuple::One(a),
        (None, ..) => ValueTuple::Many(Vec::new()),
    }
}
