//! Builds the SQL that matches and sorts rows by their primary keys.
//!
//! Invariant: a list matches exactly the rows that a comparison with each of its keys would. With
//! [stored forms](crate::capture::data::stored_form), those are the rows that the keys came from.
//! Tested in `tests/capture/key_round_trips/`.
//!
//! On MariaDB and MySQL, each length of a list makes another prepared statement. sqlx caches 100 of
//! them per connection, and the server needs up to 2 KB for each parameter. Lists are therefore
//! [padded](padded), and those of lookups are [short](values_per_list). `engine/long_write.rs`
//! evicts the longest lists of writes.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicUsize, Ordering};

use itertools::Itertools;
use sea_orm::sea_query::{Expr, ExprTrait, Order, SelectStatement};
use sea_orm::{Condition, DbBackend, Value};

use crate::capture::data::key::{Key, is_stored_as_bound};
use crate::capture::data::{AnyEntity, Column, TableName};
use crate::error::Error;
use crate::store::write::insert::BIND_LIMIT;

/// The maximum number of rows whose events are built at a time, or that a lookup matches by key.
pub(crate) const MAX_CHUNK_ROWS: usize = 5_000;

/// The longest list of tuples for PostgreSQL, which expands it to `OR`s and plans those in
/// quadratic time.
pub(crate) const MAX_POSTGRES_TUPLES: usize = 200;

/// The most values that a lookup on MariaDB or MySQL binds at once.
const MAX_MYSQL_VALUES: usize = 256;

static CHUNK_ROWS: AtomicUsize = AtomicUsize::new(MAX_CHUNK_ROWS);

/// Returns [`MAX_CHUNK_ROWS`], unless a test has lowered the chunk size.
pub(crate) fn chunk_rows() -> usize {
    CHUNK_ROWS.load(Ordering::Relaxed)
}

/// Lowers the chunk size for the whole process, so that a test can exceed it with a few rows.
#[cfg(feature = "testing")]
pub fn set_chunk_rows(rows: usize) {
    CHUNK_ROWS.store(rows.clamp(1, MAX_CHUNK_ROWS), Ordering::Relaxed);
}

/// Returns the chunk size for `entity`: [`chunk_rows`], or fewer if one statement cannot bind
/// that many keys.
pub(crate) fn keys_per_chunk(entity: &AnyEntity) -> usize {
    chunk_rows().min(BIND_LIMIT / entity.key().len().max(1))
}

/// Returns how many values of a key with `column_count` columns to pass to [`matches_any`] at once.
pub(crate) fn values_per_list(backend: DbBackend, column_count: usize) -> usize {
    let count = chunk_rows().div_ceil(column_count);
    match (backend, column_count) {
        (DbBackend::Postgres, 2..) => count.min(MAX_POSTGRES_TUPLES),
        (DbBackend::MySql, _) => count.min(MAX_MYSQL_VALUES / column_count.next_power_of_two()),
        _ => count,
    }
}

/// Returns how many keys of `entity` to pass to [`matches_keys`] at once, of at most a chunk.
pub(crate) fn keys_per_list(backend: DbBackend, entity: &AnyEntity) -> usize {
    match backend {
        DbBackend::MySql => values_per_list(backend, entity.key().len()),
        _ => keys_per_chunk(entity),
    }
}

/// Repeats the last of `items` on MariaDB and MySQL, until their number is a power of two.
pub(crate) fn padded<T: Clone>(mut items: Vec<T>, backend: DbBackend) -> Vec<T> {
    if let (DbBackend::MySql, Some(last)) = (backend, items.last().cloned()) {
        items.resize(items.len().next_power_of_two(), last);
    }
    items
}

/// Returns a condition that matches the rows of `keys`.
pub(crate) fn matches_keys(backend: DbBackend, entity: &AnyEntity, keys: &[Key]) -> Condition {
    matches_columns(backend, entity, keys, Column::expr)
}

/// Like [`matches_keys`], for a statement in which the table may have an alias.
pub(crate) fn matches_unqualified(
    backend: DbBackend,
    entity: &AnyEntity,
    keys: &[Key],
) -> Condition {
    matches_columns(backend, entity, keys, |column| Expr::col(column.name))
}

fn matches_columns(
    backend: DbBackend,
    entity: &AnyEntity,
    keys: &[Key],
    column_expr: fn(&Column) -> Expr,
) -> Condition {
    let columns = entity.key().map(column_expr).collect_vec();
    let equals = |key: &Key| {
        let parts = entity.key().zip(&columns).enumerate();
        parts.fold(Condition::all(), |all, (index, (column, expr))| {
            all.add(expr.clone().eq(key.operand(index, column)))
        })
    };
    if let [key] = keys {
        return equals(key);
    }
    if backend == DbBackend::MySql && !keys.iter().all(is_listable_on_mysql) {
        let alternatives = padded(keys.iter().map(equals).map(Expr::from).collect(), backend);
        // sea-query renders and drops expressions recursively, so the tree must be balanced.
        return Condition::all().add_option(alternatives.into_iter().tree_reduce(ExprTrait::or));
    }
    let values = keys.iter().map(|key| list_item(entity, key));
    matches_any(backend, &scalar_or_tuple(columns), values.collect())
}

/// Returns true if an `IN` list certainly finds the row of `key`, as it does with stored forms.
///
/// MariaDB finds only one row for a list of `TIMESTAMP` parameters, and MySQL misses rows for
/// `TIME` parameters. MariaDB also does not convert text to the character set of its column in a
/// tuple.
fn is_listable_on_mysql(key: &Key) -> bool {
    key.iter().enumerate().all(|(index, value)| match value {
        _ if key.stored_form(index).is_some() => true,
        Value::String(_) | Value::Enum(_) => key.len() == 1,
        _ => is_stored_as_bound(value),
    })
}

/// Returns the values of `key` as one item of an `IN` list.
pub(crate) fn list_item(entity: &AnyEntity, key: &Key) -> Expr {
    let parts = entity.key().enumerate();
    scalar_or_tuple(Vec::from_iter(
        parts.map(|(index, column)| key.operand(index, column)),
    ))
}

/// Returns the only element of `parts`, or a tuple if there are several.
pub(crate) fn scalar_or_tuple(mut parts: Vec<Expr>) -> Expr {
    match parts.len() {
        1 => parts.remove(0),
        _ => Expr::tuple(parts),
    }
}

/// Returns the condition `columns IN (values)`, where `columns` is a column or a tuple of columns.
/// On MariaDB and MySQL, the values must have been read from rows.
pub(crate) fn matches_any(backend: DbBackend, columns: &Expr, values: Vec<Expr>) -> Condition {
    // MariaDB scans the whole table for a list with only one tuple.
    if let (DbBackend::MySql, Expr::Tuple(columns), [Expr::Tuple(values)]) =
        (backend, columns, &values[..])
    {
        let parts = columns.iter().zip(values);
        let parts = parts.map(|(column, value)| column.clone().eq(value.clone()));
        return parts.fold(Condition::all(), Condition::add);
    }
    Condition::all().add(columns.clone().is_in(padded(values, backend)))
}

/// Adds an ascending `ORDER BY` on the primary key to `select`.
pub(crate) fn order_by_key<'s>(
    entity: &AnyEntity,
    select: &'s mut SelectStatement,
) -> &'s mut SelectStatement {
    for column in entity.key() {
        select.order_by_expr(column.expr(), Order::Asc);
    }
    select
}

/// Returns the error for rows that cannot be distinguished by the key that `entity` declares.
pub(crate) fn non_unique_key(entity: &AnyEntity) -> Error {
    Error::cannot(
        format!("identify a row of `{entity}`"),
        format!(
            "its primary key (`{}`) is not unique in `{}`; mark every column of the table's key \
             with `#[sea_orm(primary_key)]`",
            entity.key().map(|column| column.name).join("`, `"),
            entity.table
        ),
    )
}

/// Returns the error for a statement that cannot be restricted to the locked rows of `table`.
pub(crate) fn ambiguous_rows(table: &TableName) -> Error {
    Error::unsupported(
        format!("this write of `{table}`"),
        "the declared or referenced key is not unique, or is NULL, so it cannot identify the \
         selected rows; select the table's primary keys first, and write those rows",
    )
}

/// Returns the error for rows of `table` that a lookup or a write by their own keys has missed.
pub(crate) fn missed_rows(table: &TableName) -> Error {
    Error::unsupported(
        format!("this write of `{table}`"),
        "some of its rows were not found by their keys, so their events would be missing; make \
         sure that no trigger changes a key or deletes such a row",
    )
}

pub(crate) fn too_many_keys(table: &TableName) -> Error {
    Error::unsupported(
        format!("this write of so many rows of `{table}`"),
        "capture has to list their keys, which do not fit in one statement; write fewer rows at a \
         time",
    )
}

/// Rejects a write to two rows whose keys differ in the database, but decode to the same values.
/// Neither the engine nor a consumer could distinguish them.
#[derive(Default)]
pub(crate) struct DistinctKeys {
    state: RandomState,
    /// The hash of each key, and that of its stored forms. The keys would need far more memory.
    seen: HashMap<u64, u64>,
}

impl DistinctKeys {
    /// Checks `keys`, which were read from rows, against each other and against earlier ones.
    pub(crate) fn check(&mut self, entity: &AnyEntity, keys: &[Key]) -> Result<(), Error> {
        let is_distinct = keys.iter().all(|key| {
            let forms = self.state.hash_one(key.stored_forms());
            *self.seen.entry(self.state.hash_one(key)).or_insert(forms) == forms
        });
        if is_distinct {
            return Ok(());
        }
        Err(Error::unsupported(
            format!("a write to two rows of `{entity}` with the same primary key"),
            "the database stores that key in two formats, such as a time with and without its time \
             zone, or two encodings of a character; use raw SQL inside `without_capture` to \
             delete one of the rows or change its key",
        ))
    }
}
