//! Locks and reads the rows that the filter of an UPDATE or DELETE selects.

use std::collections::{HashMap, HashSet};

use sea_orm::sea_query::{Expr, Func, Order, SelectStatement};
use sea_orm::{Condition, ConnectionTrait, DbBackend, DbErr, QueryResult};

use super::current::CurrentRead;
use super::keys::{
    ambiguous_rows, keys_per_chunk, keys_per_list, matches_unqualified, non_unique_key,
};
use super::lock::LockFor;
use super::mysql::{for_each_locked_row, query_locked_rows};
use super::reader::{Reader, RowOrKey};
use super::report::{Report, Subqueries};
use super::shards;
use super::spool::Spool;
use crate::capture::data::Key;
use crate::capture::data::row::select_rows_as;
use crate::capture::schema::lookup::acquire_sqlite_write_lock;
use crate::capture::sql::{Clauses, MAX_LIMIT};
use crate::sql::Fragment;

/// The name under which [`Target::digest`] is selected.
pub(crate) const DIGEST_ALIAS: &str = "hare_digest";

/// The rows that an UPDATE or DELETE selects, and how to lock and read them.
pub(crate) struct Target<'c> {
    pub(crate) reader: Reader<'c>,
    /// Must be [selectable](Clauses::is_selectable).
    pub(crate) clauses: &'c Clauses,
    pub(crate) lock_for: LockFor,
    /// An integer expression to evaluate for each locked row.
    pub(crate) digest: Option<Expr>,
    /// Whether the transaction is the write's own, so that it may start a snapshot.
    pub(crate) is_on_pool: bool,
}

/// The rows of a [`Target`] before the write. They are locked until the transaction ends.
#[derive(Default)]
pub(crate) struct LockedRows {
    pub(crate) rows: Spool,
    /// The values of [`Target::digest`].
    pub(crate) digests: HashSet<i64>,
    pub(crate) report: Report,
}

impl LockedRows {
    /// Records the digest and the report of a result of the locking read, and decodes it.
    fn read(
        &mut self,
        target: &Target<'_>,
        reader: Reader<'_>,
        row: &QueryResult,
    ) -> Result<RowOrKey, DbErr> {
        if target.digest.is_some() {
            self.digests.insert(row.try_get("", DIGEST_ALIAS)?);
        }
        self.report.read(reader.conn, row)?;
        reader.conn.record_last_id(row);
        reader.read(row)
    }

    fn add(&mut self, target: &Target<'_>, row: &QueryResult) -> Result<(), DbErr> {
        let row = self.read(target, target.reader, row)?;
        Ok(self.rows.push(row)?)
    }
}

impl Target<'_> {
    /// Locks and reads all selected rows.
    pub(crate) async fn lock(&self) -> Result<LockedRows, DbErr> {
        let Reader { conn, entity, .. } = self.reader;
        acquire_sqlite_write_lock(conn, entity).await?;
        let mut locked = LockedRows::default();
        let subqueries = Subqueries::of_filter(conn, self.clauses, self.is_on_pool).await?;
        if subqueries == Subqueries::MayStartSnapshot {
            let (filter, alias) = (&self.clauses.filter, self.clauses.alias.as_deref());
            let read = CurrentRead {
                table: &entity.table,
                clauses: self.clauses,
                order: filter.order_and_limit(entity, alias, conn.backend()),
                key: entity.key().map(|column| column.name.to_owned()).collect(),
                columns: &entity.columns,
                select: self.select(self.reader.whole_rows),
            };
            Box::pin(read.run(conn, &mut |row| locked.add(self, &row))).await?;
        } else {
            for condition in self.conditions().await? {
                self.lock_where(condition, &mut locked).await?;
            }
        }
        locked.report.subqueries = subqueries;
        locked.rows.check_distinct(entity)?;
        Ok(locked)
    }

    /// Returns the filter's condition, which is split into one for each shard on Citus.
    async fn conditions(&self) -> Result<Vec<Condition>, DbErr> {
        let Reader { conn, entity, .. } = self.reader;
        let filter = &self.clauses.filter;
        let condition = filter.to_condition(conn.backend());
        if filter.has_order_or_limit() || self.clauses.alias.is_some() {
            shards::reject_if_distributed(conn, &entity.table).await?;
            Ok(vec![condition])
        } else if filter.is_only_a_key(entity) {
            shards::split_for_key(conn, entity, condition).await
        } else {
            shards::split(conn, &entity.table, condition).await
        }
    }

    /// Runs the statement `write` on SQLite, in the same call as the read of the selected rows.
    /// Returns those rows, and the results of `write`.
    ///
    /// `write` must have no numbered placeholder, which would refer to a value of the read.
    pub(crate) async fn read_before(
        &self,
        write: Fragment,
    ) -> Result<(Spool, Vec<QueryResult>), DbErr> {
        const IS_OLD: &str = "hare_is_old";
        let Reader { conn, entity, .. } = self.reader;
        acquire_sqlite_write_lock(conn, entity).await?;
        let mut select = self.select(self.reader.whole_rows);
        select
            .expr_as(Expr::cust("1"), IS_OLD)
            .cond_where(self.clauses.filter.to_condition(DbBackend::Sqlite));
        let sql = Fragment::joined("\n; ", [Fragment::of(&select, DbBackend::Sqlite), write]);
        let mut old = (conn.query_all_raw(sql.into_statement(DbBackend::Sqlite))).await?;
        let new = old.split_off(old.partition_point(|row| row.try_get::<i32>("", IS_OLD).is_ok()));
        let mut rows = Spool::default();
        rows.extend(self.reader.read_all(&old)?)?;
        Ok((rows, new))
    }

    /// Adds the rows that match `condition` to `locked`.
    ///
    /// If the result cannot be streamed and has more than a chunk of rows, this goes on to lock
    /// all keys, and reads their rows a chunk at a time.
    async fn lock_where(&self, condition: Condition, locked: &mut LockedRows) -> Result<(), DbErr> {
        let Reader { conn, entity, .. } = self.reader;
        let filter = &self.clauses.filter;
        let is_bulk = !filter.names_one_key(entity);
        let query = |reader: Reader<'_>, limit| {
            let mut select = self.select(reader.whole_rows);
            Report::request(&mut select, self.clauses, is_bulk, conn.backend());
            conn.request_last_id(&mut select);
            self.locking_query(select, condition.clone(), limit)
        };
        if conn.can_stream() && is_bulk {
            let mut add = |row| locked.add(self, &row);
            return conn.for_each_row(query(self.reader, None), &mut add).await;
        }

        let chunk_size = keys_per_chunk(entity);
        let limit =
            (self.reader.whole_rows && !filter.has_limit()).then_some(chunk_size as u64 + 1);
        let results = query_locked_rows(conn, query(self.reader, limit)).await?;
        if Some(results.len() as u64) != limit {
            return results.iter().try_for_each(|row| locked.add(self, row));
        }
        // These rows are locked, so they need no second read if the same keys come first again.
        let mut first = match filter.is_stable() {
            true => self.reader.read_all(&results[..chunk_size])?,
            false => Vec::new(),
        };
        drop(results);

        let reader = self.reader.keys_only();
        let mut keys = Vec::new();
        let mut add = |row| {
            locked
                .read(self, reader, &row)
                .map(|row| keys.push(row.key()))
        };
        for_each_locked_row(conn, query(reader, None), &mut add).await?;
        let is_same = |(row, key): (&RowOrKey, &Key)| row.key().is_stored_like(key);
        if first.len() > keys.len() || !first.iter().zip(&keys).all(is_same) {
            first.clear();
        }
        let remaining = &keys[first.len()..];
        locked.rows.extend(first)?;
        for keys in remaining.chunks(chunk_size) {
            let found = self.read_again(self.reader, keys).await?;
            // A restricted statement would silently skip the missing rows.
            if found.len() < keys.len() {
                return Err(ambiguous_rows(&entity.table).into());
            }
            locked.rows.extend(found)?;
        }
        Ok(())
    }

    /// Reads a chunk of the locked rows by their current `keys`. Omits a row that is not found.
    ///
    /// # Errors
    /// Fails if other rows have the same keys, and the filter cannot exclude them.
    pub(crate) async fn read_again(
        &self,
        reader: Reader<'_>,
        keys: &[Key],
    ) -> Result<Vec<RowOrKey>, DbErr> {
        let mut rows = reader.read_chunk(keys, None).await?;
        if rows.len() <= keys.len() {
            sort_like(&mut rows, keys);
            return Ok(rows);
        }
        // A stable filter still excludes the rows that it did not select.
        if self.clauses.filter.is_stable() {
            let backend = reader.conn.backend();
            let condition = self.clauses.filter.to_condition(backend);
            rows.clear();
            for keys in keys.chunks(keys_per_list(backend, reader.entity)) {
                let has_key = matches_unqualified(backend, reader.entity, keys);
                rows.extend(
                    self.read_where(reader, condition.clone().add(has_key))
                        .await?,
                );
            }
        }
        if rows.len() != keys.len() {
            return Err(non_unique_key(reader.entity).into());
        }
        Ok(rows)
    }

    /// Locks and reads the few rows that match `condition`.
    pub(crate) async fn read_where(
        &self,
        reader: Reader<'_>,
        condition: Condition,
    ) -> Result<Vec<RowOrKey>, DbErr> {
        let mut select = self.select(reader.whole_rows);
        reader.conn.request_last_id(&mut select);
        let query = self.locking_query(select, condition, None);
        let rows = reader.conn.query_all_raw(query).await?;
        if let Some(row) = rows.first() {
            reader.conn.record_last_id(row);
        }
        reader.read_all(&rows)
    }

    /// Returns a SELECT of the rows or their keys, and of the digest, under the statement's alias.
    pub(crate) fn select(&self, whole_rows: bool) -> SelectStatement {
        let Reader { conn, entity, .. } = self.reader;
        let alias = self.clauses.alias.as_deref();
        let mut select = select_rows_as(entity, alias, conn.backend(), whole_rows);
        if let Some(digest) = &self.digest {
            select.expr_as(digest.clone(), DIGEST_ALIAS);
        }
        select
    }

    /// Makes `select` lock the rows of `condition`. `limit` applies unless the filter has its own.
    fn locking_query(
        &self,
        mut select: SelectStatement,
        condition: Condition,
        limit: Option<u64>,
    ) -> sea_orm::Statement {
        let reader = self.reader;
        let backend = reader.conn.backend();
        let filter = &self.clauses.filter;
        select.cond_where(condition);
        if !filter.has_order_or_limit() && !filter.names_one_key(reader.entity) {
            self.add_lock_order(&mut select);
        }
        let order = filter.order_and_limit(reader.entity, self.clauses.alias.as_deref(), backend);
        let mut sql = Fragment::of(&select, backend).with_clause(order);
        // On MySQL, any limit overrides the session's `sql_select_limit`, which a write ignores.
        let limit = limit.or((backend == DbBackend::MySql).then_some(MAX_LIMIT));
        if let Some(limit) = limit.filter(|_| !filter.has_limit()) {
            // The filter may already bind as many values as the database accepts.
            sql.push(&format!(" LIMIT {limit}"));
        }
        sql.push(self.lock_for.clause(backend));
        sql.into_statement(backend)
    }

    /// Sorts by primary key, so that two writes of the same rows wait for each other instead of
    /// deadlocking.
    fn add_lock_order(&self, select: &mut SelectStatement) {
        for column in self.reader.entity.key() {
            let column = column.aliased_expr(self.clauses.alias.as_deref());
            let sort_key = match self.reader.conn.backend() {
                // MySQL locks every row that it scans, so the filter must choose the index.
                DbBackend::MySql => return,
                // Hide the column from the planner. With stale statistics, it would scan the whole
                // primary key to save the sort.
                DbBackend::Postgres => Func::coalesce([column]).into(),
                _ => column,
            };
            select.order_by_expr(sort_key, Order::Asc);
        }
    }
}

/// Sorts `rows` in the order of `keys`. Events keep the order of the statement, because a consumer
/// can repeat its changes in that order.
pub(crate) fn sort_like(rows: &mut [RowOrKey], keys: &[Key]) {
    let positions: HashMap<&Key, usize> = keys.iter().zip(0..).collect();
    rows.sort_by_cached_key(|row| positions.get(&row.key()).copied());
}
