//! A capturing connection for one user of SeaORM's role-based access control.

use sea_orm::rbac::RbacUserId;
use sea_orm::{
    ConnectionTrait, DbBackend, DbErr, ExecResult, QueryResult, RestrictedConnection, Statement,
    StatementBuilder, TransactionOptions, TransactionSession, TransactionTrait,
};

use super::transaction::{Transaction, impl_transaction_trait};
use super::{Conn, Connection};

/// A [`Connection`], or a [`Transaction`] of one, that runs only what a user may run: what SeaORM's own `RestrictedConnection` is to a pool.
/// Made by [`Connection::restricted_for`].
///
/// Permissions are asked for the statements of the caller. What capturing them takes (reading and locking rows, writing events) needs none,
/// and neither does the code of a declaration. Raw SQL is refused, as SeaORM refuses it.
#[derive(Debug)]
pub struct Restricted<C> {
    inner: C,
    user: RestrictedConnection,
}

impl Connection {
    /// This connection for one user. The pool must have loaded its rules before it was given to [`Connection::new`].
    ///
    /// # Errors
    /// [`DbErr::RbacError`] if no rules are loaded (`DatabaseConnection::load_rbac`).
    pub fn restricted_for(&self, user: RbacUserId) -> Result<Restricted<Self>, DbErr> {
        Ok(Restricted {
            user: self.plain().restricted_for(user)?,
            inner: self.clone(),
        })
    }
}

impl<C: ConnectionTrait> Restricted<C> {
    pub(super) fn conn(&self) -> Conn<'_> {
        Conn::new(&self.inner).restricted_to(&self.user)
    }
}

impl Restricted<Transaction> {
    /// As [`Transaction::commit`].
    ///
    /// # Errors
    /// As [`Transaction::commit`].
    /// # Cancel safety
    /// As [`Transaction::commit`].
    pub async fn commit(self) -> Result<(), DbErr> {
        self.inner.commit().await
    }

    /// As [`Transaction::rollback`].
    ///
    /// # Errors
    /// As [`Transaction::rollback`].
    /// # Cancel safety
    /// As [`Transaction::rollback`].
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
    // Raw SQL goes to SeaORM's `RestrictedConnection`, which refuses it with its own error.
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
    async fn query_one<S: StatementBuilder>(&self, statement: &S) -> Result<Option<QueryResult>, DbErr> {
        self.user.user_can_run(statement)?;
        self.inner.query_one(statement).await
    }
    async fn query_all<S: StatementBuilder>(&self, statement: &S) -> Result<Vec<QueryResult>, DbErr> {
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

impl<C: TransactionTrait<Transaction = Transaction>> Restricted<C> {
    async fn start_transaction(&self, options: TransactionOptions) -> Result<Restricted<Transaction>, DbErr> {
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
