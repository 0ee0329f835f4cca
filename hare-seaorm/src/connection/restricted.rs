//! A capturing connection for one user of SeaORM's role-based access control.

use std::fmt::{Debug, Display};

use sea_orm::rbac::RbacUserId;
use sea_orm::{
    AccessMode, ConnectionTrait, DbBackend, DbErr, ExecResult, IsolationLevel, QueryResult,
    RestrictedConnection, Statement, StatementBuilder, TransactionError, TransactionOptions,
    TransactionSession, TransactionTrait,
};

use super::pool::Connection;
use super::transaction::{Transaction, commit_if_ok, impl_transaction_trait};

/// A [`Connection`] or [`Transaction`] that enforces one user's RBAC permissions.
///
/// It is the capturing equivalent of SeaORM's `RestrictedConnection`. Create one with
/// [`Connection::restricted_for`].
///
/// Permissions are checked only for the caller's statements. They are not checked for the
/// statements that capture adds (reading and locking rows, and writing events), or for those of an
/// entity's `extend` function or sink. As in SeaORM, raw SQL is rejected.
#[doc(alias = "RBAC", alias = "RestrictedConnection")]
#[derive(Debug)]
pub struct Restricted<C> {
    pub(super) inner: C,
    /// SeaORM's connection for the same user. It only checks permissions and rejects raw SQL.
    pub(super) user: RestrictedConnection,
}

impl Connection {
    /// Returns a connection that is restricted to the permissions of `user`.
    ///
    /// Load the RBAC rules with `DatabaseConnection::load_rbac` before you pass the pool to
    /// [`Connection::new`].
    ///
    /// # Errors
    /// Returns [`DbErr::RbacError`] if no rules are loaded.
    pub fn restricted_for(&self, user: RbacUserId) -> Result<Restricted<Self>, DbErr> {
        Ok(Restricted {
            user: self.plain().restricted_for(user)?,
            inner: self.clone(),
        })
    }
}

impl Restricted<Transaction> {
    /// Commits the transaction.
    ///
    /// # Errors
    /// Returns the same errors as [`Transaction::commit`].
    ///
    /// # Cancel safety
    /// Same as [`Transaction::commit`].
    pub async fn commit(self) -> Result<(), DbErr> {
        self.inner.commit().await
    }

    /// Rolls back the transaction.
    ///
    /// # Errors
    /// Returns the same errors as [`Transaction::rollback`].
    ///
    /// # Cancel safety
    /// Same as [`Transaction::rollback`].
    pub async fn rollback(self) -> Result<(), DbErr> {
        self.inner.rollback().await
    }
}

#[async_trait::async_trait]
impl<C: ConnectionTrait> ConnectionTrait for Restricted<C> {
    fn get_database_backend(&self) -> DbBackend {
        self.inner.get_database_backend()
    }
    fn support_returning(&self) -> bool {
        self.inner.support_returning()
    }
    fn is_mock_connection(&self) -> bool {
        self.inner.is_mock_connection()
    }
    // Raw SQL goes to SeaORM's `RestrictedConnection`, which rejects it with its own error.
    async fn execute_raw(&self, statement: Statement) -> Result<ExecResult, DbErr> {
        self.user.execute_raw(statement).await
    }
    async fn execute_unprepared(&self, sql: &str) -> Result<ExecResult, DbErr> {
        self.user.execute_unprepared(sql).await
    }
    async fn query_one_raw(&self, statement: Statement) -> Result<Option<QueryResult>, DbErr> {
        self.user.query_one_raw(statement).await
    }
    async fn query_all_raw(&self, statement: Statement) -> Result<Vec<QueryResult>, DbErr> {
        self.user.query_all_raw(statement).await
    }
    async fn execute<S: StatementBuilder>(&self, statement: &S) -> Result<ExecResult, DbErr> {
        self.user.user_can_run(statement)?;
        self.inner.execute(statement).await
    }
    async fn query_one<S: StatementBuilder>(
        &self,
        statement: &S,
    ) -> Result<Option<QueryResult>, DbErr> {
        self.user.user_can_run(statement)?;
        self.inner.query_one(statement).await
    }
    async fn query_all<S: StatementBuilder>(
        &self,
        statement: &S,
    ) -> Result<Vec<QueryResult>, DbErr> {
        self.user.user_can_run(statement)?;
        self.inner.query_all(statement).await
    }
}

#[async_trait::async_trait]
impl TransactionSession for Restricted<Transaction> {
    async fn commit(self) -> Result<(), DbErr> {
        self.commit().await
    }
    async fn rollback(self) -> Result<(), DbErr> {
        self.rollback().await
    }
}

impl<C: TransactionTrait<Transaction = Transaction> + Send> Restricted<C> {
    /// Runs an async closure in a transaction that is restricted to the same user. Commits if the
    /// closure returns `Ok`, and rolls back if it returns `Err`.
    ///
    /// # Errors
    /// Returns the same errors as [`Connection::transaction_async`].
    ///
    /// # Cancel safety
    /// Same as [`Connection::transaction_async`].
    pub async fn transaction_async<F, T, E>(&self, callback: F) -> Result<T, TransactionError<E>>
    where
        F: for<'c> AsyncFnOnce(&'c Restricted<Transaction>) -> Result<T, E> + Send,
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
        F: for<'c> AsyncFnOnce(&'c Restricted<Transaction>) -> Result<T, E> + Send,
        T: Send,
        E: Display + Debug + Send,
    {
        let transaction = self.begin_with_config(isolation_level, access_mode).await?;
        let outcome = callback(&transaction).await;
        commit_if_ok(transaction, outcome).await
    }

    /// Begins a transaction that is restricted to the same user.
    async fn start_transaction(
        &self,
        options: TransactionOptions,
    ) -> Result<Restricted<Transaction>, DbErr> {
        Ok(Restricted {
            inner: self.inner.begin_with_options(options).await?,
            user: self.user.clone(),
        })
    }
}

impl_transaction_trait!(
    Self::Transaction = Restricted<Transaction>,
    impl<C> TransactionTrait for Restricted<C> where C: TransactionTrait<Transaction = Transaction> + Send
);
