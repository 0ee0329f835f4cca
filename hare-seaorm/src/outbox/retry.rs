//! Retries a write that has conflicted with another session.

use sea_orm::DbBackend;

use super::idempotency;
use crate::connection::{Conn, Kind};
use crate::error::Error;

/// The maximum number of attempts per call. It ends the retries if a conflict never clears, for
/// example because the idempotency key belongs to a row that this session cannot see.
const MAX_ATTEMPTS: usize = 32;

/// Runs `attempt` up to [`MAX_ATTEMPTS`] times, until it no longer conflicts with another session.
///
/// On any connection, it is retried if the event that held an idempotency key was deleted
/// concurrently. On a PostgreSQL or MySQL pool, it is also retried after a deadlock or a
/// serialization failure.
///
/// `attempt` must write nothing when it fails, because it may be run again.
pub(crate) async fn retry_on_conflict<T, F>(
    conn: Conn<'_>,
    attempt: impl Fn() -> F,
) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    // After a deadlock or a serialization failure, the whole transaction must be run again. The
    // library can do that only on a pool, where it controls the transaction. A busy SQLite file is
    // not retried, because the caller has already waited for the full timeout.
    let can_retry_transaction =
        matches!(conn.kind(), Kind::Pool(_)) && conn.backend() != DbBackend::Sqlite;
    // `is_retryable` also accepts a lock timeout, which is an `Error::Database`. Exclude it,
    // because the caller has already waited for the full timeout.
    let is_conflict = |error: &Error| match error {
        Error::Retryable { source, .. } => source.is_some(),
        Error::Integrity { .. } => error.is_retryable(),
        _ => false,
    };
    for _ in 1..MAX_ATTEMPTS {
        match attempt().await {
            Err(error) if idempotency::is_holder_deleted(&error) => {}
            Err(error) if can_retry_transaction && is_conflict(&error) => {}
            outcome => return outcome,
        }
    }
    attempt().await
}
