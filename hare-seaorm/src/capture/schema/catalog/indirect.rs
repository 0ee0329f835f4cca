//! Reads the views, partitions and routines through which a statement can write another table.
//!
//! Each answer is cached for a second. On MySQL, no lookup starts the transaction's snapshot, and
//! that of an ordinary table needs no side connection. MariaDB and MySQL show a view's query only
//! with `SHOW VIEW`, and a routine's body only to its definer and to administrators.
//!
//! Tested in `tests/capture/raw_sql.rs`.

use std::any::Any;
use std::collections::HashSet;
use std::sync::Arc;

use itertools::Itertools;
use sea_orm::DatabaseBackend::{MySql, Postgres, Sqlite};
use sea_orm::{DbErr, Statement, TryGetableMany, Value};

use crate::capture::data::{Operation, TableName};
use crate::capture::sql::definition::trigger_operation;
use crate::capture::sql::{numbered_statement, quoted};
use crate::connection::{CatalogScope, Conn};
use crate::error::is_unknown_table;

/// A way in which a write to one relation changes others.
#[derive(Debug)]
pub(crate) enum Indirection {
    /// The relation is a view with this query.
    View(String),
    /// The relation is a partition of this table.
    Partition(TableName),
    /// A trigger or rule of the view runs `body`.
    Trigger { operation: Operation, body: String },
}

/// A stored procedure or function that may write.
#[derive(Debug)]
pub(crate) struct Routine {
    pub(crate) body: String,
    /// Whether `body` is SQL or PL/pgSQL.
    pub(crate) is_sql: bool,
    /// The schema of the unqualified names in `body`, if it is not the session's.
    pub(crate) schema: Option<String>,
}

/// Selects the PostgreSQL routines `f` that may write, except trigger functions, built-in ones and
/// those of extensions. Built-in objects have OIDs below 16384:
/// <https://www.postgresql.org/docs/current/system-catalog-initial-data.html>.
const POSTGRES_ROUTINES: &str = "pg_catalog.pg_proc f \
    JOIN pg_catalog.pg_language l ON l.oid = f.prolang AND l.lanname NOT IN ('c', 'internal') \
    WHERE f.oid >= 16384 AND f.provolatile = 'v' AND f.prorettype <> 'trigger'::regtype \
    AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend \
        WHERE classid = f.tableoid AND objid = f.oid AND deptype = 'e')";

/// Returns the ways in which a write to `name` changes other tables. An ordinary table has none.
pub(crate) async fn indirections(
    conn: Conn<'_>,
    name: &TableName,
) -> Result<Arc<Vec<Indirection>>, DbErr> {
    let load = async {
        match conn.backend() {
            Postgres => postgres_indirections(conn, name).await,
            MySql => mysql_indirections(conn, name).await,
            _ => sqlite_indirections(conn, name).await,
        }
    };
    cached(conn, format!("relation {name:?}"), load).await
}

async fn postgres_indirections(
    conn: Conn<'_>,
    name: &TableName,
) -> Result<Vec<Indirection>, DbErr> {
    // The bits of `tgtype` are defined in PostgreSQL's `pg_trigger.h`. For `ev_type`, see
    // <https://www.postgresql.org/docs/current/catalog-pg-rewrite.html>.
    let sql = "SELECT found.* FROM pg_catalog.pg_class c, LATERAL (\
            SELECT 'view', pg_catalog.pg_get_viewdef(c.oid), NULL WHERE c.relkind = 'v' \
            UNION ALL SELECT 'partition', p.relname::text, \
                (SELECT nspname::text FROM pg_catalog.pg_namespace WHERE oid = p.relnamespace) \
            FROM pg_catalog.pg_partition_ancestors(c.oid) a, pg_catalog.pg_class p \
            WHERE c.relispartition AND p.oid = a.relid AND p.oid <> c.oid \
            UNION ALL SELECT o.name, \
                (SELECT prosrc FROM pg_catalog.pg_proc WHERE oid = t.tgfoid), NULL \
            FROM pg_catalog.pg_trigger t, \
                (VALUES (4, 'insert'), (8, 'delete'), (16, 'update')) o (flag, name) \
            WHERE c.relkind = 'v' AND t.tgrelid = c.oid AND t.tgtype & o.flag <> 0 \
            UNION ALL SELECT \
                CASE r.ev_type WHEN '2' THEN 'update' WHEN '3' THEN 'insert' ELSE 'delete' END, \
                pg_catalog.pg_get_ruledef(r.oid), NULL \
            FROM pg_catalog.pg_rewrite r \
            WHERE c.relkind = 'v' AND r.ev_class = c.oid AND r.ev_type <> '1') found \
        WHERE c.relname = $1::name AND (c.relkind = 'v' OR c.relispartition) \
            AND COALESCE((SELECT nspname = $2 FROM pg_catalog.pg_namespace \
                WHERE oid = c.relnamespace), pg_catalog.pg_table_is_visible(c.oid))";
    let found: Vec<(String, Option<String>, _)> = rows_about(conn, sql, name).await?;
    let decode = |(kind, text, schema): (String, Option<String>, _)| {
        let mut operations = [Operation::Insert, Operation::Update, Operation::Delete].into_iter();
        Some(match operations.find(|it| it.as_str() == kind) {
            Some(operation) => Indirection::Trigger {
                operation,
                body: text?,
            },
            None if kind == "view" => Indirection::View(text?),
            None => Indirection::Partition(TableName {
                schema,
                table: text?,
            }),
        })
    };
    Ok(found.into_iter().filter_map(decode).collect())
}

async fn mysql_indirections(conn: Conn<'_>, name: &TableName) -> Result<Vec<Indirection>, DbErr> {
    let parts = Vec::from_iter(name.schema.iter().chain([&name.table]).cloned());
    let is_table = conn.cascading_parents(&parts).await?.is_some();
    if is_table {
        return Ok(Vec::new());
    }
    let sql = "SELECT CAST(view_definition AS CHAR) FROM information_schema.views \
        WHERE table_name = ? AND table_schema = COALESCE(?, DATABASE())";
    let queries: Vec<Option<String>> = rows_about(conn, sql, name).await?;
    Ok(queries
        .into_iter()
        .flatten()
        .map(Indirection::View)
        .collect())
}

/// Only its `INSTEAD OF` triggers make a SQLite view writable:
/// <https://www.sqlite.org/lang_createview.html>.
async fn sqlite_indirections(conn: Conn<'_>, name: &TableName) -> Result<Vec<Indirection>, DbErr> {
    let objects = sqlite_objects(conn).await?;
    let sql = format!(
        "SELECT sql FROM ({objects}) WHERE type = 'trigger' AND tbl_name = ?1 COLLATE NOCASE \
         AND EXISTS (SELECT 1 FROM ({objects}) WHERE type = 'view' AND tbl_name = ?1 COLLATE NOCASE)"
    );
    let decode = |body: String| {
        let operation = trigger_operation(&body)?;
        Some(Indirection::Trigger { operation, body })
    };
    let triggers = rows(conn, &sql, &[name.table.clone().into()]).await?;
    Ok(triggers.into_iter().filter_map(decode).collect())
}

/// Returns a query for the objects of all databases of a SQLite connection.
async fn sqlite_objects(conn: Conn<'_>) -> Result<String, DbErr> {
    let sql = "SELECT name FROM pragma_database_list UNION SELECT 'temp'";
    let databases: Vec<String> = rows(conn, sql, &[]).await?;
    let objects = |name: &String| {
        format!(
            "SELECT type, tbl_name, sql FROM {}.sqlite_schema",
            quoted(name)
        )
    };
    Ok(databases.iter().map(objects).join(" UNION ALL "))
}

/// Returns the routines that a call of `name` may run.
pub(crate) async fn routines(conn: Conn<'_>, name: &TableName) -> Result<Arc<Vec<Routine>>, DbErr> {
    let sql = match conn.backend() {
        // A `BEGIN ATOMIC` body has no source. The `SET` stands for the routine's own.
        Postgres => format!(
            "SELECT concat(CASE WHEN f.proconfig::text LIKE '%search_path=%' \
                    THEN 'SET search_path = DEFAULT; ' END, \
                COALESCE(NULLIF(f.prosrc, ''), substr(pg_catalog.pg_get_functiondef(f.oid), 7))), \
                l.lanname IN ('sql', 'plpgsql'), NULL::text \
             FROM {POSTGRES_ROUTINES} AND f.proname = $1::name \
                AND COALESCE((SELECT nspname = $2 FROM pg_catalog.pg_namespace \
                    WHERE oid = f.pronamespace), pg_catalog.pg_function_is_visible(f.oid))"
        ),
        _ => "SELECT CAST(routine_definition AS CHAR), routine_body = 'SQL', \
                CAST(routine_schema AS CHAR) FROM information_schema.routines \
             WHERE routine_name = ? AND routine_schema = COALESCE(?, DATABASE())"
            .to_owned(),
    };
    let decode = |(body, is_sql, schema): (Option<String>, _, _)| {
        Some(Routine {
            body: body?,
            is_sql,
            schema,
        })
    };
    let load = async {
        let found = rows_about(conn, &sql, name).await?;
        Ok(found.into_iter().filter_map(decode).collect())
    };
    cached(conn, format!("routine {name:?}"), load).await
}

/// Returns the names of the application's views, partitions and routines, in lower case. It saves a
/// lookup for each word of a statement that is probably none of them.
pub(crate) async fn indirect_names(conn: Conn<'_>) -> Result<Arc<HashSet<String>>, DbErr> {
    let load = async {
        let sql = match conn.backend() {
            Postgres => format!(
                "SELECT relname::text FROM pg_catalog.pg_class WHERE oid >= 16384 \
                    AND (relkind = 'v' OR relispartition AND relkind IN ('r', 'p', 'f')) \
                 UNION SELECT f.proname::text FROM {POSTGRES_ROUTINES}"
            ),
            MySql => "SELECT CAST(table_name AS CHAR) FROM information_schema.views \
                    WHERE table_schema = DATABASE() \
                 UNION ALL SELECT CAST(routine_name AS CHAR) FROM information_schema.routines \
                    WHERE routine_schema <> 'sys'"
                .to_owned(),
            _ => format!(
                "SELECT tbl_name FROM ({}) WHERE type = 'view'",
                sqlite_objects(conn).await?
            ),
        };
        let names: Vec<String> = rows(conn, &sql, &[]).await?;
        Ok(names.iter().map(|name| name.to_lowercase()).collect())
    };
    cached(conn, "names".to_owned(), load).await
}

async fn cached<T: Any + Send + Sync>(
    conn: Conn<'_>,
    key: String,
    load: impl Future<Output = Result<T, DbErr>>,
) -> Result<Arc<T>, DbErr> {
    let load = Box::pin(load);
    match conn.schema_cache() {
        Some(cache) => cache.get_or_load_object(key, load).await,
        None => load.await.map(Arc::new),
    }
}

/// Runs a query whose parameters are the name and the schema of an object.
async fn rows_about<T: TryGetableMany>(
    conn: Conn<'_>,
    sql: &str,
    name: &TableName,
) -> Result<Vec<T>, DbErr> {
    rows(
        conn,
        sql,
        &[name.table.clone().into(), name.schema.clone().into()],
    )
    .await
}

async fn rows<T: TryGetableMany>(
    conn: Conn<'_>,
    sql: &str,
    values: &[Value],
) -> Result<Vec<T>, DbErr> {
    let query: Statement = numbered_statement(conn.backend(), sql, values);
    match conn
        .query_catalog_for_write(query, CatalogScope::OneTable)
        .await
    {
        Ok(rows) => rows.iter().map(|row| row.try_get_many_by_index()).collect(),
        // The connections of a pool can have different attached databases.
        Err(error) if conn.backend() == Sqlite && is_unknown_table(&error) => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}
