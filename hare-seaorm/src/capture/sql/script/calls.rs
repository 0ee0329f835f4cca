//! Finds the routines that a statement calls.

use sea_orm::DbBackend;

use crate::capture::data::TableName;
use crate::capture::sql::volatility::Volatility;
use crate::capture::sql::written_table::to_table_name;
use crate::sql::{Token, TokenCursor};

/// Built-in functions that applications often select alone, and that [`Volatility`] does not know.
#[rustfmt::skip]
const SESSION_FUNCTIONS: &[&str] = &[
    "clock_timestamp", "connection_id", "current_database", "current_role", "current_schema",
    "current_setting", "current_user", "currval", "database", "found_rows", "hashtext",
    "is_free_lock", "is_used_lock", "last_insert_id", "lastval", "release_all_locks",
    "release_lock", "row_count", "schema", "session_user", "set_config", "setval", "sleep",
    "txid_current", "user", "version",
];

/// A routine that a statement may call.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Call {
    /// The target of a `CALL`.
    Procedure(TableName),
    /// A name that need not be a routine of the application, such as one before a parenthesis.
    Possible(TableName),
}

impl Call {
    pub(crate) fn name(&self) -> &TableName {
        match self {
            Self::Procedure(name) | Self::Possible(name) => name,
        }
    }
}

/// Returns true for a statement that evaluates expressions without reading a table, such as
/// `SELECT f(1)` or `SELECT * FROM f(1)`. That is how an application runs a function that writes.
pub(super) fn is_only_a_call(mut cursor: TokenCursor<'_, '_>) -> bool {
    let heads: &[&str] = match cursor.backend() {
        DbBackend::Postgres => &["select"],
        DbBackend::MySql => &["select", "do", "set"],
        _ => &[],
    };
    if !cursor.is_at_any(heads) {
        return false;
    }
    !cursor.skip_past("from")
        || cursor.is_at("dual")
        || (cursor.take_qualified_name().is_some() && cursor.take_parenthesized().is_some())
}

/// Returns the names that precede a parenthesis, except those of well-known built-in functions.
pub(super) fn functions(tokens: &[Token<'_>], backend: DbBackend) -> Vec<TableName> {
    let mut names = Vec::new();
    for (index, pair) in tokens.windows(2).enumerate() {
        if pair[1] != Token::Symbol('(') || backend == DbBackend::Sqlite {
            continue;
        }
        let is_qualified = index >= 2 && tokens[index - 1] == Token::Symbol('.');
        let is_built_in = Volatility::of(pair.iter().copied(), backend) != Volatility::Unknown
            || pair[0].is_any_keyword(SESSION_FUNCTIONS)
            || matches!(pair[0], Token::Word(word) if word.starts_with("pg_"));
        let start = if is_qualified { index - 2 } else { index };
        // As in `GRANT EXECUTE ON FUNCTION f()`.
        let is_signature = (tokens[..start].last())
            .is_some_and(|it| it.is_any_keyword(&["function", "procedure", "routine", "exists"]));
        if (is_qualified || !is_built_in) && !is_signature {
            let name = TokenCursor::new(&tokens[start..=index], backend).take_qualified_name();
            names.extend(name.map(to_table_name));
        }
    }
    names
}
