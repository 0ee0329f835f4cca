//! Keeps a query from reading a former primary.
//!
//! After a switchover, a pool can have connections to both servers. The old one rejects writes, but
//! answers queries from its last state. A copy of events would take such an empty page for its end.
//! Tested in `tests/it/subscriptions/start.rs`, and with real servers in `tests/faults/`.

use sea_orm::{ConnectionTrait, DbBackend, QueryResult, Statement};

use super::{Store, reconnect_to_primary, with_label};
use crate::error::Error;

impl Store {
    /// Returns a copy whose queries fail with [`Error::Retryable`] on a read-only server. Each
    /// query then takes a transaction and one more statement, except on SQLite.
    pub(in crate::store) fn on_primary(&self) -> Self {
        Self {
            requires_primary: self.backend() != DbBackend::Sqlite,
            ..self.clone()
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
        // <https://dev.mysql.com/doc/refman/8.4/en/server-system-variables.html#sysvar_read_only>
        DbBackend::MySql => "SELECT 1 FROM DUAL WHERE @@global.read_only",
        // A standby also sets it: <https://www.postgresql.org/docs/current/hot-standby.html>
        _ => "SELECT 1 WHERE pg_catalog.current_setting('transaction_read_only') = 'on'",
    };
    Statement::from_string(backend, sql)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::sql::table::tests::sql_of;

    fn probe(backend: DbBackend) -> String {
        sql_of(backend, |names| vec![read_only_statement(names.backend)])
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
