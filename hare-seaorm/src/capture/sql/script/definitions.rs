//! Recognises the definitions of triggers and routines, whose statements do not run yet.
//!
//! `BEGIN` and `END` are also valid names, so they count only where a statement starts.
//!
//! Invariant: if the end of a body is misjudged, it is too early. That only makes more statements
//! count as writes.

use sea_orm::DatabaseBackend::{MySql, Postgres};
use sea_orm::DbBackend;

use super::text::SqlString;
use crate::sql::{Token, TokenCursor, Tokenizer};

/// What a `CREATE` or `ALTER` statement defines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ObjectKind {
    Event,
    Function,
    Procedure,
    Rule,
    Table,
    Trigger,
    View,
}

impl ObjectKind {
    const ALL: [(&str, Self); 7] = [
        ("event", Self::Event),
        ("function", Self::Function),
        ("procedure", Self::Procedure),
        ("rule", Self::Rule),
        ("table", Self::Table),
        ("trigger", Self::Trigger),
        ("view", Self::View),
    ];

    /// Consumes the start of a `CREATE` or `ALTER` statement, up to the name of its object.
    pub(super) fn take(cursor: &mut TokenCursor<'_, '_>) -> Option<Self> {
        #[rustfmt::skip]
        const MODIFIERS: &[&str] = &[
            "aggregate", "constraint", "global", "local", "or", "recursive", "replace", "temp",
            "temporary", "unlogged",
        ];
        if !cursor.eat("create") && !cursor.eat("alter") {
            return None;
        }
        cursor.skip_keywords(MODIFIERS);
        if cursor.backend() == MySql && cursor.is_at_any(&["algorithm", "definer", "sql"]) {
            // A user can have the name of a kind, so skip the token after each `=`.
            let is_kind = |token: Token<'_>| Self::ALL.iter().any(|it| token.is_keyword(it.0));
            loop {
                cursor.take_until(|token| token == Token::Symbol('=') || is_kind(token));
                if !cursor.eat_symbol('=') {
                    break;
                }
                cursor.advance();
            }
        }
        let (_, kind) = Self::ALL.into_iter().find(|(word, _)| cursor.eat(word))?;
        if cursor.is_at("if") && cursor.remaining().get(1)?.is_keyword("not") {
            cursor.skip_past("exists");
        }
        Some(kind)
    }
}

/// An object that a script defines, and that its later statements may use.
pub(super) struct Definition {
    pub(super) kind: ObjectKind,
    /// The name of the view or routine, or of the table whose writes fire the trigger or rule.
    pub(super) used_as: String,
    /// The text after the first keyword, and the content of PostgreSQL's strings.
    pub(super) bodies: Vec<String>,
}

impl Definition {
    /// Describes the statement `text`, whose first tokens are at the cursor and contain `strings`.
    pub(super) fn of(
        text: &str,
        mut cursor: TokenCursor<'_, '_>,
        strings: &[SqlString<'_>],
    ) -> Option<Self> {
        let backend = cursor.backend();
        let kind = ObjectKind::take(&mut cursor)?;
        match kind {
            ObjectKind::Table => return None,
            // No statement can call a trigger function.
            ObjectKind::Function if cursor.clone().skip_past("trigger") => {
                return Some(Self {
                    kind,
                    used_as: String::new(),
                    bodies: Vec::new(),
                });
            }
            ObjectKind::Trigger => _ = cursor.skip_past("on"),
            ObjectKind::Rule => _ = cursor.skip_past("to"),
            _ => {}
        }
        let used_as = cursor.take_qualified_name()?.pop()?;
        let (_, first) = Tokenizer::new(text, backend).next_with_span()?;
        let mut bodies = vec![text[first.end..].to_owned()];
        if backend == Postgres && matches!(kind, ObjectKind::Function | ObjectKind::Procedure) {
            bodies.extend(strings.iter().map(|it| it.content()));
        }
        Some(Self {
            kind,
            used_as,
            bodies,
        })
    }
}

/// Returns the number of blocks of a definition that are open at its first semicolon. It is 0 for
/// any other statement.
pub(super) fn blocks_opened_by(mut cursor: TokenCursor<'_, '_>) -> usize {
    use ObjectKind::{Function, Procedure, Trigger};
    let Some(kind) = ObjectKind::take(&mut cursor) else {
        return 0;
    };
    match (cursor.backend(), kind) {
        (MySql, _) => skip_mysql_header(kind, &mut cursor).map_or(0, |()| blocks_after(0, cursor)),
        // <https://www.postgresql.org/docs/current/sql-createfunction.html>
        (Postgres, Function | Procedure) => {
            while cursor.skip_past("begin") {
                if cursor.eat("atomic") {
                    return blocks_after(1, cursor);
                }
            }
            0
        }
        (DbBackend::Sqlite, Trigger) => 1,
        _ => 0,
    }
}

/// Skips to the body: <https://dev.mysql.com/doc/refman/8.4/en/create-procedure.html>.
fn skip_mysql_header(kind: ObjectKind, cursor: &mut TokenCursor<'_, '_>) -> Option<()> {
    #[rustfmt::skip]
    const CHARACTERISTICS: &[&str] = &[
        "contains", "data", "definer", "deterministic", "invoker", "language", "modifies", "no",
        "not", "reads", "security", "sql",
    ];
    cursor.take_qualified_name()?;
    match kind {
        ObjectKind::Procedure => {
            cursor.take_parenthesized()?;
            cursor.skip_keywords(CHARACTERISTICS);
            while cursor.eat("comment") {
                cursor.advance();
                cursor.skip_keywords(CHARACTERISTICS);
            }
        }
        ObjectKind::Function => {
            cursor.take_parenthesized()?;
            cursor
                .take_until_keyword(&["begin", "case", "if", "loop", "repeat", "return", "while"]);
        }
        ObjectKind::Trigger => {
            (cursor.skip_past("each") && cursor.eat("row")).then_some(())?;
            if cursor.eat("follows") || cursor.eat("precedes") {
                cursor.advance();
            }
        }
        ObjectKind::Event => cursor.skip_past("do").then_some(())?,
        _ => return None,
    }
    Some(())
}

/// Returns the number of open blocks at the next semicolon, if there are `open` at the cursor,
/// where a statement of a body starts.
pub(super) fn blocks_after(mut open: usize, mut cursor: TokenCursor<'_, '_>) -> usize {
    // <https://dev.mysql.com/doc/refman/8.4/en/sql-compound-statements.html>
    while cursor.backend() == MySql {
        if cursor.remaining().get(1) == Some(&Token::Symbol(':')) {
            // A label.
            cursor.advance();
            cursor.advance();
        }
        if cursor.eat("begin") || cursor.eat("loop") || cursor.eat("repeat") {
            open += 1;
            cursor.skip_keywords(&["not", "atomic"]);
        } else if cursor.eat("if") || cursor.eat("case") {
            open += 1;
            skip_past_then(&mut cursor);
        } else if cursor.eat("while") || cursor.eat("for") {
            open += 1;
            cursor.skip_past("do");
        } else if cursor.eat("elseif") || cursor.eat("when") {
            skip_past_then(&mut cursor);
        } else if cursor.eat("declare") {
            skip_handler_conditions(&mut cursor);
        } else if !cursor.eat("else") {
            break;
        }
    }
    open.saturating_sub(usize::from(cursor.is_at_any(&["end", "until"])))
}

/// Skips a condition, whose `CASE` expressions have a `THEN` of their own.
fn skip_past_then(cursor: &mut TokenCursor<'_, '_>) {
    let mut cases = 0_usize;
    while !cursor.is_at_end() {
        cursor.take_until_keyword(&["case", "end", "then"]);
        if cursor.eat("case") {
            cases += 1;
        } else if cursor.eat("end") {
            cases = cases.saturating_sub(1);
        } else if cursor.eat("then") && cases == 0 {
            return;
        }
    }
}

/// Skips to the statement of `DECLARE ... HANDLER FOR conditions statement`, or to the end of any
/// other declaration.
fn skip_handler_conditions(cursor: &mut TokenCursor<'_, '_>) {
    cursor.advance();
    if !(cursor.eat("handler") && cursor.eat("for")) {
        cursor.take_until(|_| false);
    }
    loop {
        cursor.skip_keywords(&["not", "sqlstate", "value"]);
        cursor.advance();
        if !cursor.eat_symbol(',') {
            return;
        }
    }
}
