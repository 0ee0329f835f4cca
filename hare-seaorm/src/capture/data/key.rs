//! The primary key of a row.
//!
//! Events contain a key's values as the model decodes them. Binding those values in a `WHERE`
//! clause does not always find the row again, so a key also keeps the *stored form* of each value:
//! the value to bind in order to match what the database stores. The two can differ in these cases:
//!
//! - SQLite [has no types](https://www.sqlite.org/datatype3.html#date_and_time_datatype) for times,
//!   booleans or `f32`, and compares the raw stored values. For example, `CURRENT_TIMESTAMP` writes
//!   `2026-12-24 08:00:00`, but the decoded time is bound as `2026-12-24T08:00:00+00:00`.
//! - PostgreSQL returns a `char(n)` with its padding, but compares it without.
//!
//! Invariant: a key that was read from a row finds that row again. Tested in
//! `tests/capture/stored_keys.rs`.

use std::ops::Deref;

use derive_where::derive_where;
use sea_orm::sea_query::ValueTuple;
use sea_orm::{QueryResult, Value};

/// The values of a primary key, in column order.
///
/// Equality, hashing and `Deref` use the decoded values and ignore the stored forms.
#[derive(Debug, Clone)]
#[derive_where(PartialEq, Eq, Hash)]
pub(crate) struct Key {
    /// The values as the model decodes them.
    values: Box<[Value]>,
    /// The stored form of every value, or `None` if `values` can be bound as they are.
    #[derive_where(skip)]
    stored: Option<Box<[Value]>>,
}

impl Key {
    /// Attaches the stored forms. `forms` has one element per key column, from [`stored_form`].
    /// Where an element is `None`, the column's decoded value serves as its stored form.
    pub(crate) fn with_stored_forms(mut self, forms: Vec<Option<Value>>) -> Self {
        if forms.iter().any(Option::is_some) {
            let stored = forms
                .into_iter()
                .zip(&self.values)
                .map(|(form, value)| form.unwrap_or_else(|| value.clone()))
                .collect();
            self.stored = Some(stored);
        }
        self
    }

    /// Returns the values to bind in a `WHERE` clause in order to find the row.
    pub(crate) fn stored_values(&self) -> &[Value] {
        self.stored.as_ref().unwrap_or(&self.values)
    }

    /// Returns true if SQLite may store any of the values in a different form than sqlx binds.
    pub(crate) fn may_differ_on_sqlite(&self) -> bool {
        self.values.iter().any(may_differ_on_sqlite)
    }

    /// Replaces the value at `index`, and its stored form, with `value`.
    pub(crate) fn set(&mut self, index: usize, value: &Value) {
        self.values[index] = value.clone();
        if let Some(stored) = &mut self.stored {
            stored[index] = value.clone();
        }
    }
}

impl FromIterator<Value> for Key {
    fn from_iter<I: IntoIterator<Item = Value>>(values: I) -> Self {
        Self {
            values: values.into_iter().collect(),
            stored: None,
        }
    }
}

impl Deref for Key {
    type Target = [Value];

    fn deref(&self) -> &[Value] {
        &self.values
    }
}

/// Returns the value to bind in order to find `row` by `column`.
///
/// Returns `None` if the caller should bind the decoded value instead.
///
/// On PostgreSQL, the result is a `char(n)` without its padding. On SQLite, it is the raw stored
/// value, if the column's type [may differ](may_differ_on_sqlite) there.
///
/// `decoded_value` returns the column's value as the model decodes it. It is a closure because only
/// the SQLite case needs that value.
pub(crate) fn stored_form(
    row: &QueryResult,
    column: &str,
    decoded_value: impl FnOnce() -> Value,
) -> Option<Value> {
    #[cfg(feature = "sqlx-postgres")]
    if let Some(pg_row) = row.try_as_pg_row() {
        use sea_orm::sqlx::{Column, Row, TypeInfo};
        if pg_row.try_column(column).ok()?.type_info().name() != "CHAR" {
            return None;
        }
        let padded = row.try_get::<String>("", column).ok()?;
        return Some(padded.trim_end_matches(' ').into());
    }
    #[cfg(feature = "sqlx-sqlite")]
    let is_sqlite = row.try_as_sqlite_row().is_some();
    #[cfg(not(feature = "sqlx-sqlite"))]
    let is_sqlite = false;
    if !is_sqlite || !may_differ_on_sqlite(&decoded_value()) {
        return None;
    }
    // Read the raw value as text, an integer or a real number. sqlx rejects a Rust type that does
    // not match the value's SQLite storage class, so the attempt that succeeds returns the value
    // exactly as it is stored.
    row.try_get::<String>("", column)
        .map(Value::from)
        .or_else(|_| row.try_get::<i64>("", column).map(Value::from))
        .or_else(|_| row.try_get::<f64>("", column).map(Value::from))
        .ok()
}

/// Returns true if SQLite may store a value of this type in a different form than sqlx binds.
fn may_differ_on_sqlite(value: &Value) -> bool {
    !matches!(
        value,
        Value::TinyInt(_)
            | Value::SmallInt(_)
            | Value::Int(_)
            | Value::BigInt(_)
            | Value::TinyUnsigned(_)
            | Value::SmallUnsigned(_)
            | Value::Unsigned(_)
            | Value::BigUnsigned(_)
            | Value::String(_)
            | Value::Enum(_)
            | Value::Bytes(_)
            | Value::Uuid(_)
    )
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
