//! Table names, and a helper that compares identifiers.

use std::fmt;

use sea_orm::sea_query::TableRef;
use sea_orm::{DbBackend, DbErr, EntityTrait};

use crate::connection::{Conn, MysqlIndex};
use crate::store;

/// The name of a table, with its schema if one is specified.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct TableName {
    pub(crate) schema: Option<String>,
    pub(crate) table: String,
}

impl TableName {
    /// Returns the name of the table of the entity `E`.
    pub(crate) fn of<E: EntityTrait>() -> Self {
        let entity = E::default();
        Self {
            schema: entity.schema_name().map(str::to_owned),
            table: entity.table_name().to_owned(),
        }
    }

    /// Reads the table's indexes on MariaDB or MySQL.
    pub(crate) fn mysql_indexes(
        &self,
        conn: Conn<'_>,
    ) -> impl Future<Output = Result<Vec<MysqlIndex>, DbErr>> {
        conn.mysql_indexes(self.schema.as_deref(), &self.table)
    }

    /// Returns true for `hare_history`, in any schema.
    pub(crate) fn is_history(&self) -> bool {
        self.table == "hare_history"
    }
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(schema) = &self.schema {
            write!(f, "{schema}.")?;
        }
        f.write_str(&self.table)
    }
}

/// Converts `name` to a sea-query table reference.
pub(crate) fn table_ref(name: &TableName) -> TableRef {
    store::sql::table::table_ref(name.schema.clone(), name.table.clone())
}

pub(crate) fn with_alias(table: TableRef, alias: Option<&str>) -> TableRef {
    match alias {
        Some(alias) => table.alias(alias.to_owned()),
        None => table,
    }
}

/// Returns true if two table, schema or column names are equal.
///
/// The comparison is case-sensitive on PostgreSQL, and ignores ASCII case on other databases.
pub(crate) fn same_name(a: &str, b: &str, backend: DbBackend) -> bool {
    if backend == DbBackend::Postgres {
        a == b
    } else {
        a.eq_ignore_ascii_case(b)
    }
}
