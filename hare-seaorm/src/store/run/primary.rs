//! Keeps a query from reading a former primary.
//!
//! After a switchover, a pool can have connections to both servers. The old one rejects writes, but
//! answers queries from its last state. A copy of events would take such an empty page for its end.
//! Tested in `tests/it/subscriptions/start.rs`, and with real servers in `tests/faults/`.

use sea_orm::{ConnectionTrait, DbBackend, QueryResult, Statement};

use super::{Store, reconnect_to_primary, with_label};
use crate::error::Error;

/// Returns a row on a read-only MariaDB or MySQL server
/// (<https://dev.mysql.com/doc/refman/8.4/en/server-system-variables.html#sysvar_read_only>).
/// It compares text, because MariaDB 12 reports a name such as `ON`, which is 0 as a number.
const MYSQL_READ_ONLY: &str = "SELECT 1 AS one FROM DUAL \
    WHERE CAST(@@read_only AS CHAR) NOT IN ('0', 'OFF')\
    \n  OR CAST(@@innodb_read_only AS CHAR) NOT IN ('0', 'OFF')";

impl Store {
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
        Err(Error::Retryable {
            what: during,
            reason: "the database is read-only, so it may lack events; connect to the primary"
                .to_owned(),
            source: None,
        })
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
