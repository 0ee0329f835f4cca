//! Converts the library's text columns to `utf8mb4` on MariaDB and MySQL.
//!
//! Columns of free text, such as errors and relay names, are created in the database's default
//! character set. In any other set than `utf8mb4`, they reject some characters.
//!
//! The server builds each `ALTER TABLE` from its own catalog, so that a migration and
//! `hare-outbox sql` share one query.
//!
//! Invariant: a conversion changes only the character set and collation of the library's own
//! columns, and alters no table that needs none. Tested in `tests/it/migration_charset.rs`.

use sea_orm_migration::prelude::*;
use sea_orm_migration::sea_orm::DbBackend;

use crate::ddl::TableDdl;

/// Returns the text columns of the library's table `name`. Any other name is that of an outbox.
fn text_columns(name: &str) -> &'static str {
    match name {
        "hare_attempt" => "'relay', 'error'",
        "hare_horizon" => "'outbox', 'topic'",
        "hare_inbox" => "'consumer', 'event_id'",
        "hare_operation" => "'outbox', 'action', 'topic', 'operator', 'reason', 'ended_by'",
        "hare_rate_limit" => "'receiver'",
        "hare_schedule" => "'outbox', 'schedule_key', 'late_events', 'earlier_causes'",
        "hare_subscription" => {
            "'outbox', 'name', 'topics', 'start_mode', 'start_position', 'pending_copy', \
             'disabled_reason', 'recent_attempts'"
        }
        // `hare_delivery` has a subset of an outbox's columns.
        _ => {
            "'topic', 'payload', 'headers', 'ordering_key', 'idempotency_key', 'last_error', \
             'leased_by'"
        }
    }
}

/// The `MODIFY` clause for the column `c`. It must repeat every attribute that the column keeps.
///
/// The collation is the `utf8mb4` variant of the current one, or else one with the same case
/// sensitivity. MariaDB lists a default as SQL. MySQL lists a literal without quotes, and an
/// expression with escaped quotes.
const MODIFY: &str = "CONCAT('MODIFY `', c.COLUMN_NAME, '` ', c.COLUMN_TYPE,
    ' CHARACTER SET utf8mb4 COLLATE ', COALESCE(
      (SELECT l.COLLATION_NAME FROM information_schema.COLLATIONS AS l WHERE l.COLLATION_NAME =
        CONCAT('utf8mb4', SUBSTRING(c.COLLATION_NAME, LENGTH(c.CHARACTER_SET_NAME) + 1))),
      IF(RIGHT(c.COLLATION_NAME, 3) = '_ci', 'utf8mb4_general_ci', 'utf8mb4_bin')),
    IF(c.IS_NULLABLE = 'NO', ' NOT NULL', ' NULL'),
    COALESCE(CONCAT(' DEFAULT ', CASE WHEN c.COLUMN_DEFAULT IS NULL THEN NULL
      WHEN VERSION() LIKE '%MariaDB%' THEN c.COLUMN_DEFAULT
      WHEN c.EXTRA LIKE '%DEFAULT_GENERATED%'
        THEN CONCAT('(', REPLACE(c.COLUMN_DEFAULT, CHAR(92, 39 USING ascii), ''''), ')')
      ELSE QUOTE(c.COLUMN_DEFAULT) END), ''),
    IF(c.COLUMN_COMMENT = '', '', CONCAT(' COMMENT ', QUOTE(c.COLUMN_COMMENT))))";

/// The clause that keeps the table `t` out of the row formats whose index keys have at most 767
/// bytes, less than a converted `varchar(255)`. A table without a declared format gets the server's
/// default when it is rebuilt: <https://dev.mysql.com/doc/refman/8.4/en/innodb-row-format.html>.
const ROW_FORMAT: &str = "IF(t.ENGINE = 'InnoDB' AND (t.ROW_FORMAT IN ('Compact', 'Redundant')
    OR @@innodb_default_row_format <> 'dynamic' AND LOWER(t.CREATE_OPTIONS) NOT LIKE '%row_format%'),
    ', ROW_FORMAT=DYNAMIC', '')";

/// Returns the `FROM` and `WHERE` clauses that find the columns to convert. `schema` and `table`
/// are SQL expressions for the table `name`. Naming both for each catalog table keeps MariaDB from
/// opening every table of the server.
fn unconverted_columns(name: &str, schema: &str, table: &str) -> String {
    format!(
        "FROM information_schema.COLUMNS AS c, information_schema.TABLES AS t
  WHERE c.TABLE_SCHEMA = {schema} AND c.TABLE_NAME = {table}
    AND t.TABLE_SCHEMA = {schema} AND t.TABLE_NAME = {table} AND t.TABLE_TYPE <> 'VIEW'
    AND c.CHARACTER_SET_NAME <> 'utf8mb4' AND LOWER(c.COLUMN_NAME) IN
      ({})",
        text_columns(name)
    )
}

/// Converts the library's columns of one table, in one statement. Does nothing if the table is
/// missing, or on other databases.
pub(crate) async fn convert(
    manager: &SchemaManager<'_>,
    schema: Option<&str>,
    name: &str,
) -> Result<(), DbErr> {
    if manager.get_database_backend() != DbBackend::MySql {
        return Ok(());
    }
    let ddl = TableDdl::new(manager, schema, name);
    let sql = format!(
        "SELECT CAST({MODIFY} AS CHAR) AS modification, {ROW_FORMAT} AS row_format {}",
        unconverted_columns(name, "COALESCE(?, DATABASE())", "?")
    );
    let names = [schema, Some(name)].repeat(2);
    let columns = ddl.query_catalog(&sql, &names).await?;
    let Some(first) = columns.first() else {
        return Ok(());
    };
    let row_format: String = first.try_get("", "row_format")?;
    let modifications = columns
        .iter()
        .map(|column| column.try_get("", "modification"))
        .collect::<Result<Vec<String>, _>>()?
        .join(", ");
    let table = ddl.quoted_name();
    let sql = format!("ALTER TABLE {table} {modifications}{row_format}");
    let connection = manager.get_connection();
    connection.execute_unprepared(&sql).await.map(drop)
}

/// Returns the statements that [`convert`] these tables of the default database without this crate.
/// They must run in one session.
#[cfg(feature = "sql")]
pub(crate) fn statements(tables: &[&str]) -> Vec<String> {
    // MySQL's default would truncate the clauses after 1,024 bytes.
    let mut statements = vec!["SET SESSION group_concat_max_len = 1048576".to_owned()];
    for name in tables {
        let columns = unconverted_columns(name, "DATABASE()", &format!("'{name}'"));
        statements.extend([
            format!(
                "SET @hare_convert = (SELECT COALESCE(CONCAT('ALTER TABLE {name} ',\
                 \n  GROUP_CONCAT({MODIFY}),\n  MAX({ROW_FORMAT})), 'DO 0')\n  {columns})"
            ),
            "PREPARE hare_convert FROM @hare_convert".to_owned(),
            "EXECUTE hare_convert".to_owned(),
        ]);
    }
    statements.push("DEALLOCATE PREPARE hare_convert".to_owned());
    statements
}
