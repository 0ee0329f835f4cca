//! Finds the tables that SQL text writes, and the routines that it calls.
//!
//! Every write has a *verb*, such as `UPDATE` or `CALL`. The scanner therefore needs no grammar for
//! what surrounds a write, such as `WITH`, `EXPLAIN ANALYZE` or the control flow of a routine. Each
//! verb is one of these:
//!
//! - The start of a write that [`parse_write`] understands.
//! - In a place where no statement can run, such as `ON DELETE` or the body of a new trigger.
//! - Unclear. Every name in its statement then counts as written.
//!
//! Invariant: SQL that the scanner does not understand yields more tables, never fewer. Tested
//! against the servers in `tests/programs/raw_sql/`.

mod calls;
mod definitions;
mod statements;
#[cfg(test)]
mod tests;
mod text;

use std::collections::HashSet;

use itertools::Itertools;
use sea_orm::DatabaseBackend::{MySql, Postgres, Sqlite};
use sea_orm::DbBackend;

pub(crate) use self::calls::Call;
use self::definitions::{Definition, ObjectKind};
pub(crate) use self::statements::session_prefix_len;
use self::statements::{Statement, statements};
use super::written_table::{Naming, WrittenTable, parse_write, to_table_name};
use crate::capture::data::TableName;
use crate::sql::{Token, TokenCursor, starts_with_keyword};

/// The maximum depth of SQL inside the strings of other SQL. Anything deeper is unclear.
const MAX_NESTING: usize = 6;

/// What some SQL text may do when it runs.
#[derive(Debug, Default)]
pub(crate) struct Script {
    /// The written tables, in order of appearance.
    pub(crate) tables: Vec<WrittenTable>,
    pub(crate) calls: Vec<Call>,
    /// Whether it creates, alters or drops anything.
    pub(crate) changes_schema: bool,
}

impl Script {
    /// Scans the application's SQL, which may contain several statements.
    pub(crate) fn of(sql: &str, backend: DbBackend) -> Self {
        let mut scanner = Scanner::new(backend, None);
        if !is_one_select(sql) || sql.contains('(') {
            scanner.scan(sql, Source::Application);
        }
        scanner.finish()
    }

    /// Scans the body or the `CREATE` statement of a routine, trigger or rule. Its unqualified
    /// names are in `schema`, if that is given.
    pub(crate) fn of_body(sql: &str, backend: DbBackend, schema: Option<String>) -> Self {
        let mut scanner = Scanner::new(backend, schema);
        let start = usize::from(starts_with_keyword(sql, "create")) * "create".len();
        scanner.scan(&sql[start..], Source::Body);
        scanner.finish()
    }

    /// Returns the script of a routine in another language than SQL.
    pub(crate) fn of_unclear(text: &str, backend: DbBackend) -> Self {
        let mut scanner = Scanner::new(backend, None);
        scanner.add_unclear(text);
        scanner.finish()
    }

    /// Returns true if it can change no rows.
    pub(crate) fn is_inert(&self) -> bool {
        self.tables.is_empty() && self.calls.is_empty()
    }
}

/// Returns the [tables](Script::tables) of `sql`.
pub(crate) fn written_tables(sql: &str, backend: DbBackend) -> Vec<WrittenTable> {
    if is_one_select(sql) {
        return Vec::new();
    }
    Script::of(sql, backend).tables
}

fn is_one_select(sql: &str) -> bool {
    starts_with_keyword(sql.trim_start(), "select") && !sql.contains(';')
}

/// Where the scanned text comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source<'a> {
    Application,
    /// A routine, a trigger, a rule or a `DO` block.
    Body,
    /// A string that `script` may execute. It can be only a part of a statement.
    String {
        script: &'a str,
    },
}

struct Scanner {
    backend: DbBackend,
    script: Script,
    /// The objects that earlier statements create, and that none has used yet.
    definitions: Vec<Definition>,
    /// The names in unclear statements.
    mentioned: HashSet<String>,
    /// The schema of unqualified names, if it is not the session's.
    schema: Option<String>,
    naming: Naming,
    nesting: usize,
}

impl Scanner {
    fn new(backend: DbBackend, schema: Option<String>) -> Self {
        Self {
            backend,
            script: Script::default(),
            definitions: Vec::new(),
            mentioned: HashSet::new(),
            schema,
            naming: Naming::Exact,
            nesting: 0,
        }
    }

    fn finish(self) -> Script {
        Script {
            tables: self.script.tables.into_iter().unique().collect(),
            calls: self.script.calls.into_iter().unique().collect(),
            ..self.script
        }
    }

    fn scan(&mut self, sql: &str, source: Source<'_>) {
        if self.nesting > MAX_NESTING {
            return self.add_unclear(sql);
        }
        self.nesting += 1;
        // sqlx trims the text on SQLite. The semicolon is a token only if no quote is left open.
        let text = format!("{}\n;", sql.trim().trim_start_matches('\u{feff}'));
        let (mut strings, mut executes_strings) = (Vec::new(), false);
        for statement in statements(&text, self.backend) {
            let (tables, calls) = (self.script.tables.len(), self.script.calls.len());
            if !self.scan_statement(&statement, source) {
                self.add_unclear(match source {
                    Source::String { script } => script,
                    _ => statement.text,
                });
            }
            self.scan_used_definitions(tables, calls);
            self.follow_schema_switch(&statement);
            let cursor = TokenCursor::new(&statement.tokens, self.backend);
            if let Some(definition) = Definition::of(statement.text, cursor, &statement.strings) {
                self.definitions.push(definition);
            } else {
                executes_strings |= self.executes_strings(&statement.tokens, source);
                strings.extend(statement.strings);
            }
        }
        if executes_strings {
            for string in strings.into_iter().unique() {
                self.scan(&string.content(), Source::String { script: sql });
            }
        }
        self.nesting -= 1;
    }

    /// Adds the writes and calls of `statement`. Returns false if it is unclear.
    fn scan_statement(&mut self, statement: &Statement<'_>, source: Source<'_>) -> bool {
        let (tokens, backend) = (&statement.tokens[..], self.backend);
        let mut cursor = TokenCursor::new(tokens, backend);
        let is_ddl = cursor.is_at_any(&["create", "alter", "drop"]);
        self.script.changes_schema |= is_ddl;
        if !is_ddl && (source != Source::Application || calls::is_only_a_call(cursor.clone())) {
            for name in calls::functions(tokens, backend) {
                let name = self.qualified(name);
                self.script.calls.push(Call::Possible(name));
            }
        }
        let mut is_clear = !statement.may_hide_others;
        if runs_no_statement(cursor.clone()) {
            return is_clear;
        }
        while let Some(token) = cursor.remaining().first() {
            let previous = tokens[..tokens.len() - cursor.remaining().len()].last();
            let mut rest = cursor.clone();
            cursor.advance();
            if !matches!(token, Token::Word(_)) || precedes_name(previous) {
                continue;
            }
            if token.is_keyword("select") {
                skip_nested_statement(&mut cursor);
            } else if token.is_any_keyword(&["create", "grant"]) {
                // PostgreSQL runs the query of `CREATE TABLE AS`, whose `WITH` clause can write.
                let is_table = ObjectKind::take(&mut rest) == Some(ObjectKind::Table);
                if !(backend == Postgres && is_table && cursor.skip_past("as")) {
                    break;
                }
            } else if backend == Postgres && is_do_block(rest.remaining()) {
                is_clear &= self.scan_do_block(statement);
            } else if is_verb(rest.remaining(), backend) {
                let write = rest.take_until(|token| token == Token::Symbol(')'));
                if self.add_write_or_call(write.clone()) {
                    skip_nested_statement(&mut cursor);
                } else {
                    is_clear &= is_part_of_clause(previous, write);
                }
            }
        }
        is_clear
    }

    /// Adds the statement that starts with a verb. Returns false if it is not understood.
    fn add_write_or_call(&mut self, mut cursor: TokenCursor<'_, '_>) -> bool {
        if cursor.eat("call") {
            let name = cursor.take_qualified_name();
            let is_complete = cursor.take_parenthesized().is_some() || cursor.is_at_end();
            let Some(name) = name.filter(|_| is_complete) else {
                return false;
            };
            let name = self.qualified(to_table_name(name));
            self.script.calls.push(Call::Procedure(name));
            return true;
        }
        let Some(tables) = parse_write(cursor) else {
            return false;
        };
        for table in tables {
            self.script.tables.push(WrittenTable {
                name: self.qualified(table.name.clone()),
                naming: (table.name.schema.as_ref()).map_or(self.naming, |_| Naming::Exact),
                ..table
            });
        }
        true
    }

    fn qualified(&self, name: TableName) -> TableName {
        TableName {
            schema: name.schema.or_else(|| self.schema.clone()),
            ..name
        }
    }

    /// Scans the body of a `DO` block. Returns false unless it is one string of PL/pgSQL.
    fn scan_do_block(&mut self, statement: &Statement<'_>) -> bool {
        let mut cursor = TokenCursor::new(&statement.tokens, Postgres);
        let mut strings = statement.strings.clone();
        // The language can be a string too.
        strings.retain(|string| string.content() != "plpgsql");
        let is_sql = !cursor.skip_past("language")
            || strings.len() < statement.strings.len()
            || cursor.take_identifier().as_deref() == Some("plpgsql");
        match strings[..] {
            [body] if is_sql => {
                self.scan(&body.content(), Source::Body);
                true
            }
            _ => false,
        }
    }

    /// Returns true if the statement runs dynamic SQL.
    fn executes_strings(&self, tokens: &[Token<'_>], source: Source<'_>) -> bool {
        let mut pairs = tokens.iter().tuple_windows();
        match self.backend {
            MySql => pairs.any(|(word, _)| word.is_any_keyword(&["prepare", "execute"])),
            Postgres if source != Source::Application => pairs.any(|(word, next)| {
                word.is_keyword("execute") && !next.is_any_keyword(&["function", "procedure", "on"])
            }),
            _ => false,
        }
    }

    /// Scans the objects that this script has created, and that the tables and calls from these
    /// positions on use. The catalog does not show them yet.
    fn scan_used_definitions(&mut self, first_table: usize, first_call: usize) {
        loop {
            let is_used = |definition: &Definition| {
                let tables = self.script.tables[first_table..].iter().map(|it| &it.name);
                let calls = self.script.calls[first_call..].iter().map(Call::name);
                (tables.chain(calls)).any(|it| it.table.eq_ignore_ascii_case(&definition.used_as))
            };
            let Some(index) = self.definitions.iter().position(is_used) else {
                return;
            };
            let Definition { kind, bodies, .. } = self.definitions.remove(index);
            for body in &bodies {
                match kind {
                    ObjectKind::View => self.add_unclear(body),
                    _ => self.scan(body, Source::Body),
                }
            }
        }
    }

    /// Notes a statement after which a name may mean another table than before the script.
    fn follow_schema_switch(&mut self, statement: &Statement<'_>) {
        let mut cursor = TokenCursor::new(&statement.tokens, self.backend);
        let switches = match self.backend {
            MySql if cursor.eat("use") => {
                self.schema = cursor.take_identifier();
                true
            }
            Postgres if !cursor.is_at_any(&["insert", "update", "delete", "create", "alter"]) => {
                statement.text.to_ascii_lowercase().contains("search_path")
                    || (cursor.eat("set") && cursor.skip_past("schema"))
            }
            _ => false,
        };
        if switches {
            self.naming = Naming::AnySchema;
        }
    }

    /// Counts each name in `text` as a written table and a called routine. That includes the words
    /// in strings and comments, which the server may delimit differently.
    fn add_unclear(&mut self, text: &str) {
        for name in text::names(text, self.backend) {
            if self.mentioned.insert(name.clone()) {
                let name = to_table_name(vec![name]);
                self.script.calls.push(Call::Possible(name.clone()));
                self.script.tables.push(WrittenTable::mentioned(name));
            }
        }
    }
}

/// Returns true if the statement's first words show that none of its verbs starts a statement.
fn runs_no_statement(mut cursor: TokenCursor<'_, '_>) -> bool {
    const HEADS: &[&str] = &[
        "alter", "comment", "drop", "lock", "pragma", "revoke", "show", "table", "values",
    ];
    let tokens = cursor.remaining();
    if tokens.get(1) == Some(&Token::Symbol(':')) {
        // The first word is a label.
        false
    } else if cursor.eat("set") {
        // <https://mariadb.com/kb/en/set-statement/>
        !cursor.is_at("statement")
    } else if cursor.eat("explain") || cursor.eat("describe") || cursor.eat("desc") {
        // PostgreSQL also accepts `EXPLAIN ("analyze")`.
        let options = cursor
            .take_parenthesized()
            .map_or(&[][..], |it| it.remaining());
        !(tokens.iter()).any(|token| token.is_any_keyword(&["analyze", "analyse"]))
            && !options.iter().any(|it| matches!(it, Token::Quoted(..)))
    } else {
        cursor.is_at_any(HEADS) || (cursor.eat("analyze") && cursor.is_at("table"))
    }
}

/// Returns true if a word after `previous` is a name or a part of a list, whatever the word is.
fn precedes_name(previous: Option<&Token<'_>>) -> bool {
    matches!(previous, Some(Token::Symbol('.' | ',' | '@')))
}

/// Returns true if `tokens` start with a word that can start a write or a call.
fn is_verb(tokens: &[Token<'_>], backend: DbBackend) -> bool {
    let (Some(word), next) = (tokens.first(), tokens.get(1)) else {
        return false;
    };
    let own_verbs: &[&str] = match backend {
        Postgres => &["call", "copy", "merge"],
        Sqlite => &["replace"],
        _ => &["call", "replace"],
    };
    let is_verb = word.is_any_keyword(&["insert", "update", "delete", "truncate"])
        || word.is_any_keyword(own_verbs)
        || (word.is_keyword("load") && next.is_some_and(|it| it.is_any_keyword(&["data", "xml"])));
    is_verb
        && match next {
            // An operand or a label.
            Some(Token::Symbol(',' | ')' | '=' | '<' | '>' | ':' | '+' | '-' | '|' | '!')) => false,
            // MariaDB accepts `.t` as the name of a table.
            Some(Token::Symbol('.')) => backend == MySql,
            // A function, or `COPY (query)`, whose query has a verb of its own if it writes.
            Some(Token::Symbol('(')) => word.is_keyword("update"),
            _ => true,
        }
}

/// Returns true if the verb that starts `rest` belongs to a clause such as `ON DELETE CASCADE`, or
/// is a name, because no statement can follow `previous`.
fn is_part_of_clause(previous: Option<&Token<'_>>, mut rest: TokenCursor<'_, '_>) -> bool {
    #[rustfmt::skip]
    const BEFORE_CLAUSE: &[&str] = &[
        "add", "after", "and", "before", "by", "column", "from", "join", "key", "of", "on", "or",
        "recursive", "revoke", "where", "with",
    ];
    previous.is_some_and(|previous| {
        previous.is_any_keyword(BEFORE_CLAUSE)
            || (previous.is_keyword("for") && rest.eat("update") && !rest.skip_past("set"))
    })
}

fn is_do_block(tokens: &[Token<'_>]) -> bool {
    matches!(tokens, [word, next, ..] if word.is_keyword("do")
        && (*next == Token::Literal || next.is_keyword("language")))
}

/// Skips the rest of a query or write, which cannot contain another write:
/// <https://www.postgresql.org/docs/current/queries-with.html#QUERIES-WITH-MODIFYING>. It ends at a
/// closing parenthesis, or at the `LOOP` of PL/pgSQL's `FOR row IN query LOOP`.
fn skip_nested_statement(cursor: &mut TokenCursor<'_, '_>) {
    cursor.take_until(|token| token == Token::Symbol(')') || token.is_keyword("loop"));
}
