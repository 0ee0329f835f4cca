//! Retries a write after a deadlock, or after it has matched other rows than it had locked.

use sea_orm::{DbBackend, DbErr};

use super::citus::adapt;
use super::scope::{Failure, Mismatch, Next, Scope};
use crate::capture::data::{AnyEntity, Code, TableName};
use crate::connection::{Conn, Kind};
use crate::error::{ErrorClass, is_newer_than_snapshot};
use crate::logs::Chain;

/// The maximum number of attempts at a write, including the first.
const MAX_ATTEMPTS: usize = 10;

/// The circumstances of one attempt at a write.
#[derive(Debug, Clone, Copy)]
pub(super) struct Attempt {
    /// The scope that the previous attempt asks for.
    pub(super) scope: Option<Scope>,
    /// Whether the attempt has a transaction of its own.
    pub(super) is_on_pool: bool,
}

impl Attempt {
    /// Handles an `error` of the reads that follow a cascade.
    ///
    /// On MySQL, the foreign key lookup has started the snapshot, which cannot read a table that a
    /// migration has altered since. A new transaction can.
    pub(super) fn cascade_failure(self, error: DbErr) -> Failure {
        if self.is_on_pool && is_newer_than_snapshot(&error) {
            return Mismatch::followed_by(Next::StartOver);
        }
        error.into()
    }
}

/// Repeats a write of `table` on `conn` until it ends without a [`Mismatch`]. `run` must undo its
/// writes unless it succeeds, so this also works inside the caller's transaction.
pub(super) async fn retry_mismatches<T, F: Future<Output = Result<Result<T, Mismatch>, DbErr>>>(
    conn: Conn<'_>,
    table: &TableName,
    run: impl Fn(Attempt) -> F,
) -> Result<T, DbErr> {
    let is_on_pool = matches!(conn.kind(), Kind::Pool(_));
    let (mut scope, mut attempts) = (None, 0);
    loop {
        let mismatch = match run(Attempt { scope, is_on_pool }).await? {
            Ok(value) => return Ok(value),
            Err(mismatch) => mismatch,
        };
        attempts += 1;
        scope = match mismatch.next {
            Next::StartOver if attempts < MAX_ATTEMPTS => None,
            Next::RetryWith(scope) if attempts < MAX_ATTEMPTS => Some(scope),
            _ => return Err(mismatch.into_final_error(table).into()),
        };
        log_retry(&"the statement may have written other rows than were locked");
    }
}

/// Awaits `run`, an atomic write that emits events of `entities`. On a pool, repeats it after a
/// deadlock or serialization failure.
///
/// Capture turns the caller's one statement into a transaction that takes more locks. The retries
/// hide the failures that those extra locks can cause.
///
/// Never retries on SQLite. Never retries if an entity has an `extend` function or a sink, because
/// that user code may have side effects that the rollback does not undo. An attempt that Citus
/// rejects is always [repeated](adapt), normally before it has run any user code.
pub(super) async fn retry_deadlocks<T, F: Future<Output = Result<T, DbErr>>>(
    conn: Conn<'_>,
    entities: &[&AnyEntity],
    run: impl Fn() -> F,
) -> Result<T, DbErr> {
    let may_retry = matches!(conn.kind(), Kind::Pool(_))
        && conn.backend() != DbBackend::Sqlite
        && entities.iter().all(|entity| entity.code == Code::None);
    let mut attempt = 1;
    loop {
        match adapt(conn, &run).await {
            Err(error)
                if attempt < MAX_ATTEMPTS
                    && may_retry
                    && ErrorClass::of(&error) == Some(ErrorClass::Retryable) =>
            {
                log_retry(&Chain(&error));
                attempt += 1;
            }
            result => return result,
        }
    }
}

fn log_retry(error: &dyn std::fmt::Display) {
    tracing::debug!(
        name: "hare.write_retried",
        %error,
        "a write was rolled back and is retried"
    );
}
