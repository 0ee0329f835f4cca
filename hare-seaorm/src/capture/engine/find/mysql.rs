//! Reads rows by a unique key on MySQL, without locking any other rows.
//!
//! MySQL has no `RETURNING`, so written rows have to be read back. These reads take a lock, because
//! a plain read would start the transaction's snapshot. The caller's later reads would then miss
//! newer commits, and with [`innodb_snapshot_isolation`][snapshot] the caller could not write the
//! rows that those commits changed. A shared lock is enough, because the transaction has already
//! locked the rows. A shared lock also needs no more privileges than a plain read.
//!
//! InnoDB [locks every row that it scans][locks]. The optimizer may prefer to scan a small table or
//! a whole index rather than look up many keys. Writers of other rows would then wait or deadlock,
//! so the statements in this module force a lookup.
//!
//! [snapshot]: https://mariadb.com/docs/server/server-usage/storage-engines/innodb/innodb-system-variables
//! [locks]: https://dev.mysql.com/doc/refman/8.4/en/innodb-locks-set.html

use sea_orm::sea_query::extension::mysql::{IndexHintScope, MySqlSelectStatementExt};
use sea_orm::sea_query::{Expr, SelectStatement};
use sea_orm::{Condition, ConnectionTrait, DbBackend, DbErr, QueryResult, Statement};

use super::keys::{order_by_key, padded, values_per_list};
use super::reader::{Reader, RowOrKey};
use crate::capture::data::{AnyEntity, select_rows};
use crate::capture::sql::{MAX_LIMIT, without_shared_locks};
use crate::connection::Conn;
use crate::error::{is_unknown_index, is_unlockable_catalog};
use crate::sql::Fragment;

/// The maximum number of single-key SELECTs in one `UNION ALL`. MySQL needs 30 KB for each, for as
/// long as the statement is cached.
pub(super) const MAX_SELECTS_PER_UNION: usize = 32;

/// A unique index that rows are looked up by.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Index<'i> {
    pub(crate) name: &'i str,
    /// The indexed columns. Primary key columns can be omitted: InnoDB stores them in every index.
    pub(crate) columns: &'i [&'i str],
}

impl Index<'_> {
    pub(crate) const PRIMARY: Self = Self {
        name: "PRIMARY",
        columns: &[],
    };

    /// Returns true if every column of `entity` is in the primary key or in this index.
    fn covers(&self, entity: &AnyEntity) -> bool {
        entity.columns.iter().all(|column| {
            let mut indexed = self.columns.iter();
            column.is_key || indexed.any(|name| name.eq_ignore_ascii_case(column.name))
        })
    }
}

/// Keeps MySQL's `sql_select_limit` from truncating `select`. A write ignores that setting.
pub(crate) fn select_all_rows(select: &mut SelectStatement, backend: DbBackend) {
    if backend == DbBackend::MySql {
        select.limit(MAX_LIMIT);
    }
}

/// Runs `select` with `FORCE INDEX`. Returns `None` if there is no such index, as on a view.
async fn query_by_index(
    conn: Conn<'_>,
    select: &SelectStatement,
    index: &str,
) -> Result<Option<Vec<QueryResult>>, DbErr> {
    let mut select = select.clone();
    select_all_rows(&mut select, DbBackend::MySql);
    select.force_index(index.to_owned(), IndexHintScope::All);
    match conn.query_all(&select).await {
        Err(error) if is_unknown_index(&error) => Ok(None),
        result => result.map(Some),
    }
}

/// Runs `select`, with `FORCE INDEX` if there is an `index`.
pub(crate) async fn query_preferring_index(
    conn: Conn<'_>,
    select: &SelectStatement,
    index: Option<&str>,
) -> Result<Vec<QueryResult>, DbErr> {
    if let Some(name) = index
        && let Some(rows) = query_by_index(conn, select, name).await?
    {
        return Ok(rows);
    }
    conn.query_all(select).await
}

/// Runs a locking read, and passes each of its rows to `consume`.
///
/// MySQL cannot lock `information_schema`, not even through a view. If a subquery reads it, the
/// subqueries take no locks, and the caller has to verify its write as for any view.
pub(crate) async fn for_each_locked_row(
    conn: Conn<'_>,
    mut query: Statement,
    consume: &mut (dyn FnMut(QueryResult) -> Result<(), DbErr> + Send),
) -> Result<(), DbErr> {
    if conn.backend() == DbBackend::MySql && query.sql.contains("LOCK IN SHARE MODE") {
        match conn.for_each_row(query.clone(), consume).await {
            Err(error) if is_unlockable_catalog(&error) => {
                query.sql = without_shared_locks(&query.sql);
            }
            result => return result,
        }
    }
    conn.for_each_row(query, consume).await
}

/// Like [`for_each_locked_row`], but returns all rows.
pub(crate) async fn query_locked_rows(
    conn: Conn<'_>,
    query: Statement,
) -> Result<Vec<QueryResult>, DbErr> {
    if conn.backend() != DbBackend::MySql {
        return conn.query_all_raw(query).await;
    }
    let mut rows = Vec::new();
    let mut add = |row| {
        rows.push(row);
        Ok(())
    };
    for_each_locked_row(conn, query, &mut add).await?;
    Ok(rows)
}

impl Reader<'_> {
    /// Reads the rows that have one of `keys` in `index`, with a shared lock on only these rows.
    ///
    /// `condition` builds the condition that matches a subslice of `keys`, which it should pad.
    /// Keys in ascending primary key order yield rows in that order.
    pub(crate) async fn read_by_unique_key<T: Sync>(
        &self,
        index: Index<'_>,
        keys: &[T],
        condition: impl Fn(&[T]) -> Condition + Sync,
    ) -> Result<Vec<RowOrKey>, DbErr> {
        let (conn, entity, whole_rows) = (self.conn, self.entity, self.whole_rows);
        let select_keys = |keys: &[T]| {
            let mut select = select_rows(entity, DbBackend::MySql, whole_rows);
            select.cond_where(condition(keys)).lock_shared().take()
        };
        if keys.len() == 1 {
            let mut select = select_keys(keys);
            conn.request_last_id(&mut select);
            let rows = conn.query_all(&select).await?;
            if let Some(row) = rows.first() {
                conn.record_last_id(row);
            }
            return self.read_all(&rows);
        }

        // Use one SELECT with `FORCE INDEX`, but only if the index lacks a selected column. If the
        // index has all selected columns, the optimizer may scan the whole index despite the hint,
        // and InnoDB would lock every scanned row.
        let mut found = Vec::with_capacity(keys.len());
        let mut remaining = keys;
        while whole_rows && !index.covers(entity) && !remaining.is_empty() {
            let columns = index.columns.len().max(entity.key().len());
            let length = values_per_list(DbBackend::MySql, columns).min(remaining.len());
            let mut select = select_keys(&remaining[..length]);
            order_by_key(entity, &mut select);
            let Some(rows) = query_by_index(conn, &select, index.name).await? else {
                break;
            };
            found.extend(self.read_all(&rows)?);
            remaining = &remaining[length..];
        }

        // Fall back to one SELECT per key, each of which is a single lookup.
        for chunk in remaining.chunks(MAX_SELECTS_PER_UNION) {
            let union = union_all(chunk.chunks(1).map(select_keys).collect());
            let rows = conn
                .query_all_raw(union.into_statement(DbBackend::MySql))
                .await?;
            found.extend(self.read_all(&rows)?);
        }
        Ok(found)
    }
}

/// Joins `selects` with `UNION ALL`. Each is parenthesised so that it keeps its locking clause.
pub(super) fn union_all(selects: Vec<SelectStatement>) -> Fragment {
    let count = selects.len();
    let selects = padded(selects, DbBackend::MySql).into_iter().enumerate();
    let selects = selects.map(|(position, mut select)| {
        select.and_where(Expr::val(position < count));
        Fragment::of(&select, DbBackend::MySql).parenthesized()
    });
    let mut union = Fragment::joined(" UNION ALL ", selects);
    union.push(&format!(" LIMIT {MAX_LIMIT}"));
    union
}
