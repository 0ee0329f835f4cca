//! Splits SQL text into statements, in every way that a server might.
//!
//! Where a string or comment ends can depend on the server's version and the session's settings,
//! which a script can even change. Each statement is therefore read in every [`Dialect`] that makes
//! a difference, and each reading is followed to the statements after it.

use std::collections::BTreeMap;

use itertools::iproduct;
use sea_orm::DatabaseBackend::{MySql, Postgres, Sqlite};
use sea_orm::DbBackend;

use super::definitions::{blocks_after, blocks_opened_by};
use super::text::SqlString;
use crate::sql::{Dialect, Escapes, MysqlServer, Token, TokenCursor, Tokenizer, is_in_word};

/// One reading of a statement.
pub(super) struct Statement<'a> {
    /// The text, including the whole body of a trigger or routine.
    pub(super) text: &'a str,
    /// The tokens before the first semicolon.
    pub(super) tokens: Vec<Token<'a>>,
    /// The strings among those tokens.
    pub(super) strings: Vec<SqlString<'a>>,
    /// Whether a quote or comment that never ends in any dialect contains a semicolon.
    pub(super) may_hide_others: bool,
    /// Whether it closes its quotes, comments and parentheses. If not, it is a syntax error.
    is_well_formed: bool,
    /// Whether it ends at a semicolon that is outside all quotes and comments.
    is_terminated: bool,
}

/// Returns the readings of the statements in `text`, which must end with a semicolon.
pub(super) fn statements(text: &str, backend: DbBackend) -> Vec<Statement<'_>> {
    let (mut statements, mut dialects) = (Vec::new(), None);
    // The offsets at which a statement may start, and whether the default dialect leads there.
    let mut starts = BTreeMap::from([(0, true)]);
    while let Some((start, is_default)) = starts.pop_first() {
        let Some(rest) = text.get(start..).filter(|rest| !rest.is_empty()) else {
            continue;
        };
        let mut usual = read_statement(rest, backend, Dialect::default());
        let mut others: Vec<Statement<'_>> = Vec::new();
        if depends_on_dialect(usual.text, backend) {
            for dialect in dialects.get_or_insert_with(|| other_dialects(text, backend)) {
                let other = read_statement(rest, backend, *dialect);
                let is_same = |it: &Statement<'_>| {
                    it.text == other.text
                        && it.tokens == other.tokens
                        && it.strings == other.strings
                };
                // A server runs nothing after a syntax error.
                if other.is_well_formed && !is_same(&usual) && !others.iter().any(is_same) {
                    others.push(other);
                }
            }
        }
        usual.may_hide_others =
            !usual.is_terminated && others.is_empty() && rest.matches(';').nth(1).is_some();
        if is_default || usual.is_well_formed {
            *starts.entry(start + usual.text.len()).or_default() |= is_default;
            statements.push(usual);
        }
        for other in others {
            starts.entry(start + other.text.len()).or_default();
            statements.push(other);
        }
    }
    statements
}

fn depends_on_dialect(text: &str, backend: DbBackend) -> bool {
    match backend {
        Postgres => text.contains('\\'),
        MySql => text.contains(['\\', '$']) || text.contains("/*!") || text.contains("/*M!"),
        _ => false,
    }
}

/// Returns the dialects that may read `text` differently from the default one.
fn other_dialects(text: &str, backend: DbBackend) -> Vec<Dialect> {
    let mut servers = vec![None];
    if backend == MySql {
        servers.extend(MysqlServer::distinguished_by(text).into_iter().map(Some));
    }
    let escapes: &[_] = match backend {
        _ if !text.contains('\\') => &[Escapes::Default],
        MySql => &[Escapes::Default, Escapes::Inverted, Escapes::AnsiQuotes],
        _ => &[Escapes::Default, Escapes::Inverted],
    };
    let all = iproduct!(escapes, servers).map(|(&escapes, server)| Dialect { escapes, server });
    all.skip(1).collect()
}

/// Reads the first statement of `text`.
///
/// A definition includes its body only if the end of the body is found. Otherwise, the body's later
/// statements count as those of the script.
fn read_statement(text: &str, backend: DbBackend, dialect: Dialect) -> Statement<'_> {
    let mut tokenizer = Tokenizer::new(text, backend).in_dialect(dialect);
    let mut statement = read_to_semicolon(text, &mut tokenizer, backend);
    let mut open = blocks_opened_by(TokenCursor::new(&statement.tokens, backend));
    while open > 0 {
        let part = read_to_semicolon(text, &mut tokenizer, backend);
        if !part.is_well_formed {
            break;
        }
        open = blocks_after(open, TokenCursor::new(&part.tokens, backend));
        if open == 0 {
            statement.text = part.text;
        }
    }
    statement
}

/// Reads the tokens up to the next semicolon. The result's text starts where `text` does.
fn read_to_semicolon<'a>(
    text: &'a str,
    tokenizer: &mut Tokenizer<'a>,
    backend: DbBackend,
) -> Statement<'a> {
    let (mut tokens, mut strings) = (Vec::<Token<'a>>::new(), Vec::new());
    let (mut depth, mut end, has_escapes) = (0_isize, None, tokenizer.has_escapes());
    while let Some((token, span)) = tokenizer.next_with_span() {
        let (before, own, after) = (&text[..span.start], &text[span.clone()], &text[span.end..]);
        let string = || SqlString::new(own, has_escapes);
        // The actions of a PostgreSQL rule are a list of statements in parentheses.
        let is_in_rule = || {
            let is_rule = |token: &Token<'_>| token.is_keyword("rule");
            backend == Postgres
                && depth > 0
                && tokens.first().is_some_and(|it| it.is_keyword("create"))
                && tokens.iter().take(4).any(is_rule)
        };
        match token {
            Token::Symbol(';') if !is_in_rule() => {
                end = Some(span.end);
                break;
            }
            Token::Symbol('(') => depth += 1,
            Token::Symbol(')') => depth -= 1,
            Token::Literal if own.ends_with(['\'', '$']) => strings.push(string()),
            Token::Quoted(_, '"') if backend == MySql => strings.push(string()),
            _ => {}
        }
        tokens.push(match (backend, token) {
            // SQLite accepts a string in place of a name.
            (Sqlite, Token::Literal) if let Some(rest) = own.strip_prefix('\'') => {
                Token::Quoted(rest.strip_suffix('\'').unwrap_or(rest), '\'')
            }
            // On MySQL, a name can start with a digit. A word that touches a dot or follows `@` is
            // never a keyword:
            // <https://dev.mysql.com/doc/refman/8.4/en/identifier-qualifiers.html>.
            (MySql, Token::Literal) if is_name_with_digit(own) => Token::Quoted(own, '`'),
            (MySql, Token::Word(word))
                if matches!(tokens.last(), Some(Token::Symbol('.' | '@')))
                    && before.ends_with(['.', '@'])
                    || after.strip_prefix('.').is_some_and(starts_with_name) =>
            {
                Token::Quoted(word, '`')
            }
            _ => token,
        });
    }
    Statement {
        text: &text[..end.unwrap_or(text.len())],
        tokens,
        strings,
        may_hide_others: false,
        is_well_formed: end.is_some() && depth == 0,
        is_terminated: end.is_some(),
    }
}

fn starts_with_name(text: &str) -> bool {
    text.starts_with(is_in_word)
}

fn is_name_with_digit(literal: &str) -> bool {
    literal.starts_with(|c: char| c.is_ascii_digit()) && literal.chars().all(is_in_word)
}

/// Returns the length of the leading statements of a PostgreSQL script that a query must not
/// precede. It would take the snapshot before `SET TRANSACTION` or `LOCK`, and fail before
/// `ROLLBACK TO`. These statements write no rows.
pub(crate) fn session_prefix_len(sql: &str) -> usize {
    const HEADS: &[&str] = &[
        "lock",
        "release",
        "reset",
        "rollback",
        "savepoint",
        "set",
        "show",
    ];
    let (mut tokenizer, mut len) = (Tokenizer::new(sql, Postgres), 0);
    loop {
        let next = read_to_semicolon(sql, &mut tokenizer, Postgres);
        let is_in_prefix = next
            .tokens
            .first()
            .is_none_or(|it| it.is_any_keyword(HEADS));
        if !is_in_prefix || !next.is_well_formed || depends_on_dialect(next.text, Postgres) {
            return len;
        }
        len = next.text.len();
    }
}
