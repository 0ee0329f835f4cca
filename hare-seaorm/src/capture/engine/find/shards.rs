//! Splits a locking read of a distributed table, because Citus locks rows in only one shard per
//! statement (<https://docs.citusdata.com/en/stable/develop/reference_workarounds.html>).
//!
//! A plain read finds the values of the distribution column in the matching rows. Each part then
//! combines the original condition with the values of one shard. A row cannot change its value, so
//! the parts lock every row that matched at the first read and still matches, as one statement does
//! under READ COMMITTED.
//!
//! Tested in `tests/extensions/citus/writes.rs`.

use itertools::Itertools;
use sea_orm::sea_query::{
    CommonTableExpression, Expr, ExprTrait, Func, Order, Query, SelectStatement, WithClause,
};
use sea_orm::{Condition, ConnectionTrait, DbBackend, DbErr, TryGetableMany, Value};

use super::keys::matches_keys;
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::key::Key;
use crate::capture::data::table_name::{TableName, table_ref};
use crate::capture::schema::citus::{Layout, known_layout};
use crate::connection::{Conn, Extension};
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
    let Some(Layout::Distributed { column }) = known_layout(conn, table) else {
        return Ok(vec![condition]);
    };
    let distinct_values = Query::select()
        .distinct()
        .expr_as(Expr::col(column.clone()), "value")
        .from(table_ref(table))
        .cond_where(condition.clone())
        .take();
    let mut values = read_values(conn, distinct_values.clone(), Expr::cust("0::bigint")).await?;
    let quoted = table::quoted(DbBackend::Postgres, table_ref(table));
    if values.len() > MAX_SEPARATE_VALUES && is_citus_table(conn, &quoted).await? {
        let shard = Func::cust("get_shard_id_for_distribution_column")
            .args([constant(quoted), Expr::col("value")]);
        values = read_values(conn, distinct_values, shard.into()).await?;
        let shards = values.into_iter().chunk_by(|(shard, _)| *shard);
        let parts = shards.into_iter().map(|(_, values)| {
            let values = values.filter_map(|(_, value)| value.map(constant));
            // Citus does not intersect two lists of values when it chooses the shards. `COALESCE`
            // hides any list in the original condition from it.
            let hidden =
                Func::cust("COALESCE").args([condition.clone().into(), Expr::cust("FALSE")]);
            Condition::all()
                .add(Expr::col(column.clone()).is_in(values))
                .add(Expr::from(hidden))
        });
        return Ok(parts.collect());
    }
    let parts = values.into_iter().map(|(_, value)| {
        let column = Expr::col(column.clone());
        let has_value = match value {
            Some(value) => column.eq(constant(value)),
            None => column.is_null(),
        };
        Condition::all().add(has_value).add(condition.clone())
    });
    Ok(parts.collect())
}

/// Like [`split`], for a condition that matches one primary key of `entity`. It runs no statement
/// if the key includes the distribution column.
pub(super) async fn split_for_key(
    conn: Conn<'_>,
    entity: &AnyEntity,
    condition: Condition,
) -> Result<Vec<Condition>, DbErr> {
    match known_layout(conn, &entity.table) {
        Some(Layout::Distributed { column }) if entity.key().all(|key| key.name != column) => {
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

async fn is_citus_table(conn: Conn<'_>, quoted: &str) -> Result<bool, DbErr> {
    Ok(
        Extension::Citus.is_installed(conn).await?
            && Extension::Citus.manages(conn, quoted).await?,
    )
}

/// Returns `shard` and the text of the column `value` for each row of `select`, in that order.
async fn read_values(
    conn: Conn<'_>,
    select: SelectStatement,
    shard: Expr,
) -> Result<Vec<(i64, Option<String>)>, DbErr> {
    // The coordinator evaluates the outer query, because the inner one is materialised. The text
    // therefore depends on the settings of the session that parses it again.
    let values = CommonTableExpression::new()
        .table_name("hare_values")
        .materialized(true)
        .query(select)
        .to_owned();
    let query = Query::select()
        .expr_as(shard, "shard")
        .expr_as(Expr::col("value").cast_as("text"), "text")
        .from("hare_values")
        .order_by("shard", Order::Asc)
        .order_by("value", Order::Asc)
        .take()
        .with(WithClause::new().cte(values).to_owned());
    let rows = conn.query_all(&query).await?;
    rows.iter()
        .map(|row| Ok(TryGetableMany::try_get_many_by_index(row)?))
        .collect()
}

/// Returns a literal, which takes the type of the column that it is compared with. Citus cannot
/// choose a shard by a text parameter that is cast to a type such as `date`.
fn constant(text: String) -> Expr {
    Expr::Constant(Value::String(Some(text)))
}
