//! Retries a write after a deadlock, or after it has matched other rows than it had locked.

use futures_util::future::BoxFuture;
use sea_orm::{DbBackend, DbErr};

use super::citus::adapt;
use super::scope::{Mismatch, Scope};
use super::write::Write;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::options::Code;
use crate::capture::data::table_name::TableName;
use crate::connection::{Conn, Kind};
use crate::error::ErrorClass;
use crate::logs::Chain;
use crate::transaction::{Written, atomic};

/// The maximum number of attempts at a write, including the first.
const MAX_ATTEMPTS: usize = 10;

/// Runs `attempt` at a write of `table` until it ends without a [`Mismatch`]. `attempt` must undo
/// its writes if it fails, so this also works inside the caller's transaction.
pub(super) async fn retry_mismatches<T, F: Future<Output = Result<T, DbErr>>>(
    table: &TableName,
    write: &Write,
    attempt: impl Fn(Scope) -> F,
) -> Result<T, DbErr> {
    let mut scope = Scope::first(write);
    let mut mismatches = 0;
    loop {
        let result = attempt(scope).await;
        let Some(mismatch) = result.as_ref().err().and_then(Mismatch::find) else {
            return result;
        };
        mismatches += 1;
        if mismatches == MAX_ATTEMPTS {
            return Err(mismatch.into_final_error(table).into());
        }
        log_retry(&mismatch);
        scope = mismatch.next;
    }
}

/// Runs `write` atomically, and on a pool retries it after a deadlock or serialization failure.
///
/// Capture turns the caller's one statement into a transaction that takes more locks. The retries
/// hide the failures that those extra locks can cause.
///
/// Never retries on SQLite. Never retries if the entity has an `extend` function or a sink, because
/// that user code may have side effects that the rollback does not undo. An attempt that Citus
/// rejects is always [repeated](adapt), normally before it has run any user code.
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
    let may_retry = matches!(conn.kind(), Kind::Pool(_))
        && conn.backend() != DbBackend::Sqlite
        && entity.code == Code::None;
    let mut attempt = 1;
    loop {
        let write = write.clone();
        match adapt(conn, move || atomic(conn, write.clone())).await {
            Err(error)
                if attempt < MAX_ATTEMPTS
                    && may_retry
                    && ErrorClass::of(&error) == Some(ErrorClass::Retryable) =>
            {
                log_retry(&error);
                attempt += 1;
            }
            result => return result,
        }
    }
}

fn log_retry(error: &(dyn std::error::Error + 'static)) {
    tracing::debug!(
        name: "hare.write_retried",
        error = %Chain(error),
        "a write was rolled back and is retried"
    );
}
