//! Reads the columns and indexes of many tables at once.
//!
//! Invariant: the number of queries depends on the number of schemas, not on that of tables. Tested
//! in `tests/relay/start/cost.rs`.

use std::collections::HashMap;

use itertools::Itertools;
use sea_orm::{DbBackend, DbErr, QueryResult, Statement, Value};

use super::catalog::read_bool;
use crate::capture::data::table_name::{TableName, same_name};
use crate::capture::sql::numbered_statement;
use crate::connection::{CatalogScope, Conn};
use crate::store::catalog::is_detached;
use crate::store::sql::layout::NeededIndex;

/// A table or view, as far as the role can see it. A missing one has no columns.
#[derive(Debug, Clone, Default)]
pub(super) struct Table {
    pub(super) columns: Vec<String>,
    /// The name and type of each MariaDB or MySQL column whose collation is `NO PAD`.
    pub(super) no_pad_types: Vec<(String, String)>,
    pub(super) generated: Vec<String>,
    /// The text columns in which different characters can be equal. SQLite does not list them.
    pub(super) loose: Vec<String>,
    /// Includes the primary key if the database lists it as an index. A view has none.
    pub(super) indexes: Vec<Index>,
    /// Whether the role may insert rows.
    pub(super) is_writable: bool,
    pub(super) has_row_security: bool,
    /// Whether the role lacks `USAGE` on its PostgreSQL schema, so that a query cannot name it.
    pub(super) is_out_of_reach: bool,
    /// False if the table certainly has no trigger or rule that can skip a row.
    pub(super) may_divert: bool,
}

impl Table {
    pub(super) fn exists(&self) -> bool {
        !self.columns.is_empty()
    }
}

/// An index that exists in the database.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Index {
    /// The OID on PostgreSQL, and otherwise the name.
    id: String,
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

/// The tables that have been read so far.
#[derive(Default)]
pub(super) struct Tables(HashMap<TableName, Table>);

impl Tables {
    /// Returns a table that has been [read](Self::read).
    pub(super) fn get(&self, name: &TableName) -> Table {
        self.0.get(name).cloned().unwrap_or_default()
    }

    /// Reads those of `names` that are not known yet. A name without a schema means the table that
    /// an unqualified name in a statement refers to.
    pub(super) async fn read(
        &mut self,
        conn: Conn<'_>,
        mut names: Vec<&TableName>,
    ) -> Result<(), DbErr> {
        names.retain(|name| !self.0.contains_key(name));
        names.sort_unstable();
        names.dedup();
        for names in names.chunk_by(|a, b| a.schema == b.schema) {
            let mut tables = vec![Table::default(); names.len()];
            if !is_detached(conn, names[0].schema.as_deref()).await? {
                read_schema(conn, names, &mut tables).await?;
            }
            self.0.extend(names.iter().copied().cloned().zip(tables));
        }
        Ok(())
    }
}

/// Fills `tables` with the definitions of `names`, which share a schema.
async fn read_schema(
    conn: Conn<'_>,
    names: &[&TableName],
    tables: &mut [Table],
) -> Result<(), DbErr> {
    let [columns, indexes] = queries(conn.backend(), names);
    for row in conn
        .query_catalog(columns, CatalogScope::ManyTables)
        .await?
    {
        for position in positions(&row, names)? {
            let table = &mut tables[position];
            let name: String = row.try_get_by_index(2)?;
            if let Some(sql_type) = row.try_get_by_index(3)? {
                table.no_pad_types.push((name.clone(), sql_type));
            }
            if read_bool(&row, 8)? {
                table.generated.push(name.clone());
            }
            if read_bool(&row, 9)? {
                table.loose.push(name.clone());
            }
            table.columns.push(name);
            table.is_writable |= read_bool(&row, 4)?;
            table.has_row_security = read_bool(&row, 5)?;
            table.may_divert = read_bool(&row, 6)?;
            table.is_out_of_reach = read_bool(&row, 7)?;
        }
    }
    // Each row is one column of one index.
    for row in conn
        .query_catalog(indexes, CatalogScope::ManyTables)
        .await?
    {
        for position in positions(&row, names)? {
            let indexes = &mut tables[position].indexes;
            let (id, column): (String, _) = (row.try_get_by_index(2)?, row.try_get_by_index(3)?);
            match indexes.iter_mut().find(|index| index.id == id) {
                Some(index) => index.columns.push(column),
                None => indexes.push(Index {
                    id,
                    columns: vec![column],
                    is_unique: read_bool(&row, 4)?,
                    is_partial: read_bool(&row, 5)?,
                }),
            }
        }
    }
    Ok(())
}

/// Returns the positions of the `names` that `row` describes. Its first two columns are the table's
/// name, and whether that name ignores case.
fn positions(row: &QueryResult, names: &[&TableName]) -> Result<Vec<usize>, DbErr> {
    let (found, ignores_case): (String, _) = (row.try_get_by_index(0)?, read_bool(row, 1)?);
    let matches = |name: &&TableName| {
        name.table == found || (ignores_case && name.table.to_lowercase() == found.to_lowercase())
    };
    Ok(names.iter().positions(matches).collect())
}

/// Builds the queries for the columns and for the indexes of `names`.
fn queries(backend: DbBackend, names: &[&TableName]) -> [Statement; 2] {
    let tables = names.iter().map(|name| name.table.as_str());
    let mut values = vec![Value::from(names[0].schema.clone())];
    let texts = if backend == DbBackend::MySql {
        values.extend(tables.map(Value::from));
        mysql_queries(&vec!["?"; names.len()].join(", "))
    } else {
        values.push(serde_json::Value::from_iter(tables).to_string().into());
        match backend {
            DbBackend::Postgres => POSTGRES.map(|sql| format!("{POSTGRES_TABLES} {sql}")),
            _ => SQLITE.map(str::to_owned),
        }
    };
    texts.map(|sql| numbered_statement(backend, &sql, &values))
}

/// `to_regclass` would fail on a qualified name if the role lacks `USAGE` on the schema.
const POSTGRES_TABLES: &str = "WITH t AS MATERIALIZED (\
    SELECT c.oid, wanted.name, c.relrowsecurity, \
      has_any_column_privilege(c.oid, 'INSERT') AS is_writable, \
      NOT has_schema_privilege(c.relnamespace, 'USAGE') AS is_out_of_reach, \
      c.relkind = 'p' OR c.relhasrules OR EXISTS (SELECT FROM pg_catalog.pg_trigger g \
        WHERE g.tgrelid = c.oid AND g.tgtype & 66 <> 0) AS may_divert \
    FROM json_array_elements_text($2::text::json) AS wanted (name) \
    JOIN pg_catalog.pg_class c ON c.oid = CASE WHEN $1::text IS NULL \
      THEN to_regclass(quote_ident(wanted.name))::oid \
      ELSE (SELECT r.oid FROM pg_catalog.pg_class r \
        JOIN pg_catalog.pg_namespace n ON n.oid = r.relnamespace \
        WHERE r.relname = wanted.name::name AND n.nspname = $1) END \
    WHERE c.relkind IN ('r', 'p', 'v', 'f'))";

const POSTGRES: [&str; 2] = [
    "SELECT t.name, false, a.attname::text, NULL::text, t.is_writable, t.relrowsecurity, \
       t.may_divert, t.is_out_of_reach, a.attgenerated <> '', \
       EXISTS (SELECT FROM pg_catalog.pg_collation l \
         WHERE l.oid = a.attcollation AND NOT l.collisdeterministic) \
       OR EXISTS (SELECT FROM pg_catalog.pg_type y, pg_catalog.pg_type b WHERE y.oid = a.atttypid \
         AND b.oid = COALESCE(NULLIF(y.typbasetype, 0), y.oid) AND b.typname = 'citext') \
     FROM t JOIN pg_catalog.pg_attribute a ON a.attrelid = t.oid \
     WHERE a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum",
    "SELECT t.name, false, i.indexrelid::text, a.attname::text, i.indisunique, \
       i.indpred IS NOT NULL \
     FROM t JOIN pg_catalog.pg_index i ON i.indrelid = t.oid \
     CROSS JOIN LATERAL unnest(i.indkey::int2[]) WITH ORDINALITY k (attnum, place) \
     LEFT JOIN pg_catalog.pg_attribute a \
       ON a.attrelid = t.oid AND a.attnum = k.attnum AND k.attnum > 0 \
     WHERE i.indisvalid AND k.place <= i.indnkeyatts ORDER BY k.place",
];

/// Unlike `table_info`, `table_xinfo` includes generated columns.
const SQLITE: [&str; 2] = [
    "SELECT t.value, FALSE, c.name, NULL, TRUE, FALSE, TRUE, FALSE, c.hidden IN (2, 3), FALSE \
     FROM json_each(?2) t CROSS JOIN pragma_table_xinfo(t.value, ?1) c ORDER BY c.cid",
    "SELECT t.value, FALSE, l.name, i.name, l.\"unique\", l.partial \
     FROM json_each(?2) t CROSS JOIN pragma_index_list(t.value, ?1) l \
     CROSS JOIN pragma_index_info(l.name, ?1) i ORDER BY i.seqno",
];

/// `IN` ignores case on MariaDB, even if the server's table names do not.
fn mysql_queries(placeholders: &str) -> [String; 2] {
    let select = "SELECT CAST(table_name AS CHAR), @@lower_case_table_names <> 0";
    let filter =
        format!("table_schema = COALESCE(?, DATABASE()) AND table_name IN ({placeholders})");
    [
        format!(
            "{select}, CAST(column_name AS CHAR), CAST(CASE WHEN collation_name LIKE '%nopad%' \
               OR collation_name LIKE '%0900%' THEN data_type END AS CHAR), \
               privileges LIKE '%insert%', FALSE, FALSE, FALSE, \
               COALESCE(generation_expression, '') <> '', \
               COALESCE(RIGHT(collation_name, 4) <> '_bin', FALSE) \
             FROM information_schema.columns WHERE {filter} ORDER BY ordinal_position"
        ),
        format!(
            "{select}, CAST(index_name AS CHAR), \
               CAST(CASE WHEN sub_part IS NULL THEN column_name END AS CHAR), non_unique = 0, FALSE \
             FROM information_schema.statistics WHERE {filter} ORDER BY seq_in_index"
        ),
    ]
}
