//! Makes work on a pooled connection safe to cancel.
//!
//! Some sqlx connections are corrupted if a future is dropped while its statement is in flight:
//!
//! - On PostgreSQL and MySQL, a cancelled `BEGIN` returns the connection to the pool with a
//!   transaction that sqlx does not track. The next user's writes are then never committed.
//! - On MySQL, sqlx reads the response to a cancelled statement as the response to the next one.
//!
//! The library therefore lets a spawned task complete such work if the caller is cancelled.
//!
//! The library's own transaction is rolled back if the caller is cancelled before the commit
//! starts. A `Transaction` lets a cancelled MySQL statement finish.

use std::future::poll_fn;
use std::mem::DropGuard;
use std::task::Poll;

use futures_util::future::BoxFuture;
use sea_orm::{
    AccessMode, DatabaseConnection, DatabaseTransaction, DbBackend, DbErr, RuntimeErr,
    SqliteTransactionMode, TransactionOptions, TransactionTrait,
};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tracing::Instrument;

use super::attribution;
use super::erased_output::{ErasedFuture, erase_output, restore_output};
use super::reservation::{ReservationGuard, Reserve};
use super::rollback::{log_rollback_failure, reopen_on_sqlite};
use crate::context::inherit_context;

/// Runs `work` in a spawned task and returns its result.
///
/// The task inherits the caller's tracing span, context headers and [`attribution`] (whether
/// statements count as the library's or the application's). A panic in the task is propagated to
/// the caller.
///
/// # Cancel safety
/// If cancelled, `work` still runs to completion and its result is dropped.
pub(crate) fn run_to_completion<T: Send + 'static>(
    work: impl Future<Output = Result<T, DbErr>> + Send + 'static,
) -> impl Future<Output = Result<T, DbErr>> {
    restore_output(run_in_task(erase_output(work)))
}

/// Spawns `work` and waits for it. Resumes its panic, and fails if the runtime shuts down first.
fn run_in_task(work: ErasedFuture<'static>) -> ErasedFuture<'static> {
    Box::pin(async {
        // With the channel, all tasks have one type. If the caller was cancelled, sending fails,
        // and the task drops the result under the inherited span, headers and attribution.
        let (sender, receiver) = oneshot::channel();
        let work: BoxFuture<'static, ()> = Box::pin(async { drop(sender.send(work.await)) });
        let task = tokio::spawn(inherit_context(attribution::inherit(work)).in_current_span());
        if let Err(error) = task.await
            && let Ok(panic) = error.try_into_panic()
        {
            std::panic::resume_unwind(panic);
        }
        receiver
            .await
            .unwrap_or_else(|_| Err(runtime_shutdown_error()))
    })
}

/// Like [`run_to_completion`], but spawns a task only if the caller is cancelled. That saves two
/// task switches. In exchange, `work` pauses while the caller is not polled.
pub(super) async fn finish_if_cancelled<T: Send + 'static>(work: BoxFuture<'static, T>) -> T {
    let runtime = Handle::current();
    let continue_in_task = move |work: BoxFuture<'static, T>| {
        let work: BoxFuture<'static, ()> = Box::pin(async move { drop(work.await) });
        runtime.spawn(inherit_context(attribution::inherit(work)).in_current_span());
    };
    hand_over_if_cancelled(work, continue_in_task).await
}

/// Runs `work`. If this future is dropped after its first poll, `take_over` gets the rest of it.
pub(super) async fn hand_over_if_cancelled<T>(
    work: BoxFuture<'static, T>,
    take_over: impl FnOnce(BoxFuture<'static, T>),
) -> T {
    // `None` once the work has finished or panicked, because it must not be polled again.
    let mut unfinished = DropGuard::new(Some(work), |work| work.map_or((), take_over));
    let polling = poll_fn(|context| {
        let Some(mut work) = unfinished.take() else {
            return Poll::Pending;
        };
        let poll = work.as_mut().poll(context);
        *unfinished = poll.is_pending().then_some(work);
        poll
    });
    polling.await
}

fn runtime_shutdown_error() -> DbErr {
    DbErr::Conn(RuntimeErr::Internal(
        "the runtime shut down during a statement".to_owned(),
    ))
}

/// Begins a transaction in a spawned task. If the caller is cancelled, `BEGIN` still completes and
/// the transaction is then rolled back.
pub(super) async fn begin_cancel_safe(
    pool: &DatabaseConnection,
    options: TransactionOptions,
) -> Result<DatabaseTransaction, DbErr> {
    let pool = pool.clone();
    run_to_completion(async move { begin_in_current_task(&pool, options).await }).await
}

/// Begins a transaction without spawning a task.
///
/// On SQLite the transaction is `IMMEDIATE`, unless it is read-only or `options` sets another mode.
/// A `DEFERRED` transaction that reads before it writes could fail with `SQLITE_BUSY`.
///
/// # Cancel safety
/// This function is not cancel safe. Call it inside [`run_to_completion`].
pub(crate) async fn begin_in_current_task(
    pool: &DatabaseConnection,
    mut options: TransactionOptions,
) -> Result<DatabaseTransaction, DbErr> {
    let is_read_only = options.access_mode == Some(AccessMode::ReadOnly);
    if pool.get_database_backend() == DbBackend::Sqlite && !is_read_only {
        options
            .sqlite_transaction_mode
            .get_or_insert(SqliteTransactionMode::Immediate);
    }
    pool.begin_with_options(options).await
}

/// Like [`begin_in_current_task`], but first reserves the pool as `reserve` says. Keep the guard
/// until the transaction has ended.
pub(crate) async fn begin_reserved(
    pool: &DatabaseConnection,
    reserve: Reserve,
    options: TransactionOptions,
) -> Result<(DatabaseTransaction, Option<ReservationGuard>), DbErr> {
    let Some(reservation) = reserve.acquire(pool).await? else {
        return Ok((begin_in_current_task(pool, options).await?, None));
    };
    let (transaction, guard) = reservation.begin().await?;
    Ok((transaction, Some(guard)))
}

/// Runs `work` in a new transaction, in a spawned task. Commits if `work` succeeds, and rolls back
/// if it fails.
///
/// # Cancel safety
/// If cancelled, the transaction is rolled back, unless its commit has already started. If `work`
/// has started, it runs to completion before the rollback. If it has not started, it is skipped.
pub(crate) async fn in_new_transaction<T, E, W>(
    pool: &DatabaseConnection,
    reserve: Reserve,
    options: TransactionOptions,
    work: W,
) -> Result<T, E>
where
    T: Send + 'static,
    E: From<DbErr> + Send + 'static,
    W: for<'t> FnOnce(&'t DatabaseTransaction) -> BoxFuture<'t, Result<T, E>> + Send + 'static,
{
    let pool = pool.clone();
    // This channel only detects cancellation, and nothing is sent on it. If the caller drops this
    // future, `_receiver` is dropped, and the task sees that the channel is closed.
    let (cancel_probe, _receiver) = oneshot::channel::<()>();
    run_to_completion(async move {
        let cancelled = || DbErr::Custom("the write was cancelled and rolled back".to_owned());
        let check_not_cancelled = || (!cancel_probe.is_closed()).ok_or_else(cancelled);
        let (transaction, _guard) = begin_reserved(&pool, reserve, options).await?;
        let outcome: Result<T, E> = async {
            check_not_cancelled()?;
            let value = work(&transaction).await?;
            check_not_cancelled()?;
            Ok(value)
        }
        .await;
        match outcome {
            Ok(_) => transaction.commit().await?,
            Err(_) => {
                reopen_on_sqlite(&transaction).await;
                log_rollback_failure(transaction.rollback().await);
            }
        }
        Ok(outcome)
    })
    .await?
}
