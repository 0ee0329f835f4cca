//! Quotes identifiers and literals for PostgreSQL.

use sea_orm::DbBackend;
use sea_orm::sea_query::{Expr, Query, QueryBuilder};

use crate::capture::data::AnyEntity;
use crate::store::sql::table;

/// The length in bytes beyond which PostgreSQL truncates an identifier
/// (<https://www.postgresql.org/docs/current/limits.html>).
pub(crate) const MAX_IDENTIFIER_LEN: usize = 63;

/// Returns `name` in double quotes, with any double quote in it escaped.
pub(crate) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Returns the quoted name of the entity's table, including its schema if it declares one.
pub(crate) fn quoted_table(entity: &AnyEntity) -> String {
    table::quoted(DbBackend::Postgres, entity.table_ref.clone())
}

/// Returns `text` as a string literal that does not depend on `standard_conforming_strings`.
pub(crate) fn literal(text: &str) -> String {
    let prefix = if text.contains('\\') { "E" } else { "" };
    let escaped = text.replace('\\', "\\\\").replace('\'', "''");
    format!("{prefix}'{escaped}'")
}

/// Returns an expression for the OID of the entity's table.
pub(crate) fn regclass(entity: &AnyEntity) -> String {
    format!("to_regclass({})", literal(&quoted_table(entity)))
}

/// Returns the text of `expr`, with its values as literals.
pub(crate) fn expr_text(expr: Expr, builder: impl QueryBuilder) -> String {
    let mut select = Query::select().expr(expr).to_string(builder);
    select.split_off("SELECT ".len())
}
