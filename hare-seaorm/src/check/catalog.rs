//! Catalog queries for the startup check. Each function runs at most one statement, and none reads
//! the rows of an application's table.
//!
//! A table name without a schema means the table that an unqualified name in a statement refers to.

use std::collections::BTreeMap;

use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement, TryGetableMany, Value};

use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::operation::{Operation, Operations};
use crate::capture::data::table_name::{TableName, same_name};
use crate::capture::sql::definition::raising_trigger;
use crate::capture::sql::{numbered_statement, quoted, regclass};
use crate::connection::{CatalogScope, Conn};
use crate::store::sql::layout::NeededIndex;

/// An index that exists in the database.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Index {
    /// The OID on PostgreSQL, and otherwise the name.
    pub(super) id: String,
    /// The key columns in order. `None` stands for an expression or a MySQL column prefix.
    pub(super) columns: Vec<Option<String>>,
    pub(super) is_unique: bool,
    pub(super) is_partial: bool,
}

impl Index {
    /// Returns true if the index enforces uniqueness across all rows of the table.
    pub(super) fn is_unique_key(&self) -> bool {
        self.is_unique && !self.is_partial
    }

    pub(super) fn has_column(&self, name: &str, backend: DbBackend) -> bool {
        let mut columns = self.columns.iter().flatten();
        columns.any(|column| same_name(column, name, backend))
    }

    /// Returns true if this index can serve as `needed`.
    ///
    /// If `needed` is unique, this index must be a unique key on exactly the needed columns, in any
    /// order. A key with an additional column would allow duplicates in the needed columns.
    ///
    /// If `needed` is not unique, this index must start with the needed columns, in order. Either
    /// both indexes are partial or neither is. The predicate of a partial index is not compared.
    pub(super) fn satisfies(&self, needed: &NeededIndex, backend: DbBackend) -> bool {
        if needed.is_unique {
            let has_all_columns = needed
                .columns
                .iter()
                .all(|name| self.has_column(name, backend));
            return self.is_unique_key()
                && has_all_columns
                && self.columns.len() == needed.columns.len();
        }
        let mut columns = self.columns.iter();
        let is_next_column = |name: &&str| match columns.next() {
            Some(Some(column)) => same_name(column, name, backend),
            _ => false,
        };
        self.is_partial == needed.is_partial && needed.columns.iter().all(is_next_column)
    }
}

/// Returns the indexes of a table, including the primary key if the database lists it as an index.
pub(super) async fn indexes(conn: Conn<'_>, table: &TableName) -> Result<Vec<Index>, DbErr> {
    let sql = match conn.backend() {
        DbBackend::Postgres => {
            "SELECT i.indexrelid::bigint::text, a.attname::text, i.indisunique, i.indpred IS NOT NULL \
             FROM pg_catalog.pg_index i JOIN pg_catalog.pg_class c ON c.oid = i.indrelid \
             JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace \
             CROSS JOIN LATERAL unnest(i.indkey::int2[]) WITH ORDINALITY k(attnum, place) \
             LEFT JOIN pg_catalog.pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = k.attnum AND k.attnum > 0 \
             WHERE c.relname = $1 AND i.indisvalid AND k.place <= i.indnkeyatts \
             AND CASE WHEN $2::text IS NULL THEN pg_catalog.pg_table_is_visible(c.oid) ELSE n.nspname = $2 END \
             ORDER BY i.indexrelid, k.place"
        }
        DbBackend::MySql => {
            "SELECT index_name, CASE WHEN sub_part IS NULL THEN column_name END, non_unique = 0, FALSE \
             FROM information_schema.statistics WHERE table_name = ? AND table_schema = COALESCE(?, DATABASE()) \
             ORDER BY index_name, seq_in_index"
        }
        _ => {
            "SELECT l.name, i.name, l.\"unique\", l.partial FROM pragma_index_list(?1, ?2) l \
             JOIN pragma_index_info(l.name, ?2) i ORDER BY l.name, i.seqno"
        }
    };
    let rows = conn
        .query_catalog(table_query(conn, sql, table), CatalogScope::OneTable)
        .await?;
    // Each row is one column of one index.
    let mut by_id: BTreeMap<String, Index> = BTreeMap::new();
    for row in &rows {
        let (id, column): (String, _) = row.try_get_many_by_index()?;
        let index = by_id.entry(id.clone()).or_default();
        index.id = id;
        index.columns.push(column);
        index.is_unique = read_bool(row, 2)?;
        index.is_partial = read_bool(row, 3)?;
    }
    Ok(by_id.into_values().collect())
}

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
             SELECT DISTINCT ON (t.tgname, t.tgfoid) t.tgname::text AS name, t.tgrelid::regclass::text AS place, t.tgtype::int4 AS type
             FROM parts JOIN pg_catalog.pg_trigger t ON t.tgrelid = parts.oid
             JOIN pg_catalog.pg_proc f ON f.oid = t.tgfoid JOIN pg_catalog.pg_language l ON l.oid = f.prolang
             WHERE NOT t.tgisinternal AND t.tgenabled <> 'D' AND t.tgtype & 1 <> 0 AND t.tgtype & 66 <> 0
             AND l.lanname = 'plpgsql' AND f.prosrc ~* '\mreturn\s+null\M'
             ORDER BY t.tgname, t.tgfoid, parts.level
         )
         SELECT false, name, place, type & 4 <> 0, type & 16 <> 0, type & 8 <> 0 FROM triggers
         UNION ALL
         SELECT true, r.rulename::text, r.ev_class::regclass::text, r.ev_type = '3', r.ev_type = '2', r.ev_type = '4'
         FROM named JOIN pg_catalog.pg_rewrite r ON r.ev_class = named.oid
         WHERE r.is_instead AND r.ev_enabled <> 'D' AND r.ev_type <> '1'
         AND NOT (r.ev_qual::text = '<>' AND pg_catalog.pg_get_ruledef(r.oid) ~* '\mreturning\M')
         ORDER BY 1, 2";
    let rows = table_rows(conn, sql, table).await?;
    let diversion = |(is_rule, name, table, insert, update, delete)| {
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
        // `tgparentid = 0` skips the copies of a trigger on partitions.
        DbBackend::Postgres => in_schema(
            "SELECT d.kind, d.name::text, c.relname::text, d.body FROM (\
                SELECT 'trigger', t.tgname, t.tgrelid, f.prosrc FROM pg_catalog.pg_trigger t \
                JOIN pg_catalog.pg_proc f ON f.oid = t.tgfoid \
                WHERE NOT t.tgisinternal AND t.tgenabled IN ('O', 'A') AND t.tgparentid = 0 \
                UNION ALL \
                SELECT 'rule', rulename, ev_class, pg_catalog.pg_get_ruledef(oid) \
                FROM pg_catalog.pg_rewrite WHERE ev_enabled IN ('O', 'A') AND ev_type <> '1'\
             ) d (kind, name, relation, body) \
             JOIN pg_catalog.pg_class c ON c.oid = d.relation \
             JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace \
             WHERE COALESCE(n.nspname = $1, pg_catalog.pg_table_is_visible(c.oid)) ORDER BY 3, 2",
        ),
        DbBackend::MySql => in_schema(
            "SELECT 'trigger', CAST(trigger_name AS CHAR), CAST(event_object_table AS CHAR), \
                CAST(action_statement AS CHAR) FROM information_schema.triggers \
             WHERE event_object_schema = COALESCE(?, DATABASE()) ORDER BY 3, 2",
        ),
        _ => {
            let sql = format!(
                "SELECT type, name, tbl_name, sql FROM {}.sqlite_schema \
                 WHERE type IN ('trigger', 'table') ORDER BY 3, 2",
                quoted(schema.unwrap_or("main"))
            );
            Statement::from_string(backend, sql)
        }
    };
    let rows = conn.catalog_rows(query, CatalogScope::ManyTables).await?;
    let definition = |(kind, name, table, sql): (_, _, _, Option<String>)| {
        let schema = schema.map(str::to_owned);
        Definition {
            kind,
            name,
            table: TableName { schema, table },
            sql: sql.unwrap_or_default(),
        }
    };
    Ok(rows.into_iter().map(definition).collect())
}

/// Returns true if row-level security is enabled on the entity's PostgreSQL table.
pub(super) async fn has_row_security(conn: Conn<'_>, entity: &AnyEntity) -> Result<bool, DbErr> {
    let table = regclass(entity);
    let sql = format!("SELECT FROM pg_catalog.pg_class WHERE oid = {table} AND relrowsecurity");
    let query = Statement::from_string(DbBackend::Postgres, sql);
    conn.catalog_has_row(query).await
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

/// Returns the name of each MariaDB or MySQL column that the role can see, with its type if its
/// collation is `NO PAD`.
pub(super) async fn no_pad_types(
    conn: Conn<'_>,
    table: &TableName,
) -> Result<Vec<(String, Option<String>)>, DbErr> {
    let sql = "SELECT CAST(column_name AS CHAR), CAST(CASE WHEN collation_name LIKE '%nopad%' \
            OR collation_name LIKE '%0900%' THEN data_type END AS CHAR) \
        FROM information_schema.columns \
        WHERE table_name = ? AND table_schema = COALESCE(?, DATABASE())";
    table_rows(conn, sql, table).await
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

/// Returns true if this SQLite connection enforces foreign keys. The setting is per connection.
pub(super) async fn sqlite_enforces_foreign_keys(conn: Conn<'_>) -> Result<bool, DbErr> {
    let pragma = Statement::from_string(conn.backend(), "PRAGMA foreign_keys");
    let row = conn.query_one_raw(pragma).await?;
    row.map_or(Ok(true), |row| Ok(row.try_get_by_index::<i32>(0)? != 0))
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
