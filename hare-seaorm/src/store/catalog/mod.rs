//! Shared catalog queries: whether a table exists, which columns it has, and whether the role may
//! use it.
//!
//! They serve the checks, and the tables of the application. A table that the role cannot see
//! counts as missing on MariaDB and MySQL.

use sea_orm::{DbBackend, DbErr, Statement};

use super::sql::table::TableNames;
use super::sql::{Fragment, sql, statement, table_sql};
use crate::connection::{CatalogScope, Conn};

/// Returns whether the table exists. On SQLite, if the name is qualified with a database, the
/// function only checks whether that database is attached.
pub(crate) async fn table_exists(conn: Conn<'_>, names: &TableNames) -> Result<bool, DbErr> {
    // Looking up the table would fail with an error if its database is not attached.
    if names.backend == DbBackend::Sqlite && names.schema.is_some() {
        return Ok(!is_detached(conn, names.schema.as_deref()).await?);
    }
    conn.catalog_has_row(table_exists_statement(names)).await
}

fn table_exists_statement(names: &TableNames) -> Statement {
    let template = match names.backend {
        DbBackend::Postgres => "SELECT 1 AS here WHERE to_regclass({quoted_name}) IS NOT NULL",
        DbBackend::MySql => {
            "SELECT 1 AS here FROM information_schema.tables\
             \nWHERE table_schema = COALESCE({schema_name}, DATABASE()) AND table_name = {table_name}"
        }
        _ => "SELECT 1 AS here FROM pragma_table_xinfo({table_name}) LIMIT 1",
    };
    statement!(names, template)
}

/// Returns true if `schema` is a SQLite database that is not attached. Queries on it fail.
pub(crate) async fn is_detached(conn: Conn<'_>, schema: Option<&str>) -> Result<bool, DbErr> {
    let (DbBackend::Sqlite, Some(schema)) = (conn.backend(), schema) else {
        return Ok(false);
    };
    let query = sql!(
        "SELECT 1 AS here FROM pragma_database_list WHERE name = {schema} COLLATE NOCASE",
        schema,
    )
    .into_statement(DbBackend::Sqlite);
    Ok(!conn.catalog_has_row(query).await?)
}

impl TableNames {
    /// Returns an expression that is 1 if the outbox's schema has `table`, and otherwise 0.
    ///
    /// On MariaDB it is also 0 while DDL locks `table`, if the statement or its transaction has
    /// used another table. Such a caller must check for warnings, as [`Conn::query_catalog`] does.
    pub(super) fn sibling_marker(&self, table: &'static str) -> Fragment {
        let template = match self.backend {
            DbBackend::Postgres => {
                // The search path may find the table of another schema, whose outbox has the same
                // name.
                "(SELECT CASE WHEN to_regclass({name}) IS NULL THEN 0\
                 \n    WHEN (SELECT relnamespace FROM pg_catalog.pg_class WHERE oid = to_regclass({name}))\
                 \n      = (SELECT relnamespace FROM pg_catalog.pg_class WHERE oid = to_regclass({quoted_name})) THEN 1 ELSE 0 END)"
            }
            DbBackend::MySql => {
                "(SELECT COUNT(*) FROM information_schema.tables\
                 \n    WHERE table_schema = COALESCE({schema_name}, DATABASE()) AND table_name = '{sibling}')"
            }
            _ => "(SELECT COUNT(*) FROM {catalog} WHERE type = 'table' AND name = '{sibling}')",
        };
        table_sql!(
            self,
            template,
            sibling = Fragment::text(table),
            name = self.sibling_name(table),
            catalog = Fragment::text(self.sibling_name("sqlite_master")),
        )
    }
}

/// Returns true if PostgreSQL would deny a read of `table` in the outbox's schema.
pub(crate) async fn would_be_denied(
    conn: Conn<'_>,
    names: &TableNames,
    table: &str,
) -> Result<bool, DbErr> {
    if names.backend != DbBackend::Postgres {
        return Ok(false);
    }
    let query = denied_statement(&names.sibling_name(table));
    conn.catalog_has_row(query).await
}

/// Builds a PostgreSQL query that returns a row if the table exists and the role lacks `SELECT` on
/// it. `table` is the name as SQL would write it.
fn denied_statement(table: &str) -> Statement {
    sql!(
        "SELECT 1 AS denied WHERE NOT has_table_privilege(to_regclass({table}), 'SELECT')",
        table,
    )
    .into_statement(DbBackend::Postgres)
}

/// Returns the column names of a table or view. The list is empty if the table does not exist.
pub(crate) async fn column_names(conn: Conn<'_>, names: &TableNames) -> Result<Vec<String>, DbErr> {
    let template = match names.backend {
        DbBackend::Postgres => {
            "SELECT a.attname::text FROM pg_catalog.pg_attribute a \
             JOIN pg_catalog.pg_class c ON c.oid = a.attrelid JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace \
             WHERE c.relname = {table_name} AND c.relkind IN ('r', 'p', 'v', 'f') AND a.attnum > 0 AND NOT a.attisdropped \
             AND COALESCE(n.nspname = {schema_name}, pg_catalog.pg_table_is_visible(c.oid)) \
             ORDER BY a.attnum"
        }
        DbBackend::MySql => {
            "SELECT column_name FROM information_schema.columns \
             WHERE table_name = {table_name} AND table_schema = COALESCE({schema_name}, DATABASE()) ORDER BY ordinal_position"
        }
        // Unlike `table_info`, `table_xinfo` includes generated columns.
        _ => "SELECT name FROM pragma_table_xinfo({table_name}, {schema_name}) ORDER BY cid",
    };
    let statement = statement!(names, template);
    conn.catalog_rows(statement, CatalogScope::OneTable).await
}

/// Returns the names of the table's generated columns, which cannot be written.
///
/// `GENERATED ALWAYS AS IDENTITY` columns are not included. An undo leaves the returned columns out
/// when it restores a deleted row. Leaving out an identity column would give the row a new id.
pub(crate) async fn generated_columns(
    conn: Conn<'_>,
    names: &TableNames,
) -> Result<Vec<String>, DbErr> {
    let statement = generated_columns_statement(names);
    conn.catalog_rows(statement, CatalogScope::OneTable).await
}

fn generated_columns_statement(names: &TableNames) -> Statement {
    let template = match names.backend {
        DbBackend::Postgres => {
            "SELECT a.attname::text AS name FROM pg_catalog.pg_attribute AS a\
             \nWHERE a.attrelid = to_regclass({quoted_name}) AND a.attgenerated <> ''"
        }
        DbBackend::MySql => {
            "SELECT column_name AS name FROM information_schema.columns\
             \nWHERE table_schema = COALESCE({schema_name}, DATABASE()) AND table_name = {table_name} AND generation_expression <> ''"
        }
        // `hidden` is 2 for virtual and 3 for stored generated columns:
        // <https://www.sqlite.org/pragma.html#pragma_table_xinfo>.
        _ => {
            "SELECT name FROM pragma_table_xinfo({table_name}, {schema_name}) WHERE hidden IN (2, 3)"
        }
    };
    statement!(names, template)
}

/// Returns the columns that get `CURRENT_TIMESTAMP`: on SQLite as the default of a non-key column,
/// and on MariaDB and MySQL through `ON UPDATE`:
/// <https://dev.mysql.com/doc/refman/8.4/en/information-schema-columns-table.html>.
pub(crate) async fn clock_columns(
    conn: Conn<'_>,
    names: &TableNames,
) -> Result<Vec<String>, DbErr> {
    let template = if names.backend == DbBackend::MySql {
        "SELECT column_name AS name FROM information_schema.columns\
         \nWHERE table_schema = COALESCE({schema_name}, DATABASE()) AND table_name = {table_name} AND extra LIKE '%on update%'"
    } else {
        "SELECT name FROM pragma_table_xinfo({table_name}, {schema_name}) WHERE upper(dflt_value) = 'CURRENT_TIMESTAMP' AND pk = 0"
    };
    let statement = statement!(names, template);
    conn.catalog_rows(statement, CatalogScope::OneTable).await
}

/// Returns the columns of a SQLite table that probably have values that SeaORM did not format:
/// those with a default, and those without one of the `_text` types of SeaORM's migrations.
pub(crate) async fn sqlite_foreign_formats(
    conn: Conn<'_>,
    names: &TableNames,
) -> Result<Vec<String>, DbErr> {
    let statement = statement!(
        names,
        "SELECT name FROM pragma_table_xinfo({table_name}, {schema_name})\
         \nWHERE dflt_value IS NOT NULL OR lower(type) NOT GLOB '*_text'",
    );
    conn.catalog_rows(statement, CatalogScope::OneTable).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history;

    fn every_statement(names: &TableNames) -> Vec<Statement> {
        let names = &TableNames::of::<history::Entity>(names.backend);
        let mut statements = vec![
            table_exists_statement(names),
            generated_columns_statement(names),
        ];
        if names.backend == DbBackend::Postgres {
            statements.push(denied_statement(&names.name));
        }
        statements
    }

    reviewed_sql!(every_statement);
}
