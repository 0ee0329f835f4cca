//! Limits the connections of a pool that `once` handlers hold.
//!
//! Invariant: a handler holds no more connections than its concurrency, and the handlers with the
//! default concurrency together hold no more than half of the pool, or one connection. That covers
//! all relays and replays of the process, and cancelled calls. Tested in
//! `tests/subscriptions/handlers/once_pool.rs`.
//!
//! A cancelled call's session is interrupted if its statement is still running (`abortable.rs`).

use std::iter::from_fn;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use sea_orm::DatabaseConnection;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

use crate::logs::WarningLatch;

tokio::task_local! {
    static PERMIT: Option<PoolPermit>;
}

/// The maximum number of calls of a handler, and who has chosen it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Concurrency {
    /// The handler is also subject to the shared limit of its pool.
    Default(usize),
    Explicit(usize),
}

/// The limit of one handler.
#[derive(Debug)]
pub(crate) struct PoolLimit {
    /// Keeps the pool's entry in [`HANDLERS`]. It must be dropped before `db`.
    _handlers: Arc<Mutex<Handlers>>,
    db: DatabaseConnection,
    subscription: String,
    concurrency: Concurrency,
    max_calls: usize,
    own: Arc<Semaphore>,
    /// `None` if the concurrency is explicit.
    shared: Option<Arc<Semaphore>>,
}

/// The handlers of each pool that has any, by the address of the pool's options. Unlike its connect
/// options, those stay in place if the application rotates a password.
static HANDLERS: Mutex<Vec<(usize, Weak<Mutex<Handlers>>)>> = Mutex::new(Vec::new());

/// The handlers of one pool.
#[derive(Debug, Default)]
struct Handlers {
    limits: Vec<Weak<PoolLimit>>,
    shared: Option<Arc<Semaphore>>,
    warning: WarningLatch,
}

impl PoolLimit {
    /// Returns the limit of `subscription` on `db`, or `None` if `db` is not a pool.
    ///
    /// Warns once per pool if its handlers can fill it. A handler counts until its limit is
    /// dropped.
    pub(crate) fn of(
        db: &DatabaseConnection,
        subscription: &str,
        concurrency: Concurrency,
    ) -> Option<Arc<Self>> {
        let pool = PoolState::of(db)?;
        let entry = pool.handlers();
        let mut handlers = entry.lock();
        let mut limits = Vec::from_iter(handlers.limits.iter().filter_map(Weak::upgrade));
        let known = limits
            .iter()
            .find(|limit| limit.subscription == subscription && limit.concurrency == concurrency);
        if let Some(known) = known {
            return Some(Arc::clone(known));
        }
        let max_connections = pool.max_connections;
        let share = (max_connections / 2).max(1);
        let (max_calls, shared) = match concurrency {
            Concurrency::Explicit(calls) => (calls, None),
            Concurrency::Default(calls) => {
                let new = || Arc::new(Semaphore::new(share));
                let shared = Arc::clone(handlers.shared.get_or_insert_with(new));
                // A handler that is stuck leaves a connection to the others.
                (calls.min(share - 1).max(1), Some(shared))
            }
        };
        let limit = Arc::new(Self {
            _handlers: Arc::clone(&entry),
            db: db.clone(),
            subscription: subscription.to_owned(),
            concurrency,
            max_calls,
            own: Arc::new(Semaphore::new(max_calls)),
            shared,
        });
        limits.push(Arc::clone(&limit));
        handlers.limits = limits.iter().map(Arc::downgrade).collect();

        let calls = |is_shared: bool| -> usize {
            let limits = limits.iter();
            let limits = limits.filter(|limit| limit.shared.is_some() == is_shared);
            limits.map(|limit| limit.max_calls).sum()
        };
        let connections = calls(false) + calls(true).min(share);
        // One call fills a pool of one, and no setting can avoid that.
        if connections >= max_connections.max(2) && handlers.warning.allows() {
            tracing::warn!(
                name: "hare.pool_too_small",
                subscription, connections, max_connections,
                "the `once` handlers of a pool can hold all its connections, and block the \
                 application's queries; remove or lower `concurrency` on their subscriptions and \
                 relays, or raise `max_connections`"
            );
        }
        Some(limit)
    }

    pub(crate) fn max_calls(&self) -> usize {
        self.max_calls
    }

    /// Waits for a permit, and returns it with the other free ones, up to `wanted` in total.
    ///
    /// Waiters are served in order, so busy handlers take turns.
    ///
    /// # Cancel safety
    /// This method is cancel safe, but a cancelled caller loses its position in the queue.
    pub(crate) async fn acquire(self: &Arc<Self>, wanted: usize) -> Vec<PoolPermit> {
        let mut first = Vec::new();
        for semaphore in self.semaphores() {
            // Acquiring cannot fail, because the semaphores are never closed.
            first.extend(semaphore.acquire_owned().await);
        }
        let others = from_fn(|| {
            let semaphores = self.semaphores().into_iter();
            let permits = semaphores.map(|semaphore| semaphore.try_acquire_owned().ok());
            permits.collect::<Option<Vec<_>>>()
        });
        let permit = |permits| {
            PoolPermit(Arc::new(Permit {
                limit: Arc::clone(self),
                _permits: permits,
                aborts: watch::Sender::new(()),
            }))
        };
        let all = std::iter::once(first).chain(others);
        all.take(wanted).map(permit).collect()
    }

    /// The shared semaphore is last, so that none of its permits is held during a wait.
    fn semaphores(&self) -> Vec<Arc<Semaphore>> {
        // A handler that flushes another subscription must not wait for its own permit.
        let outer = PoolPermit::current().and_then(|permit| permit.0.limit.shared.clone());
        let is_held = |shared| matches!(&outer, Some(outer) if Arc::ptr_eq(outer, shared));
        let all = std::iter::once(&self.own).chain(self.shared.iter().filter(|it| !is_held(it)));
        all.cloned().collect()
    }
}

/// The permission for one call to hold a connection, until the last clone is dropped.
#[derive(Debug, Clone)]
pub(crate) struct PoolPermit(Arc<Permit>);

#[derive(Debug)]
struct Permit {
    limit: Arc<PoolLimit>,
    _permits: Vec<OwnedSemaphorePermit>,
    /// Has a subscriber while the transaction of a cancelled call is being aborted.
    aborts: watch::Sender<()>,
}

impl PoolPermit {
    /// Makes `permit` the [current](Self::current) one during `call`.
    pub(crate) fn scope<F: Future>(
        permit: Option<Self>,
        call: F,
    ) -> impl Future<Output = F::Output> {
        PERMIT.scope(permit, call)
    }

    pub(super) fn current() -> Option<Self> {
        PERMIT.try_with(Option::clone).ok().flatten()
    }

    /// Counts the call's transaction as being aborted, until the result is dropped.
    pub(super) fn begin_abort(&self) -> watch::Receiver<()> {
        self.0.aborts.subscribe()
    }

    /// Waits until the transaction of a cancelled call has ended.
    pub(crate) async fn until_aborted(&self) {
        self.0.aborts.closed().await;
    }

    /// Returns the pool's `max_connections` if all of them are in use.
    pub(crate) fn exhausted_pool_size(&self) -> Option<usize> {
        let pool = PoolState::of(&self.0.limit.db)?;
        (pool.in_use >= pool.max_connections).then_some(pool.max_connections)
    }
}

/// A snapshot of a pool's size.
struct PoolState {
    max_connections: usize,
    in_use: usize,
    address: usize,
}

impl PoolState {
    fn handlers(&self) -> Arc<Mutex<Handlers>> {
        let mut pools = HANDLERS.lock();
        pools.retain(|(_, handlers)| handlers.strong_count() > 0);
        let known = pools.iter().find(|(address, _)| *address == self.address);
        if let Some(handlers) = known.and_then(|(_, handlers)| handlers.upgrade()) {
            return handlers;
        }
        let handlers = Arc::default();
        pools.push((self.address, Arc::downgrade(&handlers)));
        handlers
    }

    fn of(db: &DatabaseConnection) -> Option<Self> {
        match &db.inner {
            #[cfg(feature = "sqlx-postgres")]
            sea_orm::DatabaseConnectionType::SqlxPostgresPoolConnection(_) => {
                Some(Self::of_sqlx(db.get_postgres_connection_pool()))
            }
            #[cfg(feature = "sqlx-mysql")]
            sea_orm::DatabaseConnectionType::SqlxMySqlPoolConnection(_) => {
                Some(Self::of_sqlx(db.get_mysql_connection_pool()))
            }
            #[cfg(feature = "sqlx-sqlite")]
            sea_orm::DatabaseConnectionType::SqlxSqlitePoolConnection(_) => {
                Some(Self::of_sqlx(db.get_sqlite_connection_pool()))
            }
            _ => None,
        }
    }

    #[cfg(feature = "_sqlx")]
    fn of_sqlx<DB: sea_orm::sqlx::Database>(pool: &sea_orm::sqlx::Pool<DB>) -> Self {
        Self {
            max_connections: pool.options().get_max_connections() as usize,
            in_use: (pool.size() as usize).saturating_sub(pool.num_idle()),
            address: std::ptr::from_ref(pool.options()).addr(),
        }
    }
}
