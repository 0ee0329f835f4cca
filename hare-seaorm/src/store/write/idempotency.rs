//! Looks up events by idempotency key, and checks that the table enforces unique keys.
//!
//! A *key* here is the full set of an outbox's conflict columns: `idempotency_key`, and any extra
//! columns that scope it, such as a tenant id.

use sea_orm::sea_query::{Condition, Expr, ExprTrait, LockType, SelectStatement, SimpleExpr};
use sea_orm::{
    ConnectionTrait, DbBackend, DbErr, EntityName, FromQueryResult, IdenStatic, QueryFilter,
    QuerySelect, QueryTrait, Statement, Value,
};
use uuid::Uuid;

use super::insert::{BIND_LIMIT, NewEvent};
use crate::connection::{Conn, MysqlIndex};
use crate::event::OutboxEntity;
use crate::store::sql::{Fragment, MAX_CHUNK_ROWS, number, pad, sql};

/// One column of a key, with its value.
pub(crate) struct KeyPart<C> {
    pub(crate) column: C,
    pub(crate) value: Value,
    /// `value` with any cast that the column needs.
    expr: SimpleExpr,
}

/// Returns the key of `event`, or `None` if one of the conflict columns is unset or null.
pub(crate) fn key_of<O: OutboxEntity>(event: &NewEvent) -> Option<Vec<KeyPart<O::Column>>> {
    let part = |column: O::Column| {
        let (value, expr) = if column.as_str() == "idempotency_key" {
            let key = event.idempotency_key.as_deref()?;
            (Value::from(key), Expr::val(key))
        } else {
            let mut extras = event.extra_values.iter();
            let extra = extras.find(|extra| extra.column == column.as_str())?;
            (extra.value.clone(), extra.expr.clone())
        };
        (value != value.as_null()).then_some(KeyPart {
            column,
            value,
            expr,
        })
    };
    O::conflict_columns().into_iter().map(part).collect()
}

/// The maximum number of multi-column keys in one query. Each key makes the condition one level
/// deeper, and SQLite limits the depth to
/// [1,000](https://www.sqlite.org/limits.html#max_expr_depth).
const MAX_COMPOSITE_KEYS: usize = 500;

/// Returns the stored events that have the same keys as `events`, in no particular order.
///
/// With `read_latest`, MySQL uses a locking read, which also sees rows committed after the
/// transaction's snapshot. Other backends ignore the flag, because they have no such read.
pub(crate) async fn find<O: OutboxEntity>(
    conn: Conn<'_>,
    events: &[&NewEvent],
    read_latest: bool,
) -> Result<Vec<O::Model>, DbErr> {
    let max_keys = match O::conflict_columns().len() {
        0 | 1 => BIND_LIMIT,
        width => MAX_COMPOSITE_KEYS.min(BIND_LIMIT / width),
    };
    let mut found = Vec::with_capacity(events.len());
    for chunk in events.chunks(max_keys) {
        let select = find_statement::<O>(conn.backend(), chunk, read_latest);
        for row in conn.query_all(&select).await? {
            found.push(O::Model::from_query_result(&row, "")?);
        }
    }
    Ok(found)
}

/// Returns the stored events that have these ids, in no particular order. With `locks`, MySQL also
/// finds those that were committed after the snapshot.
pub(crate) async fn find_by_ids<O: OutboxEntity>(
    conn: Conn<'_>,
    ids: &[Uuid],
    locks: bool,
) -> Result<Vec<O::Model>, DbErr> {
    let mut found = Vec::with_capacity(ids.len());
    for chunk in ids.chunks(MAX_CHUNK_ROWS) {
        let is_listed = Expr::col("id").is_in(pad(chunk).copied());
        let mut select = O::find().filter(is_listed);
        if locks {
            select = select.lock_exclusive();
        }
        found.extend(select.all(&conn).await?);
    }
    Ok(found)
}

/// Returns true if MariaDB's `innodb_snapshot_isolation` is on. A locking read of a row that was
/// committed after the snapshot then aborts the transaction.
pub(crate) async fn has_snapshot_isolation(conn: Conn<'_>) -> bool {
    let query = "SELECT CAST(@@innodb_snapshot_isolation AS SIGNED)";
    let row = conn
        .query_one_raw(Statement::from_string(DbBackend::MySql, query))
        .await;
    // An error is expected on servers that do not have the variable, and means that it is off.
    matches!(row, Ok(Some(row)) if row.try_get_by_index::<i64>(0).is_ok_and(|setting| setting == 1))
}

fn find_statement<O: OutboxEntity>(
    backend: DbBackend,
    events: &[&NewEvent],
    read_latest: bool,
) -> SelectStatement {
    let mut select = O::find()
        .filter(key_condition::<O>(backend, events))
        .into_query();
    if read_latest && backend == DbBackend::MySql {
        select.lock(LockType::Share);
    }
    select
}

/// Returns the condition that a row has the key of one of `events`. Events without a complete key
/// are ignored.
fn key_condition<O: OutboxEntity>(backend: DbBackend, events: &[&NewEvent]) -> Condition {
    let keys = events.iter().filter_map(|event| key_of::<O>(event));
    if let [column] = O::conflict_columns().as_slice() {
        let keys = keys.flatten().map(|part| part.expr);
        let in_keys = Expr::col(*column).is_in(keys);
        return Condition::all().add(match backend {
            // Hint that few rows match, as `sql::selective` does, so that SQLite uses the index.
            // Most events have a null key. SQLite's statistics count those nulls as one frequent
            // value, so without the hint it expects any key to match many rows.
            DbBackend::Sqlite => Expr::cust_with_exprs("likelihood(?, 0.0001)", [in_keys]),
            _ => in_keys,
        });
    }
    let mut any_key = Condition::any();
    for key in keys {
        let mut all_parts = Condition::all();
        for part in key {
            all_parts = all_parts.add(ExprTrait::eq(Expr::col(part.column), part.expr));
        }
        any_key = any_key.add(all_parts);
    }
    any_key
}

/// Returns true if the table has a unique index on exactly the conflict columns.
///
/// Without that index, MySQL would silently insert a duplicate, and SQLite would fail with a
/// generic error. On PostgreSQL the index is assumed to exist, because an `INSERT` there reports a
/// missing index with a specific error.
///
/// Returns false on every backend if the outbox has no conflict columns.
pub(crate) async fn has_unique_key<O: OutboxEntity>(conn: Conn<'_>) -> Result<bool, DbErr> {
    let table = O::default();
    let columns = O::conflict_columns();
    let columns: Vec<&str> = columns.iter().map(IdenStatic::as_str).collect();
    if columns.is_empty() {
        return Ok(false);
    }
    match conn.backend() {
        DbBackend::MySql => {
            let is_on_columns = |index: &MysqlIndex| {
                // Require the whole column. A prefix index such as `idempotency_key(10)` would
                // treat different keys with the same first 10 characters as duplicates.
                let whole = || index.parts.iter().filter(|part| part.prefix.is_none());
                let covers = |column: &&str| whole().any(|part| part.is_on(column));
                index.is_unique && index.parts.len() == columns.len() && columns.iter().all(covers)
            };
            let indexes = conn
                .mysql_indexes(table.schema_name(), table.table_name())
                .await?;
            Ok(indexes.iter().any(is_on_columns))
        }
        DbBackend::Sqlite => Ok(conn
            .query_one_raw(sqlite_unique_key_statement(&table, &columns))
            .await?
            .is_some()),
        _ => Ok(true),
    }
}

/// Builds a query that yields a row if `table` has a unique, non-partial index on exactly
/// `columns`. See <https://www.sqlite.org/pragma.html#pragma_index_list>.
fn sqlite_unique_key_statement(table: &impl EntityName, columns: &[&str]) -> Statement {
    let table_and_schema = [Some(table.table_name()), table.schema_name()];
    sql!(
        "SELECT k.name FROM pragma_index_list({table_and_schema}) AS k\
         \nWHERE k.\"unique\" AND NOT k.partial\
         \n  AND (SELECT COUNT(*) FROM pragma_index_info(k.name)) = {count}\
         \n  AND (SELECT COUNT(*) FROM pragma_index_info(k.name) AS c WHERE c.name IN ({columns})) = {count}\
         \nLIMIT 1",
        table_and_schema = Fragment::list(table_and_schema.into_iter().flatten()),
        count = number(columns.len()),
        columns = Fragment::list(columns.iter().copied()),
    )
    .into_statement(DbBackend::Sqlite)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outbox;

    fn every_statement(backend: DbBackend) -> String {
        let event = NewEvent {
            idempotency_key: Some("k".to_owned()),
            ..NewEvent::default()
        };
        let find = |read_latest| {
            let select = find_statement::<outbox::Entity>(backend, &[&event, &event], read_latest);
            backend.build(&select).sql
        };
        let columns = ["tenant_id", "idempotency_key"];
        let mut statements = vec![find(false), find(true)];
        if backend == DbBackend::Sqlite {
            statements.push(sqlite_unique_key_statement(&outbox::Entity, &columns).sql);
        }
        statements.join("\n\n")
    }

    #[test]
    fn reviewed_sql_mysql() {
        insta::assert_snapshot!(every_statement(DbBackend::MySql));
    }

    #[test]
    fn reviewed_sql_sqlite() {
        insta::assert_snapshot!(every_statement(DbBackend::Sqlite));
    }
}
