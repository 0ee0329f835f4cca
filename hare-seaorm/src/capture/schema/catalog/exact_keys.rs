//! Finds the columns that an upsert assigns but cannot change.
//!
//! `ON CONFLICT (id) DO UPDATE SET id = excluded.id` assigns a value that equals the existing one.
//! Equal values can still differ, as `a` and `A` do in a case-insensitive collation, or `1.0` and
//! `1.00` in a `numeric`. A column is *exact* if its unique indexes match only identical values.

use sea_orm::{DbBackend, DbErr, Statement, Value};

use crate::capture::data::{TableName, same_name, table_ref};
use crate::capture::sql::{InsertParts, numbered_statement};
use crate::connection::{CatalogScope, Conn};
use crate::store::sql::table::quoted;

/// Returns the columns that the upsert `parts` can change in a conflicting row of `table`.
pub(crate) async fn columns_changed_by_upsert(
    conn: Conn<'_>,
    table: &TableName,
    parts: &InsertParts,
) -> Result<Vec<String>, DbErr> {
    let (matched, converted) = (&parts.matched_columns, &parts.converted_columns);
    columns_changed_by_assignments(conn, table, &parts.changed_columns, matched, converted).await
}

/// Like [`columns_changed_by_upsert`], with the column lists of [`InsertParts`].
pub(crate) async fn columns_changed_by_assignments(
    conn: Conn<'_>,
    table: &TableName,
    changed: &[String],
    matched: &[String],
    converted: &[String],
) -> Result<Vec<String>, DbErr> {
    let backend = conn.backend();
    let mut matched = matched.to_vec();
    if backend == DbBackend::MySql && !matched.is_empty() {
        // MySQL has no conflict target, so the conflict can be on any unique index.
        let mut indexes = table.mysql_indexes(conn).await?;
        indexes.retain(|index| index.is_unique);
        matched.retain(|column| {
            !indexes.is_empty()
                && indexes.iter().all(|index| {
                    let mut parts = index.parts.iter();
                    parts.any(|part| part.is_on(column) && part.prefix.is_none())
                })
        });
    }
    let mut changed = changed.to_vec();
    if matched.is_empty() && converted.is_empty() {
        return Ok(changed);
    }
    let query = exact_columns_query(backend, table);
    for row in conn
        .query_catalog_for_write(query, CatalogScope::OneTable)
        .await?
    {
        let exact: String = row.try_get_by_index(0)?;
        let is_integer = backend == DbBackend::MySql && row.try_get_by_index(1)?;
        let is_kept = |column: &String| {
            matched.contains(column) || (is_integer && converted.contains(column))
        };
        changed.retain(|column| !(is_kept(column) && same_name(column, &exact, backend)));
    }
    Ok(changed)
}

/// Builds the query for the names of the exact columns of `table`. On MySQL, a second value says
/// whether the column is an integer.
fn exact_columns_query(backend: DbBackend, table: &TableName) -> Statement {
    let mut values = vec![
        Value::from(table.table.clone()),
        table.schema.clone().into(),
    ];
    let sql = match backend {
        // <https://www.postgresql.org/docs/current/collation.html#COLLATION-NONDETERMINISTIC>
        DbBackend::Postgres => {
            values = vec![quoted(backend, table_ref(table)).into()];
            "SELECT a.attname::text FROM pg_catalog.pg_attribute a \
             JOIN pg_catalog.pg_class r ON r.oid = a.attrelid AND r.relkind IN ('r', 'p') \
             JOIN pg_catalog.pg_type t ON t.oid = a.atttypid \
             WHERE a.attrelid = to_regclass($1) \
                AND (t.typtype = 'e' OR t.typname IN ('bool', 'bytea', 'date', 'int2', 'int4', \
                    'int8', 'text', 'timestamp', 'timestamptz', 'uuid', 'varchar')) \
                AND NOT EXISTS (SELECT FROM pg_catalog.pg_index i \
                    JOIN pg_catalog.pg_collation c ON c.oid = ANY (i.indcollation) \
                    WHERE i.indrelid = r.oid AND i.indisunique AND a.attnum = ANY (i.indkey) \
                        AND NOT c.collisdeterministic)"
        }
        // The other binary collations ignore trailing spaces, which only `CHAR` does not store:
        // <https://dev.mysql.com/doc/refman/8.4/en/charset-binary-collations.html>.
        DbBackend::MySql => {
            "SELECT CAST(column_name AS CHAR), \
                data_type IN ('tinyint', 'smallint', 'mediumint', 'int', 'bigint') \
             FROM information_schema.columns \
             WHERE table_name = ? AND table_schema = COALESCE(?, DATABASE()) \
                AND data_type NOT IN ('float', 'double') \
                AND (collation_name IS NULL OR data_type = 'enum' \
                    OR collation_name LIKE '%nopad_bin' OR collation_name LIKE '%0900_bin' \
                    OR (data_type = 'char' AND collation_name LIKE '%_bin'))"
        }
        // A column without a type keeps 1 and 1.0 apart: <https://www.sqlite.org/datatype3.html>.
        _ => {
            "SELECT name FROM pragma_table_info(?1, ?2) WHERE upper(type) NOT IN ('', 'ANY') \
             EXCEPT SELECT c.name FROM pragma_database_list d \
                JOIN pragma_index_list(?1, d.name) i JOIN pragma_index_xinfo(i.name, d.name) c \
                WHERE d.name = coalesce(?2, d.name) COLLATE NOCASE \
                    AND i.\"unique\" AND c.key AND upper(c.coll) <> 'BINARY'"
        }
    };
    numbered_statement(backend, sql, &values)
}
