//! Retries a write whose transaction belongs to the library.

use futures_util::future::BoxFuture;
use sea_orm::{DbBackend, DbErr};

use super::citus::adapt;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::options::Code;
use crate::connection::{Conn, Kind};
use crate::error::ErrorClass;
use crate::logs::Chain;
use crate::transaction::{Written, atomic};

/// The maximum number of attempts at a write, including the first.
const MAX_ATTEMPTS: usize = 10;

/// Runs `write` atomically, and on a pool retries it after a deadlock or serialization failure.
///
/// Capture turns the caller's one statement into a transaction that takes more locks. The retries
/// hide the failures that those extra locks can cause.
///
/// Never retries on SQLite. Never retries if the entity has an `extend` function or a sink, because
/// that user code may have side effects that the rollback does not undo.
pub(super) async fn retry_deadlocks<T, W>(
    conn: Conn<'_>,
    entity: &AnyEntity,
    write: W,
) -> Result<T, DbErr>
where
    T: Send + 'static,
    W: for<'c> FnOnce(Conn<'c>) -> BoxFuture<'c, Result<Written<T>, DbErr>>
        + Clone
        + Send
        + 'static,
{
    let may_retry = conn.backend() != DbBackend::Sqlite && entity.code == Code::None;
    let is_retryable =
        move |error: &DbErr| may_retry && ErrorClass::of(error) == Some(ErrorClass::Retryable);
    retry_if(conn, is_retryable, write).await
}

/// Runs `write` atomically, and on a pool retries it while `is_retryable` accepts its error.
///
/// Makes at most [`MAX_ATTEMPTS`] attempts. Inside the caller's transaction it makes only one,
/// because only the caller can run that transaction again. An attempt that Citus rejects is always
/// [repeated](adapt), normally before it has run any user code.
pub(super) async fn retry_if<T, W>(
    conn: Conn<'_>,
    is_retryable: impl Fn(&DbErr) -> bool,
    write: W,
) -> Result<T, DbErr>
where
    T: Send + 'static,
    W: for<'c> FnOnce(Conn<'c>) -> BoxFuture<'c, Result<Written<T>, DbErr>>
        + Clone
        + Send
        + 'static,
{
    let mut attempt = 1;
    loop {
        let write = write.clone();
        match adapt(conn, move || atomic(conn, write.clone())).await {
            Err(error)
                if attempt < MAX_ATTEMPTS
                    && matches!(conn.kind(), Kind::Pool(_))
                    && is_retryable(&error) =>
            {
                tracing::debug!(
                    name: "hare.write_retried",
                    error = %Chain(&error),
                    "a write conflicted with another transaction and is retried"
                );
                attempt += 1;
            }
            result => return result,
        }
    }
}
