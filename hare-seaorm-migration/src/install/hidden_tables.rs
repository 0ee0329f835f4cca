//! Warns if `install` is about to hide tables that are in use.
//!
//! PostgreSQL creates a table in the first schema of the `search_path`, and resolves a name to the
//! first match (<https://www.postgresql.org/docs/current/ddl-schemas.html#DDL-SCHEMAS-PATH>). A new
//! schema in front therefore gets a second set of tables. That is not an error, because a schema
//! per tenant looks the same. Tested in `tests/it/hidden_tables.rs`.

use sea_orm_migration::sea_orm::{
    ConnectionTrait, DatabaseConnection, DbBackend, DbErr, Statement,
};

/// Lists the tables that `install` will create, and those that they will hide. A table's size shows
/// that it has been written to, and needs no privilege. A partitioned table has no size.
const HIDDEN_TABLES: &str = "SELECT \
     string_agg(concat(current_schema(), '.', c.relname), ', ' ORDER BY c.relname), \
     string_agg(concat(n.nspname, '.', c.relname), ', ' ORDER BY c.relname) \
     FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace \
     WHERE c.relname IN ('hare_attempt', 'hare_delivery', 'hare_history', 'hare_horizon', \
     'hare_inbox', 'hare_operation', 'hare_outbox', 'hare_rate_limit', 'hare_schedule', \
     'hare_subscription') \
     AND n.nspname <> current_schema() AND CASE WHEN pg_catalog.pg_table_is_visible(c.oid) \
     THEN c.relkind = 'p' OR pg_catalog.pg_relation_size(c.oid) > 0 END";

/// Logs the warning. Call it before the first migration. A failed query does not fail `install`.
pub(super) async fn warn(db: &DatabaseConnection) {
    if db.get_database_backend() != DbBackend::Postgres {
        return;
    }
    match find(db).await {
        Ok(Some((tables, hidden))) => tracing::warn!(
            name: "hare.tables_hidden", tables, hidden,
            "`install` creates tables that hide those of a later schema on the `search_path`, so \
             this connection no longer sees their events or other rows; unless each schema is a \
             tenant, drop the new tables and `hare_migration`, and move the hidden ones with \
             `ALTER TABLE ... SET SCHEMA`"
        ),
        Ok(None) => {}
        Err(error) => tracing::debug!(
            name: "hare.statement_failed", outbox = "hare_outbox", %error,
            "failed to look for hidden tables"
        ),
    }
}

/// Returns the lists of the new and the hidden tables, or `None` if no table is hidden.
async fn find(db: &DatabaseConnection) -> Result<Option<(String, String)>, DbErr> {
    let query = Statement::from_string(DbBackend::Postgres, HIDDEN_TABLES);
    let Some(row) = db.query_one_raw(query).await? else {
        return Ok(None);
    };
    let tables: Option<String> = row.try_get_by_index(0)?;
    let hidden: Option<String> = row.try_get_by_index(1)?;
    Ok(tables.zip(hidden))
}
