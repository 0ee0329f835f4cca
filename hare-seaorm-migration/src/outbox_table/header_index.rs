//! The index with which `history::with_header` finds events.
//!
//! Invariant: the expressions and the column's name are those of `store/history/header.rs` in
//! `hare-seaorm`, which explains them, and they never change. Tested in `tests/history/headers.rs`.

use sea_orm_migration::prelude::*;
use sea_orm_migration::sea_orm::DbBackend;

use super::OutboxTable;
use super::parent_index::ExpressionIndex;

impl OutboxTable {
    /// Creates an index with which `history::with_header` finds the header `name` without a scan.
    ///
    /// The name is case-sensitive, and the index covers the stored events. Call this for
    /// `hare_history` and for each large outbox. To speed up `history::with_transaction_id`, index
    /// `hare-outbox-transaction-id`.
    ///
    /// The index makes inserts slightly more expensive, but rejects no value. It holds a value's
    /// first 128 characters, and a search also reads the other events whose values start alike.
    /// Except on PostgreSQL, the indexed part ends at an object's first `}`, or at the first comma
    /// of another value.
    ///
    /// On MariaDB and MySQL, the index is on a virtual column, which is invisible except before
    /// MySQL 8.0.23. While it exists, MariaDB cannot add a stored column to the table instantly. It
    /// rebuilds the table, and version 10.11 blocks writers meanwhile. To avoid that, call
    /// [`drop_header_index`](Self::drop_header_index) first.
    ///
    /// Building the index scans the whole table. MariaDB and MySQL allow writes meanwhile, and
    /// SQLite blocks them. On PostgreSQL, run the migration outside a transaction (return
    /// `Some(false)` from `use_transaction`). The index is then built with `CONCURRENTLY`, unless
    /// the table is partitioned.
    ///
    /// # Errors
    ///
    /// Returns [`DbErr::Migration`] if `name` is empty or has a control character, or if a
    /// PostgreSQL database's encoding is not UTF-8. Returns the database error if a statement
    /// fails.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the database may still complete the statement. It is safe to call
    /// this method again.
    #[doc(alias = "with_header", alias = "request id")]
    pub async fn index_header(&self, manager: &SchemaManager<'_>, name: &str) -> Result<(), DbErr> {
        let backend = manager.get_database_backend();
        self.validate_for_index_header(backend, name)?;
        if backend == DbBackend::Postgres {
            // With another encoding, an escape such as `\u4e2d` in any header would fail the write.
            let sql = "SELECT 1 WHERE pg_catalog.getdatabaseencoding() = 'UTF8'";
            if self.ddl(manager).query_catalog(sql, &[]).await?.is_empty() {
                let problem = "cannot index a header: the database's encoding must be UTF8";
                return Err(DbErr::Migration(problem.to_owned()));
            }
        }
        let index = ExpressionIndex {
            suffix: &suffix(name),
            key: &index_key(backend, name),
            max_bytes: 512,
            omits_null: true,
        };
        self.create_expression_index(manager, index).await
    }

    /// Drops the index and the column that [`index_header`](Self::index_header) creates.
    ///
    /// # Errors
    ///
    /// Returns [`DbErr::Migration`] if `name` is empty or has a control character. Returns the
    /// database error if a statement fails.
    ///
    /// # Cancel safety
    ///
    /// The same as for `index_header`.
    pub async fn drop_header_index(
        &self,
        manager: &SchemaManager<'_>,
        name: &str,
    ) -> Result<(), DbErr> {
        self.validate_for_index_header(manager.get_database_backend(), name)?;
        self.drop_expression_index(manager, &suffix(name)).await
    }
}

/// Returns `header_` and the 64-bit FNV-1a hash of `name`. An identifier could not hold every name,
/// and would ignore its case.
fn suffix(name: &str) -> String {
    let hash = name.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    format!("header_{hash:016x}")
}

/// Returns the indexed expression. `name` must have no control characters.
fn index_key(backend: DbBackend, name: &str) -> String {
    let escaped = name.replace('\\', r"\\");
    if backend == DbBackend::Postgres {
        let name = escaped.replace('\'', "''");
        let pattern = r"E'(\\\\\\\\|\\\\ud[89ab]..\\\\ud[c-f]..)|\\\\u(?:0000|d[89a-f]..)'";
        let text = "CAST(headers AS text)";
        return format!(
            "left(COALESCE(CAST(CASE WHEN strpos({text}, chr(92)) = 0 THEN {text} \
             ELSE regexp_replace({text} COLLATE \"C\", {pattern}, E'\\\\1', 'gi') END AS json) \
             ->> E'{name}', CASE WHEN strpos({text}, 'null') > 0 THEN 'null' END), \
             128) COLLATE \"C\""
        );
    }
    let member = format!("\"{}\":", escaped.replace('"', "\\\""));
    let (headers, literal, length) = if backend == DbBackend::MySql {
        // A hexadecimal literal depends neither on `sql_mode` nor on the connection's charset.
        let digits = Vec::from_iter(member.bytes().map(|byte| format!("{byte:02x}"))).concat();
        let headers = "CAST(CONVERT(headers USING utf8mb4) AS BINARY)";
        (headers, format!("X'{digits}'"), member.len())
    } else {
        let literal = format!("'{}'", member.replace('\'', "''"));
        ("headers", literal, member.chars().count())
    };
    let at = format!("INSTR({headers}, {literal})");
    let rest = format!("SUBSTR({headers}, {at} + {length})");
    let end = format!("CASE SUBSTR({rest}, 1, 1) WHEN '{{' THEN '}}' ELSE ',' END");
    let value = if backend == DbBackend::MySql {
        let cut = format!("SUBSTRING_INDEX(SUBSTRING_INDEX({rest}, '}}', 1), {end}, 1)");
        let remove = |text, byte| format!("REPLACE({text}, X'{byte:02x}', '')");
        let compact = [9, 10, 13, 32].into_iter().fold(cut, remove);
        format!("CAST(SUBSTR(CONVERT({compact} USING utf8mb4), 1, 128) AS BINARY)")
    } else {
        let cut = format!(
            "SUBSTR({rest}, 1, MIN(INSTR({rest} || '}}', '}}'), INSTR({rest} || {end}, {end})) - 1)"
        );
        let remove = |text, byte| format!("REPLACE({text}, char({byte}), '')");
        let compact = [9, 10, 13, 32].into_iter().fold(cut, remove);
        format!("SUBSTR({compact}, 1, 128)")
    };
    format!(
        "CASE WHEN {at} > 0 THEN CASE WHEN INSTR(SUBSTR({headers}, {at} + 1), {literal}) > 0 \
         THEN '*' ELSE {value} END END"
    )
}
