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
use sea_orm::{DatabaseConnection, DatabaseConnectionType, QueryResult, Statement, Value};
use tokio::sync::RwLock;
use tokio::time::{Instant, sleep, timeout};

use super::fingerprint::{SessionSettings, adopt_fingerprint};
use super::per_pool::PerPool;
use crate::logs::Chain;

/// The maximum number of side connections of one pool.
pub(super) const MAX_CONNECTIONS: u32 = 4;

/// How long a side connection may take to open or to answer, while the transaction holds its locks.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The backoff after a failure is this many times as long as the failure took, and at least
/// [`MIN_BACKOFF`].
const BACKOFF_FACTOR: u32 = 3;
const MIN_BACKOFF: Duration = Duration::from_secs(1);

static SIDE_POOLS: PerPool<SidePool> = PerPool::new();

/// The side connections of one pool. It has no handle to that pool, which would keep it open.
pub(super) struct SidePool {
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
    if let Some(pool) = mysql_pool(db)
        && tokio::runtime::Handle::try_current().is_ok()
    {
        SidePool::of(pool);
    }
}

/// Returns the pool behind `db`, if it is one of MariaDB or MySQL.
pub(super) fn mysql_pool(db: &DatabaseConnection) -> Option<&MySqlPool> {
    let is_mysql = matches!(db.inner, DatabaseConnectionType::SqlxMySqlPoolConnection(_));
    is_mysql.then(|| db.get_mysql_connection_pool())
}

/// Returns the side connections of `pool`, or those of every registered pool.
pub(super) fn candidates(pool: Option<&MySqlPool>) -> Vec<Arc<SidePool>> {
    pool.map_or_else(|| SIDE_POOLS.all(), |pool| vec![SidePool::of(pool)])
}

/// Keeps the pools that may reach a plain transaction's catalog, with the proven ones first.
pub(super) fn keep_likely(
    pools: &mut Vec<Arc<SidePool>>,
    fingerprint: i64,
    settings: &SessionSettings,
) {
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

    /// Returns the settings behind `fingerprint`, if a side connection has had it.
    pub(super) fn settings_of(&self, fingerprint: i64) -> Option<Arc<SessionSettings>> {
        self.settings.lock().get(&fingerprint).cloned()
    }

    /// Runs `query` on a side connection that has `fingerprint`. If cancelled, closes it.
    pub(super) async fn query(
        &self,
        fingerprint: i64,
        settings: &Arc<SessionSettings>,
        query: &Statement,
    ) -> Result<Vec<QueryResult>, Arc<sqlx::Error>> {
        let target = Arc::clone(&self.target.lock());
        let lookup = Lookup {
            sides: self,
            target: &target,
            fingerprint,
            settings,
            query,
        };
        lookup.run().await.map_err(|failure| failure.error)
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
