//! Decides when a [side connection](super::side) may repeat a login that the server has rejected.
//!
//! Consecutive rejections can lock an account, through MySQL's [`FAILED_LOGIN_ATTEMPTS`][mysql],
//! MariaDB's [`max_password_errors`][mariadb] or an external directory. Other processes add to the
//! same count, so no number of retries is safe. A successful login resets the count.
//!
//! Invariant: unless the account is known to have no lockout, a rejected login is repeated only
//! after a successful one, or with new connect options. Tested in
//! `tests/databases/side_connections.rs`.
//!
//! [mysql]: https://dev.mysql.com/doc/refman/8.4/en/password-management.html#failed-login-tracking
//! [mariadb]: https://mariadb.com/kb/en/server-system-variables/#max_password_errors

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use sea_orm::DbErr;
use sea_orm::sqlx::{self, Executor, MySqlConnection, MySqlPool, Row};
use tokio::time::timeout;

use crate::logs::Chain;

/// The lower-case parts of `SHOW CREATE USER` that reveal a lockout, or external authentication.
const LOCKOUT_SIGNS: [&str; 4] = [
    "failed_login_attempts",
    "with 'authentication_",
    "with 'auth_pam",
    " pam",
];

/// How long an idle connection may take to describe the account.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The id of a transaction's session, and the server's highest one.
pub(super) struct SessionIds {
    pub(super) own: u64,
    pub(super) last: u64,
}

/// A login whose credentials the server has rejected.
#[derive(Default)]
pub(super) struct Rejection {
    allows_retry: AtomicBool,
    /// The server's highest session id after the rejection.
    last_session: OnceLock<u64>,
}

impl Rejection {
    pub(super) fn allows_retry(&self) -> bool {
        self.allows_retry.load(Ordering::Relaxed)
    }

    /// Allows a retry if a transaction's `sessions` or an idle connection of its `pool` show that
    /// one is safe. Without an idle connection, it relies on whether the account `had_no_lockout`
    /// at an earlier login. Starts no login.
    pub(super) async fn review(
        &self,
        sessions: Result<SessionIds, DbErr>,
        pool: Option<&MySqlPool>,
        had_no_lockout: bool,
    ) {
        let SessionIds { own, last } = match sessions {
            Ok(sessions) => sessions,
            Err(error) => return log_failure(&error),
        };
        let after_rejection = *self.last_session.get_or_init(|| last);
        // A restart resets both the ids and the count of rejections.
        let is_safe = own > after_rejection
            || last < after_rejection
            || match pool.and_then(MySqlPool::try_acquire) {
                Some(mut idle) => has_no_lockout(&mut idle).await,
                None => had_no_lockout,
            };
        self.allows_retry.fetch_or(is_safe, Ordering::Relaxed);
    }
}

/// Returns true if rejected logins certainly cannot lock the account of `idle`.
pub(super) async fn has_no_lockout(idle: &mut MySqlConnection) -> bool {
    let result = timeout(TIMEOUT, query_no_lockout(idle)).await;
    let result = result.unwrap_or(Err(sqlx::Error::PoolTimedOut));
    result
        .inspect_err(|error| log_failure(error))
        .unwrap_or(false)
}

fn log_failure(error: &(dyn std::error::Error + 'static)) {
    tracing::debug!(
        name: "hare.side_login_not_reviewed",
        error = %Chain(error),
        "could not determine whether another login would lock the account"
    );
}

/// Runs the queries of [`has_no_lockout`].
///
/// `SHOW CREATE USER` must not be prepared, as SeaORM's queries are. If MySQL 8.4.2 executes it a
/// second time, it loops and blocks account management until the server restarts. It must not run
/// in a transaction either, which would keep its lock on `mysql.user`.
async fn query_no_lockout(idle: &mut MySqlConnection) -> sqlx::Result<bool> {
    let sql = "SELECT CAST(FALSE /*M! OR @@max_password_errors < 4294967295 */ AS SIGNED)";
    let has_limit: i64 = idle.fetch_one(sql).await?.try_get(0)?;
    let account = idle.fetch_one("SHOW CREATE USER CURRENT_USER()").await?;
    // The text can contain a binary password hash.
    let account: Vec<u8> = account.try_get_unchecked(0)?;
    let account = String::from_utf8_lossy(&account).to_lowercase();
    Ok(has_limit == 0 && !LOCKOUT_SIGNS.iter().any(|sign| account.contains(sign)))
}
