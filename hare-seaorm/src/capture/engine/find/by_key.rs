//! Reads rows by their primary keys.

use std::collections::{HashMap, HashSet};

use itertools::Itertools;
use sea_orm::{DbBackend, DbErr};

use super::keys::{keys_per_chunk, matches_keys, non_unique_key};
use super::lock::{LockFor, select_for_update};
use super::mysql::Index;
use super::paging::Pager;
use super::reader::{Reader, RowOrKey};
use super::shards;
use crate::capture::data::{AnyEntity, Key, select_rows};
use crate::connection::Conn;

/// Reads the rows of `keys`, or only their keys if `whole_rows` is false. A key without a row is
/// absent from the result.
///
/// A `lock_for` of `None` takes no lock, which is enough for rows that this transaction has already
/// locked or written. On MySQL `lock_for` is ignored and the read always takes a shared lock. A
/// plain read would start the transaction's snapshot, which would hide newer commits from the
/// caller's later reads (see `mysql.rs`).
///
/// # Errors
/// Fails if a key has several different rows, because any of them could be the wrong one.
pub(crate) async fn read_by_keys(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    keys: &[Key],
    whole_rows: bool,
    lock_for: Option<LockFor>,
) -> Result<HashMap<Key, RowOrKey>, DbErr> {
    let reader = Reader::new(conn, entity, whole_rows);
    let mut found = HashMap::with_capacity(keys.len());
    for chunk in keys.chunks(keys_per_chunk(entity)) {
        for row in reader.read_chunk(chunk, lock_for).await? {
            let key = row.key();
            if let (Some(RowOrKey::Row(other)), Some(row)) = (found.get(&key), row.row())
                && entity
                    .model_columns()
                    .any(|column| other.get(column) != row.get(column))
            {
                return Err(non_unique_key(entity).into());
            }
            found.insert(key, row);
        }
    }
    Ok(found)
}

/// Like [`read_by_keys`] without a lock, but returns each row under the key that has found it.
///
/// The row's own key can be spelled differently. PostgreSQL and SQLite cascade every column of a
/// foreign key, so a child's `ada` can become its parent's `Ada` although nothing assigns it.
pub(crate) async fn read_after_cascade(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    keys: &[Key],
    whole_rows: bool,
) -> Result<HashMap<Key, RowOrKey>, DbErr> {
    let mut others = read_by_keys(conn, entity, keys, whole_rows, None).await?;
    let mut found = HashMap::from_iter(keys.iter().filter_map(|key| others.remove_entry(key)));
    for key in keys {
        if !others.is_empty() && !found.contains_key(key) {
            let row = read_by_keys(conn, entity, std::slice::from_ref(key), whole_rows, None);
            let own_key = row.await?.into_keys().next();
            let row = own_key.and_then(|own_key| others.remove(&own_key));
            found.extend(row.map(|row| (key.clone(), row)));
        }
    }
    Ok(found)
}

/// Returns the subset of `keys` for which a row exists.
pub(crate) async fn existing_keys(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    keys: &[Key],
) -> Result<HashSet<Key>, DbErr> {
    // On MySQL, one SELECT can read many whole rows, but reading only keys takes one per key.
    let whole_rows = conn.backend() == DbBackend::MySql && entity.needs_row_values();
    let reader = Reader::new(conn, entity, whole_rows);
    let mut existing = HashSet::new();
    for chunk in keys.chunks(keys_per_chunk(entity)) {
        let rows = reader.read_chunk(chunk, None).await?;
        existing.extend(rows.iter().map(RowOrKey::key));
    }
    Ok(existing)
}

impl Reader<'_> {
    /// Reads every row of at most a chunk of `keys`. See [`read_by_keys`] for the lock.
    pub(super) async fn read_chunk(
        &self,
        keys: &[Key],
        lock_for: Option<LockFor>,
    ) -> Result<Vec<RowOrKey>, DbErr> {
        let (conn, entity, whole_rows) = (self.conn, self.entity, self.whole_rows);
        let backend = conn.backend();
        if backend == DbBackend::MySql {
            let keys = keys.iter().unique().cloned().collect_vec();
            let condition = |keys: &[Key]| matches_keys(backend, entity, keys);
            return self
                .read_by_unique_key(Index::PRIMARY, &keys, condition)
                .await;
        }
        let Some(lock_for) = lock_for else {
            let mut select = select_rows(entity, backend, whole_rows);
            select.cond_where(matches_keys(backend, entity, keys));
            return self.select(&select).await;
        };
        let mut rows = Vec::new();
        for condition in shards::split_for_keys(conn, entity, keys).await? {
            let select = select_for_update(conn, entity, condition, lock_for, whole_rows).await?;
            rows.extend(self.select(&select).await?);
        }
        Ok(rows)
    }

    /// Like [`read_by_keys`], but returns the rows in the order of `keys`.
    ///
    /// The database may return a row whose key is not equal to the requested one, for example under
    /// a case-insensitive collation. The keys are read in chunks, and such a row is placed after
    /// the other rows of its chunk.
    pub(crate) async fn read_in_order(&self, keys: &[Key]) -> Result<Vec<RowOrKey>, DbErr> {
        let mut rows = Vec::with_capacity(keys.len());
        for chunk in keys.chunks(keys_per_chunk(self.entity)) {
            let mut found =
                read_by_keys(self.conn, self.entity, chunk, self.whole_rows, None).await?;
            rows.extend(chunk.iter().filter_map(|key| found.remove(key)));
            rows.extend(found.into_values());
        }
        Ok(rows)
    }
}

/// Replaces each key with its *stored form*, the exact value that the database holds, so that a
/// condition on the key finds its row. A key that was read from its row already has that form.
///
/// Only SQLite is affected: it can store a value such as a timestamp in several formats, and
/// compares the stored text. Each key is first looked up as given. If that finds no row, this
/// function scans the table for the same key in another format. A key that has no row is returned
/// unchanged.
pub(crate) async fn resolve_stored_keys(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
    keys: Vec<Key>,
) -> Result<Vec<Key>, DbErr> {
    if conn.backend() != DbBackend::Sqlite || !keys.iter().any(Key::may_differ_on_sqlite) {
        return Ok(keys);
    }
    let mut missing: HashSet<&Key> = keys.iter().collect();
    for key in read_by_keys(conn, entity, &keys, false, None).await?.keys() {
        missing.remove(key);
    }
    if missing.is_empty() {
        return Ok(keys);
    }
    let pager = Pager::new(conn, entity).await?;
    let pager = pager.in_index_order().await?.unwrap_or(pager);
    let stored = pager.scan_for(missing).await?;
    // Two keys for the same value are equal even if their formats differ. `stored.get(key)`
    // therefore returns the scanned key, which has the row's format.
    let resolve = |key| stored.get(key).unwrap_or(key).clone();
    Ok(keys.iter().map(resolve).collect())
}
