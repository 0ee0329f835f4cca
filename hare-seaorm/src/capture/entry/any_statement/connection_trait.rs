//! Implements `ConnectionTrait` for the library's connection types, so that they capture sea-query
//! statements regardless of which code built them.

use sea_orm::{
    ConnectionTrait, DbBackend, DbErr, ExecResult, QueryResult, Statement, StatementBuilder,
};

use super::capturing_connection::{CapturingConnection, ReturnKind};
use crate::capture::engine::run::Handled;
use crate::capture::engine::uncaptured::StatementOutput;
use crate::capture::entry::unprepared::announce;
use crate::connection::{CallbackConn, Connection, Transaction, downcast_statement};

/// Implements `ConnectionTrait` for `$connection`.
///
/// Raw SQL runs uncaptured on the connection that the method `$inner` returns.
///
/// A sea-query statement goes to [`CapturingConnection::run`], on the wrapper that the function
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
                self.$inner().execute_raw(statement).await
            }

            async fn execute_unprepared(&self, sql: &str) -> Result<ExecResult, DbErr> {
                announce($capturing(self).conn(), sql).await;
                self.$inner().execute_unprepared(sql).await
            }

            async fn query_one_raw(
                &self,
                statement: Statement,
            ) -> Result<Option<QueryResult>, DbErr> {
                self.$inner().query_one_raw(statement).await
            }

            async fn query_all_raw(&self, statement: Statement) -> Result<Vec<QueryResult>, DbErr> {
                self.$inner().query_all_raw(statement).await
            }

            async fn execute<S: StatementBuilder>(
                &self,
                statement: &S,
            ) -> Result<ExecResult, DbErr> {
                let capturing = $capturing(self);
                match capturing
                    .run(downcast_statement(statement), ReturnKind::ExecResult)
                    .await?
                {
                    Handled::Captured(StatementOutput::Result(result)) => Ok(result),
                    _ => capturing.conn().execute(statement).await,
                }
            }

            async fn query_one<S: StatementBuilder>(
                &self,
                statement: &S,
            ) -> Result<Option<QueryResult>, DbErr> {
                let capturing = $capturing(self);
                match capturing
                    .run(downcast_statement(statement), ReturnKind::Rows)
                    .await?
                {
                    Handled::Captured(StatementOutput::Rows(rows)) => Ok(rows.into_iter().next()),
                    _ => capturing.conn().query_one(statement).await,
                }
            }

            async fn query_all<S: StatementBuilder>(
                &self,
                statement: &S,
            ) -> Result<Vec<QueryResult>, DbErr> {
                let capturing = $capturing(self);
                match capturing
                    .run(downcast_statement(statement), ReturnKind::Rows)
                    .await?
                {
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
