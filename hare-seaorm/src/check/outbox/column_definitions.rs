//! Checks the defaults, types and collations of an outbox's columns.
//!
//! The migrations define them correctly. A table that SeaORM created from an entity has all the
//! column names, but no defaults, and on MariaDB and MySQL also the wrong types and collations.
//!
//! Tested in `tests/it/schema_sync.rs`.

use itertools::Itertools;
use sea_orm::sea_query::IntoTableRef;
use sea_orm::{DbBackend, DbErr, QueryResult, Statement, Value};

use crate::capture::data::table_name::{TableName, same_name, table_ref};
use crate::capture::sql::literal;
use crate::check::catalog;
use crate::check::checker::{Checker, format_names};
use crate::check::finding::Finding;
use crate::check::report::Level;
use crate::check::tables::Index;
use crate::connection::{CatalogScope, Conn};
use crate::store::sql::table::quoted;

/// The value that the database must give a column, because the library's inserts omit it.
#[derive(Clone, Copy)]
enum Fill {
    AutoIncrement,
    Now,
    Constant(&'static str),
}

const DEFAULTS: [(&str, Fill); 5] = [
    ("sequence", Fill::AutoIncrement),
    ("created_at", Fill::Now),
    ("attempts", Fill::Constant("0")),
    ("claims", Fill::Constant("0")),
    ("releases_key", Fill::Constant("FALSE")),
];

const KEY_COLUMNS: [&str; 3] = ["topic", "ordering_key", "idempotency_key"];
const JSON_COLUMNS: [&str; 2] = ["payload", "headers"];
const TIME_COLUMNS: [&str; 5] = [
    "created_at",
    "next_attempt_at",
    "lease_until",
    "published_at",
    "dead_lettered_at",
];

/// The attributes of a [`Fill::Now`] column on MariaDB and MySQL.
const MYSQL_DEFAULT_NOW: &str = "NOT NULL DEFAULT (UTC_TIMESTAMP(6))";

/// A column as the catalog describes it.
struct Column {
    name: String,
    /// The type with its length or precision. Empty on SQLite, where it does not affect the values.
    sql_type: String,
    /// Whether the column gets a value if an `INSERT` omits it.
    is_filled: bool,
    /// Whether different strings can compare as equal.
    is_inexact: bool,
    /// The nullability and default, which a `MODIFY` on MariaDB and MySQL must repeat.
    attributes: String,
}

impl Checker<'_> {
    /// Reports a problem if an outbox table lacks a default, and for each type or collation that
    /// breaks a guarantee. `indexes` are the table's indexes.
    pub(super) async fn check_column_definitions(
        &mut self,
        table: &TableName,
        indexes: &[Index],
    ) -> Result<(), DbErr> {
        let found = Definitions::read(self.conn, table).await?;
        if let Some(finding) = found.missing_defaults() {
            if found.may_have_hidden_trigger(self.conn).await {
                let message = format!(
                    "unless it has a trigger that is hidden from users without the `TRIGGER` \
                     privilege, {finding}"
                );
                self.add(Level::Warning, message);
            } else {
                self.add(Level::Problem, finding);
            }
        }
        let keys = found.inexact_keys(indexes);
        // The two servers have different names for the collation.
        let is_mariadb = found.backend == DbBackend::MySql
            && !keys.is_empty()
            && catalog::holds(self.conn, "VERSION() LIKE '%MariaDB%'").await?;
        let problems = [
            found.key_problem(&keys, is_mariadb),
            found.json_problem(),
            found.time_problem(),
        ];
        for problem in problems.into_iter().flatten() {
            self.add(Finding::ColumnType, problem);
        }
        Ok(())
    }
}

/// The columns of one table. There are none for a missing table or a view.
struct Definitions<'a> {
    backend: DbBackend,
    table: &'a TableName,
    columns: Vec<Column>,
}

impl<'a> Definitions<'a> {
    async fn read(conn: Conn<'_>, table: &'a TableName) -> Result<Self, DbErr> {
        let backend = conn.backend();
        // A mock has no catalog, and the query would consume one of its prepared results.
        let rows = if conn.is_mock() {
            Vec::new()
        } else {
            conn.query_catalog(columns_query(backend, table), CatalogScope::OneTable)
                .await?
        };
        let read_column = |row: &QueryResult| {
            Ok(Column {
                name: row.try_get_by_index(0)?,
                sql_type: row.try_get_by_index(1)?,
                is_filled: catalog::read_bool(row, 2)?,
                is_inexact: catalog::read_bool(row, 3)?,
                attributes: row.try_get_by_index(4)?,
            })
        };
        Ok(Self {
            backend,
            table,
            columns: rows.iter().map(read_column).collect::<Result<_, DbErr>>()?,
        })
    }

    fn find(&self, name: &str) -> Option<&Column> {
        self.columns
            .iter()
            .find(|column| same_name(&column.name, name, self.backend))
    }

    /// Returns true for a MariaDB or MySQL table that has a row. These servers hide triggers from
    /// a user without the `TRIGGER` privilege, and a row suggests that the table can be written.
    /// A failed probe counts as no row.
    async fn may_have_hidden_trigger(&self, conn: Conn<'_>) -> bool {
        if self.backend != DbBackend::MySql {
            return false;
        }
        let has_row = format!("EXISTS (SELECT 1 FROM {})", self.quoted_table());
        catalog::holds(conn, &has_row).await.unwrap_or(false)
    }

    /// Returns the finding about the defaults that the table lacks, if there are any.
    fn missing_defaults(&self) -> Option<String> {
        let missing = DEFAULTS
            .iter()
            .filter(|(name, _)| self.find(name).is_some_and(|column| !column.is_filled))
            .collect_vec();
        if missing.is_empty() {
            return None;
        }
        let is_postgres = self.backend == DbBackend::Postgres;
        let clauses = missing.iter().map(|(name, fill)| match fill {
            Fill::AutoIncrement if is_postgres => {
                format!("ALTER {name} ADD GENERATED BY DEFAULT AS IDENTITY")
            }
            Fill::AutoIncrement => format!("MODIFY {name} bigint NOT NULL AUTO_INCREMENT"),
            Fill::Now if is_postgres => format!("ALTER {name} SET DEFAULT clock_timestamp()"),
            Fill::Now => format!("MODIFY {name} datetime(6) {MYSQL_DEFAULT_NOW}"),
            Fill::Constant(value) => format!("ALTER {name} SET DEFAULT {value}"),
        });
        let fix = if self.backend == DbBackend::Sqlite {
            "SQLite cannot add a default, so drop the table if it is empty, delete the records of \
             its migrations from `seaql_migrations` or `hare_migration`, and run the migrations \
             again"
                .to_owned()
        } else {
            let mut sql = self.alter_table(clauses);
            for (name, fill) in &missing {
                match fill {
                    // A new identity starts at 1, even if the table has rows.
                    Fill::AutoIncrement if is_postgres => {
                        let table = self.quoted_table();
                        sql = format!(
                            "{sql}; SELECT setval(pg_get_serial_sequence({}, '{name}'), \
                             max({name})) FROM {table}",
                            literal(&table)
                        );
                    }
                    Fill::Now if !is_postgres => sql.insert_str(0, self.set_utc()),
                    _ => {}
                }
            }
            format!("run `{sql}`")
        };
        Some(format!(
            "the table `{}` has no default or auto-increment for {}, so it cannot be written (was \
             it created from an entity, as schema sync does?): {fix}",
            self.table,
            format_names(missing.iter().map(|(name, _)| name))
        ))
    }

    /// Returns the columns with an inexact collation among the keys, the topic and the unique index
    /// on idempotency keys.
    fn inexact_keys(&self, indexes: &[Index]) -> Vec<&Column> {
        let is_key = |name: &str| {
            KEY_COLUMNS.contains(&name)
                || indexes.iter().any(|index| {
                    index.is_unique_key()
                        && index.has_column("idempotency_key", self.backend)
                        && index.has_column(name, self.backend)
                })
        };
        self.columns
            .iter()
            .filter(|column| column.is_inexact && is_key(&column.name))
            .collect()
    }

    fn key_problem(&self, keys: &[&Column], is_mariadb: bool) -> Option<String> {
        let collation = if is_mariadb {
            "utf8mb4_nopad_bin"
        } else {
            "utf8mb4_0900_bin"
        };
        self.retype(
            keys,
            "without comparing byte for byte, so values such as `a` and `A` can count as one key \
             or topic",
            "",
            |column| match self.backend {
                DbBackend::Postgres => "text COLLATE \"default\"".to_owned(),
                _ => format!(
                    "{} CHARACTER SET utf8mb4 COLLATE {collation}",
                    column.sql_type
                ),
            },
        )
    }

    fn json_problem(&self) -> Option<String> {
        let (wrong, right) = match self.backend {
            DbBackend::Postgres => ("jsonb", "json"),
            _ => ("json", "longtext CHARACTER SET utf8mb4"),
        };
        self.retype(
            &self.select(&JSON_COLUMNS, |sql_type| sql_type == wrong),
            &format!("as `{wrong}`, which reorders keys and can change numbers"),
            "",
            |_| right.to_owned(),
        )
    }

    fn time_problem(&self) -> Option<String> {
        let right = match self.backend {
            DbBackend::Postgres => "timestamp with time zone",
            DbBackend::MySql => "datetime(6)",
            _ => return None,
        };
        let is_wrong = |found: &str| found != right && found != "timestamp(6) with time zone";
        self.retype(
            &self.select(&TIME_COLUMNS, is_wrong),
            &format!(
                "in a type other than `{right}`, so due times and leases can be rounded, shifted \
                 or out of range"
            ),
            self.set_utc(),
            |_| right.to_owned(),
        )
    }

    /// Returns the prefix of a statement that converts times. The conversion uses the session's
    /// time zone.
    fn set_utc(&self) -> &'static str {
        match self.backend {
            DbBackend::Postgres => "SET TIME ZONE 'UTC'; ",
            _ => "SET time_zone = '+00:00'; ",
        }
    }

    /// Returns the columns among `names` whose type matches `is_wanted`.
    fn select(&self, names: &[&str], is_wanted: impl Fn(&str) -> bool) -> Vec<&Column> {
        names
            .iter()
            .filter_map(|name| self.find(name))
            .filter(|column| is_wanted(&column.sql_type))
            .collect()
    }

    /// Returns a finding that the table stores `columns` badly, with the statement that gives each
    /// its `new_type`, after `prefix`. Returns `None` if there are no such columns.
    fn retype(
        &self,
        columns: &[&Column],
        how: &str,
        prefix: &str,
        new_type: impl Fn(&Column) -> String,
    ) -> Option<String> {
        if columns.is_empty() {
            return None;
        }
        let clauses = columns.iter().map(|column| {
            let name = quoted(self.backend, column.name.clone().into_table_ref());
            let sql_type = new_type(column);
            match self.backend {
                DbBackend::Postgres => format!("ALTER {name} TYPE {sql_type}"),
                _ if column.name == "created_at" => {
                    format!("MODIFY {name} {sql_type} {MYSQL_DEFAULT_NOW}")
                }
                _ => format!("MODIFY {name} {sql_type}{}", column.attributes),
            }
        });
        Some(format!(
            "the outbox table `{}` stores {} {how}: run `{prefix}{}`",
            self.table,
            format_names(columns.iter().map(|column| &column.name)),
            self.alter_table(clauses)
        ))
    }

    fn alter_table(&self, mut clauses: impl Iterator<Item = String>) -> String {
        format!("ALTER TABLE {} {}", self.quoted_table(), clauses.join(", "))
    }

    fn quoted_table(&self) -> String {
        quoted(self.backend, table_ref(self.table))
    }
}

/// Builds the query for the fields of [`Column`].
///
/// An enabled `BEFORE INSERT` trigger on the table or a partition may set any column, so all
/// columns then count as filled. Outside strict mode, MariaDB and MySQL set a `NOT NULL` integer to
/// zero. The migrations apply the same rules to an existing table.
fn columns_query(backend: DbBackend, table: &TableName) -> Statement {
    let sql = match backend {
        // The bits of `tgtype` are 1 for row-level, 2 for before and 4 for insert.
        DbBackend::Postgres => {
            "SELECT a.attname::text, pg_catalog.format_type(a.atttypid, a.atttypmod), \
                a.atthasdef OR a.attidentity <> '' OR y.typdefault IS NOT NULL \
                    OR EXISTS (SELECT 1 FROM pg_catalog.pg_trigger g \
                        WHERE g.tgtype & 7 = 7 AND g.tgenabled <> 'D' AND (g.tgrelid = c.oid \
                            OR g.tgrelid IN (SELECT relid FROM pg_catalog.pg_partition_tree(c.oid)))), \
                y.typname = 'citext' OR l.collisdeterministic IS FALSE, ''::text \
             FROM pg_catalog.pg_attribute a JOIN pg_catalog.pg_class c ON c.oid = a.attrelid \
             JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace \
             JOIN pg_catalog.pg_type y ON y.oid = a.atttypid \
             LEFT JOIN pg_catalog.pg_collation l ON l.oid = a.attcollation \
             WHERE c.relname = $1 AND c.relkind IN ('r', 'p') AND a.attnum > 0 AND NOT a.attisdropped \
             AND CASE WHEN $2::text IS NULL THEN pg_catalog.pg_table_is_visible(c.oid) ELSE n.nspname = $2 END \
             ORDER BY a.attnum"
        }
        // MariaDB shows a default as an SQL literal, and MySQL as its value.
        DbBackend::MySql => {
            "SELECT CAST(column_name AS CHAR), CAST(column_type AS CHAR), \
                COALESCE(column_default, 'NULL') <> 'NULL' OR extra LIKE '%auto_increment%' \
                    OR (INSTR(@@sql_mode, 'STRICT') = 0 AND is_nullable = 'NO' \
                        AND data_type LIKE '%int' AND column_key <> 'PRI') \
                    OR EXISTS (SELECT 1 FROM information_schema.triggers \
                        WHERE event_object_table = ? AND event_object_schema = COALESCE(?, DATABASE()) \
                        AND event_manipulation = 'INSERT' AND action_timing = 'BEFORE'), \
                data_type IN ('char', 'varchar') AND collation_name NOT LIKE '%nopad_bin' \
                    AND collation_name NOT LIKE '%0900_bin', \
                CAST(CONCAT(IF(is_nullable = 'NO', ' NOT NULL', ''), \
                    CASE WHEN COALESCE(column_default, 'NULL') = 'NULL' \
                        OR data_type NOT IN ('char', 'varchar') THEN '' \
                    WHEN VERSION() LIKE '%MariaDB%' THEN CONCAT(' DEFAULT ', column_default) \
                    ELSE CONCAT(' DEFAULT ', QUOTE(column_default)) END) AS CHAR) \
             FROM information_schema.columns \
             WHERE table_name = ? AND table_schema = COALESCE(?, DATABASE()) \
             AND NOT EXISTS (SELECT 1 FROM information_schema.views \
                WHERE table_name = ? AND table_schema = COALESCE(?, DATABASE())) \
             ORDER BY ordinal_position"
        }
        // An `integer` primary key is the rowid. A view has no primary key.
        _ => {
            "WITH c AS (SELECT * FROM pragma_table_info(?, ?)) \
             SELECT name, '', dflt_value IS NOT NULL OR (pk > 0 AND lower(type) = 'integer'), 0, '' \
             FROM c WHERE EXISTS (SELECT 1 FROM c WHERE pk > 0) ORDER BY cid"
        }
    };
    let names: [Value; 2] = [table.table.clone().into(), table.schema.clone().into()];
    let uses = if backend == DbBackend::MySql { 3 } else { 1 };
    Statement::from_sql_and_values(backend, sql, std::iter::repeat_n(names, uses).flatten())
}
