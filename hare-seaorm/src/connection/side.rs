//! Runs the catalog queries of a write in a [`crate::Transaction`] on a *side connection*.
//!
//! MySQL keeps its catalog [in InnoDB tables][catalog], so a catalog query starts the snapshot of
//! its transaction. The application's later reads would miss what others commit while it waits for
//! a lock, and the lock would protect nothing.
//!
//! Side connections are outside the pool, because transactions that fill the pool would wait for
//! each other. They are kept for the next query, and closed with the pool.
//!
//! Invariant: a side connection sees the same catalog as the transaction, because both have the
//! same [fingerprint](SESSION_FINGERPRINT). If there is no such connection, the transaction
//! runs the query itself. Tested in `tests/databases/catalog_lookups.rs`.
//!
//! [catalog]: https://dev.mysql.com/doc/refman/8.4/en/data-dictionary-transactional-storage.html

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use sea_orm::sqlx::{self, AssertSqlSafe, Connection, Executor, MySqlConnection, MySqlPool, Row};
use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, RuntimeErr, Statement, Value};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::conn::Conn;
use super::fingerprint::{MARIADB_FINGERPRINT, SESSION_FINGERPRINT};
use super::identifier::backticked;
use super::per_pool::PerPool;
use super::recovery::spare_sqlx_pool;
use crate::logs::{Chain, WarningLimit};

/// The maximum number of side connections of one pool.
const MAX_CONNECTIONS: usize = 4;

/// How long a side connection may take to open and answer, while the transaction holds its locks.
const TIMEOUT: Duration = Duration::from_secs(5);

/// After a failure, such a session gets no new side connection for this many times as long as the
/// failure took, and at least for [`MIN_BACKOFF`].
const BACKOFF_FACTOR: u32 = 12;
const MIN_BACKOFF: Duration = Duration::from_secs(1);

/// The side connections of one pool.
struct SidePool {
    idle: Mutex<Vec<SideConnection>>,
    permits: Semaphore,
    /// Whether the server is MariaDB, whose catalog queries start no snapshot.
    is_mariadb: AtomicBool,
    /// Whether a task closes the idle connections when the pool closes.
    has_closer: AtomicBool,
    /// The fingerprint of the last failure, and the end of its backoff.
    failure: Mutex<Option<(i64, Instant)>>,
    warnings: WarningLimit,
}

struct SideConnection {
    connection: MySqlConnection,
    fingerprint: Option<i64>,
    idle_since: Instant,
}

impl Default for SidePool {
    fn default() -> Self {
        Self {
            idle: Mutex::default(),
            permits: Semaphore::new(MAX_CONNECTIONS),
            is_mariadb: AtomicBool::new(false),
            has_closer: AtomicBool::new(false),
            failure: Mutex::default(),
            warnings: WarningLimit::new(),
        }
    }
}

/// A catalog query of the transaction `conn`, which began on `pool`.
struct Lookup<'a> {
    conn: Conn<'a>,
    pool: &'a MySqlPool,
    sides: Arc<SidePool>,
    fingerprint: i64,
    query: &'a Statement,
}

/// Runs `query` for the transaction `conn`, which began on `pool`. Returns `None` if the
/// transaction has to run it itself.
///
/// # Cancel safety
/// If cancelled, the side connection is closed.
pub(super) async fn query(
    conn: Conn<'_>,
    pool: &MySqlPool,
    query: &Statement,
) -> Result<Option<Vec<QueryResult>>, DbErr> {
    static SIDE_POOLS: PerPool<SidePool> = PerPool::new();
    let sides = SIDE_POOLS.get(pool);
    if sides.is_mariadb.load(Ordering::Relaxed) {
        return Ok(None);
    }
    let fingerprint = conn.session_fingerprint().await?;
    if fingerprint == MARIADB_FINGERPRINT {
        sides.is_mariadb.store(true, Ordering::Relaxed);
        return Ok(None);
    }
    let lookup = Lookup {
        conn,
        pool,
        sides,
        fingerprint,
        query,
    };
    lookup.run().await
}

impl Lookup<'_> {
    async fn run(&self) -> Result<Option<Vec<QueryResult>>, DbErr> {
        let sides = &self.sides;
        let _permit = sides.permits.acquire().await;
        let idle = self.take_idle();
        let is_ready =
            (idle.as_ref()).is_some_and(|side| side.fingerprint == Some(self.fingerprint));
        let mut settings = None;
        if let Some(side) = idle {
            if !is_ready {
                settings = Some(self.read_settings().await?);
            }
            match self.run_on(Some(side), settings.as_deref()).await {
                Ok(rows) => return Ok(Some(rows)),
                Err(error) => tracing::debug!(
                    name: "hare.side_connection_lost",
                    error = %Chain(&error),
                    "a side connection for catalog queries has failed, and is replaced"
                ),
            }
        }
        let failure = *sides.failure.lock();
        if failure.is_some_and(|(of, until)| of == self.fingerprint && Instant::now() < until) {
            return Ok(None);
        }
        let settings = match settings {
            Some(settings) => settings,
            None => self.read_settings().await?,
        };
        let started_at = Instant::now();
        let result = self.run_on(None, Some(&settings)).await;
        let record = |error: &DbErr| self.record_failure(error, started_at);
        Ok(result.inspect_err(record).ok())
    }

    /// Takes an idle connection, preferably one that has the transaction's settings.
    fn take_idle(&self) -> Option<SideConnection> {
        let timeout = self.pool.options().get_idle_timeout();
        let mut idle = self.sides.idle.lock();
        // A firewall may silently have dropped such a connection.
        idle.retain(|side| timeout.is_none_or(|timeout| side.idle_since.elapsed() < timeout));
        let is_ready = |side: &SideConnection| side.fingerprint == Some(self.fingerprint);
        let position = idle.iter().rposition(is_ready).unwrap_or(0);
        (!idle.is_empty()).then(|| idle.remove(position))
    }

    /// Returns the statements that give another session the settings of the transaction.
    async fn read_settings(&self) -> Result<String, DbErr> {
        let sql = "SELECT CAST(DATABASE() AS CHAR), CAST(CURRENT_ROLE() AS CHAR), \
                   CAST(@@foreign_key_checks AS SIGNED)";
        let query = Statement::from_string(DbBackend::MySql, sql);
        let missing = || DbErr::RecordNotFound("the settings of the session".to_owned());
        let row = self.conn.query_one_raw(query).await?.ok_or_else(missing)?;
        let (database, roles, checks): (Option<String>, String, i64) =
            row.try_get_many_by_index()?;
        // Without autocommit, the side connection would keep its own first snapshot. The server has
        // quoted the roles.
        let mut settings =
            format!("SET autocommit = 1, foreign_key_checks = {checks}; SET ROLE {roles}");
        if let Some(database) = database {
            settings.push_str(&format!("; USE {}", backticked(&database)));
        }
        Ok(settings)
    }

    /// Applies any `settings` to `side` or to a new connection, and runs the query there. The
    /// connection is kept only if that succeeds.
    async fn run_on(
        &self,
        side: Option<SideConnection>,
        settings: Option<&str>,
    ) -> Result<Vec<QueryResult>, DbErr> {
        let work = async {
            let mut side = match side {
                Some(side) => side,
                None => self.connect().await?,
            };
            if let Some(settings) = settings {
                side.configure(settings).await?;
            }
            if side.fingerprint != Some(self.fingerprint) {
                let reason = "the side connection has reached another server or account";
                return Err(sqlx::Error::Protocol(reason.to_owned()));
            }
            let rows = side.fetch_all(self.query).await?;
            side.idle_since = Instant::now();
            self.sides.idle.lock().push(side);
            Ok(rows)
        };
        let result = tokio::time::timeout(TIMEOUT, work).await;
        let result = result.unwrap_or(Err(sqlx::Error::PoolTimedOut));
        result.map_err(|error| DbErr::Conn(RuntimeErr::SqlxError(error.into())))
    }

    async fn connect(&self) -> sqlx::Result<SideConnection> {
        // The spare pool runs the application's `after_connect` hook. Its connection is detached,
        // because a pool would ping it after each query, and could replace it unnoticed.
        let spare = spare_sqlx_pool(self.pool).ok_or(sqlx::Error::PoolClosed)?;
        let connection = spare.acquire().await?.detach();
        if !self.sides.has_closer.swap(true, Ordering::Relaxed) {
            let (closed, sides) = (self.pool.close_event(), Arc::clone(&self.sides));
            tokio::spawn(async move {
                closed.await;
                let idle = std::mem::take(&mut *sides.idle.lock());
                for side in idle {
                    // The socket is closed even if the server does not answer.
                    drop(side.connection.close().await);
                }
            });
        }
        Ok(SideConnection {
            connection,
            fingerprint: None,
            idle_since: Instant::now(),
        })
    }

    fn record_failure(&self, error: &DbErr, started_at: Instant) {
        let now = Instant::now();
        let backoff = MIN_BACKOFF.max((now - started_at) * BACKOFF_FACTOR);
        *self.sides.failure.lock() = Some((self.fingerprint, now + backoff));
        if self.sides.warnings.allows(now) {
            tracing::warn!(
                name: "hare.snapshot_started",
                error = %Chain(error),
                "a transaction reads MySQL's catalog itself, which starts its snapshot, so its \
                 later reads can miss newer commits; allow {MAX_CONNECTIONS} connections to the \
                 same server beyond the pool's, or use READ COMMITTED"
            );
        }
    }
}

impl SideConnection {
    async fn configure(&mut self, settings: &str) -> sqlx::Result<()> {
        // A prepared statement keeps the database that was current when it was prepared.
        self.connection.clear_cached_statements().await?;
        let sql = format!("{settings}; SELECT {SESSION_FINGERPRINT}");
        let rows = self.connection.fetch_all(AssertSqlSafe(sql)).await?;
        self.fingerprint = rows.last().map(|row| row.try_get(0)).transpose()?;
        Ok(())
    }

    async fn fetch_all(&mut self, statement: &Statement) -> sqlx::Result<Vec<QueryResult>> {
        let mut query = sqlx::query(AssertSqlSafe(statement.sql.as_str()));
        for value in statement.values.iter().flat_map(|values| &values.0) {
            let Value::String(text) = value else {
                return Err(sqlx::Error::Encode(
                    "a catalog query binds only text".into(),
                ));
            };
            query = query.bind(text.as_deref());
        }
        let rows = self.connection.fetch_all(query).await?;
        Ok(rows.into_iter().map(QueryResult::from).collect())
    }
}
