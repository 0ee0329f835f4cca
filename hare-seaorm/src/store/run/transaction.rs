//! The transactions of a [`Store`]: READ COMMITTED, without JIT compilation, and with the timeouts
//! that the server enforces. No setting outlives its transaction.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::BoxFuture;
use sea_orm::{ConnectionTrait, DatabaseTransaction, DbBackend, DbErr};

use super::Store;
use super::pool::StorePool;
use super::primary::POSTGRES_PIN;
use crate::connection::{Conn, SessionDefaults, begin_reserved, log_rollback_failure};
use crate::logs::Chain;

/// The upper bound of [`Limits::idle`], which also applies without a deadline.
const MAX_IDLE_TIME: Duration = Duration::from_secs(30);

/// The timeouts that the server enforces in a transaction, and the server that may run it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    /// See [`Deadline::server_timeout`](super::deadline::Deadline::server_timeout).
    pub(super) statement: Option<Duration>,
    /// How long a PostgreSQL server with JIT waits for the commit of a single statement. A frozen
    /// relay would otherwise keep its locks. A migration would wait for them, and writers for it.
    pub(super) idle: Option<Duration>,
    /// Whether a proxy must be made to send the reads to the [primary](super::primary).
    pub(super) pins_primary: bool,
}

impl Store {
    /// Returns the limits for a single statement of the operation `during`.
    pub(super) fn limits(&self, during: &'static str) -> Limits {
        let deadline = self.deadline.as_ref();
        Limits {
            statement: deadline.and_then(|it| it.server_timeout(self.backend(), during)),
            idle: Some(deadline.map_or(MAX_IDLE_TIME, |it| it.timeout.min(MAX_IDLE_TIME))),
            pins_primary: self.has_split_reads.load(Ordering::Relaxed),
        }
    }
}

/// Runs `work` in a READ COMMITTED transaction without JIT compilation. Commits if it succeeds, and
/// rolls back if it fails.
pub(super) async fn read_committed<T>(
    pool: &StorePool,
    defaults: SessionDefaults,
    limits: Limits,
    work: impl for<'t> FnOnce(&'t DatabaseTransaction) -> BoxFuture<'t, Result<T, DbErr>>,
) -> Result<T, DbErr> {
    let mut options = Conn::new(&pool.db).read_committed().transaction_options();
    let is_pinned = limits.pins_primary && pool.db.get_database_backend() == DbBackend::Postgres;
    // A pinned statement needs the limit on idle time, which it would not need in autocommit mode.
    let has_settings = defaults.has_jit || is_pinned;
    if has_settings {
        // SeaORM would set the level in a round trip of its own.
        options.isolation_level = None;
    }
    let (transaction, _guard) = begin_reserved(&pool.db, pool.reserve, options).await?;
    let outcome = async {
        if has_settings {
            transaction.execute_unprepared(&without_jit(limits)).await?;
        }
        if is_pinned {
            transaction.execute_unprepared(POSTGRES_PIN).await?;
        }
        match limits.statement {
            Some(timeout) => with_server_timeout(&transaction, timeout, work).await,
            None => work(&transaction).await,
        }
    }
    .await;
    match outcome {
        Ok(_) => transaction.commit().await?,
        Err(_) => log_rollback_failure(transaction.rollback().await),
    }
    outcome
}

/// Returns the first statements of a transaction on a PostgreSQL server with JIT.
fn without_jit(limits: Limits) -> String {
    let settings = "SET TRANSACTION ISOLATION LEVEL READ COMMITTED; SET LOCAL jit = off";
    match limits.idle.map(|idle| idle.as_millis()) {
        Some(idle) => format!("{settings}; SET LOCAL idle_in_transaction_session_timeout = {idle}"),
        None => settings.to_owned(),
    }
}

/// Runs `work` with a timeout that the server enforces: `statement_timeout` on PostgreSQL, and
/// `lock_wait_timeout` on MySQL. Not for SQLite.
async fn with_server_timeout<T>(
    transaction: &DatabaseTransaction,
    timeout: Duration,
    work: impl for<'t> FnOnce(&'t DatabaseTransaction) -> BoxFuture<'t, Result<T, DbErr>>,
) -> Result<T, DbErr> {
    if transaction.get_database_backend() == DbBackend::Postgres {
        let set = format!("SET LOCAL statement_timeout = {}", timeout.as_millis());
        transaction.execute_unprepared(&set).await?;
        return work(transaction).await;
    }
    // MySQL has no `SET LOCAL`, so save the session's setting and restore it afterwards. If the
    // relay's deadline cancels this future, the restore is skipped. That is safe, because the
    // deadline also closes the connection.
    let set = format!(
        "SET @hare_lock_wait = @@lock_wait_timeout, SESSION lock_wait_timeout = {}",
        timeout.as_secs()
    );
    transaction.execute_unprepared(&set).await?;
    let outcome = work(transaction).await;
    let restored = transaction
        .execute_unprepared("SET SESSION lock_wait_timeout = @hare_lock_wait")
        .await;
    // If both `work` and the restore failed, return the error from `work` and log the other.
    if let (Err(_), Err(error)) = (&outcome, &restored) {
        tracing::debug!(
            name: "hare.lock_timeout_not_restored",
            error = %Chain(error),
            "failed to restore the session's lock wait timeout"
        );
    }
    outcome.and_then(|value| restored.map(|_| value))
}
