//! Decodes the strings and names in SQL text.

use itertools::Itertools;
use sea_orm::DatabaseBackend::Postgres;
use sea_orm::DbBackend;

use crate::sql::{Token, TokenCursor, Tokenizer, is_in_word};

/// A string literal.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct SqlString<'a> {
    /// The text, with its prefix and its quotes.
    quoted: &'a str,
    has_escapes: bool,
}

impl<'a> SqlString<'a> {
    /// `escapes_by_default` is true if a backslash starts an escape even without the prefix `E`.
    pub(super) fn new(quoted: &'a str, escapes_by_default: bool) -> Self {
        let may_escape = escapes_by_default || quoted.starts_with(['e', 'E']);
        Self {
            quoted,
            has_escapes: may_escape && !quoted.starts_with('$') && quoted.contains('\\'),
        }
    }

    pub(super) fn content(self) -> String {
        let Self {
            quoted,
            has_escapes,
        } = self;
        if let Some(tag_len) = quoted.strip_prefix('$').and_then(|rest| rest.find('$')) {
            let (delimiter, body) = quoted.split_at(tag_len + 2);
            return body.strip_suffix(delimiter).unwrap_or(body).to_owned();
        }
        let quote = if quoted.starts_with('"') { '"' } else { '\'' };
        let mut chars = quoted
            .chars()
            .skip_while(|c| *c != quote)
            .skip(1)
            .peekable();
        let mut content = String::new();
        while let Some(c) = chars.next() {
            if c == '\\' && has_escapes {
                content.extend(chars.next().map(escaped_char));
            } else if c != quote || chars.next_if_eq(&quote).is_some() {
                content.push(c);
            } else {
                // On PostgreSQL, the string can continue on another line.
                chars.find(|c| *c == quote);
            }
        }
        content
    }
}

/// Returns the character that a backslash before `c` stands for.
fn escaped_char(c: char) -> char {
    match c {
        'f' | 't' => ' ',
        'n' => '\n',
        'r' => '\r',
        _ => c,
    }
}

fn without_escapes(text: &str) -> String {
    let mut chars = text.chars();
    std::iter::from_fn(|| match chars.next()? {
        '\\' => chars.next().map(escaped_char),
        c => Some(c),
    })
    .collect()
}

/// Returns everything in `text` that could be the name of a table or routine.
pub(super) fn names(text: &str, backend: DbBackend) -> Vec<String> {
    let mut names = Vec::new();
    for word in text.split(|c| !is_in_word(c)) {
        // A dollar quote can touch the first or last word of a body.
        for word in word.split('$').chain([word]) {
            names.push(word.to_owned());
            names.extend((backend == Postgres).then(|| word.to_ascii_lowercase()));
        }
    }
    // A quoted name can have any character. Its quotes may be inside a string, so try every pair.
    for quote in ['"', '`', '\'', ']'] {
        let parts = text.split(|c| c == quote || (quote == ']' && c == '['));
        names.extend(parts.map(str::to_owned));
    }
    let tokens = Tokenizer::new(text, backend).collect_vec();
    for index in tokens
        .iter()
        .positions(|it| matches!(it, Token::Quoted(..)))
    {
        names.extend(TokenCursor::new(&tokens[index..], backend).take_identifier());
    }
    // An escape sequence can hide a name, as in `\nitem`. Each call removes one level.
    if text.contains('\\') {
        names.extend(self::names(&without_escapes(text), backend));
    }
    names.retain(|name| !name.is_empty());
    if backend == Postgres && text.contains("&\"") {
        names.extend(Vec::from_iter(
            names.iter().filter_map(|it| unicode_name(it)),
        ));
    }
    names
}

/// Decodes the name in PostgreSQL's `U&"d\0061ta"`. Any punctuation counts as the escape character,
/// because `UESCAPE` can choose it.
fn unicode_name(name: &str) -> Option<String> {
    let escape = name.chars().find(|c| !is_in_word(*c) && *c != ' ')?;
    let mut parts = name.split(escape);
    let mut decoded = parts.next()?.to_owned();
    for part in parts {
        let (part, len) = part.strip_prefix('+').map_or((part, 4), |rest| (rest, 6));
        let (digits, rest) = part.split_at_checked(len)?;
        decoded.push(char::from_u32(u32::from_str_radix(digits, 16).ok()?)?);
        decoded.push_str(rest);
    }
    Some(decoded)
}
