//! The pool as a [`Store`](crate::store::Store) uses it: on SQLite, each write reserves the pool.

use sea_orm::{
    ConnectionTrait, DatabaseConnection, DbBackend, DbErr, ExecResult, QueryResult, Statement,
};

use crate::connection::reservation::Reserve;

/// A pool whose writes are not cancel safe. Use it in a task that runs to completion.
///
/// Every executed statement counts as a write, and so does a query that has `RETURNING`.
#[derive(Debug, Clone)]
pub(in crate::store) struct StorePool {
    pub(in crate::store) db: DatabaseConnection,
    pub(in crate::store) reserve: Reserve,
}

#[async_trait::async_trait]
impl ConnectionTrait for StorePool {
    fn get_database_backend(&self) -> DbBackend {
        self.db.get_database_backend()
    }

    async fn execute_raw(&self, statement: Statement) -> Result<ExecResult, DbErr> {
        match self.reserve.acquire(&self.db).await? {
            Some(reservation) => reservation.run(|db| db.execute_raw(statement)).await,
            None => self.db.execute_raw(statement).await,
        }
    }

    /// The store uses this method only for session settings.
    async fn execute_unprepared(&self, sql: &str) -> Result<ExecResult, DbErr> {
        self.db.execute_unprepared(sql).await
    }

    async fn query_one_raw(&self, statement: Statement) -> Result<Option<QueryResult>, DbErr> {
        Ok(self.query_all_raw(statement).await?.into_iter().next())
    }

    async fn query_all_raw(&self, statement: Statement) -> Result<Vec<QueryResult>, DbErr> {
        if statement.sql.contains("RETURNING")
            && let Some(reservation) = self.reserve.acquire(&self.db).await?
        {
            return reservation.run(|db| db.query_all_raw(statement)).await;
        }
        self.db.query_all_raw(statement).await
    }
}
