//! Reads the settings of a PostgreSQL server. `benchmarks/peers` uses this file too.

use sea_orm::{ConnectionTrait, DatabaseConnection, DbBackend, DbErr, Statement, TryGetable};

/// Fails on a PostgreSQL server that does not run autovacuum, whose tables would never be analyzed
/// or vacuumed. Autovacuum needs two settings, and neither can enable it for just one database:
/// <https://www.postgresql.org/docs/current/routine-vacuuming.html#AUTOVACUUM>
pub async fn require_autovacuum(server: &DatabaseConnection) -> Result<(), DbErr> {
    if server.get_database_backend() != DbBackend::Postgres {
        return Ok(());
    }
    for setting in ["autovacuum", "track_counts"] {
        if !is_on(server, setting).await? {
            return Err(DbErr::Custom(format!(
                "the server has `{setting} = off`, so its tables would not age as in production: \
                 run `ALTER SYSTEM SET {setting} = on` and then `SELECT pg_reload_conf()`. If the \
                 server's command line sets it, as `scripts/in-memory` does for autovacuum, pass \
                 another server with `--url`"
            )));
        }
    }
    Ok(())
}

/// Returns whether a setting is on. A setting of a module that is not loaded counts as off.
pub async fn is_on(db: &DatabaseConnection, setting: &str) -> Result<bool, DbErr> {
    let sql = format!("SELECT setting = 'on' FROM pg_settings WHERE name = '{setting}'");
    Ok(query::<bool>(db, &sql).await? == Some(true))
}

/// Runs a query for one value. Returns `None` if there is no row or the value is NULL.
pub async fn query<T: TryGetable>(db: &DatabaseConnection, sql: &str) -> Result<Option<T>, DbErr> {
    let statement = Statement::from_string(DbBackend::Postgres, sql);
    let row = db.query_one_raw(statement).await?;
    row.map_or(Ok(None), |row| row.try_get_by_index::<Option<T>>(0))
}
