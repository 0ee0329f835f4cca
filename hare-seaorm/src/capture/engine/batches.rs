//! Splits the rows of a backfill into batches that fit in its memory budget.
//!
//! The database measures the rows before they are read. An estimate from the previous batch would
//! fail wherever small rows are followed by large ones. Each row is measured once, and without a
//! lock, so a row that grows in the meantime can take its batch over the budget.
//!
//! Invariant: every key is in exactly one batch, and the keys stay in order. Tested in
//! `tests/capture/bulk/backfill_budget.rs`.

use std::collections::HashMap;

use sea_orm::sea_query::{ArrayType, Expr, Func};
use sea_orm::{ConnectionTrait, DbBackend, DbErr};

use super::find::keys::{keys_per_list, matches_keys};
use super::write::ResultMode;
use crate::capture::data::{AnyEntity, Column, Key, select_rows};
use crate::connection::Conn;

/// The memory that a row needs regardless of its columns: the envelope, topic and keys of its
/// event, and the event's share of the INSERT.
const ROW_OVERHEAD_BYTES: usize = 1024;

/// The memory for a column's name and fixed-size value, in all copies of a row.
const COLUMN_OVERHEAD_BYTES: usize = 128;

/// The bytes of memory per byte of text or binary data. The value is copied to the driver's buffer,
/// the model and the event, and once more for a callback or the INSERT.
const FLAT_WEIGHT: usize = 4;

/// The bytes of memory per byte of a JSON document or an array. The model holds these in parsed
/// form, in which an element as short as `1,` takes 32 bytes or more.
const PARSED_WEIGHT: usize = 32;

/// Splits `keys` into consecutive batches whose rows and events need at most `budget` bytes. A row
/// that exceeds the budget gets a batch of its own.
///
/// Runs no query if the backfill reads no variable-length column.
pub(crate) async fn split_into_batches(
    conn: Conn<'_>,
    entity: &AnyEntity,
    keys: Vec<Key>,
    budget: usize,
) -> Result<Vec<Vec<Key>>, DbErr> {
    let whole_rows = ResultMode::Count.needs_whole_rows(entity);
    let column_count = entity.columns_to_read(whole_rows).count();
    let fixed_bytes = ROW_OVERHEAD_BYTES + COLUMN_OVERHEAD_BYTES * column_count;
    let variable_bytes = if whole_rows && keys.len() > 1 {
        measure(conn, entity, &keys).await?
    } else {
        HashMap::new()
    };

    let mut batches: Vec<Vec<Key>> = Vec::new();
    let mut batch_bytes = 0_usize;
    for key in keys {
        // A key without a size stays in its batch, which determines whether the row still exists.
        let row_bytes = fixed_bytes.saturating_add(variable_bytes.get(&key).copied().unwrap_or(0));
        batch_bytes = batch_bytes.saturating_add(row_bytes);
        match batches.last_mut() {
            Some(batch) if batch_bytes <= budget => batch.push(key),
            _ => {
                batches.push(vec![key]);
                batch_bytes = row_bytes;
            }
        }
    }
    Ok(batches)
}

/// Returns the memory that the variable-length columns of each row need. Takes no locks.
///
/// The query that pages through the keys cannot do this. If that query needs a sort, the database
/// may compute its select list for all remaining rows before it applies the `LIMIT`.
async fn measure(
    conn: Conn<'_>,
    entity: &AnyEntity,
    keys: &[Key],
) -> Result<HashMap<Key, usize>, DbErr> {
    let backend = conn.backend();
    let mut select = select_rows(entity, backend, false);
    let mut weights = Vec::new();
    for (index, column) in entity.columns.iter().enumerate() {
        if let Some(weight) = memory_weight(column) {
            let alias = format!("hare_bytes_{index}");
            select.expr_as(byte_length(column, backend), alias.clone());
            weights.push((alias, weight));
        }
    }
    if weights.is_empty() {
        return Ok(HashMap::new());
    }
    let mut rows = Vec::with_capacity(keys.len());
    for keys in keys.chunks(keys_per_list(backend, entity)) {
        let mut select = select.clone();
        select.cond_where(matches_keys(backend, entity, keys));
        rows.extend(conn.query_all(&select).await?);
    }

    let mut sizes = HashMap::with_capacity(keys.len());
    for row in rows {
        let mut bytes = 0_usize;
        for (alias, weight) in &weights {
            let length = row.try_get::<Option<i64>>("", alias)?.unwrap_or(0);
            let length = usize::try_from(length).unwrap_or(usize::MAX);
            bytes = bytes.saturating_add(length.saturating_mul(*weight));
        }
        sizes.insert(entity.read_key(&row)?, bytes);
    }
    Ok(sizes)
}

/// Returns the bytes of memory per byte of the column's value, or `None` if all values are short.
fn memory_weight(column: &Column) -> Option<usize> {
    // A column without a field can have any type. It is selected, but never decoded.
    let Some(kind) = &column.kind else {
        return Some(1);
    };
    match kind.element {
        _ if kind.is_list => Some(PARSED_WEIGHT),
        ArrayType::Json => Some(PARSED_WEIGHT),
        ArrayType::String | ArrayType::Bytes => Some(FLAT_WEIGHT),
        #[cfg(feature = "with-bigdecimal")]
        ArrayType::BigDecimal => Some(FLAT_WEIGHT),
        _ => None,
    }
}

/// Returns a `BIGINT` expression for the uncompressed size of the value that the model reads.
fn byte_length(column: &Column, backend: DbBackend) -> Expr {
    use sea_orm::sea_query::ExprTrait as _;

    let call = |function: &'static str, value: Expr| Expr::from(Func::cust(function).arg(value));
    let value = column.select_expr();
    let is_binary = column
        .kind
        .as_ref()
        .is_some_and(|kind| kind.element == ArrayType::Bytes && !kind.is_list);
    match backend {
        // `pg_column_size` accepts every type, but returns the compressed size. `octet_length`
        // takes the size of a `text` or `bytea` from its header, without decompressing it. Other
        // types, such as `json`, arrays and enums, must be converted to text.
        DbBackend::Postgres if is_binary => call("octet_length", value).cast_as("bigint"),
        DbBackend::Postgres => call("octet_length", value.cast_as("text")).cast_as("bigint"),
        DbBackend::MySql => call("LENGTH", value).cast_as("SIGNED"),
        // The `length` of a text counts characters, and stops at the first NUL.
        _ => call("length", value.cast_as("BLOB")),
    }
}
