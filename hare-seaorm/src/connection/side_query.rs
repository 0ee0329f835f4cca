//! Chooses the [side connection](super::side) for a transaction's query on MariaDB or MySQL.

use std::sync::Arc;

use sea_orm::sea_query::OptionEnum;
use sea_orm::sqlx::mysql::MySqlArguments;
use sea_orm::sqlx::{self, Arguments, MySqlPool};
use sea_orm::{
    ConnectionTrait, DbBackend, DbErr, QueryResult, RuntimeErr, Statement, TryGetableMany, Value,
};

use super::conn::Conn;
use super::fingerprint::{
    MARIADB_FINGERPRINT, SESSION_FINGERPRINT, SessionSettings, is_other_server, side_fingerprint,
};
use super::identifier::backticked;
use super::side::{self, Answer, Failure, MAX_CONNECTIONS, Query, SidePool};
use super::side_login::SessionIds;
use super::visibility::Visibility;
use crate::error::Error;
use crate::logs::Chain;

impl Conn<'_> {
    /// Runs `query` for this transaction, which began on `pool` or on an unknown one. Without a
    /// `visibility`, it is a catalog query. Returns `None` if the transaction has to run it itself.
    ///
    /// # Errors
    /// Returns [`Error::Unsupported`] if the side connection fails under `REPEATABLE READ`.
    pub(super) async fn query_on_side(
        self,
        pool: Option<&MySqlPool>,
        query: &Statement,
        visibility: Option<Visibility>,
    ) -> Result<Option<Vec<QueryResult>>, DbErr> {
        let mut candidates = side::candidates(pool);
        let Some(arguments) = arguments(query).filter(|_| !candidates.is_empty()) else {
            return Ok(None);
        };
        let Some(fingerprint) = self.fingerprint_for(visibility).await? else {
            return Ok(None);
        };
        let settings = match candidates.iter().find_map(|it| it.settings_of(fingerprint)) {
            Some(settings) => settings,
            None => Arc::new(self.session_settings().await?),
        };
        if pool.is_none() {
            side::keep_likely(&mut candidates, fingerprint, &settings);
        }
        let query = Query {
            sql: &query.sql,
            arguments,
            visibility,
        };
        let is_optional = pool.is_none() && visibility.is_some();
        let mut first_failure = None;
        for sides in &candidates {
            match self
                .query_pool(pool, sides, fingerprint, &settings, &query)
                .await
            {
                Ok(answer) => return answer.map(Some).map_err(query_error),
                // The transaction is from a pool that the library has not seen.
                Err(failure) if is_optional && is_other_server(&failure.error) => {}
                Err(failure) => first_failure = first_failure.or(Some(failure)),
            }
        }
        match first_failure {
            Some(failure) if self.is_repeatable_read().await? => {
                Err(refusal(&failure, visibility).into())
            }
            _ => Ok(None),
        }
    }

    /// Runs `query` on one of `sides`, and repeats a rejected login if that has become safe.
    async fn query_pool(
        self,
        pool: Option<&MySqlPool>,
        sides: &SidePool,
        fingerprint: i64,
        settings: &Arc<SessionSettings>,
        query: &Query<'_>,
    ) -> Result<Answer, Failure> {
        let mut is_retry = false;
        loop {
            let result = sides.query(fingerprint, settings, query).await;
            let rejection = result.as_ref().err().and_then(|it| it.rejection.clone());
            let Some(rejection) = rejection.filter(|it| !it.allows_retry()) else {
                return result;
            };
            let sessions = self.session_ids().await;
            (rejection.review(sessions, pool, sides.had_no_lockout())).await;
            if is_retry || !rejection.allows_retry() {
                return result;
            }
            is_retry = true;
        }
    }

    /// Returns the fingerprint that a side connection needs, and queries it unless it is known.
    /// Returns `None` for a catalog query on MariaDB, which starts no snapshot.
    async fn fingerprint_for(self, visibility: Option<Visibility>) -> Result<Option<i64>, DbErr> {
        match self.locked_facts().and_then(|facts| facts.fingerprint()) {
            Some(MARIADB_FINGERPRINT) if visibility.is_none() => return Ok(None),
            Some(MARIADB_FINGERPRINT) | None => {}
            known => return Ok(known),
        }
        let sql = format!(
            "SELECT CAST({SESSION_FINGERPRINT} AS SIGNED), {}",
            side_fingerprint()
        );
        let (of_session, of_side) = row(self, &sql).await?;
        self.record_fingerprint(of_session);
        Ok((visibility.is_some() || of_session != MARIADB_FINGERPRINT).then_some(of_side))
    }

    /// Starts no snapshot.
    async fn session_ids(self) -> Result<SessionIds, DbErr> {
        let own = row(self, "SELECT CAST(CONNECTION_ID() AS UNSIGNED)").await?;
        let (_, last): (String, String) =
            row(self, "SHOW GLOBAL STATUS LIKE 'Connections'").await?;
        let last = last.parse().unwrap_or(u64::MAX);
        Ok(SessionIds { own, last })
    }

    async fn session_settings(self) -> Result<SessionSettings, DbErr> {
        let sql = "SELECT CAST(DATABASE() AS CHAR), CAST(CURRENT_ROLE() AS CHAR), \
                   CAST(@@foreign_key_checks AS SIGNED), CAST(USER() AS CHAR), \
                   CAST(0 /*M! + 1 */ AS SIGNED)";
        let (database, roles, checks, user, is_mariadb) =
            row::<(Option<String>, Option<String>, i64, String, i64)>(self, sql).await?;
        let roles = match roles {
            // MySQL has quoted the roles.
            Some(roles) if is_mariadb == 0 => roles,
            Some(role) => backticked(&role),
            None => "NONE".to_owned(),
        };
        let mut statements = vec![
            format!("SET foreign_key_checks = {checks}"),
            format!("SET ROLE {roles}"),
        ];
        statements.extend(database.iter().map(|it| format!("USE {}", backticked(it))));
        Ok(SessionSettings {
            statements,
            user,
            database,
        })
    }

    /// Returns true if the session's default isolation level keeps one snapshot per transaction.
    async fn is_repeatable_read(self) -> Result<bool, DbErr> {
        // MariaDB has the second name from 11.1 on.
        let sql = "SHOW SESSION VARIABLES WHERE Value = 'REPEATABLE-READ' \
                   AND Variable_name IN ('tx_isolation', 'transaction_isolation')";
        let query = Statement::from_string(DbBackend::MySql, sql);
        Ok(self.query_one_raw(query).await?.is_some())
    }
}

/// Runs a query that has one row, and decodes that by position.
async fn row<T: TryGetableMany>(conn: Conn<'_>, sql: &str) -> Result<T, DbErr> {
    let query = Statement::from_string(DbBackend::MySql, sql);
    let missing = || DbErr::RecordNotFound("the settings of the session".to_owned());
    let row = conn.query_one_raw(query).await?.ok_or_else(missing)?;
    row.try_get_many_by_index()
}

/// Binds the values of `query` as SeaORM does. Returns `None` for a type that is unusual in a key.
fn arguments(query: &Statement) -> Option<MySqlArguments> {
    let mut arguments = MySqlArguments::default();
    for value in query.values.iter().flat_map(|values| &values.0) {
        let added = match value {
            Value::Bool(value) => arguments.add(value),
            Value::TinyInt(value) => arguments.add(value),
            Value::SmallInt(value) => arguments.add(value),
            Value::Int(value) => arguments.add(value),
            Value::BigInt(value) => arguments.add(value),
            Value::TinyUnsigned(value) => arguments.add(value),
            Value::SmallUnsigned(value) => arguments.add(value),
            Value::Unsigned(value) => arguments.add(value),
            Value::BigUnsigned(value) => arguments.add(value),
            Value::String(value) => arguments.add(value),
            Value::Enum(OptionEnum::Some(variant)) => arguments.add(&*variant.value),
            Value::Bytes(value) => arguments.add(value),
            Value::Uuid(value) => arguments.add(value),
            Value::ChronoDate(value) => arguments.add(value),
            Value::ChronoDateTime(value) => arguments.add(value),
            Value::ChronoDateTimeUtc(value) => arguments.add(value),
            _ => return None,
        };
        added.ok()?;
    }
    Some(arguments)
}

/// Converts an error that a query on tables has got from the server.
fn query_error(error: sqlx::Error) -> DbErr {
    let is_lock_timeout = (error.as_database_error())
        .and_then(|error| error.try_downcast_ref::<sqlx::mysql::MySqlDatabaseError>())
        .is_some_and(|error| error.number() == 1205);
    if is_lock_timeout {
        let reason = "another session is altering a table of the outbox; roll back and retry the \
                      transaction after that statement has finished";
        return Error::retryable("reading the outbox", reason).into();
    }
    DbErr::Query(RuntimeErr::SqlxError(Arc::new(error)))
}

fn refusal(failure: &Failure, visibility: Option<Visibility>) -> Error {
    let fix = match &failure.rejection {
        None => format!(
            "allow {MAX_CONNECTIONS} connections to the same server beyond the pool's, pass the \
             pool to `hare_seaorm::Connection::new`, or make READ COMMITTED the session's default"
        ),
        Some(rejection) => format!(
            "if the password has changed, pass the new one to `set_connect_options` of the sqlx \
             pool, and that pool to `hare_seaorm::Connection::new`; otherwise the login is \
             repeated {}",
            match rejection.allows_retry() {
                true => "after a backoff",
                false => "once the pool has opened a connection, to avoid locking the account",
            }
        ),
    };
    let reason = format!(
        "no side connection could do that ({}), and the transaction's own read would make it miss \
         newer commits; {fix}",
        Chain(&*failure.error)
    );
    let what = match visibility {
        Some(_) => "read the outbox for a write",
        None => "read MySQL's catalog for a write",
    };
    Error::cannot(what, reason)
}
