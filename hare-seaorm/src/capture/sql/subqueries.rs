//! Makes the subqueries of a SELECT read current rows on MariaDB and MySQL.
//!
//! The subqueries of a write read current rows. Those of a SELECT read the transaction's snapshot,
//! even if the outer query locks, unless each has a locking clause of its own
//! (<https://dev.mysql.com/doc/refman/8.4/en/innodb-locking-reads.html>).
//!
//! A stored function, or a view that the server materialises, can still read the snapshot. So can a
//! SELECT with `JSON_TABLE` on MySQL. `capture/engine/find/current.rs` handles those.

use itertools::Itertools;
use sea_orm::DbBackend;

use super::volatility::Volatility;
use crate::sql::{Fragment, QualifiedName, Token, TokenCursor, Tokenizer};

const SHARED_LOCK: &str = " LOCK IN SHARE MODE";

/// One SELECT, without its subqueries.
#[derive(Default)]
struct Block {
    /// The byte offsets of the SELECT.
    start: usize,
    end: usize,
    /// Whether it is an operand of a set operator such as `UNION`.
    is_compound: bool,
    has_lock: bool,
    has_limit: bool,
    has_json_table: bool,
    /// The tables and views of its `FROM` clause. It can also contain other names.
    tables: Vec<QualifiedName>,
}

/// The state of the scan inside one pair of parentheses.
#[derive(Default)]
struct Level {
    block: Option<Block>,
    /// Whether a set operator has occurred.
    is_compound: bool,
    /// Whether this is a `FROM` clause, or a parenthesised part of one.
    is_in_from: bool,
}

/// Returns each SELECT in parentheses.
fn blocks(sql: &Fragment) -> Vec<Block> {
    const AFTER_FROM: [&str; 6] = ["where", "group", "having", "window", "order", "limit"];
    let mut tokenizer = sql.tokens();
    let (tokens, spans): (Vec<_>, Vec<_>) =
        std::iter::from_fn(|| tokenizer.next_with_span()).unzip();
    let (mut blocks, mut enclosing, mut level) = (Vec::new(), Vec::new(), Level::default());
    let (mut previous, mut is_at_table) = (Token::Literal, false);
    for (index, (&token, span)) in tokens.iter().zip(spans).enumerate() {
        let is = |keywords: &[&str]| {
            token.is_any_keyword(keywords) && !matches!(previous, Token::Symbol('.' | '@'))
        };
        let follows_for = previous.is_keyword("for");
        let is_operator = is(&["union", "except", "intersect"]);
        level.is_compound |= is_operator;
        // After a set operator, `ORDER BY` and `LIMIT` apply to the combined result.
        let ends_select = is_operator
            || token == Token::Symbol(')')
            || (level.is_compound && is(&["order", "limit"]) && !follows_for);
        if ends_select && let Some(block) = level.block.take() {
            blocks.push(Block {
                end: span.start,
                is_compound: level.is_compound,
                ..block
            });
        }
        if is_operator || is(&["select"]) || (is(&AFTER_FROM) && !follows_for) {
            level.is_in_from = false;
        }
        let starts_table = std::mem::take(&mut is_at_table);
        match token {
            Token::Symbol('(') => {
                enclosing.push(std::mem::take(&mut level));
                (level.is_in_from, is_at_table) = (starts_table, starts_table);
            }
            Token::Symbol(')') => level = enclosing.pop().unwrap_or_default(),
            Token::Symbol(',') => is_at_table = level.is_in_from,
            _ if is(&["join", "straight_join"]) => is_at_table = level.is_in_from,
            _ if is(&["select"]) => {
                let start = span.start;
                level.block = Some(Block {
                    start,
                    ..Block::default()
                });
            }
            // `EXTRACT(DAY FROM a)` is not in a block.
            _ if is(&["from"]) && level.block.is_some() => {
                (level.is_in_from, is_at_table) = (true, true);
            }
            _ => {
                let mut levels = std::iter::once(&mut level).chain(enclosing.iter_mut().rev());
                if let Some(block) = levels.find_map(|level| level.block.as_mut()) {
                    block.has_json_table |= is(&["json_table"]);
                    block.has_limit |= is(&["limit"]);
                    block.has_lock |= is(&["lock"]) || (follows_for && is(&["update", "share"]));
                    if starts_table && !is(&["dual", "json_table", "lateral"]) {
                        let mut cursor = TokenCursor::new(&tokens[index..], DbBackend::MySql);
                        block
                            .tables
                            .push(cursor.take_qualified_name().unwrap_or_default());
                    }
                }
            }
        }
        previous = token;
    }
    blocks
}

/// Returns the tables and views that the subqueries of `sql` read. The result can also contain
/// other names, such as those of common table expressions.
pub(super) fn subquery_tables(sql: &Fragment) -> impl Iterator<Item = QualifiedName> {
    blocks(sql).into_iter().flat_map(|block| block.tables)
}

/// What some SQL for MariaDB or MySQL reads.
#[derive(Debug, Default)]
pub(crate) struct Sources {
    /// Whether it has anything whose volatility is [`Volatility::Unknown`].
    pub(crate) has_unknown: bool,
    /// The tables and views of its subqueries.
    pub(crate) tables: Vec<QualifiedName>,
}

impl Sources {
    pub(crate) fn of<'f>(parts: impl Iterator<Item = &'f Fragment> + Clone) -> Self {
        let tokens = parts.clone().flat_map(Fragment::tokens);
        Self {
            has_unknown: Volatility::of_each(tokens, DbBackend::MySql)
                .contains(&Volatility::Unknown),
            tables: parts.flat_map(subquery_tables).unique().collect(),
        }
    }
}

/// Adds a lock to each SELECT in parentheses that has none. Returns `sql` unchanged on other
/// databases.
///
/// The lock is shared, unless the SELECT picks a limited number of rows of the `written` table. Two
/// writers that shared these rows would deadlock when both go on to write them.
pub(crate) fn with_locking_subqueries(
    sql: Fragment,
    written: &[String],
    backend: DbBackend,
) -> Fragment {
    if backend != DbBackend::MySql {
        return sql;
    }
    let mut insertions = Vec::new();
    for block in blocks(&sql).into_iter().filter(|block| !block.has_lock) {
        let lock = if block.has_json_table {
            // MySQL rejects the clause beside `JSON_TABLE`. Only MariaDB runs this comment.
            " /*M! LOCK IN SHARE MODE */"
        } else if block.has_limit && block.tables == [written] {
            " FOR UPDATE"
        } else {
            SHARED_LOCK
        };
        insertions.push((block.end, lock));
        if block.is_compound {
            insertions.extend([(block.start, "("), (block.end, ") ")]);
        }
    }
    sql.with_insertions(insertions)
}

/// Removes each `LOCK IN SHARE MODE` from the text of a statement.
pub(crate) fn without_shared_locks(sql: &str) -> String {
    let (mut rest, mut copied) = (String::new(), 0);
    let mut tokens = Tokenizer::new(sql, DbBackend::MySql);
    while let Some((_, span)) = tokens.next_with_span() {
        if sql[span.start..].starts_with(SHARED_LOCK.trim_start()) {
            rest.push_str(&sql[copied..span.start]);
            copied = span.start + SHARED_LOCK.trim_start().len();
        }
    }
    rest + &sql[copied..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_query_block_gets_one_lock() {
        for (sql, expected) in [
            ("a IN (1, '(SELECT 1)')", "a IN (1, '(SELECT 1)')"),
            (
                "(SELECT max(a) FROM (select a FROM t LIMIT 1) d)",
                "(SELECT max(a) FROM (select a FROM t LIMIT 1 L) d L)",
            ),
            (
                "(SELECT (SELECT a) UNION (SELECT b) UNION ALL SELECT t.order ORDER BY 1)",
                "((SELECT (SELECT a L) L) UNION (SELECT b L) UNION ALL (SELECT t.order L) ORDER BY 1)",
            ),
            (
                "(SELECT (SELECT a) FROM t FOR UPDATE SKIP LOCKED)",
                "(SELECT (SELECT a L) FROM t FOR UPDATE SKIP LOCKED)",
            ),
            (
                "(SELECT a FROM w LIMIT 1) + (SELECT a FROM w)",
                "(SELECT a FROM w LIMIT 1 FOR UPDATE) + (SELECT a FROM w L)",
            ),
            (
                "(SELECT a FROM w, t LIMIT 1)",
                "(SELECT a FROM w, t LIMIT 1 L)",
            ),
        ] {
            let written = ["w".to_owned()];
            let locking = with_locking_subqueries(Fragment::text(sql), &written, DbBackend::MySql);
            let text = locking.as_str().replace("LOCK IN SHARE MODE", "L");
            assert_eq!(text.split_whitespace().join(" "), expected);
        }
    }

    #[test]
    fn every_table_of_a_subquery_is_found() {
        for (sql, expected) in [
            ("a IN (1, b) AND (SELECT EXTRACT(DAY FROM c) FROM DUAL)", ""),
            ("(SELECT a, b FROM `s`.t x, u WHERE c IN (d, e))", "s.t u"),
            ("(SELECT 1 FROM (t, (u JOIN v USING (a, b))), w)", "t u v w"),
            (
                "(SELECT 1 FROM (SELECT a, b FROM t ORDER BY a, b) d, u)",
                "t u",
            ),
            (
                "(SELECT 1 FROM t STRAIGHT_JOIN u ON f(a, b), v GROUP BY a, b)",
                "t u v",
            ),
            ("(SELECT 1 FROM t USE INDEX FOR ORDER BY (a), u)", "t u"),
            (
                "(SELECT a FROM t UNION SELECT b, (SELECT 1 FROM v) FROM u)",
                "t v u",
            ),
        ] {
            let sql = Fragment::text(sql);
            let mut names = subquery_tables(&sql).map(|name| name.join("."));
            assert_eq!(names.join(" "), expected, "{sql:?}");
        }
    }

    #[test]
    fn a_lock_is_removed_only_outside_literals() {
        let sql = "(SELECT 'a LOCK IN SHARE MODE' LOCK IN SHARE MODE) FOR UPDATE";
        let expected = "(SELECT 'a LOCK IN SHARE MODE' ) FOR UPDATE";
        assert_eq!(without_shared_locks(sql), expected);
    }
}
