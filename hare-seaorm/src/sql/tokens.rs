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

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Token<'a> {
    /// A keyword or an unquoted identifier.
    Word(&'a str),
    /// A quoted identifier: the text between the quotes, still escaped, and the opening quote. On
    /// MySQL, text in double quotes may be a string instead.
    Quoted(&'a str, char),
    /// A string, number or binary literal.
    Literal,
    /// Any other character. A numbered placeholder such as `$1` or `?1` is one token.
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
            in_executable_comment: false,
            is_definition: false,
        }
    }

    /// Tokenizes the output of `SHOW CREATE TABLE` on MariaDB or MySQL.
    ///
    /// There, double quotes always enclose an identifier, in which a backslash escapes nothing. An
    /// unquoted identifier can start with a digit or `$`, so numbers are words too. It can also
    /// contain non-ASCII whitespace.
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
        let backslash_escapes = self.backend == DbBackend::MySql;
        let (token, len) = match first {
            '\'' => (Token::Literal, quoted_len(rest, '\'', backslash_escapes)),
            '"' => scan_quoted(rest, '"', '"', backslash_escapes && !self.is_definition),
            '`' => scan_quoted(rest, '`', '`', false),
            '[' if self.backend == DbBackend::Sqlite => scan_quoted(rest, '[', ']', false),
            _ if self.is_definition && self.is_in_word(first) => self.scan_word(rest),
            '$' => scan_dollar(rest),
            '?' => (Token::Symbol('?'), 1 + count_leading_digits(&rest[1..])),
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

    /// Returns true if `c` can be part of a keyword or an unquoted identifier.
    fn is_in_word(&self, c: char) -> bool {
        is_word_start(c) || c.is_ascii_digit() || c == '$' || (self.is_definition && !c.is_ascii())
    }

    /// Advances to the start of the next token.
    ///
    /// MySQL executes the content of `/*! ... */`, so only the delimiters of such a comment are
    /// skipped.
    fn skip_whitespace_and_comments(&mut self) {
        let is_mysql = self.backend == DbBackend::MySql;
        loop {
            let is_space = |c: char| c.is_whitespace() && !self.is_in_word(c);
            let rest = self.rest().trim_start_matches(is_space);
            self.offset = self.sql.len() - rest.len();
            if self.starts_with_line_comment(rest) {
                self.offset += rest.find('\n').unwrap_or(rest.len());
            } else if is_mysql && let Some(len) = executable_comment_prefix_len(rest) {
                self.in_executable_comment = true;
                self.offset += len;
            } else if self.in_executable_comment && rest.starts_with("*/") {
                self.in_executable_comment = false;
                self.offset += 2;
            } else if rest.starts_with("/*") {
                self.offset += self.block_comment_len(rest);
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
                rest.is_empty() || rest.starts_with(|c: char| c.is_whitespace() || c.is_control())
            })
    }

    /// Returns the length of the `/* ... */` comment at the start of `text`, including its
    /// delimiters. Comments nest only on PostgreSQL.
    fn block_comment_len(&self, text: &str) -> usize {
        let can_nest = self.backend == DbBackend::Postgres;
        let mut depth = 0;
        let mut offset = 0;
        while let Some(distance) = text[offset..].find(['/', '*']) {
            offset += distance;
            if text[offset..].starts_with("/*") && (depth == 0 || can_nest) {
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

    /// Returns the word at the start of `text` and its length.
    ///
    /// If the word is the prefix of a string, as in `E'..'`, `x'..'`, `N'..'`, `U&'..'` or
    /// `_utf8mb4'..'`, returns the prefix and the string as one literal.
    fn scan_word(&self, text: &'a str) -> (Token<'a>, usize) {
        let word_len = text.find(|c| !self.is_in_word(c)).unwrap_or(text.len());
        let (word, after_word) = text.split_at(word_len);
        let is_unicode_prefix = word.eq_ignore_ascii_case("u") && after_word.starts_with("&'");
        let prefix_len = word_len + usize::from(is_unicode_prefix);
        let after_prefix = &text[prefix_len..];
        if after_prefix.starts_with('\'') && (word.len() == 1 || word.starts_with('_')) {
            // On PostgreSQL, a backslash escapes a quote only in `E'..'`.
            let backslash_escapes =
                self.backend == DbBackend::MySql || word.eq_ignore_ascii_case("e");
            let string_len = quoted_len(after_prefix, '\'', backslash_escapes);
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

/// Returns true if `c` can start a keyword or an unquoted identifier.
fn is_word_start(c: char) -> bool {
    c.is_alphabetic() || c == '_' || (!c.is_ascii() && !c.is_whitespace())
}

/// Returns the quoted identifier at the start of `text`, and its length including the quotes.
fn scan_quoted(text: &str, open: char, close: char, backslash_escapes: bool) -> (Token<'_>, usize) {
    let len = quoted_len(text, close, backslash_escapes);
    let after_open = &text[1..len];
    let name = after_open.strip_suffix(close).unwrap_or(after_open);
    (Token::Quoted(name, open), len)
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

/// Returns the length of the opening delimiter of an executable comment, such as `/*!50100` or
/// MariaDB's `/*M!100100`. Returns `None` if `text` does not start with one.
fn executable_comment_prefix_len(text: &str) -> Option<usize> {
    let rest = text
        .strip_prefix("/*!")
        .or_else(|| text.strip_prefix("/*M!"))?;
    Some(text.len() - rest.len() + count_leading_digits(rest))
}

/// Returns the token at the start of `text`, which starts with `$`, and its length. The token is
/// either a dollar-quoted string (`$tag$ ... $tag$`) or a placeholder (`$1`).
fn scan_dollar(text: &str) -> (Token<'_>, usize) {
    let after_dollar = &text[1..];
    if let Some(tag_len) = after_dollar.find(|c: char| !is_word_start(c) && !c.is_ascii_digit())
        && after_dollar[tag_len..].starts_with('$')
        && !after_dollar.starts_with(|c: char| c.is_ascii_digit())
    {
        let (delimiter, body) = text.split_at(tag_len + 2);
        let len = body
            .find(delimiter)
            .map_or(text.len(), |body_len| body_len + 2 * delimiter.len());
        return (Token::Literal, len);
    }
    (Token::Symbol('$'), 1 + count_leading_digits(after_dollar))
}

fn count_leading_digits(text: &str) -> usize {
    text.len() - text.trim_start_matches(|c: char| c.is_ascii_digit()).len()
}

/// Returns the length of the number at the start of `text`, such as `1_000`, `0xff` or `1.5e-3`.
fn number_len(text: &str) -> usize {
    let mut previous = '0';
    text.find(|c: char| {
        let is_exponent_sign = matches!(c, '+' | '-') && matches!(previous, 'e' | 'E');
        let is_in_number = c.is_ascii_alphanumeric() || matches!(c, '.' | '_') || is_exponent_sign;
        previous = c;
        !is_in_number
    })
    .unwrap_or(text.len())
}
