//! Splits a locking read of a distributed table, because Citus locks rows in only one shard per
//! statement (<https://docs.citusdata.com/en/stable/develop/reference_workarounds.html>).
//!
//! A plain read finds the values of the distribution column in the matching rows. Each part then
//! combines the original condition with the values of one shard. A row cannot change its value, so
//! the parts lock every row that matched at the first read and still matches, as one statement does
//! under READ COMMITTED.
//!
//! A shard move waits for writers, but not for locking reads
//! (<https://docs.citusdata.com/en/stable/admin_guide/cluster_management.html>). A locking read
//! could therefore return a row from the old copy of a shard, while other transactions write to the
//! new one. To prevent that, an empty write first *pins* each shard to its worker.
//!
//! Tested in `tests/extensions/citus/writes.rs` and `moves.rs`.

use sea_orm::sea_query::{
    CommonTableExpression, Expr, ExprTrait, Func, LockType, Order, Query, WithClause, WithQuery,
};
use sea_orm::{Condition, ConnectionTrait, DbBackend, DbErr, Statement, TryGetableMany};

use super::keys::{MAX_CHUNK_ROWS, keys_per_list, matches_keys};
use crate::capture::data::{AnyEntity, Key, TableName, table_ref};
use crate::capture::schema::citus::{self, Layout, current_layout};
use crate::connection::{Conn, attribution};
use crate::error::Error;
use crate::store::sql::table;

/// Up to this many values get a statement each. More are grouped by shard, which takes fewer
/// statements, but reads all rows that have these values.
const MAX_SEPARATE_VALUES: usize = 100;

/// Returns conditions that together match the rows of `condition`, each within one shard, and pins
/// these shards. The conditions are in a fixed order, which avoids most deadlocks.
///
/// Without Citus, it returns `condition`, and runs at most the query of [`citus::detect`].
pub(crate) async fn split(
    conn: Conn<'_>,
    table: &TableName,
    condition: Condition,
) -> Result<Vec<Condition>, DbErr> {
    split_unless_fixed(conn, table, condition, |_| false).await
}

/// Like [`split`], for a condition that matches one primary key of `entity`. It skips the query for
/// values if the key includes the distribution column.
pub(super) async fn split_for_key(
    conn: Conn<'_>,
    entity: &AnyEntity,
    condition: Condition,
) -> Result<Vec<Condition>, DbErr> {
    let is_key = |column: &str| entity.key().any(|key| key.name == column);
    split_unless_fixed(conn, &entity.table, condition, is_key).await
}

/// Like [`split`], for the rows of `keys`. On MariaDB and MySQL, it returns short lists instead.
pub(crate) async fn split_for_keys(
    conn: Conn<'_>,
    entity: &AnyEntity,
    keys: &[Key],
) -> Result<Vec<Condition>, DbErr> {
    let backend = conn.backend();
    if backend == DbBackend::MySql {
        let lists = keys.chunks(keys_per_list(backend, entity));
        return Ok(Vec::from_iter(
            lists.map(|keys| matches_keys(backend, entity, keys)),
        ));
    }
    let condition = matches_keys(backend, entity, keys);
    match keys {
        [_] => split_for_key(conn, entity, condition).await,
        _ => split(conn, &entity.table, condition).await,
    }
}

/// Locks the rows of `table` that match `condition`, and returns their number. SQLite has no row
/// locks, so there the rows are only counted.
pub(crate) async fn lock_and_count(
    conn: Conn<'_>,
    table: &TableName,
    condition: Condition,
) -> Result<usize, DbErr> {
    let mut count = 0;
    for condition in split(conn, table, condition).await? {
        let mut select = Query::select();
        select.expr(Expr::val(1)).from(table_ref(table));
        select.cond_where(condition);
        if conn.backend() != DbBackend::Sqlite {
            select.lock(LockType::Update);
        }
        count += conn.query_all(&select).await?.len();
    }
    Ok(count)
}

/// Fails if `table` is distributed. Call this for a write that cannot be split: one with an alias,
/// or with an `ORDER BY` or `LIMIT`, which applies to all shards together.
pub(crate) async fn reject_if_distributed(conn: Conn<'_>, table: &TableName) -> Result<(), DbErr> {
    citus::detect(conn).await?;
    match current_layout(conn, table).await? {
        None | Some(Layout::Reference | Layout::Local) => Ok(()),
        Some(Layout::SingleShard { .. } | Layout::Distributed { .. }) => Err(Error::unsupported(
            format!("a write with an alias, ORDER BY or LIMIT on `{table}`"),
            "Citus distributes its table; select the primary keys first, and write those rows",
        )
        .into()),
    }
}

/// Implements [`split`]. `is_fixed` returns true if `condition` allows only one value of a column.
async fn split_unless_fixed(
    conn: Conn<'_>,
    table: &TableName,
    condition: Condition,
    is_fixed: impl Fn(&str) -> bool + Send,
) -> Result<Vec<Condition>, DbErr> {
    citus::detect(conn).await?;
    let (assignable, routes, parts) = match current_layout(conn, table).await? {
        None | Some(Layout::Reference | Layout::Local) => return Ok(vec![condition]),
        Some(Layout::SingleShard { assignable }) => {
            (assignable, vec![Condition::all()], vec![condition])
        }
        Some(Layout::Distributed {
            column, assignable, ..
        }) if is_fixed(&column) => (assignable, vec![condition.clone()], vec![condition]),
        Some(Layout::Distributed {
            column,
            cast_type,
            assignable,
        }) => {
            let query = values_query(table, &column, condition.clone());
            let rows = conn.query_all(&query).await?;
            let values = rows.iter().map(TryGetableMany::try_get_many_by_index);
            let values = ShardValues {
                column,
                cast_type,
                values: values.collect::<Result<_, _>>()?,
            };
            (assignable, values.routes(), values.restrict(&condition))
        }
    };
    for route in routes {
        let pin = pin_statement(table, assignable.as_deref(), route);
        attribution::as_library(conn.execute_raw(pin)).await?;
    }
    Ok(parts)
}

/// Builds a write that changes no row, and that Citus sends to the shard of `route`.
fn pin_statement(table: &TableName, assignable: Option<&str>, route: Condition) -> Statement {
    // With a plain `FALSE`, Citus would choose no shard.
    let condition = Condition::all()
        .add(route)
        .add(Expr::cust("(SELECT FALSE)"));
    match assignable {
        Some(column) => DbBackend::Postgres.build(
            Query::update()
                .table(table_ref(table))
                .value(column.to_owned(), Expr::col(column.to_owned()))
                .cond_where(condition),
        ),
        None => DbBackend::Postgres.build(
            Query::delete()
                .from_table(table_ref(table))
                .cond_where(condition),
        ),
    }
}

/// The values of a distribution column in the rows to lock.
struct ShardValues {
    column: String,
    cast_type: Option<String>,
    /// The rows of [`values_query`].
    values: Vec<(i64, String)>,
}

impl ShardValues {
    /// Returns one condition for each shard, by which Citus chooses that shard.
    fn routes(&self) -> Vec<Condition> {
        let first_values = self.by_shard().filter_map(<[_]>::first);
        let routes = first_values.map(|(_, value)| Condition::all().add(self.equals(value)));
        routes.collect()
    }

    /// Returns the conditions of [`split`].
    fn restrict(&self, condition: &Condition) -> Vec<Condition> {
        let part = |has_value: Expr, rest: Expr| Condition::all().add(has_value).add(rest);
        if self.values.len() <= MAX_SEPARATE_VALUES {
            let values = self.values.iter();
            let parts = values.map(|(_, value)| part(self.equals(value), condition.clone().into()));
            return parts.collect();
        }
        // Citus does not intersect two lists of values when it chooses the shards. `COALESCE` hides
        // any list in the original condition from it.
        let hidden = Func::cust("COALESCE").args([condition.clone().into(), Expr::cust("FALSE")]);
        let groups = self
            .by_shard()
            .flat_map(|shard| shard.chunks(MAX_CHUNK_ROWS));
        let parts = groups.map(|group| {
            let operands = group.iter().map(|(_, value)| self.operand(value));
            part(
                Expr::col(self.column.clone()).is_in(operands),
                hidden.clone().into(),
            )
        });
        parts.collect()
    }

    fn by_shard(&self) -> impl Iterator<Item = &[(i64, String)]> {
        self.values.chunk_by(|(a, _), (b, _)| a == b)
    }

    fn equals(&self, value: &str) -> Expr {
        Expr::col(self.column.clone()).eq(self.operand(value))
    }

    fn operand(&self, value: &str) -> Expr {
        // A literal takes the type of the column, but appears in logs. It is used only for types
        // such as `date`, for which Citus cannot choose a shard by a parameter.
        match &self.cast_type {
            Some(cast_type) => Expr::val(value).cast_as(cast_type.clone()),
            None => Expr::Constant(value.into()),
        }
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
            let values = ShardValues {
                column: "tenant".to_owned(),
                cast_type: cast_type.map(str::to_owned),
                values,
            };
            for route in values.routes() {
                statements.push(pin_statement(&table, Some("status"), route).sql);
            }
            for part in values.restrict(&condition) {
                let select = Query::select()
                    .expr(Expr::cust("*"))
                    .cond_where(part)
                    .take();
                statements.push(DbBackend::Postgres.build(&select).sql);
            }
        }
        statements.push(pin_statement(&table, None, Condition::all()).sql);
        insta::assert_snapshot!(statements.join(";\n"));
    }
}
