//! Detects a builder whose statement was redirected to a table other than its entity's, as for an
//! entity with one table per year.
//!
//! Capture emits only the entity's events for such a write, and follows only the foreign keys of
//! the entity's table. Tested in `tests/capture/cascade.rs` and `bulk/insert.rs`.

use futures_util::FutureExt;
use sea_orm::sea_query::Query;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement, Value};

use super::route::is_captured;
use super::uncaptured::look_up_cascades;
use super::write::Write;
use super::written_tables::tables_of;
use crate::capture::data::{AnyEntity, TableName, same_name};
use crate::capture::schema::lookup::acquire_sqlite_write_lock;
use crate::capture::schema::registry::{is_same_table, resolve_table};
use crate::connection::{Conn, DataStatement};
use crate::error::Error;

/// Returns the table that `write` changes, unless it is the table of `entity`.
///
/// Queries the database only if the names may refer to the same table, but are not equal.
pub(super) async fn other_table(
    conn: Conn<'_>,
    entity: &AnyEntity,
    write: &Write,
) -> Result<Option<TableName>, DbErr> {
    let backend = conn.backend();
    if write.tables.contains(&entity.table) {
        return Ok(None);
    }
    // An entity can override `table_ref`, which its statements use.
    let own_insert = Query::insert().into_table(entity.table_ref.clone()).take();
    let own_tables = tables_of(DataStatement::Insert(&own_insert), backend);
    let (Some(own), Some(target)) = (own_tables.first(), write.tables.first().cloned()) else {
        return Ok(None);
    };
    let is_own = match (&own.schema, &target.schema) {
        (Some(schema), None) | (None, Some(schema))
            if backend == DbBackend::Sqlite && same_name(&own.table, &target.table, backend) =>
        {
            resolves_to_on_sqlite(conn, entity, &own.table, schema)
                .boxed()
                .await?
        }
        _ => is_same_table(conn, own, &target).boxed().await?,
    };
    Ok((!is_own).then_some(target))
}

/// Returns true if SQLite resolves the unqualified name `table` to the database `schema`.
async fn resolves_to_on_sqlite(
    conn: Conn<'_>,
    entity: &AnyEntity,
    table: &str,
    schema: &str,
) -> Result<bool, DbErr> {
    // The search order is `temp`, `main`, and then the attached databases:
    // <https://www.sqlite.org/lang_naming.html>
    let sql = "SELECT d.name FROM pragma_database_list AS d \
               WHERE EXISTS (SELECT 1 FROM pragma_table_info(?, d.name)) \
               ORDER BY d.name <> 'temp', d.seq LIMIT 1";
    acquire_sqlite_write_lock(conn, entity).await?;
    let query = Statement::from_sql_and_values(DbBackend::Sqlite, sql, [Value::from(table)]);
    let row = conn.query_one_raw(query).await?;
    let found: Option<String> = row.map(|row| row.try_get_by_index(0)).transpose()?;
    Ok(found.is_some_and(|found| found.eq_ignore_ascii_case(schema)))
}

/// Rejects a write of `entity` to the other table `target` if it may change captured rows without
/// their events, either in `target` or through its foreign keys.
pub(super) async fn reject_missed_events(
    conn: Conn<'_>,
    entity: &AnyEntity,
    write: &Write,
    target: &TableName,
) -> Result<(), DbErr> {
    // Triggers emit their events whichever statement changes the rows.
    let lacks_triggers = |other: &AnyEntity| !other.uses_triggers(conn.backend());
    let reject = |other: &AnyEntity| {
        Error::unsupported(
            format!("a write of `{entity}` redirected to `{target}`"),
            format!(
                "it may change rows of `{other}` without their events; use an entity that is \
                 declared on `{target}`, or run a sea-query statement on a \
                 `hare_seaorm::Connection`"
            ),
        )
    };
    acquire_sqlite_write_lock(conn, entity).await?;
    if let Some(table) = resolve_table(conn, target).await? {
        for &other in &table.entities {
            if lacks_triggers(other) && is_captured(conn, other, write)? {
                return Err(reject(other).into());
            }
        }
    }
    if let Some(cascades) = look_up_cascades(conn, target, write).await? {
        for other in cascades.keys.reachable_entities(target, &cascades.cause) {
            if lacks_triggers(other) {
                return Err(reject(other).into());
            }
        }
    }
    Ok(())
}
