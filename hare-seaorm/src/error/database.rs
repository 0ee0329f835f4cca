//! What an error of a database means, by its code. Only a driver tells codes, so without one every question here is answered with no.

use sea_orm::DbErr;

use super::Error;

/// What is left of a transaction in which MySQL ended a deadlock.
pub(crate) const GONE: &str = "the transaction is gone: the database ended a deadlock by rolling all of it back; run it again from its \
                               beginning";

/// What is left of a transaction that the database gave up.
pub(super) fn given_up(error: &DbErr) -> &'static str {
    if mysql_number(error).is_some() {
        GONE
    } else {
        "the database gave it up for another; roll the transaction back and run it again"
    }
}

/// What a database error means, where the answer decides what a caller may do.
#[cfg_attr(
    not(feature = "_sqlx"),
    expect(dead_code, reason = "only a driver tells errors apart")
)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    Integrity,
    Retryable,
}

impl Fault {
    /// Reads the SQLSTATE (or SQLite's result code), of the cause where the error is one of ours; `None` where neither applies.
    ///
    /// PostgreSQL: class 23 and `40001`, `40P01` (<https://www.postgresql.org/docs/current/errcodes-appendix.html>).
    /// MariaDB: `23000`, `40001` for a deadlock, and error 1020 for a row that others have changed since the transaction's snapshot, where
    /// `innodb_snapshot_isolation` is on
    /// (<https://mariadb.com/docs/server/server-usage/storage-engines/innodb/innodb-system-variables#innodb_snapshot_isolation>). SQLite: 5 `BUSY`, 6 `LOCKED`, 19 `CONSTRAINT`, with the extended code in
    /// the higher bytes (<https://www.sqlite.org/rescode.html>).
    pub(crate) fn of(error: &DbErr) -> Option<Self> {
        if let Some(
            Error::Database { source, .. }
            | Error::Integrity {
                source: Some(source), ..
            }
            | Error::Retryable {
                source: Some(source), ..
            },
        ) = Error::find(error)
        {
            return Self::of(source);
        }
        #[cfg(feature = "_sqlx")]
        {
            if mysql_number(error) == Some(1020) {
                return Some(Self::Retryable);
            }
            let database = sqlx_database_error(error)?;
            let code = database.code()?;
            if let Ok(number) = code.parse::<u32>()
                && code.len() < 5
            {
                return match number & 0xff {
                    5 | 6 => Some(Self::Retryable),
                    19 => Some(Self::Integrity),
                    _ => None,
                };
            }
            match code.as_ref() {
                "40001" | "40P01" => Some(Self::Retryable),
                code if code.starts_with("23") => Some(Self::Integrity),
                _ => None,
            }
        }
        #[cfg(not(feature = "_sqlx"))]
        {
            let _ = error;
            None
        }
    }
}

/// Whether PostgreSQL found a row that conflicts with an INSERT and that the transaction's snapshot does not show.
///
/// It is a serialisation failure like others, and told from them by the function that raises it, as the server names it.
pub(crate) fn is_invisible_conflict(error: &DbErr) -> bool {
    postgres_code(error) == Some(("40001", Some("ExecCheckTupleVisible")))
}

/// Whether a statement waited for a lock for as long as it may: PostgreSQL's `lock_not_available`, MySQL's error 1205.
///
/// Not among [`Fault`]s, because on MySQL it leaves the transaction as it was.
pub(super) fn is_lock_timeout(error: &DbErr) -> bool {
    has_code(error, "55P03") || mysql_number(error) == Some(1205)
}

/// Whether a role of MySQL's may not read a table (`ER_TABLEACCESS_DENIED_ERROR`).
pub(crate) fn is_denied(error: &DbErr) -> bool {
    mysql_number(error) == Some(1142)
}

/// Whether a statement names a table that is not there: PostgreSQL's `undefined_table`, MySQL's error 1146. SQLite only says so in words.
pub(super) fn is_unknown_table(error: &DbErr) -> bool {
    message(error).starts_with("no such table: ")
        || has_code(error, "42P01")
        || mysql_number(error) == Some(1146)
}

/// Whether it is a unique key with a name that ends like this which refused a row on MySQL, whose message ends with that name.
pub(crate) fn is_of_key(error: &DbErr, end: &str) -> bool {
    message(error).trim_end_matches('\'').ends_with(end)
}

/// Whether MySQL knows no index of the name that a statement wants (`ER_KEY_DOES_NOT_EXISTS`).
pub(crate) fn is_unknown_index(error: &DbErr) -> bool {
    mysql_number(error) == Some(1176)
}

/// Whether MySQL does not take a statement as a prepared one (`ER_UNSUPPORTED_PS`).
pub(crate) fn cannot_be_prepared(error: &DbErr) -> bool {
    mysql_number(error) == Some(1295)
}

/// Whether a function of MySQL made a text that is longer than `max_allowed_packet`.
pub(crate) fn is_too_large(error: &DbErr) -> bool {
    mysql_number(error) == Some(1301)
}

/// Whether PostgreSQL found no unique key for an `ON CONFLICT` (`invalid_column_reference`).
pub(crate) fn is_without_unique_key(error: &DbErr) -> bool {
    has_code(error, "42P10")
}

/// Whether a statement asked PostgreSQL for a setting of this name, and whatever follows it, that is not there.
pub(crate) fn is_unknown_setting(error: &DbErr, name: &str) -> bool {
    has_code(error, "42704") && message(error).contains(name)
}

/// Whether PostgreSQL does not write a table as a part of another statement: one with rules, or a view, which has no system columns.
pub(crate) fn is_refused_in_with(error: &DbErr) -> bool {
    postgres_code(error) == Some(("0A000", Some("RewriteQuery")))
        || has_code(error, "42703") && message(error).contains("tableoid")
}

/// What part of a statement PostgreSQL failed for.
#[cfg_attr(
    not(feature = "sqlx-postgres"),
    expect(dead_code, reason = "only PostgreSQL tells it")
)]
#[derive(Debug, Clone, Copy)]
pub(crate) enum FaultPlace<'e> {
    /// The table whose rule was broken.
    Table(&'e str),
    /// What begins at this letter, counted from 1.
    Letter(usize),
}

/// Where PostgreSQL says that a statement failed; `None` if it does not.
pub(crate) fn place_of_fault(error: &DbErr) -> Option<FaultPlace<'_>> {
    #[cfg(feature = "sqlx-postgres")]
    {
        use sea_orm::sqlx::postgres::PgErrorPosition;
        let error = postgres_error(error)?;
        match (error.table(), error.position()) {
            (Some(table), _) => Some(FaultPlace::Table(table)),
            (None, Some(PgErrorPosition::Original(place))) => Some(FaultPlace::Letter(place)),
            _ => None,
        }
    }
    #[cfg(not(feature = "sqlx-postgres"))]
    {
        let _ = error;
        None
    }
}

#[cfg(feature = "sqlx-postgres")]
fn postgres_error(error: &DbErr) -> Option<&sea_orm::sqlx::postgres::PgDatabaseError> {
    sqlx_database_error(error)?.try_downcast_ref()
}

/// The SQLSTATE of an error of PostgreSQL's, and the server's function that raised it.
fn postgres_code(error: &DbErr) -> Option<(&str, Option<&str>)> {
    #[cfg(feature = "sqlx-postgres")]
    {
        let error = postgres_error(error)?;
        Some((error.code(), error.routine()))
    }
    #[cfg(not(feature = "sqlx-postgres"))]
    {
        let _ = error;
        None
    }
}

/// Whether it is an error of PostgreSQL's with this SQLSTATE.
fn has_code(error: &DbErr, code: &str) -> bool {
    postgres_code(error).is_some_and(|(own, _)| own == code)
}

/// What the database said; nothing if the error is not a database's.
fn message(error: &DbErr) -> &str {
    #[cfg(feature = "_sqlx")]
    {
        sqlx_database_error(error).map_or("", |error| error.message())
    }
    #[cfg(not(feature = "_sqlx"))]
    {
        let _ = error;
        ""
    }
}

/// The number of an error of MySQL's.
fn mysql_number(error: &DbErr) -> Option<u16> {
    #[cfg(feature = "sqlx-mysql")]
    {
        use sea_orm::sqlx::mysql::MySqlDatabaseError;
        let error = sqlx_database_error(error)?.try_downcast_ref::<MySqlDatabaseError>()?;
        Some(error.number())
    }
    #[cfg(not(feature = "sqlx-mysql"))]
    {
        let _ = error;
        None
    }
}

#[cfg(feature = "_sqlx")]
fn sqlx_database_error(error: &DbErr) -> Option<&(dyn sea_orm::sqlx::error::DatabaseError + 'static)> {
    use sea_orm::RuntimeErr;
    match error {
        DbErr::Exec(RuntimeErr::SqlxError(inner))
        | DbErr::Query(RuntimeErr::SqlxError(inner))
        | DbErr::Conn(RuntimeErr::SqlxError(inner)) => inner.as_database_error(),
        _ => None,
    }
}
