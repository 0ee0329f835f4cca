//! Locks the rows of an UPDATE or DELETE, and divides them into the batches that are written.

use sea_orm::sea_query::{
    ConditionalStatement, DeleteStatement, Query, QueryStatementWriter, UpdateStatement,
};
use sea_orm::{DbBackend, DbErr};

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::key::Key;
use crate::capture::engine::assignments::{lock_for, without_condition};
use crate::capture::engine::find::keys::keys_per_chunk;
use crate::capture::engine::find::{LockFor, LockedRows, Reader, RowOrKey, find};
use crate::capture::engine::write::ResultMode;
use crate::capture::sql::RowFilter;
use crate::connection::Conn;
use crate::error::Error;
use crate::sql::Fragment;
use crate::store::write::insert::bind_limit;

/// The rows that an UPDATE or DELETE matches, and how to lock and read them.
pub(super) struct Target<'c> {
    pub(super) reader: Reader<'c>,
    pub(super) filter: RowFilter,
    lock_for: LockFor,
}

impl<'c> Target<'c> {
    /// Describes the rows that an UPDATE matches. Returns `None` if a separate SELECT cannot find
    /// them, as with a join or a WITH clause.
    pub(super) fn of_update(
        conn: Conn<'c>,
        entity: &'static AnyEntity,
        statement: &UpdateStatement,
    ) -> Option<Self> {
        let unconditional = without_condition(entity.table_ref.clone(), statement);
        let whole_rows = entity.needs_old_rows();
        Some(Self {
            reader: Reader {
                conn,
                entity,
                whole_rows,
            },
            filter: RowFilter::of_update(statement, &unconditional, conn.backend())?,
            lock_for: lock_for(entity, statement, conn.backend()),
        })
    }

    /// Describes the rows that a DELETE matches. Returns `None` if a separate SELECT cannot find
    /// them, as with a WITH clause.
    pub(super) fn of_delete(
        conn: Conn<'c>,
        entity: &'static AnyEntity,
        statement: &DeleteStatement,
        mode: ResultMode,
    ) -> Option<Self> {
        let whole_rows = mode.needs_whole_rows(entity);
        Some(Self {
            reader: Reader {
                conn,
                entity,
                whole_rows,
            },
            filter: RowFilter::of_delete(statement, &unconditional_delete(entity), conn.backend())?,
            lock_for: LockFor::Delete,
        })
    }

    /// Locks all matching rows.
    pub(super) async fn lock(&self) -> Result<LockedRows, DbErr> {
        find(self.reader, &self.filter, self.lock_for).await
    }

    /// Locks the matching rows, unless they are already `locked`, and returns them in batches.
    ///
    /// With `needs_result` there is only one batch, because the caller's `ExecResult` has to come
    /// from a single statement.
    pub(super) async fn batches(
        &self,
        locked: Option<LockedRows>,
        needs_result: bool,
    ) -> Result<Batches<'_>, DbErr> {
        let locked = match locked {
            Some(locked) => locked,
            None => self.lock().await?,
        };
        Ok(Batches {
            target: self,
            locked: Some(locked),
            next_key: 0,
            needs_result,
        })
    }
}

/// The locked rows of a [`Target`]. Only one batch of them is in memory at a time.
pub(super) struct Batches<'t> {
    target: &'t Target<'t>,
    /// `None` after the last batch.
    locked: Option<LockedRows>,
    /// The index of the first key in `locked` that no batch has covered.
    next_key: usize,
    /// Whether all rows must be written by one statement.
    needs_result: bool,
}

impl<'t> Batches<'t> {
    /// Reads the next batch. Returns `None` after the last one.
    ///
    /// A batch normally holds at most [`keys_per_chunk`] rows, and is written by their keys. If
    /// there are more rows and `needs_result` is set, a single batch holds all of them. The
    /// caller's statement then writes it unchanged, unless it has a `LIMIT`.
    pub(super) async fn next(&mut self) -> Result<Option<Batch<'t>>, DbErr> {
        let Target {
            reader,
            filter,
            lock_for,
        } = self.target;
        let keys = match self.locked.take() {
            None => return Ok(None),
            Some(LockedRows::Few(rows)) => {
                return Ok(Some(Batch {
                    locked_count: rows.len(),
                    rows,
                    scope: Scope::Keys(filter),
                }));
            }
            Some(LockedRows::Many(keys)) => keys,
        };
        let (end, scope) = if !self.needs_result {
            let end = self.next_key + keys_per_chunk(reader.entity);
            (end.min(keys.len()), Scope::Keys(filter))
        } else if filter.limit.is_some() {
            // The caller's statement may use another index than the locking SELECT, and so write
            // other rows. Their number is the same, so the row count would not reveal it.
            reject_too_many_keys(reader, keys.len())?;
            (keys.len(), Scope::Keys(filter))
        } else {
            (keys.len(), Scope::Original)
        };
        let batch_keys = &keys[self.next_key..end];
        let batch = Batch {
            rows: reader.read_locked(batch_keys, *lock_for).await?,
            locked_count: batch_keys.len(),
            scope,
        };
        self.next_key = end;
        if end < keys.len() {
            self.locked = Some(LockedRows::Many(keys));
        }
        Ok(Some(batch))
    }
}

/// Fails if one statement cannot bind `count` primary keys.
fn reject_too_many_keys(reader: &Reader<'_>, count: usize) -> Result<(), Error> {
    let Reader { conn, entity, .. } = *reader;
    if count * entity.key().len() <= bind_limit(conn.backend()) {
        return Ok(());
    }
    Err(Error::unsupported(
        format!("a write with a LIMIT to {count} rows of `{}`", entity.label),
        "one statement cannot list that many primary keys; lower the limit, or use the entity's \
         own `update_many` or `delete_many`",
    ))
}

/// Locked rows that one statement writes.
pub(super) struct Batch<'t> {
    pub(super) rows: Vec<RowOrKey>,
    /// The number of rows that were locked. It exceeds `rows.len()` if an earlier batch has deleted
    /// some of them through a foreign key.
    pub(super) locked_count: usize,
    pub(super) scope: Scope<'t>,
}

/// Which statement writes a batch.
#[derive(Clone, Copy)]
pub(super) enum Scope<'t> {
    /// The caller's statement, restricted to the keys of the batch.
    Keys(&'t RowFilter),
    /// The caller's statement, unchanged. It may also match rows that were not locked.
    Original,
}

/// Returns the primary keys of `rows`, in the same order.
pub(super) fn primary_keys(rows: &[RowOrKey]) -> Vec<Key> {
    rows.iter().map(RowOrKey::key).collect()
}

/// Returns a DELETE on the entity's table that has no condition.
pub(super) fn unconditional_delete(entity: &AnyEntity) -> DeleteStatement {
    Query::delete().from_table(entity.table_ref.clone()).take()
}

/// Returns a copy of a MySQL statement with the caller's condition from `filter` added. The copy
/// scans and locks no more rows than that condition alone would.
///
/// Returns `None` if the copy would exceed the bind limit. Running `statement` without the
/// condition is then no worse: for a condition with so many values, the optimizer scans and locks
/// the whole table anyway (<https://github.com/MariaDB/server/commit/d4347177c7>,
/// `optimizer_max_sel_args`).
pub(super) fn with_condition<S>(statement: &S, filter: &RowFilter) -> Option<S>
where
    S: QueryStatementWriter + ConditionalStatement + Clone,
{
    let mut statement = statement.clone();
    statement.cond_where(filter.to_condition(DbBackend::MySql));
    let bind_count = Fragment::of(&statement, DbBackend::MySql)
        .parameters()
        .len();
    (bind_count <= bind_limit(DbBackend::MySql)).then_some(statement)
}
