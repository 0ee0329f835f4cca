//! Detects the properties of a PostgreSQL server that decide which SQL the library generates.
//!
//! Each property is read once per pool and then cached.

use sea_orm::DatabaseConnection;
#[cfg(feature = "sqlx-postgres")]
use sea_orm::sqlx::PgPool;

#[cfg(feature = "sqlx-postgres")]
use crate::logs::Chain;

/// The first PostgreSQL version that supports `RETURNING old.*` and generates version 7 UUIDs
/// (<https://www.postgresql.org/docs/18/release-18.html>).
pub(crate) const MIN_VERSION_FOR_RETURNING_OLD: u32 = 180_000;

/// The prefix that makes Pgpool-II send a query to the primary, unless it has `allow_sql_comments`
/// (<https://www.pgpool.net/docs/latest/en/html/runtime-config-load-balancing.html>).
pub(crate) const PRIMARY_HINT: &str = "/*NO LOAD BALANCE*/ ";

/// Stands for a version that is not known. It is lower than every real version.
pub(super) const UNKNOWN_VERSION: u32 = 0;

/// Caches one value per pool, until new connect options may lead to another server.
#[cfg(feature = "sqlx-postgres")]
type PerPoolCache<T> = super::per_pool::PerConnectOptions<std::sync::OnceLock<T>>;

#[cfg(feature = "sqlx-postgres")]
impl<T: Copy> PerPoolCache<T> {
    /// Returns the value cached for `pool`, or awaits `load` and caches its value.
    ///
    /// If `load` fails, this logs the error and returns `None`. The next call tries again.
    async fn get_or_load<E: std::error::Error + 'static>(
        &self,
        pool: &PgPool,
        load: impl Future<Output = Result<T, E>>,
    ) -> Option<T> {
        let cached = self.get(pool);
        if let Some(value) = cached.get() {
            return Some(*value);
        }
        let loaded = load.await.inspect_err(|error| {
            tracing::debug!(
                name: "hare.server_probe_failed",
                error = %Chain(error),
                "failed to read the version or the default settings of the PostgreSQL server"
            );
        });
        loaded.ok().map(|value| *cached.get_or_init(|| value))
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
        let connection = pool.acquire().await;
        connection.map(|it| it.server_version_num().unwrap_or(UNKNOWN_VERSION))
    };
    let version = VERSIONS.get_or_load(pool, load).await;
    version.unwrap_or(UNKNOWN_VERSION)
}

#[cfg(not(feature = "sqlx-postgres"))]
pub(super) async fn postgres_version(_: &DatabaseConnection) -> u32 {
    UNKNOWN_VERSION
}

/// The settings with which the sessions of a PostgreSQL pool start.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SessionDefaults {
    /// Whether the isolation level is stricter than READ COMMITTED.
    pub(crate) is_strict: bool,
    /// Whether [JIT compilation](https://www.postgresql.org/docs/current/jit.html) is enabled.
    pub(crate) has_jit: bool,
}

/// Returns the defaults of the pool's sessions. All fields are false if the database is not
/// PostgreSQL, or if the settings cannot be read.
#[cfg(feature = "sqlx-postgres")]
pub(crate) async fn session_defaults(db: &DatabaseConnection) -> SessionDefaults {
    use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};

    static DEFAULTS: PerPoolCache<SessionDefaults> = PerPoolCache::new();
    let Some(pool) = postgres_pool(db) else {
        return SessionDefaults::default();
    };
    let load = async {
        let sql = "SELECT current_setting('default_transaction_isolation') \
                   IN ('repeatable read', 'serializable'), \
                   (current_setting('jit', true) = 'on') IS TRUE";
        let query = Statement::from_string(DbBackend::Postgres, sql);
        let missing = || DbErr::RecordNotFound("default_transaction_isolation".to_owned());
        let row = db.query_one_raw(query).await?.ok_or_else(missing)?;
        let (is_strict, has_jit) = row.try_get_many_by_index()?;
        Ok(SessionDefaults { is_strict, has_jit })
    };
    let defaults = DEFAULTS.get_or_load::<DbErr>(pool, load).await;
    defaults.unwrap_or_default()
}

#[cfg(not(feature = "sqlx-postgres"))]
pub(crate) async fn session_defaults(_: &DatabaseConnection) -> SessionDefaults {
    SessionDefaults::default()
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
