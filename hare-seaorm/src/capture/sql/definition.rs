//! Reads the facts about tables, views and triggers that a catalog has only as SQL text.

use itertools::Itertools;
use sea_orm::DbBackend;

use super::written_table::{WrittenTable, parse_table_references, parse_write, to_table_name};
use crate::capture::data::operation::Operation::{self, Delete, Insert, Update};
use crate::capture::data::table_name::TableName;
use crate::sql::{Token, TokenCursor, Tokenizer};

const SQLITE: DbBackend = DbBackend::Sqlite;

/// Returns the collation that a SQLite `CREATE TABLE` declares for the column at `position`, which
/// starts at 0.
pub(crate) fn column_collation(create_table: &str, position: u32) -> Option<String> {
    let mut tokenizer = Tokenizer::new(create_table, SQLITE);
    // SQLite accepts a string in place of a name: <https://www.sqlite.org/lang_keywords.html>.
    let tokens = std::iter::from_fn(|| tokenizer.next_with_span())
        .map(
            |(token, span)| match create_table[span].strip_prefix('\'') {
                Some(rest) => Token::Quoted(rest.strip_suffix('\'').unwrap_or(rest), '\''),
                None => token,
            },
        )
        .collect_vec();
    let columns = TokenCursor::new(&tokens, SQLITE).take_first_list();
    let mut column = columns.into_iter().nth(position as usize)?;
    let mut last = None;
    while column.skip_past("collate") {
        last = column.take_identifier();
    }
    last
}

/// Returns true if a SQLite `CREATE TABLE` has a constraint that deletes conflicting rows. After
/// `NOT NULL`, the same clause only substitutes the default:
/// <https://www.sqlite.org/lang_conflict.html>.
pub(crate) fn replaces_on_conflict(create_table: &str) -> bool {
    Tokenizer::new(create_table, SQLITE)
        .tuple_windows()
        .any(|(before, on, conflict, action)| {
            !before.is_keyword("null")
                && on.is_keyword("on")
                && conflict.is_keyword("conflict")
                && action.is_keyword("replace")
        })
}

/// Returns the operation that fires a SQLite trigger, and whether it is an `AFTER` trigger. Returns
/// `None` unless the trigger contains `RAISE(action)`.
///
/// See <https://www.sqlite.org/lang_createtrigger.html>.
pub(crate) fn raising_trigger(create_trigger: &str, action: &str) -> Option<(Operation, bool)> {
    let tokens = Tokenizer::new(create_trigger, SQLITE);
    let mut calls = tokens.clone().tuple_windows();
    if !calls.any(|(name, _, first)| name.is_keyword("raise") && first.is_keyword(action)) {
        return None;
    }
    tokens.tuple_windows().find_map(|(before, token)| {
        let is_token = |operation: &Operation| token.is_keyword(operation.as_str());
        let operation = [Insert, Update, Delete].into_iter().find(is_token)?;
        Some((operation, before.is_keyword("after")))
    })
}

/// Returns the operation that fires a SQLite trigger.
pub(crate) fn trigger_operation(create_trigger: &str) -> Option<Operation> {
    Tokenizer::new(create_trigger, SQLITE).find_map(|token| {
        let is_token = |operation: &Operation| token.is_keyword(operation.as_str());
        [Insert, Update, Delete].into_iter().find(is_token)
    })
}

/// Returns true for a SQLite `AFTER` trigger whose writes to its `table` all select the trigger's
/// own row, by its rowid or by the columns of `key`.
pub(crate) fn writes_only_own_row(create_trigger: &str, table: &str, key: &[&str]) -> bool {
    let tokens = Tokenizer::new(create_trigger, SQLITE).collect_vec();
    let mut body = TokenCursor::new(&tokens, SQLITE);
    let is_after = body.take_until_keyword(&["on"]).skip_past("after") && body.skip_past("begin");
    let statements = body.remaining().split(|token| *token == Token::Symbol(';'));
    let mut statements = statements.map(|statement| TokenCursor::new(statement, SQLITE));
    is_after
        && statements.all(|mut cursor| {
            let mut written = parse_write(cursor.clone()).into_iter().flatten();
            let mut matched = Vec::new();
            if cursor.skip_past("where") && !cursor.clone().skip_past("or") {
                while !cursor.is_at_end() {
                    matched.extend(column_of_own_row(cursor.take_until_keyword(&["and"])));
                    cursor.advance();
                }
            }
            let has = |name: &&str| matched.iter().any(|it| it.eq_ignore_ascii_case(name));
            key.iter().all(has)
                || ["rowid", "_rowid_"].iter().any(has)
                || !written.any(|written| written.name.table.eq_ignore_ascii_case(table))
        })
}

/// Returns `c` if `condition` is `c = NEW.c` or `c = OLD.c`.
fn column_of_own_row(mut condition: TokenCursor<'_, '_>) -> Option<String> {
    let is_row = |it: &TokenCursor<'_, '_>| it.is_at_any(&["new", "old"]);
    let column = Some(&mut condition)
        .filter(|it| !is_row(it))?
        .take_qualified_name()?
        .pop()?;
    let is_equal = condition.eat_symbol('=') && is_row(&condition);
    let other = condition.take_qualified_name()?.pop()?;
    (is_equal && condition.is_at_end() && other.eq_ignore_ascii_case(&column)).then_some(column)
}

/// Returns the tables that the statements of a trigger or rule write. Dynamic SQL and called
/// routines are not inspected.
pub(crate) fn tables_written_in_body(body: &str, backend: DbBackend) -> Vec<WrittenTable> {
    const WRITES: &[&str] = &["insert", "replace", "update", "delete", "merge", "truncate"];
    let tokens = Tokenizer::new(body, backend).collect_vec();
    let mut tables = Vec::new();
    for statement in tokens.split(|token| *token == Token::Symbol(';')) {
        let mut cursor = TokenCursor::new(statement, backend);
        while !cursor.is_at_end() {
            // `FOR UPDATE`, `KEY UPDATE`, `OR REPLACE` and `replace(...)` start no statement.
            let is_call = cursor.remaining().get(1) == Some(&Token::Symbol('('));
            if cursor.is_at_any(&["for", "key", "or"]) {
                cursor.advance();
            } else if cursor.is_at_any(WRITES) && !is_call {
                tables.extend(parse_write(cursor.clone()).into_iter().flatten());
            }
            cursor.advance();
        }
    }
    tables
}

/// Returns the columns to which a `BEFORE` trigger's body assigns anything but their old value.
///
/// It omits a column that the body only seems to fill in, because it tests it for null.
pub(crate) fn assigned_new_columns(body: &str, backend: DbBackend) -> Vec<String> {
    let tokens = Tokenizer::new(body, backend).collect_vec();
    let tested_for_null = |index: usize| {
        let mut cursor = TokenCursor::new(&tokens[index..], backend);
        let has_default =
            (cursor.eat("coalesce") || cursor.eat("ifnull")) && cursor.eat_symbol('(');
        let column = take_column_of("new", &mut cursor)?;
        (has_default || (cursor.eat("is") && cursor.eat("null"))).then_some(column)
    };
    let filled_in = (0..tokens.len()).filter_map(tested_for_null).collect_vec();
    let starts = |token: &Token<'_>| {
        matches!(token, Token::Symbol(';' | ','))
            || token.is_any_keyword(&["begin", "then", "else", "loop", "set", "into"])
    };
    let assigned = |index: usize| {
        let mut cursor = TokenCursor::new(&tokens[index + 1..], backend);
        let column = take_column_of("new", &mut cursor)?;
        cursor.eat_symbol(':');
        let assigns = tokens[index].is_keyword("into") || cursor.eat_symbol('=');
        let mut value = cursor.take_until(|token| matches!(token, Token::Symbol(';' | ',')));
        let is_kept = take_column_of("old", &mut value).as_ref() == Some(&column);
        (assigns && !(is_kept && value.is_at_end())).then_some(column)
    };
    let columns = tokens.iter().positions(starts).filter_map(assigned);
    columns.filter(|it| !filled_in.contains(it)).collect()
}

/// Consumes `row.c`, and returns `c`.
fn take_column_of(row: &str, cursor: &mut TokenCursor<'_, '_>) -> Option<String> {
    (cursor.eat(row) && cursor.eat_symbol('.')).then(|| cursor.take_identifier())?
}

/// Returns the tables and views in the outermost `FROM` clauses of a view's definition.
pub(crate) fn view_sources(definition: &str, backend: DbBackend) -> Vec<TableName> {
    let tokens = Tokenizer::new(definition, backend)
        .filter(|token| backend != DbBackend::Postgres || !token.is_keyword("only"))
        .collect_vec();
    let mut cursor = TokenCursor::new(&tokens, backend);
    let mut sources = Vec::new();
    while cursor.skip_past("from") {
        let clause = cursor.take_until_keyword(&["from", "where", "group", "order", "select"]);
        let (tables, _) = parse_table_references(clause);
        sources.extend(tables.into_iter().map(|table| to_table_name(table.name)));
    }
    sources
}

#[cfg(test)]
mod tests {
    use sea_orm::DatabaseBackend::{MySql, Postgres};

    use super::*;

    #[test]
    fn a_column_has_its_last_declared_collation() {
        let sql = "CREATE TABLE \"a(\" (a DECIMAL(1, 2) DEFAULT ',' /* COLLATE x, */, \
            'b' COLLATE rtrim COLLATE [nocase], c CHECK (c COLLATE x), UNIQUE (a COLLATE x))";
        let found = [0, 1, 2].map(|position| column_collation(sql, position));
        assert_eq!(found, [None, Some("nocase".to_owned()), None]);
    }

    #[test]
    fn writes_are_found_inside_control_flow() {
        let body = "BEGIN IF a THEN UPDATE one SET x = replace(y, 1, 2); \
            ELSE INSERT INTO two VALUES ('DELETE FROM z') ON DUPLICATE KEY UPDATE x = 1; END IF; \
            SELECT x FROM z FOR UPDATE NOWAIT; WHILE b DO DELETE FROM s.three; END WHILE; END";
        let tables = tables_written_in_body(body, MySql);
        let names = tables.iter().map(|table| &table.name).join(" ");
        assert_eq!(names, "one two s.three");
    }

    #[test]
    fn a_comparison_or_a_kept_value_is_no_assignment_to_the_new_row() {
        let body = "BEGIN NEW.a := 1; IF NEW.x = 1 AND NEW.y = f(1, NEW.z) THEN new.\"B\" = 2; \
            END IF; NEW.kept := OLD.kept; NEW.c := OLD.c + 1; SELECT 1 INTO NEW.d; END";
        assert_eq!(assigned_new_columns(body, Postgres), ["a", "B", "c", "d"]);
        let body = "SET NEW.a = 1, NEW.kept = OLD.kept, NEW.`b` = OLD.a";
        assert_eq!(assigned_new_columns(body, MySql), ["a", "b"]);
    }

    #[test]
    fn filling_in_a_null_is_no_assignment_to_the_new_row() {
        let body = "BEGIN IF NEW.x IS NULL THEN NEW.x := 1; END IF; \
            NEW.y := COALESCE(NEW.y, 2); NEW.a := COALESCE(NEW.z, 3); END";
        assert_eq!(assigned_new_columns(body, Postgres), ["a"]);
    }

    #[test]
    fn the_sources_of_a_view_exclude_subqueries() {
        let sql = "SELECT (SELECT 1 FROM z) FROM (ONLY a x JOIN s.b ON (x.id = b.id)), c \
            WHERE x.id IN (SELECT id FROM z) ORDER BY y, z;";
        assert_eq!(view_sources(sql, Postgres).iter().join(" "), "a s.b c");
    }
}
