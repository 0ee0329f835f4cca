//! Builds SELECT statements that lock their rows.

use sea_orm::sea_query::{Expr, LockType, Query, SelectStatement};
use sea_orm::{Condition, ConnectionTrait, DbBackend, DbErr};

use crate::capture::data::{AnyEntity, TableName, select_rows, table_ref, with_alias};
use crate::capture::schema::citus::known_layout;
use crate::capture::schema::lookup::acquire_sqlite_write_lock;
use crate::connection::{Conn, Kind};
use crate::sql::Fragment;
use crate::store::sql::table::quoted;

/// The kind of write that rows are locked for, which determines the strength of the lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LockFor {
    /// An update that keeps the primary key. On PostgreSQL, other transactions can still insert
    /// rows that reference the locked ones.
    Update,
    /// A delete, or an update of the primary key. New references to the locked rows have to wait.
    Delete,
    /// A write whose rows cannot be locked. In a transaction, [`lock_despite_policies`] has locked
    /// the table instead.
    Table,
}

impl LockFor {
    /// Returns the row lock to take on `backend`, or `None` on SQLite, which has no row locks.
    pub(crate) fn lock(self, backend: DbBackend) -> Option<LockType> {
        match (backend, self) {
            (_, Self::Table) => None,
            (DbBackend::Postgres, Self::Update) => Some(LockType::NoKeyUpdate),
            (DbBackend::Postgres | DbBackend::MySql, _) => Some(LockType::Update),
            _ => None,
        }
    }

    /// Returns the [`lock`](Self::lock) as SQL, with a leading space.
    pub(super) fn clause(self, backend: DbBackend) -> &'static str {
        match self.lock(backend) {
            Some(LockType::NoKeyUpdate) => " FOR NO KEY UPDATE",
            Some(_) => " FOR UPDATE",
            None => "",
        }
    }
}

/// Builds a SELECT that locks the rows matching `condition` until the transaction ends. It selects
/// all columns if `whole_rows` is true, and only the primary key otherwise.
///
/// SQLite has no row locks, so there this function takes the database's write lock before it
/// returns. Without that lock, another connection could write between this transaction's read and
/// its write. This transaction's write would then fail with `SQLITE_BUSY`.
pub(crate) async fn select_for_update(
    conn: Conn<'_>,
    entity: &AnyEntity,
    condition: Condition,
    lock_for: LockFor,
    whole_rows: bool,
) -> Result<SelectStatement, DbErr> {
    let mut select = select_rows(entity, conn.backend(), whole_rows);
    select.cond_where(condition);
    if let Some(lock) = lock_for.lock(conn.backend()) {
        select.lock(lock);
    } else {
        acquire_sqlite_write_lock(conn, entity).await?;
    }
    Ok(select)
}

/// Returns the lock with which to read all visible rows of `table` that match `condition`.
///
/// On PostgreSQL, a locking read omits the rows that no `UPDATE` policy allows, although a DELETE
/// or a cascade may write them (<https://www.postgresql.org/docs/current/sql-createpolicy.html>).
/// If there are such rows, this locks the table against writers and new references instead, and
/// returns [`LockFor::Table`]. Otherwise it returns `lock_for`.
pub(crate) async fn lock_despite_policies(
    conn: Conn<'_>,
    table: &TableName,
    alias: Option<&str>,
    condition: &Condition,
    lock_for: LockFor,
) -> Result<LockFor, DbErr> {
    let backend = conn.backend();
    // Citus rejects a locking subquery.
    if backend != DbBackend::Postgres || known_layout(conn, table).is_some() {
        return Ok(lock_for);
    }
    let mut select = Query::select();
    select
        .expr(Expr::cust("1"))
        .from(with_alias(table_ref(table), alias))
        .cond_where(condition.clone());
    let mut query = Fragment::of(&select, backend).into_statement(backend);
    query.sql = format!(
        "SELECT WHERE (SELECT count(*) FROM ({rows}) AS visible) \
         > (SELECT count(*) FROM ({rows}{lock}) AS locked)",
        rows = query.sql,
        lock = lock_for.clause(backend),
    );
    // The counts also differ if the query has waited for a concurrent delete, so confirm them.
    for _ in 0..2 {
        if conn.query_one_raw(query.clone()).await?.is_none() {
            return Ok(lock_for);
        }
    }
    if !matches!(conn.kind(), Kind::Pool(_)) {
        let table = quoted(backend, table_ref(table));
        conn.execute_unprepared(&format!("LOCK TABLE {table} IN EXCLUSIVE MODE"))
            .await?;
    }
    Ok(LockFor::Table)
}
