//! Implements `ConnectionTrait` for the library's connection types, so that they capture sea-query
//! statements regardless of which code built them.
//!
//! Raw SQL, DDL and custom `StatementBuilder`s run uncaptured if they pass [`check_raw`]. Any other
//! statement goes to [`CapturingConnection::run`], and runs uncaptured if that returns
//! [`Handled::Passthrough`].

use futures_util::future::BoxFuture;
use sea_orm::{
    ConnectionTrait, DbBackend, DbErr, ExecResult, QueryResult, Statement, StatementBuilder,
};

use super::capturing_connection::{CapturingConnection, ReturnKind};
use super::raw::{check_raw, check_script, checks_raw_sql};
use crate::capture::engine::run::Handled;
use crate::capture::engine::uncaptured::StatementOutput;
use crate::capture::sql::{Script, session_prefix_len};
use crate::capture::triggers::session::RawContext;
use crate::connection::{CallbackConn, Conn, Connection, Kind, Transaction, downcast_statement};
use crate::forward::forward_async;

type DbFuture<'a, T> = BoxFuture<'a, Result<T, DbErr>>;

/// Defines a function that runs a raw statement, with the context headers for any capture triggers.
macro_rules! raw_function {
    ($name:ident -> $output:ty) => {
        fn $name(db: CapturingConnection<'_>, statement: Statement) -> DbFuture<'_, $output> {
            Box::pin(async move {
                let conn = db.conn();
                check_raw(conn, &statement.sql).await?;
                let Some(context) = RawContext::of(conn, &statement.sql) else {
                    return conn.$name(statement).await;
                };
                let result = context.around(conn, statement, |conn, statement| {
                    Box::pin(async move { conn.$name(statement).await })
                });
                result.await
            })
        }
    };
}

raw_function!(execute_raw -> ExecResult);
raw_function!(query_one_raw -> Option<QueryResult>);
raw_function!(query_all_raw -> Vec<QueryResult>);

fn execute_unprepared<'a>(db: CapturingConnection<'a>, sql: &'a str) -> DbFuture<'a, ExecResult> {
    Box::pin(async move {
        let conn = db.conn();
        let prefix_len = unchecked_prefix_len(conn, sql);
        if prefix_len.is_none() {
            check_raw(conn, sql).await?;
        }
        let Some(context) = RawContext::of(conn, sql) else {
            return run_script(conn, sql, prefix_len).await;
        };
        let result = context.around(
            conn,
            (sql.to_owned(), prefix_len),
            |conn, (sql, prefix_len)| {
                Box::pin(async move { run_script(conn, &sql, prefix_len).await })
            },
        );
        result.await
    })
}

/// Returns the length of the [statements](session_prefix_len) that have to run before the rest of
/// `sql` can be checked, if there are any.
fn unchecked_prefix_len(conn: Conn<'_>, sql: &str) -> Option<usize> {
    let is_in_transaction = matches!(conn.kind(), Kind::CapturingTransaction(_));
    if conn.backend() != DbBackend::Postgres || !is_in_transaction || !checks_raw_sql(conn) {
        return None;
    }
    let len = session_prefix_len(sql);
    (len > 0 && !Script::of(sql, conn.backend()).is_inert()).then_some(len)
}

/// Runs `sql`. If it has a prefix, the rest is checked in between.
async fn run_script(
    conn: Conn<'_>,
    sql: &str,
    prefix_len: Option<usize>,
) -> Result<ExecResult, DbErr> {
    let (prefix, rest) = sql.split_at(prefix_len.unwrap_or(0));
    if !prefix.is_empty() {
        conn.execute_unprepared(prefix).await?;
        check_script(conn, rest).await?;
    }
    conn.execute_unprepared(rest).await
}

fn execute<'a, S: StatementBuilder>(
    db: CapturingConnection<'a>,
    statement: &'a S,
) -> DbFuture<'a, ExecResult> {
    Box::pin(async move {
        let Some(data) = downcast_statement(statement) else {
            return execute_raw(db, db.conn().backend().build(statement)).await;
        };
        match db.run(data, ReturnKind::ExecResult).await? {
            Handled::Captured(StatementOutput::Result(result)) => Ok(result),
            _ => db.conn().execute(statement).await,
        }
    })
}

fn query_one<'a, S: StatementBuilder>(
    db: CapturingConnection<'a>,
    statement: &'a S,
) -> DbFuture<'a, Option<QueryResult>> {
    Box::pin(async move {
        let Some(data) = downcast_statement(statement) else {
            return query_one_raw(db, db.conn().backend().build(statement)).await;
        };
        match db.run(data, ReturnKind::Rows).await? {
            Handled::Captured(StatementOutput::Rows(rows)) => Ok(rows.into_iter().next()),
            _ => db.conn().query_one(statement).await,
        }
    })
}

fn query_all<'a, S: StatementBuilder>(
    db: CapturingConnection<'a>,
    statement: &'a S,
) -> DbFuture<'a, Vec<QueryResult>> {
    Box::pin(async move {
        let Some(data) = downcast_statement(statement) else {
            return query_all_raw(db, db.conn().backend().build(statement)).await;
        };
        match db.run(data, ReturnKind::Rows).await? {
            Handled::Captured(StatementOutput::Rows(rows)) => Ok(rows),
            _ => db.conn().query_all(statement).await,
        }
    })
}

/// Implements `ConnectionTrait` for `$connection`. The method `$inner` returns the connection that
/// it wraps, and the function `$capturing` converts it to a [`CapturingConnection`].
macro_rules! impl_connection_trait {
    ($connection:ty, $inner:ident, $capturing:expr) => {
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

            forward_async! {
                fn execute_raw(&self, statement: Statement) -> Result<ExecResult, DbErr> {
                    execute_raw($capturing(self), statement)
                }
                fn query_one_raw(&self, statement: Statement)
                    -> Result<Option<QueryResult>, DbErr>
                {
                    query_one_raw($capturing(self), statement)
                }
                fn query_all_raw(&self, statement: Statement) -> Result<Vec<QueryResult>, DbErr> {
                    query_all_raw($capturing(self), statement)
                }
                fn execute_unprepared<'life1>(&self, sql: &'life1 str)
                    -> Result<ExecResult, DbErr>
                {
                    execute_unprepared($capturing(self), sql)
                }
                fn execute<'life1, S: StatementBuilder>(&self, statement: &'life1 S)
                    -> Result<ExecResult, DbErr>
                {
                    execute($capturing(self), statement)
                }
                fn query_one<'life1, S: StatementBuilder>(&self, statement: &'life1 S)
                    -> Result<Option<QueryResult>, DbErr>
                {
                    query_one($capturing(self), statement)
                }
                fn query_all<'life1, S: StatementBuilder>(&self, statement: &'life1 S)
                    -> Result<Vec<QueryResult>, DbErr>
                {
                    query_all($capturing(self), statement)
                }
            }
        }
    };
}

impl_connection_trait!(Connection, plain, CapturingConnection::by_table);
impl_connection_trait!(Transaction, session, CapturingConnection::by_table);
impl_connection_trait!(CallbackConn<'_>, conn, CapturingConnection::by_table);
impl_connection_trait!(CapturingConnection<'_>, conn, Clone::clone);
