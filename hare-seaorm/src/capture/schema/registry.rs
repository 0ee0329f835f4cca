//! Finds captured entities by their type or by the name of their table.
//!
//! The derive [registers](super::registration) each entity before `main` runs, so the registry
//! contains every captured entity that is linked into the program.

use std::any::TypeId;
use std::sync::LazyLock;
use std::vec;

use itertools::Itertools;
use sea_orm::{ConnectionTrait, DbBackend, DbErr, EntityTrait, Statement, Value};

pub(crate) use super::registration::{all, on_library_tables};
use crate::capture::data::{AnyEntity, TableName, same_name};
use crate::connection::Conn;

/// A table and the captured entities that are declared on it.
pub(crate) struct CapturedTable {
    pub(crate) name: TableName,
    pub(crate) entities: Vec<&'static AnyEntity>,
}

/// All captured entities, grouped by the exact table name that they declare.
static TABLES: LazyLock<Vec<CapturedTable>> = LazyLock::new(|| {
    let mut tables: Vec<CapturedTable> = Vec::new();
    for entity in all() {
        match tables.iter_mut().find(|table| table.name == entity.table) {
            Some(table) => table.entities.push(entity),
            None => tables.push(CapturedTable {
                name: entity.table.clone(),
                entities: vec![entity],
            }),
        }
    }
    tables
});

/// Returns the type-erased form of `E`, or `None` if `E` is not captured.
pub(crate) fn of_entity<E: EntityTrait>() -> Option<&'static AnyEntity> {
    all().find(|entity| entity.id == TypeId::of::<E>())
}

/// Returns true if another captured entity is declared on the table of `entity`.
pub(crate) fn is_shared(entity: &AnyEntity) -> bool {
    TABLES
        .iter()
        .find(|table| table.name == entity.table)
        .is_some_and(|table| table.entities.len() > 1)
}

/// Returns true if an entity on `table` sets `triggers`.
pub(crate) fn wants_triggers(table: &TableName) -> bool {
    all().any(|entity| entity.has_triggers && entity.table == *table)
}

/// Finds the captured table that `name` most likely refers to, without querying the database.
pub(crate) fn find_table(name: &TableName, backend: DbBackend) -> Option<&'static CapturedTable> {
    possible_tables(name, backend).next()
}

/// Returns the captured table that `name` refers to on `conn`, or `None` if it is uncaptured.
///
/// Queries the database only as [`is_same_table`] does.
pub(crate) async fn resolve_table(
    conn: Conn<'_>,
    name: &TableName,
) -> Result<Option<&'static CapturedTable>, DbErr> {
    for table in possible_tables(name, conn.backend()) {
        if is_same_table(conn, &table.name, name).await? {
            return Ok(Some(table));
        }
    }
    Ok(None)
}

/// Returns the captured tables that `name` may refer to, the closest match first.
pub(crate) fn possible_tables(
    name: &TableName,
    backend: DbBackend,
) -> vec::IntoIter<&'static CapturedTable> {
    TABLES
        .iter()
        .filter(|table| may_be_same_table(&table.name, name, backend))
        .sorted_by_key(|table| {
            let needs_default_schema = table.name.schema.is_some() != name.schema.is_some();
            (needs_default_schema, table.name != *name)
        })
}

/// Returns true if the names refer to the same table on some server and in some session.
fn may_be_same_table(first: &TableName, second: &TableName, backend: DbBackend) -> bool {
    let schemas = first.schema.as_ref().zip(second.schema.as_ref());
    same_name(&first.table, &second.table, backend)
        && schemas.is_none_or(|(first, second)| same_name(first, second, backend))
}

/// Returns true if `first` and `second` resolve to the same table in the session of `conn`.
///
/// Queries the database only if exactly one of the names has a schema, or if they differ in case
/// on MariaDB or MySQL.
pub(crate) async fn is_same_table(
    conn: Conn<'_>,
    first: &TableName,
    second: &TableName,
) -> Result<bool, DbErr> {
    let backend = conn.backend();
    if !may_be_same_table(first, second, backend) {
        return Ok(false);
    }
    let (only_schema, differs_in_case) = match (&first.schema, &second.schema) {
        (Some(schema), None) | (None, Some(schema)) => (Some(schema), first.table != second.table),
        _ => (None, first != second),
    };
    // <https://dev.mysql.com/doc/refman/8.4/en/identifier-case-sensitivity.html>
    if backend == DbBackend::MySql
        && differs_in_case
        && !is_true(conn, "SELECT @@lower_case_table_names <> 0", Vec::new()).await?
    {
        return Ok(false);
    }
    let Some(schema) = only_schema else {
        return Ok(true);
    };
    match backend {
        DbBackend::Postgres => {
            let sql = "SELECT to_regclass(quote_ident($1)) = \
                       to_regclass(quote_ident($2) || '.' || quote_ident($1))";
            let names = vec![first.table.as_str().into(), schema.as_str().into()];
            is_true(conn, sql, names).await
        }
        DbBackend::MySql => {
            let sql = format!("SELECT {}", is_current_mysql_database("?"));
            is_true(conn, &sql, vec![schema.as_str().into(); 2]).await
        }
        _ => Ok(schema.eq_ignore_ascii_case("main")),
    }
}

/// Returns the condition that the expression `name`, which it contains twice, names the session's
/// database. On MariaDB, `=` ignores case even if the server's names do not.
pub(super) fn is_current_mysql_database(name: &str) -> String {
    format!(
        "({name} = DATABASE() AND (@@lower_case_table_names <> 0 \
         OR CAST({name} AS BINARY) = CAST(DATABASE() AS BINARY)))"
    )
}

/// Runs a query for one Boolean. `NULL` counts as false: PostgreSQL returns it if it does not find
/// a table, and MySQL if the session has no current database.
pub(crate) async fn is_true(conn: Conn<'_>, sql: &str, values: Vec<Value>) -> Result<bool, DbErr> {
    let statement = Statement::from_sql_and_values(conn.backend(), sql, values);
    let Some(row) = conn.query_one_raw(statement).await? else {
        return Ok(false);
    };
    Ok(row.try_get_by_index::<Option<bool>>(0)? == Some(true))
}
