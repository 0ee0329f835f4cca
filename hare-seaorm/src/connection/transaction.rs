//! A database transaction that sends signals after its commit, and refuses to commit once a captured write in it was cut.
//!
//! SeaORM has no on-commit callback, so the transaction itself carries the signals of the events written in it: joined per
//! topic, kept per savepoint, sent once the outermost commit has succeeded, never after a rollback.
//!
//! Invariant: no spoiled transaction commits. A captured write that is dropped between its row and its event spoils the
//! transaction (or nested transaction) it ran in. Upheld in [`Transaction::commit`]; tested in `tests/it/capture/abort.rs`.

use std::ops::Deref;
use std::pin::Pin;
use std::sync::Arc;

use sea_orm::{
    AccessMode, ConnectionTrait, DatabaseConnection, DatabaseTransaction, DbErr, IsolationLevel,
    TransactionError, TransactionOptions, TransactionSession, TransactionTrait,
};
use tokio::sync::OwnedMutexGuard;

use super::own;
use super::schema_cache::SchemaCache;
use super::server::version;
use super::session::{Session, Spoiled, State, Turn};

/// Begins a transaction whose events wake the relays right after its commit.
///
/// On SQLite it begins `IMMEDIATE`: a transaction that reads before it writes would otherwise fail as busy under concurrency.
///
/// # Errors
/// SeaORM's, if the pool gives no connection or `BEGIN` fails.
/// # Cancel safety
/// Dropped half-way, the transaction is rolled back and its connection goes back to the pool clean.
pub async fn begin(db: &DatabaseConnection) -> Result<Transaction, DbErr> {
    begin_with_options(db, TransactionOptions::default(), Arc::default()).await
}

/// As [`begin`], with options of the caller's own, and what was found out through its connection a moment ago.
pub(crate) async fn begin_with_options(
    db: &DatabaseConnection,
    options: TransactionOptions,
    schema_cache: Arc<SchemaCache>,
) -> Result<Transaction, DbErr> {
    let server_version = version(db).await;
    let state = State::of_pool(db.is_mock_connection(), schema_cache, server_version);
    let inner = own::begin(db, options).await?;
    Ok(Transaction {
        session: Session::new(inner, Turn::default(), state),
    })
}

/// A SeaORM transaction, usable wherever one is, that also carries the signals of its events, and captures every typed INSERT, UPDATE
/// and DELETE on a captured table that is run on it, whoever built it: as a [`Connection`](crate::Connection) does.
///
/// Dropped without a commit it is rolled back, and signals nothing. It dereferences to SeaORM's own transaction, so a function
/// that takes `&DatabaseTransaction` takes it too, and captured writes in there are still guarded; other statements there are SeaORM's
/// alone, and not captured.
///
/// Run one write at a time in it. A captured write keeps other statements waiting until it is done; only a generic write, whose
/// statement is SeaORM's, cannot.
#[derive(Debug)]
#[must_use = "a transaction that is dropped is rolled back"]
pub struct Transaction {
    session: Box<Session>,
}

/// A nested transaction that nobody has taken yet. Dropped, it is rolled back while it is still its turn: in this order.
struct Begun {
    nested: DatabaseTransaction,
    turn: OwnedMutexGuard<()>,
}

impl Transaction {
    pub(crate) fn session(&self) -> &Session {
        &self.session
    }

    /// Commits, then wakes the relays of the events written in it. A nested one hands its signals to its parent instead.
    ///
    /// # Errors
    /// [`Error::Retryable`](crate::Error) inside the `DbErr` if a captured write was dropped half-way in it, or the database has rolled it
    /// back: nothing was committed. SeaORM's own error if `COMMIT` failed. A wakeup that fails is logged, never returned.
    /// # Cancel safety
    /// Not cancel safe: dropped while `COMMIT` is pending, it may or may not have happened, as with any transaction.
    pub async fn commit(mut self) -> Result<(), DbErr> {
        // First, as a statement whose caller is gone may still be under way, and end the transaction.
        let turn = self.session.turn().await;
        if let Err(spoiled) = self.session.check_commit() {
            // What the server still holds must not stay open; that it may be gone already is what the error says.
            if let Ok(inner) = self.session.end() {
                let _ = inner.rollback().await;
            }
            return Err(spoiled);
        }
        let state = Arc::clone(self.session.state());
        self.session.end()?.commit().await?;
        drop(turn);
        let signalled = std::mem::take(&mut *state.signals());
        match &state.parent {
            Some(parent) => parent.signals().join(signalled),
            None => signalled.send().await,
        }
        Ok(())
    }

    /// Rolls back; signals nothing.
    ///
    /// # Errors
    /// SeaORM's own, if `ROLLBACK` failed.
    /// # Cancel safety
    /// Dropped half-way, the transaction is rolled back all the same.
    pub async fn rollback(mut self) -> Result<(), DbErr> {
        let _turn = self.session.turn().await;
        self.session.end()?.rollback().await
    }

    /// Begins a nested transaction, which is undone if nobody takes it.
    ///
    /// SeaORM's own beginning survives neither being dropped nor a failure: it rolls back outer transactions and leaves their
    /// handles in autocommit.
    async fn nest<F>(&self, begin: impl FnOnce(Arc<DatabaseTransaction>) -> F + Send) -> Result<Self, DbErr>
    where
        F: Future<Output = Result<DatabaseTransaction, DbErr>> + Send + 'static,
    {
        let turn = self.session.turn().await;
        self.session.check()?;
        let beginning = begin(Arc::clone(self.session.inner()));
        let state = Arc::clone(self.session.state());
        let Begun { nested, turn } = own::uncut(async move {
            let begun = beginning.await;
            if begun.is_err() {
                state.spoil(Spoiled::FailedBegin);
            }
            Ok(Begun { nested: begun?, turn })
        })
        .await?;
        drop(turn);
        let state = State::nested_in(Arc::clone(self.session.state()));
        Ok(Self {
            session: Session::new(nested, self.session.shared_turn(), state),
        })
    }
}

/// Runs `callback` in a transaction; commits if it succeeds, else rolls back.
pub(crate) async fn run_in<X, F, T, E>(transaction: X, callback: F) -> Result<T, TransactionError<E>>
where
    X: TransactionSession + Send,
    F: for<'c> FnOnce(&'c X) -> Pin<Box<dyn Future<Output = Result<T, E>> + Send + 'c>> + Send,
    T: Send,
    E: std::fmt::Display + std::fmt::Debug + Send,
{
    match callback(&transaction).await {
        Ok(value) => {
            transaction.commit().await.map_err(TransactionError::Connection)?;
            Ok(value)
        }
        Err(error) => {
            transaction
                .rollback()
                .await
                .map_err(TransactionError::Connection)?;
            Err(TransactionError::Transaction(error))
        }
    }
}

impl Deref for Transaction {
    type Target = DatabaseTransaction;

    fn deref(&self) -> &DatabaseTransaction {
        self.session.inner()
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

#[async_trait::async_trait]
impl TransactionTrait for Transaction {
    type Transaction = Self;

    async fn begin(&self) -> Result<Self, DbErr> {
        self.nest(|inner| async move { inner.begin().await }).await
    }
    async fn begin_with_config(
        &self,
        isolation_level: Option<IsolationLevel>,
        access_mode: Option<AccessMode>,
    ) -> Result<Self, DbErr> {
        self.nest(move |inner| async move { inner.begin_with_config(isolation_level, access_mode).await })
            .await
    }
    async fn begin_with_options(&self, options: TransactionOptions) -> Result<Self, DbErr> {
        self.nest(move |inner| async move { inner.begin_with_options(options).await })
            .await
    }
    async fn transaction<F, T, E>(&self, callback: F) -> Result<T, TransactionError<E>>
    where
        F: for<'c> FnOnce(&'c Self) -> Pin<Box<dyn Future<Output = Result<T, E>> + Send + 'c>> + Send,
        T: Send,
        E: std::fmt::Display + std::fmt::Debug + Send,
    {
        let nested = self.begin().await.map_err(TransactionError::Connection)?;
        run_in(nested, callback).await
    }
    async fn transaction_with_config<F, T, E>(
        &self,
        callback: F,
        isolation_level: Option<IsolationLevel>,
        access_mode: Option<AccessMode>,
    ) -> Result<T, TransactionError<E>>
    where
        F: for<'c> FnOnce(&'c Self) -> Pin<Box<dyn Future<Output = Result<T, E>> + Send + 'c>> + Send,
        T: Send,
        E: std::fmt::Display + std::fmt::Debug + Send,
    {
        let nested = self
            .begin_with_config(isolation_level, access_mode)
            .await
            .map_err(TransactionError::Connection)?;
        run_in(nested, callback).await
    }
}
