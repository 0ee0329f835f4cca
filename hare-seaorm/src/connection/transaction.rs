//! [`Transaction`], which wakes the relays after its commit and does not commit an incomplete
//! captured write.
//!
//! SeaORM has no on-commit callback, so the transaction itself collects the wakeup signals for its
//! events, merged by topic. A nested transaction passes its signals to its parent when it commits.
//! They are sent once the outermost commit has succeeded, and never after a rollback.
//!
//! Invariant: a rollback-only transaction never commits. If a captured write is cancelled between
//! its row and its event, the transaction or nested transaction in which it ran becomes
//! rollback-only. Enforced in [`Transaction::commit`], and tested in `tests/capture/abort.rs`.

use std::fmt::{Debug, Display};
use std::sync::Arc;

use futures_util::FutureExt;
use sea_orm::{
    AccessMode, ConnectionTrait, DatabaseConnection, DatabaseTransaction, DbBackend, DbErr,
    IsolationLevel, TransactionError, TransactionOptions, TransactionSession, TransactionTrait,
};

use super::cancellation::{begin_cancel_safe, run_to_completion};
use super::schema_cache::SchemaCache;
use super::server::postgres_version;
use super::session::{LockGuard, PoolInfo, Session};
use super::transaction_state::RollbackReason;
use crate::logs::Chain;

/// Begins a [`Transaction`], which captures writes and wakes the relays when it commits.
///
/// On SQLite it uses `BEGIN IMMEDIATE`. With a plain `BEGIN`, a transaction that reads before it
/// writes could fail with `SQLITE_BUSY` under concurrency.
///
/// # Errors
/// Returns SeaORM's error if no connection can be acquired or `BEGIN` fails.
///
/// # Cancel safety
/// If cancelled, the transaction is rolled back and its connection is returned to the pool.
pub async fn begin(db: &DatabaseConnection) -> Result<Transaction, DbErr> {
    let schema_cache = Arc::new(SchemaCache::of_transaction(db));
    begin_with_options(db, TransactionOptions::default(), schema_cache)
        .boxed()
        .await
}

/// Like [`begin`], but with custom options and an existing schema cache.
pub(super) async fn begin_with_options(
    db: &DatabaseConnection,
    options: TransactionOptions,
    schema_cache: Arc<SchemaCache>,
) -> Result<Transaction, DbErr> {
    let pool = PoolInfo {
        server_version: postgres_version(db).await,
        is_mock: db.is_mock_connection(),
        schema_cache,
        #[cfg(feature = "sqlx-mysql")]
        mysql: super::side::mysql_pool(db).cloned(),
        #[cfg(feature = "sqlx-mysql")]
        is_read_committed: matches!(options.isolation_level, Some(IsolationLevel::ReadCommitted)),
    };
    let session = Session::new(begin_cancel_safe(db, options).await?, pool, None);
    Ok(Transaction { session })
}

/// A database transaction that captures writes and wakes the relays when it commits.
///
/// Start one with [`begin`], or on a [`Connection`](crate::Connection). It implements SeaORM's
/// traits, and captures and refuses the same statements as a `Connection`. If it is dropped without
/// a commit, it is rolled back and no relay is woken.
///
/// Run one write at a time in a transaction. A captured write normally makes other statements wait
/// until it finishes. A write that is captured through the entity's hooks (generic code on
/// [`plain`](Self::plain)) cannot do that, because SeaORM runs its statement, not this library.
///
/// # The last id and row count
///
/// Inserting an event changes the session's last id and row count. The transaction therefore checks
/// each statement that reads one of them, and refuses it with `Error::Unsupported` if it would get
/// an event's value. A refusal leaves the transaction usable. The check adds no round trip to other
/// statements.
///
/// After a write of the library, these rules apply:
///
/// - `LAST_INSERT_ID()` and `@@last_insert_id` are restored if a captured insert or an update set
///   the id. Otherwise they are refused until another insert sets it.
/// - `lastval()` and `last_insert_rowid()` are refused until another insert sets the id.
/// - `ROW_COUNT()` and `changes()` are refused until another statement sets the count.
///
/// Some reads cannot be checked, such as those inside a view, a trigger or a stored routine.
/// `docs/reference/guarantees.md#the-last-id-and-row-count` lists them.
#[derive(Debug)]
#[must_use = "a transaction is rolled back if it is dropped without `commit`"]
pub struct Transaction {
    session: Arc<Session>,
}

/// A nested transaction that a spawned task has begun and the caller has not yet received.
///
/// The field order matters. If the caller was cancelled, dropping this value must roll the nested
/// transaction back before it releases the session's lock.
struct PendingNested {
    nested: DatabaseTransaction,
    lock: LockGuard,
}

impl Transaction {
    pub(crate) fn session(&self) -> &Session {
        &self.session
    }

    /// Returns the underlying SeaORM transaction, for functions that require that type.
    ///
    /// Captured writes on it stay atomic. As on any plain connection, **raw SQL, sea-query
    /// statements and some generic writes produce no events**.
    #[doc(alias = "inner")]
    pub fn plain(&self) -> &DatabaseTransaction {
        self.session.expose_inner()
    }

    /// Returns the database backend.
    // `ConnectionTrait` and `StreamTrait` both have this method, which makes a call ambiguous.
    pub fn get_database_backend(&self) -> DbBackend {
        self.session.get_database_backend()
    }

    /// Runs an async closure in a nested transaction, which captures writes like this one. Commits
    /// it if the closure returns `Ok`, and rolls it back if the closure returns `Err`.
    ///
    /// # Errors
    /// Returns the same errors as
    /// [`Connection::transaction_async`](crate::Connection::transaction_async).
    ///
    /// # Cancel safety
    /// If cancelled before the commit, the nested transaction is rolled back. The commit itself is
    /// [not cancel safe](Self::commit).
    pub async fn transaction_async<F, T, E>(&self, callback: F) -> Result<T, TransactionError<E>>
    where
        F: for<'c> AsyncFnOnce(&'c Self) -> Result<T, E> + Send,
        T: Send,
        E: Display + Debug + Send,
    {
        self.transaction_with_config_async(callback, None, None)
            .await
    }

    /// Like [`transaction_async`](Self::transaction_async), with an isolation level and an access
    /// mode.
    ///
    /// # Errors
    /// Returns the same errors as [`transaction_async`](Self::transaction_async).
    ///
    /// # Cancel safety
    /// Same as [`transaction_async`](Self::transaction_async).
    pub async fn transaction_with_config_async<F, T, E>(
        &self,
        callback: F,
        isolation_level: Option<IsolationLevel>,
        access_mode: Option<AccessMode>,
    ) -> Result<T, TransactionError<E>>
    where
        F: for<'c> AsyncFnOnce(&'c Self) -> Result<T, E> + Send,
        T: Send,
        E: Display + Debug + Send,
    {
        let transaction = self.begin_with_config(isolation_level, access_mode).await?;
        let outcome = callback(&transaction).await;
        commit_if_ok(transaction, outcome).await
    }

    /// Commits the transaction, then wakes the relays for the events that it wrote.
    ///
    /// A nested transaction wakes no relay until the outermost transaction commits. A failed wakeup
    /// is logged and is not returned as an error.
    ///
    /// # Errors
    /// Nothing was committed if the `DbErr` contains one of these errors (see
    /// [`Error::find`](crate::Error::find)):
    ///
    /// - [`Error::RolledBack`](crate::Error::RolledBack): a statement failed, and the database
    ///   rolled the transaction back. On PostgreSQL any failed statement does that, unless it ran
    ///   in a nested transaction that was rolled back.
    /// - [`Error::Retryable`](crate::Error::Retryable): the transaction is rollback-only, for
    ///   example because a captured write was cancelled, or MySQL rolled it back after a deadlock.
    ///
    /// Returns SeaORM's own error if `COMMIT` fails.
    ///
    /// # Cancel safety
    /// This method is not cancel safe. As with any transaction, the outcome is unknown if it is
    /// cancelled while `COMMIT` is in flight.
    pub async fn commit(self) -> Result<(), DbErr> {
        self.commit_and_signal().boxed().await
    }

    async fn commit_and_signal(mut self) -> Result<(), DbErr> {
        // Lock before checking: a cancelled statement may still be in flight, and may yet cause the
        // database to roll the transaction back.
        let lock = Arc::new(self.session.acquire_lock().await);
        if let Err(cause) = self.session.check_can_commit(&lock).await {
            // Roll back, so that the transaction does not stay open on the server. The rollback may
            // fail if the server has already ended the transaction. Only log that failure, because
            // `cause` is the error that the caller needs.
            if let Ok(inner) = self.session.take_transaction()
                && let Err(error) = inner.rollback().await
            {
                tracing::debug!(
                    name: "hare.commit_cleanup_failed",
                    error = %Chain(&error),
                    "failed to roll back a transaction that could not commit"
                );
            }
            return Err(cause);
        }
        self.session.take_transaction()?.commit().await?;
        drop(lock);
        let state = &self.session.state;
        let signals = std::mem::take(&mut *state.signals.lock());
        match &state.parent {
            Some(parent) => parent.signals.lock().join(signals),
            None => signals.send().await,
        }
        Ok(())
    }

    /// Rolls back the transaction. No relay is woken.
    ///
    /// # Errors
    /// Returns SeaORM's error if `ROLLBACK` fails.
    ///
    /// # Cancel safety
    /// If cancelled, the transaction is still rolled back.
    pub async fn rollback(self) -> Result<(), DbErr> {
        self.roll_back().boxed().await
    }

    async fn roll_back(mut self) -> Result<(), DbErr> {
        let lock = Arc::new(self.session.acquire_lock().await);
        // SQLite may have rolled back by itself after an error, and would then reject `ROLLBACK`.
        // In that case this call makes sure that an empty replacement transaction is open to roll
        // back. Its error only reports the earlier rollback, so ignore it.
        let _ = self.verify_open_on_sqlite(&lock).await;
        self.session.take_transaction()?.rollback().await
    }

    /// Fails if SQLite has rolled the transaction back, and in that case leaves an empty
    /// replacement transaction open. Does nothing on other databases.
    ///
    /// Outside a transaction, SQLite rejects `ROLLBACK` and treats `SAVEPOINT` as `BEGIN`, so this
    /// must run before either statement.
    async fn verify_open_on_sqlite(&self, lock: &LockGuard) -> Result<(), DbErr> {
        if self.session.get_database_backend() != DbBackend::Sqlite {
            return Ok(());
        }
        self.session.verify_open(lock).await
    }

    /// Begins a nested transaction. If the caller is cancelled, only the nested transaction is
    /// rolled back.
    ///
    /// If SeaORM's nested `begin` is cancelled or fails, it rolls back the enclosing transactions
    /// and leaves their handles in autocommit mode. This method therefore runs that `begin` in a
    /// separate task. If it fails, the task marks the enclosing transactions rollback-only.
    async fn start_transaction(&self, options: TransactionOptions) -> Result<Self, DbErr> {
        let lock = Arc::new(self.session.acquire_lock().await);
        self.session.check_usable()?;
        self.verify_open_on_sqlite(&lock).await?;
        let outer = Arc::clone(self.session.inner());
        // Move `outer` into its own future, so that this `Arc` is dropped before `lock` is
        // released. The next lock holder may commit or roll back, which unwraps the `Arc` and fails
        // if a clone still exists.
        let begin_nested = async move { outer.begin_with_options(options).await };
        let state = Arc::clone(&self.session.state);
        let PendingNested { nested, lock } = run_to_completion(async move {
            let nested = begin_nested
                .await
                .inspect_err(|_| state.set_rollback_only(RollbackReason::NestedBeginFailed))?;
            Ok(PendingNested { nested, lock })
        })
        .await?;
        drop(lock);
        let session = Session::new(nested, self.session.pool().clone(), Some(&self.session));
        Ok(Self { session })
    }
}

#[async_trait::async_trait]
impl TransactionSession for Transaction {
    async fn commit(self) -> Result<(), DbErr> {
        self.commit().await
    }
    async fn rollback(self) -> Result<(), DbErr> {
        self.rollback().await
    }
}

/// Ends the transaction of a callback: commits if its `outcome` is `Ok`, and otherwise rolls back.
pub(super) async fn commit_if_ok<S: TransactionSession, T, E>(
    transaction: S,
    outcome: Result<T, E>,
) -> Result<T, TransactionError<E>> {
    let end_result = if outcome.is_ok() {
        transaction.commit().await
    } else {
        transaction.rollback().await
    };
    end_result.map_err(TransactionError::Connection)?;
    outcome.map_err(TransactionError::Transaction)
}

/// Implements SeaORM's `TransactionTrait` by forwarding its five methods to the type's
/// `start_transaction` method.
///
/// - `$transaction` is the transaction type as the method signatures spell it, such as `Self`. The
///   spelling must match the released API.
/// - `$concrete` is the value of the associated type `Transaction`.
/// - `$head` is the header of the `impl` block.
macro_rules! impl_transaction_trait {
    ($transaction:ty = $concrete:ty, $($head:tt)+) => {
        #[async_trait::async_trait]
        $($head)+ {
            type Transaction = $concrete;

            async fn begin(&self) -> Result<$transaction, DbErr> {
                self.start_transaction(TransactionOptions::default()).await
            }
            async fn begin_with_config(
                &self,
                isolation_level: Option<sea_orm::IsolationLevel>,
                access_mode: Option<sea_orm::AccessMode>,
            ) -> Result<$transaction, DbErr> {
                let options = TransactionOptions {
                    isolation_level,
                    access_mode,
                    ..TransactionOptions::default()
                };
                self.start_transaction(options).await
            }
            async fn begin_with_options(&self, options: TransactionOptions) -> Result<$transaction, DbErr> {
                self.start_transaction(options).await
            }
            async fn transaction<F, T, E>(&self, callback: F) -> Result<T, sea_orm::TransactionError<E>>
            where
                F: for<'c> FnOnce(&'c $transaction) -> std::pin::Pin<Box<dyn Future<Output = Result<T, E>> + Send + 'c>> + Send,
                T: Send,
                E: std::fmt::Display + std::fmt::Debug + Send,
            {
                self.transaction_with_config(callback, None, None).await
            }
            async fn transaction_with_config<F, T, E>(
                &self,
                callback: F,
                isolation_level: Option<sea_orm::IsolationLevel>,
                access_mode: Option<sea_orm::AccessMode>,
            ) -> Result<T, sea_orm::TransactionError<E>>
            where
                F: for<'c> FnOnce(&'c $transaction) -> std::pin::Pin<Box<dyn Future<Output = Result<T, E>> + Send + 'c>> + Send,
                T: Send,
                E: std::fmt::Display + std::fmt::Debug + Send,
            {
                let transaction = self.begin_with_config(isolation_level, access_mode).await?;
                let outcome = callback(&transaction).await;
                $crate::connection::transaction::commit_if_ok(transaction, outcome).await
            }
        }
    };
}
pub(super) use impl_transaction_trait;

impl_transaction_trait!(Self = Self, impl TransactionTrait for Transaction);
