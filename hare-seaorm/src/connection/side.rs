//! Runs the catalog queries of a write in the application's transaction on a *side connection*.
//!
//! MySQL keeps its catalog [in InnoDB tables][catalog], so a catalog query starts the snapshot of
//! its transaction. The application's later reads would miss what others commit while it waits for
//! a lock, and the lock would protect nothing.
//!
//! Side connections have a second sqlx pool, because transactions that fill the application's pool
//! would wait for each other. It inherits that pool's options, and closes with it.
//!
//! A plain transaction does not reveal its pool, so it tries the [registered](register) ones that
//! have its user name. If there is none, it runs the query itself.
//!
//! Invariant: a side connection sees the same catalog as the transaction, because both have the
//! same [fingerprint](super::fingerprint). Tested in `tests/databases/catalog_lookups.rs` and
//! `side_connections.rs`.
//!
//! [catalog]: https://dev.mysql.com/doc/refman/8.4/en/data-dictionary-transactional-storage.html

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use sea_orm::sqlx::mysql::MySqlConnectOptions;
use sea_orm::sqlx::pool::PoolConnection;
use sea_orm::sqlx::{self, AssertSqlSafe, MySql, MySqlConnection, MySqlPool};
use sea_orm::{DatabaseConnection, DatabaseConnectionType, DbErr, QueryResult, Statement, Value};
use tokio::sync::RwLock;
use tokio::time::{Instant, sleep, timeout};

use super::conn::Conn;
use super::fingerprint::{MARIADB_FINGERPRINT, SessionSettings, adopt_fingerprint};
use super::per_pool::PerPool;
use crate::error::Error;
use crate::logs::Chain;

/// The maximum number of side connections of one pool.
const MAX_CONNECTIONS: u32 = 4;

/// How long a side connection may take to open or to answer, while the transaction holds its locks.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The backoff after a failure is this many times as long as the failure took, and at least
/// [`MIN_BACKOFF`].
const BACKOFF_FACTOR: u32 = 3;
const MIN_BACKOFF: Duration = Duration::from_secs(1);

static SIDE_POOLS: PerPool<SidePool> = PerPool::new();

/// The side connections of one pool. It has no handle to that pool, which would keep it open.
struct SidePool {
    pool: MySqlPool,
    /// Each fingerprint that a connection in the pool has had, and its settings.
    settings: Mutex<HashMap<i64, Arc<SessionSettings>>>,
    target: Mutex<Arc<Target>>,
}

/// The state that ends when the application's pool gets new connect options.
struct Target {
    options: Arc<MySqlConnectOptions>,
    /// A login has the write lock, so that only one can be rejected. A connection that is returning
    /// to the pool has a read lock, so that the next query waits for it instead of logging in.
    failed_login: Arc<RwLock<Option<Failure>>>,
    /// The last failure after a login, by fingerprint.
    failed_queries: Mutex<HashMap<i64, Failure>>,
}

#[derive(Clone)]
struct Failure {
    error: Arc<sqlx::Error>,
    backoff_until: Instant,
}

impl Failure {
    fn new(error: sqlx::Error, started_at: Instant) -> Self {
        let backoff = MIN_BACKOFF.max(started_at.elapsed() * BACKOFF_FACTOR);
        Self {
            error: Arc::new(error),
            backoff_until: Instant::now() + backoff,
        }
    }

    /// Rejected credentials (SQLSTATE 28000) get no retry, because that could lock the account
    /// (<https://dev.mysql.com/doc/refman/8.4/en/password-management.html#failed-login-tracking>).
    fn forbids_retry(&self) -> bool {
        let state = (self.error.as_database_error()).and_then(|error| error.code());
        state.as_deref() == Some("28000") || Instant::now() < self.backoff_until
    }
}

/// Makes the side connections of `db` available to plain transactions, with its current connect
/// options. It opens none.
pub(super) fn register(db: &DatabaseConnection) {
    let is_mysql = matches!(db.inner, DatabaseConnectionType::SqlxMySqlPoolConnection(_));
    if is_mysql && tokio::runtime::Handle::try_current().is_ok() {
        SidePool::of(db.get_mysql_connection_pool());
    }
}

/// Runs `query` for the transaction `conn`, which began on `pool` or on an unknown one. Returns
/// `None` if the transaction has to run it itself.
///
/// # Errors
/// Returns [`Error::Unsupported`] if the side connection fails under `REPEATABLE READ`.
///
/// # Cancel safety
/// If cancelled, the side connection is closed.
pub(super) async fn query(
    conn: Conn<'_>,
    pool: Option<&MySqlPool>,
    query: &Statement,
) -> Result<Option<Vec<QueryResult>>, DbErr> {
    let mut candidates = pool.map_or_else(|| SIDE_POOLS.all(), |pool| vec![SidePool::of(pool)]);
    if candidates.is_empty() {
        return Ok(None);
    }
    let fingerprint = conn.session_fingerprint().await?;
    // MariaDB's catalog queries start no snapshot.
    if fingerprint == MARIADB_FINGERPRINT {
        return Ok(None);
    }
    let known = |sides: &Arc<SidePool>| sides.settings.lock().get(&fingerprint).cloned();
    let known = candidates.iter().find_map(known);
    let settings = match known {
        Some(settings) => settings,
        None => Arc::new(conn.session_settings().await?),
    };
    if pool.is_none() {
        keep_likely(&mut candidates, fingerprint, &settings);
    }
    let mut error = None;
    for sides in &candidates {
        let target = Arc::clone(&sides.target.lock());
        let lookup = Lookup {
            sides,
            target: &target,
            fingerprint,
            settings: &settings,
            query,
        };
        match lookup.run().await {
            Ok(rows) => return Ok(Some(rows)),
            Err(failure) => error = error.or(Some(failure.error)),
        }
    }
    match error {
        Some(error) if conn.is_repeatable_read().await? => {
            let reason = format!(
                "no side connection could do that ({}), and the transaction's own read would make \
                 it miss newer commits; allow {MAX_CONNECTIONS} connections to the same server \
                 beyond the pool's, pass the pool with valid connect options to \
                 `hare_seaorm::Connection::new`, or make READ COMMITTED the session's default",
                Chain(&*error)
            );
            Err(Error::cannot("read MySQL's catalog for a write", reason).into())
        }
        _ => Ok(None),
    }
}

/// Keeps the pools that may reach a plain transaction's catalog, with the proven ones first.
fn keep_likely(pools: &mut Vec<Arc<SidePool>>, fingerprint: i64, settings: &SessionSettings) {
    let is_proven = |it: &Arc<SidePool>| it.settings.lock().contains_key(&fingerprint);
    let options = |it: &Arc<SidePool>| Arc::clone(&it.target.lock().options);
    let user = settings.user.rsplit_once('@').map(|(user, _)| user);
    let database = settings.database.as_deref();
    pools.retain(|it| is_proven(it) || Some(options(it).get_username()) == user);
    // After `USE`, no pool may name the database.
    let has_database = |it: &Arc<SidePool>| is_proven(it) || options(it).get_database() == database;
    if pools.iter().any(has_database) {
        pools.retain(has_database);
    }
    pools.sort_by_cached_key(|it| !is_proven(it));
}

impl SidePool {
    /// Returns the side connections of `pool`, after adopting its current connect options.
    fn of(pool: &MySqlPool) -> Arc<Self> {
        let options = pool.connect_options();
        let new_target = || {
            Arc::new(Target {
                options: Arc::clone(&options),
                failed_login: Arc::default(),
                failed_queries: Mutex::default(),
            })
        };
        let sides = SIDE_POOLS.get(pool, || Self::new(pool, new_target()));
        let mut target = sides.target.lock();
        if !Arc::ptr_eq(&target.options, &options) {
            *target = new_target();
        }
        drop(target);
        sides
    }

    fn new(of: &MySqlPool, target: Arc<Target>) -> Self {
        let pool = (of.options().clone())
            .min_connections(0)
            .max_connections(MAX_CONNECTIONS)
            .acquire_timeout(TIMEOUT.min(of.options().get_acquire_timeout()))
            // The application's hook could change the fingerprint.
            .after_release(|_, _| Box::pin(async { Ok(true) }))
            .connect_lazy_with((*target.options).clone());
        // A closing pool waits for its transactions. Each of their queries gets a new side pool.
        if !of.is_closed() {
            let (closed, sides) = (of.close_event(), pool.clone());
            tokio::spawn(async move {
                closed.await;
                sides.close().await;
            });
        }
        Self {
            pool,
            settings: Mutex::default(),
            target: Mutex::new(target),
        }
    }
}

/// A catalog query of a transaction.
struct Lookup<'a> {
    sides: &'a SidePool,
    target: &'a Target,
    fingerprint: i64,
    settings: &'a Arc<SessionSettings>,
    query: &'a Statement,
}

impl Lookup<'_> {
    async fn run(&self) -> Result<Vec<QueryResult>, Failure> {
        let failed = &self.target.failed_queries;
        if let Some(failure) = failed.lock().get(&self.fingerprint)
            && failure.forbids_retry()
        {
            return Err(failure.clone());
        }
        let mut is_retry = false;
        loop {
            let (side, was_idle) = self.acquire().await?;
            let started_at = Instant::now();
            let result = timeout(TIMEOUT, self.run_on(side, was_idle)).await;
            let error = match result.unwrap_or(Err(sqlx::Error::PoolTimedOut)) {
                Ok(rows) => return Ok(rows),
                Err(error) => error,
            };
            if is_retry || !was_idle {
                let failure = Failure::new(error, started_at);
                failed.lock().insert(self.fingerprint, failure.clone());
                return Err(failure);
            }
            tracing::debug!(
                name: "hare.side_connection_lost",
                error = %Chain(&error),
                "a side connection for catalog queries has failed, and is replaced"
            );
            // A failover or a firewall affects the other idle connections too.
            while let Some(other) = self.sides.pool.try_acquire() {
                drop(other.detach());
            }
            is_retry = true;
        }
    }

    /// Returns a side connection, and true if it has certainly run a query before.
    async fn acquire(&self) -> Result<(PoolConnection<MySql>, bool), Failure> {
        let result = self.reuse_or_log_in().await;
        // Without another login, wait for a busy connection. sqlx's `acquire` would log in again.
        let started_at = Instant::now();
        while result.is_err() && self.sides.pool.size() > 0 && started_at.elapsed() < TIMEOUT {
            if let Some(side) = self.sides.pool.try_acquire() {
                return Ok((side, true));
            }
            sleep(Duration::from_millis(1)).await;
        }
        result
    }

    async fn reuse_or_log_in(&self) -> Result<(PoolConnection<MySql>, bool), Failure> {
        let sides = &self.sides.pool;
        if let Some(side) = sides.try_acquire() {
            return Ok((side, true));
        }
        let mut failed = self.target.failed_login.write().await;
        if let Some(side) = sides.try_acquire() {
            return Ok((side, true));
        }
        let started_at = Instant::now();
        if let Some(failure) = failed.as_ref().filter(|failure| failure.forbids_retry()) {
            return Err(failure.clone());
        }
        sides.set_connect_options((*self.target.options).clone());
        let side = sides.acquire().await;
        let record = |error| failed.insert(Failure::new(error, started_at)).clone();
        Ok((side.map_err(record)?, false))
    }

    /// Runs the query on `side`, which returns to the pool only if that succeeds.
    async fn run_on(
        &self,
        mut side: PoolConnection<MySql>,
        was_idle: bool,
    ) -> sqlx::Result<Vec<QueryResult>> {
        // sqlx keeps no data per connection, but most pools only ever see one fingerprint.
        let is_ready = was_idle && self.sides.settings.lock().keys().eq([&self.fingerprint]);
        side.close_on_drop();
        if !is_ready {
            adopt_fingerprint(&mut side, self.fingerprint, self.settings).await?;
        }
        let rows = fetch_all(&mut side, self.query).await?;
        (self.sides.settings.lock()).insert(self.fingerprint, Arc::clone(self.settings));
        // sqlx pings the connection first. The transaction does not wait for that.
        let returned = timeout(TIMEOUT, side.return_to_pool());
        let returning = Arc::clone(&self.target.failed_login).try_read_owned();
        tokio::spawn(async move { drop((returned.await, returning)) });
        Ok(rows)
    }
}

async fn fetch_all(
    side: &mut MySqlConnection,
    statement: &Statement,
) -> sqlx::Result<Vec<QueryResult>> {
    let mut query = sqlx::query(AssertSqlSafe(statement.sql.as_str()));
    for value in statement.values.iter().flat_map(|values| &values.0) {
        let Value::String(text) = value else {
            let reason = "a catalog query binds only text";
            return Err(sqlx::Error::Encode(reason.into()));
        };
        query = query.bind(text.as_deref());
    }
    let rows = query.fetch_all(side).await?;
    Ok(rows.into_iter().map(QueryResult::from).collect())
}
