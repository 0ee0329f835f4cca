//! The statement methods of `ConnectionTrait` as data, so that one function can run them all.

use futures_util::future::BoxFuture;
use sea_orm::{ConnectionTrait, DatabaseTransaction, DbErr, ExecResult, QueryResult, Statement};

/// A call of one of the methods.
pub(super) enum Request {
    Execute(Statement),
    ExecuteUnprepared(String),
    QueryOne(Statement),
    QueryAll(Statement),
}

/// The output of a [`Request`].
pub(super) struct Response {
    /// `None` for a query.
    pub(super) result: Option<ExecResult>,
    pub(super) rows: Vec<QueryResult>,
}

impl Request {
    pub(super) fn sql_mut(&mut self) -> &mut String {
        match self {
            Self::Execute(statement) | Self::QueryOne(statement) | Self::QueryAll(statement) => {
                &mut statement.sql
            }
            Self::ExecuteUnprepared(sql) => sql,
        }
    }

    pub(super) async fn send(self, transaction: &DatabaseTransaction) -> Result<Response, DbErr> {
        let (mut result, mut rows) = (None, Vec::new());
        match self {
            Self::Execute(statement) => result = Some(transaction.execute_raw(statement).await?),
            Self::ExecuteUnprepared(sql) => {
                result = Some(transaction.execute_unprepared(&sql).await?)
            }
            Self::QueryOne(statement) => rows.extend(transaction.query_one_raw(statement).await?),
            Self::QueryAll(statement) => rows = transaction.query_all_raw(statement).await?,
        }
        Ok(Response { result, rows })
    }
}

type Running<'a, T = Response> = BoxFuture<'a, Result<T, DbErr>>;

pub(super) fn exec_result(response: Running<'_>) -> Running<'_, ExecResult> {
    let missing = || DbErr::Custom("internal error: a query has no result".to_owned());
    Box::pin(async move { response.await?.result.ok_or_else(missing) })
}

pub(super) fn optional_row(response: Running<'_>) -> Running<'_, Option<QueryResult>> {
    Box::pin(async { Ok(response.await?.rows.pop()) })
}

pub(super) fn rows(response: Running<'_>) -> Running<'_, Vec<QueryResult>> {
    Box::pin(async { Ok(response.await?.rows) })
}

/// Implements `ConnectionTrait` for `$connection`, whose method `run` runs a [`Request`].
/// `$session` converts a reference to it into a `&Session`. The caller must import this module and
/// the types in the signatures.
macro_rules! impl_connection_trait {
    ($connection:ty, $session:expr) => {
        impl sea_orm::ConnectionTrait for $connection {
            fn get_database_backend(&self) -> sea_orm::DbBackend {
                sea_orm::ConnectionTrait::get_database_backend(&**$session(self).inner())
            }
            fn support_returning(&self) -> bool {
                sea_orm::ConnectionTrait::support_returning(&**$session(self).inner())
            }
            fn is_mock_connection(&self) -> bool {
                $session(self).pool.is_mock
            }
            $crate::forward::forward_async! {
                fn execute_raw(&self, statement: Statement) -> Result<ExecResult, DbErr> {
                    request::exec_result(self.run(Request::Execute(statement)))
                }
                fn execute_unprepared<'s>(&self, sql: &'s str) -> Result<ExecResult, DbErr> {
                    request::exec_result(self.run(Request::ExecuteUnprepared(sql.to_owned())))
                }
                fn query_one_raw(&self, statement: Statement)
                    -> Result<Option<QueryResult>, DbErr>
                {
                    request::optional_row(self.run(Request::QueryOne(statement)))
                }
                fn query_all_raw(&self, statement: Statement) -> Result<Vec<QueryResult>, DbErr> {
                    request::rows(self.run(Request::QueryAll(statement)))
                }
            }
        }
    };
}
pub(super) use impl_connection_trait;
