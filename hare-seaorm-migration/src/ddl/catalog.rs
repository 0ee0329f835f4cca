//! Reads a table's columns, indexes and properties from the system catalog.
//!
//! `SchemaManager::has_index` and its siblings are not enough: they take no schema, count an
//! `INVALID` index as existing, and need a driver feature of `sea-orm-migration`.

use sea_orm_migration::prelude::*;
use sea_orm_migration::sea_orm::{DbBackend, QueryResult, Statement};

use super::TableDdl;

/// An index as the system catalog describes it.
pub(super) struct ExistingIndex {
    pub(super) columns: Vec<String>,
    pub(super) is_unique: bool,
    /// False after an interrupted concurrent build or drop on PostgreSQL. Queries ignore such an
    /// index: <https://www.postgresql.org/docs/current/catalog-pg-index.html>.
    pub(super) is_valid: bool,
}

impl TableDdl<'_> {
    /// Returns the names of the table's columns, or an empty list if the table does not exist.
    pub(super) async fn column_names(&self) -> Result<Vec<String>, DbErr> {
        let sql = match self.backend() {
            DbBackend::Postgres => {
                "SELECT a.attname::text AS name FROM pg_catalog.pg_attribute a \
                 JOIN pg_catalog.pg_class t ON t.oid = a.attrelid \
                 JOIN pg_catalog.pg_namespace n ON n.oid = t.relnamespace \
                 WHERE n.nspname = COALESCE($1, current_schema()) AND t.relname = $2 \
                 AND a.attnum > 0 AND NOT a.attisdropped"
            }
            DbBackend::MySql => {
                "SELECT CAST(COLUMN_NAME AS CHAR) AS name FROM information_schema.COLUMNS \
                 WHERE TABLE_SCHEMA = COALESCE(?, DATABASE()) AND TABLE_NAME = ?"
            }
            _ => "SELECT name FROM pragma_table_info(?, ?)",
        };
        let table = Some(self.name);
        let names = match self.backend() {
            DbBackend::Sqlite => [table, self.sqlite_schema()],
            _ => [self.schema, table],
        };
        name_values(&self.query_catalog(sql, &names).await?)
    }

    /// Returns this table's index called `name`, or `None` if the table has no such index.
    pub(super) async fn find_index(&self, name: &str) -> Result<Option<ExistingIndex>, DbErr> {
        let sql = match self.backend() {
            DbBackend::Postgres => {
                "SELECT a.attname::text AS name, i.indisunique AS is_unique, i.indisvalid AS is_valid \
                 FROM pg_catalog.pg_index i \
                 JOIN pg_catalog.pg_class t ON t.oid = i.indrelid \
                 JOIN pg_catalog.pg_namespace n ON n.oid = t.relnamespace \
                 JOIN pg_catalog.pg_class c ON c.oid = i.indexrelid \
                 JOIN pg_catalog.pg_attribute a ON a.attrelid = c.oid \
                 WHERE n.nspname = COALESCE($1, current_schema()) AND t.relname = $2 AND c.relname = $3 \
                 ORDER BY a.attnum"
            }
            DbBackend::MySql => {
                "SELECT CAST(COLUMN_NAME AS CHAR) AS name, NON_UNIQUE = 0 AS is_unique, TRUE AS is_valid \
                 FROM information_schema.STATISTICS \
                 WHERE TABLE_SCHEMA = COALESCE(?, DATABASE()) AND TABLE_NAME = ? AND INDEX_NAME = ? \
                 ORDER BY SEQ_IN_INDEX"
            }
            _ => {
                "SELECT COALESCE(c.name, '') AS name, i.\"unique\" AS is_unique, TRUE AS is_valid \
                 FROM pragma_index_list(?, ?) i, pragma_index_info(i.name, ?) c \
                 WHERE i.name = ? ORDER BY c.seqno"
            }
        };
        let (table, index) = (Some(self.name), Some(name));
        let names: &[_] = match self.backend() {
            // The schema is bound twice, because SeaORM cannot format a repeated `?N`.
            DbBackend::Sqlite => &[table, self.sqlite_schema(), self.sqlite_schema(), index],
            _ => &[self.schema, table, index],
        };
        let rows = self.query_catalog(sql, names).await?;
        let Some(first) = rows.first() else {
            return Ok(None);
        };
        Ok(Some(ExistingIndex {
            columns: name_values(&rows)?,
            is_unique: first.try_get("", "is_unique")?,
            is_valid: first.try_get("", "is_valid")?,
        }))
    }

    /// Returns whether this is an ordinary PostgreSQL table whose row `t` in `pg_class` matches
    /// the SQL `condition`. A partitioned table is not an ordinary one.
    pub(crate) async fn is_postgres_table(&self, condition: &str) -> Result<bool, DbErr> {
        if self.backend() != DbBackend::Postgres {
            return Ok(false);
        }
        let sql = format!(
            "SELECT 1 FROM pg_catalog.pg_class t \
             JOIN pg_catalog.pg_namespace n ON n.oid = t.relnamespace \
             WHERE n.nspname = COALESCE($1, current_schema()) AND t.relname = $2 \
             AND t.relkind = 'r' AND {condition}"
        );
        self.finds_row(&sql, &[self.schema, Some(self.name)]).await
    }

    /// Returns whether PostgreSQL finds a table of this name in a later schema of the `search_path`
    /// than the current one.
    pub(crate) async fn is_in_later_schema(&self) -> Result<bool, DbErr> {
        if self.backend() != DbBackend::Postgres {
            return Ok(false);
        }
        let sql = "SELECT 1 FROM pg_catalog.pg_class t \
                   JOIN pg_catalog.pg_namespace n ON n.oid = t.relnamespace \
                   WHERE t.relname = $1 AND n.nspname <> current_schema() \
                   AND pg_catalog.pg_table_is_visible(t.oid)";
        self.finds_row(sql, &[Some(self.name)]).await
    }

    /// Returns true if [`Self::query_catalog`] returns a row.
    pub(crate) async fn finds_row(&self, sql: &str, names: &[Option<&str>]) -> Result<bool, DbErr> {
        Ok(!self.query_catalog(sql, names).await?.is_empty())
    }

    /// Returns the schema's name for SQLite's pragma functions.
    pub(super) fn sqlite_schema(&self) -> Option<&str> {
        self.schema.or(Some("main"))
    }

    /// Runs a catalog query with `names` as its parameters.
    pub(crate) async fn query_catalog(
        &self,
        sql: &str,
        names: &[Option<&str>],
    ) -> Result<Vec<QueryResult>, DbErr> {
        let values = names.iter().map(|name| name.map(str::to_owned).into());
        let statement = Statement::from_sql_and_values(self.backend(), sql, values);
        self.manager.get_connection().query_all_raw(statement).await
    }
}

/// Returns the value of the `name` column of each row.
pub(super) fn name_values(rows: &[QueryResult]) -> Result<Vec<String>, DbErr> {
    rows.iter().map(|row| row.try_get("", "name")).collect()
}
