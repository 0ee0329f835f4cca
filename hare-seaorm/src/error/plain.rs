//! Gives a database error of a captured write the form that it has without capture, so that
//! existing error handling and retry loops recognise it.
//!
//! Tested in `tests/databases/same_results/errors.rs`.

use std::any::Any;
use std::sync::{LazyLock, Weak};

use parking_lot::Mutex;
use sea_orm::DbErr;

use super::database::{is_interrupted, is_undecodable, lacks_temp_directory};
use super::{Error, is_conflict_or_lock_timeout};

/// The driver errors that were taken out of a retryable [`Error`], and that may still exist.
static UNWRAPPED: Mutex<Vec<Weak<dyn Any + Send + Sync>>> = Mutex::new(Vec::new());

/// How SeaORM runs a write, which determines the variant of its database errors.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PlainCall {
    /// With `execute`, which returns [`DbErr::Exec`].
    Execute,
    /// With `query_one` or `query_all`, which return [`DbErr::Query`].
    Query,
}

impl PlainCall {
    /// Returns the call for a write that does or does not return rows.
    pub(crate) fn returning_rows(returns_rows: bool) -> Self {
        if returns_rows {
            Self::Query
        } else {
            Self::Execute
        }
    }

    /// Converts the error of any statement of a captured write.
    ///
    /// An [`Error`] is replaced by its source if any statement could have failed in that way, as
    /// with a deadlock. An error that concerns the outbox stays an `Error`.
    ///
    /// SQLite's error for a missing temporary directory becomes an `Error`, which names the fix.
    /// The cause is usually the transaction or savepoint that capture adds.
    pub(crate) fn convert(self, error: DbErr) -> DbErr {
        if lacks_temp_directory(&error) {
            return Error::database("running a captured write", error).into();
        }
        let error = match Error::wrapped(&error) {
            Some(
                Error::Database { source, .. }
                | Error::Retryable {
                    source: Some(source),
                    ..
                },
            ) if is_conflict_or_lock_timeout(source) || is_interrupted(source) => {
                if is_conflict_or_lock_timeout(source) {
                    remember(source);
                }
                source.clone()
            }
            _ => error,
        };
        if driver_error(&error).is_none() || is_undecodable(&error) {
            return error;
        }
        match (self, error) {
            (Self::Execute, DbErr::Query(error)) => DbErr::Exec(error),
            (Self::Query, DbErr::Exec(error)) => DbErr::Query(error),
            (_, error) => error,
        }
    }
}

/// Returns what [`Error::find`] reports for a retryable error that was [converted](PlainCall).
/// Programs retry on that result, although the `DbErr` has no room for it.
pub(super) fn find_unwrapped(error: &DbErr) -> Option<&'static Error> {
    static CONFLICT: LazyLock<Error> = LazyLock::new(|| {
        let reason = "it conflicted with another transaction; roll back and retry the transaction";
        Error::retryable("a captured write", reason)
    });
    let wanted = driver_error(error)?;
    let unwrapped = UNWRAPPED.lock();
    (unwrapped.iter().any(|known| known.ptr_eq(&wanted))).then(|| &*CONFLICT)
}

fn remember(error: &DbErr) {
    let mut unwrapped = UNWRAPPED.lock();
    unwrapped.retain(|known| known.strong_count() > 0);
    unwrapped.extend(driver_error(error));
}

/// Returns the identity of the driver's error, which all clones of `error` share.
fn driver_error(error: &DbErr) -> Option<Weak<dyn Any + Send + Sync>> {
    match error {
        #[cfg(feature = "_sqlx")]
        DbErr::Exec(sea_orm::RuntimeErr::SqlxError(error))
        | DbErr::Query(sea_orm::RuntimeErr::SqlxError(error)) => {
            Some(std::sync::Arc::<sea_orm::sqlx::Error>::downgrade(error))
        }
        _ => None,
    }
}
