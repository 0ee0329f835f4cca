//! Identifies the catalog that a session on MySQL sees.

#[cfg(feature = "sqlx-mysql")]
use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};

use super::conn::Conn;
use super::session::Fact;

/// An integer expression that hashes everything that MySQL's catalog queries depend on: the server,
/// the database, the privileges, and whether foreign keys are enforced. MariaDB ignores the comment
/// (<https://mariadb.com/kb/en/comment-syntax/>), and returns [`MARIADB_FINGERPRINT`].
pub(crate) const SESSION_FINGERPRINT: &str = "/*!80000 CAST(CONV(LEFT(SHA2(CONCAT_WS('/', \
    @@server_uuid, DATABASE(), CURRENT_USER(), CURRENT_ROLE(), @@foreign_key_checks), 224), 15), \
    16, 10) AS SIGNED) + */ 0";

pub(crate) const MARIADB_FINGERPRINT: i64 = 0;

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
}
