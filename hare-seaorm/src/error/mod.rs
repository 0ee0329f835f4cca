//! The library's error types, and their conversion to and from SeaORM's [`DbErr`].
//!
//! *Captured writes* (writes that also emit change events) return [`DbErr`], so that existing call
//! sites do not have to change. An [`Error`] is wrapped as the source of [`DbErr::TryIntoErr`], the
//! only variant that can hold an arbitrary error. [`Error::find`] extracts the wrapped error. An
//! error that the write could also get without capture is not wrapped ([`PlainCall`]), and neither
//! is the [`refusal`] of raw SQL.
//!
//! Invariant: [`DbErr::sql_err`] returns `None` for a wrapped [`Error`], so a constraint violation
//! in the outbox is never mistaken for one in the user's table. Tested in `tests/it/error.rs`.

mod database;
mod missing_privilege;
mod missing_table;
mod plain;
mod refusal;

use std::any::Any;
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use sea_orm::{DbErr, RuntimeErr};
use uuid::Uuid;

pub(crate) use self::database::{
    CitusLimit, DEADLOCK_ROLLBACK_REASON, ErrorClass, ErrorLocation, error_location, is_aborted,
    is_denied, is_denied_on, is_duplicate, is_invisible_conflict, is_missing_column,
    is_missing_unique_key, is_newer_than_snapshot, is_query_canceled, is_read_only,
    is_rejected_by_extension, is_rejected_by_rule, is_rejected_write, is_serialization_failure,
    is_sqlite_read_only, is_too_large, is_undecodable, is_unknown_database, is_unknown_index,
    is_unknown_or_denied, is_unknown_setting, is_unknown_table, is_unknown_variable,
    is_unlockable_catalog, is_unlockable_relation, is_unmatched_sqlite_conflict_target,
    lacks_rowid, may_be_citus_rejection, violated_key_ends_with,
};
use self::database::{is_lock_timeout, lacks_temp_directory, retry_reason, unknown_table_message};
pub(crate) use self::missing_privilege::EventTable;
pub(crate) use self::missing_table::{SEARCH_PATH_HINT, library_tables, migration_hint};
pub(crate) use self::plain::PlainCall;
use crate::logs::{Chain, redaction};

/// Returns true if the transaction that failed with `error` may succeed when it is run again.
///
/// Unlike [`Error::is_retryable`], this function also recognizes SeaORM's own errors: deadlocks,
/// serialization failures, lock timeouts, MySQL's "table definition has changed", and SQLite's
/// "database is locked".
///
/// ```
/// # async fn transfer() -> Result<(), sea_orm::DbErr> { Ok(()) }
/// # async fn run() -> Result<(), sea_orm::DbErr> {
/// match transfer().await {
///     Err(error) if hare_seaorm::is_retryable(&error) => transfer().await,
///     result => result,
/// }
/// # }
/// ```
#[doc(alias = "SQLITE_BUSY", alias = "deadlock")]
pub fn is_retryable(error: &DbErr) -> bool {
    match Error::wrapped(error) {
        Some(inner) => inner.is_retryable(),
        None => is_conflict_or_lock_timeout(error),
    }
}

fn is_conflict_or_lock_timeout(error: &DbErr) -> bool {
    is_lock_timeout(error)
        || is_newer_than_snapshot(error)
        || ErrorClass::of(error) == Some(ErrorClass::Retryable)
}

/// The error type of this library.
///
/// `enqueue` and the relay return it directly. A captured write returns SeaORM's [`DbErr`] instead;
/// use [`Error::find`] to extract this error from it. Check [`Error::is_retryable`] before you
/// match on the variant, because several variants can be retryable.
///
/// # Logging errors
/// The message does not include the underlying cause, such as the database's own error. To log a
/// [`DbErr`] with all its causes, use [`Error::report`]. To log an `Error`, include its
/// [`source`](std::error::Error::source) chain or format it with `{:?}`.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A value is invalid: for example, it is too long, reserved or not representable in JSON.
    /// Nothing was written.
    #[error("{what} is not valid: {reason}")]
    Validation {
        /// The value that was rejected, such as "the topic".
        what: String,
        /// Why the value is invalid, and how to fix it.
        reason: String,
        /// The underlying error, if another library detected the problem.
        #[source]
        source: Option<Cause>,
    },
    /// The options or declarations are invalid, or a table, column or privilege is missing.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The operation is not possible on this connection or database, or with the current data.
    /// Nothing was written.
    #[error("{}: {reason}", headline(.what))]
    Unsupported {
        /// The operation that was rejected.
        what: String,
        /// Why the operation is not possible, and what to do instead.
        reason: String,
    },
    /// The event violates a constraint of the outbox table, such as a unique key, a foreign key,
    /// `NOT NULL` or a check on a custom column. The write that produced the event was rolled back.
    ///
    /// This error is retryable if the conflicting event is not visible to the transaction's
    /// snapshot.
    #[error("the outbox rejected the event: {reason}")]
    Integrity {
        /// A description of the violation. The database's error in `source` names the constraint.
        reason: String,
        /// The database's error, if there is one.
        #[source]
        source: Option<DbErr>,
    },
    /// The operation failed for a transient reason and may succeed if you retry it.
    ///
    /// Typical causes are a deadlock, a serialization failure, a busy SQLite file, a concurrent
    /// change to rows that the write had already read, and a relay's statement timeout. If you are
    /// in a transaction, roll it back and retry all of it.
    #[doc(alias = "deadlock", alias = "serialization failure")]
    #[error("{what} failed and can be retried: {reason}")]
    Retryable {
        /// The operation that failed.
        what: &'static str,
        /// Why the operation failed, and whether the transaction can still be used.
        reason: String,
        /// The database's error, if there is one.
        #[source]
        source: Option<DbErr>,
    },
    /// A [replay](crate::OutboxRelay::replay) could not deliver an event. The delivery failed
    /// permanently or used up `max_delivery_attempts`.
    #[error("failed to replay event {event_id} (sequence {sequence})")]
    Undelivered {
        /// The sequence of the event. The replay delivered all earlier events.
        sequence: i64,
        /// The id of the event.
        event_id: Uuid,
        /// The error of the last delivery attempt. If its causes quote the credentials or query of
        /// a URL, they are replaced with one message that omits those.
        #[source]
        source: Cause,
    },
    /// One of the library's statements failed. Use [`Error::is_retryable`] to check whether a retry
    /// may succeed. If a table or a privilege is missing, or SQLite has no temporary directory, the
    /// message names the fix.
    #[error("the database failed while {during}{}", fix_suffix(.source))]
    Database {
        /// The operation that failed, such as "claiming events".
        during: &'static str,
        /// The database's error.
        #[source]
        source: DbErr,
    },
    /// The database rolled the transaction back after a statement failed, and the caller ignored
    /// the error and continued.
    ///
    /// This error is retryable if the statement's error is.
    ///
    /// Detecting the rollback costs a round trip, so the library checks only after a failed or
    /// cancelled statement, a stream, a write with a sink, or a call of `Transaction::plain`.
    ///
    /// The library cannot observe the errors of a plain `DatabaseTransaction`. If you pass one to
    /// `Inbox::process_once` and the handler aborts it, the call fails on MySQL, MariaDB and SQLite
    /// with the database's own error about a missing savepoint.
    #[error(
        "the transaction cannot commit: the database rolled it back after a statement failed; return that \
         statement's error instead of ignoring it"
    )]
    RolledBack {
        /// The failed statement's error, if it is available.
        #[source]
        source: Option<DbErr>,
    },
}

/// The prefix of `what` in an [`Error::Unsupported`] created by [`Error::cannot`].
const CANNOT_PREFIX: &str = "cannot ";

/// Returns the start of the message of an [`Error::Unsupported`]: "{what} is not supported", or
/// `what` alone if it starts with "cannot ".
fn headline(what: &str) -> String {
    if what.starts_with(CANNOT_PREFIX) {
        what.to_owned()
    } else {
        format!("{what} is not supported")
    }
}

/// The fix if SQLite cannot create [temporary files](https://www.sqlite.org/tempfiles.html).
///
/// A statement in a transaction needs one as soon as its journal exceeds 64 KiB, and a captured
/// write always runs in a transaction. The library cannot set `temp_store` itself, because that
/// [drops the connection's temporary tables](https://www.sqlite.org/pragma.html#pragma_temp_store).
pub(crate) const TEMP_DIRECTORY_HINT: &str = "set `SQLITE_TMPDIR` or `TMPDIR` to a writable \
    directory, or the pragma `temp_store` to MEMORY in the connect options";

/// Returns the end of the message of an [`Error::Database`]. It is empty unless the fix is known.
fn fix_suffix(source: &DbErr) -> String {
    if lacks_temp_directory(source) {
        return format!(": SQLite has no directory for temporary files: {TEMP_DIRECTORY_HINT}");
    }
    unknown_table_message(source)
        .map(missing_table::explain)
        .or_else(|| missing_privilege::explain(source))
        .map(|fix| format!(": {fix}"))
        .unwrap_or_default()
}

/// The underlying cause of an [`Error`]. It is reference-counted, so it is cheap to clone.
pub type Cause = Arc<dyn std::error::Error + Send + Sync>;

/// An error for invalid options or declarations.
///
/// It lists all problems that were found, so that you can fix them in one pass.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", .problems.join("; "))]
#[non_exhaustive]
pub struct ConfigError {
    /// One message per problem. A message about an option names the option, its value and the
    /// allowed values.
    pub problems: Vec<String>,
}

impl ConfigError {
    /// Creates an error with a single problem.
    pub fn new(problem: impl Into<String>) -> Self {
        Self {
            problems: vec![problem.into()],
        }
    }

    /// Creates an error from a list of problems. Returns `None` if the list is empty.
    pub fn all(problems: Vec<String>) -> Option<Self> {
        (!problems.is_empty()).then_some(Self { problems })
    }

    /// Returns an error that lists `problems`, or `Ok` if there are none.
    pub(crate) fn check(problems: impl IntoIterator<Item = String>) -> Result<(), Self> {
        Self::all(problems.into_iter().collect()).map_or(Ok(()), Err)
    }
}

/// Returns an error message if `value` is outside `range`.
pub(crate) fn check_range<T: PartialOrd + fmt::Debug>(
    name: &str,
    value: T,
    range: RangeInclusive<T>,
) -> Option<String> {
    let min = range.start();
    let max = range.end();
    (!range.contains(&value))
        .then(|| format!("{name} is {value:?}: it must be from {min:?} to {max:?}"))
}

impl Error {
    /// Returns this library's error from inside a [`DbErr`], or `None` if the `DbErr` does not
    /// contain one.
    ///
    /// Use it to match on the error of a captured write. To log the error, use [`Error::report`].
    ///
    /// A captured write returns a conflict with another transaction as the driver's error, as
    /// SeaORM does. If the conflict rolled back a MariaDB or MySQL transaction, or affected the
    /// write's event, this function also returns an [`Error::Retryable`] for it, without a source.
    ///
    /// ```
    /// # use hare_seaorm::Error;
    /// # fn handle(error: sea_orm::DbErr) {
    /// match Error::find(&error) {
    ///     Some(Error::Validation { what, .. }) => eprintln!("{what} is invalid"),
    ///     Some(inner) if inner.is_retryable() => eprintln!("retry the transaction"),
    ///     _ => eprintln!("the write failed: {}", Error::report(&error)),
    /// }
    /// # }
    /// ```
    #[doc(alias = "downcast")]
    pub fn find(error: &DbErr) -> Option<&Error> {
        Self::wrapped(error).or_else(|| plain::find_unwrapped(error))
    }

    /// Returns the error that `error` wraps. Unlike [`find`](Self::find), this returns `None` for
    /// every error of the driver.
    pub(crate) fn wrapped(error: &DbErr) -> Option<&Error> {
        match error {
            DbErr::TryIntoErr { source, .. } => source.downcast_ref(),
            DbErr::Exec(RuntimeErr::Internal(text)) => refusal::find(text),
            _ => None,
        }
    }

    /// Formats a [`DbErr`] for a log or a user: the message, followed by each cause once.
    ///
    /// SeaORM prints an error of this library with the prefix "Error converting", and error
    /// reporters such as `anyhow` then repeat the message as its cause. This function omits the
    /// prefix and the repetition.
    ///
    /// ```
    /// use hare_seaorm::{ConfigError, Error};
    ///
    /// let error = sea_orm::DbErr::from(Error::from(ConfigError::new("`batch_size` is 0")));
    /// assert_eq!(Error::report(&error).to_string(), "`batch_size` is 0");
    /// ```
    #[doc(alias = "display", alias = "chain")]
    pub fn report(error: &DbErr) -> impl fmt::Display {
        match Self::wrapped(error) {
            Some(inner) => Chain(inner),
            None => Chain(error),
        }
    }

    /// Wraps this error in a [`DbErr`], from which [`Error::find`] can extract it.
    ///
    /// `from` and `into` only affect the message, which SeaORM formats as
    /// "Error converting `{from}` into `{into}`: {self}".
    pub(crate) fn into_db_err(self, from: &'static str, into: &'static str) -> DbErr {
        DbErr::TryIntoErr {
            from,
            into,
            source: Arc::new(self),
        }
    }

    /// Returns `true` if the operation may succeed when it is retried in a new transaction.
    ///
    /// This is the case for every [`Error::Retryable`]. It is also the case for an
    /// [`Error::Database`], [`Error::Integrity`] or [`Error::RolledBack`] with a transient cause,
    /// such as a lock timeout or a serialization failure.
    #[doc(alias = "is_transient")]
    pub fn is_retryable(&self) -> bool {
        match self {
            Error::Retryable { .. } => true,
            Error::Database { source, .. } => is_conflict_or_lock_timeout(source),
            Error::RolledBack { source } => {
                source.as_ref().is_some_and(is_conflict_or_lock_timeout)
            }
            Error::Integrity { source, .. } => {
                source.as_ref().and_then(ErrorClass::of) == Some(ErrorClass::Retryable)
            }
            _ => false,
        }
    }

    pub(crate) fn validation(what: impl Into<String>, reason: impl Into<String>) -> Self {
        Self::Validation {
            what: what.into(),
            reason: reason.into(),
            source: None,
        }
    }

    /// Returns an [`Error::Retryable`] without a source.
    pub(crate) fn retryable(what: &'static str, reason: impl Into<String>) -> Self {
        Self::Retryable {
            what,
            reason: reason.into(),
            source: None,
        }
    }

    /// Returns an [`Error::RolledBack`] wrapped in a [`DbErr`].
    pub(crate) fn rolled_back(source: Option<DbErr>) -> DbErr {
        Self::RolledBack { source }.into_db_err("transaction", "commit")
    }

    pub(crate) fn undelivered(
        sequence: i64,
        event_id: Uuid,
        source: impl std::error::Error + Send + Sync + 'static,
    ) -> Self {
        Self::Undelivered {
            sequence,
            event_id,
            source: Arc::new(source),
        }
    }

    pub(crate) fn unsupported(what: impl Into<String>, reason: impl Into<String>) -> Self {
        Self::Unsupported {
            what: what.into(),
            reason: reason.into(),
        }
    }

    /// Creates an [`Error::Unsupported`] that prints as "cannot {action}: {reason}". Use it when
    /// the state of the data prevents an operation that is otherwise supported.
    pub(crate) fn cannot(action: impl fmt::Display, reason: impl Into<String>) -> Self {
        Self::unsupported(format!("{CANNOT_PREFIX}{action}"), reason)
    }

    /// Converts the error of a statement that writes to the outbox `table`.
    ///
    /// A missing table or privilege becomes an [`Error::Config`] that names the migrations or the
    /// `GRANT` to run. Any other error is converted by [`database`](Self::database).
    pub(crate) fn writing_to(table: EventTable<'_>, during: &'static str, source: DbErr) -> Self {
        if let Some(problem) = table.explain_denial(&source) {
            return ConfigError::new(problem).into();
        }
        let table = table.name;
        if !is_unknown_table(&source) {
            return Self::database(during, source);
        }
        ConfigError::new(format!(
            "cannot find the outbox table `{table}`: {}; {SEARCH_PATH_HINT}",
            migration_hint(table)
        ))
        .into()
    }

    /// Converts the error of a statement on the outbox to [`Error::Integrity`],
    /// [`Error::Retryable`] or [`Error::Database`], depending on its [`ErrorClass`].
    ///
    /// If `source` already wraps an [`Error`], that error is returned unchanged. The exception is a
    /// wrapped [`Error::Validation`], which becomes an [`Error::Database`]. A statement fails with
    /// `Validation` when a value read from the database is not valid JSON, so the caller's input is
    /// not at fault.
    pub(crate) fn database(during: &'static str, source: DbErr) -> Self {
        match Self::wrapped(&source) {
            None | Some(Self::Validation { .. }) => {}
            Some(inner) => return inner.clone(),
        }
        match ErrorClass::of(&source) {
            Some(ErrorClass::Integrity) => Self::Integrity {
                reason: format!("a constraint was violated while {during}"),
                source: Some(source),
            },
            Some(ErrorClass::Retryable) => Self::Retryable {
                what: during,
                reason: retry_reason(&source).to_owned(),
                source: Some(source),
            },
            None => Self::Database { during, source },
        }
    }
}

impl From<Error> for DbErr {
    fn from(error: Error) -> Self {
        error.into_db_err("write", "event")
    }
}

/// Returns the redacted message of a panic payload, or "no message" if it is not a string.
pub(crate) fn panic_message(panic: &(dyn Any + Send)) -> String {
    let owned = panic.downcast_ref::<String>().map(String::as_str);
    let message = owned.or_else(|| panic.downcast_ref::<&str>().copied());
    redaction::redact(message.unwrap_or("no message"))
}
