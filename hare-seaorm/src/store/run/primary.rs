//! Keeps a query from reading a replica or a former primary.
//!
//! After a switchover, a pool can have connections to both servers. The old one rejects writes, but
//! answers queries from its last state. A copy of events would take such an empty page for its end.
//! Tested in `tests/subscriptions/start.rs`, and with real servers in `tests/faults/`.
//!
//! # Proxies that split reads from writes
//!
//! On PostgreSQL, [`with_label`] adds the hint that keeps Pgpool-II on the primary, at no cost. A
//! relay detects other splits with a probe when it starts, and whenever a key check cannot see its
//! own claim. It then logs a warning, and *pins* its queries by running them in transactions.
//! [MaxScale] sends those to the primary, and so does ProxySQL with `transaction_persistent`.
//! `tests/databases/proxies.rs` and `tests/databases/pgpool.rs` test this on PostgreSQL only.
//!
//! [MaxScale]: https://mariadb.com/docs/maxscale/maxscale-use-cases/readwrite-split-router-usage/routing-statements-with-maxscales-readwrite-split-router

use std::sync::Arc;
use std::sync::atomic::Ordering;

use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement};

use super::{Store, reconnect_to_primary, with_label};
use crate::connection::Conn;
use crate::error::Error;

/// Returns a row on a read-only MariaDB or MySQL server
/// (<https://dev.mysql.com/doc/refman/8.4/en/server-system-variables.html#sysvar_read_only>).
/// It compares text, because MariaDB 12 reports a name such as `ON`, which is 0 as a number.
const MYSQL_READ_ONLY: &str = "SELECT 1 AS one FROM DUAL \
    WHERE CAST(@@read_only AS CHAR) NOT IN ('0', 'OFF')\
    \n  OR CAST(@@innodb_read_only AS CHAR) NOT IN ('0', 'OFF')";

/// Pgpool-II also balances the reads of a transaction, until the first write. A volatile function
/// counts as one: <https://www.pgpool.net/docs/latest/en/html/runtime-config-load-balancing.html>.
pub(super) const POSTGRES_PIN: &str = "SELECT pg_catalog.random()";

/// Returns a row on a standby. Pgpool-II would send the volatile `pg_is_in_recovery()` to the
/// primary. `in_hot_standby` is new in PostgreSQL 14.
const POSTGRES_STANDBY: &str = "SELECT 1 AS one \
    WHERE COALESCE(current_setting('in_hot_standby', true), \
    current_setting('transaction_read_only')) = 'on'";

const PROBING: &str = "checking where reads go";

const REMEDY: &str = "connect to the primary, or make the proxy send all of \
    this pool's statements there (Pgpool-II: `database_redirect_preference_list`, or for a relay \
    alone `allow_sql_comments = off`; ProxySQL: a query rule for the user; MaxScale: a \
    `readconnroute` service for the primary; Galera: one node)";

impl Store {
    /// Returns a copy whose queries are pinned. The original is not affected.
    pub(in crate::store) fn pinned(&self) -> Self {
        Self {
            has_split_reads: Arc::new(true.into()),
            ..self.clone()
        }
    }

    /// Warns if a replica answers this store's queries, and pins them if that helps.
    pub(crate) async fn detect_split_reads(&self) -> Result<(), Error> {
        let Some(probe) = routing_statement(self.backend()) else {
            return Ok(());
        };
        if !self.bounded().exists(PROBING, probe.clone()).await? {
            return Ok(());
        }
        if self.pinned().exists(PROBING, probe).await? {
            self.warn_of_replica();
        } else {
            self.record_split_reads();
        }
        Ok(())
    }

    /// Pins the queries of this store and its copies. Warns the first time.
    pub(in crate::store) fn record_split_reads(&self) {
        if !self.has_split_reads.swap(true, Ordering::Relaxed) {
            self.warn_of_replica();
        }
    }

    pub(in crate::store) fn warn_of_replica(&self) {
        tracing::warn!(
            name: "hare.database_unsafe",
            outbox = self.outbox, problem = replica_problem(),
            "this database can lose or reorder events"
        );
    }

    /// Returns a copy whose queries fail with [`Error::Retryable`] on a read-only server. Each
    /// query then takes a transaction and one more statement, except on SQLite.
    pub(crate) fn on_primary(&self) -> Self {
        Self {
            requires_primary: self.backend() != DbBackend::Sqlite,
            ..self.clone()
        }
    }

    /// Returns true on a PostgreSQL standby, and on a MariaDB or MySQL server with `read_only` or
    /// `innodb_read_only`. The latter identifies an Aurora reader:
    /// <https://repost.aws/knowledge-center/aurora-mysql-db-cluser-read-only-error>.
    pub(crate) async fn is_replica(&self) -> Result<bool, Error> {
        match replica_statement(self.backend()) {
            Some(statement) => self.exists("checking for a replica", statement).await,
            None => Ok(false),
        }
    }

    pub(super) async fn rows_from_primary(
        &self,
        during: &'static str,
        query: Statement,
    ) -> Result<Vec<QueryResult>, Error> {
        let probe = read_only_statement(self.backend());
        let probe = with_label("checking for the primary", probe);
        // The transaction keeps both statements on one connection.
        let rows = self.in_transaction(during, move |transaction| {
            Box::pin(async move {
                if transaction.query_one_raw(probe).await?.is_some() {
                    return Ok(None);
                }
                transaction.query_all_raw(query).await.map(Some)
            })
        });
        if let Some(rows) = rows.await? {
            return Ok(rows);
        }
        reconnect_to_primary(&self.db, self.outbox, during).await;
        Err(Error::retryable(
            during,
            format!("the database is read-only, so it may lack events; {REMEDY}"),
        ))
    }
}

/// Returns a warning if a replica answers a query on `conn`. The query has no hint for the primary,
/// because those of captured writes have none either.
pub(crate) async fn replica_warning(conn: Conn<'_>) -> Result<Option<String>, DbErr> {
    let Some(probe) = routing_statement(conn.backend()).filter(|_| !conn.is_mock()) else {
        return Ok(None);
    };
    let row = conn.query_one_raw(probe).await?;
    Ok(row.map(|_| replica_problem()))
}

fn replica_problem() -> String {
    format!(
        "reads are answered by a replica or a read-only server, whose data can be out of date for \
         relays and captured writes: {REMEDY}"
    )
}

/// Builds a query that a proxy routes like any other read, and that returns a row on a replica.
fn routing_statement(backend: DbBackend) -> Option<Statement> {
    match backend {
        DbBackend::Postgres => Some(Statement::from_string(backend, POSTGRES_STANDBY)),
        _ => replica_statement(backend),
    }
}

/// Builds a query that returns a row if the server is read-only. It needs no privilege.
fn read_only_statement(backend: DbBackend) -> Statement {
    let sql = match backend {
        DbBackend::MySql => MYSQL_READ_ONLY,
        // A standby also sets it: <https://www.postgresql.org/docs/current/hot-standby.html>
        _ => "SELECT 1 WHERE pg_catalog.current_setting('transaction_read_only') = 'on'",
    };
    Statement::from_string(backend, sql)
}

/// Builds a query that returns a row on a replica. SQLite has none. A read-only session on a
/// PostgreSQL primary does not count, because it still sees the writers' transactions.
fn replica_statement(backend: DbBackend) -> Option<Statement> {
    let sql = match backend {
        DbBackend::Postgres => "SELECT 1 AS one WHERE pg_is_in_recovery()",
        DbBackend::MySql => MYSQL_READ_ONLY,
        _ => return None,
    };
    Some(Statement::from_string(backend, sql))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::sql::table::tests::sql_of;

    fn probe(backend: DbBackend) -> String {
        sql_of(backend, |names| {
            let mut statements = vec![read_only_statement(names.backend)];
            statements.extend(replica_statement(names.backend));
            statements.extend(routing_statement(names.backend));
            statements
        })
    }

    #[test]
    fn reviewed_sql_postgres() {
        let sql = probe(DbBackend::Postgres);
        insta::assert_snapshot!(sql);
    }

    #[test]
    fn reviewed_sql_mysql() {
        let sql = probe(DbBackend::MySql);
        insta::assert_snapshot!(sql);
    }
}
