//! The indexes with which `history::of_family` finds the events of child rows.
//!
//! Invariant: the expressions are those of `store/history/parent_field.rs` in `hare-seaorm`, which
//! explains them, and they never change. Tested in `tests/history/family.rs`.

use sea_orm_migration::prelude::*;
use sea_orm_migration::sea_orm::DbBackend;

use super::OutboxTable;
use crate::ddl::Goal;

const KINDS: [&str; 2] = ["current", "former"];

/// An index on an expression and the sequence, named `{table}_{suffix}`. On MariaDB and MySQL, the
/// expression is the virtual column `hare_{suffix}`.
pub(super) struct ExpressionIndex<'a> {
    pub(super) suffix: &'a str,
    pub(super) key: &'a str,
    /// The size of the virtual column.
    pub(super) max_bytes: usize,
    /// Whether the index is partial, where the database allows that.
    pub(super) omits_null: bool,
}

impl OutboxTable {
    /// Creates two indexes with which `history::of_family` finds children without a scan.
    ///
    /// `field` is the Rust name of the children's foreign key, such as `order_id`. The indexes
    /// serve all entities that have a field of this name, and cover the stored events. Call it on
    /// the table that holds the children's history, usually `hare_history`.
    ///
    /// The indexes make every insert into the table more expensive, because the database parses the
    /// payload. On an outbox, they also slow down the relay's updates. On MariaDB and MySQL, they
    /// are on two virtual columns, which are invisible except before MySQL 8.0.23. On SQLite, other
    /// programs need version 3.38 to open the database.
    ///
    /// While the indexes exist, MariaDB cannot add a column to the table instantly. It rebuilds the
    /// table, and version 10.11 blocks writers meanwhile. SQLite 3.40 with `trusted_schema = OFF`
    /// cannot read any table of the file, and reports a "malformed database schema". To avoid
    /// either, call [`drop_parent_index`](Self::drop_parent_index) first.
    ///
    /// Building them scans the whole table, and can block writes. On PostgreSQL, run the migration
    /// outside a transaction (return `Some(false)` from `use_transaction`). They are then built
    /// with `CONCURRENTLY`, unless the table is partitioned.
    ///
    /// # Errors
    ///
    /// Returns [`DbErr::Migration`] if `field` is not a field name of at most 44 bytes. Returns the
    /// database error if a statement fails.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the database may still complete the statement. It is safe to call
    /// this method again.
    #[doc(alias = "family", alias = "children")]
    pub async fn index_parent(
        &self,
        manager: &SchemaManager<'_>,
        field: &str,
    ) -> Result<(), DbErr> {
        let backend = manager.get_database_backend();
        self.validate_for_index_parent(backend, field)?;
        for (kind, key) in KINDS.into_iter().zip(index_keys(backend, field)) {
            let index = ExpressionIndex {
                suffix: &format!("{field}_{kind}"),
                key: &key,
                max_bytes: 255,
                omits_null: kind == "former",
            };
            self.create_expression_index(manager, index).await?;
        }
        Ok(())
    }

    /// Drops the indexes and columns that [`index_parent`](Self::index_parent) creates.
    ///
    /// # Errors
    ///
    /// The same as for `index_parent`.
    ///
    /// # Cancel safety
    ///
    /// The same as for `index_parent`.
    pub async fn drop_parent_index(
        &self,
        manager: &SchemaManager<'_>,
        field: &str,
    ) -> Result<(), DbErr> {
        let backend = manager.get_database_backend();
        self.validate_for_index_parent(backend, field)?;
        for kind in KINDS {
            let suffix = format!("{field}_{kind}");
            self.drop_expression_index(manager, &suffix).await?;
        }
        Ok(())
    }

    /// Creates the index if it is missing, if possible without blocking writers.
    pub(super) async fn create_expression_index(
        &self,
        manager: &SchemaManager<'_>,
        index: ExpressionIndex<'_>,
    ) -> Result<(), DbErr> {
        let ExpressionIndex {
            suffix,
            key,
            max_bytes,
            omits_null,
        } = index;
        let ddl = self.ddl(manager);
        let is_concurrent =
            !manager.get_connection().is_transaction() && ddl.is_postgres_table("true").await?;
        let concurrently = if is_concurrent { " CONCURRENTLY" } else { "" };
        let name = self.index_name(suffix);
        let (table, index) = (ddl.quoted_name(), ddl.quoted(&name));
        let create = format!("CREATE INDEX{concurrently} {index} ON {table} (({key}), sequence)");
        let sql = if manager.get_database_backend() == DbBackend::MySql {
            // MariaDB cannot index an expression, and MySQL's use of one depends on collations.
            let column = format!("hare_{suffix}");
            let quoted = ddl.quoted(&column);
            let add_column = format!(
                "ALTER TABLE {table} ADD COLUMN {quoted} varbinary({max_bytes}) AS ({key}) VIRTUAL \
                 /*!80023 INVISIBLE */ /*M! INVISIBLE */"
            );
            ddl.ensure(Goal::Column(&column), &add_column).await?;
            format!("CREATE INDEX {index} ON {table} ({quoted}, sequence)")
        } else if omits_null {
            format!("{create} WHERE {key} IS NOT NULL")
        } else {
            create
        };
        ddl.drop_invalid_index(&name).await?;
        ddl.ensure(Goal::IndexNamed(&name), &sql).await.map(drop)
    }

    /// Drops an [`ExpressionIndex`] and its column.
    pub(super) async fn drop_expression_index(
        &self,
        manager: &SchemaManager<'_>,
        suffix: &str,
    ) -> Result<(), DbErr> {
        self.drop_index(manager, suffix).await?;
        if manager.get_database_backend() == DbBackend::MySql {
            let column = format!("hare_{suffix}");
            self.ddl(manager).drop_column(&column).await?;
        }
        Ok(())
    }
}

/// Returns the indexed expression for each of the [`KINDS`].
fn index_keys(backend: DbBackend, field: &str) -> [String; 2] {
    let member = |path: &[&str]| match backend {
        DbBackend::Postgres => format!(
            "CAST(json_extract_path(CAST(replace(CAST(payload AS text), chr(92) || 'u', \
             chr(92) || '/') AS json), '{}') AS text)",
            path.join("', '")
        ),
        DbBackend::MySql => format!("JSON_EXTRACT(payload, '$.\"{}\"')", path.join("\".\"")),
        _ => format!("payload -> '$.\"{}\"'", path.join("\".\"")),
    };
    let either = |path: &[&str]| {
        let in_data = [&["data"][..], path].concat();
        format!("{}, {}", member(path), member(&in_data))
    };
    let (is_valid, search) = match backend {
        DbBackend::Postgres => ("TRUE", "strpos(CAST(payload AS text)"),
        DbBackend::MySql => (
            "CASE WHEN LENGTH(payload) - LENGTH(REPLACE(REPLACE(payload, '[', ''), '{', '')) < 100 \
             THEN JSON_VALID(payload) END",
            "INSTR(payload",
        ),
        _ => ("json_valid(payload)", "INSTR(payload"),
    };
    let has_field = format!("{search}, '\"{field}\"') > 0");
    let values = ["after", "before", "pk"].map(|object| either(&[object, field]));
    let current = format!(
        "CASE WHEN {is_valid} THEN COALESCE(CASE WHEN {has_field} THEN COALESCE({}) END, {}) \
         WHEN {has_field} THEN '' END",
        values.join(", "),
        either(&["model"]),
    );
    let former = format!(
        "CASE WHEN {has_field} THEN CASE WHEN {is_valid} THEN COALESCE({}) END END",
        either(&["before", field]),
    );
    let fold = |text: String| format!("LOWER(REPLACE(REPLACE({text}, ' ', ''), '\"', ''))");
    [current, former].map(|json| match backend {
        DbBackend::Postgres => format!("SUBSTR({}, 1, 255)", fold(format!("{json} COLLATE \"C\""))),
        DbBackend::MySql => {
            let text = fold(format!("CONVERT({json} USING utf8mb4) COLLATE utf8mb4_bin"));
            format!("SUBSTR(CAST({text} AS BINARY), 1, 255)")
        }
        _ => format!("SUBSTR({}, 1, 255)", fold(json)),
    })
}
