//! Locks the rows of an UPDATE or DELETE before it runs, and reads their before images.
//!
//! All rows are locked before the first one is written, because a write can change which rows match
//! the condition. [`find`] does this for the multi-statement strategy.
//!
//! A *chunk* is a group of rows that is small enough to hold in memory and to match by key in one
//! statement. [`keys_per_chunk`] returns its size.
//!
//! - [`lock`] builds the locking SELECT, and [`reader`] decodes its rows.
//! - [`keys`] builds conditions on primary keys, and [`by_key`] reads rows with them.
//! - [`inserted`] finds the row of a generic insert.
//! - [`paging`] pages through a table in primary key order, which [`index_order`] reads.
//! - [`mysql`] keeps InnoDB from locking more rows than were requested.
//! - [`shards`] splits a locking read for Citus, and makes shard moves wait for it.
//!
//! Invariant: only rows that the caller's statement would lock are locked. If there are more than a
//! chunk of them, only their keys stay in memory. Tested in `tests/it/capture/bulk/concurrency.rs`
//! and `memory.rs`.
//!
//! The extra reads use the caller's condition or a key. An upsert does not lock its rows in advance
//! (`capture/engine/multi_statement/upsert/`). The locks can still differ from those of an
//! uncaptured write, so `capture/engine/retry.rs` retries the library's own transaction after a
//! deadlock:
//!
//! - PostgreSQL locks the rows in primary key order, and MySQL writes them in that order.
//! - On MySQL, a cascade or an upsert on a prefix index can lock more rows. See
//!   `docs/reference/databases.md#transactions-and-deadlocks`.
//!
//! On MySQL, capture reads rows only with locks, because the first plain read would start the
//! snapshot of the caller's transaction. A catalog query counts as a plain read. Indexes therefore
//! come from `SHOW CREATE TABLE` (`connection/indexes.rs`), and foreign keys are looked up after
//! the rows are locked (`capture/engine/multi_statement/resolve.rs`).

mod by_key;
mod index_order;
mod inserted;
pub(crate) mod keys;
mod lock;
pub(super) mod mysql;
pub(crate) mod paging;
mod reader;
pub(crate) mod shards;

use sea_orm::sea_query::Expr;
use sea_orm::{Condition, ConnectionTrait, DbBackend, DbErr};

pub(crate) use self::by_key::{read_by_keys, resolve_stored_keys};
use self::index_order::differing_index_order;
pub(crate) use self::inserted::with_stored_values;
use self::keys::{is_key_condition, keys_per_chunk, order_by_key, reject_duplicate_keys};
pub(crate) use self::lock::{LockFor, select_for_update};
use self::paging::{Cursor, Pager};
pub(crate) use self::reader::{Reader, RowOrKey};
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::key::Key;
use crate::capture::schema::citus::{self, known_layout};
use crate::capture::sql::RowFilter;
use crate::connection::Conn;
use crate::sql::Fragment;
use crate::store::write::insert::bind_limit;

/// The rows that an UPDATE or DELETE matches, locked until the transaction ends.
#[derive(Debug)]
pub(super) enum LockedRows {
    /// At most a chunk of rows, as they are before the write.
    Few(Vec<RowOrKey>),
    /// The keys of more than a chunk of rows.
    Many(Vec<Key>),
}

/// Locks every row that matches `filter`.
///
/// Most writes match at most a chunk of rows, so the first SELECT reads the rows themselves. If
/// there turn out to be more, only their keys are kept.
pub(super) async fn find(
    reader: Reader<'_>,
    filter: &RowFilter,
    lock_for: LockFor,
) -> Result<LockedRows, DbErr> {
    let Reader { conn, entity, .. } = reader;
    let backend = conn.backend();
    let locker = RowLocker {
        reader,
        lock_for,
        chunk_size: keys_per_chunk(entity),
        has_order_or_limit: filter.has_order_or_limit(),
    };
    // Detect first, so that even the first write by key knows the layout.
    citus::detect(conn).await?;
    let conditions = if locker.has_order_or_limit {
        shards::reject_order_or_limit(conn, entity).await?;
        vec![Condition::all().add(condition_with_order_and_limit(filter, backend))]
    } else if known_layout(conn, &entity.table).is_some()
        && is_key_condition(entity, filter.condition.as_ref(), backend)
    {
        shards::split_for_key(conn, entity, filter.to_condition(backend)).await?
    } else {
        shards::split(conn, &entity.table, filter.to_condition(backend)).await?
    };

    let can_page = locker.has_order_or_limit || can_bind_paging_values(conn, entity, filter);
    // `rows` holds the locked rows until there are too many, and `keys` from then on.
    let (mut rows, mut keys) = (Vec::new(), Vec::new());
    for condition in conditions {
        if can_page {
            let first_rows = locker.lock_first_rows(condition.clone()).await?;
            if first_rows.len() <= locker.chunk_size {
                rows.extend(first_rows);
            } else {
                keys.extend(locker.lock_remaining_keys(condition, first_rows).await?);
            }
        } else {
            keys.extend(locker.lock_all_keys(condition).await?);
        }
        if !keys.is_empty() || rows.len() > locker.chunk_size {
            keys.extend(into_keys(std::mem::take(&mut rows)));
        }
    }
    if keys.is_empty() {
        reject_duplicate_keys(backend, entity, rows.iter().map(RowOrKey::key))?;
        return Ok(LockedRows::Few(rows));
    }

    reject_duplicate_keys(backend, entity, keys.iter().cloned())?;
    if keys.len() <= locker.chunk_size {
        Ok(LockedRows::Few(reader.read_locked(&keys, lock_for).await?))
    } else {
        Ok(LockedRows::Many(keys))
    }
}

/// Runs the locking SELECT statements of [`find`].
struct RowLocker<'c> {
    reader: Reader<'c>,
    lock_for: LockFor,
    chunk_size: usize,
    /// Whether the condition ends in the caller's `ORDER BY` or `LIMIT`. If it does, the SELECT
    /// cannot have an `ORDER BY` or `LIMIT` of its own.
    has_order_or_limit: bool,
}

impl RowLocker<'_> {
    /// Locks and reads up to `chunk_size + 1` rows. The extra row shows that more than a chunk of
    /// rows match.
    ///
    /// If the caller's statement has an `ORDER BY` or `LIMIT`, this adds no `LIMIT` of its own. It
    /// then locks and reads all the rows that the statement selects.
    async fn lock_first_rows(&self, condition: Condition) -> Result<Vec<RowOrKey>, DbErr> {
        let limit = if self.has_order_or_limit {
            None
        } else {
            Some(self.chunk_size + 1)
        };
        self.select(self.reader, condition, limit).await
    }

    /// Locks the rows that [`lock_first_rows`](Self::lock_first_rows) did not reach. Returns the
    /// keys of all matching rows, including `first_rows`.
    async fn lock_remaining_keys(
        &self,
        condition: Condition,
        first_rows: Vec<RowOrKey>,
    ) -> Result<Vec<Key>, DbErr> {
        if self.has_order_or_limit {
            // `lock_first_rows` added no `LIMIT` in this case, so it has locked every matching row.
            return Ok(into_keys(first_rows));
        }
        if self.reader.conn.backend() == DbBackend::MySql {
            // Start over. On MySQL the first rows are unsorted, so there is no position to continue
            // from.
            drop(first_rows);
            return self.lock_all_keys(condition).await;
        }
        self.lock_next_pages(condition, into_keys(first_rows)).await
    }

    /// Locks the matching rows that sort after the last of `keys`, a chunk at a time. Returns
    /// `keys` followed by the keys of the newly locked rows.
    ///
    /// If the index is not in field order, each page would scan the table, so one statement locks
    /// all remaining rows. Paging in index order could deadlock with smaller writes, which do not
    /// read the catalog and lock in field order.
    async fn lock_next_pages(
        &self,
        condition: Condition,
        mut keys: Vec<Key>,
    ) -> Result<Vec<Key>, DbErr> {
        let pager = Pager::new(self.reader.conn, self.reader.entity).await?;
        let index_order = differing_index_order(self.reader.conn, self.reader.entity).await?;
        let limit = index_order.is_none().then_some(self.chunk_size);
        while let Some(last) = keys.last() {
            let after_last = condition.clone().add(pager.sorts_after(&Cursor::at(last)));
            let page = self
                .select(self.reader.keys_only(), after_last, limit)
                .await?;
            let is_last_page = limit.is_none_or(|limit| page.len() < limit);
            keys.extend(into_keys(page));
            if is_last_page {
                break;
            }
        }
        Ok(keys)
    }

    /// Locks all matching rows with one statement, and returns their keys.
    async fn lock_all_keys(&self, condition: Condition) -> Result<Vec<Key>, DbErr> {
        let rows = self
            .select(self.reader.keys_only(), condition, None)
            .await?;
        Ok(into_keys(rows))
    }

    /// Locks up to `limit` rows that match `condition`, and reads them with `reader`.
    ///
    /// Rows are normally locked in primary key order, so that two writes to the same rows wait for
    /// each other instead of deadlocking.
    ///
    /// On MySQL the rows are not sorted, so that the SELECT uses the same index and order as the
    /// caller's statement. Another order could make MySQL scan the whole table and lock all of it.
    async fn select(
        &self,
        reader: Reader<'_>,
        condition: Condition,
        limit: Option<usize>,
    ) -> Result<Vec<RowOrKey>, DbErr> {
        let Reader {
            conn,
            entity,
            whole_rows,
        } = reader;
        let mut select =
            select_for_update(conn, entity, condition, self.lock_for, whole_rows).await?;
        if !self.has_order_or_limit && conn.backend() != DbBackend::MySql {
            order_by_key(entity, &mut select);
        }
        if let Some(limit) = limit {
            if conn.backend() == DbBackend::Sqlite {
                // SQLite plans with the value of a bound `LIMIT`, so it would compile the statement
                // for every run: <https://www.sqlite.org/c3ref/prepare.html>.
                let mut query = DbBackend::Sqlite.build(&select);
                query.sql += &format!(" LIMIT {limit}");
                return reader.read_all(&conn.query_all_raw(query).await?);
            }
            select.limit(limit as u64);
        }
        reader.select(&select).await
    }
}

/// Returns the keys of `rows`, and frees the rows.
fn into_keys(rows: Vec<RowOrKey>) -> Vec<Key> {
    rows.iter().map(RowOrKey::key).collect()
}

/// Returns true if a statement can bind a `LIMIT` and one key in addition to the values of
/// `filter`. Paging adds these as `key > ? LIMIT ?`, but `filter` alone may already have as many
/// parameters as the database accepts.
fn can_bind_paging_values(conn: Conn<'_>, entity: &AnyEntity, filter: &RowFilter) -> bool {
    let condition_values = filter
        .condition
        .as_ref()
        .map_or(0, |condition| condition.parameters().len());
    condition_values + entity.key().count() < bind_limit(conn.backend())
}

/// Joins the condition, `ORDER BY` and `LIMIT` of `filter` into one raw expression.
///
/// The result is only valid SQL as the last part of a `WHERE` clause.
fn condition_with_order_and_limit(filter: &RowFilter, backend: DbBackend) -> Expr {
    let mut sql = filter
        .condition
        .clone()
        .map(Fragment::parenthesized)
        .unwrap_or_else(|| Fragment::text("TRUE"));
    for clause in filter.order.iter().chain(&filter.limit) {
        sql.push(" ");
        sql.append(clause.clone());
    }
    sql.into_expr(backend)
}
