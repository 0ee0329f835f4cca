//! Detects that the database has rolled a transaction back because one of its statements failed.
//!
//! `COMMIT` does not report this reliably:
//!
//! - PostgreSQL aborts the transaction on any error, and turns its `COMMIT` into a successful
//!   `ROLLBACK` (<https://www.postgresql.org/docs/current/tutorial-transactions.html>).
//! - InnoDB rolls back on a deadlock, and on a lock wait timeout if so configured. Later statements
//!   autocommit (<https://dev.mysql.com/doc/refman/8.4/en/innodb-error-handling.html>).
//! - SQLite rolls back for `ON CONFLICT ROLLBACK`, `RAISE(ROLLBACK)` and some I/O errors. Later
//!   statements autocommit (<https://www.sqlite.org/lang_transaction.html>).
//!
//! The database is probed only if a statement failed, was cancelled, or may have run unobserved.
//!
//! Invariant: work that was rolled back is never reported as committed. Tested in
//! `tests/it/rolled_back.rs`.

use std::sync::OnceLock;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};

use parking_lot::Mutex;
use sea_orm::{ConnectionTrait, DatabaseTransaction, DbBackend, DbErr};

use crate::error::{Error, is_aborted};
use crate::logs::Chain;

/// Tracks the statements of a transaction and of its nested transactions.
///
/// A statement is *unconfirmed* until it is known to have left the transaction open.
#[derive(Debug, Default)]
pub(super) struct RollbackDetector {
    /// The number of statements that are running, were cancelled, or failed with an unknown effect.
    unconfirmed_statements: AtomicUsize,
    /// Whether the application has had access to the SeaORM transaction. Statements that run
    /// directly on it are not tracked.
    is_exposed: AtomicBool,
    /// The deepest level of nested transactions so far.
    max_depth: AtomicUsize,
    /// The error of the last statement, if it failed.
    last_error: Mutex<Option<DbErr>>,
    /// The error to return once the whole transaction is rolled back. This field is never set on
    /// PostgreSQL, where a rollback to a savepoint recovers an aborted transaction.
    rolled_back: OnceLock<DbErr>,
}

impl RollbackDetector {
    /// Records that statements may run on the transaction without being tracked.
    pub(super) fn mark_exposed(&self) {
        self.is_exposed.store(true, Relaxed);
    }

    pub(super) fn is_exposed(&self) -> bool {
        self.is_exposed.load(Relaxed)
    }

    /// Records that a transaction has begun at this nesting depth. The outermost one has depth 0.
    pub(super) fn record_depth(&self, depth: usize) {
        self.max_depth.fetch_max(depth, Relaxed);
    }

    pub(super) fn has_unconfirmed_statements(&self) -> bool {
        self.unconfirmed_statements.load(Relaxed) > 0
    }

    /// Returns true if the transaction may have been rolled back unnoticed, so that it needs a
    /// [probe](Self::probe).
    pub(super) fn is_in_doubt(&self) -> bool {
        self.has_unconfirmed_statements() || self.is_exposed()
    }

    /// Fails if the transaction is known to be rolled back.
    pub(super) fn check_not_rolled_back(&self) -> Result<(), DbErr> {
        self.rolled_back.get().cloned().map_or(Ok(()), Err)
    }

    /// Runs a statement, and remembers its error for the next [probe](Self::probe).
    ///
    /// The statement is counted as unconfirmed while it runs. It stays unconfirmed if it fails or
    /// is cancelled.
    pub(super) async fn track<T>(
        &self,
        statement: impl Future<Output = Result<T, DbErr>>,
    ) -> Result<T, DbErr> {
        self.unconfirmed_statements.fetch_add(1, Relaxed);
        let outcome = statement.await;
        match &outcome {
            // After one statement fails, PostgreSQL rejects all later ones with "current
            // transaction is aborted". Keep the first error in `last_error`, because it names the
            // real cause.
            Err(error) if is_aborted(error) => {}
            Err(error) => *self.last_error.lock() = Some(error.clone()),
            Ok(_) => {
                *self.last_error.lock() = None;
                self.confirm_statement();
            }
        }
        outcome
    }

    /// Records that a tracked statement has left the transaction open.
    pub(super) fn confirm_statement(&self) {
        self.unconfirmed_statements.fetch_sub(1, Relaxed);
    }

    /// Queries the database, and fails if it has rolled the transaction back. On MySQL and SQLite,
    /// a rolled-back transaction is also [replaced](Self::record_rollback) with an empty one.
    ///
    /// # Cancel safety
    /// This method is not cancel safe.
    pub(super) async fn probe(&self, transaction: &DatabaseTransaction) -> Result<(), DbErr> {
        self.check_not_rolled_back()?;
        let source = self.last_error.lock().clone();
        let rollback_error = Error::rolled_back(source);
        let is_open = match transaction.get_database_backend() {
            DbBackend::Postgres => {
                return match transaction.execute_unprepared("SELECT 1").await {
                    Err(error) if is_aborted(&error) => Err(rollback_error),
                    outcome => outcome.map(drop),
                };
            }
            DbBackend::MySql => {
                // Outside a transaction the savepoint is discarded at once, so `RELEASE` fails.
                let sql = "SAVEPOINT hare_probe; RELEASE SAVEPOINT hare_probe";
                transaction.execute_unprepared(sql).await.is_ok()
            }
            _ => !reopen_on_sqlite(transaction).await,
        };
        if !is_open {
            self.record_rollback(transaction, rollback_error).await;
        }
        self.check_not_rolled_back()
    }

    /// Records that MySQL or SQLite has rolled the transaction back, and opens a replacement
    /// transaction, which the library never commits.
    ///
    /// Without the replacement, statements that the application runs directly on the SeaORM
    /// transaction would autocommit.
    ///
    /// sqlx implements nested transactions as savepoints, which the rollback has discarded, so this
    /// method recreates them. Without them, rolling back a nested transaction would fail, and sqlx
    /// would lose track of the nesting depth.
    pub(super) async fn record_rollback(&self, transaction: &DatabaseTransaction, error: DbErr) {
        self.rolled_back.get_or_init(|| error);
        let savepoints = (1..=self.max_depth.load(Relaxed))
            .map(|depth| format!("; SAVEPOINT _sqlx_savepoint_{depth}"));
        // `ROLLBACK` first: on MySQL, `BEGIN` would commit a transaction that is still open.
        let sql = format!("ROLLBACK; BEGIN{}", String::from_iter(savepoints));
        log_rollback_failure(transaction.execute_unprepared(&sql).await.map(drop));
    }
}

/// Begins an empty transaction if SQLite has already rolled `transaction` back. Returns true if a
/// new transaction was begun. Returns false if `transaction` is still open or the database is not
/// SQLite.
///
/// Call it before rolling back through sqlx. SQLite rejects `ROLLBACK` if no transaction is open.
/// sqlx would then still count the transaction as open, and the pooled connection could never begin
/// another one.
pub(super) async fn reopen_on_sqlite(transaction: &DatabaseTransaction) -> bool {
    if transaction.get_database_backend() != DbBackend::Sqlite {
        return false;
    }
    // `BEGIN` is expected to fail while the transaction is still open.
    transaction.execute_unprepared("BEGIN").await.is_ok()
}

/// Logs the error of a failed rollback, so that the caller can return the error that caused the
/// rollback instead.
pub(crate) fn log_rollback_failure(result: Result<(), DbErr>) {
    if let Err(error) = result {
        tracing::warn!(
            name: "hare.rollback_failed",
            error = %Chain(&error),
            "failed to roll back a transaction; the database rolls it back when the connection closes"
        );
    }
}
