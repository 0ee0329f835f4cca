//! Checks the database driver and the settings of the server and the connection.

use sea_orm::{DbBackend, DbErr};

use super::catalog;
use super::checker::Checker;
use crate::check::finding::Finding;
use crate::check::report::Level;
use crate::connection;
use crate::store::check::engines;
use crate::store::run::primary;

impl Checker<'_> {
    /// Reports a problem if this crate's Cargo feature for the connection's database is disabled.
    pub(super) fn check_driver(&mut self) {
        if let Err(error) = connection::check_driver(self.conn.backend()) {
            self.add(Level::Problem, error.to_string());
        }
    }

    /// Reports an engine that the library is not tested on, and returns true if this is one.
    pub(super) async fn check_engine(&mut self) -> Result<bool, DbErr> {
        let Some(problem) = engines::problem(self.conn).await? else {
            return Ok(false);
        };
        self.add(Finding::UntestedEngine, problem);
        Ok(true)
    }

    /// Warns if a replica answers the reads of this connection, as is normal during a failover.
    pub(super) async fn check_read_routing(&mut self) -> Result<(), DbErr> {
        if let Some(warning) = primary::replica_warning(self.conn).await? {
            self.add(Level::Warning, warning);
        }
        Ok(())
    }

    /// Reports a problem if MariaDB or MySQL uses statement-based binary logging.
    ///
    /// Relays claim events by updating them under READ COMMITTED. InnoDB can only log writes at
    /// that isolation level in row format, so it rejects them if `binlog_format` is `STATEMENT`:
    /// <https://mariadb.com/docs/server/server-management/server-monitoring-logs/binary-log/binary-log-formats>.
    pub(super) async fn check_binlog_format(&mut self) -> Result<(), DbErr> {
        if self.conn.backend() == DbBackend::MySql
            && catalog::uses_statement_binlog(self.conn).await?
        {
            self.add(
                Level::Problem,
                "`binlog_format` is STATEMENT, so relays cannot claim events: set it to MIXED or \
                 ROW",
            );
        }
        Ok(())
    }

    /// Reports that a lock wait timeout ends a transaction, which only the library's own notices:
    /// <https://dev.mysql.com/doc/refman/8.4/en/innodb-error-handling.html>.
    pub(super) async fn check_rollback_on_timeout(&mut self) -> Result<(), DbErr> {
        if self.conn.backend() == DbBackend::MySql
            && self.is_plain_writer()
            && catalog::holds(self.conn, "@@innodb_rollback_on_timeout").await?
        {
            self.add(
                Finding::RollbackOnTimeout,
                "`innodb_rollback_on_timeout` is on, so a plain SeaORM transaction that continues \
                 after a lock wait timeout can commit a row without its event: turn it off, or \
                 write through a `hare_seaorm::Connection`",
            );
        }
        Ok(())
    }

    /// Adds a note if transactions read the catalog from their snapshot by default.
    pub(super) async fn note_catalog_snapshot(&mut self) -> Result<(), DbErr> {
        let condition = match self.conn.backend() {
            DbBackend::Postgres => {
                "current_setting('default_transaction_isolation') NOT LIKE 'read%'"
            }
            // MariaDB's catalog has no snapshots. It skips comments with a version of MySQL 8:
            // <https://mariadb.com/kb/en/comment-syntax/>.
            DbBackend::MySql => "FALSE /*!80000 OR @@transaction_isolation NOT LIKE 'READ%' */",
            _ => return Ok(()),
        };
        if catalog::holds(self.conn, condition).await? {
            self.add(
                Level::Note,
                "at the default isolation level, a transaction does not see foreign keys that are \
                 newer than its snapshot, so their cascades produce no events: use READ COMMITTED, \
                 or pause writers while a migration adds a cascading foreign key",
            );
        }
        Ok(())
    }
}
