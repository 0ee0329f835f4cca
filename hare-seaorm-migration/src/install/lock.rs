//! The lock that lets one process at a time apply a migration.
//!
//! The migration runs on the connection that holds the lock, so a pool of one is enough. Processes
//! of different releases must exclude each other, so the lock's key and name never change.

use sea_orm_migration::sea_orm::{
    ConnectionTrait, DatabaseConnection, DatabaseTransaction, DbBackend, DbErr, IsolationLevel,
    SqliteTransactionMode, Statement, TransactionOptions, TransactionTrait,
};

/// The key of PostgreSQL's advisory lock.
const POSTGRES_KEY: i64 = i64::from_be_bytes(*b"hare_mig");

/// The name of MySQL's lock. Names are shared by the whole server, and limited to 64 characters
/// (<https://dev.mysql.com/doc/refman/8.4/en/locking-functions.html>).
const MYSQL_NAME: &str = "LEFT(CONCAT('hare_migration.', DATABASE()), 64)";

/// The longest wait for MySQL's lock, in seconds. MariaDB has no value for an unlimited wait.
const MYSQL_MAX_WAIT: u32 = 24 * 60 * 60;

/// A transaction that holds the lock.
///
/// On MySQL, DDL commits the transaction, so the lock belongs to the session. Dropping this value
/// does not release it: always call [`release`](Self::release).
pub(super) struct MigrationLock(DatabaseTransaction);

impl MigrationLock {
    /// Begins a transaction and waits for the lock.
    pub(super) async fn acquire(db: &DatabaseConnection) -> Result<Self, DbErr> {
        let backend = db.get_database_backend();
        let options = TransactionOptions {
            // At a stricter level, the snapshot would predate the previous holder's commit.
            isolation_level: (backend == DbBackend::Postgres)
                .then_some(IsolationLevel::ReadCommitted),
            access_mode: None,
            // On SQLite, the database's write lock is the lock.
            sqlite_transaction_mode: Some(SqliteTransactionMode::Immediate),
        };
        let transaction = db.begin_with_options(options).await?;
        match backend {
            DbBackend::Postgres => {
                let sql = format!("SELECT pg_advisory_xact_lock({POSTGRES_KEY})");
                transaction.execute_unprepared(&sql).await?;
            }
            DbBackend::MySql => lock_mysql_session(&transaction).await?,
            _ => {}
        }
        Ok(Self(transaction))
    }

    pub(super) fn transaction(&self) -> &DatabaseTransaction {
        &self.0
    }

    /// Commits if `result` is `Ok`, rolls back otherwise, and releases the lock. Returns the first
    /// error.
    pub(super) async fn release(self, mut result: Result<(), DbErr>) -> Result<(), DbErr> {
        let transaction = self.0;
        if transaction.get_database_backend() == DbBackend::MySql {
            // The next holder must see the record, so the transaction ends first. SeaORM's `commit`
            // would return the connection to the pool.
            let end = if result.is_ok() { "COMMIT" } else { "ROLLBACK" };
            let unlock = format!("DO RELEASE_LOCK({MYSQL_NAME})");
            let ended = transaction.execute_unprepared(end).await.map(drop);
            let unlocked = transaction.execute_unprepared(&unlock).await.map(drop);
            result = result.and(ended).and(unlocked);
        }
        if result.is_ok() {
            transaction.commit().await
        } else {
            result.and(transaction.rollback().await)
        }
    }
}

async fn lock_mysql_session(transaction: &DatabaseTransaction) -> Result<(), DbErr> {
    let sql = format!("SELECT GET_LOCK({MYSQL_NAME}, {MYSQL_MAX_WAIT})");
    let query = Statement::from_string(DbBackend::MySql, sql);
    if let Some(row) = transaction.query_one_raw(query).await?
        && row.try_get_by_index::<Option<i64>>(0)? == Some(1)
    {
        return Ok(());
    }
    Err(DbErr::Migration(
        "cannot lock `hare_migration`, because the wait timed out or was interrupted: call \
         `install` again when the other process has finished"
            .to_owned(),
    ))
}
