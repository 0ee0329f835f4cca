//! A process-wide cache of foreign keys, validated on every use.
//!
//! Each entry has a *version*: a fingerprint of the foreign keys that the database computes
//! in one short query. PostgreSQL and MariaDB can compute a version. MySQL cannot, so its foreign
//! keys are not cached. SQLite has a [cache of its own](sqlite).
//!
//! Invariant: cached keys are never older than the last change to a foreign key. Upheld by
//! [`current_version`]; tested in `tests/capture/cascade.rs` and `schema_changes.rs` beside it.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};

use super::read::{read_cascading_keys, read_own_cascading_keys, read_server_keys};
use super::sqlite;
use crate::capture::schema::foreign_keys::{ForeignKey, ForeignKeys};
use crate::connection::Conn;
use crate::error::is_unknown_or_denied;
use crate::logs::Chain;

/// The maximum number of entries. A full cache is cleared before the next insert.
const MAX_ENTRIES: usize = 64;

/// How long [`mysql_version`] is skipped after a server has refused its query.
const REFUSAL_BACKOFF: Duration = Duration::from_secs(300);

/// The last foreign keys that were read in each [scope](Version::scope).
///
/// Earlier versions are not kept. While MariaDB renames a table, the version can omit its foreign
/// keys, and so equal the version from before they were created.
static CACHE: LazyLock<Mutex<HashMap<String, Entry>>> = LazyLock::new(Mutex::default);

/// When a server last refused the query in [`mysql_version`], on any connection.
static MYSQL_VERSION_REFUSED_AT: Mutex<Option<Instant>> = Mutex::new(None);

struct Entry {
    fingerprint: String,
    keys: Arc<ForeignKeys>,
}

#[derive(PartialEq)]
struct Version {
    /// Identifies the database, and the session's settings that affect its foreign keys.
    scope: String,
    fingerprint: String,
}

/// Returns the current foreign keys that can delete or update referencing rows.
///
/// The result is empty if the session does not enforce foreign keys.
pub(crate) async fn foreign_keys(conn: Conn<'_>) -> Result<Arc<ForeignKeys>, DbErr> {
    if conn.backend() == DbBackend::Sqlite {
        return sqlite::cascading_keys(conn, None, None).await;
    }
    let version = current_version(conn).await?;
    if let Some(Version { scope, fingerprint }) = &version {
        let mut cache = CACHE.lock();
        if let Some(entry) = cache.get(scope)
            && entry.fingerprint == *fingerprint
        {
            return Ok(Arc::clone(&entry.keys));
        }
        cache.remove(scope);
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
        if cache.len() >= MAX_ENTRIES {
            cache.clear();
        }
        let entry = Entry {
            fingerprint: version.fingerprint,
            keys: Arc::clone(&keys),
        };
        cache.insert(version.scope, entry);
    }
    Ok(keys)
}

/// Like [`foreign_keys`], but it can omit the keys of other tenants' schemas. Reading those takes
/// seconds if there are hundreds, and each tenant's relay would do that when it starts.
pub(crate) async fn own_foreign_keys(conn: Conn<'_>) -> Result<Arc<ForeignKeys>, DbErr> {
    match conn.backend() {
        DbBackend::Postgres => read_own_cascading_keys(conn).await.map(Arc::new),
        _ => foreign_keys(conn).await,
    }
}

/// Returns all enforced foreign keys, including `RESTRICT` and `NO ACTION` keys. They are cached
/// only on SQLite.
pub(crate) async fn all_foreign_keys(conn: Conn<'_>) -> Result<Vec<ForeignKey>, DbErr> {
    match conn.backend() {
        DbBackend::Sqlite => sqlite::all_keys(conn).await,
        _ => read_server_keys(conn, "").await,
    }
}

/// Returns true if a server has recently refused the query in [`mysql_version`].
pub(super) fn is_mysql_version_refused() -> bool {
    MYSQL_VERSION_REFUSED_AT
        .lock()
        .is_some_and(|refused_at| refused_at.elapsed() < REFUSAL_BACKOFF)
}

/// Returns the version of the foreign keys, or `None` if the database cannot provide one.
///
/// No two databases have the same version. A database's version changes when a foreign key changes,
/// when a table or column of a foreign key is renamed, and when the session stops enforcing foreign
/// keys.
async fn current_version(conn: Conn<'_>) -> Result<Option<Version>, DbErr> {
    match conn.backend() {
        DbBackend::Postgres => postgres_version(conn).await,
        DbBackend::MySql => mysql_version(conn).await,
        _ => Ok(None),
    }
}

/// Computes the version from the catalog rows of foreign keys, policies, tables and columns. It
/// hashes the `xmin` of each row: the id of the transaction that last wrote it. Any DDL that
/// rewrites one of the rows therefore changes the version.
async fn postgres_version(conn: Conn<'_>) -> Result<Option<Version>, DbErr> {
    let sql = "\
        SELECT concat_ws('/', current_database(), pg_catalog.pg_postmaster_start_time(), \
            current_setting('port'), current_schemas(true), \
            current_setting('session_replication_role')), \
            concat_ws('/', k.count, k.sum, k.max, \
            (SELECT sum(hashint8(xmin::text::bigint)) FROM pg_catalog.pg_policy), \
            (SELECT sum(hashint8(xmin::text::bigint)) FROM pg_catalog.pg_class \
                WHERE relkind IN ('r', 'p', 'v')), \
            (SELECT sum(hashint8(xmin::text::bigint)) FROM pg_catalog.pg_attribute \
                WHERE attnum > 0 AND attrelid = ANY (k.tables))) \
        FROM (SELECT count(*), sum(hashint8(xmin::text::bigint)), max(oid), \
                array_agg(conrelid) || array_agg(confrelid) AS tables \
            FROM pg_catalog.pg_constraint WHERE contype = 'f') k";
    query_version(conn, sql).await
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
/// Returns `None` if the server refuses the query, and for [`REFUSAL_BACKOFF`] afterwards. That is
/// expected on MySQL, which has no such table, and on MariaDB without the `PROCESS` privilege
/// (<https://mariadb.com/docs/server/reference/system-tables/information-schema/information-schema-tables/information-schema-innodb-tables/information-schema-innodb_sys_foreign-table>).
async fn mysql_version(conn: Conn<'_>) -> Result<Option<Version>, DbErr> {
    if is_mysql_version_refused() {
        return Ok(None);
    }
    let sql = "\
        SELECT CONCAT_WS('/', DATABASE(), CURRENT_USER(), CURRENT_ROLE(), @@hostname, @@port, \
            @@datadir, @@foreign_key_checks), \
            CONCAT_WS('/', COUNT(*), \
            SUM(CRC32(CONCAT_WS('/', ID, FOR_NAME, REF_NAME, TYPE))), \
            (SELECT SUM(CRC32(CONCAT_WS('/', ID, FOR_COL_NAME, REF_COL_NAME, POS))) \
                FROM information_schema.INNODB_SYS_FOREIGN_COLS)) \
        FROM information_schema.INNODB_SYS_FOREIGN";
    match query_version(conn, sql).await {
        Err(error) if is_unknown_or_denied(&error) => {
            let previous = MYSQL_VERSION_REFUSED_AT.lock().replace(Instant::now());
            if previous.is_none() {
                tracing::debug!(
                    name: "hare.foreign_key_cache_disabled",
                    error = %Chain(&error),
                    "cannot read InnoDB's list of foreign keys, so foreign keys are not cached; \
                     this is expected on MySQL, and on MariaDB without the PROCESS privilege"
                );
            }
            Ok(None)
        }
        result => result,
    }
}

/// Runs a query that returns the fields of a [`Version`].
async fn query_version(conn: Conn<'_>, sql: &str) -> Result<Option<Version>, DbErr> {
    let statement = Statement::from_string(conn.backend(), sql);
    let Some(row) = conn.query_one_raw(statement).await? else {
        return Ok(None);
    };
    let (scope, fingerprint) = row.try_get_many_by_index()?;
    Ok(Some(Version { scope, fingerprint }))
}
