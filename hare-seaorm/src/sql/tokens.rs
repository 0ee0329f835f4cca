//! A minimal SQL tokenizer that follows each database's syntax for quotes and comments.
//!
//! It distinguishes only what is needed to split a statement into clauses, find the tables that it
//! writes, redact its values and read a table's definition. Comments are skipped, and the content
//! of literals is discarded. Tokenizing never fails: an unterminated quote or comment extends to
//! the end of the text.
//!
//! All offsets and lengths are in bytes.

use std::ops::Range;

use sea_orm::DbBackend;

use super::dialect::{CommentUse, Dialect, Escapes, ExecutableComment, MysqlServer};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Token<'a> {
    /// A keyword or an unquoted identifier.
    Word(&'a str),
    /// A quoted identifier: the text between the quotes, still escaped, and the opening quote. On
    /// MySQL, text in double quotes may be a string instead.
    Quoted(&'a str, char),
    /// A string, number or binary literal.
    Literal,
    /// Any other character. A numbered placeholder such as `$1` or `?1` is one token, and so
    /// is a named one on SQLite.
    Symbol(char),
}

impl Token<'_> {
    /// Returns true if the token is the unquoted word `keyword`, ignoring ASCII case.
    pub(crate) fn is_keyword(self, keyword: &str) -> bool {
        matches!(self, Self::Word(word) if word.eq_ignore_ascii_case(keyword))
    }

    pub(crate) fn is_any_keyword(self, keywords: &[&str]) -> bool {
        keywords.iter().any(|keyword| self.is_keyword(keyword))
    }
}

/// An iterator over the tokens of SQL text.
#[derive(Debug, Clone)]
pub(crate) struct Tokenizer<'a> {
    sql: &'a str,
    /// The start of the text that has not been read yet.
    offset: usize,
    backend: DbBackend,
    dialect: Dialect,
    /// Whether `offset` is inside `/*! ... */`, a comment whose content MySQL executes.
    in_executable_comment: bool,
    /// Whether the text is the output of `SHOW CREATE TABLE`.
    is_definition: bool,
}

impl<'a> Tokenizer<'a> {
    pub(crate) fn new(sql: &'a str, backend: DbBackend) -> Self {
        Self {
            sql,
            offset: 0,
            backend,
            dialect: Dialect::default(),
            in_executable_comment: false,
            is_definition: false,
        }
    }

    pub(crate) fn in_dialect(self, dialect: Dialect) -> Self {
        Self { dialect, ..self }
    }

    /// Tokenizes the output of `SHOW CREATE TABLE` on MariaDB or MySQL.
    ///
    /// There, double quotes always enclose an identifier, in which a backslash escapes nothing. An
    /// unquoted identifier can start with a digit or `$`, so numbers are words too.
    pub(crate) fn of_mysql_definition(sql: &'a str) -> Self {
        Self {
            is_definition: true,
            ..Self::new(sql, DbBackend::MySql)
        }
    }

    /// Returns the next token and its range in the text, or `None` at the end.
    pub(crate) fn next_with_span(&mut self) -> Option<(Token<'a>, Range<usize>)> {
        self.skip_whitespace_and_comments();
        let start = self.offset;
        let rest = self.rest();
        let first = rest.chars().next()?;
        let (is_mysql, is_sqlite) = (
            self.backend == DbBackend::MySql,
            self.backend == DbBackend::Sqlite,
        );
        let (token, len) = match first {
            '\'' => (Token::Literal, quoted_len(rest, '\'', self.has_escapes())),
            '"' => {
                let is_string = is_mysql && !self.is_definition;
                scan_quoted(
                    rest,
                    '"',
                    is_string && self.dialect.escapes == Escapes::Default,
                )
            }
            '`' => scan_quoted(rest, '`', false),
            '[' if is_sqlite => {
                let name = rest[1..].split(']').next().unwrap_or_default();
                (Token::Quoted(name, '['), rest.len().min(name.len() + 2))
            }
            _ if self.is_definition && is_in_word(first) => self.scan_word(rest),
            '$' | '@' | ':' | '#' if is_sqlite => {
                (Token::Symbol(first), sqlite_parameter_len(rest))
            }
            '$' => self.scan_dollar(rest),
            '?' => (Token::Symbol('?'), 1 + count_leading_digits(&rest[1..])),
            _ if first.is_ascii_digit() && is_mysql => (Token::Literal, self.mysql_number_len()),
            _ if first.is_ascii_digit() => (Token::Literal, number_len(rest)),
            _ if is_word_start(first) => self.scan_word(rest),
            _ => (Token::Symbol(first), first.len_utf8()),
        };
        self.offset += len;
        Some((token, start..self.offset))
    }

    fn rest(&self) -> &'a str {
        &self.sql[self.offset..]
    }

    /// Returns true if a backslash escapes the next character of a string without a prefix.
    pub(crate) fn has_escapes(&self) -> bool {
        match self.backend {
            DbBackend::MySql => self.dialect.escapes != Escapes::Inverted,
            _ => self.dialect.escapes == Escapes::Inverted,
        }
    }

    /// Advances to the start of the next token.
    ///
    /// MySQL executes the content of `/*! ... */`, so only the delimiters of such a comment are
    /// skipped.
    fn skip_whitespace_and_comments(&mut self) {
        let backend = self.backend;
        let is_space = |c: char| is_space(c) || (c == '\u{feff}' && backend == DbBackend::Sqlite);
        // Comments nest only on PostgreSQL.
        let max_depth = if backend == DbBackend::Postgres {
            usize::MAX
        } else {
            1
        };
        loop {
            let rest = self.rest().trim_start_matches(is_space);
            self.offset = self.sql.len() - rest.len();
            if self.starts_with_line_comment(rest) {
                let is_end = |c| c == '\n' || (c == '\r' && backend == DbBackend::Postgres);
                self.offset += rest.find(is_end).unwrap_or(rest.len());
            } else if backend == DbBackend::MySql
                && let Some(comment) = ExecutableComment::parse(rest)
            {
                let used = comment.use_by(self.dialect.server);
                self.in_executable_comment |= used == CommentUse::Executed;
                self.offset += match used {
                    CommentUse::Executed => comment.len,
                    CommentUse::Skipped => block_comment_len(rest, 2),
                    CommentUse::Ordinary => block_comment_len(rest, 1),
                };
            } else if self.in_executable_comment && rest.starts_with("*/") {
                self.in_executable_comment = false;
                self.offset += 2;
            } else if rest.starts_with("/*") {
                self.offset += block_comment_len(rest, max_depth);
            } else {
                return;
            }
        }
    }

    fn starts_with_line_comment(&self, text: &str) -> bool {
        if self.backend != DbBackend::MySql {
            return text.starts_with("--");
        }
        // On MySQL, `#` also starts a comment. `--` starts one only before whitespace, a control
        // character or the end of the text, and is two minus signs anywhere else.
        text.starts_with('#')
            || text.strip_prefix("--").is_some_and(|rest| {
                rest.is_empty() || rest.starts_with(|c: char| c == ' ' || c.is_ascii_control())
            })
    }

    /// Returns the token at the start of `text`, which starts with `$`, and its length: a
    /// dollar-quoted string (`$tag$ ... $tag$`), a placeholder (`$1`), or a name on MySQL.
    fn scan_dollar(&self, text: &'a str) -> (Token<'a>, usize) {
        let is_mysql = self.backend == DbBackend::MySql;
        let after_dollar = &text[1..];
        if (!is_mysql
            || self
                .dialect
                .server
                .is_some_and(MysqlServer::has_dollar_quotes))
            && let Some(tag_len) = after_dollar.find(|c| !is_in_word(c) || c == '$')
            && after_dollar[tag_len..].starts_with('$')
            && !after_dollar.starts_with(|c: char| c.is_ascii_digit())
        {
            let (delimiter, body) = text.split_at(tag_len + 2);
            let len = body
                .find(delimiter)
                .map_or(text.len(), |body_len| body_len + 2 * delimiter.len());
            return (Token::Literal, len);
        }
        let len = 1 + count_leading_digits(after_dollar);
        if is_mysql && word_len(text) > len {
            return self.scan_word(text);
        }
        (Token::Symbol('$'), len)
    }

    /// Returns the length of the next token, which starts with a digit, on MySQL. A name such as
    /// `2fa` is one token, but a number with a fraction or an exponent ends before a word.
    fn mysql_number_len(&self) -> usize {
        let (before, text) = self.sql.split_at(self.offset);
        let before_dot = before.strip_suffix('.');
        if before_dot.is_some_and(|it| it.ends_with(|c| is_in_word(c) || c == '`')) {
            return word_len(text);
        }
        let digits = count_leading_digits(text);
        let mut len = digits;
        if text[len..].starts_with('.') {
            len += 1 + count_leading_digits(&text[len + 1..]);
        }
        if let Some(exponent) = text[len..].strip_prefix(['e', 'E']) {
            let exponent = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
            if count_leading_digits(exponent) > 0 {
                len = text.len() - exponent.len() + count_leading_digits(exponent);
            }
        }
        if len > digits || before_dot.is_some() {
            len
        } else {
            word_len(text)
        }
    }

    /// Returns the word at the start of `text` and its length.
    ///
    /// If the word is the prefix of a string, as in `E'..'`, `x'..'`, `N'..'`, `U&'..'` or
    /// `_utf8mb4'..'`, returns the prefix and the string as one literal.
    fn scan_word(&self, text: &'a str) -> (Token<'a>, usize) {
        let word_len = word_len(text);
        let (word, after_word) = text.split_at(word_len);
        let is_unicode_prefix = word.eq_ignore_ascii_case("u") && after_word.starts_with("&'");
        let prefix_len = word_len + usize::from(is_unicode_prefix);
        let after_prefix = &text[prefix_len..];
        if after_prefix.starts_with('\'') && (word.len() == 1 || word.starts_with('_')) {
            let string_len =
                if self.backend == DbBackend::Postgres && word.eq_ignore_ascii_case("e") {
                    escape_string_len(after_prefix)
                } else {
                    quoted_len(after_prefix, '\'', self.has_escapes())
                };
            return (Token::Literal, prefix_len + string_len);
        }
        (Token::Word(word), word_len)
    }
}

impl<'a> Iterator for Tokenizer<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        self.next_with_span().map(|(token, _)| token)
    }
}

/// Returns the offset of each token that is outside all parentheses and square brackets. The
/// outermost brackets themselves are included.
pub(super) fn top_level_offsets(sql: &str, backend: DbBackend) -> impl Iterator<Item = usize> {
    let mut tokenizer = Tokenizer::new(sql, backend);
    let mut depth = 0_usize;
    std::iter::from_fn(move || {
        loop {
            if depth > 0 {
                // Fast path for the long `VALUES` lists of a multi-row INSERT: skip commas, spaces
                // and NUL bytes without tokenizing them. `Fragment` writes a NUL for each bound
                // parameter. None of these bytes changes the depth.
                let is_skippable = |byte: &u8| matches!(byte, 0 | b',' | b' ');
                tokenizer.offset += tokenizer.rest().bytes().take_while(is_skippable).count();
            }
            let (token, span) = tokenizer.next_with_span()?;
            let was_top_level = depth == 0;
            match token {
                Token::Symbol('(' | '[') => depth += 1,
                Token::Symbol(')' | ']') => depth = depth.saturating_sub(1),
                _ => {}
            }
            if was_top_level || depth == 0 {
                return Some(span.start);
            }
        }
    })
}

/// Returns true for whitespace. Other characters than ASCII are part of a name on every database.
fn is_space(c: char) -> bool {
    c.is_ascii_whitespace() || c == '\u{b}'
}

/// Returns true if `c` can start a keyword or an unquoted identifier.
fn is_word_start(c: char) -> bool {
    c.is_ascii_alphabetic() || c == '_' || !c.is_ascii()
}

/// Returns true if `c` can be part of a keyword or an unquoted identifier.
pub(crate) fn is_in_word(c: char) -> bool {
    is_word_start(c) || c.is_ascii_digit() || c == '$'
}

fn word_len(text: &str) -> usize {
    text.find(|c| !is_in_word(c)).unwrap_or(text.len())
}

/// Returns the length of the `/* ... */` comment at the start of `text`, including its delimiters.
/// Comments nest up to `max_depth`.
fn block_comment_len(text: &str, max_depth: usize) -> usize {
    let mut depth = 0;
    let mut offset = 0;
    while let Some(distance) = text[offset..].find(['/', '*']) {
        offset += distance;
        if text[offset..].starts_with("/*") && depth < max_depth {
            depth += 1;
            offset += 2;
        } else if text[offset..].starts_with("*/") {
            depth -= 1;
            offset += 2;
            if depth == 0 {
                return offset;
            }
        } else {
            offset += 1;
        }
    }
    text.len()
}

/// Returns the quoted identifier at the start of `text`, and its length including the quotes.
fn scan_quoted(text: &str, quote: char, backslash_escapes: bool) -> (Token<'_>, usize) {
    let len = quoted_len(text, quote, backslash_escapes);
    let after_open = &text[1..len];
    let name = after_open.strip_suffix(quote).unwrap_or(after_open);
    (Token::Quoted(name, quote), len)
}

/// Returns the length of the quoted string or identifier at the start of `text`, including the
/// quotes.
///
/// `close` is the closing quote. A doubled `close` is an escaped quote and does not end the string.
/// If `backslash_escapes` is true, a backslash also escapes the next character.
fn quoted_len(text: &str, close: char, backslash_escapes: bool) -> usize {
    let mut chars = text.char_indices().skip(1).peekable();
    while let Some((offset, c)) = chars.next() {
        if c == '\\' && backslash_escapes {
            chars.next();
        } else if c == close && chars.next_if(|(_, next)| *next == close).is_none() {
            return offset + close.len_utf8();
        }
    }
    text.len()
}

/// Returns the length of the `'..'` of PostgreSQL's `E'..'`. A string on a later line continues it,
/// with the same escapes: <https://www.postgresql.org/docs/current/sql-syntax-lexical.html>.
fn escape_string_len(text: &str) -> usize {
    let mut len = quoted_len(text, '\'', true);
    loop {
        let mut rest = text[len..].trim_start_matches(is_space);
        while rest.starts_with("--") {
            rest = rest.trim_start_matches(|c| c != '\n' && c != '\r');
            rest = rest.trim_start_matches(is_space);
        }
        let start = text.len() - rest.len();
        if !rest.starts_with('\'') || !text[len..start].contains(['\n', '\r']) {
            return len;
        }
        len = start + quoted_len(rest, '\'', true);
    }
}

/// Returns the length of the named placeholder at the start of `text`. It can end with any text in
/// parentheses, as in `$a(';)`: <https://www.sqlite.org/lang_expr.html#parameters>.
fn sqlite_parameter_len(text: &str) -> usize {
    let mut len = 1 + word_len(&text[1..]);
    while text[len..].starts_with("::") {
        len += 2 + word_len(&text[len + 2..]);
    }
    if len > 1 && text[len..].starts_with('(') {
        let end = text[len..].find(|c| c == ')' || is_space(c));
        return end.map_or(text.len(), |end| len + end + 1);
    }
    len
}

fn count_leading_digits(text: &str) -> usize {
    text.len() - text.trim_start_matches(|c: char| c.is_ascii_digit()).len()
}

/// Returns the length of the number at the start of `text`, such as `1_000`, `0xff` or `1.5e-3`.
fn number_len(text: &str) -> usize {
    let is_exponent_sign = |offset: usize| {
        text[..offset].ends_with(['e', 'E']) && count_leading_digits(&text[offset + 1..]) > 0
    };
    let end = text.char_indices().find(|&(offset, c)| match c {
        '+' | '-' => !is_exponent_sign(offset),
        _ => !c.is_ascii_alphanumeric() && !matches!(c, '.' | '_'),
    });
    end.map_or(text.len(), |(offset, _)| offset)
}
