//! Queries the database catalog, and retries if MariaDB omits a table from the result. On MySQL, a
//! write in the application's transaction uses a side connection (`side.rs`).
//!
//! Once a MariaDB transaction has used a table, it no longer waits for another table that is locked
//! by DDL such as `ALTER` or `RENAME`. Instead, `information_schema` omits the locked table with
//! its columns and keys. The only sign is warning 1684 (`ER_WARN_I_S_SKIPPED_TABLE`, raised in the
//! server's `sql/sql_show.cc`).
//!
//! Invariant: such an incomplete result is never used. Tested in
//! `tests/capture/schema_changes.rs` and `tests/history/tenants.rs`.

use std::time::Duration;

use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement, TryGetableMany};
use tokio::time::{Instant, sleep};

use super::conn::Conn;
use super::kind::Kind;
use super::session::Fact;
use super::visibility::Visibility;
use crate::error::Error;

/// How long to retry while a table is locked. The session that alters the table may itself be
/// waiting for this transaction, and the server cannot detect that deadlock.
const LOCKED_TABLE_TIMEOUT: Duration = Duration::from_secs(5);

const MAX_RETRY_DELAY: Duration = Duration::from_millis(250);

const ER_WARN_I_S_SKIPPED_TABLE: u32 = 1684;

/// How many tables a catalog query covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CatalogScope {
    /// Any row in the result proves that the table was not omitted.
    OneTable,
    /// Only the server's warnings show whether a table was omitted.
    ManyTables,
}

impl Conn<'_> {
    /// Like [`query_catalog`](Self::query_catalog), for a write that must not start the snapshot.
    pub(crate) async fn query_catalog_for_write(
        self,
        query: Statement,
        scope: CatalogScope,
    ) -> Result<Vec<QueryResult>, DbErr> {
        match self.query_aside(&query).await? {
            Some(rows) => Ok(rows),
            None => self.query_catalog(query, scope).await,
        }
    }

    /// Runs a catalog query on a side connection. Returns `None` if this connection has to run it.
    pub(crate) async fn query_aside(
        self,
        query: &Statement,
    ) -> Result<Option<Vec<QueryResult>>, DbErr> {
        self.query_aside_with(query, None).await
    }

    /// Like [`query_aside`](Self::query_aside). With a `visibility`, the query reads tables.
    #[cfg_attr(
        not(feature = "sqlx-mysql"),
        expect(unused_variables, reason = "only MySQL has side connections")
    )]
    pub(super) async fn query_aside_with(
        self,
        query: &Statement,
        visibility: Option<Visibility>,
    ) -> Result<Option<Vec<QueryResult>>, DbErr> {
        #[cfg(feature = "sqlx-mysql")]
        if let Kind::CapturingTransaction(session) = self.kind()
            && let Some(pool) = &session.pool().mysql
            && !session.pool().is_read_committed
        {
            return Box::pin(self.query_on_side(Some(pool), query, visibility)).await;
        } else if self.is_plain_on_mysql() {
            return Box::pin(self.query_on_side(None, query, visibility)).await;
        }
        Ok(None)
    }

    /// Records the value of [`SESSION_FINGERPRINT`](super::SESSION_FINGERPRINT).
    pub(crate) fn record_fingerprint(self, fingerprint: i64) {
        if let Some(facts) = self.locked_facts() {
            facts.insert(Fact::HasFingerprint(fingerprint));
        }
    }

    /// Runs a [catalog query](Self::query_catalog), and decodes each row by position. `T` is a
    /// tuple, or the type of the first column.
    pub(crate) async fn catalog_rows<T: TryGetableMany>(
        self,
        query: Statement,
        scope: CatalogScope,
    ) -> Result<Vec<T>, DbErr> {
        let rows = self.query_catalog(query, scope).await?;
        rows.iter()
            .map(|row| row.try_get_many_by_index::<T>())
            .collect()
    }

    /// Returns true if a [catalog query](Self::query_catalog) on one table finds a row.
    pub(crate) async fn catalog_has_row(self, query: Statement) -> Result<bool, DbErr> {
        let rows = self.query_catalog(query, CatalogScope::OneTable).await?;
        Ok(!rows.is_empty())
    }

    /// Runs a catalog query and returns its rows. Retries with backoff while MariaDB omits a table.
    ///
    /// # Errors
    /// Returns [`Error::Retryable`] if a table is still omitted after [`LOCKED_TABLE_TIMEOUT`].
    pub(crate) async fn query_catalog(
        self,
        mut query: Statement,
        scope: CatalogScope,
    ) -> Result<Vec<QueryResult>, DbErr> {
        // Only a MariaDB transaction can omit a table, so run the query just once on any other
        // backend or on a pool. Outside a transaction, MariaDB waits for a locked table instead.
        if self.backend() != DbBackend::MySql
            || matches!(self.kind(), Kind::Pool(_))
            || self.is_mock()
        {
            return self.query_all_raw(query).await;
        }
        if scope == CatalogScope::OneTable {
            let rows = self.query_all_raw(query.clone()).await?;
            if !rows.is_empty() {
                return Ok(rows);
            }
        }
        // Read the warnings in the same statement, or another task's statement on this transaction
        // could clear them first. MySQL ignores these comments, and never omits a table. See
        // <https://mariadb.com/kb/en/using-compound-statements-outside-of-stored-programs/>.
        query.sql = format!(
            "/*M! BEGIN NOT ATOMIC */ {} /*M! ; SHOW WARNINGS; END */",
            query.sql
        );
        let started_at = Instant::now();
        loop {
            let mut rows = self.query_all_raw(query.clone()).await?;
            let Some(warning) = take_skipped_table_warning(&mut rows)? else {
                return Ok(rows);
            };
            if started_at.elapsed() > LOCKED_TABLE_TIMEOUT {
                let reason = format!(
                    "{warning}; roll back and retry the transaction after that statement has finished"
                );
                return Err(Error::retryable("reading table definitions", reason).into());
            }
            tracing::debug!(
                name: "hare.schema_changing",
                error = warning,
                "another session is altering a table, reading its definition again"
            );
            // Sleeping for the elapsed time doubles the delay with each attempt.
            sleep(started_at.elapsed().min(MAX_RETRY_DELAY)).await;
        }
    }
}

/// Removes the output of `SHOW WARNINGS` from the end of `rows`. Returns the text of a warning
/// about an omitted table, if there is one.
fn take_skipped_table_warning(rows: &mut Vec<QueryResult>) -> Result<Option<String>, DbErr> {
    while let Some(warning) = rows.pop_if(|row| row.column_names() == ["Level", "Code", "Message"])
    {
        if warning.try_get_by_index::<u32>(1)? == ER_WARN_I_S_SKIPPED_TABLE {
            return warning.try_get_by_index(2);
        }
    }
    Ok(None)
}
