//! Finds the row of a generic insert again, of which SeaORM returns only the model.
//!
//! Tested in `tests/databases/json_digits.rs`.

use sea_orm::sea_query::Expr;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, Order, Value};

use super::by_key::resolve_stored_keys;
use super::keys::matches_keys;
use crate::capture::data::{AnyEntity, Column, Row, json_columns, select_rows};
use crate::capture::schema::catalog::may_have_sqlite_triggers;
use crate::connection::Conn;
use crate::error::lacks_rowid;

/// Reads the newly inserted `row` again to get the stored text of its JSON columns.
///
/// A row that was built from a model holds only parsed documents, which may have lost precision.
/// On SQLite, it also lacks its `select_as` fields, which SeaORM's `RETURNING` does not name, and
/// the changes of triggers. Returns `row` unchanged if none of this applies or it is not found.
pub(crate) async fn with_stored_values(conn: Conn<'_>, row: Row) -> Result<Row, DbErr> {
    let entity = row.entity;
    let lacks_fields =
        conn.backend() == DbBackend::Sqlite && entity.model_columns().any(Column::has_select_as);
    if !lacks_fields
        && json_columns(entity).next().is_none()
        && !Box::pin(may_have_sqlite_triggers(conn, &entity.table)).await?
    {
        return Ok(row);
    }
    let key = row.key();
    // `resolve_stored_keys` may have to scan the table, which the rowid avoids.
    if conn.backend() == DbBackend::Sqlite
        && key.may_differ_on_sqlite()
        && let Some(newest) = read_highest_rowid(conn, entity).await?
        && newest.key() == key
    {
        return Ok(newest);
    }
    let mut candidates = resolve_stored_keys(conn, entity, vec![key.clone()]).await?;
    if conn.backend() == DbBackend::Postgres {
        // A `char(n)` key is returned with its padding, but matches only without.
        candidates.push(key.iter().map(without_padding).collect());
        candidates.dedup();
    }
    for keys in candidates.chunks(1) {
        let mut select = select_rows(entity, conn.backend(), true);
        select.cond_where(matches_keys(conn.backend(), entity, keys));
        if let Some(stored) = conn.query_one(&select).await? {
            return Row::read(entity, &stored);
        }
    }
    Ok(row)
}

fn without_padding(value: &Value) -> Value {
    match value {
        Value::String(Some(text)) => text.trim_end_matches(' ').into(),
        _ => value.clone(),
    }
}

/// Reads the row of a SQLite table that has the highest rowid, which is
/// [normally the newest](https://www.sqlite.org/autoinc.html). Returns `None` if the table is empty
/// or has no rowids.
async fn read_highest_rowid(
    conn: Conn<'_>,
    entity: &'static AnyEntity,
) -> Result<Option<Row>, DbErr> {
    let mut select = select_rows(entity, DbBackend::Sqlite, true);
    select
        .order_by_expr(Expr::cust("_rowid_"), Order::Desc)
        .limit(1);
    match conn.query_one(&select).await {
        Err(error) if lacks_rowid(&error) => Ok(None),
        result => result?.map(|row| Row::read(entity, &row)).transpose(),
    }
}
