//! The parts of `ageing` that apply only to PostgreSQL.

use sea_orm::{ConnectionTrait, DatabaseConnection, DbBackend, DbErr};

use super::workload::retained_primary_key;
use crate::postgres::{is_on, query};

/// The object id of the current database.
const DATABASE_OID: &str = "(SELECT oid FROM pg_database WHERE datname = current_database())";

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

/// Writes, dispatches and delivers `events` events in one transaction, so that no relay sees them
/// while they are pending.
pub async fn skip_events(db: &DatabaseConnection, events: u32) -> Result<(), DbErr> {
    let sql = format!(
        "WITH written AS (
           INSERT INTO hare_outbox (id, topic, payload, headers, ordering_key)
           SELECT CAST(rpad('f', 24, '0') || lpad(to_hex(n), 8, '0') AS uuid), 'skipped', '{{}}',
             '{{}}', CONCAT('library.Note:', {primary_key})
           FROM generate_series(1, {events}) AS n RETURNING *
         )
         INSERT INTO hare_delivery (sequence, subscription_id, id, topic, ordering_key, created_at)
         SELECT o.sequence, s.id, o.id, o.topic, o.ordering_key, o.created_at
         FROM written AS o, hare_subscription AS s;
         UPDATE hare_delivery SET published_at = now()
         WHERE published_at IS NULL AND topic = 'skipped';
         UPDATE hare_outbox SET published_at = now()
         WHERE published_at IS NULL AND topic = 'skipped'",
        primary_key = retained_primary_key(),
    );
    db.execute_unprepared(&sql).await?;
    db.execute_unprepared("CHECKPOINT").await?;
    Ok(())
}

/// One measure of the state of a table or index.
pub struct TableMetric {
    pub title: String,
    pub unit: &'static str,
    pub value: f64,
}

/// Returns the dead rows, autovacuum runs and index sizes of the outbox and the delivery table.
/// Returns nothing on other databases.
pub async fn table_metrics(db: &DatabaseConnection) -> Result<Vec<TableMetric>, DbErr> {
    let mut metrics = Vec::new();
    if db.get_database_backend() != DbBackend::Postgres {
        return Ok(metrics);
    }
    for table in ["hare_outbox", "hare_delivery"] {
        let size = |index: &str| format!("pg_relation_size('{table}_{index}')");
        for (name, unit, value) in [
            ("dead rows", "rows", "n_dead_tup".to_owned()),
            ("autovacuums", "runs", "autovacuum_count".to_owned()),
            ("size of the pending index", "bytes", size("pending")),
            ("size of the lane index", "bytes", size("lane")),
        ] {
            let sql = format!(
                "SELECT CAST({value} AS float8) FROM pg_stat_user_tables WHERE relname = '{table}'"
            );
            metrics.push(TableMetric {
                title: format!("{name} of {table}, end of the run"),
                unit,
                value: query::<f64>(db, &sql).await?.unwrap(),
            });
        }
    }
    Ok(metrics)
}
