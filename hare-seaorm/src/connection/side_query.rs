//! Chooses the [side connection](super::side) for a transaction's catalog query on MySQL.

use std::sync::Arc;

use sea_orm::sqlx::MySqlPool;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement};

use super::conn::Conn;
use super::fingerprint::{MARIADB_FINGERPRINT, SESSION_FINGERPRINT, SessionSettings};
use super::identifier::backticked;
use super::side::{self, MAX_CONNECTIONS};
use crate::error::Error;
use crate::logs::Chain;

impl Conn<'_> {
    /// Runs `query` for this transaction, which began on `pool` or on an unknown one. Returns
    /// `None` if the transaction has to run it itself.
    ///
    /// # Errors
    /// Returns [`Error::Unsupported`] if the side connection fails under `REPEATABLE READ`.
    pub(super) async fn query_on_side(
        self,
        pool: Option<&MySqlPool>,
        query: &Statement,
    ) -> Result<Option<Vec<QueryResult>>, DbErr> {
        let mut candidates = side::candidates(pool);
        if candidates.is_empty() {
            return Ok(None);
        }
        let fingerprint = self.session_fingerprint().await?;
        // MariaDB's catalog queries start no snapshot.
        if fingerprint == MARIADB_FINGERPRINT {
            return Ok(None);
        }
        let settings = match candidates.iter().find_map(|it| it.settings_of(fingerprint)) {
            Some(settings) => settings,
            None => Arc::new(self.session_settings().await?),
        };
        if pool.is_none() {
            side::keep_likely(&mut candidates, fingerprint, &settings);
        }
        let mut error = None;
        for sides in &candidates {
            match sides.query(fingerprint, &settings, query).await {
                Ok(rows) => return Ok(Some(rows)),
                Err(failure) => error = error.or(Some(failure)),
            }
        }
        match error {
            Some(error) if self.is_repeatable_read().await? => {
                let reason = format!(
                    "no side connection could do that ({}), and the transaction's own read would \
                     make it miss newer commits; allow {MAX_CONNECTIONS} connections to the same \
                     server beyond the pool's, pass the pool with valid connect options to \
                     `hare_seaorm::Connection::new`, or make READ COMMITTED the session's default",
                    Chain(&*error)
                );
                Err(Error::cannot("read MySQL's catalog for a write", reason).into())
            }
            _ => Ok(None),
        }
    }

    /// Returns the value of [`SESSION_FINGERPRINT`], and queries it unless it is known.
    async fn session_fingerprint(self) -> Result<i64, DbErr> {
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

    async fn session_settings(self) -> Result<SessionSettings, DbErr> {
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
    async fn is_repeatable_read(self) -> Result<bool, DbErr> {
        let sql = "SELECT 1 FROM DUAL WHERE @@transaction_isolation = 'REPEATABLE-READ'";
        let query = Statement::from_string(DbBackend::MySql, sql);
        Ok(self.query_one_raw(query).await?.is_some())
    }
}
