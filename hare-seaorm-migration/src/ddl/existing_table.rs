//! Checks the columns of a table that a migration finds instead of creating it.
//!
//! A table that SeaORM created from an entity has all the column names, but no defaults. The
//! library's startup check applies the same rule, also checks an outbox's types and collations, and
//! prints the statements that fix the table. Tested in `tests/it/schema_sync.rs`.

use sea_orm_migration::prelude::*;
use sea_orm_migration::sea_orm::DbBackend;

use super::catalog::name_values;
use super::{TableDdl, contains_column};

impl TableDdl<'_> {
    /// Fails if the existing table lacks the default or auto-increment of a column, unless
    /// it is in `unchecked` or a [hidden trigger](Self::may_have_hidden_trigger) may set it.
    pub(super) async fn check_columns(
        &self,
        table: &TableCreateStatement,
        unchecked: &[String],
    ) -> Result<(), DbErr> {
        self.check_keys().await?;
        let found = self.columns_without_default().await?;
        let is_defaulted = |spec: &ColumnSpec| spec.default.is_some() || spec.auto_increment;
        let unfilled: Vec<_> = (table.get_columns().iter())
            .filter(|column| is_defaulted(column.get_column_spec()))
            .map(ColumnDef::get_column_name)
            .filter(|name| contains_column(&found, name) && !unchecked.contains(name))
            .collect();
        if unfilled.is_empty() || self.may_have_hidden_trigger().await {
            return Ok(());
        }
        Err(DbErr::Migration(format!(
            "table `{}` already exists without a default or auto-increment for `{}`, so it cannot \
             be written (was it created from an entity, as schema sync does?): drop it if it is \
             empty, or else fix it as `hare-outbox check` advises, then rerun the migration",
            self.name,
            unfilled.join("`, `")
        )))
    }

    /// Fails if a side table merges distinct keys, as MariaDB's and MySQL's default collations do.
    async fn check_keys(&self) -> Result<(), DbErr> {
        let keys = match (self.backend(), self.name) {
            (DbBackend::MySql, "hare_inbox") => "'consumer', 'event_id'",
            (DbBackend::MySql, "hare_schedule") => "'schedule_key'",
            (DbBackend::MySql, "hare_subscription") => "'name'",
            _ => return Ok(()),
        };
        let sql = format!(
            "SELECT CAST(CONCAT('MODIFY ', COLUMN_NAME, ' ', COLUMN_TYPE, ' COLLATE utf8mb4_', \
                 IF(VERSION() LIKE '%MariaDB%', 'nopad', '0900'), '_bin NOT NULL') AS CHAR) AS name \
             FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = COALESCE(?, DATABASE()) \
             AND TABLE_NAME = ? AND COLUMN_NAME IN ({keys}) \
             AND COLLATION_NAME NOT LIKE '%nopad_bin' AND COLLATION_NAME NOT LIKE '%0900_bin'"
        );
        let (table, names) = (self.quoted_name(), [self.schema, Some(self.name)]);
        match name_values(&self.query_catalog(&sql, &names).await?)?.join(", ") {
            fix if fix.is_empty() => Ok(()),
            fix => Err(DbErr::Migration(format!(
                "table {table} already exists with a collation that merges distinct keys, which \
                 loses events: before you rerun the migration, run `ALTER TABLE {table} {fix}`"
            ))),
        }
    }

    /// Returns true for a MariaDB or MySQL table that has a row. These servers hide triggers from
    /// a user without the `TRIGGER` privilege, and a row suggests that the table can be written.
    /// A failed probe counts as no row.
    async fn may_have_hidden_trigger(&self) -> bool {
        if self.backend() != DbBackend::MySql {
            return false;
        }
        let sql = format!("SELECT 1 FROM {} LIMIT 1", self.quoted_name());
        self.finds_row(&sql, &[]).await.unwrap_or(false)
    }

    /// Returns the columns that get no value if an `INSERT` omits them.
    ///
    /// The list is empty for a view, and if the table or a partition has an enabled `BEFORE INSERT`
    /// trigger, which may set any column. Outside strict mode, MariaDB and MySQL set a `NOT NULL`
    /// integer to zero.
    async fn columns_without_default(&self) -> Result<Vec<String>, DbErr> {
        let sql = match self.backend() {
            // The bits of `tgtype` are 1 for row-level, 2 for before and 4 for insert.
            DbBackend::Postgres => {
                "SELECT a.attname::text AS name FROM pg_catalog.pg_attribute a \
                 JOIN pg_catalog.pg_class t ON t.oid = a.attrelid \
                 JOIN pg_catalog.pg_namespace n ON n.oid = t.relnamespace \
                 JOIN pg_catalog.pg_type y ON y.oid = a.atttypid \
                 WHERE n.nspname = COALESCE($1, current_schema()) AND t.relname = $2 \
                 AND t.relkind IN ('r', 'p') AND a.attnum > 0 AND NOT a.attisdropped \
                 AND NOT a.atthasdef AND a.attidentity = '' AND y.typdefault IS NULL \
                 AND NOT EXISTS (SELECT 1 FROM pg_catalog.pg_trigger g \
                     WHERE g.tgtype & 7 = 7 AND g.tgenabled <> 'D' AND (g.tgrelid = t.oid \
                         OR g.tgrelid IN (SELECT relid FROM pg_catalog.pg_partition_tree(t.oid))))"
            }
            DbBackend::MySql => {
                "SELECT CAST(COLUMN_NAME AS CHAR) AS name FROM information_schema.COLUMNS \
                 WHERE TABLE_SCHEMA = COALESCE(?, DATABASE()) AND TABLE_NAME = ? \
                 AND COALESCE(COLUMN_DEFAULT, 'NULL') = 'NULL' AND EXTRA NOT LIKE '%auto_increment%' \
                 AND (INSTR(@@sql_mode, 'STRICT') > 0 OR IS_NULLABLE = 'YES' \
                     OR DATA_TYPE NOT LIKE '%int' OR COLUMN_KEY = 'PRI') \
                 AND NOT EXISTS (SELECT 1 FROM information_schema.VIEWS \
                     WHERE TABLE_SCHEMA = COALESCE(?, DATABASE()) AND TABLE_NAME = ?) \
                 AND NOT EXISTS (SELECT 1 FROM information_schema.TRIGGERS \
                     WHERE EVENT_OBJECT_SCHEMA = COALESCE(?, DATABASE()) AND EVENT_OBJECT_TABLE = ? \
                     AND EVENT_MANIPULATION = 'INSERT' AND ACTION_TIMING = 'BEFORE')"
            }
            // An `integer` primary key is the rowid. A view has no primary key.
            _ => {
                "WITH c AS (SELECT * FROM pragma_table_info(?, ?)) SELECT name FROM c \
                 WHERE dflt_value IS NULL AND NOT (pk > 0 AND lower(type) = 'integer') \
                 AND EXISTS (SELECT 1 FROM c WHERE pk > 0)"
            }
        };
        let table = Some(self.name);
        let names = match self.backend() {
            DbBackend::Postgres => vec![self.schema, table],
            DbBackend::MySql => [self.schema, table].repeat(3),
            _ => vec![table, self.sqlite_schema()],
        };
        name_values(&self.query_catalog(sql, &names).await?)
    }
}
