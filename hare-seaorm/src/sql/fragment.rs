//! SQL text with its bound parameters, in a form that can be split and joined.
//!
//! A position in the text is *top-level* if it is outside all quotes, comments, parentheses and
//! square brackets. Keywords and commas are only recognised at the top level, so those in a string
//! literal or a subquery are ignored.

use std::fmt::{self, Write};

use itertools::Itertools;
use sea_orm::sea_query::{
    Expr, MysqlQueryBuilder, PostgresQueryBuilder, Query, QueryBuilder, QueryStatementWriter,
    ReturningClause, SqlWriter, SqliteQueryBuilder,
};
use sea_orm::{DbBackend, Statement, Value};

use super::tokens::{Token, Tokenizer, top_level_offsets};

/// Marks the position of a bound parameter in the text of a [`Fragment`].
///
/// NUL is used because SQL text does not contain it: PostgreSQL rejects it even inside a literal.
pub(crate) const PARAMETER_MARKER: char = '\u{0}';

/// A statement or a part of one, with its bound parameters.
///
/// Placeholders are only numbered when the fragment is converted to a statement or an expression,
/// so fragments can be split and joined freely.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Fragment {
    /// The SQL, with one [`PARAMETER_MARKER`] for each element of `parameters`.
    text: String,
    parameters: Vec<Value>,
    /// The database whose syntax for quotes and comments applies to `text`. `None` selects
    /// PostgreSQL's syntax, which also suits the SQL that this library writes by hand.
    dialect: Option<DbBackend>,
}

impl Fragment {
    /// Renders a sea-query statement for `backend`.
    pub(crate) fn of<S: QueryStatementWriter>(statement: &S, backend: DbBackend) -> Self {
        let mut rendered = Self::default();
        match backend {
            DbBackend::Postgres => {
                statement.build_collect_into(PostgresQueryBuilder, &mut rendered)
            }
            DbBackend::MySql => statement.build_collect_into(MysqlQueryBuilder, &mut rendered),
            _ => statement.build_collect_into(SqliteQueryBuilder, &mut rendered),
        }
        // `dialect` selects the quoting rules for splitting the text later. It is normally
        // `backend`, with one exception. By default, MySQL treats a backslash as an escape, so a
        // literal such as `'C:\'` never ends. SQL with such a literal must be meant for a session
        // with `NO_BACKSLASH_ESCAPES`, where strings end as in PostgreSQL. Leave `dialect` as
        // `None` in that case, which selects PostgreSQL's rules.
        let needs_postgres_syntax = backend == DbBackend::MySql
            && rendered.text.contains('\\')
            && !ends_at_top_level(&rendered.text, backend);
        if !needs_postgres_syntax {
            rendered.dialect = Some(backend);
        }
        rendered
    }

    /// Renders an expression for `backend`.
    pub(crate) fn of_expr(expr: Expr, backend: DbBackend) -> Self {
        Self::of(Query::select().expr(expr), backend).after_keyword("SELECT")
    }

    /// Renders a `RETURNING` clause, including the keyword. The result is empty on MySQL.
    pub(crate) fn of_returning(clause: ReturningClause, backend: DbBackend) -> Self {
        Self::of(Query::delete().returning(clause), backend).after_keyword("DELETE")
    }

    /// Creates a fragment without parameters.
    ///
    /// `text` is not escaped. Pass only SQL written in this crate, and identifiers and literals
    /// that are already quoted.
    ///
    /// A NUL, which an invalid table name can contain, is replaced with U+FFFD. It would otherwise
    /// count as a parameter and renumber the later ones.
    pub(crate) fn text(text: impl Into<String>) -> Self {
        let mut text = text.into();
        if text.contains(PARAMETER_MARKER) {
            text = text.replace(PARAMETER_MARKER, "\u{fffd}");
        }
        Self::from_parts(text, Vec::new())
    }

    /// Creates a fragment that consists of one parameter.
    pub(crate) fn value(value: impl Into<Value>) -> Self {
        Self::from_parts(PARAMETER_MARKER.to_string(), vec![value.into()])
    }

    /// Returns a comma-separated list of parameters.
    pub(crate) fn list(values: impl IntoIterator<Item = impl Into<Value>>) -> Self {
        Self::joined(", ", values.into_iter().map(Self::value))
    }

    /// Concatenates `parts` with the SQL text `separator` between them.
    pub(crate) fn joined(separator: &str, parts: impl IntoIterator<Item = Self>) -> Self {
        let mut output = Self::default();
        for (index, part) in parts.into_iter().enumerate() {
            if index > 0 {
                output.push(separator);
            }
            output.append(part);
        }
        output
    }

    /// Creates a fragment from text that has one [`PARAMETER_MARKER`] for each of `parameters`.
    pub(crate) fn from_parts(text: String, parameters: Vec<Value>) -> Self {
        Self {
            text,
            parameters,
            dialect: None,
        }
    }

    /// Returns the text, which has a [`PARAMETER_MARKER`] in place of each parameter.
    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }

    pub(crate) fn parameters(&self) -> &[Value] {
        &self.parameters
    }

    /// Returns true if the text is empty or only whitespace.
    pub(crate) fn is_empty(&self) -> bool {
        self.text.trim().is_empty()
    }

    /// Returns true if the fragment is the keyword `NULL`, or a single parameter that is null.
    pub(crate) fn is_null(&self) -> bool {
        self.text.trim().eq_ignore_ascii_case("null")
            || self
                .as_value()
                .is_some_and(|value| *value == value.as_null())
    }

    /// Returns true if `keyword` occurs at the top level. Pass it in upper case, as sea-query
    /// renders it.
    pub(crate) fn has_keyword(&self, keyword: &str) -> bool {
        // Most statements do not contain the keyword at all, and need not be tokenized.
        self.text.contains(keyword) && self.find_keyword(&[keyword]) < self.text.len()
    }

    /// Returns the bound value if the fragment is a single parameter and nothing else.
    pub(crate) fn as_value(&self) -> Option<&Value> {
        if self.text.trim().chars().eq([PARAMETER_MARKER]) {
            self.parameters.first()
        } else {
            None
        }
    }

    /// Returns the [text](Self::as_str) and the parameters.
    pub(crate) fn into_parts(self) -> (String, Vec<Value>) {
        (self.text, self.parameters)
    }

    /// Converts the fragment to an expression for use in another statement.
    pub(crate) fn into_expr(self, backend: DbBackend) -> Expr {
        let text = self.with_placeholders(backend, 0);
        if self.parameters.is_empty() {
            return Expr::cust(text);
        }
        if !self.text.contains(['?', '$', '\'', '[', '#', '-', '/']) {
            return Expr::cust_with_values(text, self.parameters);
        }
        // sea-query would search the text for placeholders, with its own rules for quotes and
        // comments. Pass the text as opaque operands instead.
        let texts = self
            .text
            .split(PARAMETER_MARKER)
            .map(|text| Expr::cust(text.to_owned()));
        let operands = texts
            .interleave(self.parameters.into_iter().map(Expr::val))
            .collect_vec();
        let markers = std::iter::repeat_n(PARAMETER_MARKER, operands.len()).join(" ");
        let template = Self::from_parts(markers, Vec::new()).with_placeholders(backend, 0);
        Expr::cust_with_exprs(template, operands)
    }

    /// Converts the fragment to a statement that can be executed.
    pub(crate) fn into_statement(self, backend: DbBackend) -> Statement {
        Statement::from_sql_and_values(backend, self.with_placeholders(backend, 0), self.parameters)
    }

    /// Like [`into_statement`](Self::into_statement), for PostgreSQL text that already has the
    /// placeholders of the `first` values.
    pub(crate) fn into_statement_after(self, backend: DbBackend, first: Vec<Value>) -> Statement {
        let sql = self.with_placeholders(backend, first.len());
        Statement::from_sql_and_values(backend, sql, first.into_iter().chain(self.parameters))
    }

    /// Returns the text with a placeholder for each parameter: `$n` on PostgreSQL, `?` elsewhere.
    ///
    /// `offset` is the number of parameters that precede the fragment in its statement, so the
    /// numbering starts at `offset + 1`.
    pub(crate) fn with_placeholders(&self, backend: DbBackend, offset: usize) -> String {
        let mut text = String::with_capacity(self.text.len() + 2 * self.parameters.len());
        for (number, part) in self.text.split(PARAMETER_MARKER).enumerate() {
            if number > 0 && backend == DbBackend::Postgres {
                // Writing to a `String` cannot fail.
                let _ = write!(text, "${}", offset + number);
            } else if number > 0 {
                text.push('?');
            }
            text.push_str(part);
        }
        text
    }

    /// Appends text that has no parameters.
    pub(crate) fn push(&mut self, text: &str) {
        self.text.push_str(text);
    }

    /// Appends the text and the parameters of `other`.
    pub(crate) fn append(&mut self, other: Self) {
        self.text.push_str(&other.text);
        self.parameters.extend(other.parameters);
    }

    /// Like [`append`](Self::append), for a borrowed fragment.
    pub(crate) fn append_copy(&mut self, other: &Self) {
        self.text.push_str(&other.text);
        self.parameters.extend_from_slice(&other.parameters);
    }

    /// Appends one parameter.
    pub(crate) fn push_value(&mut self, value: Value) {
        self.text.push(PARAMETER_MARKER);
        self.parameters.push(value);
    }

    /// Returns the concatenation of this fragment and `other`.
    pub(crate) fn followed_by(mut self, other: Self) -> Self {
        self.append(other);
        self
    }

    /// Wraps the fragment in parentheses.
    pub(crate) fn parenthesized(mut self) -> Self {
        self.text.insert(0, '(');
        self.text.push(')');
        self
    }

    /// Removes a leading `(` and a trailing `)`, and any whitespace outside them. Returns `None` if
    /// either is missing.
    pub(crate) fn strip_parentheses(self) -> Option<Self> {
        let inner = self.text.trim().strip_prefix('(')?.strip_suffix(')')?;
        let text = inner.to_owned();
        Some(Self { text, ..self })
    }

    /// Removes trailing spaces. A newline stays, because it may end a comment.
    pub(crate) fn trim_end(mut self) -> Self {
        self.text.truncate(self.text.trim_end_matches(' ').len());
        self
    }

    /// Appends a space and `clause`, unless that is empty.
    pub(crate) fn with_clause(mut self, clause: Self) -> Self {
        if !clause.is_empty() {
            self.push(" ");
            self.append(clause);
        }
        self
    }

    /// Inserts each text at its byte offset.
    pub(crate) fn with_insertions(mut self, mut insertions: Vec<(usize, &str)>) -> Self {
        insertions.sort_unstable();
        for (offset, text) in insertions.into_iter().rev() {
            self.text.insert_str(offset, text);
        }
        self
    }

    /// Removes `keyword`, with which the fragment starts, and the whitespace after it.
    pub(crate) fn after_keyword(mut self, keyword: &str) -> Self {
        let rest = self.text[keyword.len()..].trim_start();
        self.text.drain(..self.text.len() - rest.len());
        self
    }

    /// Prepares a whole statement for further clauses: ends a trailing line comment, and removes a
    /// final semicolon.
    ///
    /// # Errors
    /// Returns the reason and the fix if no clause can be added.
    pub(crate) fn make_extensible(&mut self) -> Result<(), &'static str> {
        if !["--", "/*", "#", ";"]
            .iter()
            .any(|mark| self.text.contains(mark))
        {
            return Ok(());
        }
        let is_parameter = |token: &Token<'_>| *token == Token::Symbol(PARAMETER_MARKER);
        if self.tokens().filter(is_parameter).count() < self.parameters.len()
            || !ends_at_top_level(&self.text, self.dialect())
        {
            return Err(
                "a comment hides the rest of the statement, or a bracket or quote is not \
                closed; end a line comment with a newline",
            );
        }
        let suffixes = self.top_level_suffixes();
        let tail = suffixes
            .skip_while(|(_, text)| !text.starts_with(';'))
            .collect_vec();
        match tail[..] {
            [] => self.text.push('\n'),
            [(semicolon, _)] => self.text.truncate(semicolon),
            _ => return Err("it continues after a semicolon; run each statement separately"),
        }
        Ok(())
    }

    /// Removes and returns the `RETURNING` clause that sea-query has rendered, which may be empty.
    pub(crate) fn split_off_returning(&mut self) -> Self {
        if !self.text.contains("RETURNING") {
            return Self::default();
        }
        let ends = [self.find_keyword(&["RETURNING"]), self.text.len()];
        let [body, returning] = std::mem::take(self).split_at_offsets(ends);
        *self = body;
        returning
    }

    /// Returns the rest of the fragment after `prefix`, or `None` if it does not start with
    /// `prefix`. The prefix must not contain a parameter.
    pub(crate) fn strip_prefix(&self, prefix: &str) -> Option<Self> {
        Some(self.subfragment(self.text.strip_prefix(prefix)?, self.parameters.clone()))
    }

    /// Splits the fragment into consecutive parts that end at these byte offsets, and
    /// [trims](Self::trim_end) each.
    pub(crate) fn split_at_offsets<const N: usize>(mut self, ends: [usize; N]) -> [Self; N] {
        let mut parameters = std::mem::take(&mut self.parameters).into_iter();
        let mut start = 0;
        ends.map(|end| {
            let text = &self.text[std::mem::replace(&mut start, end)..end];
            let markers = text.matches(PARAMETER_MARKER).count();
            self.subfragment(text, parameters.by_ref().take(markers).collect())
                .trim_end()
        })
    }

    /// Splits the fragment at a byte offset. Each half keeps the parameters that occur in its text.
    pub(crate) fn split_at(&self, offset: usize) -> (Self, Self) {
        let (head, tail) = self.text.split_at(offset);
        let markers_in_head = head.matches(PARAMETER_MARKER).count();
        let (head_parameters, tail_parameters) = self
            .parameters
            .split_at(markers_in_head.min(self.parameters.len()));
        (
            self.subfragment(head, head_parameters.to_vec()),
            self.subfragment(tail, tail_parameters.to_vec()),
        )
    }

    /// Splits the fragment before the first top-level occurrence of any of `keywords`.
    ///
    /// The second half starts with the keyword. It is empty if no keyword occurs.
    pub(crate) fn split_at_keyword(&self, keywords: &[&str]) -> (Self, Self) {
        self.split_at(self.find_keyword(keywords))
    }

    /// Returns the offset of the first of `keywords` at the top level, or the length of the text.
    fn find_keyword(&self, keywords: &[&str]) -> usize {
        let found = self.top_level_suffixes().find(|(offset, suffix)| {
            // A name such as `t.limit` or `@limit` does not match.
            !self.text[..*offset].ends_with(['.', '@'])
                && keywords
                    .iter()
                    .any(|keyword| starts_with_keyword(suffix, keyword))
        });
        found.map_or(self.text.len(), |(offset, _)| offset)
    }

    /// Splits the fragment at every top-level comma. The parts keep their whitespace.
    pub(crate) fn split_at_commas(mut self) -> Vec<Self> {
        let mut parameters = std::mem::take(&mut self.parameters).into_iter();
        let comma_offsets = self
            .top_level_suffixes()
            .filter(|(_, suffix)| suffix.starts_with(','))
            .map(|(offset, _)| offset);
        let mut parts = Vec::new();
        let mut start = 0;
        for end in comma_offsets.chain([self.text.len()]) {
            let text = &self.text[start..end];
            let markers = text.matches(PARAMETER_MARKER).count();
            parts.push(self.subfragment(text, parameters.by_ref().take(markers).collect()));
            start = end + 1;
        }
        parts
    }

    /// Returns the byte offset of each top-level token, with the text from that offset to the end.
    /// The outermost brackets count as top-level tokens.
    pub(crate) fn top_level_suffixes(&self) -> impl Iterator<Item = (usize, &str)> {
        top_level_offsets(&self.text, self.dialect()).map(|offset| (offset, &self.text[offset..]))
    }

    pub(crate) fn tokens(&self) -> Tokenizer<'_> {
        Tokenizer::new(&self.text, self.dialect())
    }

    fn dialect(&self) -> DbBackend {
        self.dialect.unwrap_or(DbBackend::Postgres)
    }

    /// Creates a fragment with `text` and `parameters` that has the same dialect as `self`.
    fn subfragment(&self, text: &str, parameters: Vec<Value>) -> Self {
        Self {
            text: text.to_owned(),
            parameters,
            dialect: self.dialect,
        }
    }
}

impl Write for Fragment {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.text.push_str(text);
        Ok(())
    }
}

impl fmt::Display for Fragment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl SqlWriter for Fragment {
    fn push_param<T: QueryBuilder>(&mut self, value: Value, _query_builder: &T) {
        self.push_value(value);
    }

    fn as_writer(&mut self) -> &mut dyn Write {
        self
    }
}

/// Returns true if `text` starts with `keyword` as a whole word, ignoring ASCII case.
pub(crate) fn starts_with_keyword(text: &str, keyword: &str) -> bool {
    text.get(..keyword.len())
        .is_some_and(|start| start.eq_ignore_ascii_case(keyword))
        && !text[keyword.len()..].starts_with(|next: char| next.is_alphanumeric() || next == '_')
}

/// Returns true if `text` closes every quote, block comment and bracket that it opens.
fn ends_at_top_level(text: &str, backend: DbBackend) -> bool {
    // Append a `;`, which is a top-level token only if nothing is left open. The newline before it
    // ends any trailing line comment.
    let terminated = format!("{text}\n;");
    top_level_offsets(&terminated, backend)
        .last()
        .is_some_and(|offset| offset > text.len())
}

/// Returns true if `sql` is a SELECT, and can therefore be used as a subquery.
pub(crate) fn is_select(sql: &str) -> bool {
    const KEYWORD: &str = "select ";
    let start = sql.trim_start().get(..KEYWORD.len());
    start.is_some_and(|start| start.eq_ignore_ascii_case(KEYWORD))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clause_can_follow_a_comment_or_semicolon_at_the_end_of_a_statement() {
        for (sql, expected) in [
            ("a -- why", Some("a -- why\n")),
            ("a = ';'; -- why", Some("a = ';'")),
            ("a; b", None),
            ("a /* why", None),
            ("a -- why AND b = \0", None),
        ] {
            let parameters = vec![Value::from(1); sql.matches(PARAMETER_MARKER).count()];
            let mut fragment = Fragment::from_parts(sql.to_owned(), parameters);
            let result = fragment.make_extensible().map(|()| fragment.as_str());
            assert_eq!(result.ok(), expected, "{sql}");
        }
    }

    #[test]
    fn an_expression_keeps_its_parameters_and_text_that_resembles_them() {
        let text = "/* it's $1? */ $$a$$ = b[\0]";
        for backend in [DbBackend::Postgres, DbBackend::MySql] {
            let expr = Fragment::from_parts(text.to_owned(), vec![7.into()]).into_expr(backend);
            let rendered = Fragment::of_expr(expr, backend);
            assert_eq!(rendered.as_str(), "/* it's $1? */ $$a$$ = b[ \0 ]");
            assert_eq!(rendered.parameters(), [7.into()]);
        }
    }

    #[test]
    fn a_nul_in_text_is_not_a_parameter() {
        let fragment = Fragment::text("\"a\0b\" = ").followed_by(Fragment::value(7));
        let statement = fragment.into_statement(DbBackend::Postgres);
        assert_eq!(statement.sql, "\"a\u{fffd}b\" = $1");
    }
}
