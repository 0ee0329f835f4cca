//! Reads foreign keys from the catalogs of PostgreSQL, MariaDB, MySQL and SQLite.
//!
//! Each database has a query that returns one row per column of a foreign key. The rows are decoded
//! as [`KeyColumn`]s and then merged into whole keys. On a server, a session that does not enforce
//! foreign keys gets no rows.

use std::collections::HashMap;

use itertools::Itertools;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, QueryResult, Statement, Value};

use crate::capture::data::TableName;
use crate::capture::schema::foreign_keys::{Action, Comparison, ForeignKey, ForeignKeys, Table};
use crate::capture::schema::registry;
use crate::capture::sql::definition::column_collation;
use crate::capture::sql::{literal, numbered_statement, quoted};
use crate::connection::{CatalogScope, Conn};

const IS_CASCADING: &str =
    "AND (k.confdeltype IN ('c', 'n', 'd') OR k.confupdtype IN ('c', 'n', 'd'))";

/// Reads a server's foreign keys that can delete or update referencing rows.
pub(super) async fn read_cascading_keys(conn: Conn<'_>) -> Result<ForeignKeys, DbErr> {
    let keys = read_server_keys(conn, IS_CASCADING).await?;
    Ok(ForeignKeys::cascading(keys, conn.backend()))
}

/// Like [`read_cascading_keys`] on PostgreSQL, without the keys of other tenants: those of tables
/// whose names mean another table in this session, unless an entity names their schema.
pub(super) async fn read_own_cascading_keys(conn: Conn<'_>) -> Result<ForeignKeys, DbErr> {
    let schemas = registry::all().filter_map(|entity| entity.table.schema.as_deref());
    let filter = format!(
        "{IS_CASCADING} AND c.oid = ANY (ARRAY(SELECT r.oid FROM pg_catalog.pg_class r \
            WHERE r.relkind IN ('r', 'p', 'v') \
              AND (COALESCE(to_regclass(quote_ident(r.relname)), r.oid) = r.oid \
                OR r.relnamespace IN (SELECT oid FROM pg_catalog.pg_namespace \
                  WHERE nspname = ANY (ARRAY[{}]::name[])))))",
        schemas.unique().map(literal).join(", ")
    );
    let keys = read_postgres(conn, &filter).await?;
    Ok(ForeignKeys::cascading(keys, conn.backend()))
}

/// Reads a server's enforced foreign keys. `postgres_filter` is passed to [`read_postgres`], and
/// ignored on MariaDB and MySQL.
pub(super) async fn read_server_keys(
    conn: Conn<'_>,
    postgres_filter: &str,
) -> Result<Vec<ForeignKey>, DbErr> {
    if conn.backend() == DbBackend::Postgres {
        return read_postgres(conn, postgres_filter).await;
    }
    let keys = read_mysql(conn).await?;
    if keys.iter().any(ForeignKey::has_hidden_actions) {
        // Read once more, because the actions may only appear to be hidden. `read_mysql` queries
        // the actions first and the columns second, and marks a key as hidden if only the second
        // query returns it. That also happens to a key that is created between the two queries.
        return read_mysql(conn).await;
    }
    Ok(keys)
}

/// Reads PostgreSQL's foreign keys. `filter` is empty, or `AND` followed by a condition on the
/// `pg_constraint` row `k` and the referencing relation `c`.
///
/// An updatable view of a single table counts as an alias of that table: the table's foreign keys
/// are returned again under the name of the view.
async fn read_postgres(conn: Conn<'_>, filter: &str) -> Result<Vec<ForeignKey>, DbErr> {
    // - `named` maps each table to itself and to its updatable views.
    // - `conparentid = 0` skips the copies of a key that PostgreSQL creates for partitions.
    // - The query returns no rows if `session_replication_role` is `replica`. Such a session does
    //   not enforce foreign keys, so nothing cascades.
    // - `conpfeqop` has the operators with which the key compares its columns.
    // - Schema and column names are selected with subqueries instead of joins. With those catalogs
    //   in the join, planning takes fifty times as long as execution.
    let with_policies = "SELECT polrelid FROM pg_catalog.pg_policy WHERE polcmd IN ('r', 'w', 'd') \
        AND (SELECT relrowsecurity FROM pg_catalog.pg_class WHERE oid = polrelid)";
    let sql = format!(
        "WITH named (base, oid) AS (\
            SELECT oid, oid FROM pg_catalog.pg_class WHERE relkind IN ('r', 'p') \
            UNION ALL \
            SELECT min(d.refobjid), r.ev_class FROM pg_catalog.pg_rewrite r \
            JOIN pg_catalog.pg_class v ON v.oid = r.ev_class AND v.relkind = 'v' \
                AND v.relnamespace NOT IN \
                    ('pg_catalog'::regnamespace, 'information_schema'::regnamespace) \
            JOIN pg_catalog.pg_depend d ON d.classid = 'pg_rewrite'::regclass AND d.objid = r.oid \
                AND d.refclassid = 'pg_class'::regclass AND d.refobjid <> r.ev_class \
            GROUP BY r.ev_class \
            HAVING count(DISTINCT d.refobjid) = 1 \
                AND pg_catalog.pg_relation_is_updatable(r.ev_class, false) & 16 = 16) \
        SELECT concat_ws('/', k.oid, c.oid, p.oid), \
            (SELECT nspname::text FROM pg_catalog.pg_namespace WHERE oid = c.relnamespace), \
            c.relname::text, \
            pg_catalog.pg_table_is_visible(c.oid), \
            (SELECT nspname::text FROM pg_catalog.pg_namespace WHERE oid = p.relnamespace), \
            p.relname::text, \
            pg_catalog.pg_table_is_visible(p.oid), \
            (SELECT attname::text FROM pg_catalog.pg_attribute \
                WHERE attrelid = k.conrelid AND attnum = x.own), \
            (SELECT attname::text FROM pg_catalog.pg_attribute \
                WHERE attrelid = k.confrelid AND attnum = x.other), \
            k.confdeltype::text, \
            k.confupdtype::text, \
            CASE jsonb_typeof(to_jsonb(k) -> 'confdelsetcols') \
                WHEN 'array' THEN NOT to_jsonb(k) -> 'confdelsetcols' @> to_jsonb(x.own) \
                ELSE false END, \
            c.relkind = 'v', \
            (SELECT pg_catalog.pg_type_is_visible(t.oid) FROM pg_catalog.pg_type t \
                WHERE t.typname = 'citext' AND t.oid = (\
                    SELECT (SELECT COALESCE(NULLIF(typbasetype, 0), oid) FROM pg_catalog.pg_type \
                        WHERE oid = atttypid) \
                    FROM pg_catalog.pg_attribute \
                    WHERE attrelid = k.confrelid AND attnum = x.other)), \
            (SELECT json_build_array(\
                    (SELECT nspname FROM pg_catalog.pg_namespace WHERE oid = collnamespace), \
                    collname)::text \
                FROM pg_catalog.pg_collation WHERE NOT collisdeterministic AND oid = (\
                    SELECT attcollation FROM pg_catalog.pg_attribute \
                    WHERE attrelid = k.confrelid AND attnum = x.other)), \
            CASE (SELECT oprleft FROM pg_catalog.pg_operator WHERE oid = k.conpfeqop[x.place]) \
                WHEN 'bpchar'::regtype THEN 'bpchar' \
                WHEN 'text'::regtype THEN (SELECT 'text' FROM pg_catalog.pg_attribute \
                    WHERE attrelid = k.conrelid AND attnum = x.own \
                        AND atttypid NOT IN ('text'::regtype, 'varchar'::regtype)) END, \
            EXISTS (SELECT FROM pg_catalog.pg_extension WHERE extname = 'citus'), \
            k.conrelid IN ({with_policies}), \
            k.confrelid IN ({with_policies}) \
        FROM pg_catalog.pg_constraint k \
        JOIN named cx ON cx.base = k.conrelid \
        JOIN named px ON px.base = k.confrelid \
        JOIN pg_catalog.pg_class c ON c.oid = cx.oid \
        JOIN pg_catalog.pg_class p ON p.oid = px.oid \
        CROSS JOIN LATERAL unnest(k.conkey, k.confkey) WITH ORDINALITY x (own, other, place) \
        WHERE k.contype = 'f' AND k.conparentid = 0 \
            AND to_jsonb(k) ->> 'conenforced' IS DISTINCT FROM 'false' \
            {filter} \
            AND current_setting('session_replication_role') <> 'replica' \
        ORDER BY k.oid, c.oid, p.oid, x.place"
    );
    let statement = Statement::from_string(conn.backend(), sql);
    let mut columns = Vec::new();
    for row in &conn.query_all_raw(statement).await? {
        let mut column = KeyColumn::decode(row, decode_actions(row, 9)?)?;
        let is_kept_on_delete: bool = row.try_get_by_index(11)?;
        let child_is_view: bool = row.try_get_by_index(12)?;
        if is_kept_on_delete {
            column.key.kept_on_delete = column.key.columns.clone();
        }
        column.key.has_citus = row.try_get_by_index(16)?;
        column.key.child.has_command_policies = row.try_get_by_index(17)?;
        column.key.parent.has_command_policies = row.try_get_by_index(18)?;
        column.key.comparisons = vec![decode_postgres_comparison(row)?];
        // The query returns a key once for its child table and again for each view of that table.
        // Keep a view's copy only if an entity captures the view. The table's copy is always kept,
        // so no cascade is lost.
        if !child_is_view || column.key.child.is_captured(conn.backend()) {
            columns.push(column);
        }
    }
    Ok(merge_columns(columns))
}

/// Decodes the columns 13 to 15 of a [`read_postgres`] row, which describe the referenced
/// column's type and collation.
fn decode_postgres_comparison(row: &QueryResult) -> Result<Comparison, DbErr> {
    // For a nondeterministic collation, a JSON array of its schema and name. NULL for any other.
    let collation: Option<String> = row.try_get_by_index(14)?;
    let collation = collation.and_then(|json| serde_json::from_str(&json).ok());
    // NULL unless the type is `citext` or a domain over it.
    let is_citext_on_search_path: Option<bool> = row.try_get_by_index(13)?;
    Ok(match is_citext_on_search_path {
        Some(is_on_path) => Comparison {
            cast: Some(if is_on_path { "citext" } else { "text" }.to_owned()),
            is_lowercase: !is_on_path,
            collation: None,
        },
        None => Comparison {
            cast: row.try_get_by_index(15)?,
            is_lowercase: false,
            collation,
        },
    })
}

/// Reads the foreign keys of the current MariaDB or MySQL database, and of every database that a
/// captured entity names as its schema.
async fn read_mysql(conn: Conn<'_>) -> Result<Vec<ForeignKey>, DbErr> {
    let schemas = registry::all()
        .filter_map(|entity| entity.table.schema.clone())
        .sorted()
        .dedup()
        .collect_vec();
    let placeholders = ", ?".repeat(schemas.len());
    let query = |sql: String| {
        let values = schemas.iter().cloned().map(Value::from);
        let query = Statement::from_sql_and_values(conn.backend(), sql, values);
        conn.query_catalog_for_write(query, CatalogScope::ManyTables)
    };

    // Read the keys' actions first and their columns in a second query, because joining the two
    // `information_schema` tables is slow.
    let sql = format!(
        "SELECT CAST(CONCAT_WS('/', constraint_schema, table_name, constraint_name) AS CHAR), \
            CAST(delete_rule AS CHAR), CAST(update_rule AS CHAR) \
         FROM information_schema.referential_constraints \
         WHERE constraint_schema IN (DATABASE(){placeholders}) AND @@foreign_key_checks"
    );
    let mut actions_by_id: HashMap<String, Actions> = HashMap::new();
    for row in &query(sql).await? {
        actions_by_id.insert(row.try_get_by_index(0)?, decode_actions(row, 1)?);
    }

    // Filter by `table_schema`. With a filter on `constraint_schema`, the server would open the
    // tables of all databases.
    let sql = format!(
        "SELECT CAST(CONCAT_WS('/', constraint_schema, table_name, constraint_name) AS CHAR), \
            CAST(table_schema AS CHAR), CAST(table_name AS CHAR), {child_is_visible}, \
            CAST(referenced_table_schema AS CHAR), CAST(referenced_table_name AS CHAR), \
            {parent_is_visible}, \
            CAST(column_name AS CHAR), CAST(referenced_column_name AS CHAR), \
            @@lower_case_table_names = 0 \
         FROM information_schema.key_column_usage \
         WHERE table_schema IN (DATABASE(){placeholders}) \
            AND referenced_table_name IS NOT NULL AND @@foreign_key_checks \
         ORDER BY 1, ordinal_position",
        child_is_visible = registry::is_current_mysql_database("table_schema"),
        parent_is_visible = registry::is_current_mysql_database("referenced_table_schema"),
    );
    let mut columns = Vec::new();
    for row in &query(sql).await? {
        // Mark the actions as hidden if the first query did not return this key. MariaDB shows a
        // key's columns to a role with any privilege on the table. It shows the actions only to a
        // role with a database-level privilege other than `SELECT`.
        let id: String = row.try_get_by_index(0)?;
        let actions = *actions_by_id.get(&id).unwrap_or(&[Action::Hidden; 2]);
        let mut column = KeyColumn::decode(row, actions)?;
        for table in [&mut column.key.child, &mut column.key.parent] {
            table.has_case_sensitive_name = row.try_get_by_index(9)?;
        }
        columns.push(column);
    }
    Ok(merge_columns(columns))
}

/// Reads the foreign keys of one SQLite database, whether or not they are enforced. The tables in
/// the result have no schema.
pub(super) async fn read_sqlite(conn: Conn<'_>, database: &str) -> Result<Vec<ForeignKey>, DbErr> {
    // - `f."to"` is NULL for a key that names no referenced columns. Such a key references the
    //   parent's primary key, so `COALESCE` substitutes that column.
    // - No pragma returns the collation of a column, and an index may have a different one. The
    //   query therefore returns the definitions of both tables, and the positions of the columns.
    // - A primary key without an index is the rowid.
    let sql = format!(
        "WITH collated AS MATERIALIZED (SELECT name, sql FROM {schema}.sqlite_schema \
            WHERE type = 'table' AND sql LIKE '%COLLATE%') \
        SELECT k.*, (SELECT sql FROM collated WHERE name = k.parent COLLATE NOCASE), p.cid, \
            (SELECT sql FROM collated WHERE name = k.name), c.cid, \
            CASE WHEN p.pk AND NOT EXISTS (\
                SELECT 1 FROM pragma_index_list(k.parent, ?1) WHERE origin = 'pk') \
                THEN upper(c.type) END \
        FROM (\
            SELECT m.name || '/' || f.id AS id, NULL, m.name, 1, NULL, f.\"table\" AS parent, 1, \
                f.\"from\", \
                COALESCE(f.\"to\", (SELECT i.name FROM pragma_table_info(f.\"table\", ?1) i \
                    WHERE i.pk = f.seq + 1)) AS referenced, \
                f.on_delete, f.on_update, f.seq, f.id AS number \
            FROM {schema}.sqlite_schema m JOIN pragma_foreign_key_list(m.name, ?1) f \
            WHERE m.type = 'table') k \
        LEFT JOIN pragma_table_xinfo(k.parent, ?1) p ON p.name = k.referenced COLLATE NOCASE \
        LEFT JOIN pragma_table_xinfo(k.name, ?1) c ON c.name = k.\"from\" COLLATE NOCASE \
        ORDER BY k.name, k.number, k.seq",
        schema = quoted(database)
    );
    let statement = numbered_statement(conn.backend(), &sql, &[database.into()]);
    let mut columns = Vec::new();
    for row in &conn.query_all_raw(statement).await? {
        let mut column = KeyColumn::decode(row, decode_actions(row, 9)?)?;
        column.key.comparisons = vec![decode_sqlite_comparison(row)?];
        columns.push(column);
    }
    Ok(merge_columns(columns))
}

/// Decodes the last five columns of a [`read_sqlite`] row.
///
/// The result has a cast or a collation only if it needs one, because either can keep SQLite from
/// using the child's index.
fn decode_sqlite_comparison(row: &QueryResult) -> Result<Comparison, DbErr> {
    let declared_at = |index: usize| {
        let table: Option<String> = row.try_get_by_index(index)?;
        let position: Option<u32> = row.try_get_by_index(index + 1)?;
        Ok::<_, DbErr>(table.and_then(|table| column_collation(&table, position?)))
    };
    let collation = match (declared_at(13)?, declared_at(15)?) {
        (None, Some(_)) => Some("BINARY".to_owned()),
        (parent, _) => parent,
    };
    // The text '01' references the rowid 1. A column stays text only if it has no numeric affinity:
    // <https://www.sqlite.org/datatype3.html#determination_of_column_affinity>.
    let rowid_reference_type: Option<String> = row.try_get_by_index(17)?;
    let may_be_text = rowid_reference_type.is_some_and(|name| {
        let parts = ["CHAR", "CLOB", "TEXT", "BLOB", "ANY"];
        name.is_empty() || parts.iter().any(|part| name.contains(part))
    });
    Ok(Comparison {
        cast: may_be_text.then(|| "numeric".to_owned()),
        is_lowercase: false,
        collation: collation.map(|name| (None, name)),
    })
}

/// One column of a foreign key.
struct KeyColumn {
    /// Identifies the foreign key. All of its columns have the same id.
    id: String,
    /// The foreign key, reduced to this column.
    key: ForeignKey,
}

impl KeyColumn {
    /// Decodes the result columns that all databases have in common:
    ///
    /// | Index | Value |
    /// |---|---|
    /// | 0 | The id of the foreign key |
    /// | 1 to 3 | The child table, as [`decode_table`] reads it |
    /// | 4 to 6 | The parent table |
    /// | 7 | The child's column |
    /// | 8 | The parent's column |
    fn decode(row: &QueryResult, [on_delete, on_update]: Actions) -> Result<Self, DbErr> {
        // The parent's column is NULL only on SQLite, if the key is declared as `REFERENCES parent`
        // without columns and the parent has no matching primary key column.
        let referenced: Option<String> = row.try_get_by_index(8)?;
        let key = ForeignKey {
            child: decode_table(row, 1)?,
            columns: vec![row.try_get_by_index(7)?],
            parent: decode_table(row, 4)?,
            referenced: vec![referenced.unwrap_or_default()],
            comparisons: vec![Comparison::default()],
            on_delete,
            on_update,
            kept_on_delete: Vec::new(),
            has_citus: false,
        };
        let id = row.try_get_by_index(0)?;
        Ok(Self { id, key })
    }
}

/// Merges consecutive columns with the same id into one foreign key.
fn merge_columns(mut columns: Vec<KeyColumn>) -> Vec<ForeignKey> {
    // `dedup_by` passes the later element first, and removes it if the closure returns true.
    columns.dedup_by(|next, merged| {
        if next.id != merged.id {
            return false;
        }
        let key = &mut merged.key;
        key.columns.append(&mut next.key.columns);
        key.referenced.append(&mut next.key.referenced);
        key.comparisons.append(&mut next.key.comparisons);
        key.kept_on_delete.append(&mut next.key.kept_on_delete);
        true
    });
    columns.into_iter().map(|column| column.key).collect()
}

/// Decodes a table from three result columns, starting at `index`: schema, name and visibility.
fn decode_table(row: &QueryResult, index: usize) -> Result<Table, DbErr> {
    Ok(Table {
        name: TableName {
            schema: row.try_get_by_index(index)?,
            table: row.try_get_by_index(index + 1)?,
        },
        is_visible: row.try_get_by_index(index + 2)?,
        has_case_sensitive_name: false,
        has_command_policies: false,
    })
}

/// The `ON DELETE` and the `ON UPDATE` action of a foreign key.
type Actions = [Action; 2];

/// Decodes the result column at `index` and the next one. Each has the SQL keywords of an action,
/// or PostgreSQL's one-character code.
fn decode_actions(row: &QueryResult, index: usize) -> Result<Actions, DbErr> {
    let texts: [String; 2] = [
        row.try_get_by_index(index)?,
        row.try_get_by_index(index + 1)?,
    ];
    Ok(texts.map(|text| match text.as_str() {
        "CASCADE" | "c" => Action::Cascade,
        "SET NULL" | "n" => Action::SetNull,
        "SET DEFAULT" | "d" => Action::SetDefault,
        _ => Action::Restrict,
    }))
}
