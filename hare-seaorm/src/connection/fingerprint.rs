//! Identifies the catalog that a session on MySQL sees, and makes another session see it.

#[cfg(feature = "sqlx-mysql")]
use sea_orm::sqlx::{self, AssertSqlSafe, Connection, Executor, MySqlConnection, Row};
#[cfg(feature = "sqlx-mysql")]
use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};

use super::conn::Conn;
#[cfg(feature = "sqlx-mysql")]
use super::identifier::backticked;
use super::session::Fact;

/// An integer expression that hashes everything that MySQL's catalog queries depend on: the server,
/// the database, the privileges, and whether foreign keys are enforced. MariaDB ignores the comment
/// (<https://mariadb.com/kb/en/comment-syntax/>), and returns [`MARIADB_FINGERPRINT`].
pub(crate) const SESSION_FINGERPRINT: &str = "/*!80000 CAST(CONV(LEFT(SHA2(CONCAT_WS('/', \
    @@server_uuid, DATABASE(), CURRENT_USER(), CURRENT_ROLE(), @@foreign_key_checks), 224), 15), \
    16, 10) AS SIGNED) + */ 0";

pub(crate) const MARIADB_FINGERPRINT: i64 = 0;

/// The origin of a session's fingerprint.
#[cfg(feature = "sqlx-mysql")]
pub(super) struct SessionSettings {
    /// The statements that give another session of the account the same fingerprint.
    sql: String,
    /// The login, as `user@host`.
    pub(super) user: String,
    pub(super) database: Option<String>,
}

impl Conn<'_> {
    /// Records the value of [`SESSION_FINGERPRINT`], so that it need not be queried.
    pub(crate) fn record_fingerprint(self, fingerprint: i64) {
        if let Some(facts) = self.locked_facts() {
            facts.insert(Fact::HasFingerprint(fingerprint));
        }
    }

    /// Returns the value of [`SESSION_FINGERPRINT`], and queries it unless it is known.
    #[cfg(feature = "sqlx-mysql")]
    pub(super) async fn session_fingerprint(self) -> Result<i64, DbErr> {
        if let Some(known) = self.locked_facts().and_then(|facts| facts.fingerprint()) {
            return Ok(known);
        }
        let sql = format!("SELECT CAST({SESSION_FINGERPRINT} AS SIGNED)");
        let query = Statement::from_string(DbBackend::MySql, sql);
        let row = self.query_one_raw(query).await?;
        let fingerprint = row.map_or(Ok(MARIADB_FINGERPRINT), |row| row.try_get_by_index(0))?;
        self.record_fingerprint(fingerprint);
        Ok(fingerprint)
    }

    #[cfg(feature = "sqlx-mysql")]
    pub(super) async fn session_settings(self) -> Result<SessionSettings, DbErr> {
        let sql = "SELECT CAST(DATABASE() AS CHAR), CAST(CURRENT_ROLE() AS CHAR), \
                   CAST(@@foreign_key_checks AS SIGNED), CAST(USER() AS CHAR)";
        let query = Statement::from_string(DbBackend::MySql, sql);
        let missing = || DbErr::RecordNotFound("the settings of the session".to_owned());
        let row = self.query_one_raw(query).await?.ok_or_else(missing)?;
        let (database, roles, checks, user): (Option<String>, String, i64, String) =
            row.try_get_many_by_index()?;
        // The server has quoted the roles.
        let mut sql = format!("SET foreign_key_checks = {checks}; SET ROLE {roles}");
        if let Some(database) = &database {
            sql.push_str(&format!("; USE {}", backticked(database)));
        }
        Ok(SessionSettings {
            sql,
            user,
            database,
        })
    }

    /// Returns true if the session's default isolation level keeps one snapshot per transaction.
    #[cfg(feature = "sqlx-mysql")]
    pub(super) async fn is_repeatable_read(self) -> Result<bool, DbErr> {
        let sql = "SELECT 1 FROM DUAL WHERE @@transaction_isolation = 'REPEATABLE-READ'";
        let query = Statement::from_string(DbBackend::MySql, sql);
        Ok(self.query_one_raw(query).await?.is_some())
    }
}

/// Applies the `settings` to `side`, unless it has their `fingerprint`.
#[cfg(feature = "sqlx-mysql")]
pub(super) async fn adopt_fingerprint(
    side: &mut MySqlConnection,
    fingerprint: i64,
    settings: &SessionSettings,
) -> sqlx::Result<()> {
    // Without autocommit, the connection would keep its own first snapshot.
    for statements in ["SET autocommit = 1", settings.sql.as_str()] {
        let sql = format!("{statements}; SELECT {SESSION_FINGERPRINT}");
        let rows = side.fetch_all(AssertSqlSafe(sql)).await?;
        if rows.last().map(|row| row.try_get(0)).transpose()? == Some(fingerprint) {
            return Ok(());
        }
        // A prepared statement keeps the database that was current when it was prepared.
        side.clear_cached_statements().await?;
    }
    let reason = "the side connection has reached another server or account";
    Err(sqlx::Error::Protocol(reason.to_owned()))
}
