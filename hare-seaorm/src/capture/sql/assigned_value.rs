//! Recognizes assignments that cannot change their column, such as `SET id = id`.

use sea_orm::DbBackend;
use sea_orm::sea_query::{Expr, UpdateStatement};

use crate::capture::data::table_name::same_name;
use crate::sql::{Fragment, QualifiedName, Token, TokenCursor, Tokenizer};

/// Words that, without quotes, stand for a value even if a column has the same name.
const VALUE_KEYWORDS: &[&str] = &[
    "current_catalog",
    "current_date",
    "current_role",
    "current_schema",
    "current_time",
    "current_timestamp",
    "current_user",
    "default",
    "false",
    "localtime",
    "localtimestamp",
    "null",
    "session_user",
    "system_user",
    "true",
    "user",
    "utc_date",
    "utc_time",
    "utc_timestamp",
];

/// The value that an assignment gives its column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AssignedValue {
    /// The value that the column already has.
    Existing,
    /// That value converted to an integer, by MySQL's `LAST_INSERT_ID`.
    ExistingAsInteger,
    /// The column's value in the row that an upsert tried to insert.
    Proposed,
    Other,
}

impl AssignedValue {
    /// Classifies `column = expr` in a statement that writes `table`.
    pub(super) fn of(table: &[String], column: &str, expr: &str, backend: DbBackend) -> Self {
        let tokens: Vec<_> = Tokenizer::new(expr, backend).collect();
        let (value, reference) = match &tokens[..] {
            [
                function,
                Token::Symbol('('),
                argument @ ..,
                Token::Symbol(')'),
            ] if backend == DbBackend::MySql => {
                if function.is_keyword("values") {
                    (Self::Proposed, argument)
                } else if function.is_keyword("last_insert_id") {
                    // <https://dev.mysql.com/doc/refman/8.4/en/information-functions.html#function_last-insert-id>.
                    (Self::ExistingAsInteger, argument)
                } else {
                    return Self::Other;
                }
            }
            tokens => (Self::Existing, tokens),
        };
        match column_reference(reference, backend).as_deref() {
            Some([qualifier @ .., name]) if same_name(name, column, backend) => match qualifier {
                [row] if same_name(row, "excluded", backend) => Self::Proposed,
                _ if table.ends_with(qualifier) => value,
                _ => Self::Other,
            },
            _ => Self::Other,
        }
    }
}

/// Returns the name of the column that `tokens` consist of, or `None` for any other expression.
pub(super) fn column_reference(tokens: &[Token<'_>], backend: DbBackend) -> Option<QualifiedName> {
    let mut cursor = TokenCursor::new(tokens, backend);
    let may_be_string = backend == DbBackend::MySql && matches!(tokens, [Token::Quoted(_, '"')]);
    if may_be_string || (tokens.len() == 1 && cursor.is_at_any(VALUE_KEYWORDS)) {
        return None;
    }
    cursor.take_qualified_name().filter(|_| cursor.is_at_end())
}

/// Returns the name by which a statement refers to the table that follows `keyword`.
pub(crate) fn table_after(keyword: &str, sql: &str, backend: DbBackend) -> QualifiedName {
    let tokens: Vec<_> = Tokenizer::new(sql, backend).collect();
    let mut cursor = TokenCursor::new(&tokens, backend);
    cursor.skip_past(keyword);
    let mut name = cursor.take_qualified_name();
    if cursor.eat("as") {
        name = cursor.take_qualified_name();
    }
    name.unwrap_or_default()
}

/// Returns true if `statement` assigns `column` anything other than its own value.
pub(crate) fn may_change(statement: &UpdateStatement, column: &str, backend: DbBackend) -> bool {
    let is_own_value = |expr: &Expr| {
        if !matches!(expr, Expr::Column(_) | Expr::Custom(_)) {
            return false;
        }
        let table = table_after("update", Fragment::of(statement, backend).as_str(), backend);
        let expr = Fragment::of_expr(expr.clone(), backend);
        AssignedValue::of(&table, column, expr.as_str(), backend) == AssignedValue::Existing
    };
    let mut assignments = statement.get_values().iter();
    assignments.any(|(name, expr)| name.inner() == column && !is_own_value(expr))
}

#[cfg(test)]
mod tests {
    use sea_orm::sea_query::{IntoTableRef, Query};

    use super::AssignedValue::{Existing, Other, Proposed};
    use super::*;

    #[test]
    fn only_a_reference_to_the_same_column_is_recognized() {
        let table = ["s".to_owned(), "t".to_owned()];
        for (backend, expr, expected) in [
            (DbBackend::Postgres, r#""user""#, Existing),
            (DbBackend::Postgres, "s.t.user", Existing),
            (DbBackend::Postgres, "EXCLUDED.user", Proposed),
            (DbBackend::Postgres, "user", Other),
            (DbBackend::Postgres, r#""USER""#, Other),
            (DbBackend::Postgres, "other.t.user", Other),
            (DbBackend::Postgres, "t.user + 1", Other),
            (DbBackend::MySql, "VALUES(`user`)", Proposed),
            (DbBackend::MySql, "VALUES(`user`) + VALUES(`user`)", Other),
            (DbBackend::MySql, "lower(`user`)", Other),
            (DbBackend::MySql, r#""user""#, Other),
        ] {
            let value = AssignedValue::of(&table, "user", expr, backend);
            assert_eq!(value, expected, "{expr}");
        }
    }

    #[test]
    fn aliases_and_repeated_assignments_are_considered() {
        let mut update = Query::update();
        update.table("t".into_table_ref().alias("a")).from("t");
        update.value("id", Expr::col(("a", "id")));
        assert!(!may_change(&update, "id", DbBackend::Sqlite));
        update.value("id", Expr::col(("t", "id")));
        assert!(may_change(&update, "id", DbBackend::Sqlite));
    }
}
