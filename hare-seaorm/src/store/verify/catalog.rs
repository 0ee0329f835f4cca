//! Reads the columns of some tables and the role's privileges on them.
//!
//! A privilege on any column counts as one on its table, so column-level grants pass.

use sea_orm::{ConnectionTrait, DatabaseConnection, DbBackend, DbErr, FromQueryResult, Statement};

use crate::connection::Conn;
use crate::error::{is_denied, is_read_only};
use crate::store::catalog::is_detached;
use crate::store::run::{all, model, with_label};
use crate::store::sql::needs::Command;
use crate::store::sql::schema::Table;
use crate::store::sql::table::{TableNames, quoted, table_ref};
use crate::store::sql::{Fragment, inline_number, sql};

pub(super) const DURING: &str = "verifying tables and privileges";

/// A table to look up, and what the catalog says about it.
pub(super) struct Lookup {
    pub(super) table: Table,
    /// `None` for the table that the connection finds by default.
    pub(super) schema: Option<String>,
    pub(super) needed: Vec<Command>,
    /// Empty if the table is missing, or on MariaDB and MySQL, if the role has no privilege on it.
    pub(super) columns: Vec<Column>,
}

#[derive(FromQueryResult)]
pub(super) struct Column {
    /// The index of the [`Lookup`].
    lookup: i64,
    /// The schema in which the table was found.
    pub(super) found_in: String,
    pub(super) name: String,
    /// Empty except for a text column on MariaDB and MySQL.
    pub(super) charset: String,
    /// The role's privileges in upper case, separated by commas.
    privileges: String,
}

impl Lookup {
    pub(super) fn exists(&self) -> bool {
        !self.columns.is_empty()
    }

    pub(super) fn found_in(&self) -> Option<&str> {
        Some(&self.columns.first()?.found_in)
    }

    /// Returns whether the role has `privilege`, or on PostgreSQL, `USAGE` on the schema. The
    /// pseudo-privilege `BYPASSRLS` means that no row-level security applies.
    pub(super) fn has(&self, privilege: &str) -> bool {
        let has = |column: &Column| column.privileges.split(',').any(|it| it == privilege);
        self.columns.iter().any(has)
    }

    /// Returns the quoted name, with the schema if that is known.
    pub(super) fn quoted_name(&self, names: &TableNames) -> String {
        let schema = self.found_in().or(self.schema.as_deref());
        let table = table_ref(schema.map(str::to_owned), self.table.name(names).to_owned());
        quoted(names.backend, table)
    }
}

/// Fills in the columns of `lookups`.
pub(super) async fn load(
    db: &DatabaseConnection,
    names: &TableNames,
    lookups: &mut [Lookup],
) -> Result<(), DbErr> {
    if is_detached(Conn::new(db), names.schema.as_deref()).await? {
        return Ok(());
    }
    let query = with_label(DURING, columns_statement(names, lookups));
    for column in all(db, query, model::<Column>).await? {
        let index = usize::try_from(column.lookup).unwrap_or_default();
        lookups[index].columns.push(column);
    }
    if names.backend == DbBackend::MySql {
        for lookup in lookups {
            if lookup.exists()
                && lookup.needed.contains(&Command::Delete)
                && may_delete(db, &lookup.quoted_name(names)).await?
            {
                lookup.columns[0].privileges += ",DELETE";
            }
        }
    }
    Ok(())
}

/// Probes for `DELETE` on MariaDB and MySQL. Their catalog lists that privilege only for direct
/// grants, and not for those of roles. A read-only server checks it before it refuses the write.
async fn may_delete(db: &DatabaseConnection, table: &str) -> Result<bool, DbErr> {
    let probe = format!("EXPLAIN DELETE FROM {table} LIMIT 0 /* hare: {DURING} */");
    match db.execute_unprepared(&probe).await {
        Err(error) if is_denied(&error) => Ok(false),
        Err(error) if !is_read_only(&error) => Err(error),
        _ => Ok(true),
    }
}

/// Returns the current role as a `GRANT` names it. Not for SQLite.
pub(super) async fn role(db: &DatabaseConnection) -> Result<String, DbErr> {
    let backend = db.get_database_backend();
    let query = match backend {
        DbBackend::Postgres => "SELECT quote_ident(current_user) AS role",
        _ => {
            "SELECT CAST(CONCAT(QUOTE(LEFT(u, CHAR_LENGTH(u) - LOCATE('@', REVERSE(u)))), '@',\
             \n  QUOTE(SUBSTRING_INDEX(u, '@', -1))) AS CHAR) AS role FROM (SELECT CURRENT_USER() AS u) AS account"
        }
    };
    let query = with_label(DURING, Statement::from_string(backend, query));
    let roles = all(db, query, |row| row.try_get("", "role")).await?;
    Ok(roles.into_iter().next().unwrap_or_default())
}

/// Builds the query for the [`Column`]s of all tables.
fn columns_statement(names: &TableNames, lookups: &[Lookup]) -> Statement {
    let of_table = match names.backend {
        DbBackend::Postgres => "({index}, CAST({schema} AS text), {table})",
        // With a list of names, MariaDB would list the whole database.
        DbBackend::MySql => {
            "SELECT CAST({index} AS SIGNED) AS lookup, CAST(table_schema AS CHAR) AS found_in, CAST(column_name AS CHAR) AS name,\
             \n  CAST(COALESCE(character_set_name, '') AS CHAR) AS charset, CAST(UPPER(privileges) AS CHAR) AS privileges\
             \nFROM information_schema.columns WHERE table_schema = COALESCE({schema}, DATABASE()) AND table_name = {table}"
        }
        _ => {
            "SELECT {index} AS lookup, '' AS found_in, name, '' AS charset, '' AS privileges\
             \nFROM pragma_table_xinfo({table}, {schema})"
        }
    };
    let tables = lookups.iter().enumerate().map(|(index, lookup)| {
        sql!(
            of_table,
            index = inline_number(index),
            schema = lookup.schema.clone(),
            table = lookup.table.name(names),
        )
    });
    if names.backend != DbBackend::Postgres {
        return Fragment::joined("\nUNION ALL ", tables).into_statement(names.backend);
    }
    // `to_regclass` would fail for a schema on which the role lacks `USAGE`.
    sql!(
        "WITH found AS MATERIALIZED (\
         \n  SELECT t.lookup, c.oid, n.nspname, concat_ws(',',\
         \n    CASE WHEN has_any_column_privilege(c.oid, 'SELECT') THEN 'SELECT' END,\
         \n    CASE WHEN has_any_column_privilege(c.oid, 'INSERT') THEN 'INSERT' END,\
         \n    CASE WHEN has_any_column_privilege(c.oid, 'UPDATE') THEN 'UPDATE' END,\
         \n    CASE WHEN has_table_privilege(c.oid, 'DELETE') THEN 'DELETE' END,\
         \n    CASE WHEN has_schema_privilege(n.oid, 'USAGE') THEN 'USAGE' END,\
         \n    CASE WHEN NOT row_security_active(c.oid) THEN 'BYPASSRLS' END) AS privileges\
         \n  FROM (VALUES {tables}) AS t (lookup, schema_name, table_name)\
         \n  JOIN pg_catalog.pg_class AS c ON c.oid = CASE WHEN t.schema_name IS NULL THEN CAST(to_regclass(quote_ident(t.table_name)) AS oid)\
         \n    ELSE (SELECT q.oid FROM pg_catalog.pg_class AS q JOIN pg_catalog.pg_namespace AS s ON s.oid = q.relnamespace\
         \n      WHERE s.nspname = CAST(t.schema_name AS name) AND q.relname = CAST(t.table_name AS name)) END\
         \n  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace)\
         \nSELECT CAST(f.lookup AS bigint) AS lookup, CAST(f.nspname AS text) AS found_in, CAST(a.attname AS text) AS name,\
         \n  CAST('' AS text) AS charset, f.privileges\
         \nFROM found AS f JOIN pg_catalog.pg_attribute AS a ON a.attrelid = f.oid AND a.attnum > 0 AND NOT a.attisdropped",
        tables = Fragment::joined(", ", tables),
    )
    .into_statement(names.backend)
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| {
        let lookups = [Table::Outbox, Table::Attempt].map(|table| Lookup {
            table,
            schema: None,
            needed: Vec::new(),
            columns: Vec::new(),
        });
        vec![columns_statement(names, &lookups)]
    });
}
