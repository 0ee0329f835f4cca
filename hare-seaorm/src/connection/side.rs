//! Runs the plain reads of a write in the application's transaction on a *side connection*.
//!
//! Such a read would start the snapshot of the transaction. The application's later reads would
//! miss what others commit while it waits for a lock, and the lock would protect nothing. That
//! applies to [reads of the library's tables](super::outside_snapshot), and on MySQL to catalog
//! queries, because it keeps its catalog [in InnoDB tables][catalog].
//!
//! Side connections have a second sqlx pool, because transactions that fill the application's pool
//! would wait for each other. It inherits that pool's options, and closes with it.
//!
//! A plain transaction does not reveal its pool, so it tries the [registered](register) ones that
//! have its user name. If there is none, it runs the query itself.
//!
//! Invariant: a side connection sees the same tables as the transaction, because both have the same
//! [fingerprint](super::fingerprint). Tested in `tests/databases/catalog_lookups.rs` and
//! `side_connections.rs`.
//!
//! [catalog]: https://dev.mysql.com/doc/refman/8.4/en/data-dictionary-transactional-storage.html

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use sea_orm::sqlx::mysql::{MySqlArguments, MySqlConnectOptions, MySqlDatabaseError};
use sea_orm::sqlx::pool::PoolConnection;
use sea_orm::sqlx::{self, AssertSqlSafe, Executor, MySql, MySqlConnection, MySqlPool};
use sea_orm::{DatabaseConnection, DatabaseConnectionType, QueryResult};
use tokio::sync::RwLock;
use tokio::time::{Instant, sleep, timeout};

use super::fingerprint::{SessionSettings, adopt_fingerprint};
use super::per_pool::PerPool;
use super::side_login::{Rejection, has_no_lockout};
use super::visibility::Visibility;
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
    /// Whether the last successful login found that rejections cannot lock the account.
    had_no_lockout: AtomicBool,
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

/// A query, and for one on tables the rows that it sees.
pub(super) struct Query<'a> {
    pub(super) sql: &'a str,
    pub(super) arguments: MySqlArguments,
    pub(super) visibility: Option<Visibility>,
}

/// The rows of a query, or an error of the query itself, which the transaction would get too.
pub(super) type Answer = sqlx::Result<Vec<QueryResult>>;

/// The reason why no side connection has answered.
#[derive(Clone)]
pub(super) struct Failure {
    pub(super) error: Arc<sqlx::Error>,
    /// Set for rejected credentials (SQLSTATE 28000).
    pub(super) rejection: Option<Arc<Rejection>>,
    backoff_until: Instant,
}

impl Failure {
    fn new(error: sqlx::Error, started_at: Instant) -> Self {
        let backoff = MIN_BACKOFF.max(started_at.elapsed() * BACKOFF_FACTOR);
        let state = error.as_database_error().and_then(|error| error.code());
        let is_rejected = state.is_some_and(|state| state == "28000");
        Self {
            rejection: is_rejected.then(Arc::default),
            error: Arc::new(error),
            backoff_until: Instant::now() + backoff,
        }
    }

    fn forbids_retry(&self) -> bool {
        let may_lock_account = (self.rejection.as_ref()).is_some_and(|it| !it.allows_retry());
        may_lock_account || Instant::now() < self.backoff_until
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

    pub(super) fn had_no_lockout(&self) -> bool {
        self.had_no_lockout.load(Ordering::Relaxed)
    }

    /// Runs `query` on a side connection that has `fingerprint`. If cancelled, closes it.
    pub(super) async fn query(
        &self,
        fingerprint: i64,
        settings: &Arc<SessionSettings>,
        query: &Query<'_>,
    ) -> Result<Answer, Failure> {
        let target = Arc::clone(&self.target.lock());
        let lookup = Lookup {
            sides: self,
            target: &target,
            fingerprint,
            settings,
            query,
        };
        lookup.run().await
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
            had_no_lockout: AtomicBool::new(false),
        }
    }
}

/// A query of a transaction.
struct Lookup<'a> {
    sides: &'a SidePool,
    target: &'a Target,
    fingerprint: i64,
    settings: &'a Arc<SessionSettings>,
    query: &'a Query<'a>,
}

impl Lookup<'_> {
    async fn run(&self) -> Result<Answer, Failure> {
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
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            if is_retry || !was_idle {
                // One slow read of a table says nothing about other queries.
                let is_slow = matches!(error, sqlx::Error::PoolTimedOut);
                let failure = Failure::new(error, started_at);
                if !is_slow || self.query.visibility.is_none() {
                    failed.lock().insert(self.fingerprint, failure.clone());
                }
                return Err(failure);
            }
            tracing::debug!(
                name: "hare.side_connection_lost",
                error = %Chain(&error),
                "a side connection has failed, and is replaced"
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

    /// Runs the query on `side`, which returns to the pool only if it answers.
    async fn run_on(
        &self,
        mut side: PoolConnection<MySql>,
        was_idle: bool,
    ) -> sqlx::Result<Answer> {
        // sqlx keeps no data per connection, but most pools only ever see one fingerprint.
        let is_ready = was_idle && self.sides.settings.lock().keys().eq([&self.fingerprint]);
        side.close_on_drop();
        if !is_ready {
            adopt_fingerprint(&mut side, self.fingerprint, self.settings).await?;
        }
        if !was_idle {
            let has_no_lockout = has_no_lockout(&mut side).await;
            (self.sides.had_no_lockout).store(has_no_lockout, Ordering::Relaxed);
        }
        let answer = self.query.run(&mut side).await?;
        (self.sides.settings.lock()).insert(self.fingerprint, Arc::clone(self.settings));
        // sqlx pings the connection first. The transaction does not wait for that.
        let returned = timeout(TIMEOUT, side.return_to_pool());
        let returning = Arc::clone(&self.target.failed_login).try_read_owned();
        tokio::spawn(async move { drop((returned.await, returning)) });
        Ok(answer)
    }
}

impl Query<'_> {
    async fn run(&self, side: &mut MySqlConnection) -> sqlx::Result<Answer> {
        let is_uncommitted = self.visibility == Some(Visibility::Uncommitted);
        if is_uncommitted {
            (side.execute("SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED")).await?;
        }
        let query = sqlx::query_with(AssertSqlSafe(self.sql), self.arguments.clone());
        let answer = match query.fetch_all(&mut *side).await {
            Ok(rows) => Ok(rows.into_iter().map(QueryResult::from).collect()),
            Err(error) if self.visibility.is_some() && is_about_query(&error) => Err(error),
            Err(error) => return Err(error),
        };
        if is_uncommitted {
            (side.execute("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED")).await?;
        }
        Ok(answer)
    }
}

/// Returns true for an error from the server, unless it ends the connection.
fn is_about_query(error: &sqlx::Error) -> bool {
    let error = error.as_database_error();
    let error = error.and_then(|error| error.try_downcast_ref::<MySqlDatabaseError>());
    error.is_some_and(|error| {
        // `ER_CONNECTION_KILLED`, `ER_CLIENT_INTERACTION_TIMEOUT` and connection exceptions
        !matches!(error.number(), 1927 | 4031)
            && !error.code().is_some_and(|it| it.starts_with("08"))
    })
}
