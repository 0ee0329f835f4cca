//! Identifies the tables that a session on MySQL sees, and makes another session see them.

#[cfg(feature = "sqlx-mysql")]
use sea_orm::sqlx::{self, AssertSqlSafe, Connection, Executor, MySqlConnection, Row};

/// An integer expression that hashes everything that MySQL's catalog queries depend on: the server,
/// the database, the privileges, and whether foreign keys are enforced. MariaDB ignores the comment
/// (<https://mariadb.com/kb/en/comment-syntax/>), and returns [`MARIADB_FINGERPRINT`].
pub(crate) const SESSION_FINGERPRINT: &str = "/*!80000 CAST(CONV(LEFT(SHA2(CONCAT_WS('/', \
    @@server_uuid, DATABASE(), CURRENT_USER(), CURRENT_ROLE(), @@foreign_key_checks), 224), 15), \
    16, 10) AS SIGNED) + */ 0";

pub(crate) const MARIADB_FINGERPRINT: i64 = 0;

/// Returns an expression that equals [`SESSION_FINGERPRINT`] on MySQL, and is a similar hash on
/// MariaDB, which has no `server_uuid`.
#[cfg(feature = "sqlx-mysql")]
pub(super) fn side_fingerprint() -> String {
    format!(
        "CAST({SESSION_FINGERPRINT} /*M! + CAST(CONV(LEFT(SHA2(CONCAT_WS('/', @@hostname, @@port, \
         @@datadir, DATABASE(), CURRENT_USER(), CURRENT_ROLE()), 224), 15), 16, 10) AS SIGNED) */ \
         AS SIGNED)"
    )
}

/// The origin of a session's fingerprint.
#[cfg(feature = "sqlx-mysql")]
pub(super) struct SessionSettings {
    /// The statements that give another session of the account the same fingerprint.
    pub(super) statements: Vec<String>,
    /// The login, as `user@host`.
    pub(super) user: String,
    pub(super) database: Option<String>,
}

/// Applies the `settings` to `side`, unless it has their `fingerprint`.
#[cfg(feature = "sqlx-mysql")]
pub(super) async fn adopt_fingerprint(
    side: &mut MySqlConnection,
    fingerprint: i64,
    settings: &SessionSettings,
) -> sqlx::Result<()> {
    // Without autocommit, the connection would keep its own first snapshot. A query that waits for
    // DDL may be waiting for the transaction, and the server cannot detect that deadlock.
    let setup = ["SET autocommit = 1, lock_wait_timeout = 1".to_owned()];
    for statements in [setup.as_slice(), &settings.statements] {
        for statement in statements {
            match side.execute(AssertSqlSafe(statement.as_str())).await {
                // Another server may lack the database or the role.
                Err(sqlx::Error::Database(error)) => {
                    return Err(sqlx::Error::Protocol(format!("{OTHER_SERVER}: {error}")));
                }
                result => result.map(drop)?,
            }
        }
        let sql = format!("SELECT {}", side_fingerprint());
        let rows = side.fetch_all(AssertSqlSafe(sql)).await?;
        if rows.last().map(|row| row.try_get(0)).transpose()? == Some(fingerprint) {
            return Ok(());
        }
        // A prepared statement keeps the database that was current when it was prepared.
        side.clear_cached_statements().await?;
    }
    Err(sqlx::Error::Protocol(OTHER_SERVER.to_owned()))
}

#[cfg(feature = "sqlx-mysql")]
const OTHER_SERVER: &str = "the side connection has reached another server or account";

/// Returns true if [`adopt_fingerprint`] has failed because the session belongs elsewhere.
#[cfg(feature = "sqlx-mysql")]
pub(super) fn is_other_server(error: &sqlx::Error) -> bool {
    matches!(error, sqlx::Error::Protocol(reason) if reason.starts_with(OTHER_SERVER))
}
