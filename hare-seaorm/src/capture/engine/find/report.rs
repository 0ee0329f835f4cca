//! Lets a locking read on MariaDB or MySQL report on its session and its time, in one more column.
//! A separate query would cost a round trip, and would have a later time.

use sea_orm::sea_query::{Expr, SelectStatement};
use sea_orm::{DbBackend, DbErr, QueryResult};

use crate::capture::sql::Clauses;
use crate::connection::{Conn, MARIADB_FINGERPRINT, SESSION_FINGERPRINT};

pub(super) const ALIAS: &str = "hare_report";

const IS_MARIADB_10: &str = "0 /*M! + 1 */ /*M!110000 - 1 */";

/// The report of a locking read. It is the default on other databases, and if no row matched.
#[derive(Debug, Default)]
pub(crate) struct Report {
    is_known: bool,
    pub(crate) is_mariadb: bool,
    /// Whether the server can run an UPDATE with a subquery as a join. MariaDB 10 cannot.
    pub(crate) joins_subqueries: bool,
    pub(crate) has_safe_updates: bool,
    /// The values of the statement's [clock expressions](Clauses::clock_expressions).
    pub(crate) times: Vec<String>,
    /// What was looked up about the subqueries before the read.
    pub(crate) subqueries: Subqueries,
}

/// What the subqueries and functions of a filter read, on MariaDB and MySQL.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Subqueries {
    /// It has not been looked up.
    #[default]
    Unknown,
    /// At most tables, which the locking clauses of a SELECT reach.
    ReadOnlyTables,
    /// A view, or anything that a stored function may read.
    MayStartSnapshot,
}

impl Report {
    /// Adds the column to `select`, which locks the rows of `clauses`. `is_bulk` is false if that
    /// is at most one row.
    pub(crate) fn request(
        select: &mut SelectStatement,
        clauses: &Clauses,
        is_bulk: bool,
        backend: DbBackend,
    ) {
        if backend == DbBackend::MySql {
            let mut report = Self::sql(clauses);
            if is_bulk {
                // MySQL evaluates a derived table once, but a constant for each row.
                report = format!("(SELECT {ALIAS} FROM (SELECT {report} AS {ALIAS}) AS {ALIAS})");
            }
            select.expr_as(Expr::cust(report), ALIAS);
        }
    }

    /// Returns the expression that computes the report.
    pub(super) fn sql(clauses: &Clauses) -> String {
        let mut parts = vec![SESSION_FINGERPRINT, IS_MARIADB_10, "@@sql_safe_updates + 0"];
        parts.extend(clauses.clock_expressions());
        format!("CAST(CONCAT_WS(',', {}) AS CHAR)", parts.join(", "))
    }

    /// Reads the report from `row`, unless an earlier row of the same read has provided it.
    pub(crate) fn read(&mut self, conn: Conn<'_>, row: &QueryResult) -> Result<(), DbErr> {
        if self.is_known || conn.backend() != DbBackend::MySql {
            return Ok(());
        }
        let text: String = row.try_get("", ALIAS)?;
        let mut parts = text.split(',');
        let fingerprint = parts.next().and_then(|part| part.parse().ok());
        let fingerprint =
            fingerprint.ok_or_else(|| DbErr::Type(format!("invalid `{ALIAS}`: {text}")))?;
        conn.record_fingerprint(fingerprint);
        *self = Self {
            is_known: true,
            is_mariadb: fingerprint == MARIADB_FINGERPRINT,
            joins_subqueries: parts.next() != Some("1"),
            has_safe_updates: parts.next() == Some("1"),
            times: parts.map(str::to_owned).collect(),
            subqueries: self.subqueries,
        };
        Ok(())
    }
}
