//! A process-wide cache of foreign keys, validated on every use.
//!
//! Entries are keyed by a *version*: a fingerprint of the foreign keys that the database computes
//! in one short query. PostgreSQL and MariaDB can compute a version. MySQL cannot, so its foreign
//! keys are not cached. SQLite has a [cache of its own](sqlite).
//!
//! Invariant: cached keys are never older than the last change to a foreign key. Upheld by
//! [`current_version`]; tested in `tests/it/capture/cascade.rs` and `schema_changes.rs` beside it.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};

use parking_lot::Mutex;
use sea_orm::{DbBackend, DbErr, Statement};

use super::query::query_value;
use super::read::{read_cascading_keys, read_server_keys};
use super::sqlite;
use crate::capture::schema::foreign_keys::{ForeignKey, ForeignKeys};
use crate::connection::Conn;
use crate::logs::Chain;

/// The maximum number of cached versions. A full cache is cleared before the next insert.
const MAX_CACHED_VERSIONS: usize = 64;

/// Foreign keys by the version under which they were read.
static CACHE: LazyLock<Mutex<HashMap<String, Arc<ForeignKeys>>>> = LazyLock::new(Mutex::default);

/// Set once the query in [`mysql_version`] has failed on any connection. It is never reset.
static MYSQL_VERSION_FAILED: AtomicBool = AtomicBool::new(false);

/// Returns the current foreign keys that can delete or update referencing rows.
///
/// The result is empty if the session does not enforce foreign keys.
pub(crate) async fn foreign_keys(conn: Conn<'_>) -> Result<Arc<ForeignKeys>, DbErr> {
    if conn.backend() == DbBackend::Sqlite {
        return sqlite::cascading_keys(conn, None, None).await;
    }
    let version = current_version(conn).await?;
    if let Some(cached) = version
        .as_ref()
        .and_then(|version| CACHE.lock().get(version).cloned())
    {
        return Ok(cached);
    }
    let keys = Arc::new(read_cascading_keys(conn).await?);
    // Cache the keys, except in two cases:
    // - The database role cannot see the actions of a key. A `GRANT` would reveal them without
    //   changing the version, so the incomplete entry would stay in use.
    // - The version changed during the read, so `keys` may be newer than `version`. If the schema
    //   change were reverted, `version` would be current again and would map to the wrong keys.
    if let Some(version) = version
        && !keys.all.iter().any(ForeignKey::has_hidden_actions)
        && current_version(conn).await?.as_ref() == Some(&version)
    {
        let mut cache = CACHE.lock();
        if cache.len() >= MAX_CACHED_VERSIONS {
            cache.clear();
        }
        cache.insert(version, Arc::clone(&keys));
    }
    Ok(keys)
}

/// Returns all enforced foreign keys, including `RESTRICT` and `NO ACTION` keys. They are cached
/// only on SQLite.
pub(crate) async fn all_foreign_keys(conn: Conn<'_>) -> Result<Vec<ForeignKey>, DbErr> {
    match conn.backend() {
        DbBackend::Sqlite => sqlite::all_keys(conn).await,
        _ => read_server_keys(conn, "").await,
    }
}

/// Returns true if the query in [`mysql_version`] has failed in this process.
pub(super) fn has_mysql_version_failed() -> bool {
    MYSQL_VERSION_FAILED.load(Ordering::Relaxed)
}

/// Returns the version of the foreign keys, or `None` if the database cannot provide one.
///
/// No two databases have the same version. A database's version changes when a foreign key changes,
/// when a table or column of a foreign key is renamed, and when the session stops enforcing foreign
/// keys.
async fn current_version(conn: Conn<'_>) -> Result<Option<String>, DbErr> {
    match conn.backend() {
        DbBackend::Postgres => postgres_version(conn).await,
        DbBackend::MySql => Ok(mysql_version(conn).await),
        _ => Ok(None),
    }
}

/// Computes the version from the catalog rows of foreign keys, tables and columns. It hashes the
/// `xmin` of each row: the id of the transaction that last wrote it. Any DDL that rewrites one of
/// the rows therefore changes the version.
async fn postgres_version(conn: Conn<'_>) -> Result<Option<String>, DbErr> {
    let sql = "\
        SELECT concat_ws('/', current_database(), pg_catalog.pg_postmaster_start_time(), \
            current_setting('port'), current_schemas(true), \
            current_setting('session_replication_role'), k.count, k.sum, k.max, \
            (SELECT sum(hashint8(xmin::text::bigint)) FROM pg_catalog.pg_class \
                WHERE relkind IN ('r', 'p', 'v')), \
            (SELECT sum(hashint8(xmin::text::bigint)) FROM pg_catalog.pg_attribute \
                WHERE attnum > 0 AND attrelid = ANY (k.tables))) \
        FROM (SELECT count(*), sum(hashint8(xmin::text::bigint)), max(oid), \
                array_agg(conrelid) || array_agg(confrelid) AS tables \
            FROM pg_catalog.pg_constraint WHERE contype = 'f') k";
    query_value(conn, Statement::from_string(conn.backend(), sql)).await
}

/// Computes the version from InnoDB's list of foreign keys, `INNODB_SYS_FOREIGN`.
///
/// That table lists a foreign key from the moment that the key is enforced. The version includes
/// the user and role, because different roles see different keys.
///
/// The server's counters of DDL statements would not work as a version. They already count an
/// `ALTER TABLE` that is waiting for its locks, so the old keys could be cached under the new
/// version.
///
/// Returns `None` if the query fails, and never runs the query again in this process. A failure is
/// expected on MySQL, which has no such table, and on MariaDB without the `PROCESS` privilege
/// (<https://mariadb.com/docs/server/reference/system-tables/information-schema/information-schema-tables/information-schema-innodb-tables/information-schema-innodb_sys_foreign-table>).
async fn mysql_version(conn: Conn<'_>) -> Option<String> {
    if has_mysql_version_failed() {
        return None;
    }
    let sql = "\
        SELECT CONCAT_WS('/', DATABASE(), CURRENT_USER(), CURRENT_ROLE(), @@hostname, @@port, \
            @@datadir, @@foreign_key_checks, COUNT(*), \
            SUM(CRC32(CONCAT_WS('/', ID, FOR_NAME, REF_NAME, TYPE))), \
            (SELECT SUM(CRC32(CONCAT_WS('/', ID, FOR_COL_NAME, REF_COL_NAME, POS))) \
                FROM information_schema.INNODB_SYS_FOREIGN_COLS)) \
        FROM information_schema.INNODB_SYS_FOREIGN";
    match query_value(conn, Statement::from_string(conn.backend(), sql)).await {
        Ok(version) => version,
        Err(error) => {
            // Concurrent queries can fail together. Only the first one logs.
            let had_failed = MYSQL_VERSION_FAILED.swap(true, Ordering::Relaxed);
            if !had_failed {
                tracing::debug!(
                    name: "hare.foreign_key_cache_disabled",
                    error = %Chain(&error),
                    "cannot read InnoDB's list of foreign keys, so foreign keys are not cached; \
                     this is expected on MySQL, and on MariaDB without the PROCESS privilege"
                );
            }
            None
        }
    }
}
