//! The checks and statistics of `ageing` that apply only to PostgreSQL.

use sea_orm::{ConnectionTrait, DatabaseConnection, DbBackend, DbErr, Statement, TryGetable};

use crate::load::BoxError;

/// The object id of the current database.
const DATABASE_OID: &str = "(SELECT oid FROM pg_database WHERE datname = current_database())";

/// Fails on a PostgreSQL server that does not run autovacuum, whose tables would never be analyzed
/// or vacuumed. Autovacuum needs two settings, and neither can enable it for just one database:
/// <https://www.postgresql.org/docs/current/routine-vacuuming.html#AUTOVACUUM>
pub async fn require_autovacuum(server: &DatabaseConnection) -> Result<(), BoxError> {
    if server.get_database_backend() != DbBackend::Postgres {
        return Ok(());
    }
    for setting in ["autovacuum", "track_counts"] {
        if !is_on(server, setting).await? {
            return Err(format!(
                "the server has `{setting} = off`, so its tables would not age as in production: \
                 run `ALTER SYSTEM SET {setting} = on` and then `SELECT pg_reload_conf()`. If the \
                 server's command line sets it, as `scripts/in-memory` does for autovacuum, pass \
                 another server with `--url`"
            )
            .into());
        }
    }
    Ok(())
}

/// The entries of one database in `pg_stat_statements`:
/// <https://www.postgresql.org/docs/current/pgstatstatements.html>
pub struct StatementStatistics(DatabaseConnection);

impl StatementStatistics {
    /// Creates the extension in `db`. Returns `None` if planning times are not available.
    pub async fn install(db: &DatabaseConnection) -> Result<Option<Self>, DbErr> {
        if db.get_database_backend() != DbBackend::Postgres {
            return Ok(None);
        }
        let is_superuser = "SELECT current_setting('is_superuser')::boolean";
        if !is_on(db, "pg_stat_statements.track_planning").await?
            || query::<bool>(db, is_superuser).await? != Some(true)
        {
            eprintln!(
                "note: to measure planning time, connect as a superuser to a server with \
                 `shared_preload_libraries = pg_stat_statements` and \
                 `pg_stat_statements.track_planning = on`"
            );
            return Ok(None);
        }
        db.execute_unprepared("CREATE EXTENSION IF NOT EXISTS pg_stat_statements")
            .await?;
        Ok(Some(Self(db.clone())))
    }

    /// Discards the statistics of this database.
    pub async fn reset(&self) -> Result<(), DbErr> {
        let sql = format!("SELECT pg_stat_statements_reset(0, {DATABASE_OID}, 0)");
        self.0.execute_unprepared(&sql).await?;
        Ok(())
    }

    /// Returns the planning time divided by the execution time, of all statements since the last
    /// reset. Returns `None` if the server has tracked no statement.
    pub async fn planning_ratio(&self) -> Result<Option<f64>, DbErr> {
        let sql = format!(
            "SELECT SUM(total_plan_time) / NULLIF(SUM(total_exec_time), 0) \
             FROM pg_stat_statements WHERE dbid = {DATABASE_OID}"
        );
        query(&self.0, &sql).await
    }
}

/// Returns whether a setting is on. A setting of a module that is not loaded counts as off.
async fn is_on(db: &DatabaseConnection, setting: &str) -> Result<bool, DbErr> {
    let sql = format!("SELECT setting = 'on' FROM pg_settings WHERE name = '{setting}'");
    Ok(query::<bool>(db, &sql).await? == Some(true))
}

/// Runs a query for one value. Returns `None` if there is no row or the value is NULL.
async fn query<T: TryGetable>(db: &DatabaseConnection, sql: &str) -> Result<Option<T>, DbErr> {
    let statement = Statement::from_string(DbBackend::Postgres, sql);
    let row = db.query_one_raw(statement).await?;
    row.map_or(Ok(None), |row| row.try_get_by_index::<Option<T>>(0))
}
