//! The clauses that select the rows of an UPDATE or DELETE, and what their result depends on.

use sea_orm::{Condition, DbBackend};

use super::subqueries::with_locking_subqueries;
use super::volatility::Volatility;
use crate::capture::data::any_entity::AnyEntity;
use crate::sql::{Fragment, PARAMETER_MARKER, Token, TokenCursor};

/// The `WHERE`, `ORDER BY` and `LIMIT` clauses of an UPDATE or DELETE.
#[derive(Debug, Clone)]
pub(crate) struct RowFilter {
    /// The `WHERE` condition, without the keyword. `None` matches every row.
    pub(crate) condition: Option<Fragment>,
    /// The `ORDER BY` clause, including the keywords. May be empty.
    pub(super) order: Fragment,
    /// The `LIMIT` clause, including the keyword. May be empty.
    pub(super) limit: Fragment,
    /// The volatility of the caller's condition.
    pub(crate) volatility: Volatility,
    /// One entry for each operand of the condition's top-level `AND`: the column if the operand is
    /// `column = parameter`. Empty if the condition has another form.
    equalities: Vec<Option<String>>,
}

impl RowFilter {
    pub(super) fn new(
        condition: Option<Fragment>,
        order: Fragment,
        limit: Fragment,
        backend: DbBackend,
    ) -> Self {
        let tokens: Vec<_> = condition.iter().flat_map(Fragment::tokens).collect();
        Self {
            volatility: Volatility::of(tokens.iter().copied()),
            equalities: equalities(TokenCursor::new(&tokens, backend)),
            condition,
            order,
            limit,
        }
    }

    pub(crate) fn has_limit(&self) -> bool {
        !self.limit.is_empty()
    }

    pub(crate) fn has_order_or_limit(&self) -> bool {
        !self.order.is_empty() || self.has_limit()
    }

    /// Returns true if a row that the filter has selected stays selected while it is locked.
    pub(crate) fn is_stable(&self) -> bool {
        self.volatility == Volatility::RowOnly && !self.has_limit()
    }

    /// Returns true if a second evaluation would select other rows, or repeat a side effect.
    pub(crate) fn is_volatile(&self) -> bool {
        self.volatility == Volatility::Volatile
            || (self.has_limit() && Volatility::of(self.order.tokens()) == Volatility::Volatile)
    }

    /// Returns true if the condition matches at most one primary key of `entity`.
    pub(crate) fn names_one_key(&self, entity: &AnyEntity) -> bool {
        let columns = || self.equalities.iter().flatten();
        entity
            .key()
            .all(|key| columns().any(|column| column == key.name))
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

    /// Returns the condition for a SELECT, which then sees the same rows as the write.
    pub(crate) fn to_condition(&self, backend: DbBackend) -> Condition {
        let condition = self.condition.clone().map(|condition| {
            with_locking_subqueries(condition.parenthesized(), backend).into_expr(backend)
        });
        Condition::all().add_option(condition)
    }

    /// Returns the `ORDER BY` and `LIMIT` clauses for that SELECT.
    pub(crate) fn order_and_limit(&self, backend: DbBackend) -> Fragment {
        let order = with_locking_subqueries(self.order.clone(), backend);
        Fragment::joined(" ", [order, self.limit.clone()])
    }
}

/// Computes [`RowFilter::equalities`].
fn equalities(mut cursor: TokenCursor<'_, '_>) -> Vec<Option<String>> {
    // These operators bind less tightly than `AND`, or contain it. `||` means `OR` on MySQL.
    let mut lookahead = cursor.clone();
    lookahead.take_until(|token| {
        token == Token::Symbol('|') || token.is_any_keyword(&["or", "xor", "case", "between"])
    });
    let mut columns = Vec::new();
    while lookahead.is_at_end() && !cursor.is_at_end() {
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
    use crate::sql::Tokenizer;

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
