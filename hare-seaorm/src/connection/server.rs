//! Detects the properties of a PostgreSQL server that decide which SQL the library generates.
//!
//! Each property is read once per pool and then cached.

#[cfg(feature = "sqlx-postgres")]
use std::sync::OnceLock;

use sea_orm::DatabaseConnection;
#[cfg(feature = "sqlx-postgres")]
use sea_orm::sqlx::PgPool;

#[cfg(feature = "sqlx-postgres")]
use super::per_pool::PerPool;
#[cfg(feature = "sqlx-postgres")]
use crate::logs::Chain;

/// The first PostgreSQL version that supports `RETURNING old.*` and generates version 7 UUIDs
/// (<https://www.postgresql.org/docs/18/release-18.html>).
pub(crate) const MIN_VERSION_FOR_RETURNING_OLD: u32 = 180_000;

/// Stands for a version that is not known. It is lower than every real version.
pub(super) const UNKNOWN_VERSION: u32 = 0;

/// Caches one value per pool.
#[cfg(feature = "sqlx-postgres")]
struct PerPoolCache<T>(PerPool<OnceLock<T>>);

#[cfg(feature = "sqlx-postgres")]
impl<T: Copy> PerPoolCache<T> {
    const fn new() -> Self {
        Self(PerPool::new())
    }

    /// Returns the value cached for `pool`, or awaits `load` and caches its value.
    ///
    /// If `load` fails, this logs the error and returns `None`. The next call tries again.
    async fn get_or_load<E: std::error::Error + 'static>(
        &self,
        pool: &PgPool,
        load: impl Future<Output = Result<T, E>>,
    ) -> Option<T> {
        let cached = self.0.get(pool);
        if let Some(value) = cached.get() {
            return Some(*value);
        }
        let value = match load.await {
            Ok(value) => value,
            Err(error) => {
                tracing::debug!(
                    name: "hare.server_probe_failed",
                    error = %Chain(&error),
                    "failed to read the version or default isolation level of the PostgreSQL server"
                );
                return None;
            }
        };
        Some(*cached.get_or_init(|| value))
    }
}

/// Returns the PostgreSQL version as a number, such as 180004 for 18.4.
///
/// It runs no query, because the server reports its version to every new connection. Returns
/// [`UNKNOWN_VERSION`] if the database is not PostgreSQL, no connection can be acquired, or the
/// server did not report a version.
#[cfg(feature = "sqlx-postgres")]
pub(super) async fn postgres_version(db: &DatabaseConnection) -> u32 {
    static VERSIONS: PerPoolCache<u32> = PerPoolCache::new();
    let Some(pool) = postgres_pool(db) else {
        return UNKNOWN_VERSION;
    };
    let load = async {
        pool.acquire()
            .await
            .map(|connection| connection.server_version_num().unwrap_or(UNKNOWN_VERSION))
    };
    VERSIONS
        .get_or_load(pool, load)
        .await
        .unwrap_or(UNKNOWN_VERSION)
}

#[cfg(not(feature = "sqlx-postgres"))]
pub(super) async fn postgres_version(_: &DatabaseConnection) -> u32 {
    UNKNOWN_VERSION
}

/// Returns true if the pool's default isolation level is stricter than READ COMMITTED.
///
/// Returns false if the database is not PostgreSQL, or if the setting cannot be read.
#[cfg(feature = "sqlx-postgres")]
pub(crate) async fn has_strict_default_isolation(db: &DatabaseConnection) -> bool {
    use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};

    static IS_STRICT: PerPoolCache<bool> = PerPoolCache::new();
    let Some(pool) = postgres_pool(db) else {
        return false;
    };
    let load = async {
        let sql = "SELECT current_setting('default_transaction_isolation') IN ('repeatable read', 'serializable')";
        let query = Statement::from_string(DbBackend::Postgres, sql);
        match db.query_one_raw(query).await? {
            Some(row) => row.try_get_by_index::<bool>(0),
            None => Err(DbErr::RecordNotFound(
                "default_transaction_isolation".to_owned(),
            )),
        }
    };
    IS_STRICT
        .get_or_load::<DbErr>(pool, load)
        .await
        .unwrap_or(false)
}

#[cfg(not(feature = "sqlx-postgres"))]
pub(crate) async fn has_strict_default_isolation(_: &DatabaseConnection) -> bool {
    false
}

/// Returns the sqlx pool behind `db`, or `None` if `db` is not a PostgreSQL pool.
#[cfg(feature = "sqlx-postgres")]
pub(crate) fn postgres_pool(db: &DatabaseConnection) -> Option<&PgPool> {
    match db.inner {
        sea_orm::DatabaseConnectionType::SqlxPostgresPoolConnection(_) => {
            Some(db.get_postgres_connection_pool())
        }
        _ => None,
    }
}
