//! Runs a write and its events atomically: in a new transaction on a pool, or in a savepoint inside
//! the caller's transaction.

use futures_util::TryFutureExt;
use futures_util::future::BoxFuture;
use sea_orm::{ConnectionTrait, DbErr};

use super::savepoint::Savepoint;
use crate::connection::attribution::keeping_facts;
use crate::connection::{Conn, ExclusiveConn, Kind, KnownLastId, attribution, in_new_transaction};
use crate::error::Error;
use crate::wakeup::SignalBatch;

/// The result of a write, with the wakeup signals for the events that it wrote.
#[derive(Debug)]
pub(crate) struct Written<T> {
    pub(crate) value: T,
    pub(crate) signals: SignalBatch,
}

impl<T> Written<T> {
    /// Wraps the result of a write that has no events to signal.
    pub(crate) fn without_events(value: T) -> Self {
        Self {
            value,
            signals: SignalBatch::default(),
        }
    }

    /// [Delivers](deliver_signals) the signals, and returns the value.
    async fn finish(self, conn: Conn<'_>) -> Result<T, DbErr> {
        deliver_signals(conn, self.signals).await?;
        Ok(self.value)
    }
}

/// The reason why the work of [`atomic_or_undo`] is rolled back.
#[derive(Debug)]
pub(crate) enum Abort<U> {
    Error(DbErr),
    /// Nothing has failed, but the work must not take effect.
    Undo(U),
}

impl<U> From<DbErr> for Abort<U> {
    fn from(error: DbErr) -> Self {
        Self::Error(error)
    }
}

impl<U> From<Error> for Abort<U> {
    fn from(error: Error) -> Self {
        Self::Error(error.into())
    }
}

/// Runs `work` so that either all of its writes are kept or none are.
///
/// On a pool, `work` runs in a new transaction and its signals are sent after the commit. In a
/// transaction, it runs in a savepoint and its signals are [deferred](deliver_signals).
///
/// # Cancel safety
/// The effect of cancellation depends on the connection:
///
/// - On a pool, the transaction is rolled back in the background, unless its commit has started.
/// - A [`crate::Transaction`] becomes rollback-only.
/// - In a plain transaction (any other kind), an error is logged, because the library cannot
///   prevent the commit.
pub(crate) async fn atomic<T, W>(conn: Conn<'_>, work: W) -> Result<T, DbErr>
where
    T: Send + 'static,
    W: for<'c> FnOnce(Conn<'c>) -> BoxFuture<'c, Result<Written<T>, DbErr>> + Send + 'static,
{
    let result = atomic_or_undo(conn, move |conn| Box::pin(work(conn).err_into()));
    let Ok::<T, !>(value) = result.await?;
    Ok(value)
}

/// Like [`atomic`], for work that can ask to be [undone](Abort::Undo). The inner error is the
/// reason that it gave.
pub(crate) async fn atomic_or_undo<T, U, W>(conn: Conn<'_>, work: W) -> Result<Result<T, U>, DbErr>
where
    T: Send + 'static,
    U: Send + 'static,
    W: for<'c> FnOnce(Conn<'c>) -> BoxFuture<'c, Result<Written<T>, Abort<U>>> + Send + 'static,
{
    let write = async move {
        if let Kind::Pool(pool) = conn.kind() {
            let captures_statements = conn.captures_statements();
            let options = conn.transaction_options();
            let result = in_new_transaction(pool, conn.reserve(), options, move |transaction| {
                work(
                    Conn::from_write_transaction(transaction)
                        .with_statement_capture(captures_statements),
                )
            })
            .await;
            return match result {
                Ok(written) => written.finish(conn).await.map(Ok),
                Err(Abort::Error(error)) => Err(error),
                Err(Abort::Undo(reason)) => Ok(Err(reason)),
            };
        }
        let exclusive = ExclusiveConn::acquire(conn).await?;
        let last_id = KnownLastId::default();
        let conn = exclusive.conn().tracking_last_id(&last_id);
        let savepoint = keeping_facts(Savepoint::open(&exclusive)).await?;
        let result = async { Ok(work(conn).await?.finish(conn).await?) }.await;
        match result {
            // A failed release rolls back only on PostgreSQL, which keeps no facts.
            Ok(value) => (keeping_facts(savepoint.release()).await).map(|()| Ok(value)),
            Err(Abort::Error(cause)) => Err(savepoint.roll_back(cause).await),
            Err(Abort::Undo(reason)) => savepoint.discard().await.map(|()| Err(reason)),
        }
    };
    attribution::as_library(write).await
}

/// Runs `work` without a transaction or savepoint. `work` must write with a single statement, which
/// is atomic by itself.
///
/// In a transaction, this function still takes exclusive access. Without that access, the statement
/// could run inside the savepoint of a concurrent captured write, and be rolled back with it.
/// Signals are handled as in [`atomic`].
///
/// # Cancel safety
/// If cancelled, the statement takes effect completely or not at all, but its signals may be lost.
pub(crate) async fn in_one_statement<T, W>(conn: Conn<'_>, work: W) -> Result<T, DbErr>
where
    T: Send + 'static,
    W: for<'c> FnOnce(Conn<'c>) -> BoxFuture<'c, Result<Written<T>, DbErr>> + Send,
{
    let write = async {
        let exclusive = ExclusiveConn::acquire(conn).await?;
        let conn = exclusive.conn();
        work(conn).await?.finish(conn).await
    };
    attribution::as_library(write).await
}

/// Sends the wakeup signals for written events, or arranges for them to be sent at the commit.
///
/// - On a pool the events are already committed, so the signals are sent immediately.
/// - A [`crate::Transaction`] stores them and sends them after its commit.
/// - In any other transaction, the library cannot see the commit. It runs the statement, if any,
///   that each wakeup's `in_transaction` method returns. An example is `NOTIFY`, which PostgreSQL
///   delivers at the commit. Without a statement, relays find the events by polling.
pub(crate) async fn deliver_signals(conn: Conn<'_>, signals: SignalBatch) -> Result<(), DbErr> {
    match conn.kind() {
        Kind::Pool(_) => attribution::as_application(signals.send()).await,
        Kind::CapturingTransaction(session) => session.defer_signals(signals),
        _ => {
            for statement in signals.statements(conn.backend()) {
                conn.execute_raw(statement).await?;
            }
        }
    }
    Ok(())
}
