//! Builds statements that use a bound value more than once on SQLite.
//!
//! SeaORM formats a statement by replacing each `?` with the next value, and panics if there is
//! none. It does so for every statement under its `debug-print` feature, and applications do so in
//! metric callbacks. A statement must therefore not reach SeaORM with numbered placeholders.
//!
//! The test pools format every statement (`tests/support/formatting.rs`).

use sea_orm::{DbBackend, Statement, Value};

use crate::sql::{Token, Tokenizer};

/// Like [`Statement::from_sql_and_values`]. On SQLite, it replaces each `?N` with `?` and binds the
/// `N`th of `values` there. A statement with a bare `?`, or without any `?N`, stays unchanged.
pub(crate) fn numbered_statement(backend: DbBackend, sql: &str, values: &[Value]) -> Statement {
    let expanded = (backend == DbBackend::Sqlite).then(|| expand(sql, values));
    expanded
        .flatten()
        .unwrap_or_else(|| Statement::from_sql_and_values(backend, sql, values.to_vec()))
}

fn expand(sql: &str, values: &[Value]) -> Option<Statement> {
    let backend = DbBackend::Sqlite;
    let (mut text, mut bound, mut copied) = (String::new(), Vec::new(), 0);
    let mut tokens = Tokenizer::new(sql, backend);
    while let Some((token, span)) = tokens.next_with_span() {
        if token == Token::Symbol('?') {
            let number: usize = sql[span.start + 1..span.end].parse().ok()?;
            bound.push(values.get(number.checked_sub(1)?)?.clone());
            text.push_str(&sql[copied..=span.start]);
            copied = span.end;
        }
    }
    text.push_str(&sql[copied..]);
    (!bound.is_empty()).then(|| Statement::from_sql_and_values(backend, text, bound))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_use_of_a_value_is_bound_and_quoted_text_is_unchanged() {
        let sql = r#"SELECT ?2, '?1', ?1 FROM "a?1".t WHERE b = ?2"#;
        let statement = numbered_statement(DbBackend::Sqlite, sql, &[10.into(), 20.into()]);
        assert_eq!(
            statement.to_string(),
            r#"SELECT 20, '?1', 10 FROM "a?1".t WHERE b = 20"#
        );
    }

    #[test]
    fn other_placeholders_keep_their_values() {
        for sql in ["SELECT ?", "SELECT $1"] {
            assert_eq!(
                numbered_statement(DbBackend::Sqlite, sql, &[10.into()]),
                Statement::from_sql_and_values(DbBackend::Sqlite, sql, [10.into()])
            );
        }
    }
}
