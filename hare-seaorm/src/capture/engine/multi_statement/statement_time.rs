//! Gives all parts of a split MySQL insert the same `NOW()`, as the caller's one statement has.
//!
//! Both servers can set `timestamp` for one statement, and each ignores the other's syntax:
//! <https://dev.mysql.com/doc/refman/8.4/en/optimizer-hints.html#optimizer-hints-set-var> and
//! <https://mariadb.com/kb/en/set-statement/>.

use itertools::Itertools;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};

use crate::capture::engine::write::Write;
use crate::capture::sql::reads_clock;
use crate::connection::Conn;

/// The server's time in seconds, or `None` if each statement uses its own.
pub(super) struct StatementTime(Option<f64>);

impl StatementTime {
    /// Reads the server's time if `write` is split and uses it.
    pub(super) async fn of(conn: Conn<'_>, write: &Write, is_split: bool) -> Result<Self, DbErr> {
        if !is_split || !write.body.tokens().any(reads_clock) {
            return Ok(Self(None));
        }
        // MariaDB can forbid setting the time.
        let sql = "SELECT @@timestamp + 0e0 FROM DUAL /*M! WHERE @@secure_timestamp = 'NO' */";
        let row = conn
            .query_one_raw(Statement::from_string(DbBackend::MySql, sql))
            .await?;
        Ok(Self(row.map(|row| row.try_get_by_index(0)).transpose()?))
    }

    /// Adds the time and an optimizer `hint` to `insert`. MySQL reads only one comment with hints.
    pub(super) fn apply(&self, mut insert: Statement, hint: Option<String>) -> Statement {
        let set_time = self.0.map(|time| format!("SET_VAR(timestamp = {time:.6})"));
        let hints = hint.into_iter().chain(set_time).join(" ");
        if !hints.is_empty() {
            insert
                .sql
                .insert_str("INSERT ".len(), &format!("/*+ {hints} */ "));
        }
        if let Some(time) = self.0 {
            let prefix = format!("/*M! SET STATEMENT timestamp = {time:.6} FOR */ ");
            insert.sql.insert_str(0, &prefix);
        }
        insert
    }
}
