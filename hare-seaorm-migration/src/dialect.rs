//! Column types and SQL expressions that differ between databases.
//!
//! MariaDB and MySQL need three workarounds:
//!
//! - Their default collations can ignore case and trailing spaces, which would make `Order-1` and
//!   `order-1 ` the same idempotency key. Keys and topics therefore get a binary `NO PAD`
//!   collation.
//! - MySQL's `JSON` type rounds large integers, so JSON is stored as `LONGTEXT`.
//! - They have no partial indexes, so full indexes are used instead.

use sea_orm_migration::prelude::*;
use sea_orm_migration::sea_orm::{DbBackend, Statement};

/// The column types and SQL expressions for one database.
pub(crate) struct Dialect {
    pub(crate) backend: DbBackend,
    /// The clause that makes a text column compare byte for byte, with a leading space. Empty if
    /// the database does so by default.
    binary_collation: &'static str,
    json_type: &'static str,
    timestamp_type: &'static str,
    /// An expression for the current time by the database's clock.
    now_sql: &'static str,
}

impl Dialect {
    /// Returns the dialect of the connected database. On the MySQL backend, this queries the server
    /// version to distinguish MariaDB from MySQL.
    pub(crate) async fn detect(manager: &SchemaManager<'_>) -> Result<Self, DbErr> {
        let backend = manager.get_database_backend();
        Ok(match backend {
            DbBackend::Postgres => Self {
                backend,
                binary_collation: "",
                json_type: "json",
                timestamp_type: "timestamp with time zone",
                now_sql: "clock_timestamp()",
            },
            DbBackend::MySql => Self {
                backend,
                binary_collation: if is_mariadb(manager).await? {
                    " CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin"
                } else {
                    " CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin"
                },
                json_type: "longtext CHARACTER SET utf8mb4",
                timestamp_type: "datetime(6)",
                now_sql: "UTC_TIMESTAMP(6)",
            },
            // SQLite compares timestamps as text, so they must all have six fractional digits. `%f`
            // yields only three, so the format appends `000`.
            _ => Self {
                backend,
                binary_collation: "",
                json_type: "json_text",
                timestamp_type: "timestamp_with_timezone_text",
                now_sql: "strftime('%Y-%m-%d %H:%M:%f000+00:00', 'now')",
            },
        })
    }

    pub(crate) fn has_partial_indexes(&self) -> bool {
        self.backend != DbBackend::MySql
    }

    /// Returns a `varchar(255)` column that is compared byte for byte, for a topic or a key.
    pub(crate) fn key_column(&self, name: &'static str) -> ColumnDef {
        let varchar = format!("varchar(255){}", self.binary_collation);
        ColumnDef::new(name).custom(varchar).take()
    }

    /// Returns a `NOT NULL` column that stores JSON text unchanged.
    pub(crate) fn json_column(&self, name: &'static str) -> ColumnDef {
        ColumnDef::new(name)
            .custom(self.json_type)
            .not_null()
            .take()
    }

    /// Returns a column for Unicode text of any length.
    pub(crate) fn text_column(&self, name: &'static str) -> ColumnDef {
        let sql_type = match self.backend {
            DbBackend::MySql => "longtext CHARACTER SET utf8mb4",
            _ => "text",
        };
        ColumnDef::new(name).custom(sql_type).take()
    }

    /// Returns a timestamp column with microsecond precision.
    pub(crate) fn timestamp_column(&self, name: &'static str) -> ColumnDef {
        ColumnDef::new(name).custom(self.timestamp_type).take()
    }

    /// Returns a timestamp column that the database fills with the time of the insert.
    pub(crate) fn insert_time_column(&self, name: &'static str) -> ColumnDef {
        let now = Expr::cust(format!("({})", self.now_sql));
        self.timestamp_column(name).not_null().default(now).take()
    }

    /// Makes a `varchar` or `char` column compare byte for byte, like a
    /// [`key_column`](Self::key_column). Columns of other types are returned unchanged.
    pub(crate) fn with_binary_collation(&self, mut column: ColumnDef) -> ColumnDef {
        if self.binary_collation.is_empty() {
            return column;
        }
        let sql_type = match column.get_column_type() {
            Some(ColumnType::String(StringLen::N(length))) => format!("varchar({length})"),
            Some(ColumnType::String(StringLen::None)) => "varchar(255)".to_owned(),
            Some(ColumnType::Char(length)) => format!("char({})", length.unwrap_or(1)),
            _ => return column,
        };
        column
            .custom(format!("{sql_type}{}", self.binary_collation))
            .take()
    }
}

/// Returns a 64-bit primary key that the database numbers.
pub(crate) fn serial_key(name: &'static str) -> ColumnDef {
    let mut column = ColumnDef::new(name).big_integer().not_null().take();
    column.auto_increment().primary_key().take()
}

async fn is_mariadb(manager: &SchemaManager<'_>) -> Result<bool, DbErr> {
    let version = Statement::from_string(DbBackend::MySql, "SELECT VERSION()");
    let row = manager.get_connection().query_one_raw(version).await?;
    Ok(match row {
        Some(row) => row.try_get_by_index::<String>(0)?.contains("MariaDB"),
        None => false,
    })
}
