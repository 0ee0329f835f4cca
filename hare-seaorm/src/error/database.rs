//! Classifies database errors by their error codes.
//!
//! The codes come from the sqlx drivers. If no driver feature is enabled, errors have no code, so
//! every check of a code returns false.

use std::borrow::Cow;

use sea_orm::{DbErr, SqlErr};

use super::Error;

/// The `reason` of an error for a transaction that MySQL rolled back to resolve a deadlock.
pub(crate) const DEADLOCK_ROLLBACK_REASON: &str = "the database rolled back the whole transaction to resolve a deadlock; run it again from the start";

/// `ER_TRANSACTION_ROLLBACK_DURING_COMMIT`: Group Replication rejected the commit in certification
/// (<https://dev.mysql.com/doc/refman/8.4/en/group-replication-summary.html>).
const GROUP_REPLICATION_CONFLICT: u16 = 3101;

/// Returns the `reason` for an error of class [`ErrorClass::Retryable`]: what happened to the
/// transaction, and how to recover.
pub(super) fn retry_reason(error: &DbErr) -> &'static str {
    match driver_details(error).mysql_number {
        Some(GROUP_REPLICATION_CONFLICT) => {
            "Group Replication rolled back the transaction because it conflicts with one on \
             another member of the group; run it again"
        }
        Some(_) => DEADLOCK_ROLLBACK_REASON,
        None => {
            "the database reported a conflict with another transaction; roll back and retry the transaction"
        }
    }
}

/// A class of database errors that callers handle specially.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ErrorClass {
    /// The statement violated a constraint.
    Integrity,
    /// The transaction conflicted with another one and may succeed if it is run again.
    Retryable,
}

impl ErrorClass {
    /// Classifies an error by its SQLSTATE or SQLite result code. Returns `None` if it belongs to
    /// neither class.
    ///
    /// If `error` wraps an [`Error::Database`], [`Error::Integrity`] or [`Error::Retryable`], the
    /// source of that error is classified instead.
    ///
    /// | Database | `Integrity` | `Retryable` |
    /// |---|---|---|
    /// | [PostgreSQL] | class 23 | `40001`, `40P01` |
    /// | MySQL, MariaDB | `23000` | `40001` (deadlock), errors 1020 and 3101 |
    /// | [SQLite] | 19 (`CONSTRAINT`) | 5 (`BUSY`), 6 (`LOCKED`) |
    ///
    /// With [`innodb_snapshot_isolation`][snapshot] enabled, MariaDB reports error 1020 for a row
    /// that another transaction has changed since this transaction's snapshot.
    ///
    /// [PostgreSQL]: https://www.postgresql.org/docs/current/errcodes-appendix.html
    /// [SQLite]: https://www.sqlite.org/rescode.html
    /// [snapshot]: https://mariadb.com/docs/server/server-usage/storage-engines/innodb/innodb-system-variables#innodb_snapshot_isolation
    pub(crate) fn of(error: &DbErr) -> Option<Self> {
        match Error::wrapped(error) {
            Some(Error::Database { source, .. }) => return Self::of(source),
            Some(Error::Integrity { source, .. } | Error::Retryable { source, .. }) => {
                return Self::of(source.as_ref()?);
            }
            _ => {}
        }
        let details = driver_details(error);
        if let Some(1020 | GROUP_REPLICATION_CONFLICT) = details.mysql_number {
            return Some(Self::Retryable);
        }
        let code = details.code?;
        // A SQLSTATE has five characters, so a shorter number is an SQLite extended result code.
        // Its lowest byte is the primary result code.
        let sqlite_code = code.parse::<u32>().ok().filter(|_| code.len() < 5);
        match (sqlite_code.map(|extended| extended & 0xff), &*code) {
            (Some(5 | 6), _) | (None, "40001" | "40P01") => Some(Self::Retryable),
            (Some(19), _) => Some(Self::Integrity),
            (None, state) if state.starts_with("23") => Some(Self::Integrity),
            _ => None,
        }
    }
}

/// Returns true if a row was read but a field's type cannot hold one of its values.
pub(crate) fn is_undecodable(error: &DbErr) -> bool {
    match error {
        DbErr::Type(_) | DbErr::Json(_) => true,
        #[cfg(feature = "_sqlx")]
        DbErr::Query(sea_orm::RuntimeErr::SqlxError(error)) => {
            matches!(**error, sea_orm::sqlx::Error::ColumnDecode { .. })
        }
        _ => false,
    }
}

/// Returns true if a table rejects a row for a reason that a retry cannot change, other than those
/// of [`ErrorClass::Integrity`]: a value, a privilege, a view's condition or a trigger's error.
pub(crate) fn is_rejected_write(error: &DbErr) -> bool {
    let details = driver_details(error);
    let state = details.code.filter(|code| code.len() == 5);
    let classes = ["0A", "22", "42", "44", "45", "P0"];
    // MySQL has only `HY000` for a signal, a missing default, a violated `CHECK` and a string
    // outside the column's character set.
    let numbers = [1364, 1366, 1644, 3819, 3854, 3988];
    let is_listed = details.mysql_number.is_some_and(|it| numbers.contains(&it));
    let has_class = state.is_some_and(|state| classes.iter().any(|it| state.starts_with(it)));
    is_listed || has_class
}

/// Returns true if a row violated a unique constraint.
pub(crate) fn is_duplicate(error: &DbErr) -> bool {
    matches!(error.sql_err(), Some(SqlErr::UniqueConstraintViolation(_)))
}

/// Returns true if an INSERT on PostgreSQL conflicted with a row that is not visible to the
/// transaction's snapshot.
///
/// PostgreSQL reports this as an ordinary serialization failure. Only the name of the server
/// function that raised the error distinguishes it.
pub(crate) fn is_invisible_conflict(error: &DbErr) -> bool {
    let details = driver_details(error);
    details.postgres_code == "40001" && details.routine == Some("ExecCheckTupleVisible")
}

/// Returns true if a statement timed out waiting for a lock: `lock_not_available` on PostgreSQL, or
/// error 1205 on MySQL.
///
/// A lock timeout is not an [`ErrorClass::Retryable`] error. On MySQL that class means that the
/// whole transaction was rolled back, which by default a lock timeout does not do.
pub(super) fn is_lock_timeout(error: &DbErr) -> bool {
    let details = driver_details(error);
    details.postgres_code == "55P03" || details.mysql_number == Some(1205)
}

/// Returns true if MySQL cannot read a table that has been altered since the transaction's snapshot
/// (`ER_TABLE_DEF_CHANGED`). The transaction stays open, but only a new one can read the table:
/// <https://dev.mysql.com/doc/refman/8.4/en/innodb-consistent-read.html>.
pub(crate) fn is_newer_than_snapshot(error: &DbErr) -> bool {
    driver_details(error).mysql_number == Some(1412)
}

/// Returns true if MySQL rejected a locking read of `information_schema`
/// (`ER_IS_QUERY_INVALID_CLAUSE`).
pub(crate) fn is_unlockable_catalog(error: &DbErr) -> bool {
    driver_details(error).mysql_number == Some(3550)
}

/// Returns true if a statement was cancelled, timed out, or lost its connection.
///
/// That is SQLSTATE class 57 on PostgreSQL. MariaDB and MySQL have `70100`, class 08, and 3024 for
/// `max_execution_time`.
pub(super) fn is_interrupted(error: &DbErr) -> bool {
    #[cfg(feature = "_sqlx")]
    if let DbErr::Exec(error) | DbErr::Query(error) = error
        && let sea_orm::RuntimeErr::SqlxError(error) = error
        && matches!(**error, sea_orm::sqlx::Error::Io(_))
    {
        return true;
    }
    let details = driver_details(error);
    let is_state = |state: &str| state == "70100" || state.starts_with("08");
    details.postgres_code.starts_with("57")
        || details.mysql_number == Some(3024)
        || details.code.as_deref().is_some_and(is_state)
}

/// Returns true if a write failed because the server or the session is read-only.
///
/// SQLSTATE `25006` is `read_only_sql_transaction` on PostgreSQL and error 1792 on MySQL. MySQL
/// reports 1290 under `read_only`, and 1836 or 1036 under `innodb_read_only`
/// (<https://dev.mysql.com/doc/mysql-errors/8.4/en/server-error-reference.html>).
pub(crate) fn is_read_only(error: &DbErr) -> bool {
    let details = driver_details(error);
    details.code.as_deref() == Some("25006")
        || matches!(details.mysql_number, Some(1036 | 1290 | 1836))
}

/// Returns true for `SQLITE_READONLY`, which a write gets under `PRAGMA query_only`.
pub(crate) fn is_sqlite_read_only(error: &DbErr) -> bool {
    driver_details(error).code.as_deref() == Some("8")
}

/// Returns true if SQLite found no writable directory for a temporary file
/// (<https://www.sqlite.org/rescode.html#ioerr_gettemppath>).
pub(super) fn lacks_temp_directory(error: &DbErr) -> bool {
    driver_details(error).code.as_deref() == Some("6410")
}

/// Returns true if PostgreSQL rejected a statement because an earlier one aborted the transaction.
pub(crate) fn is_aborted(error: &DbErr) -> bool {
    driver_details(error).postgres_code == "25P02"
}

/// Returns true if PostgreSQL cancelled the statement, for example after `statement_timeout`.
pub(crate) fn is_query_canceled(error: &DbErr) -> bool {
    driver_details(error).postgres_code == "57014"
}

/// Returns true if the MySQL user lacks a privilege on a table (`ER_TABLEACCESS_DENIED_ERROR`).
pub(crate) fn is_denied(error: &DbErr) -> bool {
    driver_details(error).mysql_number == Some(1142)
}

/// Returns true if the PostgreSQL role lacks a privilege on the relation `name`
/// (`insufficient_privilege`). Only the message has the name.
pub(crate) fn is_denied_on(error: &DbErr, name: &str) -> bool {
    let details = driver_details(error);
    details.postgres_code == "42501" && contains_name(details.message, name)
}

/// Returns the database's message if the role lacks a privilege. PostgreSQL has the same code for a
/// row that a policy rejects, which no `GRANT` fixes.
pub(super) fn denial_message(error: &DbErr) -> Option<&str> {
    let details = driver_details(error);
    let is_policy = details.routine == Some("ExecWithCheckOptions");
    (is_denied(error) || details.postgres_code == "42501" && !is_policy).then_some(details.message)
}

/// Returns true if `message` contains `name`, other than as a part of a longer name.
pub(super) fn contains_name(message: &str, name: &str) -> bool {
    let continues = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    message.match_indices(name).any(|(start, _)| {
        !message[..start].ends_with(continues)
            && !message[start + name.len()..].starts_with(continues)
    })
}

/// Returns true if a table does not exist: `undefined_table` on PostgreSQL, or error 1146 on MySQL.
///
/// SQLite has no specific code for this, so its message is matched instead.
pub(crate) fn is_unknown_table(error: &DbErr) -> bool {
    let details = driver_details(error);
    details.message.starts_with("no such table: ")
        || details.postgres_code == "42P01"
        || details.mysql_number == Some(1146)
}

/// Returns true for MySQL's error 1049. MariaDB reports an [unknown table](is_unknown_table).
pub(crate) fn is_unknown_database(error: &DbErr) -> bool {
    driver_details(error).mysql_number == Some(1049)
}

/// Returns the database's message if a table does not exist.
pub(super) fn unknown_table_message(error: &DbErr) -> Option<&str> {
    is_unknown_table(error).then(|| driver_details(error).message)
}

/// Returns true if SQLite rejected `_rowid_`, which a view or a `WITHOUT ROWID` table lacks.
pub(crate) fn lacks_rowid(error: &DbErr) -> bool {
    driver_details(error).message == "no such column: _rowid_"
}

/// Returns true if the name of the violated unique key ends with `suffix`.
///
/// `error` must be a MySQL duplicate-entry error, whose message ends with the key's quoted name.
pub(crate) fn violated_key_ends_with(error: &DbErr, suffix: &str) -> bool {
    driver_details(error)
        .message
        .trim_end_matches('\'')
        .ends_with(suffix)
}

/// Returns true if a MySQL statement names a missing or hidden index (`ER_KEY_DOES_NOT_EXITS`).
pub(crate) fn is_unknown_index(error: &DbErr) -> bool {
    driver_details(error).mysql_number == Some(1176)
}

/// Returns true for SQLSTATE class 42: the server does not know the statement's syntax or one of
/// its names, or the role lacks a privilege.
pub(crate) fn is_unknown_or_denied(error: &DbErr) -> bool {
    driver_details(error)
        .code
        .is_some_and(|code| code.starts_with("42"))
}

/// Returns true if a column does not exist: `undefined_column`, or MySQL's `ER_BAD_FIELD_ERROR`.
pub(crate) fn is_missing_column(error: &DbErr) -> bool {
    let details = driver_details(error);
    details.postgres_code == "42703"
        || details.mysql_number == Some(1054)
        || details.message.starts_with("no such column: ")
}

/// Returns true if MySQL does not know a setting (`ER_UNKNOWN_SYSTEM_VARIABLE`).
pub(crate) fn is_unknown_variable(error: &DbErr) -> bool {
    driver_details(error).mysql_number == Some(1193)
}

/// Returns true for PostgreSQL's `serialization_failure`.
pub(crate) fn is_serialization_failure(error: &DbErr) -> bool {
    driver_details(error).postgres_code == "40001"
}

/// Returns true if the result of a MySQL function exceeded `max_allowed_packet`.
pub(crate) fn is_too_large(error: &DbErr) -> bool {
    driver_details(error).mysql_number == Some(1301)
}

/// Returns true if PostgreSQL found no unique key that matches an `ON CONFLICT` target
/// (`invalid_column_reference`).
pub(crate) fn is_missing_unique_key(error: &DbErr) -> bool {
    driver_details(error).postgres_code == "42P10"
}

/// Like [`is_missing_unique_key`], for SQLite, which has no specific error code.
pub(crate) fn is_unmatched_sqlite_conflict_target(error: &DbErr) -> bool {
    let message = driver_details(error).message;
    message.starts_with("ON CONFLICT clause does not match")
}

/// Returns true if a statement read the PostgreSQL setting `name`, and the setting does not exist
/// (`undefined_object`). `name` is matched as a substring of the error message.
pub(crate) fn is_unknown_setting(error: &DbErr, name: &str) -> bool {
    let details = driver_details(error);
    details.postgres_code == "42704" && details.message.contains(name)
}

/// Returns true if the rules of a PostgreSQL table do not allow a write inside a `WITH` clause, or
/// one with `RETURNING`. Also returns true if a statement read `tableoid` from a view.
pub(crate) fn is_rejected_by_rule(error: &DbErr) -> bool {
    let details = driver_details(error);
    let has_rules = details.postgres_code == "0A000" && details.routine == Some("RewriteQuery");
    let is_view = details.postgres_code == "42703" && details.message.contains("tableoid");
    has_rules || is_view
}

/// Returns true if PostgreSQL's `LOCK TABLE` failed with `wrong_object_type`, as it does for a
/// foreign table.
pub(crate) fn is_unlockable_relation(error: &DbErr) -> bool {
    let details = driver_details(error);
    details.postgres_code == "42809" && details.routine == Some("RangeVarCallbackForLockTable")
}

/// Returns true for the errors of a statement that does not suit the layout of a Citus table:
/// `feature_not_supported`, or the `syntax_error` of a worker.
pub(crate) fn may_be_citus_rejection(error: &DbErr) -> bool {
    matches!(driver_details(error).postgres_code, "0A000" | "42601")
}

/// Returns true for the errors that Citus and TimescaleDB report for a write inside a `WITH` clause
/// that they accept as a plain statement. They have no specific codes.
pub(crate) fn is_rejected_by_extension(error: &DbErr) -> bool {
    let details = driver_details(error);
    let mentions = |texts: &[&str]| texts.iter().any(|text| details.message.contains(text));
    match details.postgres_code {
        "0A000" => mentions(&[
            "distributed",
            "non-IMMUTABLE",
            "subqueries are not supported",
        ]),
        "XX000" => mentions(&["unrecognized node type", "not found in subplan target list"]),
        // A Citus worker cannot parse what the coordinator has sent.
        "42601" => details.routine == Some("ReportResultError"),
        _ => false,
    }
}

/// Something that a captured write needs and Citus cannot do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CitusLimit {
    /// Locking rows in several shards or replicas.
    RowLocks,
    /// Returning `xmax` from a partitioned table.
    SystemColumn,
}

impl CitusLimit {
    /// Recognises a limit by its message, because all have the same code.
    pub(crate) fn of(error: &DbErr) -> Option<Self> {
        let details = driver_details(error);
        let mentions = |text| details.postgres_code == "0A000" && details.message.contains(text);
        if mentions("distributed query with FOR UPDATE") || mentions("FOR UPDATE with table") {
            Some(Self::RowLocks)
        } else {
            mentions("retrieve a system column").then_some(Self::SystemColumn)
        }
    }
}

/// The part of a statement that caused a PostgreSQL error.
#[cfg_attr(
    not(feature = "sqlx-postgres"),
    expect(dead_code, reason = "only PostgreSQL reports a location")
)]
#[derive(Debug, Clone, Copy)]
pub(crate) enum ErrorLocation<'e> {
    /// The table that the error refers to, such as the one whose constraint was violated.
    Table(&'e str),
    /// A 1-based position in the statement's text, in characters rather than bytes.
    Position(usize),
}

/// Returns the location that PostgreSQL reported for an error, or `None` if it reported none.
///
/// If the error has both a table and a position, the table is returned.
pub(crate) fn error_location(error: &DbErr) -> Option<ErrorLocation<'_>> {
    driver_details(error).location
}

/// The fields of a database error, as reported by the driver. Fields that do not apply are empty.
#[derive(Default)]
struct DriverDetails<'e> {
    message: &'e str,
    /// The SQLSTATE, or SQLite's result code.
    code: Option<Cow<'e, str>>,
    mysql_number: Option<u16>,
    /// The SQLSTATE on PostgreSQL, and an empty string on other databases.
    postgres_code: &'e str,
    /// The function in PostgreSQL's source code that raised the error.
    routine: Option<&'e str>,
    location: Option<ErrorLocation<'e>>,
}

/// Extracts the driver's details. They are all empty if the database did not report the error.
#[cfg(feature = "_sqlx")]
fn driver_details(error: &DbErr) -> DriverDetails<'_> {
    let mut details = DriverDetails::default();
    if let DbErr::Exec(error) | DbErr::Query(error) | DbErr::Conn(error) = error
        && let sea_orm::RuntimeErr::SqlxError(error) = error
        && let Some(error) = error.as_database_error()
    {
        details.message = error.message();
        details.code = error.code();
        #[cfg(feature = "sqlx-mysql")]
        if let Some(error) = error.try_downcast_ref::<sea_orm::sqlx::mysql::MySqlDatabaseError>() {
            details.mysql_number = Some(error.number());
        }
        #[cfg(feature = "sqlx-postgres")]
        if let Some(error) = error.try_downcast_ref::<sea_orm::sqlx::postgres::PgDatabaseError>() {
            use sea_orm::sqlx::postgres::PgErrorPosition;
            details.postgres_code = error.code();
            details.routine = error.routine();
            details.location = match (error.table(), error.position()) {
                (Some(table), _) => Some(ErrorLocation::Table(table)),
                (None, Some(PgErrorPosition::Original(position))) => {
                    Some(ErrorLocation::Position(position))
                }
                _ => None,
            };
        }
    }
    details
}

/// Returns empty details, because no driver is enabled.
#[cfg(not(feature = "_sqlx"))]
fn driver_details(_: &DbErr) -> DriverDetails<'_> {
    DriverDetails::default()
}
