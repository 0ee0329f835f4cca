//! The clauses that select the rows of an UPDATE or DELETE, and what their result depends on.

use itertools::Itertools;
use sea_orm::sea_query::Expr;
use sea_orm::{Condition, DbBackend, Value};

use super::subqueries::{Sources, with_locking_subqueries};
use super::volatility::Volatility;
use crate::capture::data::{AnyEntity, same_name};
use crate::sql::{
    Fragment, PARAMETER_MARKER, QualifiedName, Token, TokenCursor, Tokenizer, starts_with_keyword,
};

/// The largest `LIMIT` that every database accepts.
pub(crate) const MAX_LIMIT: u64 = i64::MAX.unsigned_abs();

/// The `WHERE`, `ORDER BY` and `LIMIT` clauses of an UPDATE or DELETE.
#[derive(Debug, Clone)]
pub(crate) struct RowFilter {
    /// The name of the written table.
    pub(super) table: QualifiedName,
    /// The `WHERE` condition, without the keyword. `None` matches every row.
    pub(crate) condition: Option<Fragment>,
    /// The `ORDER BY` clause, including the keywords. May be empty.
    pub(super) order: Fragment,
    /// The `LIMIT` clause, including the keyword. May be empty.
    pub(super) limit: Fragment,
    /// The volatility of the caller's condition, and of an order that decides which rows it writes.
    pub(crate) volatility: Volatility,
    /// One entry for each operand of the condition's top-level `AND`: the column if the operand is
    /// `column = parameter`. Empty if the condition has another form.
    equalities: Vec<Option<String>>,
}

impl RowFilter {
    pub(super) fn new(
        table: QualifiedName,
        condition: Option<Fragment>,
        order: Fragment,
        limit: Fragment,
        backend: DbBackend,
    ) -> Self {
        let tokens: Vec<_> = condition.iter().flat_map(Fragment::tokens).collect();
        let deciding_order = order.tokens().filter(|_| !limit.is_empty());
        Self {
            volatility: Volatility::of(tokens.iter().copied().chain(deciding_order), backend),
            equalities: equalities(TokenCursor::new(&tokens, backend)),
            table,
            condition,
            order,
            limit,
        }
    }

    /// Returns the filter after `edit` has been applied to its condition and its order.
    pub(super) fn map(&self, edit: impl Fn(&Fragment) -> Fragment, backend: DbBackend) -> Self {
        let (condition, order) = (self.condition.as_ref().map(&edit), edit(&self.order));
        Self::new(
            self.table.clone(),
            condition,
            order,
            self.limit.clone(),
            backend,
        )
    }

    pub(crate) fn has_order(&self) -> bool {
        !self.order.is_empty()
    }

    /// Returns the `LIMIT`, if it is a bound value.
    pub(crate) fn limit(&self) -> Option<u64> {
        match self.limit.strip_prefix("LIMIT")?.as_value()? {
            Value::BigUnsigned(limit) => *limit,
            _ => None,
        }
    }

    pub(crate) fn set_limit(&mut self, limit: u64) {
        self.limit = Fragment::text("LIMIT ").followed_by(Fragment::value(limit));
    }

    /// Replaces the `ORDER BY` with `column`, which must be quoted.
    pub(crate) fn set_order(&mut self, column: &str) {
        self.order = Fragment::text(format!("ORDER BY {column}"));
    }

    pub(crate) fn has_limit(&self) -> bool {
        !self.limit.is_empty()
    }

    pub(crate) fn has_order_or_limit(&self) -> bool {
        self.has_order() || self.has_limit()
    }

    /// Returns true if a row that the filter has selected stays selected while it is locked.
    pub(crate) fn is_stable(&self) -> bool {
        self.volatility == Volatility::RowOnly && !self.has_limit()
    }

    /// Returns true if a second evaluation would select other rows, or repeat a side effect.
    pub(crate) fn is_volatile(&self) -> bool {
        self.volatility >= Volatility::Locks
    }

    /// Returns true if a locking SELECT may take other rows from the transaction's snapshot,
    /// judging by the text alone.
    pub(crate) fn may_read_snapshot(&self, backend: DbBackend) -> bool {
        backend == DbBackend::MySql && self.volatility >= Volatility::Subquery
    }

    /// Returns true if a subquery of the condition may read the table `name`.
    pub(crate) fn reads_table(&self, name: &str) -> bool {
        let tokens = self.condition.iter().flat_map(Fragment::tokens);
        self.volatility >= Volatility::Subquery
            && tokens.tuple_windows().any(|(token, next)| {
                matches!(token, Token::Word(word) | Token::Quoted(word, _) if word == name)
                    && next != Token::Symbol('.')
            })
    }

    /// Returns what the condition and the order read on MariaDB or MySQL, except the written table.
    pub(crate) fn sources(&self) -> Sources {
        if self.volatility < Volatility::Subquery && !self.has_order() {
            return Sources::default();
        }
        let mut sources = Sources::of(self.condition.iter().chain([&self.order]));
        sources.tables.retain(|name| *name != self.table);
        sources
    }

    /// Returns true if a row may match before a subquery on the table `name` has run.
    pub(crate) fn may_read_late(&self, name: &str) -> bool {
        const CHOICES: [&str; 7] = ["or", "xor", "case", "if", "ifnull", "coalesce", "union"];
        let tokens = self.condition.iter().flat_map(Fragment::tokens);
        self.reads_table(name)
            && tokens.tuple_windows().any(|(token, next)| {
                token.is_any_keyword(&CHOICES)
                    || token == Token::Symbol('|')
                    || (token.is_keyword("not") && next == Token::Symbol('('))
            })
    }

    /// Returns true if a row may start to match when rows of a subquery are deleted or get a NULL.
    pub(crate) fn may_test_absence(&self) -> bool {
        const WORDS: [&str; 16] = [
            "not", "null", "false", "xor", "all", "except", "limit", "count", "min", "max", "sum",
            "avg", "coalesce", "ifnull", "isnull", "over",
        ];
        let mut tokens = self.condition.iter().flat_map(Fragment::tokens);
        tokens.any(|token| token.is_any_keyword(&WORDS) || token == Token::Symbol('!'))
    }

    /// Returns true if the condition matches at most one primary key of `entity`.
    pub(crate) fn names_one_key(&self, entity: &AnyEntity) -> bool {
        entity.key().all(|key| self.fixes(key.name))
    }

    /// Returns true if the condition matches only one value of `column`.
    pub(crate) fn fixes(&self, column: &str) -> bool {
        self.equalities.iter().flatten().any(|name| name == column)
    }

    /// Returns true if the filter consists of one primary key of `entity`, and nothing else.
    pub(crate) fn is_only_a_key(&self, entity: &AnyEntity) -> bool {
        self.names_one_key(entity)
            && self.equalities.len() == entity.key().len()
            && !self.has_order_or_limit()
    }

    /// Requires `condition` in addition to the current one.
    pub(crate) fn and(&mut self, condition: Fragment) {
        let operands = self.condition.take().into_iter().chain([condition]);
        let operands = operands.map(Fragment::parenthesized);
        self.condition = Some(Fragment::joined(" AND ", operands));
    }

    /// Requires `condition`, which is evaluated before the current one.
    pub(crate) fn and_first(&mut self, condition: Fragment) {
        if let Some(current) = self.condition.replace(condition) {
            self.and(current);
        }
    }

    /// Keeps the optimizer of MariaDB or MySQL from using an index for the current condition.
    pub(crate) fn hide_condition(&mut self) {
        self.condition = self.condition.take().map(|condition| {
            let mut hidden = Fragment::text("IF(").followed_by(condition);
            hidden.push(", TRUE, FALSE)");
            hidden
        });
    }

    /// Removes those operands of the condition's top-level `AND` whose volatility is not `kept`.
    /// Returns true if there were any.
    pub(crate) fn retain(&mut self, kept: impl Fn(Volatility) -> bool, backend: DbBackend) -> bool {
        let Some(mut rest) = self.condition.take() else {
            return false;
        };
        let tokens: Vec<_> = rest.tokens().collect();
        let can_split = is_conjunction(TokenCursor::new(&tokens, backend));
        let mut operands = Vec::new();
        while can_split
            && let (operand, tail) = rest.split_at_keyword(&["AND"])
            && !tail.is_empty()
        {
            operands.push(operand.trim_end());
            rest = tail.after_keyword("AND");
        }
        operands.push(rest);
        let count = operands.len();
        operands.retain(|operand| kept(Volatility::of(operand.tokens(), backend)));
        let has_removed = operands.len() < count;
        self.condition = (!operands.is_empty()).then(|| Fragment::joined(" AND ", operands));
        has_removed
    }

    /// Replaces a `LIMIT` with one that no statement reaches. It still satisfies MySQL's
    /// `sql_safe_updates`, and is still an error where the caller's is.
    pub(crate) fn lift_limit(&mut self) {
        if self.has_limit() {
            self.limit = Fragment::text(format!("LIMIT {MAX_LIMIT}"));
        }
    }

    /// Returns the condition for a SELECT, which then sees the same rows as the write.
    pub(crate) fn to_condition(&self, backend: DbBackend) -> Condition {
        let condition = self.condition.clone().map(|condition| {
            with_locking_subqueries(condition.parenthesized(), &self.table, backend)
                .into_expr(backend)
        });
        Condition::all().add_option(condition)
    }

    /// Returns the `ORDER BY` and `LIMIT` clauses for a SELECT of the columns of `entity`.
    pub(crate) fn order_and_limit(
        &self,
        entity: &AnyEntity,
        alias: Option<&str>,
        backend: DbBackend,
    ) -> Fragment {
        if self.order.is_empty() {
            return self.limit.clone();
        }
        // A bare name would refer to the SELECT's output, which may be cast to another type.
        let table = Expr::col(alias.unwrap_or(&entity.table.table).to_owned());
        let qualifier = format!("{}.", Fragment::of_expr(table, backend));
        let is_column = |text: &str| {
            let tokens = Tokenizer::new(text, backend).take(2).collect_vec();
            let name = TokenCursor::new(&tokens, backend)
                .take_identifier()
                .unwrap_or_default();
            !matches!(tokens.get(1), Some(Token::Symbol('.' | '(')))
                && entity
                    .columns
                    .iter()
                    .any(|column| same_name(column.name, &name, backend))
        };
        let mut insertions = Vec::new();
        for ((_, previous), (offset, text)) in self.order.top_level_suffixes().tuple_windows() {
            if (previous.starts_with(',') || starts_with_keyword(previous, "BY")) && is_column(text)
            {
                insertions.push((offset, qualifier.as_str()));
            }
        }
        let order = self.order.clone().with_insertions(insertions);
        with_locking_subqueries(order, &self.table, backend).with_clause(self.limit.clone())
    }
}

/// Returns true if each top-level `AND` of a condition separates two operands that must both hold.
fn is_conjunction(mut cursor: TokenCursor<'_, '_>) -> bool {
    // These operators bind less tightly than `AND`, or contain it. `||` means `OR` on MySQL.
    cursor.take_until(|token| {
        token == Token::Symbol('|') || token.is_any_keyword(&["or", "xor", "case", "between"])
    });
    cursor.is_at_end()
}

/// Computes [`RowFilter::equalities`].
fn equalities(mut cursor: TokenCursor<'_, '_>) -> Vec<Option<String>> {
    let can_split = is_conjunction(cursor.clone());
    let mut columns = Vec::new();
    while can_split && !cursor.is_at_end() {
        let mut operand = cursor.take_until_keyword(&["and"]);
        cursor.advance();
        let column = operand
            .take_qualified_name()
            .and_then(|mut name| name.pop());
        let is_equality = operand.remaining() == ['=', PARAMETER_MARKER].map(Token::Symbol);
        columns.push(column.filter(|_| is_equality));
    }
    columns
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_equality_that_every_row_must_meet_fixes_a_column() {
        for (condition, expected) in [
            ("`t`.`a` = \0 AND (b = \0 OR c) AND d = \0", "a d"),
            ("a = \0 AND b OR c", ""),
            ("a = \0 AND b || c", ""),
            ("NOT a = \0 AND b = \0 + c", ""),
            ("b BETWEEN 1 AND a = \0", ""),
        ] {
            let tokens: Vec<_> = Tokenizer::new(condition, DbBackend::MySql).collect();
            let found = equalities(TokenCursor::new(&tokens, DbBackend::MySql));
            let found = Vec::from_iter(found.into_iter().flatten());
            assert_eq!(found.join(" "), expected, "{condition}");
        }
    }
}
