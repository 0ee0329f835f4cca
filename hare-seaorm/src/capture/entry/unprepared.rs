//! Shows the SQL of `execute_unprepared` to a bypass detector.
//!
//! A detector is a metric callback. SeaORM does not call it for `execute_unprepared`, and does not
//! expose it. A capturing connection therefore first runs an *announcement*: a `SELECT` whose
//! parameter is the SQL. It does so only while a detector exists, and only for SQL that writes a
//! captured table.

use sea_orm::{ConnectionTrait, DbBackend, Statement, Value};

use super::expected::DetectorGuard;
use crate::capture::schema::registry;
use crate::capture::sql::written_tables;
use crate::connection::Conn;
use crate::context::is_capture_off;
use crate::logs::Chain;

fn announcement_sql(backend: DbBackend) -> &'static str {
    match backend {
        DbBackend::Postgres => "SELECT $1 IS NULL /* hare: announcing unprepared SQL */",
        _ => "SELECT ? IS NULL /* hare: announcing unprepared SQL */",
    }
}

/// Announces that the application is about to run `sql` on `conn`.
pub(super) async fn announce(conn: Conn<'_>, sql: &str) {
    if !DetectorGuard::exists() || conn.is_mock() || is_capture_off() {
        return;
    }
    let backend = conn.backend();
    let tables = written_tables(sql, backend);
    if tables
        .iter()
        .any(|table| registry::find_table(&table.name, backend).is_some())
    {
        let query =
            Statement::from_sql_and_values(backend, announcement_sql(backend), [sql.into()]);
        // A failure is not returned, because `sql` may still succeed. For example, it may start by
        // rolling an aborted transaction back to a savepoint.
        if let Err(error) = conn.query_all_raw(query).await {
            tracing::debug!(
                name: "hare.announcement_failed",
                error = %Chain(&error),
                "failed to show unprepared SQL to the bypass detector"
            );
        }
    }
}

/// Returns the announced SQL if `statement` is an announcement.
pub(crate) fn announced_sql(statement: &Statement) -> Option<&str> {
    match &statement.values.as_ref()?.0[..] {
        [Value::String(sql)] if statement.sql == announcement_sql(statement.db_backend) => {
            sql.as_deref()
        }
        _ => None,
    }
}
