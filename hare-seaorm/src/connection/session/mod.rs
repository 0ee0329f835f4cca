//! The database session behind a [`crate::Transaction`]. It serializes the transaction's statements
//! and tracks whether the transaction may still commit.
//!
//! Invariant: no other statement runs between the savepoint of a captured write and its release, so
//! rolling the write back undoes nothing else. The write holds the session's lock for that time
//! ([`SessionGuard`]).
//!
//! A *generic write* is the exception. It comes from code that is generic over entities, so SeaORM
//! runs the write's statement, between a before-hook and an after-hook. That statement cannot be
//! distinguished from any other, so the lock must be free between the hooks. The session records
//! that the write is suspended ([`Session::suspend_write`]) and counts the writes that run in the
//! meantime. If the suspended write then fails after other writes have run, rolling it back would
//! undo them too. The transaction becomes rollback-only instead.

mod registry;

use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use sea_orm::{
    ConnectionTrait, DatabaseTransaction, DbBackend, DbErr, ExecResult, QueryResult, Statement,
};
use tokio::sync::OwnedMutexGuard;
use uuid::Uuid;

use super::cancellation::run_to_completion;
use super::rollback::RollbackDetector;
use super::schema_cache::SchemaCache;
use super::transaction_state::{RollbackReason, SuspendedWrite, TransactionState};
use crate::error::{Error, ErrorClass};
use crate::event::transaction::new_id;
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
    /// The number of enclosing transactions.
    depth: usize,
    /// See [`Conn::transaction_id`](super::Conn::transaction_id). Shared with nested transactions.
    pub(super) transaction_id: Option<Uuid>,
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
}

/// The result of [`Session::resume_write`].
#[derive(Debug)]
pub(crate) struct ResumedSession<'a> {
    pub(crate) guard: SessionGuard<'a>,
    /// Whether a statement other than SeaORM's wrote while the write was suspended.
    pub(crate) has_concurrent_writes: bool,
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
            connection_lock: parent
                .map(|parent| Arc::clone(&parent.connection_lock))
                .unwrap_or_default(),
            pool,
            state: Arc::new(TransactionState::new(parent_state)),
            detector: parent
                .map(|parent| Arc::clone(&parent.detector))
                .unwrap_or_default(),
            depth: parent.map_or(0, |parent| parent.depth + 1),
            transaction_id: parent.map_or_else(new_id, |parent| parent.transaction_id),
        });
        session.detector.record_depth(session.depth);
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
        self.inner()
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
        Some(inner)
    }

    /// Waits for the session's lock, then fails if the transaction is rollback-only or is known to
    /// be rolled back.
    pub(super) async fn lock(&self) -> Result<SessionGuard<'_>, DbErr> {
        let lock = Arc::new(self.acquire_lock().await);
        self.check_usable()?;
        Ok(SessionGuard {
            session: self,
            lock,
        })
    }

    /// Locks the session for a captured write, which keeps the guard until it has released its
    /// savepoint.
    ///
    /// Fails if the transaction is rollback-only or is known to be rolled back. Fails with
    /// [`Error::Unsupported`] if a generic write is suspended between its hooks.
    pub(super) async fn lock_for_write(&self) -> Result<SessionGuard<'_>, DbErr> {
        let guard = self.lock().await?;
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

    /// Locks the session for the after-hook of the suspended write.
    ///
    /// If no write is recorded as suspended, this method marks the transaction rollback-only and
    /// fails. That can happen because any statement that fails between the hooks clears the record
    /// (see [`lock_and_run`](Self::lock_and_run)).
    pub(crate) async fn resume_write(&self) -> Result<ResumedSession<'_>, DbErr> {
        let guard = self.lock().await?;
        let Some(write) = self.state.suspended_write.lock().take() else {
            self.set_rollback_only(RollbackReason::IncompleteWrite);
            return Err(RollbackReason::IncompleteWrite.error(None).into());
        };
        Ok(ResumedSession {
            guard,
            has_concurrent_writes: write.has_concurrent_writes(),
        })
    }

    /// Locks the session and runs the statement future that `make_statement` builds.
    ///
    /// If a generic write is suspended, a statement that `may_write` is added to its count of
    /// writes. The after-hook uses that count to detect concurrent writes.
    async fn lock_and_run<T, F>(
        &self,
        may_write: bool,
        make_statement: impl FnOnce(Arc<DatabaseTransaction>) -> F + Send,
    ) -> Result<T, DbErr>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, DbErr>> + Send + 'static,
    {
        let guard = self.lock().await?;
        if may_write && let Some(write) = self.state.suspended_write.lock().as_mut() {
            write.write_statements += 1;
        }
        let outcome = guard.run(make_statement).await;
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
        match acquire
            .as_mut()
            .poll(&mut Context::from_waker(Waker::noop()))
        {
            Poll::Ready(_lock) => drop(inner),
            Poll::Pending => {
                if let Ok(runtime) = tokio::runtime::Handle::try_current() {
                    runtime.spawn(async move {
                        let _lock = acquire.await;
                        drop(inner);
                    });
                }
            }
        }
    }
}

/// Returns true if `sql` starts with `SELECT`, in any letter case.
fn is_select(sql: &str) -> bool {
    sql.get(..6)
        .is_some_and(|start| start.eq_ignore_ascii_case("select"))
}

#[async_trait::async_trait]
impl ConnectionTrait for Session {
    fn get_database_backend(&self) -> DbBackend {
        ConnectionTrait::get_database_backend(&**self.inner())
    }
    fn support_returning(&self) -> bool {
        self.inner().support_returning()
    }
    fn is_mock_connection(&self) -> bool {
        self.pool.is_mock
    }
    async fn execute_raw(&self, statement: Statement) -> Result<ExecResult, DbErr> {
        let may_write = !is_select(&statement.sql);
        let make_statement =
            |inner: Arc<DatabaseTransaction>| async move { inner.execute_raw(statement).await };
        self.lock_and_run(may_write, make_statement).await
    }
    async fn execute_unprepared(&self, sql: &str) -> Result<ExecResult, DbErr> {
        let owned_sql = sql.to_owned();
        let make_statement = |inner: Arc<DatabaseTransaction>| async move {
            inner.execute_unprepared(&owned_sql).await
        };
        self.lock_and_run(!is_select(sql), make_statement).await
    }
    async fn query_one_raw(&self, statement: Statement) -> Result<Option<QueryResult>, DbErr> {
        let may_write = !is_select(&statement.sql);
        let make_statement =
            |inner: Arc<DatabaseTransaction>| async move { inner.query_one_raw(statement).await };
        self.lock_and_run(may_write, make_statement).await
    }
    async fn query_all_raw(&self, statement: Statement) -> Result<Vec<QueryResult>, DbErr> {
        let may_write = !is_select(&statement.sql);
        let make_statement =
            |inner: Arc<DatabaseTransaction>| async move { inner.query_all_raw(statement).await };
        self.lock_and_run(may_write, make_statement).await
    }
}

/// A locked session. Statements that run on the guard do not wait for the lock again.
///
/// The lock is released when the last clone is dropped.
#[derive(Debug, Clone)]
pub(crate) struct SessionGuard<'a> {
    pub(super) session: &'a Session,
    lock: LockGuard,
}

impl SessionGuard<'_> {
    /// Runs `statement` in another task, which keeps the session locked. If that fails, the
    /// transaction becomes rollback-only.
    pub(super) fn execute_detached(&self, statement: Statement) {
        let state = Arc::clone(&self.session.state);
        let Ok(runtime) = tokio::runtime::Handle::try_current() else {
            return state.set_rollback_only(RollbackReason::IncompleteWrite);
        };
        let (inner, lock) = (Arc::clone(self.session.inner()), Arc::clone(&self.lock));
        runtime.spawn(async move {
            if inner.execute_raw(statement).await.is_err() {
                state.set_rollback_only(RollbackReason::IncompleteWrite);
            }
            // The next lock holder may commit, which fails while a clone of `inner` exists.
            drop(inner);
            drop(lock);
        });
    }

    /// Runs the statement future that `make_statement` builds, and tracks whether a failure of the
    /// statement has rolled the transaction back.
    ///
    /// On MySQL the statement runs to completion, holding the lock, even if the caller is
    /// cancelled. If the statement were dropped midway, sqlx would mistake the unread response for
    /// that of the next statement.
    async fn run<T, F>(
        self,
        make_statement: impl FnOnce(Arc<DatabaseTransaction>) -> F + Send,
    ) -> Result<T, DbErr>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, DbErr>> + Send + 'static,
    {
        let session = self.session;
        let statement = make_statement(Arc::clone(session.inner()));
        match self.get_database_backend() {
            _ if session.pool.is_mock => statement.await,
            DbBackend::Postgres => session.detector.track(statement).await,
            DbBackend::MySql => {
                let inner = Arc::clone(session.inner());
                let statement = run_on_mysql(inner, Arc::clone(&session.detector), statement);
                let lock = self.lock;
                run_to_completion(async move {
                    let _lock = lock;
                    statement.await
                })
                .await
            }
            // SQLite.
            _ => {
                // An unconfirmed statement is an earlier one whose effect is unknown, for example
                // because it was cancelled. It may have rolled the transaction back. Check that
                // first, or the new statement would autocommit.
                if session.detector.has_unconfirmed_statements() {
                    session.verify_open(&self.lock).await?;
                }
                let outcome = session.detector.track(statement).await;
                // Some errors roll the transaction back, so `track` leaves a failed statement
                // unconfirmed. Confirm it if the transaction is still open. If it is not,
                // `verify_open` records the rollback, so that later statements fail.
                if outcome.is_err() && session.verify_open(&self.lock).await.is_ok() {
                    session.detector.confirm_statement();
                }
                outcome
            }
        }
    }
}

/// Runs a statement. If it fails, determines whether MySQL rolled the transaction back, and records
/// the result in `detector`.
async fn run_on_mysql<T>(
    inner: Arc<DatabaseTransaction>,
    detector: Arc<RollbackDetector>,
    statement: impl Future<Output = Result<T, DbErr>>,
) -> Result<T, DbErr> {
    let error = match detector.track(statement).await {
        Ok(value) => return Ok(value),
        Err(error) => error,
    };
    match ErrorClass::of(&error) {
        // `Retryable` means a conflict such as a deadlock. InnoDB resolves a deadlock by rolling
        // back the whole transaction, with its savepoints
        // (https://dev.mysql.com/doc/refman/8.4/en/innodb-deadlock-detection.html).
        Some(ErrorClass::Retryable) => {
            let rollback_error: DbErr = RollbackReason::RolledBackByDatabase.error(None).into();
            detector.record_rollback(&inner, rollback_error).await;
        }
        // A constraint violation leaves the transaction open.
        Some(ErrorClass::Integrity) => detector.confirm_statement(),
        None => {
            if detector.probe(&inner).await.is_ok() {
                detector.confirm_statement();
            }
        }
    }
    Err(error)
}

#[async_trait::async_trait]
impl ConnectionTrait for SessionGuard<'_> {
    fn get_database_backend(&self) -> DbBackend {
        self.session.get_database_backend()
    }
    fn support_returning(&self) -> bool {
        self.session.support_returning()
    }
    async fn execute_raw(&self, statement: Statement) -> Result<ExecResult, DbErr> {
        let make_statement =
            |inner: Arc<DatabaseTransaction>| async move { inner.execute_raw(statement).await };
        self.clone().run(make_statement).await
    }
    async fn execute_unprepared(&self, sql: &str) -> Result<ExecResult, DbErr> {
        let sql = sql.to_owned();
        let make_statement =
            |inner: Arc<DatabaseTransaction>| async move { inner.execute_unprepared(&sql).await };
        self.clone().run(make_statement).await
    }
    async fn query_one_raw(&self, statement: Statement) -> Result<Option<QueryResult>, DbErr> {
        let make_statement =
            |inner: Arc<DatabaseTransaction>| async move { inner.query_one_raw(statement).await };
        self.clone().run(make_statement).await
    }
    async fn query_all_raw(&self, statement: Statement) -> Result<Vec<QueryResult>, DbErr> {
        let make_statement =
            |inner: Arc<DatabaseTransaction>| async move { inner.query_all_raw(statement).await };
        self.clone().run(make_statement).await
    }
}
