//! The pool as a [`Store`](crate::store::Store) uses it: on SQLite, each write reserves the pool.

use futures_util::future::BoxFuture;
use sea_orm::{
    ConnectionTrait, DatabaseConnection, DbBackend, DbErr, ExecResult, QueryResult, Statement,
};

use crate::connection::reservation::Reserve;
use crate::forward::forward_async;

/// A pool whose writes are not cancel safe. Use it in a task that runs to completion.
///
/// Every executed statement counts as a write, and so does a query that has `RETURNING`.
#[derive(Debug, Clone)]
pub(in crate::store) struct StorePool {
    pub(in crate::store) db: DatabaseConnection,
    pub(in crate::store) reserve: Reserve,
}

impl StorePool {
    fn write(&self, statement: Statement) -> BoxFuture<'_, Result<ExecResult, DbErr>> {
        Box::pin(async move {
            match self.reserve.acquire(&self.db).await? {
                Some(reservation) => reservation.run(|db| db.execute_raw(statement)).await,
                None => self.db.execute_raw(statement).await,
            }
        })
    }

    fn rows(&self, statement: Statement) -> BoxFuture<'_, Result<Vec<QueryResult>, DbErr>> {
        Box::pin(async move {
            if statement.sql.contains("RETURNING")
                && let Some(reservation) = self.reserve.acquire(&self.db).await?
            {
                return reservation.run(|db| db.query_all_raw(statement)).await;
            }
            self.db.query_all_raw(statement).await
        })
    }

    fn first_row(&self, statement: Statement) -> BoxFuture<'_, Result<Option<QueryResult>, DbErr>> {
        Box::pin(async move { Ok(self.rows(statement).await?.into_iter().next()) })
    }
}

impl ConnectionTrait for StorePool {
    fn get_database_backend(&self) -> DbBackend {
        self.db.get_database_backend()
    }

    forward_async! {
        fn execute_raw(&self, statement: Statement) -> Result<ExecResult, DbErr> {
            self.write(statement)
        }

        // The store uses this method only for session settings.
        fn execute_unprepared<'s>(&self, sql: &'s str) -> Result<ExecResult, DbErr> {
            self.db.execute_unprepared(sql)
        }

        fn query_one_raw(&self, statement: Statement) -> Result<Option<QueryResult>, DbErr> {
            self.first_row(statement)
        }

        fn query_all_raw(&self, statement: Statement) -> Result<Vec<QueryResult>, DbErr> {
            self.rows(statement)
        }
    }
}
