//! Recognises the SQL that reads or sets a session's last id or row count.

use itertools::Itertools;
use sea_orm::DbBackend;

use crate::connection::identifier::backticked;
use crate::sql::{Token, TokenCursor, Tokenizer, starts_with_keyword};

pub(super) const WRITES: [&str; 3] = ["insert", "update", "delete"];

/// How some SQL uses the last id and row count.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LastResultUse {
    /// Whether it reads the id of an earlier statement.
    pub(crate) reads_id: bool,
    /// Whether it reads the id after one of its own statements, which probably sets it.
    pub(crate) may_read_id: bool,
    /// Whether it reads the row count of an earlier statement.
    pub(crate) reads_count: bool,
    /// Whether it may set the id explicitly, as MySQL's `LAST_INSERT_ID(expr)` does.
    pub(crate) sets_id: bool,
}

/// Returns the name of the function that returns the last id.
pub(super) fn id_function(backend: DbBackend) -> &'static str {
    match backend {
        DbBackend::MySql => "LAST_INSERT_ID",
        DbBackend::Postgres => "lastval",
        _ => "last_insert_rowid",
    }
}

/// Returns the name of the function that returns the last row count.
pub(super) fn count_function(backend: DbBackend) -> Option<&'static str> {
    match backend {
        DbBackend::MySql => Some("ROW_COUNT"),
        DbBackend::Postgres => None,
        _ => Some("changes"),
    }
}

impl LastResultUse {
    /// Returns the uses in `sql`, apart from reads of values that `sql` has already set itself.
    pub(crate) fn of(sql: &str, backend: DbBackend) -> Self {
        let mut uses = Self::default();
        let (id, count) = (id_function(backend), count_function(backend));
        let has_variable = backend == DbBackend::MySql && sql.contains("@@");
        let names = [Some(id), count, has_variable.then_some("identity")];
        if !contains_any(sql, names.into_iter().flatten()) {
            return uses;
        }
        let tokens: Vec<Token<'_>> = Tokenizer::new(sql, backend).collect();
        // The definition of a routine calls nothing yet.
        let definitions = ["trigger", "view", "function", "procedure"];
        if starts_with_keyword(sql, "create")
            && (tokens.iter().take(4)).any(|token| token.is_any_keyword(&definitions))
        {
            return uses;
        }
        let (mut has_earlier_count, mut may_insert, mut may_write) = (true, false, false);
        for (index, token) in tokens.iter().enumerate() {
            let next = &tokens[index + 1..];
            let has_no_arguments = next.starts_with(&[Token::Symbol('('), Token::Symbol(')')]);
            let calls = |name| token.is_keyword(name) && has_no_arguments;
            if calls(id) || (has_variable && is_id_variable(&tokens[index..])) {
                uses.reads_id = true;
            } else if count.is_some_and(calls) {
                uses.reads_count |= has_earlier_count;
            } else if token.is_keyword(id) {
                uses.sets_id = true;
            } else if token.is_any_keyword(&["insert", "replace", "call"]) {
                // Two of these are also string functions.
                may_insert |= next.first() != Some(&Token::Symbol('('));
            } else if token.is_any_keyword(&WRITES) {
                may_write = true;
            } else if *token == Token::Symbol(';') && !may_insert && !uses.sets_id {
                has_earlier_count &= backend == DbBackend::Sqlite && !may_write;
            } else if *token == Token::Symbol(';')
                || token.is_keyword("nextval")
                || (may_insert && token.is_keyword("returning"))
            {
                uses.may_read_id = next.iter().any(|token| token.is_keyword(id));
                break;
            }
        }
        uses
    }
}

/// Returns true if `tokens` start with one of MySQL's variables for the last id.
fn is_id_variable(tokens: &[Token<'_>]) -> bool {
    match tokens.strip_prefix(&[Token::Symbol('@'); 2]) {
        Some([_, Token::Symbol('.'), name, ..] | [name, ..]) => {
            name.is_any_keyword(&["last_insert_id", "identity"])
        }
        _ => false,
    }
}

/// The table and the columns of an insert that adds each row that it reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct InsertTarget {
    /// The quoted name.
    pub(super) table: String,
    /// Empty if the insert lists none.
    columns: Vec<String>,
}

impl InsertTarget {
    /// Returns `None` unless `sql` is one insert that cannot update a row instead.
    pub(super) fn of(sql: &str, backend: DbBackend) -> Option<Self> {
        if !is_one(sql, &["insert"]) || contains_any(sql, ["conflict", "duplicate"]) {
            return None;
        }
        let is_head = |token: &Token<'_>| !token.is_any_keyword(&["values", "value", "select"]);
        let tokens = Vec::from_iter(Tokenizer::new(sql, backend).take_while(is_head));
        let mut cursor = TokenCursor::new(&tokens, backend);
        cursor.skip_past("into");
        let quote = |part: &String| match backend {
            DbBackend::Postgres => format!("\"{}\"", part.replace('"', "\"\"")),
            _ => backticked(part),
        };
        let table = cursor.take_qualified_name()?.iter().map(quote).join(".");
        let mut columns = Vec::new();
        if cursor.remaining().first() == Some(&Token::Symbol('(')) {
            let list = cursor.take_first_list().into_iter();
            columns.extend(list.filter_map(|mut item| item.take_qualified_name()?.pop()));
        }
        Some(Self { table, columns })
    }

    /// Returns true if the insert certainly gives no value for `column`.
    pub(super) fn omits(&self, column: &str) -> bool {
        let is_column = |name: &String| name.to_lowercase() == column.to_lowercase();
        !self.columns.is_empty() && !self.columns.iter().any(is_column)
    }
}

/// Returns true if `sql` has a write on SQLite that one of `keywords` introduces.
pub(super) fn writes_on_sqlite(sql: &str, keywords: &[&str]) -> bool {
    // Enough for `INSERT OR IGNORE INTO`. A bulk write can have many more.
    let max_tokens = if is_one(sql, &WRITES) { 4 } else { usize::MAX };
    let mut tokens = Tokenizer::new(sql, DbBackend::Sqlite).take(max_tokens);
    !is_one(sql, &["select", "savepoint", "release", "rollback"])
        && tokens.any(|token| token.is_any_keyword(keywords))
}

/// Returns true if `sql` is certainly one statement, and starts with one of `keywords`.
pub(super) fn is_one(sql: &str, keywords: &[&str]) -> bool {
    let starts_with = |keyword: &&str| starts_with_keyword(sql, keyword);
    keywords.iter().any(starts_with) && !sql.trim_end().trim_end_matches(';').contains(';')
}

/// Returns true if `text` contains one of `words` in any case. This is much cheaper than tokenizing
/// `text`.
fn contains_any<'w>(text: &str, words: impl IntoIterator<Item = &'w str>) -> bool {
    let text = text.to_ascii_lowercase();
    (words.into_iter()).any(|word| text.contains(&word.to_ascii_lowercase()))
}

#[cfg(test)]
mod tests {
    use sea_orm::DatabaseBackend::{MySql, Postgres, Sqlite};

    use super::*;

    #[test]
    fn an_insert_omits_only_the_columns_that_its_list_lacks() {
        for (sql, omits) in [
            ("INSERT INTO a.t (n, m) VALUES (1, 2);", Some(true)),
            ("INSERT INTO a.t (n, `ID`) VALUES (1, 2)", Some(false)),
            ("INSERT INTO a.t VALUES (1, 2)", Some(false)),
            ("INSERT INTO a.t SET id = abs(n)", Some(false)),
            ("INSERT INTO a.t (SELECT n FROM u)", Some(false)),
            ("INSERT INTO a.t (n) VALUES (1) ON DUPLICATE KEY", None),
        ] {
            let target = InsertTarget::of(sql, MySql);
            assert_eq!(target.as_ref().map(|t| t.omits("id")), omits, "{sql}");
            assert!(target.is_none_or(|target| target.table == "`a`.`t`"));
        }
    }

    #[test]
    fn only_the_results_of_earlier_statements_count() {
        for (backend, sql, id, count) in [
            (MySql, "SELECT last_insert_id ( ), ROW_COUNT()", true, true),
            (MySql, "SELECT @@session.identity", true, false),
            (MySql, "SELECT @last_insert_id, 'ROW_COUNT()'", false, false),
            (MySql, "UPDATE t SET n = LAST_INSERT_ID(n+1)", false, false),
            (MySql, "DO 1; DO LAST_INSERT_ID(), ROW_COUNT()", true, false),
            (MySql, "CALL add(); DO LAST_INSERT_ID()", false, false),
            (Postgres, "INSERT INTO t VALUES (lastval())", true, false),
            (Postgres, "SELECT nextval('s'), lastval()", false, false),
            (Postgres, "INSERT INTO t RETURNING lastval()", false, false),
            (MySql, "DO replace(a); DO LAST_INSERT_ID()", true, false),
            (Sqlite, "SELECT 1; SELECT changes()", false, true),
            (Sqlite, "DELETE FROM t; SELECT changes()", false, false),
            (Sqlite, "CREATE VIEW v AS SELECT changes()", false, false),
            (Sqlite, "SELECT changes FROM t -- changes()", false, false),
            (Sqlite, "SELECT changes(), last_insert_rowid()", true, true),
        ] {
            let uses = LastResultUse::of(sql, backend);
            assert_eq!((uses.reads_id, uses.reads_count), (id, count), "{sql}");
        }
    }
}
