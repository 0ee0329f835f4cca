//! Catalog queries for the startup check. Each function runs at most one statement, and none reads
//! the rows of an application's table.
//!
//! A table name without a schema means the table that an unqualified name in a statement refers to.

use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement, TryGetableMany, Value};

use crate::capture::data::operation::{Operation, Operations};
use crate::capture::data::table_name::TableName;
use crate::capture::sql::definition::raising_trigger;
use crate::capture::sql::{numbered_statement, quoted};
use crate::connection::{CatalogScope, Conn};

/// A trigger or rule that may divert a write: it can skip the row, and possibly write other rows
/// instead.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Diversion {
    pub(super) kind: DiversionKind,
    pub(super) name: String,
    /// The table that the trigger or rule is defined on: the captured table or one of its
    /// partitions.
    pub(super) table: String,
    /// The operations that fire the trigger or rule.
    pub(super) operations: Operations,
    /// The body of the trigger, or the definition of the rule.
    pub(super) sql: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DiversionKind {
    /// A PostgreSQL row-level trigger whose function contains `RETURN NULL`.
    ReturnNullTrigger,
    /// A PostgreSQL `DO INSTEAD` rule that is conditional or has no `RETURNING` clause.
    InsteadRule,
    /// A SQLite trigger that contains `RAISE(IGNORE)`.
    RaiseIgnoreTrigger,
}

/// Returns the triggers and rules that may divert writes to `table`. MariaDB and MySQL have none,
/// because their triggers can only prevent a write by failing the statement.
pub(super) async fn diversions(conn: Conn<'_>, table: &TableName) -> Result<Vec<Diversion>, DbErr> {
    match conn.backend() {
        DbBackend::Postgres => postgres_diversions(conn, table).await,
        DbBackend::MySql => Ok(Vec::new()),
        _ => sqlite_diversions(conn, table).await,
    }
}

/// Returns the enabled triggers and rules that may divert writes to a PostgreSQL table:
///
/// - Row-level `BEFORE` and `INSTEAD OF` triggers whose PL/pgSQL source contains `RETURN NULL`.
///   Partitions are searched too. They have copies of their parent's triggers, which are listed
///   only once.
/// - `DO INSTEAD` rules that are conditional or have no `RETURNING` clause.
///
/// The bits of `tgtype` are defined in PostgreSQL's `pg_trigger.h`: 1 row-level, 2 before,
/// 4 insert, 8 delete, 16 update, 64 instead of. For the values of `ev_type`, see
/// <https://www.postgresql.org/docs/current/catalog-pg-rewrite.html>.
async fn postgres_diversions(conn: Conn<'_>, table: &TableName) -> Result<Vec<Diversion>, DbErr> {
    let sql = r"WITH named AS (
             SELECT c.oid FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
             WHERE c.relname = $1
             AND CASE WHEN $2::text IS NULL THEN pg_catalog.pg_table_is_visible(c.oid) ELSE n.nspname = $2 END
         ), parts AS (
             SELECT oid, 0 AS level FROM named
             UNION SELECT p.relid::oid, p.level FROM named, pg_catalog.pg_partition_tree(named.oid::regclass) p WHERE p.level > 0
         ), triggers AS (
             SELECT DISTINCT ON (t.tgname, t.tgfoid) t.tgname::text AS name, t.tgrelid::regclass::text AS place, t.tgtype::int4 AS type, f.prosrc
             FROM parts JOIN pg_catalog.pg_trigger t ON t.tgrelid = parts.oid
             JOIN pg_catalog.pg_proc f ON f.oid = t.tgfoid JOIN pg_catalog.pg_language l ON l.oid = f.prolang
             WHERE NOT t.tgisinternal AND t.tgenabled <> 'D' AND t.tgtype & 1 <> 0 AND t.tgtype & 66 <> 0
             AND l.lanname = 'plpgsql' AND f.prosrc ~* '\mreturn\s+null\M'
             ORDER BY t.tgname, t.tgfoid, parts.level
         )
         SELECT false, name, place, type & 4 <> 0, type & 16 <> 0, type & 8 <> 0, prosrc FROM triggers
         UNION ALL
         SELECT true, r.rulename::text, r.ev_class::regclass::text, r.ev_type = '3', r.ev_type = '2', r.ev_type = '4',
             pg_catalog.pg_get_ruledef(r.oid)
         FROM named JOIN pg_catalog.pg_rewrite r ON r.ev_class = named.oid
         WHERE r.is_instead AND r.ev_enabled <> 'D' AND r.ev_type <> '1'
         AND NOT (r.ev_qual::text = '<>' AND pg_catalog.pg_get_ruledef(r.oid) ~* '\mreturning\M')
         ORDER BY 1, 2";
    let rows = table_rows(conn, sql, table).await?;
    let diversion = |(is_rule, name, table, insert, update, delete, sql)| {
        let kind = if is_rule {
            DiversionKind::InsteadRule
        } else {
            DiversionKind::ReturnNullTrigger
        };
        Diversion {
            kind,
            name,
            table,
            operations: Operations {
                insert,
                update,
                delete,
            },
            sql,
        }
    };
    Ok(rows.into_iter().map(diversion).collect())
}

/// Returns the triggers on a SQLite table that contain `RAISE(IGNORE)`.
///
/// SQLite's catalog describes a trigger only by its SQL text, so that text is searched. See
/// <https://www.sqlite.org/lang_createtrigger.html>.
async fn sqlite_diversions(conn: Conn<'_>, table: &TableName) -> Result<Vec<Diversion>, DbErr> {
    let schema = quoted(table.schema.as_deref().unwrap_or("main"));
    let sql = format!(
        "SELECT name, tbl_name, sql FROM {schema}.sqlite_schema WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE ORDER BY name"
    );
    let statement =
        Statement::from_sql_and_values(conn.backend(), sql, [table.table.clone().into()]);
    let mut diversions = Vec::new();
    for row in conn.query_all_raw(statement).await? {
        let (name, table, definition): (String, String, String) = row.try_get_many_by_index()?;
        if let Some((operation, _)) = raising_trigger(&definition, "ignore") {
            diversions.push(Diversion {
                kind: DiversionKind::RaiseIgnoreTrigger,
                name,
                table,
                operations: Operations {
                    insert: operation == Operation::Insert,
                    update: operation == Operation::Update,
                    delete: operation == Operation::Delete,
                },
                sql: definition,
            });
        }
    }
    Ok(diversions)
}

/// The SQL text of a trigger, a PostgreSQL rule or a SQLite table.
pub(super) struct Definition {
    /// `trigger`, `rule` or `table`.
    pub(super) kind: String,
    pub(super) name: String,
    /// The table that the object is defined on, or the table itself.
    pub(super) table: TableName,
    /// For a trigger on a server, only its body.
    pub(super) sql: String,
    /// Whether it is a `BEFORE UPDATE` row trigger on a server, which can assign to `NEW`. One that
    /// also fires on inserts and tests `TG_OP` does not count, because it may assign only in those.
    pub(super) can_edit_update: bool,
}

/// Returns the enabled triggers and rules in `schema`, and on SQLite also its tables. MariaDB and
/// MySQL show a trigger's body only to a role with the `TRIGGER` privilege.
pub(super) async fn definitions(
    conn: Conn<'_>,
    schema: Option<&str>,
) -> Result<Vec<Definition>, DbErr> {
    let backend = conn.backend();
    let in_schema = |sql: &str| {
        Statement::from_sql_and_values(backend, sql, [schema.map(str::to_owned).into()])
    };
    let query = match backend {
        // `tgparentid = 0` skips the copies of a trigger on partitions. A capture trigger is cut to
        // the targets of its inserts, because parsing it would take most of the check's time. The
        // bits of `tgtype` are listed at `postgres_diversions`.
        DbBackend::Postgres => in_schema(
            "SELECT d.kind, d.name::text, c.relname::text, d.body, d.edits FROM (\
                SELECT 'trigger', t.tgname, t.tgrelid, \
                    CASE WHEN starts_with(f.proname, 'hare_capture_') THEN (\
                        SELECT string_agg(found[1] || ' DEFAULT VALUES', '; ') \
                        FROM regexp_matches(f.prosrc, '(INSERT INTO [^(]+)', 'g') AS found\
                    ) ELSE f.prosrc END, \
                    t.tgtype & 19 = 19 AND (t.tgtype & 4 = 0 OR f.prosrc !~* 'tg_op') \
                FROM pg_catalog.pg_trigger t \
                JOIN pg_catalog.pg_proc f ON f.oid = t.tgfoid \
                WHERE NOT t.tgisinternal AND t.tgenabled IN ('O', 'A') AND t.tgparentid = 0 \
                UNION ALL \
                SELECT 'rule', rulename, ev_class, pg_catalog.pg_get_ruledef(oid), false \
                FROM pg_catalog.pg_rewrite WHERE ev_enabled IN ('O', 'A') AND ev_type <> '1'\
             ) d (kind, name, relation, body, edits) \
             JOIN pg_catalog.pg_class c ON c.oid = d.relation \
             JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace \
             WHERE COALESCE(n.nspname = $1, pg_catalog.pg_table_is_visible(c.oid)) ORDER BY 3, 2",
        ),
        DbBackend::MySql => in_schema(
            "SELECT 'trigger', CAST(trigger_name AS CHAR), CAST(event_object_table AS CHAR), \
                CAST(action_statement AS CHAR), \
                action_timing = 'BEFORE' AND event_manipulation LIKE '%UPDATE%' \
             FROM information_schema.triggers \
             WHERE event_object_schema = COALESCE(?, DATABASE()) ORDER BY 3, 2",
        ),
        _ => {
            let sql = format!(
                "SELECT type, name, tbl_name, sql, FALSE FROM {}.sqlite_schema \
                 WHERE type IN ('trigger', 'table') ORDER BY 3, 2",
                quoted(schema.unwrap_or("main"))
            );
            Statement::from_string(backend, sql)
        }
    };
    let rows = conn.catalog_rows(query, CatalogScope::ManyTables).await?;
    let definition = |(kind, name, table, sql, can_edit_update): (_, _, _, Option<String>, _)| {
        let schema = schema.map(str::to_owned);
        Definition {
            kind,
            name,
            table: TableName { schema, table },
            sql: sql.unwrap_or_default(),
            can_edit_update,
        }
    };
    Ok(rows.into_iter().map(definition).collect())
}

/// Returns the SQL text of a view, or `None` if `name` is not a view. The text is empty if a
/// MariaDB or MySQL role lacks `SHOW VIEW`.
pub(super) async fn view_definition(
    conn: Conn<'_>,
    name: &TableName,
) -> Result<Option<String>, DbErr> {
    let query = match conn.backend() {
        DbBackend::Postgres => {
            let sql = "SELECT pg_catalog.pg_get_viewdef(c.oid) FROM pg_catalog.pg_class c \
                JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace \
                WHERE c.relname = $1 AND c.relkind = 'v' \
                AND COALESCE(n.nspname = $2, pg_catalog.pg_table_is_visible(c.oid))";
            table_query(conn, sql, name)
        }
        DbBackend::MySql => {
            let sql = "SELECT CAST(view_definition AS CHAR) FROM information_schema.views \
                WHERE table_name = ? AND table_schema = COALESCE(?, DATABASE())";
            table_query(conn, sql, name)
        }
        backend => {
            let sql = format!(
                "SELECT sql FROM {}.sqlite_schema WHERE type = 'view' AND name = ? COLLATE NOCASE",
                quoted(name.schema.as_deref().unwrap_or("main"))
            );
            Statement::from_sql_and_values(backend, sql, [name.table.clone().into()])
        }
    };
    let rows: Vec<Option<String>> = conn.catalog_rows(query, CatalogScope::OneTable).await?;
    Ok(rows.into_iter().next().flatten())
}

/// Returns true if an SQL condition holds.
pub(super) async fn holds(conn: Conn<'_>, condition: &str) -> Result<bool, DbErr> {
    let query = Statement::from_string(conn.backend(), format!("SELECT {condition}"));
    let row = conn.query_one_raw(query).await?;
    row.map_or(Ok(false), |row| read_bool(&row, 0))
}

/// Reads a boolean column, which MariaDB and SQLite return as an integer.
pub(super) fn read_bool(row: &QueryResult, index: usize) -> Result<bool, DbErr> {
    row.try_get_by_index::<bool>(index)
        .or_else(|_| Ok(row.try_get_by_index::<i64>(index)? != 0))
}

/// Returns true if the MariaDB or MySQL binary log is enabled and this session's `binlog_format` is
/// `STATEMENT`.
pub(super) async fn uses_statement_binlog(conn: Conn<'_>) -> Result<bool, DbErr> {
    let sql = "SHOW VARIABLES WHERE Variable_name IN ('log_bin', 'binlog_format')";
    let statement = Statement::from_string(conn.backend(), sql);
    let rows = conn.query_all_raw(statement).await?;
    let values = rows
        .iter()
        .map(|row| row.try_get_by_index::<String>(1))
        .collect::<Result<Vec<_>, DbErr>>()?;
    // Check only the values, without the variables' names: only `log_bin` can be `ON`, and only
    // `binlog_format` can be `STATEMENT`.
    let has_value = |expected: &str| values.iter().any(|value| value == expected);
    Ok(has_value("ON") && has_value("STATEMENT"))
}

/// Runs a [`table_query`], and decodes each row by position.
pub(super) async fn table_rows<T: TryGetableMany>(
    conn: Conn<'_>,
    sql: &str,
    table: &TableName,
) -> Result<Vec<T>, DbErr> {
    let query = table_query(conn, sql, table);
    conn.catalog_rows(query, CatalogScope::OneTable).await
}

/// Builds a statement with two parameters: the table's name and its schema, which may be null.
fn table_query(conn: Conn<'_>, sql: &str, table: &TableName) -> Statement {
    let values: [Value; 2] = [table.table.clone().into(), table.schema.clone().into()];
    numbered_statement(conn.backend(), sql, &values)
}
