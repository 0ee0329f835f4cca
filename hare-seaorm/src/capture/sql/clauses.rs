//! Splits an UPDATE or DELETE into its clauses, and joins them again after an edit.

use itertools::Itertools;
use sea_orm::DbBackend;
use sea_orm::sea_query::{Expr, ReturningClause};

use super::row_filter::RowFilter;
use super::subqueries::subquery_tables;
use crate::connection::backticked;
use crate::sql::{Fragment, QualifiedName, Token, TokenCursor, Tokenizer, starts_with_keyword};

/// The keywords that start the clauses after the target table, in the order of a statement.
const KEYWORDS: [&str; 6] = ["JOIN", "SET", "FROM", "WHERE", "ORDER", "LIMIT"];

/// All clauses of an UPDATE or DELETE except `RETURNING`. An absent clause is empty.
#[derive(Debug, Clone)]
pub(crate) struct Clauses {
    backend: DbBackend,
    with: Fragment,
    /// `UPDATE table` or `DELETE FROM table`, with any alias.
    target: Fragment,
    pub(crate) alias: Option<String>,
    /// MySQL's form of `from`, which includes the condition.
    join: Fragment,
    /// The `SET` clause, including the keyword.
    pub(super) set: Fragment,
    from: Fragment,
    pub(crate) filter: RowFilter,
}

impl Clauses {
    /// Splits a statement that has no `RETURNING` clause.
    pub(crate) fn parse(sql: Fragment, backend: DbBackend) -> Self {
        let ends = clause_ends(&sql);
        let [with, target, join, set, from, condition, order, limit] = sql.split_at_offsets(ends);
        let tokens: Vec<_> = Tokenizer::new(target.as_str(), backend).collect();
        let mut cursor = TokenCursor::new(&tokens, backend);
        cursor.skip_keywords(&["update", "delete", "from"]);
        let table = cursor.take_qualified_name().unwrap_or_default();
        cursor.skip_past("as");
        let condition = (!condition.is_empty()).then(|| condition.after_keyword("WHERE"));
        Self {
            backend,
            alias: cursor.take_identifier(),
            with,
            target,
            join,
            set,
            from,
            filter: RowFilter::new(table, condition, order, limit, backend),
        }
    }

    /// Returns true if a SELECT from the target table with the same alias and filter finds the rows
    /// of the statement.
    pub(crate) fn is_selectable(&self) -> bool {
        // No `..`, so that a new clause cannot be overlooked here.
        let Self {
            with,
            join,
            from,
            backend: _,
            target: _,
            alias: _,
            set: _,
            filter: _,
        } = self;
        with.is_empty() && join.is_empty() && from.is_empty()
    }

    /// Adds `condition` to the `WHERE` clause. It must not change which rows match.
    pub(crate) fn and_where(mut self, condition: Option<Expr>) -> Self {
        if let Some(condition) = condition {
            self.filter.and(Fragment::of_expr(condition, self.backend));
        }
        self
    }

    /// Returns a MySQL condition that holds if the `ORDER BY` and `LIMIT` can select only rows that
    /// match `is_chosen`. Returns `None` unless the statement has both clauses.
    pub(crate) fn sorts_first(&self, is_chosen: Fragment) -> Option<Fragment> {
        let filter = self.filter.clone();
        if !filter.has_order() || !filter.has_limit() {
            return None;
        }
        let table = ["UPDATE", "DELETE FROM"]
            .iter()
            .find_map(|verb| self.target.strip_prefix(verb))?;
        Some(Fragment::joined(
            " ",
            [
                Fragment::text("(SELECT MIN(hare_chosen) FROM (SELECT"),
                is_chosen,
                Fragment::text("AS hare_chosen FROM"),
                table,
                Fragment::text("WHERE"),
                filter.condition.unwrap_or_else(|| Fragment::text("TRUE")),
                filter.order,
                Fragment::text(", hare_chosen DESC"),
                filter.limit,
                Fragment::text(") AS hare_first)"),
            ],
        ))
    }

    /// Restricts a MariaDB or MySQL statement to `keys`, a condition that lists the primary keys of
    /// `rows` rows, and makes it look them up. A scan of the table would lock every row.
    pub(crate) fn force_primary_key(&mut self, keys: Fragment, rows: u64, is_mariadb: bool) {
        let is_delete = self.set.is_empty();
        if !is_mariadb {
            // Beyond its memory limit, the range optimizer falls back to a scan:
            // <https://dev.mysql.com/doc/refman/8.4/en/range-optimization.html>.
            let name = self.alias.as_ref().or(self.filter.table.last());
            let name = backticked(name.map_or("", |name| name.as_str())).replace("*/", "");
            let hints = format!(
                " /*+ INDEX({name} `PRIMARY`) SET_VAR(range_optimizer_max_mem_size = 0) */"
            );
            // Both verbs have six letters.
            let target = std::mem::take(&mut self.target);
            self.target = target.with_insertions(vec![("UPDATE".len(), &hints)]);
        } else if is_delete {
            // A DELETE takes the hint from 11.8.1 on: <https://jira.mariadb.org/browse/MDEV-30469>.
            // MariaDB 10 prefers any index to a scan if the limit is below the size of the table.
            self.target.push(" /*M!110801 FORCE INDEX (PRIMARY) */");
            self.filter.hide_condition();
            let limit = self.filter.limit().map_or(rows, |limit| limit.min(rows));
            self.filter.set_limit(limit);
        } else {
            self.target.push(" FORCE INDEX (PRIMARY)");
        }
        self.filter.and_first(keys);
    }

    /// Returns true if an assignment also sets a user variable, as in `n = (@n := @n + 1)`.
    pub(crate) fn assigns_variable(&self) -> bool {
        let mut pairs = self.set.tokens().tuple_windows();
        pairs.any(|(token, next)| token == Token::Symbol(':') && next == Token::Symbol('='))
    }

    /// Returns true if an assignment mentions a column that an earlier one assigns.
    pub(crate) fn chains_assignments(&self) -> bool {
        let mut assigned: Vec<String> = Vec::new();
        for assignment in self.set.clone().split_at_commas() {
            let name = |token| match token {
                Token::Word(name) | Token::Quoted(name, _) => Some(name.to_lowercase()),
                _ => None,
            };
            let mut tokens = assignment.tokens();
            let target = tokens
                .by_ref()
                .take_while(|token| *token != Token::Symbol('='));
            let target = target.last().and_then(name);
            if tokens.filter_map(name).any(|read| assigned.contains(&read)) {
                return true;
            }
            assigned.extend(target);
        }
        false
    }

    /// Returns true if this is a sorted UPDATE with a subquery on its own table.
    pub(crate) fn sorts_and_reads_itself(&self) -> bool {
        let filter = &self.filter;
        let clauses = [&self.set, &filter.order].into_iter();
        let mut tables = clauses.chain(&filter.condition).flat_map(subquery_tables);
        let is_own = |name: QualifiedName| name.last() == filter.table.last();
        !self.set.is_empty() && filter.has_order() && tables.any(is_own)
    }

    /// Returns true if the statement needs a `FULLTEXT` index, which an index hint would exclude.
    pub(crate) fn searches_text(&self) -> bool {
        let clauses = [&self.set, &self.filter.order].into_iter();
        let mut tokens = clauses
            .chain(&self.filter.condition)
            .flat_map(Fragment::tokens);
        tokens.any(|token| token.is_keyword("against"))
    }

    /// Returns the number of bound values.
    pub(crate) fn parameter_count(&self) -> usize {
        let RowFilter { order, limit, .. } = &self.filter;
        let clauses = [&self.with, &self.join, &self.set, &self.from, order, limit];
        let clauses = clauses.into_iter().chain(&self.filter.condition);
        clauses.map(|clause| clause.parameters().len()).sum()
    }

    /// Joins the clauses to a statement.
    pub(crate) fn into_sql(self, returning: Option<ReturningClause>) -> Fragment {
        let returning = returning.map(|clause| Fragment::of_returning(clause, self.backend));
        let condition =
            (self.filter.condition).map(|sql| Fragment::text("WHERE ").followed_by(sql));
        // SQLite is the only database that has both `RETURNING` and `LIMIT`, and it needs this
        // order: <https://www.sqlite.org/lang_update.html>.
        let clauses = [self.with, self.target, self.join, self.set, self.from]
            .into_iter()
            .chain(condition)
            .chain(returning)
            .chain([self.filter.order, self.filter.limit]);
        Fragment::joined(" ", clauses.filter(|clause| !clause.is_empty()))
    }
}

/// Returns the offsets at which the `WITH` clause, the target and the clauses of [`KEYWORDS`] end.
fn clause_ends(sql: &Fragment) -> [usize; 8] {
    let mut ends = [sql.as_str().len(); 8];
    let mut tokens = sql.top_level_suffixes();
    let is_verb = |text| starts_with_keyword(text, "UPDATE") || starts_with_keyword(text, "DELETE");
    let Some((start, mut previous)) = tokens.find(|(_, text)| is_verb(text)) else {
        return ends;
    };
    ends[0] = start;
    let mut next = 0;
    for (offset, text) in tokens {
        // `t.limit`, `@order`, `DELETE FROM` and `IS DISTINCT FROM` start no clause.
        let may_start = !previous.starts_with(['.', '@'])
            && !starts_with_keyword(previous, "DELETE")
            && !starts_with_keyword(previous, "DISTINCT");
        let is_here = |index: &usize| starts_with_keyword(text, KEYWORDS[*index]);
        if may_start && let Some(index) = (next..KEYWORDS.len()).find(is_here) {
            ends[next + 1..=index + 1].fill(offset);
            next = index + 1;
        }
        previous = text;
    }
    ends
}

#[cfg(test)]
mod tests {
    use sea_orm::Value;
    use sea_orm::sea_query::{ExprTrait, IntoTableRef, Order, Query, UpdateStatement};

    use super::*;

    const BACKENDS: [DbBackend; 3] = [DbBackend::Postgres, DbBackend::MySql, DbBackend::Sqlite];

    fn update() -> UpdateStatement {
        Query::update()
            .table("t")
            .value("a", "WHERE")
            .value("b", Expr::cust("t.limit IS DISTINCT FROM 1 /* LIMIT */"))
            .take()
    }

    /// Parses `update`, and asserts that its clauses join to the same statement.
    fn parse(update: &UpdateStatement, backend: DbBackend) -> Clauses {
        let clauses = Clauses::parse(Fragment::of(update, backend), backend);
        let joined = clauses.clone().into_sql(None).into_statement(backend);
        assert_eq!(joined, backend.build(update));
        clauses
    }

    #[test]
    fn each_clause_keeps_its_parameters() {
        let inner = Query::select().column("c").from("u").limit(1).take();
        let mut update = update();
        update
            .table("t".into_table_ref().alias("x"))
            .and_where(Expr::col("b").eq("ORDER BY"))
            .and_where(Expr::col("c").in_subquery(inner))
            .order_by_expr(Expr::col("b").mul(2), Order::Desc)
            .limit(3);
        for backend in BACKENDS {
            let clauses = parse(&update, backend);
            assert!(clauses.is_selectable());
            assert_eq!(clauses.alias.as_deref(), Some("x"));
            let filter = clauses.filter;
            let expected = [Value::from("ORDER BY"), Value::from(1_u64)];
            assert_eq!(filter.condition.unwrap().parameters(), expected);
            assert_eq!(filter.order.parameters(), [Value::from(2)]);
            assert_eq!(filter.limit.parameters(), [Value::from(3_u64)]);
        }
    }

    #[test]
    fn a_filter_alone_does_not_select_the_rows_of_a_join() {
        let mut update = update();
        update.from("u").and_where(Expr::col("u_id").equals("id"));
        for backend in BACKENDS {
            assert!(!parse(&update, backend).is_selectable());
        }
    }

    #[test]
    fn an_added_condition_applies_to_every_alternative_and_is_not_commented_out() {
        let sql = Fragment::text("DELETE FROM t WHERE a OR b -- why\nlimit 1");
        let clauses = Clauses::parse(sql, DbBackend::Sqlite).and_where(Some(Expr::cust("c")));
        assert!(clauses.is_selectable());
        assert_eq!(
            clauses.into_sql(None).as_str(),
            "DELETE FROM t WHERE (a OR b -- why\n) AND (c) limit 1"
        );
    }
}
