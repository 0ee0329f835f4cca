//! The database session behind a [`crate::Transaction`]. It serializes the transaction's statements
//! and tracks whether the transaction may still commit.
//!
//! Invariant: no other statement runs between the savepoint of a captured write and its end, so
//! rolling the write back undoes nothing else. The write holds the session's lock for that time
//! ([`SessionGuard`]).
//!
//! A *generic write* is the exception. It comes from code that is generic over entities, so SeaORM
//! runs the write's statement, between a before-hook and an after-hook. That statement cannot be
//! distinguished from any other, so the lock must be free between the hooks. The session records
//! that the write is suspended ([`Session::suspend_write`]) and counts the writes that run in the
//! meantime. If the suspended write then fails after other writes have run, rolling it back would
//! undo them too. The transaction becomes rollback-only instead.

mod deferred_savepoint;
mod guard;
mod last_result;
mod locked_facts;
mod registry;
mod request;

use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use sea_orm::{
    ConnectionTrait, DatabaseTransaction, DbBackend, DbErr, ExecResult, QueryResult, Statement,
};
use tokio::sync::OwnedMutexGuard;
use uuid::Uuid;

pub(crate) use self::deferred_savepoint::LINGERING_SAVEPOINTS;
use self::last_result::LastResult;
pub(crate) use self::last_result::LastResultUse;
use self::locked_facts::CurrentFacts;
pub(crate) use self::locked_facts::{Fact, LockedFacts};
use self::request::{Request, Response, impl_connection_trait};
use super::attribution;
use super::cancellation::run_to_completion;
use super::rollback::RollbackDetector;
use super::schema_cache::SchemaCache;
use super::transaction_state::{RollbackReason, SuspendedWrite, TransactionState};
use crate::error::Error;
use crate::event::transaction::new_id;
use crate::sql::starts_with_keyword;
use crate::wakeup::SignalBatch;

/// A SeaORM transaction, with the lock and the state that keep captured writes in it atomic.
///
/// Each nested transaction has a separate `Session`.
#[derive(Debug)]
pub(crate) struct Session {
    /// `None` once the transaction has ended. The `Arc` is shared with statements that keep running
    /// after their caller is cancelled.
    inner: Option<Arc<DatabaseTransaction>>,
    /// The session's lock, which lets one statement or captured write at a time use the connection.
    /// Shared with nested transactions.
    connection_lock: Arc<tokio::sync::Mutex<()>>,
    pool: PoolInfo,
    pub(super) state: Arc<TransactionState>,
    /// Detects that the database has rolled the transaction back. Shared with nested transactions.
    detector: Arc<RollbackDetector>,
    /// Shared with nested transactions.
    facts: Arc<CurrentFacts>,
    /// Shared with nested transactions.
    pub(super) last_result: Arc<LastResult>,
    /// See [`defer_savepoint`](Self::defer_savepoint).
    pub(super) deferred_savepoint: parking_lot::Mutex<Option<&'static str>>,
    /// The number of enclosing transactions.
    depth: usize,
    /// See [`Conn::transaction_id`](super::Conn::transaction_id). Shared with nested transactions.
    pub(super) transaction_id: Option<Uuid>,
}

/// A locked session. Statements that run on the guard do not wait for the lock again.
#[derive(Debug)]
pub(crate) struct SessionGuard<'a> {
    pub(super) session: &'a Session,
    lock: LockGuard,
}

/// Holds a session's lock until the last clone is dropped.
pub(super) type LockGuard = Arc<OwnedMutexGuard<()>>;

/// Information about the pool on which a transaction began.
#[derive(Debug, Clone)]
pub(super) struct PoolInfo {
    /// Whether the pool is SeaORM's mock connection, on which capture is disabled.
    pub(super) is_mock: bool,
    pub(super) schema_cache: Arc<SchemaCache>,
    /// See [`postgres_version`](super::server::postgres_version).
    pub(super) server_version: u32,
    /// The pool itself if it is for MariaDB or MySQL.
    #[cfg(feature = "sqlx-mysql")]
    pub(super) mysql: Option<sea_orm::sqlx::MySqlPool>,
    /// Whether the transaction was begun as READ COMMITTED, so that its reads keep no snapshot.
    #[cfg(feature = "sqlx-mysql")]
    pub(super) is_read_committed: bool,
}

impl Session {
    /// Creates and registers the session for `inner`. `parent` is the enclosing transaction's
    /// session if `inner` is nested.
    ///
    /// The `Arc` is never cloned. The [registry](registry::insert) needs it instead of a `Box`.
    pub(super) fn new(
        inner: DatabaseTransaction,
        pool: PoolInfo,
        parent: Option<&Self>,
    ) -> Arc<Self> {
        let parent_state = parent.map(|parent| Arc::clone(&parent.state));
        let session = Arc::new(Self {
            inner: Some(Arc::new(inner)),
            connection_lock: parent.map_or_default(|parent| Arc::clone(&parent.connection_lock)),
            pool,
            state: Arc::new(TransactionState::new(parent_state)),
            detector: parent.map_or_default(|parent| Arc::clone(&parent.detector)),
            facts: parent.map_or_default(|parent| Arc::clone(&parent.facts)),
            last_result: parent.map_or_default(|parent| Arc::clone(&parent.last_result)),
            deferred_savepoint: Default::default(),
            depth: parent.map_or(0, |parent| parent.depth + 1),
            transaction_id: parent.map_or_else(new_id, |parent| parent.transaction_id),
        });
        session.detector.record_depth(session.depth);
        if parent.is_some() {
            // SeaORM has opened a savepoint.
            session.facts.reset();
        }
        registry::insert(&session);
        session
    }

    /// Returns the session that owns `transaction`, or `None` if it is a plain SeaORM transaction.
    pub(super) fn owning(transaction: &DatabaseTransaction) -> Option<&Self> {
        registry::get(transaction)
    }

    #[expect(
        clippy::expect_used,
        reason = "only commit, rollback and drop take the transaction"
    )]
    pub(super) fn inner(&self) -> &Arc<DatabaseTransaction> {
        self.inner
            .as_ref()
            .expect("the transaction is present until commit or rollback")
    }

    /// Returns the SeaORM transaction for use by the application.
    ///
    /// The session cannot see statements that run directly on the returned transaction, so the
    /// commit will first probe whether the transaction is still open.
    pub(super) fn expose_inner(&self) -> &DatabaseTransaction {
        self.detector.mark_exposed();
        self.last_result
            .record_exposure(self.get_database_backend());
        self.inner()
    }

    /// Returns the facts that the transaction's locks keep true. Returns `None` on PostgreSQL, and
    /// if a statement that changes them could run unobserved.
    pub(super) fn locked_facts(&self) -> Option<Arc<LockedFacts>> {
        let is_postgres = self.get_database_backend() == DbBackend::Postgres;
        (!is_postgres && !self.detector.is_exposed()).then(|| self.facts.get())
    }

    /// Waits for the session's lock. Unlike [`lock`](Self::lock), it also succeeds if the
    /// transaction is rollback-only.
    pub(super) fn acquire_lock(
        &self,
    ) -> impl Future<Output = OwnedMutexGuard<()>> + Send + 'static {
        Arc::clone(&self.connection_lock).lock_owned()
    }

    pub(super) fn pool(&self) -> &PoolInfo {
        &self.pool
    }

    /// Stores wakeup signals, to be sent after the outermost commit.
    pub(crate) fn defer_signals(&self, signals: SignalBatch) {
        self.state.signals.lock().join(signals);
    }

    /// Marks the transaction rollback-only, so that it can no longer commit.
    pub(crate) fn set_rollback_only(&self, reason: RollbackReason) {
        self.state.set_rollback_only(reason);
    }

    /// Fails if the transaction is rollback-only or is known to be rolled back. It does not query
    /// the database.
    pub(crate) fn check_usable(&self) -> Result<(), DbErr> {
        self.detector.check_not_rolled_back()?;
        match self.state.rollback_reason() {
            Some(reason) => Err(reason.error(None).into()),
            None => Ok(()),
        }
    }

    /// Fails if the transaction must not commit.
    pub(super) async fn check_can_commit(&self, lock: &LockGuard) -> Result<(), DbErr> {
        // Refuse to commit if a write is still suspended between SeaORM's before-hook and
        // after-hook. SeaORM may have written the row, but the after-hook, which writes the event,
        // never ran.
        if self.state.suspended_write.lock().is_some() {
            self.set_rollback_only(RollbackReason::IncompleteWrite);
        }
        self.check_usable()?;
        self.verify_open(lock).await
    }

    /// Fails if the database has rolled the transaction back. On MySQL and SQLite, an empty
    /// replacement transaction is then left open, so that later statements do not autocommit.
    ///
    /// It queries the database only if a statement failed, was cancelled, or may have bypassed the
    /// session. The query runs to completion, holding `lock`, even if the caller is cancelled.
    pub(super) async fn verify_open(&self, lock: &LockGuard) -> Result<(), DbErr> {
        if self.pool.is_mock || !self.detector.is_in_doubt() {
            return Ok(());
        }
        let lock = Arc::clone(lock);
        let inner = Arc::clone(self.inner());
        let detector = Arc::clone(&self.detector);
        // Move `inner` into its own future, so that this `Arc` is dropped before `lock` is
        // released. The next lock holder may commit or roll back, which unwraps the `Arc` and fails
        // if a clone still exists.
        let probe = async move { detector.probe(&inner).await };
        run_to_completion(async move {
            let _lock = lock;
            probe.await
        })
        .await
    }

    /// Takes the SeaORM transaction out of the session, to commit it or roll it back.
    ///
    /// Fails if another clone of the transaction's `Arc` exists. A running statement has such a
    /// clone, so the caller must hold the session's lock, which waits for that statement to finish.
    pub(super) fn take_transaction(self: &mut Arc<Self>) -> Result<DatabaseTransaction, DbErr> {
        Arc::get_mut(self)
            .and_then(Self::unregister)
            .and_then(Arc::into_inner)
            .ok_or_else(|| DbErr::Custom("the transaction is still in use".to_owned()))
    }

    /// Removes the session from the registry and returns its transaction. Returns `None` if the
    /// transaction was already taken.
    fn unregister(&mut self) -> Option<Arc<DatabaseTransaction>> {
        let inner = self.inner.take()?;
        registry::remove(&inner);
        // Rolling back a nested transaction releases its locks.
        self.facts.reset();
        Some(inner)
    }

    /// Waits for the session's lock, then fails if the transaction is rollback-only or is known to
    /// be rolled back.
    pub(super) async fn lock(&self) -> Result<SessionGuard<'_>, DbErr> {
        let lock = Arc::new(self.acquire_lock().await);
        self.check_usable()?;
        self.last_result.record_next_call();
        Ok(SessionGuard {
            session: self,
            lock,
        })
    }

    /// Like [`lock`](Self::lock), for the library's statements that follow the application's.
    async fn lock_for_library(&self) -> Result<SessionGuard<'_>, DbErr> {
        let guard = self.lock().await?;
        if self.detector.is_exposed() {
            self.last_result
                .record_exposure(self.get_database_backend());
        }
        Ok(guard)
    }

    /// Checks a statement that will be streamed, and so bypass the session.
    #[cfg(feature = "stream")]
    pub(crate) async fn check_last_result(&self, uses: LastResultUse) -> Result<(), DbErr> {
        self.lock().await?.check_last_result(uses).await
    }

    /// Locks the session for a captured write, which keeps the guard until it ends.
    ///
    /// Fails if the transaction is rollback-only or is known to be rolled back. Fails with
    /// [`Error::Unsupported`] if a generic write is suspended between its hooks.
    pub(super) async fn lock_for_write(&self) -> Result<SessionGuard<'_>, DbErr> {
        let guard = self.lock_for_library().await?;
        if self.state.suspended_write.lock().is_some() {
            return Err(Error::unsupported(
                "running a captured write or writing several events while a generic write is unfinished in \
                 the same transaction",
                "the generic write is still running, or failed after writing its row; run one write at a \
                 time in a transaction, and roll back after a failed write",
            )
            .into());
        }
        Ok(guard)
    }

    /// Records that a generic write has finished its before-hook, and that SeaORM is about to run
    /// its statement. The after-hook must call [`resume_write`](Self::resume_write).
    pub(crate) fn suspend_write(&self) {
        *self.state.suspended_write.lock() = Some(SuspendedWrite::default());
    }

    /// Locks the session for the after-hook of the suspended write. Also returns whether a
    /// statement other than SeaORM's wrote while the write was suspended.
    ///
    /// If no write is recorded as suspended, this method marks the transaction rollback-only and
    /// fails. That can happen because any statement that fails between the hooks clears the record
    /// (see [`lock_and_run`](Self::lock_and_run)).
    pub(crate) async fn resume_write(&self) -> Result<(SessionGuard<'_>, bool), DbErr> {
        let guard = self.lock_for_library().await?;
        let Some(write) = self.state.suspended_write.lock().take() else {
            self.set_rollback_only(RollbackReason::IncompleteWrite);
            return Err(RollbackReason::IncompleteWrite.error(None).into());
        };
        Ok((guard, write.has_concurrent_writes()))
    }

    /// Boxes [`lock_and_run`](Self::lock_and_run) for `impl_connection_trait!`.
    fn run(&self, request: Request) -> BoxFuture<'_, Result<Response, DbErr>> {
        self.lock_and_run(request).boxed()
    }

    /// Locks the session and runs `request`.
    ///
    /// If a generic write is suspended, a statement that may write is added to its count of writes.
    /// The after-hook uses that count to detect concurrent writes.
    async fn lock_and_run(&self, mut request: Request) -> Result<Response, DbErr> {
        let guard = if attribution::is_library() {
            self.lock_for_library().await?
        } else {
            self.lock().await?
        };
        if !starts_with_keyword(request.sql_mut(), "select") {
            if let Some(write) = self.state.suspended_write.lock().as_mut() {
                write.write_statements += 1;
            }
            guard.release_lingering_savepoint().await?;
        }
        let outcome = guard.run(request).await;
        if outcome.is_err() {
            // Forget the suspended write, if there is one, so that it does not block the commit. If
            // the failed statement was that write's own, no row was written and SeaORM will not
            // call the after-hook. If it was another statement, the after-hook finds no suspended
            // write and marks the transaction rollback-only.
            self.state.suspended_write.lock().take();
        }
        outcome
    }
}

impl Drop for Session {
    /// Rolls the transaction back by dropping it, as soon as the session's lock is free.
    ///
    /// The lock ensures that no statement is in flight on the connection. If one were, SeaORM's
    /// drop would panic instead of rolling back. A nested transaction's savepoint would then stay
    /// open, and the outer transaction's later statements would run inside it.
    fn drop(&mut self) {
        let Some(inner) = self.unregister() else {
            return;
        };
        let mut acquire = Box::pin(self.acquire_lock());
        // Polling once joins the lock's queue, so that no later statement runs before the rollback.
        match (&mut acquire).now_or_never() {
            Some(_lock) => drop(inner),
            None => {
                if let Ok(runtime) = tokio::runtime::Handle::try_current() {
                    let roll_back = async move {
                        let _lock = acquire.await;
                        drop(inner);
                    };
                    runtime.spawn(roll_back.boxed());
                }
            }
        }
    }
}

impl_connection_trait!(Session, std::convert::identity);
