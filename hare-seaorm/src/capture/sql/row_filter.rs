//! Extracts the `WHERE`, `ORDER BY` and `LIMIT` clauses of an UPDATE or DELETE.

use sea_orm::sea_query::{DeleteStatement, UpdateStatement};
use sea_orm::{Condition, DbBackend};

use crate::sql::Fragment;

/// The clauses that select the rows of an UPDATE or DELETE.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct RowFilter {
    /// The `WHERE` condition, without the keyword. `None` matches every row.
    pub(crate) condition: Option<Fragment>,
    /// The `ORDER BY` clause, including the keywords.
    pub(crate) order: Option<Fragment>,
    /// The `LIMIT` clause, including the keyword.
    pub(crate) limit: Option<Fragment>,
}

impl RowFilter {
    /// Extracts the filter of an UPDATE. `unfiltered` is the same statement with only its table and
    /// its assignments.
    ///
    /// Returns `None` if `statement` adds anything other than a filter and a `RETURNING` clause,
    /// such as a `FROM`, a join or a `WITH`.
    pub(crate) fn of_update(
        statement: &UpdateStatement,
        unfiltered: &UpdateStatement,
        backend: DbBackend,
    ) -> Option<Self> {
        Self::parse(
            &Fragment::of(statement, backend),
            &Fragment::of(unfiltered, backend),
        )
    }

    /// Extracts the filter of a DELETE. `unfiltered` is the same statement with only its table.
    ///
    /// Returns `None` if `statement` adds anything other than a filter and a `RETURNING` clause.
    pub(crate) fn of_delete(
        statement: &DeleteStatement,
        unfiltered: &DeleteStatement,
        backend: DbBackend,
    ) -> Option<Self> {
        Self::parse(
            &Fragment::of(statement, backend),
            &Fragment::of(unfiltered, backend),
        )
    }

    /// Returns true if the statement has an `ORDER BY` or a `LIMIT`.
    pub(crate) fn has_order_or_limit(&self) -> bool {
        self.order.is_some() || self.limit.is_some()
    }

    /// Returns the `WHERE` condition for use in another statement. Without a `WHERE` clause,
    /// returns an empty condition, which matches every row.
    pub(crate) fn to_condition(&self, backend: DbBackend) -> Condition {
        let expr = self
            .condition
            .clone()
            .map(|condition| condition.parenthesized().into_expr(backend));
        Condition::all().add_option(expr)
    }

    /// Parses the clauses that `statement` has after the text of `unfiltered`.
    ///
    /// Returns `None` if `statement` does not start with that text. Returns `None` too if the next
    /// clause is not `WHERE`, `ORDER BY`, `LIMIT` or `RETURNING`.
    fn parse(statement: &Fragment, unfiltered: &Fragment) -> Option<Self> {
        let clauses = statement.strip_prefix_fragment(unfiltered)?;
        let (clauses, _returning) = clauses.split_at_keyword(&["RETURNING"]);
        let (clauses, limit) = clauses.split_at_keyword(&["LIMIT"]);
        let (where_clause, order) = clauses.split_at_keyword(&["ORDER BY"]);
        let condition = if where_clause.is_empty() {
            None
        } else {
            Some(where_clause.strip_prefix(" WHERE ")?.trim_end())
        };
        let non_empty = |clause: Fragment| (!clause.is_empty()).then_some(clause);
        Some(Self {
            condition,
            order: non_empty(order),
            limit: non_empty(limit),
        })
    }
}

#[cfg(test)]
mod tests {
    use sea_orm::Value;
    use sea_orm::sea_query::{Expr, ExprTrait, Order, Query};

    use super::*;

    const BACKENDS: [DbBackend; 3] = [DbBackend::Postgres, DbBackend::MySql, DbBackend::Sqlite];

    fn unfiltered_update() -> UpdateStatement {
        Query::update()
            .table("t")
            .value("a", Expr::cust_with_values("a || ?", ["WHERE"]))
            .take()
    }

    #[test]
    fn the_condition_of_an_update_is_extracted_with_its_parameters() {
        for backend in [DbBackend::MySql, DbBackend::Sqlite] {
            let mut inner = Query::select().column("c").from("u").limit(1).take();
            inner.and_where(Expr::col("d").gt(7));
            let mut update = unfiltered_update();
            update
                .and_where(Expr::col(("t", "b")).eq("x ORDER BY"))
                .and_where(Expr::col("c").in_subquery(inner));
            let filter = RowFilter::of_update(&update, &unfiltered_update(), backend).unwrap();
            let condition = filter.condition.clone().unwrap();
            let values = condition.parameters();
            assert_eq!(values[..2], [Value::from("x ORDER BY"), Value::from(7)]);
            assert_eq!((filter.order, filter.limit), (None, None));

            // The condition is unchanged when it is rendered as part of another statement.
            let select = Query::select()
                .column("id")
                .from("t")
                .and_where(condition.clone().into_expr(backend))
                .take();
            let rendered = Fragment::of(&select, backend);
            let (_, where_clause) = rendered.split_at_keyword(&["WHERE"]);
            assert_eq!(where_clause.strip_prefix("WHERE ").unwrap(), condition);
        }
    }

    #[test]
    fn mysql_order_and_limit_are_separated_from_the_condition() {
        let mut update = unfiltered_update();
        update
            .and_where(Expr::col("b").eq(1))
            .order_by("b", Order::Desc)
            .limit(3);
        let filter = RowFilter::of_update(&update, &unfiltered_update(), DbBackend::MySql).unwrap();
        assert_eq!(filter.condition.unwrap().as_str(), "`b` = \u{0}");
        assert_eq!(filter.order.unwrap().as_str().trim(), "ORDER BY `b` DESC");
        assert_eq!(filter.limit.unwrap().parameters(), [Value::from(3_u64)]);

        let mut limit_only = unfiltered_update();
        limit_only.limit(2);
        let filter =
            RowFilter::of_update(&limit_only, &unfiltered_update(), DbBackend::MySql).unwrap();
        assert_eq!(filter.condition, None);
        assert!(filter.limit.is_some());
    }

    #[test]
    fn an_update_with_a_from_clause_is_not_parsed() {
        for backend in BACKENDS {
            let mut update = unfiltered_update();
            update
                .from("u")
                .and_where(Expr::col(("u", "id")).equals(("t", "id")));
            assert_eq!(
                RowFilter::of_update(&update, &unfiltered_update(), backend),
                None
            );
        }
    }

    #[test]
    fn an_unconditional_delete_has_an_empty_filter() {
        for backend in BACKENDS {
            let delete = Query::delete().from_table("t").take();
            let mut returning = delete.clone();
            returning.returning_all();
            assert_eq!(
                RowFilter::of_delete(&returning, &delete, backend),
                Some(RowFilter::default())
            );
        }
    }
}
