//! The catalog queries that only `history` needs: the tenants that may share an outbox, and the
//! constraints that an undo defers.

use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement};

use crate::connection::{CatalogScope, Conn};
use crate::store::run::all;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, sql, statement, table_sql};

/// Returns the schemas (on MySQL, the databases) that may be tenants sharing `outbox`. Each has a
/// table with the same name as `table`, whose events may go to `outbox`.
///
/// On PostgreSQL that table must also have similar columns. If the name of `outbox` is unqualified,
/// other schemas that have their own outbox are left out.
pub(crate) async fn tenant_schemas(
    conn: Conn<'_>,
    table: &TableNames,
    outbox: &TableNames,
) -> Result<Vec<String>, DbErr> {
    match tenant_schemas_statement(table, outbox) {
        Some(statement) => conn.catalog_rows(statement, CatalogScope::ManyTables).await,
        None => Ok(Vec::new()),
    }
}

/// Builds the query for [`tenant_schemas`]. Returns `None` if schemas cannot share the outbox: on
/// SQLite, and on MySQL if the outbox's name is unqualified.
fn tenant_schemas_statement(table: &TableNames, outbox: &TableNames) -> Option<Statement> {
    match (table.backend, &outbox.schema) {
        // Another schema's table counts if its columns are a subset or a superset of those of
        // `table`. That allows for tenants that are a migration apart, and excludes an unrelated
        // table of the same name.
        (DbBackend::Postgres, outbox_schema) => Some(statement!(
            table,
            "WITH t AS (SELECT c.oid, c.relnamespace, ARRAY(SELECT a.attname FROM pg_catalog.pg_attribute AS a\
             \n    WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped) AS columns\
             \n  FROM pg_catalog.pg_class AS c WHERE c.relname = {table_name}\
             \n  AND c.relkind IN ('r', 'p') AND c.relpersistence <> 't' AND NOT c.relispartition)\
             \nSELECT n.nspname::text AS name FROM t JOIN pg_catalog.pg_namespace AS n ON n.oid = t.relnamespace\
             \nLEFT JOIN t AS own ON own.oid = to_regclass({quoted_name})\
             \nWHERE t.oid = own.oid OR (own.oid IS NULL OR t.columns @> own.columns OR t.columns <@ own.columns)\
             \nAND ({is_qualified} OR NOT EXISTS (SELECT FROM pg_catalog.pg_class AS o WHERE o.relname = {outbox_name}\
             \n  AND o.relnamespace = t.relnamespace AND o.oid <> to_regclass({quoted_outbox})))\
             \nORDER BY 1",
            is_qualified = outbox_schema.is_some(),
            outbox_name = outbox.name,
            quoted_outbox = table_sql!(outbox, "{quoted_name}"),
        )),
        (DbBackend::MySql, Some(outbox_schema)) => Some(statement!(
            table,
            "SELECT CAST(table_schema AS CHAR) AS name FROM information_schema.tables\
             \nWHERE table_name = {table_name} AND table_type <> 'VIEW' AND DATABASE() <> {outbox_schema} ORDER BY 1",
            outbox_schema = outbox_schema.as_str(),
        )),
        _ => None,
    }
}

/// Defers the `DEFERRABLE INITIALLY IMMEDIATE` constraints that involve these tables, and returns
/// the constraint names for [`check_constraints`]. Does nothing on databases other than PostgreSQL.
pub(crate) async fn defer_constraints(
    conn: Conn<'_>,
    tables: &[TableNames],
) -> Result<Vec<String>, DbErr> {
    if conn.backend() != DbBackend::Postgres {
        return Ok(Vec::new());
    }
    let quoted = |table: &TableNames| statement!(table, "{table}").sql;
    let statement = deferrable_statement(&Vec::from_iter(tables.iter().map(quoted)));
    let names: Vec<String> = all(&conn, statement, |row| row.try_get("", "name")).await?;
    set_constraints(conn, &names, "DEFERRED").await?;
    Ok(names)
}

/// Checks the constraints that [`defer_constraints`] has deferred, and makes them `IMMEDIATE`
/// again.
pub(crate) async fn check_constraints(conn: Conn<'_>, names: &[String]) -> Result<(), DbErr> {
    set_constraints(conn, names, "IMMEDIATE").await
}

/// Sets these constraints to `mode`, which is `DEFERRED` or `IMMEDIATE`. See
/// <https://www.postgresql.org/docs/current/sql-set-constraints.html>.
async fn set_constraints(conn: Conn<'_>, names: &[String], mode: &str) -> Result<(), DbErr> {
    if !names.is_empty() {
        conn.execute_unprepared(&format!("SET CONSTRAINTS {} {mode}", names.join(", ")))
            .await?;
    }
    Ok(())
}

/// Builds the PostgreSQL query for the `DEFERRABLE INITIALLY IMMEDIATE` constraints that are on
/// these tables or reference them.
fn deferrable_statement(quoted_tables: &[String]) -> Statement {
    let oid = |table: &String| sql!("to_regclass({table})", table = table.as_str());
    let tables = Fragment::joined(", ", quoted_tables.iter().map(oid));
    sql!(
        "SELECT DISTINCT c.connamespace::regnamespace::text || '.' || quote_ident(c.conname) AS name\
         \nFROM pg_catalog.pg_constraint AS c WHERE c.condeferrable AND NOT c.condeferred\
         \nAND (c.conrelid IN ({tables}) OR c.confrelid IN ({tables}))",
        tables,
    )
    .into_statement(DbBackend::Postgres)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history;
    use crate::store::sql::table::table_ref;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let names = &TableNames::of::<history::Entity>(names.backend);
        let shared = table_ref(Some("shared".to_owned()), "hare_history".to_owned());
        let outbox = names.clone().in_table(shared);
        let mut statements = vec![deferrable_statement(&["loan".to_owned()])];
        statements.extend(tenant_schemas_statement(names, &outbox));
        statements
    }

    reviewed_sql!(every_statement);
}
