//! Adds the transaction id to the JSON text of an event's headers, as their last member.
//!
//! PostgreSQL computes the id, so that plain transactions and capture triggers agree with the
//! library. On the other databases, the [`Conn`] carries an id that the library has generated.
//!
//! Invariant: two transactions never have the same id. Tested in
//! `tests/capture/transaction_ids.rs`.
//!
//! If the library cannot identify a transaction, its events have no id. `event/headers.rs` discards
//! an id that was copied from another event.

use sea_orm::DbBackend;
use sea_orm::sea_query::{Expr, Func, Query, SelectStatement};
use uuid::Uuid;

use crate::connection::Conn;
use crate::event::transaction::{TRANSACTION_ID_HEADER, is_enabled};

/// PostgreSQL's SQL for the text after [`headers_start`]: the id as a version 8 UUID, and the end
/// of the object.
///
/// `pg_current_xact_id` returns the top-level XID, also in a savepoint
/// (<https://www.postgresql.org/docs/current/functions-info.html#FUNCTIONS-INFO-SNAPSHOT>). A
/// restore or a failover can reuse an XID, so the hash includes the transaction's start. It also
/// includes the server's start, without which a receiver could find the XID by brute force, and so
/// count transactions. The binary forms depend on no setting.
///
/// Installed triggers contain this SQL, so its result must never change.
pub(crate) const HEADERS_END_SQL: &str = "concat(CAST(overlay(overlay(left(encode(sha256(\
    xid8send(pg_current_xact_id()) || timestamptz_send(transaction_timestamp()) \
    || timestamptz_send(pg_postmaster_start_time())), 'hex'), 32) \
    PLACING '8' FROM 13) PLACING '8' FROM 17) AS uuid), '\"}')";

/// Returns the text of the headers up to the id. `headers` is a JSON object without whitespace
/// around its members.
pub(crate) fn headers_start(headers: &str) -> String {
    let members = headers.strip_suffix('}').unwrap_or(headers);
    let comma = if members == "{" { "" } else { "," };
    format!("{members}{comma}\"{TRANSACTION_ID_HEADER}\":\"")
}

/// Returns the JSON object `headers` with the transaction `id`.
pub(super) fn headers_with(headers: &str, id: Uuid) -> String {
    format!("{}{id}\"}}", headers_start(headers))
}

/// Returns the most bytes that the id adds to an event's headers.
pub(super) fn added_bytes() -> usize {
    const BYTES: usize = TRANSACTION_ID_HEADER.len() + uuid::fmt::Hyphenated::LENGTH + 6;
    if is_enabled() { BYTES } else { 0 }
}

/// The transaction id of the events in one statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TransactionId {
    Omitted,
    Generated(Uuid),
    /// PostgreSQL computes the id.
    FromServer,
}

impl TransactionId {
    /// Returns the id for the next statement on `conn`.
    pub(super) fn next_on(conn: Conn<'_>) -> Self {
        match conn.backend() {
            DbBackend::Postgres => Self::on_postgres(),
            _ => (conn.transaction_id()).map_or(Self::Omitted, Self::Generated),
        }
    }

    pub(super) fn on_postgres() -> Self {
        if is_enabled() {
            Self::FromServer
        } else {
            Self::Omitted
        }
    }
}

/// Builds a PostgreSQL query for `rows`, in order. It completes the column `headers`, in which each
/// row has its [`headers_start`].
///
/// The query computes the id once. An expression in each row of `VALUES` would triple the time of
/// a large insert, and a subquery in each row would be slower still.
pub(super) fn select_with_id(
    columns: &[&str],
    rows: impl Iterator<Item = Vec<Expr>>,
) -> SelectStatement {
    let rows: Vec<Expr> = rows.map(Expr::tuple).collect();
    let placeholders: Vec<String> = (1..=rows.len()).map(|row| format!("${row}")).collect();
    let values = Expr::cust_with_exprs(format!("VALUES {}", placeholders.join(", ")), rows);
    let selected = (1_usize..).zip(columns).map(|(number, name)| {
        Expr::cust(if *name == "headers" {
            format!("CAST(column{number} || (SELECT {HEADERS_END_SQL}) AS json)")
        } else {
            format!("column{number}")
        })
    });
    // sea-query's `from_values` accepts no expressions. A function without a name renders only the
    // parentheses, and the statement stays typed, as SeaORM's RBAC connections require.
    Query::select()
        .exprs(selected)
        .from_function(Func::cust("").arg(values), "hare_rows")
        .take()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_id_is_the_last_header() {
        let id = r#""hare-outbox-transaction-id":"00000000-0000-0000-0000-000000000000""#;
        assert_eq!(headers_with("{}", Uuid::nil()), format!("{{{id}}}"));
        assert_eq!(
            headers_with(r#"{"z":1.0,"a":{}}"#, Uuid::nil()),
            format!(r#"{{"z":1.0,"a":{{}},{id}}}"#)
        );
    }

    #[test]
    fn a_query_computes_the_id_once() {
        let rows = [1, 2].map(|id| vec![Expr::val(id), Expr::val("{")]);
        let select = select_with_id(&["id", "headers"], rows.into_iter());
        assert_eq!(
            DbBackend::Postgres.build(&select).sql,
            format!(
                "SELECT column1, CAST(column2 || (SELECT {HEADERS_END_SQL}) AS json) \
                 FROM (VALUES ($1, $2), ($3, $4)) AS \"hare_rows\""
            )
        );
    }
}
