//! Splits a locking read of a distributed table, because Citus locks rows in only one shard per
//! statement (<https://docs.citusdata.com/en/stable/develop/reference_workarounds.html>).
//!
//! A plain read finds the values of the distribution column in the matching rows. Each part then
//! combines the original condition with the values of one shard. A row cannot change its value, so
//! the parts lock every row that matched at the first read and still matches, as one statement does
//! under READ COMMITTED.
//!
//! Tested in `tests/extensions/citus/writes.rs`.

use sea_orm::sea_query::{
    CommonTableExpression, Expr, ExprTrait, Func, Order, Query, WithClause, WithQuery,
};
use sea_orm::{Condition, ConnectionTrait, DbBackend, DbErr, TryGetableMany};

use super::keys::{MAX_CHUNK_ROWS, matches_keys};
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::key::Key;
use crate::capture::data::table_name::{TableName, table_ref};
use crate::capture::schema::citus::{Layout, current_layout, known_layout};
use crate::connection::Conn;
use crate::store::table;

/// Up to this many values get a statement each. More are grouped by shard, which takes fewer
/// statements, but reads all rows that have these values.
const MAX_SEPARATE_VALUES: usize = 100;

/// Returns conditions that together match the rows of `condition`, each within one shard. They are
/// in a fixed order, which avoids most deadlocks.
///
/// Unless `table` is known to be distributed, it returns `condition` and runs no statement.
pub(crate) async fn split(
    conn: Conn<'_>,
    table: &TableName,
    condition: Condition,
) -> Result<Vec<Condition>, DbErr> {
    let Some(Layout::Distributed { column, cast_type }) = current_layout(conn, table).await? else {
        return Ok(vec![condition]);
    };
    let query = values_query(table, &column, condition.clone());
    let rows = conn.query_all(&query).await?;
    let values = rows.iter().map(TryGetableMany::try_get_many_by_index);
    let values = values.collect::<Result<_, _>>()?;
    Ok(shard_conditions(
        &column,
        cast_type.as_deref(),
        &condition,
        values,
    ))
}

/// Builds the conditions of [`split`] from the rows of [`values_query`].
fn shard_conditions(
    column: &str,
    cast_type: Option<&str>,
    condition: &Condition,
    values: Vec<(i64, String)>,
) -> Vec<Condition> {
    // A literal takes the type of the column, but appears in logs. It is used only for types such
    // as `date`, for which Citus cannot choose a shard by a parameter.
    let operand = |text: String| match cast_type {
        Some(cast_type) => Expr::val(text).cast_as(cast_type.to_owned()),
        None => Expr::Constant(text.into()),
    };
    let column = Expr::col(column.to_owned());
    let part = |has_value: Expr, rest: Expr| Condition::all().add(has_value).add(rest);
    if values.len() <= MAX_SEPARATE_VALUES {
        let parts = values
            .into_iter()
            .map(|(_, value)| part(column.clone().eq(operand(value)), condition.clone().into()));
        return parts.collect();
    }
    // Citus does not intersect two lists of values when it chooses the shards. `COALESCE` hides any
    // list in the original condition from it.
    let hidden = Func::cust("COALESCE").args([condition.clone().into(), Expr::cust("FALSE")]);
    let groups = values
        .chunk_by(|(a, _), (b, _)| a == b)
        .flat_map(|shard| shard.chunks(MAX_CHUNK_ROWS));
    let parts = groups.map(|group| {
        let operands = group.iter().map(|(_, value)| operand(value.clone()));
        part(column.clone().is_in(operands), hidden.clone().into())
    });
    parts.collect()
}

/// Like [`split`], for a condition that matches one primary key of `entity`. It runs no statement
/// if the key includes the distribution column.
pub(super) async fn split_for_key(
    conn: Conn<'_>,
    entity: &AnyEntity,
    condition: Condition,
) -> Result<Vec<Condition>, DbErr> {
    match known_layout(conn, &entity.table) {
        Some(Layout::Distributed { column, .. }) if entity.key().all(|key| key.name != column) => {
            split(conn, &entity.table, condition).await
        }
        _ => Ok(vec![condition]),
    }
}

/// Like [`split`], for the rows of `keys`.
pub(crate) async fn split_for_keys(
    conn: Conn<'_>,
    entity: &AnyEntity,
    keys: &[Key],
) -> Result<Vec<Condition>, DbErr> {
    let condition = matches_keys(conn.backend(), entity, keys);
    match keys {
        [_] => split_for_key(conn, entity, condition).await,
        _ => split(conn, &entity.table, condition).await,
    }
}

/// Builds the query for the distinct values of `column` in the matching rows, as text. Each comes
/// after the id of its shard, by which they are sorted.
fn values_query(table: &TableName, column: &str, condition: Condition) -> WithQuery {
    let distinct_values = Query::select()
        .distinct()
        .expr_as(Expr::col(column.to_owned()), "value")
        .from(table_ref(table))
        .cond_where(condition)
        .take();
    // The coordinator evaluates the outer query, because the inner one is materialised. The text
    // therefore depends on the settings of the session that parses it again.
    let values = CommonTableExpression::new()
        .table_name("hare_values")
        .materialized(true)
        .query(distinct_values)
        .to_owned();
    let name = Expr::Constant(table::quoted(DbBackend::Postgres, table_ref(table)).into());
    let shard = Func::cust("get_shard_id_for_distribution_column").args([name, Expr::col("value")]);
    Query::select()
        .expr_as(shard, "shard")
        .expr_as(Expr::col("value").cast_as("text"), "text")
        .from("hare_values")
        .order_by("shard", Order::Asc)
        .order_by("value", Order::Asc)
        .take()
        .with(WithClause::new().cte(values).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If this SQL changes, run `scripts/soak citus` before you accept the snapshot.
    #[test]
    fn reviewed_sql_citus() {
        let table = TableName {
            schema: Some("shop".to_owned()),
            table: "sale".to_owned(),
        };
        let condition = Condition::all().add(Expr::col("status").eq("new"));
        let query = values_query(&table, "tenant", condition.clone());
        let mut statements = vec![DbBackend::Postgres.build(&query).sql];

        let few = vec![(1, "it's".to_owned()), (1, "b".to_owned())];
        // The last shard has two values, and the first has all others.
        let shard = |index| i64::from(index + 2 > MAX_SEPARATE_VALUES);
        let many = (0..=MAX_SEPARATE_VALUES).map(|index| (shard(index), index.to_string()));
        let cases = [
            (Some("text"), few.clone()),
            (None, few),
            (Some("int"), many.collect()),
        ];
        for (cast_type, values) in cases {
            for part in shard_conditions("tenant", cast_type, &condition, values) {
                let select = Query::select()
                    .expr(Expr::cust("*"))
                    .cond_where(part)
                    .take();
                statements.push(DbBackend::Postgres.build(&select).sql);
            }
        }
        insta::assert_snapshot!(statements.join(";\n"));
    }
}
