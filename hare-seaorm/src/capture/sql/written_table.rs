//! Finds the tables that a statement writes by reading its SQL text.
//!
//! This is not a full SQL parser. It reads the clauses that name the target tables and the
//! operations, and skips the rest. A statement that it does not recognise is assumed to write
//! nothing.

use std::fmt;

use itertools::Itertools;
use sea_orm::DbBackend;

use super::assigned_value::column_reference;
use crate::capture::data::operation::Operation::{self, Delete, Insert, Update};
use crate::capture::data::{AnyEntity, TableName};
use crate::sql::{QualifiedName, Token, TokenCursor, Tokenizer, starts_with_keyword};

/// The keywords that start the optional last clauses of an UPDATE or DELETE.
const TRAILING_CLAUSES: &[&str] = &["where", "order", "limit", "returning"];

/// A table that a statement writes.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct WrittenTable {
    pub(crate) name: TableName,
    pub(crate) kind: BypassKind,
    /// The operations that the statement may apply to rows. An upsert has two.
    pub(crate) operations: Vec<Operation>,
}

impl WrittenTable {
    /// Returns true if `entity`, which is on this table, captures one of the operations.
    pub(crate) fn is_captured_by(&self, entity: &AnyEntity) -> bool {
        let mut operations = self.operations.iter();
        operations.any(|operation| entity.operations.contains(*operation))
    }
}

/// The kind of statement in a [`Bypass`](crate::capture::Bypass).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum BypassKind {
    /// `INSERT`, including upserts and bulk loads from a file.
    Insert,
    /// `UPDATE`.
    Update,
    /// `DELETE`.
    Delete,
    /// `REPLACE` and `INSERT OR REPLACE`.
    Replace,
    /// `TRUNCATE`.
    Truncate,
    /// `MERGE`.
    Merge,
}

impl BypassKind {
    /// Returns the SQL keyword, such as `"INSERT"`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Insert => "INSERT",
            Self::Update => "UPDATE",
            Self::Delete => "DELETE",
            Self::Replace => "REPLACE",
            Self::Truncate => "TRUNCATE",
            Self::Merge => "MERGE",
        }
    }
}

impl fmt::Display for BypassKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Returns the tables that `sql` writes, in order of appearance.
///
/// `sql` may contain several statements, which are split at semicolons. Those between the `BEGIN`
/// and `END` of a trigger or routine are ignored, because they do not run now.
pub(crate) fn written_tables(sql: &str, backend: DbBackend) -> Vec<WrittenTable> {
    if starts_with_keyword(sql.trim_start(), "select") && !sql.contains(';') {
        return Vec::new();
    }
    let (mut tokenizer, mut tokens) = (Tokenizer::new(sql, backend), Vec::new());
    while let Some((token, span)) = tokenizer.next_with_span() {
        tokens.push(match token {
            // A table's name can look like a literal: `'t'` on SQLite, and `2fa` on MySQL.
            Token::Literal => Token::Quoted(sql[span].trim_matches('\''), '\''),
            token => token,
        });
    }
    let (mut tables, mut depth) = (Vec::new(), 0_usize);
    for statement in tokens.split(|token| *token == Token::Symbol(';')) {
        let mut cursor = TokenCursor::new(statement, backend);
        if depth == 0 && !is_definition_with_body(cursor.clone()) {
            tables.extend(parse_statement(cursor));
        } else if cursor.eat("end") {
            let ends_block = !cursor.is_at_any(&["if", "case", "loop", "while", "repeat", "for"]);
            depth -= usize::from(ends_block);
        } else {
            while cursor.skip_past("begin") {
                depth += usize::from(!cursor.is_at("end"));
            }
        }
    }
    tables
}

/// Returns the columns that `sql` may change, in any table.
///
/// A name or a list of names counts if it has `SET`, `UPDATE` or a comma before it and `=` after
/// it. The result can therefore include columns that are only compared.
pub(crate) fn assigned_columns(sql: &str, backend: DbBackend) -> Vec<String> {
    let tokens = Tokenizer::new(sql, backend).collect_vec();
    let starts = |t: &Token<'_>| *t == Token::Symbol(',') || t.is_any_keyword(&["set", "update"]);
    let ends = |t: Token<'_>| matches!(t, Token::Symbol(',' | ';')) || t.is_keyword("where");
    let mut columns = Vec::new();
    for index in tokens.iter().positions(starts) {
        let mut cursor = TokenCursor::new(&tokens[index + 1..], backend);
        let mut names = match cursor.take_parenthesized() {
            Some(mut list) => parse_table_names(&mut list),
            None => Vec::from_iter(cursor.take_qualified_name()),
        };
        // MySQL also assigns with `:=`.
        cursor.eat_symbol(':');
        if cursor.eat_symbol('=') {
            // The upsert idioms `id = id` and `id = LAST_INSERT_ID(id)` change nothing.
            let value = match cursor.take_until(ends).remaining() {
                [call, _, argument @ .., _] if call.is_keyword("last_insert_id") => argument,
                value => value,
            };
            names.retain(|name| column_reference(value, backend).as_ref() != Some(name));
            columns.extend(names.iter_mut().filter_map(Vec::pop));
        }
    }
    columns
}

/// Returns true if the statement creates or alters an object whose body can contain statements.
fn is_definition_with_body(mut cursor: TokenCursor<'_, '_>) -> bool {
    if !cursor.is_at_any(&["create", "alter"]) {
        return false;
    }
    cursor.take_until_keyword(&["trigger", "procedure", "function", "event", "table"]);
    !cursor.is_at_end() && !cursor.is_at("table")
}

/// Returns the tables that one statement writes, starting with those in its `WITH` clause.
pub(super) fn parse_statement(mut cursor: TokenCursor<'_, '_>) -> Vec<WrittenTable> {
    skip_executing_prefix(&mut cursor);
    while cursor.eat_symbol('(') {}
    let mut tables = parse_with_clause(&mut cursor);
    if cursor.eat("insert") {
        tables.extend(parse_insert(&mut cursor));
    } else if cursor.eat("replace") {
        cursor.skip_keywords(&["low_priority", "delayed", "into"]);
        tables.extend(to_replaced_table(parse_table_name(&mut cursor)));
    } else if cursor.eat("update") {
        tables.extend(parse_update(&mut cursor));
    } else if cursor.eat("delete") {
        tables.extend(parse_delete(&mut cursor));
    } else if cursor.eat("truncate") {
        cursor.eat("table");
        let names = parse_table_names(&mut cursor);
        tables.extend(to_written_tables(BypassKind::Truncate, &[Delete], names));
    } else if cursor.eat("merge") {
        tables.extend(parse_merge(&mut cursor));
    } else if cursor.eat("copy") {
        tables.extend(parse_copy(&mut cursor));
    } else if cursor.eat("load") {
        tables.extend(parse_load(&mut cursor));
    }
    tables
}

/// Skips a prefix that executes the statement after it: `EXPLAIN ANALYZE`, `CREATE TABLE ... AS`,
/// `PREPARE ... AS`, and MariaDB's `ANALYZE`, `BEGIN NOT ATOMIC` and `SET STATEMENT ... FOR`.
fn skip_executing_prefix(cursor: &mut TokenCursor<'_, '_>) {
    const STATEMENT_KEYWORDS: [&str; 7] = [
        "insert", "replace", "update", "delete", "merge", "with", "select",
    ];
    cursor.skip_keywords(&["begin", "not", "atomic"]);
    let mut rest = cursor.clone();
    let executes_statement = if rest.is_at_any(&["explain", "analyze"]) {
        let prefix = rest.take_until_keyword(&STATEMENT_KEYWORDS).remaining();
        (prefix.iter()).any(|token| token.is_any_keyword(&["analyze", "analyse"]))
    } else if rest.is_at_any(&["create", "prepare"]) {
        rest.skip_past("as")
    } else {
        rest.eat("set") && rest.eat("statement") && rest.skip_past("for")
    };
    if executes_statement {
        *cursor = rest;
    }
}

/// Parses a `WITH` clause, if one is next, and returns the tables that it writes. Only PostgreSQL
/// allows writes there. Leaves the cursor at the main statement.
fn parse_with_clause(cursor: &mut TokenCursor<'_, '_>) -> Vec<WrittenTable> {
    let mut tables = Vec::new();
    let mut has_query = cursor.eat("with");
    cursor.eat("recursive");
    while has_query {
        // Each query has the form `name [(columns)] AS [[NOT] MATERIALIZED] (query)`.
        cursor.take_identifier();
        cursor.take_parenthesized();
        cursor.eat("as");
        cursor.skip_keywords(&["not", "materialized"]);
        let Some(query) = cursor.take_parenthesized() else {
            break;
        };
        tables.extend(parse_statement(query));
        // Skip `SEARCH ... BY columns SET column` and `CYCLE columns SET ... USING column`:
        // <https://www.postgresql.org/docs/current/sql-select.html#SQL-WITH>.
        if cursor.eat("search") && cursor.skip_past("by") {
            while cursor.take_identifier().is_some() && cursor.eat_symbol(',') {}
            cursor.eat("set");
            cursor.take_identifier();
        }
        if cursor.eat("cycle") && cursor.skip_past("using") {
            cursor.take_identifier();
        }
        has_query = cursor.eat_symbol(',');
    }
    tables
}

/// Parses the rest of a statement after the keyword `INSERT`, and returns its target table.
fn parse_insert(cursor: &mut TokenCursor<'_, '_>) -> Vec<WrittenTable> {
    let is_or_replace = eat_conflict_resolution(cursor);
    cursor.skip_keywords(&["low_priority", "delayed", "high_priority", "ignore", "into"]);
    let name = parse_table_name(cursor);
    if is_or_replace {
        return to_replaced_table(name);
    }
    let operations: &[_] = if skip_to_upsert_clause(cursor) {
        &[Insert, Update]
    } else {
        &[Insert]
    };
    to_written_tables(BypassKind::Insert, operations, name)
}

/// Consumes SQLite's `OR IGNORE`, `OR REPLACE` or a similar clause, if one is next. Returns true
/// only for `OR REPLACE`, which deletes conflicting rows.
fn eat_conflict_resolution(cursor: &mut TokenCursor<'_, '_>) -> bool {
    let is_replace = |word: String| word.eq_ignore_ascii_case("replace");
    cursor.eat("or") && cursor.take_identifier().is_some_and(is_replace)
}

/// Searches the rest of an INSERT for `ON DUPLICATE KEY UPDATE` or `ON CONFLICT ... DO UPDATE`.
/// Returns true if it finds one.
fn skip_to_upsert_clause(cursor: &mut TokenCursor<'_, '_>) -> bool {
    // Check every `ON`, because an earlier one can belong to a join in `INSERT ... SELECT`.
    while cursor.skip_past("on") {
        if cursor.eat("duplicate") {
            return true;
        }
        if cursor.eat("conflict") && cursor.skip_past("do") && cursor.eat("update") {
            return true;
        }
    }
    false
}

/// Parses the rest of a statement after the keyword `UPDATE`, and returns the tables whose columns
/// it may assign.
fn parse_update(cursor: &mut TokenCursor<'_, '_>) -> Vec<WrittenTable> {
    let is_or_replace = eat_conflict_resolution(cursor);
    cursor.skip_keywords(&["low_priority", "ignore"]);
    let operations: &[_] = if is_or_replace {
        &[Update, Delete]
    } else {
        &[Update]
    };
    if cursor.backend() != DbBackend::MySql {
        return to_written_tables(BypassKind::Update, operations, parse_table_name(cursor));
    }
    // MySQL can join several tables before `SET`. Keep only the tables whose columns `SET` assigns,
    // because the rest are only read.
    let mut tables = parse_table_references(cursor.take_until_keyword(&["set"]));
    cursor.eat("set");
    let qualifiers = parse_assignment_qualifiers(cursor.take_until_keyword(TRAILING_CLAUSES));
    // An empty qualifier, as in `SET x = 1`, keeps every table, because `x` may be in any.
    tables.retain(|table| (qualifiers.iter()).any(|it| it.is_empty() || table.matches(it)));
    let names = tables.into_iter().map(|table| table.name);
    to_written_tables(BypassKind::Update, operations, names)
}

/// Parses the assignments after `SET` and returns the table that qualifies each column. The name is
/// empty for an unqualified column, so `t.a = 1, b = 2` yields `[["t"], []]`.
fn parse_assignment_qualifiers(mut cursor: TokenCursor<'_, '_>) -> Vec<QualifiedName> {
    let mut qualifiers = Vec::new();
    loop {
        let mut assignment = cursor.take_until(|token| token == Token::Symbol(','));
        let mut name = assignment.take_qualified_name().unwrap_or_default();
        // Drop the column, which is the last part of the name: `t.a` becomes `t`.
        name.pop();
        qualifiers.push(name);
        if !cursor.eat_symbol(',') {
            return qualifiers;
        }
    }
}

/// Parses the rest of a statement after the keyword `DELETE`, and returns the tables that it
/// deletes from.
fn parse_delete(cursor: &mut TokenCursor<'_, '_>) -> Vec<WrittenTable> {
    cursor.skip_keywords(&["low_priority", "quick", "ignore"]);
    let targets_precede_from = !cursor.eat("from");
    let targets = parse_table_names(cursor);
    // MySQL has two multi-table forms: `DELETE targets FROM tables` and
    // `DELETE FROM targets USING tables`. In both, a target can be an alias of one of the tables.
    let is_multi_table = cursor.backend() == DbBackend::MySql
        && ((targets_precede_from && cursor.eat("from")) || cursor.eat("using"));
    let tables = if is_multi_table {
        parse_table_references(cursor.take_until_keyword(TRAILING_CLAUSES))
    } else {
        Vec::new()
    };
    let names = targets.into_iter().map(|target| {
        let table = tables.iter().find(|table| table.matches(&target));
        table.map_or(target, |table| table.name.clone())
    });
    to_written_tables(BypassKind::Delete, &[Delete], names)
}

/// Parses the rest of a statement after the keyword `MERGE`. Returns its target table, with the
/// operation of each `WHEN ... THEN` clause.
fn parse_merge(cursor: &mut TokenCursor<'_, '_>) -> Vec<WrittenTable> {
    cursor.eat("into");
    let name = parse_table_name(cursor);
    let mut operations = Vec::new();
    while cursor.skip_past("then") {
        let is_next = |operation: &Operation| cursor.is_at(operation.as_str());
        operations.extend([Insert, Update, Delete].into_iter().find(is_next));
    }
    to_written_tables(BypassKind::Merge, &operations, name)
}

/// Parses the rest of a PostgreSQL statement after the keyword `COPY`. Returns the table of
/// `COPY table FROM`, or those that the query of `COPY (query) TO` writes.
fn parse_copy(cursor: &mut TokenCursor<'_, '_>) -> Vec<WrittenTable> {
    if let Some(query) = cursor.take_parenthesized() {
        return parse_statement(query);
    }
    let name = cursor.take_qualified_name();
    let _columns = cursor.take_parenthesized();
    let name = name.filter(|_| cursor.is_at("from"));
    to_written_tables(BypassKind::Insert, &[Insert], name)
}

/// Parses the rest of a MySQL statement after the keyword `LOAD`. Returns the table of
/// `LOAD DATA ... [REPLACE] INTO TABLE table`.
fn parse_load(cursor: &mut TokenCursor<'_, '_>) -> Vec<WrittenTable> {
    cursor.take_until_keyword(&["replace", "into"]);
    let is_replace = cursor.eat("replace");
    cursor.skip_keywords(&["into", "table"]);
    let name = cursor.take_qualified_name();
    if is_replace {
        return to_replaced_table(name);
    }
    to_written_tables(BypassKind::Insert, &[Insert], name)
}

/// Parses a table name, or returns `None` if none is next.
///
/// PostgreSQL's inheritance modifiers, as in `ONLY a`, `ONLY (a)` and `a *`, are ignored.
fn parse_table_name(cursor: &mut TokenCursor<'_, '_>) -> Option<QualifiedName> {
    // Treat `only` as the name of a table or schema, not as the modifier, if it is the last token
    // or if `.`, `*` or `,` follows it.
    let next = cursor.remaining().get(1);
    let is_name = matches!(next, None | Some(Token::Symbol('.' | '*' | ',')));
    if cursor.backend() == DbBackend::Postgres && !is_name {
        cursor.eat("only");
    }
    let is_parenthesized = cursor.eat_symbol('(');
    let name = cursor.take_qualified_name()?;
    if is_parenthesized {
        cursor.eat_symbol(')');
    }
    cursor.eat_symbol('*');
    Some(name)
}

/// Parses a comma-separated list of table names without aliases.
fn parse_table_names(cursor: &mut TokenCursor<'_, '_>) -> Vec<QualifiedName> {
    let mut names = Vec::new();
    while let Some(name) = parse_table_name(cursor) {
        names.push(name);
        if !cursor.eat_symbol(',') {
            break;
        }
    }
    names
}

/// A table and its alias in the table list of a MySQL UPDATE or DELETE.
#[derive(Debug, Clone)]
pub(super) struct TableReference {
    pub(super) name: QualifiedName,
    alias: Option<String>,
}

impl TableReference {
    /// Returns true if `name` refers to this table, ignoring ASCII case.
    ///
    /// A table with an alias only matches that alias. Without an alias, the parts of the two names
    /// are compared from the right, so either name may omit the schema.
    fn matches(&self, name: &[String]) -> bool {
        match &self.alias {
            Some(alias) => matches!(name, [part] if alias.eq_ignore_ascii_case(part)),
            None => {
                let mut pairs = self.name.iter().rev().zip(name.iter().rev());
                pairs.all(|(part, other_part)| part.eq_ignore_ascii_case(other_part))
            }
        }
    }
}

/// Returns the tables in a MySQL table list such as `a AS b JOIN c ON ..., (d, e)`. Tables inside
/// subqueries are omitted, because they are only read.
pub(super) fn parse_table_references(mut cursor: TokenCursor<'_, '_>) -> Vec<TableReference> {
    let mut tables = Vec::new();
    let mut expects_table = true;
    while !cursor.is_at_end() {
        if cursor.eat_symbol(',') || cursor.eat("join") || cursor.eat("straight_join") {
            expects_table = true;
        } else if let Some(inner) = cursor.take_parenthesized() {
            // Recurse only into a nested table list such as `(d, e)`. Skip parentheses that enclose
            // a subquery or a join condition.
            if expects_table && !inner.is_at_any(&["select", "with", "values"]) {
                tables.extend(parse_table_references(inner));
            }
            expects_table = false;
        } else if expects_table && !cursor.eat("lateral") {
            let Some(name) = cursor.take_qualified_name() else {
                break;
            };
            let alias = parse_alias(&mut cursor);
            tables.push(TableReference { name, alias });
            expects_table = false;
        } else {
            cursor.advance();
        }
    }
    tables
}

/// Parses `[AS] alias` after a table name. Returns `None` if the table has no alias.
fn parse_alias(cursor: &mut TokenCursor<'_, '_>) -> Option<String> {
    // `AS` is optional, so the keywords that can follow a table must not be read as its alias.
    const JOINS: &[&str] = &["join", "inner", "left", "right", "cross", "natural", "full"];
    const HINTS: &[&str] = &["straight_join", "use", "force", "ignore"];
    const CLAUSES: &[&str] = &["on", "using", "where", "set", "for"];
    if cursor.eat("partition") {
        cursor.take_parenthesized();
    }
    cursor.eat("as");
    if cursor.is_at_any(JOINS) || cursor.is_at_any(HINTS) || cursor.is_at_any(CLAUSES) {
        return None;
    }
    cursor.take_identifier()
}

/// Returns a [`WrittenTable`] with the same kind and operations for each of `names`.
fn to_written_tables(
    kind: BypassKind,
    operations: &[Operation],
    names: impl IntoIterator<Item = QualifiedName>,
) -> Vec<WrittenTable> {
    let to_table = |name| WrittenTable {
        name: to_table_name(name),
        kind,
        operations: operations.to_vec(),
    };
    names.into_iter().map(to_table).collect()
}

/// Converts a dotted name. The database in `database.schema.table` is ignored.
pub(super) fn to_table_name(mut name: QualifiedName) -> TableName {
    TableName {
        table: name.pop().unwrap_or_default(),
        schema: name.pop(),
    }
}

/// Returns the target table of a REPLACE, which deletes the rows that conflict with the new ones.
fn to_replaced_table(name: Option<QualifiedName>) -> Vec<WrittenTable> {
    to_written_tables(BypassKind::Replace, &[Insert, Delete], name)
}

#[cfg(test)]
mod tests {
    use sea_orm::DatabaseBackend::{MySql, Postgres, Sqlite};

    use super::*;

    const BACKENDS: &[DbBackend] = &[Postgres, MySql, Sqlite];

    /// Formats the kind, the table and the initials of the operations, as in `INSERT s.t iu`.
    fn describe(table: &WrittenTable) -> String {
        let mut operations = vec![Insert, Update, Delete];
        operations.retain(|operation| table.operations.contains(operation));
        let initials =
            String::from_iter(operations.iter().map(|operation| &operation.as_str()[..1]));
        format!("{} {} {initials}", table.kind, table.name)
    }

    /// Checks cases of the form `backends | statement | expected tables`.
    fn assert_written_tables(cases: &[&str]) {
        for case in cases {
            let (backends, rest) = case.split_once(" | ").unwrap();
            let (sql, expected) = rest.split_once(" |").unwrap();
            for name in backends.replace("all", "Postgres MySql Sqlite").split(' ') {
                let backend = BACKENDS
                    .iter()
                    .find(|backend| format!("{backend:?}") == name)
                    .unwrap();
                let found = Vec::from_iter(written_tables(sql, *backend).iter().map(describe));
                assert_eq!(found.join(", "), expected.trim(), "{name}: {sql}");
            }
        }
    }

    #[test]
    fn inserts() {
        assert_written_tables(&[
            "all | INSERT INTO t (a) VALUES (1) | INSERT t i",
            "all | insert into s . t select * from b | INSERT s.t i",
            r#"Postgres | INSERT INTO "S"."T" ("a") VALUES ($1) RETURNING "a" | INSERT S.T i"#,
            "Postgres | INSERT INTO S.T VALUES (1) | INSERT s.t i",
            "Sqlite | INSERT INTO [a b] VALUES (1) | INSERT a b i",
            "MySql | INSERT t VALUES (1) | INSERT t i",
            "MySql | INSERT LOW_PRIORITY IGNORE INTO `a``b` SET c = 1 | INSERT a`b i",
            "Sqlite | INSERT OR REPLACE INTO t VALUES (1) | REPLACE t id",
            "Sqlite | INSERT OR IGNORE INTO t VALUES (1) | INSERT t i",
            "MySql Sqlite | REPLACE INTO t VALUES (1) | REPLACE t id",
            "MySql | REPLACE DELAYED t VALUES (1) | REPLACE t id",
            "Postgres Sqlite | INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING | INSERT t i",
            "Postgres Sqlite | INSERT INTO t SELECT 1 FROM a JOIN b ON a.c = b.c WHERE true ON CONFLICT (id) WHERE x > 1 DO UPDATE SET a = 1 | INSERT t iu",
            "MySql | INSERT INTO t VALUES (1) ON DUPLICATE KEY UPDATE a = 1 | INSERT t iu",
            "Postgres | COPY s.t (a, b) FROM '/tmp/x' | INSERT s.t i",
            "Postgres | COPY t TO '/tmp/x' |",
            "MySql | LOAD DATA INFILE 'x' INTO TABLE t FIELDS TERMINATED BY ',' | INSERT t i",
            "MySql | LOAD DATA LOCAL INFILE 'x' REPLACE INTO TABLE t | REPLACE t id",
        ]);
    }

    #[test]
    fn updates() {
        assert_written_tables(&[
            "all | UPDATE t SET a = 1 WHERE b IN (SELECT b FROM c) | UPDATE t u",
            "all | UPDATE t AS x SET a = (SELECT max(a) FROM b), c = 2 | UPDATE t u",
            "Postgres | UPDATE ONLY t * AS x SET a = 1 FROM b | UPDATE t u",
            "Postgres | UPDATE ONLY (t) SET a = 1 | UPDATE t u",
            "Postgres | UPDATE only SET a = 1 | UPDATE set u",
            "Sqlite | UPDATE OR IGNORE t SET a = 1 FROM b | UPDATE t u",
            "Sqlite | UPDATE OR REPLACE t SET a = 1 | UPDATE t ud",
            "MySql | UPDATE LOW_PRIORITY IGNORE `t` SET `a` = ? | UPDATE t u",
            "MySql | UPDATE a, b SET a.x = b.x WHERE a.id = b.id | UPDATE a u",
            "MySql | UPDATE a x JOIN s.b AS y ON x.id = y.id SET y.c = f(1, 2), y.d = 1 | UPDATE s.b u",
            "MySql | UPDATE a JOIN (SELECT * FROM b) c USING (id) SET a.x = 1, s.a.y = 2 | UPDATE a u",
            "MySql | UPDATE (a, b) LEFT JOIN c ON a.id = c.id SET a.x = 1, c.y = 1 | UPDATE a u, UPDATE c u",
            "MySql | UPDATE a, b SET x = 1 | UPDATE a u, UPDATE b u",
            r#"MySql | UPDATE "t" SET a = 1 | UPDATE t u"#,
        ]);
    }

    #[test]
    fn deletes() {
        assert_written_tables(&[
            "all | DELETE FROM t WHERE a = 1 | DELETE t d",
            "all | DELETE FROM s.t | DELETE s.t d",
            "Postgres | DELETE FROM ONLY a AS x USING b, c WHERE x.id = b.id | DELETE a d",
            "MySql | DELETE QUICK IGNORE FROM t ORDER BY a LIMIT 1 | DELETE t d",
            "MySql | DELETE x, b FROM a AS x JOIN b ON x.id = b.id WHERE x.c = 1 | DELETE a d, DELETE b d",
            "MySql | DELETE s.a.*, c.* FROM s.a JOIN b JOIN c | DELETE s.a d, DELETE c d",
            "MySql | DELETE FROM x USING a AS x JOIN b WHERE x.id = b.id | DELETE a d",
            "MySql | DELETE a FROM s.a, b | DELETE s.a d",
            "Postgres MySql | TRUNCATE TABLE t | TRUNCATE t d",
            "Postgres | TRUNCATE ONLY a, s.b * RESTART IDENTITY | TRUNCATE a d, TRUNCATE s.b d",
        ]);
    }

    #[test]
    fn a_merge_has_the_operations_of_its_when_clauses() {
        assert_written_tables(&[
            "Postgres | MERGE INTO ONLY t AS x USING b ON x.id = b.id WHEN MATCHED AND b.c > 1 THEN DELETE WHEN NOT MATCHED THEN INSERT VALUES (1) | MERGE t id",
            "Postgres | MERGE INTO t USING b ON true WHEN MATCHED THEN UPDATE SET a = 1 WHEN NOT MATCHED THEN DO NOTHING | MERGE t u",
        ]);
    }

    #[test]
    fn writes_in_and_after_a_with_clause_are_found() {
        assert_written_tables(&[
            "all | WITH RECURSIVE a (x, y) AS (SELECT 1), b AS (SELECT 2) UPDATE t SET a = 1 | UPDATE t u",
            "Postgres | WITH gone AS NOT MATERIALIZED (DELETE FROM a RETURNING *), n AS (INSERT INTO b SELECT * FROM gone) SELECT 1 | DELETE a d, INSERT b i",
            "Postgres | WITH RECURSIVE a AS (SELECT 1) SEARCH DEPTH FIRST BY x SET y INSERT INTO t SELECT 1 | INSERT t i",
            "all | WITH a AS (SELECT 1) SELECT * FROM a |",
        ]);
    }

    #[test]
    fn writes_after_a_search_or_cycle_clause_are_found() {
        assert_written_tables(&[
            "Postgres | WITH RECURSIVE a AS (SELECT 1) SEARCH DEPTH FIRST BY x, y SET z, b AS (DELETE FROM t) SELECT 1 | DELETE t d",
            "Postgres | WITH RECURSIVE a AS (SELECT 1) CYCLE x, y SET z TO 1 DEFAULT 0 USING p, b AS (DELETE FROM t) SELECT 1 | DELETE t d",
            "Postgres | WITH RECURSIVE a AS (SELECT 1) SEARCH BREADTH FIRST BY set SET z CYCLE x SET c USING p, b AS (DELETE FROM t) UPDATE u SET a = 1 | DELETE t d, UPDATE u u",
        ]);
    }

    #[test]
    fn an_explain_is_a_write_only_if_it_executes_the_statement() {
        assert_written_tables(&[
            "Postgres | EXPLAIN (ANALYZE, BUFFERS) UPDATE t SET a = 1 | UPDATE t u",
            "MySql | ANALYZE FORMAT=JSON DELETE FROM t | DELETE t d",
            "MySql | SET STATEMENT max_statement_time=1 FOR DELETE FROM t | DELETE t d",
            "all | EXPLAIN DELETE FROM t |",
            "Postgres Sqlite | ANALYZE t |",
            "MySql | SET names = 'utf8mb4' |",
        ]);
    }

    #[test]
    fn other_statements_write_no_tables() {
        assert_written_tables(&[
            "all | SELECT * FROM t FOR UPDATE |",
            "all | SELECT 'UPDATE t SET a = 1' |",
            "all | /* UPDATE t SET a = 1 */ SELECT 1 -- ; DELETE FROM t |",
            "all | CREATE TABLE t (a int) |",
            "all | CREATE TRIGGER x AFTER INSERT ON t BEGIN UPDATE t SET a = 1; END |",
            "all | SAVEPOINT hare_write |",
            "all |  |",
        ]);
    }

    #[test]
    fn comments_and_several_statements() {
        assert_written_tables(&[
            "all | /* a */ UPDATE /* b */ t -- c\n SET a = 1 | UPDATE t u",
            "all | SELECT 1; DELETE FROM a; INSERT INTO b VALUES (';') | DELETE a d, INSERT b i",
            "all | CREATE TABLE a (b int); DELETE FROM t | DELETE t d",
            "all | SELECT 1; CREATE TRIGGER x AFTER INSERT ON t BEGIN SELECT 1; DELETE FROM t; END |",
            "Sqlite | CREATE TRIGGER x AFTER INSERT ON t BEGIN SELECT 1; END; DELETE FROM t | DELETE t d",
            "MySql | CREATE PROCEDURE p() BEGIN IF a THEN BEGIN DO 1; END; END IF; DELETE FROM a; END p; DELETE FROM t | DELETE t d",
            "Postgres | CREATE FUNCTION f() RETURNS void AS $$ BEGIN DELETE FROM a; END $$; DELETE FROM t | DELETE t d",
            "Postgres | ALTER TABLE t DISABLE TRIGGER x; DELETE FROM t | DELETE t d",
            "MySql | /*!50000 DELETE */ FROM t # x | DELETE t d",
        ]);
    }

    #[test]
    fn unusual_names_and_wrapped_writes_are_found() {
        assert_written_tables(&[
            "Sqlite | DELETE FROM 'main'.'t' | DELETE main.t d",
            "MySql | DELETE FROM 2fa | DELETE 2fa d",
            "MySql | UPDATE t PARTITION (p0) x SET x.a = 1 | UPDATE t u",
            "MySql | BEGIN NOT ATOMIC DELETE FROM t; END | DELETE t d",
            "Postgres | CREATE TABLE a AS (WITH b AS (DELETE FROM t RETURNING *) SELECT * FROM b) | DELETE t d",
            "Postgres | COPY (DELETE FROM t RETURNING *) TO '/tmp/x' | DELETE t d",
            "Postgres | PREPARE p (int) AS DELETE FROM t WHERE id = $1 | DELETE t d",
            "Postgres | EXPLAIN ANALYSE DELETE FROM t | DELETE t d",
            "Postgres | COPY (SELECT * FROM t) TO '/tmp/x' |",
            "all | CREATE TABLE a AS SELECT * FROM t |",
        ]);
    }

    #[test]
    fn assigned_columns_include_lists_but_not_those_that_keep_their_value() {
        let sql = "UPDATE t SET (a, b) = (1, 2), c = c, (d) = ROW(3), e = e + 1, f = f WHERE true";
        assert_eq!(assigned_columns(sql, Postgres), ["a", "b", "d", "e"]);
        let sql = "INSERT INTO t VALUES (1), (2) ON DUPLICATE KEY UPDATE \
                   a = LAST_INSERT_ID(a), b = LAST_INSERT_ID(b + 1), c := 1, d = d";
        assert_eq!(assigned_columns(sql, MySql), ["b", "c"]);
    }

    #[test]
    fn assigned_columns_include_qualified_ones_and_those_of_an_upsert() {
        let sql = "UPDATE t x SET x.a = 1, b = 2 WHERE x.c = 3; \
                   INSERT INTO t VALUES (1) ON DUPLICATE KEY UPDATE d = 1";
        assert_eq!(assigned_columns(sql, MySql), ["a", "b", "d"]);
    }

    #[test]
    fn malformed_sql_does_not_panic() {
        let pieces = [
            "UPDATE", "DELETE", "FROM", "(", ")", ",", ".", "*", "t", "'", "\"", "$a$", "WITH",
            "AS", "SET", ";", "ON", "/*", "ä",
        ];
        for first in pieces {
            for second in pieces {
                for third in pieces {
                    for backend in BACKENDS {
                        written_tables(&format!("{first} {second} {third}"), *backend);
                        written_tables(&format!("INSERT {first}{second}{third}"), *backend);
                        written_tables(&format!("WITH a AS {first} {second} {third}"), *backend);
                    }
                }
            }
        }
    }
}
