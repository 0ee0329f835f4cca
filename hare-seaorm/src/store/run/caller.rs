//! Runs statements in the application's transaction, on rows that relays change too.

use std::sync::atomic::{AtomicBool, Ordering};

use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement};

use crate::connection::{Conn, Visibility};
use crate::error::is_unknown_variable;

/// The prefix of a statement on MariaDB. MySQL ignores the comment.
///
/// With `innodb_snapshot_isolation`, MariaDB would roll the transaction back for locking a row that
/// a relay has changed since the snapshot. With `sql_safe_updates`, it would reject a `DELETE`
/// whose keys cover most of the table.
const PREFIX: &str =
    "/*M! SET STATEMENT innodb_snapshot_isolation = 0, sql_safe_updates = 0 FOR */ ";

/// [`PREFIX`] for the versions of MariaDB that lack the first setting.
const FALLBACK_PREFIX: &str = "/*M! SET STATEMENT sql_safe_updates = 0 FOR */ ";

/// The caller's transaction, without the settings of MariaDB that would make a statement fail.
pub(in crate::store) struct Caller<'a> {
    conn: Conn<'a>,
    needs_fallback_prefix: AtomicBool,
}

impl<'a> Caller<'a> {
    pub(in crate::store) fn new(conn: Conn<'a>) -> Self {
        Self {
            conn,
            needs_fallback_prefix: AtomicBool::new(false),
        }
    }

    pub(in crate::store) async fn rows(&self, query: Statement) -> Result<Vec<QueryResult>, DbErr> {
        self.run(query, |query| self.conn.query_all_raw(query))
            .await
    }

    /// Runs a query that locks no rows, [without starting the snapshot](Conn::outside_snapshot).
    pub(in crate::store) async fn unlocked_rows(
        &self,
        query: Statement,
        visibility: Visibility,
    ) -> Result<Vec<QueryResult>, DbErr> {
        let conn = self.conn.outside_snapshot(visibility);
        self.run(query, |query| conn.query_all_raw(query)).await
    }

    /// Runs a statement, and returns the number of rows that it has changed.
    pub(in crate::store) async fn execute(&self, change: Statement) -> Result<u64, DbErr> {
        let result = self.run(change, |change| self.conn.execute_raw(change));
        Ok(result.await?.rows_affected())
    }

    async fn run<T, F>(
        &self,
        statement: Statement,
        run: impl Fn(Statement) -> F,
    ) -> Result<T, DbErr>
    where
        F: Future<Output = Result<T, DbErr>>,
    {
        if self.conn.backend() != DbBackend::MySql {
            return run(statement).await;
        }
        let prefixed = |prefix| {
            let mut statement = statement.clone();
            statement.sql.insert_str(0, prefix);
            statement
        };
        if !self.needs_fallback_prefix.load(Ordering::Relaxed) {
            match run(prefixed(PREFIX)).await {
                Err(error) if is_unknown_variable(&error) => {
                    self.needs_fallback_prefix.store(true, Ordering::Relaxed);
                }
                result => return result,
            }
        }
        run(prefixed(FALLBACK_PREFIX)).await
    }
}
