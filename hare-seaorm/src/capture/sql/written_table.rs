//! Parses the clauses of one write that name its tables, operations and columns.
//!
//! Invariant: a target that does not have a known form fails the whole statement, which the
//! [scanner](super::script) then treats as unclear.

use std::fmt;

use sea_orm::DatabaseBackend::{MySql, Postgres};

use super::written_columns::{RawAssignment, WrittenColumns};
use crate::capture::data::operation::Operation::{self, Delete, Insert, Update};
use crate::capture::data::{AnyEntity, TableName, same_name};
use crate::sql::{QualifiedName, Token, TokenCursor};

/// A table that a statement writes.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct WrittenTable {
    pub(crate) name: TableName,
    pub(crate) naming: Naming,
    pub(crate) kind: BypassKind,
    /// The operations that the statement may apply to rows. An upsert has two.
    pub(crate) operations: Vec<Operation>,
    pub(crate) columns: WrittenColumns,
    /// Whether it is a `TRUNCATE` with `CASCADE`.
    pub(crate) truncates_children: bool,
}

/// How certain it is which table a [`WrittenTable`] is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Naming {
    /// The name means what it means in the session now.
    Exact,
    /// An earlier statement of the script changes the default schema.
    AnySchema,
    /// The name occurs in a statement that is not understood, and need not be a table.
    Mentioned,
}

impl WrittenTable {
    fn new(kind: BypassKind, operations: &[Operation], name: QualifiedName) -> Self {
        Self {
            name: to_table_name(name),
            naming: Naming::Exact,
            kind,
            operations: operations.to_vec(),
            columns: WrittenColumns::NONE,
            truncates_children: false,
        }
    }

    /// Returns a table to which a statement may do anything.
    pub(super) fn mentioned(name: TableName) -> Self {
        Self {
            name,
            naming: Naming::Mentioned,
            kind: BypassKind::Update,
            operations: vec![Insert, Update, Delete],
            columns: WrittenColumns::Any,
            truncates_children: false,
        }
    }

    fn with_columns(self, columns: WrittenColumns) -> Self {
        Self { columns, ..self }
    }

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

/// Returns the tables of the write whose first keyword is next, or `None` if it is not understood.
pub(super) fn parse_write(mut cursor: TokenCursor<'_, '_>) -> Option<Vec<WrittenTable>> {
    let cursor = &mut cursor;
    let one = |table: Option<WrittenTable>| table.map(|table| vec![table]);
    if cursor.is_at_any(&["insert", "replace"]) {
        one(parse_insert(cursor))
    } else if cursor.eat("update") {
        match cursor.backend() {
            MySql => parse_mysql_update(cursor),
            _ => one(parse_update(cursor)),
        }
    } else if cursor.eat("delete") {
        let to_table = |name| WrittenTable::new(BypassKind::Delete, &[Delete], name);
        Some(parse_delete(cursor)?.into_iter().map(to_table).collect())
    } else if cursor.eat("truncate") {
        parse_truncate(cursor)
    } else if cursor.eat("merge") {
        one(parse_merge(cursor))
    } else if cursor.eat("copy") {
        parse_copy(cursor)
    } else if cursor.eat("load") {
        one(parse_load(cursor))
    } else {
        None
    }
}

/// Parses an `INSERT` or a `REPLACE`.
fn parse_insert(cursor: &mut TokenCursor<'_, '_>) -> Option<WrittenTable> {
    #[rustfmt::skip]
    const AFTER_TABLE: &[&str] = &[
        "as", "default", "overriding", "partition", "select", "set", "table", "value", "values",
        "with",
    ];
    let is_replace = cursor.eat("replace") || (cursor.eat("insert") && eat_or_replace(cursor));
    skip_mysql_modifiers(
        cursor,
        &["low_priority", "delayed", "high_priority", "ignore"],
    );
    if !cursor.eat("into") && cursor.backend() != MySql {
        return None;
    }
    let name = cursor.take_qualified_name()?;
    let is_at_list = cursor.remaining().first() == Some(&Token::Symbol('('));
    if !is_at_list && !cursor.is_at_any(AFTER_TABLE) {
        return None;
    }
    let own_name = if cursor.eat("as") {
        cursor.take_identifier()
    } else {
        name.last().cloned()
    };
    let updated = parse_upsert(cursor, own_name.as_deref());
    let mut table = if is_replace {
        to_replaced_table(name)
    } else {
        WrittenTable::new(BypassKind::Insert, &[Insert], name)
    };
    if let Some(columns) = updated {
        table.operations.push(Update);
        table.columns = columns;
    }
    Some(table)
}

/// Consumes SQLite's `OR IGNORE`, `OR REPLACE` or a similar clause, if one is next. Returns true
/// only for `OR REPLACE`, which deletes conflicting rows.
fn eat_or_replace(cursor: &mut TokenCursor<'_, '_>) -> bool {
    let is_replace = |word: String| word.eq_ignore_ascii_case("replace");
    cursor.eat("or") && cursor.take_identifier().is_some_and(is_replace)
}

fn skip_mysql_modifiers(cursor: &mut TokenCursor<'_, '_>, modifiers: &[&str]) {
    if cursor.backend() == MySql {
        cursor.skip_keywords(modifiers);
    }
}

/// Searches the rest of an insert into `table` for `ON DUPLICATE KEY UPDATE` and `DO UPDATE`, of
/// which SQLite allows several. Returns the columns that they assign, or `None` if there is none.
fn parse_upsert(cursor: &mut TokenCursor<'_, '_>, table: Option<&str>) -> Option<WrittenColumns> {
    let backend = cursor.backend();
    let proposed_row = match backend {
        MySql => mysql_row_alias(cursor.clone()),
        _ => Some("excluded".to_owned()),
    };
    let (mut assignments, mut conflict_target) = (Vec::new(), Vec::new());
    while !cursor.is_at_end() {
        let before = cursor
            .take_until_keyword(&["conflict", "update"])
            .remaining();
        let follows = |words| before.last().is_some_and(|it| it.is_any_keyword(words));
        if cursor.eat("conflict") && follows(&["on"]) {
            conflict_target = parse_conflict_target(cursor);
        } else if cursor.eat("update") && follows(&["do", "key"]) {
            cursor.eat("set");
            let Some(list) = RawAssignment::parse_list(cursor.clone()) else {
                return Some(WrittenColumns::Any);
            };
            for mut assignment in list {
                let is_column = |it: &String| same_name(it, &assignment.column[0], backend);
                assignment.is_matched = assignment.takes_proposed(proposed_row.as_deref(), backend)
                    && (backend == MySql || conflict_target.iter().any(is_column));
                assignments.push(assignment);
            }
        }
    }
    // `excluded.id` is the proposed value even if that is also the table's name.
    let table = table.filter(|table| Some(*table) != proposed_row.as_deref());
    (!assignments.is_empty()).then(|| WrittenColumns::of(&assignments, table, backend))
}

/// Returns the `alias` of `VALUES (...) AS alias ON DUPLICATE KEY`.
fn mysql_row_alias(mut cursor: TokenCursor<'_, '_>) -> Option<String> {
    cursor.take_until_keyword(&["select", "table", "with", "values"]);
    let alias = (cursor.eat("values") && cursor.skip_past("as")).then(|| cursor.take_identifier());
    alias.flatten().filter(|_| cursor.is_at("on"))
}

/// Returns the columns after `ON CONFLICT` that have no expression or collation.
fn parse_conflict_target(cursor: &mut TokenCursor<'_, '_>) -> Vec<String> {
    if cursor.remaining().first() != Some(&Token::Symbol('(')) {
        return Vec::new();
    }
    let plain = |mut item: TokenCursor<'_, '_>| item.take_identifier().filter(|_| item.is_at_end());
    cursor
        .take_first_list()
        .into_iter()
        .filter_map(plain)
        .collect()
}

/// Parses the rest of a PostgreSQL or SQLite statement after the keyword `UPDATE`.
fn parse_update(cursor: &mut TokenCursor<'_, '_>) -> Option<WrittenTable> {
    let operations: &[_] = if eat_or_replace(cursor) {
        &[Update, Delete]
    } else {
        &[Update]
    };
    let name = parse_table_name(cursor)?;
    let has_alias = cursor.eat("as") || (cursor.backend() == Postgres && !cursor.is_at("set"));
    let own_name = if has_alias {
        cursor.take_identifier()?
    } else {
        name.last()?.clone()
    };
    if cursor.is_at_any(&["indexed", "not"]) {
        cursor.take_until_keyword(&["set"]);
    }
    cursor.eat("set").then_some(())?;
    let columns = RawAssignment::parse_list(cursor.clone()).map_or(WrittenColumns::Any, |list| {
        WrittenColumns::of(&list, Some(&own_name), cursor.backend())
    });
    Some(WrittenTable::new(BypassKind::Update, operations, name).with_columns(columns))
}

/// Parses the rest of a MySQL statement after the keyword `UPDATE`. It can join several tables, and
/// writes those whose columns it assigns. An unqualified column may be in any of them.
fn parse_mysql_update(cursor: &mut TokenCursor<'_, '_>) -> Option<Vec<WrittenTable>> {
    cursor.skip_keywords(&["low_priority", "ignore"]);
    let (tables, is_complete) = parse_table_references(cursor.take_until_keyword(&["set"]));
    (is_complete && cursor.eat("set")).then_some(())?;
    let assignments = RawAssignment::parse_list(cursor.clone())?;
    let is_in = |table: &TableReference, assignment: &RawAssignment| {
        let qualifier = &assignment.column[..assignment.column.len() - 1];
        qualifier.is_empty() || table.matches(qualifier)
    };
    let is_resolved = |assignment| tables.iter().any(|table| is_in(table, assignment));
    assignments.iter().all(is_resolved).then_some(())?;
    let written = tables.iter().filter_map(|table| {
        let own = Vec::from_iter(assignments.iter().filter(|it| is_in(table, it)));
        let written = WrittenTable::new(BypassKind::Update, &[Update], table.name.clone());
        (!own.is_empty()).then(|| written.with_columns(WrittenColumns::of(own, None, MySql)))
    });
    Some(written.collect())
}

/// Parses the rest of a statement after the keyword `DELETE`, and returns the tables that it
/// deletes from.
fn parse_delete(cursor: &mut TokenCursor<'_, '_>) -> Option<Vec<QualifiedName>> {
    skip_mysql_modifiers(cursor, &["low_priority", "quick", "ignore"]);
    let has_from = cursor.eat("from");
    let targets = parse_table_names(cursor)?;
    // MySQL has two multi-table forms: `DELETE targets FROM tables` and
    // `DELETE FROM targets USING tables`. In both, a target can be an alias of one of the tables.
    if cursor.backend() != MySql || !cursor.eat(if has_from { "using" } else { "from" }) {
        return (has_from && targets.len() == 1 && ends_name(cursor)).then_some(targets);
    }
    let clause = cursor.take_until_keyword(&["where", "order", "limit"]);
    let (tables, is_complete) = parse_table_references(clause);
    let is_resolved = |target: &QualifiedName| tables.iter().any(|table| table.matches(target));
    (is_complete && targets.iter().all(is_resolved)).then_some(())?;
    let is_target = |table: &TableReference| targets.iter().any(|target| table.matches(target));
    Some(Vec::from_iter(
        tables.into_iter().filter(is_target).map(|it| it.name),
    ))
}

/// Returns true if the next token cannot continue a name, as the `&` of `U&"t"` would.
fn ends_name(cursor: &TokenCursor<'_, '_>) -> bool {
    let next = cursor.remaining().first();
    !matches!(next, Some(Token::Symbol(symbol)) if *symbol != ')')
}

/// Parses the rest of a statement after the keyword `TRUNCATE`.
fn parse_truncate(cursor: &mut TokenCursor<'_, '_>) -> Option<Vec<WrittenTable>> {
    cursor.eat("table");
    let names = parse_table_names(cursor)?;
    cursor.skip_keywords(&["restart", "continue", "identity"]);
    let truncates_children = cursor.is_at("cascade");
    let to_table = |name| WrittenTable {
        truncates_children,
        ..WrittenTable::new(BypassKind::Truncate, &[Delete], name)
    };
    (cursor.is_at_end() || cursor.is_at_any(&["cascade", "restrict", "wait", "nowait"]))
        .then(|| names.into_iter().map(to_table).collect())
}

/// Parses the rest of a statement after the keyword `MERGE`. Returns its target table, with the
/// operation of each `WHEN ... THEN` clause.
fn parse_merge(cursor: &mut TokenCursor<'_, '_>) -> Option<WrittenTable> {
    cursor.eat("into").then_some(())?;
    let name = parse_table_name(cursor).filter(|_| ends_name(cursor))?;
    let (mut operations, mut assignments) = (Vec::new(), Vec::new());
    while cursor.skip_past("then") {
        let is_next = |operation: &Operation| cursor.is_at(operation.as_str());
        operations.extend([Insert, Update, Delete].into_iter().find(is_next));
        if cursor.eat("update") && cursor.eat("set") {
            assignments.extend(RawAssignment::parse_list(cursor.clone())?);
        }
    }
    let columns = WrittenColumns::of(&assignments, None, cursor.backend());
    Some(WrittenTable::new(BypassKind::Merge, &operations, name).with_columns(columns))
}

/// Parses the rest of PostgreSQL's `COPY table FROM` or `COPY table TO` after the keyword `COPY`.
fn parse_copy(cursor: &mut TokenCursor<'_, '_>) -> Option<Vec<WrittenTable>> {
    let name = cursor.take_qualified_name()?;
    let _columns = cursor.take_parenthesized();
    if cursor.is_at("to") {
        return Some(Vec::new());
    }
    (cursor.is_at("from")).then(|| vec![WrittenTable::new(BypassKind::Insert, &[Insert], name)])
}

/// Parses the rest of MySQL's `LOAD DATA ... [REPLACE] INTO TABLE table` after the keyword `LOAD`.
fn parse_load(cursor: &mut TokenCursor<'_, '_>) -> Option<WrittenTable> {
    cursor.take_until_keyword(&["replace", "into"]);
    let is_replace = cursor.eat("replace");
    (cursor.eat("into") && cursor.eat("table")).then_some(())?;
    let name = cursor.take_qualified_name()?;
    Some(if is_replace {
        to_replaced_table(name)
    } else {
        WrittenTable::new(BypassKind::Insert, &[Insert], name)
    })
}

/// Parses a table name, or returns `None` if none is next.
///
/// PostgreSQL's inheritance modifiers, as in `ONLY a`, `ONLY (a)` and `a *`, are ignored.
fn parse_table_name(cursor: &mut TokenCursor<'_, '_>) -> Option<QualifiedName> {
    // Treat `only` as the name of a table or schema, not as the modifier, if it is the last token
    // or if `.`, `*` or `,` follows it.
    let next = cursor.remaining().get(1);
    let is_name = matches!(next, None | Some(Token::Symbol('.' | '*' | ',')));
    if cursor.backend() == Postgres && !is_name {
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
fn parse_table_names(cursor: &mut TokenCursor<'_, '_>) -> Option<Vec<QualifiedName>> {
    let mut names = vec![parse_table_name(cursor)?];
    while cursor.eat_symbol(',') {
        names.push(parse_table_name(cursor)?);
    }
    Some(names)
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

/// Returns the tables in a MySQL table list such as `a AS b JOIN c ON ..., (d, e)`, and whether the
/// whole list is understood. Tables inside subqueries are omitted, because they are only read.
pub(super) fn parse_table_references(
    mut cursor: TokenCursor<'_, '_>,
) -> (Vec<TableReference>, bool) {
    let (mut tables, mut is_complete) = (Vec::new(), true);
    let mut expects_table = true;
    while !cursor.is_at_end() {
        if cursor.eat_symbol(',') || cursor.eat("join") || cursor.eat("straight_join") {
            expects_table = true;
        } else if let Some(inner) = cursor.take_parenthesized() {
            // Recurse only into a nested table list such as `(d, e)`. Skip parentheses that enclose
            // a subquery or a join condition.
            if expects_table && !inner.is_at_any(&["select", "with", "values", "table"]) {
                let (nested, is_understood) = parse_table_references(inner);
                tables.extend(nested);
                is_complete &= is_understood;
            }
            expects_table = false;
        } else if expects_table {
            let Some(name) = cursor.take_qualified_name() else {
                return (tables, false);
            };
            let alias = parse_alias(&mut cursor);
            tables.push(TableReference { name, alias });
            expects_table = false;
        } else {
            cursor.advance();
        }
    }
    (tables, is_complete && !expects_table)
}

/// Parses `[AS] alias` after a table name. Returns `None` if the table has no alias.
fn parse_alias(cursor: &mut TokenCursor<'_, '_>) -> Option<String> {
    // `AS` is optional, so the keywords that can follow a table must not be read as its alias.
    const JOINS: &[&str] = &["join", "inner", "left", "right", "cross", "natural"];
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

/// Converts a dotted name. The database in `database.schema.table` is ignored.
pub(super) fn to_table_name(mut name: QualifiedName) -> TableName {
    TableName {
        table: name.pop().unwrap_or_default(),
        schema: name.pop(),
    }
}

/// Returns the target table of a REPLACE, which deletes the rows that conflict with the new ones.
fn to_replaced_table(name: QualifiedName) -> WrittenTable {
    WrittenTable::new(BypassKind::Replace, &[Insert, Delete], name)
}
