//! Creates and drops the database in which the benchmarks run.

use sea_orm::{ConnectionTrait, DatabaseConnection, DbBackend, DbErr};

/// The database that is created for a run and dropped after it.
const DATABASE: &str = "hare_benchmark";

/// Drops the benchmark database if it exists. Does nothing on SQLite.
pub async fn drop_database(server: &DatabaseConnection) -> Result<(), DbErr> {
    let force = match server.get_database_backend() {
        DbBackend::Postgres => " WITH (FORCE)",
        DbBackend::Sqlite => return Ok(()),
        _ => "",
    };
    let sql = format!("DROP DATABASE IF EXISTS {DATABASE}{force}");
    server.execute_unprepared(&sql).await?;
    Ok(())
}

/// Returns the URL of the benchmark database, given the value of `--url`.
pub fn database_url(url: &str, backend: DbBackend) -> String {
    if backend == DbBackend::Sqlite {
        return url.to_owned();
    }
    let (server_url, _) = url.rsplit_once('/').unwrap();
    format!("{server_url}/{DATABASE}")
}

/// Drops the benchmark database and creates it again. `synchronous_commit` applies only to
/// PostgreSQL.
pub async fn recreate_database(
    server: &DatabaseConnection,
    synchronous_commit: bool,
) -> Result<(), DbErr> {
    drop_database(server).await?;
    server
        .execute_unprepared(&format!("CREATE DATABASE {DATABASE}"))
        .await?;
    if server.get_database_backend() == DbBackend::Postgres {
        let value = if synchronous_commit { "on" } else { "off" };
        let sql = format!("ALTER DATABASE {DATABASE} SET synchronous_commit = {value}");
        server.execute_unprepared(&sql).await?;
    }
    Ok(())
}
