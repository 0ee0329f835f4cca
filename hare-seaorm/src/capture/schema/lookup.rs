//! Determines whether a write may cascade to captured rows through foreign keys.
//!
//! A *lookup* reads the foreign keys and follows them from the written table. It uses only the
//! schema. The engine finds the affected rows afterwards.
//!
//! Invariant: in a transaction, the foreign keys of a captured table are read under a lock that
//! blocks new foreign keys until the transaction ends. Tested in
//! `tests/capture/schema_changes.rs` and `schema_lookups.rs`.
//!
//! In two cases, the lookup runs on a pool and therefore without that lock:
//!
//! - An upsert that writes its rows and their events in a single statement.
//! - An update that emits no event itself and assigns no column that the entity declares as a key.
//!
//! A pool holds no lock between statements. Such an upsert therefore carries a guard, as does any
//! single-statement write that has not looked up the keys. The guard runs under the statement's
//! table lock (`capture/engine/single_statement/guard.rs`). A generic delete on a pool looks up the
//! keys in a short transaction of its own (`capture/entry/hooks.rs`).
//!
//! On MySQL and SQLite, a write skips the lookup if an earlier one in its transaction found no
//! cascade, and still holds its lock (`known.rs`).
//!
//! Every lookup validates the cached keys (`catalog/cache.rs` and `catalog/sqlite.rs`). The keys
//! can still be stale in four cases, in which dependent rows get no event:
//!
//! - Above READ COMMITTED, PostgreSQL reads the catalog from the transaction's snapshot. So does a
//!   plain transaction on MySQL that has no side connection.
//! - If an update or upsert assigns no column that the entity declares as primary key or unique, a
//!   check without the lock can rule out foreign keys. It misses one that is being added.
//! - A write to an uncaptured table accepts foreign keys that are up to a second old.
//! - During `RENAME TABLE`, MariaDB can validate a cache entry that predates the table's keys.

use std::sync::Arc;

use sea_orm::sea_query::{DeleteStatement, Expr, LockType, Query, SqliteQueryBuilder};
use sea_orm::{ConnectionTrait, DbBackend, DbErr};

use super::foreign_keys::{ForeignKeys, ParentChange};
use super::{catalog, registry};
use crate::capture::data::{AnyEntity, Code, TableName};
use crate::capture::sql::quoted_table;
use crate::connection::{
    Conn, Kind, MysqlIndex, SESSION_FINGERPRINT, attribution, unknown_connection,
};
use crate::error::Error;

/// The foreign keys through which a write may cascade to captured rows.
#[derive(Debug, Clone)]
pub(crate) struct Cascades {
    /// All cascading foreign keys of the table's database, not only those that the write triggers.
    pub(crate) keys: Arc<ForeignKeys>,
    /// The written table.
    pub(crate) table: TableName,
    /// What the write does to rows of `table`.
    pub(crate) cause: ParentChange,
}

/// Looks up the foreign keys for applying `cause` to rows of `entity`. Returns `None` if the write
/// cannot cascade to captured rows.
///
/// Call this in the transaction of the write. Before it reads the keys, it takes a lock that
/// [blocks new foreign keys](block_new_foreign_keys), or SQLite's write lock.
///
/// # Errors
/// Returns the errors of the catalog queries and of [`cascades_from_keys`].
pub(crate) async fn cascades(
    conn: Conn<'_>,
    entity: &AnyEntity,
    cause: ParentChange,
) -> Result<Option<Cascades>, DbErr> {
    if conn.is_mock() {
        return Ok(None);
    }
    // SQLite's cached keys are as cheap as any check, except in an attached database.
    if conn.backend() == DbBackend::Sqlite && entity.table.schema.is_none() {
        return cascades_of_locked(conn, entity, cause).await;
    }
    acquire_sqlite_write_lock(conn, entity).await?;
    let conn = conn.with_write_lock();
    if !catalog::may_be_referenced(conn, entity, &cause).await? {
        return Ok(None);
    }
    block_new_foreign_keys(conn, entity).await?;
    cascades_of_locked(conn, entity, cause).await
}

/// Like [`cascades`], for a transaction whose locks already
/// [block new foreign keys](block_new_foreign_keys). On SQLite, this takes the write lock itself.
pub(crate) async fn cascades_of_locked(
    conn: Conn<'_>,
    entity: &AnyEntity,
    cause: ParentChange,
) -> Result<Option<Cascades>, DbErr> {
    if catalog::is_unreferenced_on_mysql(conn, &entity.table).await? {
        return Ok(None);
    }
    let keys = if conn.backend() == DbBackend::Sqlite {
        let lock = conn
            .may_be_deferred()
            .then(|| sqlite_write_lock(entity).to_string(SqliteQueryBuilder));
        let keys = catalog::sqlite::cascading_keys(conn, Some(&entity.table), lock);
        attribution::as_library(keys).await?
    } else {
        catalog::foreign_keys(conn).await?
    };
    cascades_from_keys(conn, keys, entity.table.clone(), cause)
}

/// Like [`cascades`], for an uncaptured table.
///
/// Unlike `cascades`, this takes no lock against new foreign keys: few uncaptured tables cascade to
/// captured rows, so the lock would rarely be worth its cost. On a
/// [`Connection`](crate::Connection) or its transaction, the lookup accepts cached foreign keys
/// that are up to a second old.
pub(crate) async fn cascades_of_uncaptured(
    conn: Conn<'_>,
    table: &TableName,
    cause: ParentChange,
) -> Result<Option<Cascades>, DbErr> {
    if conn.is_mock() || registry::all().next().is_none() {
        return Ok(None);
    }
    // In a MySQL transaction, avoid querying the foreign keys if possible. That query takes a side
    // connection, or starts a plain transaction's snapshot and hides newer commits from its reads.
    // Querying the table's indexes starts no snapshot, and can rule out a cascade: a foreign key
    // only references indexed columns.
    let is_mysql_transaction =
        conn.backend() == DbBackend::MySql && !matches!(conn.kind(), Kind::Pool(_));
    let is_cached = conn.schema_cache().is_some_and(|cache| cache.is_fresh());
    if is_mysql_transaction && !is_cached {
        let check = catalog::may_be_referenced_on_mysql(conn, table, &cause);
        if !attribution::as_library(check).await? {
            return Ok(None);
        }
    }
    let keys = attribution::as_library(recent_foreign_keys(conn)).await?;
    cascades_from_keys(conn, keys, table.clone(), cause)
}

/// Returns the foreign keys, which may be up to a second old.
///
/// The library's [`Connection`](crate::Connection) and its transactions cache the keys for that
/// long. Any other connection has no such cache, and gets the current keys.
pub(crate) async fn recent_foreign_keys(conn: Conn<'_>) -> Result<Arc<ForeignKeys>, DbErr> {
    match conn.schema_cache() {
        Some(cache) => cache.get_or_load(catalog::foreign_keys(conn)).await,
        None => catalog::foreign_keys(conn).await,
    }
}

/// Returns the [`Cascades`] of applying `cause` to rows of `table`, or `None` if no chain of `keys`
/// leads from `table` to captured rows.
///
/// # Errors
/// Returns [`Error::Unsupported`] if the write may cascade but its events cannot be emitted. That
/// happens if the type of the connection is not registered with the library, or if the database
/// role cannot see the actions of a foreign key.
fn cascades_from_keys(
    conn: Conn<'_>,
    keys: Arc<ForeignKeys>,
    table: TableName,
    cause: ParentChange,
) -> Result<Option<Cascades>, DbErr> {
    if !keys.may_cascade_to_captured(&table, &cause) {
        return Ok(None);
    }
    if let Kind::Unknown(type_name) = conn.kind() {
        return Err(unknown_connection(type_name).into());
    }
    if let Some(key) = keys.find_hidden(&table, &cause) {
        return Err(Error::unsupported(
            format!(
                "a write to `{table}`, which `{}` references with a foreign key,",
                key.child.name
            ),
            "this role cannot see the foreign key's `ON DELETE` and `ON UPDATE` actions, so events \
             could be missed; `GRANT REFERENCES` on the whole database to the role",
        )
        .into());
    }
    Ok(Some(Cascades { keys, table, cause }))
}

/// Rejects an upsert if assigning its `updated` columns may cascade to captured rows.
///
/// Such a cascade cannot be captured. To emit events for the referencing rows, the library has to
/// read them before the referenced row changes. But the rows that an upsert updates are only known
/// after the upsert has run.
pub(crate) async fn reject_cascading_upsert(
    conn: Conn<'_>,
    entity: &AnyEntity,
    updated: &[String],
) -> Result<(), DbErr> {
    if upsert_may_cascade(conn, entity, updated).await? {
        return Err(cascading_upsert_error(entity).into());
    }
    Ok(())
}

/// Returns true if assigning the `updated` columns may cascade to captured rows.
pub(crate) async fn upsert_may_cascade(
    conn: Conn<'_>,
    entity: &AnyEntity,
    updated: &[String],
) -> Result<bool, DbErr> {
    let change = ParentChange::update_of(updated);
    Ok(!updated.is_empty() && cascades(conn, entity, change).await?.is_some())
}

/// Like [`reject_cascading_upsert`] on MariaDB or MySQL, and also returns the table's indexes.
///
/// A foreign key can only reference indexed columns there, so the check reads the indexes to rule
/// out a cascade. Returning them usually saves the caller a query.
pub(crate) async fn check_upsert_and_read_indexes(
    conn: Conn<'_>,
    entity: &AnyEntity,
    updated: &[String],
) -> Result<Vec<MysqlIndex>, DbErr> {
    let cause = ParentChange::update_of(updated);
    if !catalog::may_change_a_key(entity, &cause) {
        let indexes = entity.table.mysql_indexes(conn).await?;
        if updated.is_empty() || !catalog::may_assign_indexed_column(&indexes, &cause) {
            return Ok(indexes);
        }
    }
    block_new_foreign_keys(conn, entity).await?;
    if cascades_of_locked(conn, entity, cause).await?.is_some() {
        return Err(cascading_upsert_error(entity).into());
    }
    // Read the indexes after taking the lock, even if they were read above. The lock may have
    // waited for an `ALTER TABLE` that changed them.
    entity.table.mysql_indexes(conn).await
}

fn cascading_upsert_error(entity: &AnyEntity) -> Error {
    Error::unsupported(
        format!("an upsert of `{entity}` that changes a column referenced by captured rows"),
        "`ON UPDATE` would also change the referencing rows, which cannot be determined in \
         advance; update the row in a separate statement",
    )
}

/// Returns true if a lookup on `conn` has to open a transaction in order to block new foreign keys.
///
/// The lock that blocks new foreign keys lasts only as long as a transaction, so a PostgreSQL,
/// MariaDB or MySQL pool needs one. SQLite needs no lock, because it cannot add a foreign key
/// constraint to an existing column.
pub(crate) fn lookup_needs_transaction(conn: Conn<'_>) -> bool {
    matches!(conn.kind(), Kind::Pool(_)) && conn.backend() != DbBackend::Sqlite && !conn.is_mock()
}

/// Blocks new foreign keys to the entity's table until the transaction ends, so that none is added
/// between the lookup and the write. Does nothing on SQLite or outside a transaction.
///
/// The lock does not block other writers, and the write would take the same lock anyway. On
/// MariaDB, a session that has `foreign_key_checks` off can add a foreign key despite the lock.
pub(crate) async fn block_new_foreign_keys(
    conn: Conn<'_>,
    entity: &AnyEntity,
) -> Result<(), DbErr> {
    match (conn.kind(), conn.backend()) {
        // <https://www.postgresql.org/docs/current/explicit-locking.html#LOCKING-TABLES>
        (Kind::Transaction(_) | Kind::CapturingTransaction(_), DbBackend::Postgres) => {
            let lock = format!("LOCK TABLE {} IN ROW EXCLUSIVE MODE", quoted_table(entity));
            conn.execute_unprepared(&lock).await?;
        }
        // A locking read takes the table's metadata lock even if it matches no rows.
        (Kind::Transaction(_) | Kind::CapturingTransaction(_), DbBackend::MySql) => {
            let select_nothing = Query::select()
                .expr(Expr::cust("COUNT(*)"))
                .expr(Expr::cust(format!("CAST({SESSION_FINGERPRINT} AS SIGNED)")))
                .from(entity.table_ref.clone())
                .and_where(Expr::cust("1 = 0"))
                .lock(LockType::Update)
                .take();
            if let Some(row) = conn.query_one(&select_nothing).await? {
                conn.record_fingerprint(row.try_get_by_index(1)?);
            }
        }
        _ => {}
    }
    Ok(())
}

/// Upgrades a `DEFERRED` SQLite transaction to a write transaction, with a `DELETE` that matches no
/// rows. Does nothing on other connections.
///
/// Call this before the first read. If a deferred transaction reads first, its later write can fail
/// with `SQLITE_BUSY`.
pub(crate) async fn acquire_sqlite_write_lock(
    conn: Conn<'_>,
    entity: &AnyEntity,
) -> Result<(), DbErr> {
    if conn.may_be_deferred() {
        attribution::as_library(conn.execute(&sqlite_write_lock(entity))).await?;
    }
    Ok(())
}

fn sqlite_write_lock(entity: &AnyEntity) -> DeleteStatement {
    // A write to any table takes SQLite's lock, so normally use the outbox table. An entity with a
    // sink writes no events and may have no outbox table, so use the entity's own table in that
    // case.
    let table = match entity.code {
        Code::Sink => &entity.table_ref,
        _ => &entity.outbox.table_ref,
    };
    Query::delete()
        .from_table(table.clone())
        .and_where(Expr::cust("1 = 0"))
        .take()
}
