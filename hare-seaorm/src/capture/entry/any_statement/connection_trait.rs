//! Implements `ConnectionTrait` for the library's connection types, so that they capture sea-query
//! statements regardless of which code built them.

use sea_orm::{
    ConnectionTrait, DbBackend, DbErr, ExecResult, QueryResult, Statement, StatementBuilder,
};

use super::capturing_connection::{CapturingConnection, ReturnKind};
use crate::capture::engine::run::Handled;
use crate::capture::engine::uncaptured::StatementOutput;
use crate::capture::entry::unprepared::announce;
use crate::capture::triggers::session::RawContext;
use crate::connection::{CallbackConn, Connection, Transaction, downcast_statement};

/// Runs a raw statement on `$inner`, with the context headers for any capture triggers.
macro_rules! run_raw {
    ($capturing:expr, $inner:expr, $method:ident($statement:ident)) => {{
        let conn = $capturing.conn();
        let Some(context) = RawContext::of(conn, &$statement.sql) else {
            return $inner.$method($statement).await;
        };
        let result = context.around(conn, $statement, |conn, statement| {
            Box::pin(async move { conn.$method(statement).await })
        });
        result.await
    }};
}

/// Implements `ConnectionTrait` for `$connection`.
///
/// Raw SQL runs uncaptured on the connection that the method `$inner` returns. So do DDL and custom
/// `StatementBuilder`s, even if they write rows.
///
/// Any other statement goes to [`CapturingConnection::run`], on the wrapper that the function
/// `$capturing` creates from `self`. If `run` returns [`Handled::Passthrough`], the statement runs
/// uncaptured.
macro_rules! impl_connection_trait {
    ($connection:ty, $inner:ident, $capturing:expr) => {
        #[async_trait::async_trait]
        impl ConnectionTrait for $connection {
            fn get_database_backend(&self) -> DbBackend {
                self.$inner().get_database_backend()
            }

            fn support_returning(&self) -> bool {
                self.$inner().support_returning()
            }

            fn is_mock_connection(&self) -> bool {
                self.$inner().is_mock_connection()
            }

            async fn execute_raw(&self, statement: Statement) -> Result<ExecResult, DbErr> {
                run_raw!($capturing(self), self.$inner(), execute_raw(statement))
            }

            async fn execute_unprepared(&self, sql: &str) -> Result<ExecResult, DbErr> {
                let conn = $capturing(self).conn();
                announce(conn, sql).await;
                let Some(context) = RawContext::of(conn, sql) else {
                    return self.$inner().execute_unprepared(sql).await;
                };
                let result = context.around(conn, sql.to_owned(), |conn, sql| {
                    Box::pin(async move { conn.execute_unprepared(&sql).await })
                });
                result.await
            }

            async fn query_one_raw(
                &self,
                statement: Statement,
            ) -> Result<Option<QueryResult>, DbErr> {
                run_raw!($capturing(self), self.$inner(), query_one_raw(statement))
            }

            async fn query_all_raw(&self, statement: Statement) -> Result<Vec<QueryResult>, DbErr> {
                run_raw!($capturing(self), self.$inner(), query_all_raw(statement))
            }

            async fn execute<S: StatementBuilder>(
                &self,
                statement: &S,
            ) -> Result<ExecResult, DbErr> {
                let Some(data) = downcast_statement(statement) else {
                    let raw = self.get_database_backend().build(statement);
                    return self.execute_raw(raw).await;
                };
                let capturing = $capturing(self);
                match capturing.run(data, ReturnKind::ExecResult).await? {
                    Handled::Captured(StatementOutput::Result(result)) => Ok(result),
                    _ => capturing.conn().execute(statement).await,
                }
            }

            async fn query_one<S: StatementBuilder>(
                &self,
                statement: &S,
            ) -> Result<Option<QueryResult>, DbErr> {
                let Some(data) = downcast_statement(statement) else {
                    let raw = self.get_database_backend().build(statement);
                    return self.query_one_raw(raw).await;
                };
                let capturing = $capturing(self);
                match capturing.run(data, ReturnKind::Rows).await? {
                    Handled::Captured(StatementOutput::Rows(rows)) => Ok(rows.into_iter().next()),
                    _ => capturing.conn().query_one(statement).await,
                }
            }

            async fn query_all<S: StatementBuilder>(
                &self,
                statement: &S,
            ) -> Result<Vec<QueryResult>, DbErr> {
                let Some(data) = downcast_statement(statement) else {
                    let raw = self.get_database_backend().build(statement);
                    return self.query_all_raw(raw).await;
                };
                let capturing = $capturing(self);
                match capturing.run(data, ReturnKind::Rows).await? {
                    Handled::Captured(StatementOutput::Rows(rows)) => Ok(rows),
                    _ => capturing.conn().query_all(statement).await,
                }
            }
        }
    };
}

impl_connection_trait!(Connection, plain, CapturingConnection::by_table);
impl_connection_trait!(Transaction, session, CapturingConnection::by_table);
impl_connection_trait!(CallbackConn<'_>, conn, CapturingConnection::by_table);
impl_connection_trait!(CapturingConnection<'_>, conn, Clone::clone);
