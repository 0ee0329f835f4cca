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

use super::sqlite::may_have_sqlite_triggers;
use crate::capture::data::{Operation, TableName};
use crate::capture::schema::registry::possible_tables;
use crate::capture::sql::definition::trigger_operation;
use crate::capture::sql::{Naming, numbered_statement, quoted};
use crate::connection::{CatalogScope, Conn, backticked};
use crate::error::is_unknown_table;

/// A way in which a write to one relation changes others.
#[derive(Debug)]
pub(crate) enum Indirection {
    /// The relation is a view with this query.
    View(String),
    /// This table contains some of the relation's rows, through partitioning or inheritance.
    Relative {
        name: TableName,
        /// False for a child by inheritance, to which the server routes no new rows.
        gets_inserts: bool,
    },
    /// A trigger or rule of the view runs `body`.
    Trigger {
        operation: Operation,
        body: String,
        /// Whether the server writes nothing else for `operation`.
        replaces_write: bool,
    },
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
    naming: Naming,
) -> Result<Arc<Vec<Indirection>>, DbErr> {
    let in_any_schema = naming != Naming::Exact;
    let load = async {
        match conn.backend() {
            Postgres => postgres_indirections(conn, name, in_any_schema).await,
            MySql => mysql_indirections(conn, name).await,
            _ => sqlite_indirections(conn, name).await,
        }
    };
    cached(conn, format!("relation {name:?} {in_any_schema}"), load).await
}

async fn postgres_indirections(
    conn: Conn<'_>,
    name: &TableName,
    in_any_schema: bool,
) -> Result<Vec<Indirection>, DbErr> {
    // The bits of `tgtype` are defined in PostgreSQL's `pg_trigger.h`. For `ev_type`, see
    // <https://www.postgresql.org/docs/current/catalog-pg-rewrite.html>.
    let sql = "SELECT found.* FROM pg_catalog.pg_class c, LATERAL (\
            WITH RECURSIVE relatives (oid, is_above) AS (\
                SELECT c.oid, d FROM (VALUES (true), (false)) directions (d) \
                UNION SELECT CASE WHEN is_above THEN inhparent ELSE inhrelid END, is_above \
                FROM relatives JOIN pg_catalog.pg_inherits \
                    ON (is_above AND inhrelid = oid) OR (NOT is_above AND inhparent = oid)) \
            SELECT 'view', pg_catalog.pg_get_viewdef(c.oid), NULL, false WHERE c.relkind = 'v' \
            UNION ALL SELECT CASE WHEN is_above THEN 'parent' ELSE 'child' END, p.relname::text, \
                (SELECT nspname::text FROM pg_catalog.pg_namespace WHERE oid = p.relnamespace), \
                is_above OR p.relispartition \
            FROM relatives JOIN pg_catalog.pg_class p USING (oid) WHERE p.oid <> c.oid \
            UNION ALL SELECT o.name, \
                (SELECT prosrc FROM pg_catalog.pg_proc WHERE oid = t.tgfoid), NULL, \
                t.tgtype & 64 <> 0 \
            FROM pg_catalog.pg_trigger t, \
                (VALUES (4, 'insert'), (8, 'delete'), (16, 'update')) o (flag, name) \
            WHERE c.relkind = 'v' AND t.tgrelid = c.oid AND t.tgtype & o.flag <> 0 \
            UNION ALL SELECT \
                CASE r.ev_type WHEN '2' THEN 'update' WHEN '3' THEN 'insert' ELSE 'delete' END, \
                pg_catalog.pg_get_ruledef(r.oid), NULL, r.is_instead \
            FROM pg_catalog.pg_rewrite r \
            WHERE c.relkind = 'v' AND r.ev_class = c.oid AND r.ev_type <> '1') found \
        WHERE c.relname = $1::name AND c.relkind IN ('v', 'r', 'p', 'f') \
            AND COALESCE((SELECT nspname = $2 FROM pg_catalog.pg_namespace \
                WHERE oid = c.relnamespace), $3 OR pg_catalog.pg_table_is_visible(c.oid))";
    let (table, schema) = (name.table.clone().into(), name.schema.clone().into());
    let found = rows(conn, sql, &[table, schema, in_any_schema.into()]).await?;
    let decode = |(kind, text, schema, flag): (String, Option<String>, _, bool)| {
        let mut operations = [Operation::Insert, Operation::Update, Operation::Delete].into_iter();
        match operations.find(|it| it.as_str() == kind) {
            Some(operation) => Some(Indirection::Trigger {
                operation,
                body: text?,
                replaces_write: flag,
            }),
            None if kind == "view" => Some(Indirection::View(text?)),
            None => {
                let (table, gets_inserts) = (text?, flag);
                let name = TableName { schema, table };
                // A table can have thousands of partitions, and each write would check them all.
                let matters = kind == "parent" || possible_tables(&name, Postgres).len() > 0;
                matters.then_some(Indirection::Relative { name, gets_inserts })
            }
        }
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
    // Unlike the query below, this takes constant time.
    if !may_have_sqlite_triggers(conn, name).await? {
        return Ok(Vec::new());
    }
    let objects = sqlite_objects(conn).await?;
    let sql = format!(
        "SELECT sql FROM ({objects}) WHERE type = 'trigger' AND tbl_name = ?1 COLLATE NOCASE \
         AND EXISTS (SELECT 1 FROM ({objects}) WHERE type = 'view' AND tbl_name = ?1 COLLATE NOCASE)"
    );
    let decode = |body: String| {
        let operation = trigger_operation(&body)?;
        Some(Indirection::Trigger {
            operation,
            body,
            replaces_write: true,
        })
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
    let load = async {
        match conn.backend() {
            Postgres => postgres_routines(conn, name).await,
            _ => mysql_routines(conn, name).await,
        }
    };
    cached(conn, format!("routine {name:?}"), load).await
}

/// An unqualified name matches every schema, because the caller may have its own `search_path`.
async fn postgres_routines(conn: Conn<'_>, name: &TableName) -> Result<Vec<Routine>, DbErr> {
    // A `BEGIN ATOMIC` body has no source. The `SET` stands for the routine's own.
    let sql = format!(
        "SELECT concat(CASE WHEN f.proconfig::text LIKE '%search_path=%' \
                THEN 'SET search_path = DEFAULT; ' END, \
            COALESCE(NULLIF(f.prosrc, ''), substr(pg_catalog.pg_get_functiondef(f.oid), 7))), \
            l.lanname IN ('sql', 'plpgsql') \
         FROM {POSTGRES_ROUTINES} AND f.proname = $1::name \
            AND COALESCE((SELECT nspname = $2 FROM pg_catalog.pg_namespace \
                WHERE oid = f.pronamespace), true)"
    );
    let decode = |(body, is_sql)| Routine {
        body,
        is_sql,
        schema: None,
    };
    let found = rows_about(conn, &sql, name).await?;
    Ok(found.into_iter().map(decode).collect())
}

async fn mysql_routines(conn: Conn<'_>, name: &TableName) -> Result<Vec<Routine>, DbErr> {
    let sql = "SELECT CAST(routine_definition AS CHAR), routine_body = 'SQL', \
            CAST(routine_schema AS CHAR), CAST(routine_type AS CHAR) \
        FROM information_schema.routines \
        WHERE routine_name = ? AND routine_schema = COALESCE(?, DATABASE()) \
            AND routine_type IN ('PROCEDURE', 'FUNCTION') AND routine_definition IS NOT NULL";
    let found: Vec<(String, bool, String, String)> = rows_about(conn, sql, name).await?;
    let mut routines = Vec::new();
    for (mut body, is_sql, schema, kind) in found {
        // MySQL has removed the escapes from the strings, so their ends are unknown.
        if body.contains(['\'', '"']) {
            let (schema, name) = (backticked(&schema), backticked(&name.table));
            let show = format!("SHOW CREATE {kind} {schema}.{name}");
            let shown: Vec<(String, String, Option<String>)> = rows(conn, &show, &[]).await?;
            body = shown.into_iter().find_map(|it| it.2).unwrap_or(body);
        }
        routines.push(Routine {
            body,
            is_sql,
            schema: Some(schema),
        });
    }
    Ok(routines)
}

/// Returns the names of the application's views, partitions and routines, in lower case. It saves a
/// lookup for each word of a statement that is probably none of them.
pub(crate) async fn indirect_names(conn: Conn<'_>) -> Result<Arc<HashSet<String>>, DbErr> {
    let load = async {
        let sql = match conn.backend() {
            Postgres => format!(
                "SELECT relname::text FROM pg_catalog.pg_class WHERE oid >= 16384 \
                    AND (relkind = 'v' OR relkind IN ('r', 'p', 'f') AND (relhassubclass \
                        OR oid IN (SELECT inhrelid FROM pg_catalog.pg_inherits))) \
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
