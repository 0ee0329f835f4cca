//! Finds captured entities by their type or by the name of their table.
//!
//! The derive [registers](super::registration) each entity before `main` runs, so the registry
//! contains every captured entity that is linked into the program.

use std::any::TypeId;
use std::sync::LazyLock;

use sea_orm::{ConnectionTrait, DbBackend, DbErr, EntityTrait, Statement, Value};

pub(crate) use super::registration::{all, on_library_tables};
use crate::capture::data::any_entity::AnyEntity;
use crate::capture::data::table_name::{TableName, same_name};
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

/// A captured table that matches a name.
#[derive(Clone, Copy)]
pub(crate) enum TableMatch {
    /// Both names have the same schema, or neither has one.
    Exact(&'static CapturedTable),
    /// Only one of the names has a schema. Whether they are the same table depends on the session.
    Possible(&'static CapturedTable),
}

impl TableMatch {
    pub(crate) fn table(self) -> &'static CapturedTable {
        match self {
            Self::Exact(table) | Self::Possible(table) => table,
        }
    }
}

/// Finds the captured table that `name` may refer to, without querying the database.
///
/// Names are compared as `backend` compares them. An exact match takes precedence.
pub(crate) fn find_table(name: &TableName, backend: DbBackend) -> Option<TableMatch> {
    let mut candidates = TABLES
        .iter()
        .filter(|table| same_name(&table.name.table, &name.table, backend));
    let has_same_schema = |table: &&CapturedTable| match (&table.name.schema, &name.schema) {
        (None, None) => true,
        (Some(schema), Some(other)) => same_name(schema, other, backend),
        _ => false,
    };
    if let Some(table) = candidates.clone().find(has_same_schema) {
        return Some(TableMatch::Exact(table));
    }
    candidates
        .find(|table| table.name.schema.is_none() || name.schema.is_none())
        .map(TableMatch::Possible)
}

/// Returns the captured table that `name` refers to on `conn`, or `None` if it is uncaptured.
///
/// Queries the database only for a [possible match](TableMatch::Possible), where either `name` or
/// the entity omits the schema.
pub(crate) async fn resolve_table(
    conn: Conn<'_>,
    name: &TableName,
) -> Result<Option<&'static CapturedTable>, DbErr> {
    Ok(match find_table(name, conn.backend()) {
        Some(TableMatch::Exact(table)) => Some(table),
        Some(TableMatch::Possible(table)) if is_same_table(conn, &table.name, name).await? => {
            Some(table)
        }
        _ => None,
    })
}

/// Returns true if `first` and `second` resolve to the same table in the session of `conn`.
///
/// Both must have the same table name, and at most one of them may have a schema.
pub(crate) async fn is_same_table(
    conn: Conn<'_>,
    first: &TableName,
    second: &TableName,
) -> Result<bool, DbErr> {
    let Some(schema) = first.schema.as_ref().or(second.schema.as_ref()) else {
        return Ok(true);
    };
    let backend = conn.backend();
    let statement = match backend {
        DbBackend::Postgres => {
            let sql = "SELECT to_regclass(quote_ident($1)) = \
                       to_regclass(quote_ident($2) || '.' || quote_ident($1))";
            let values = [first.table.clone(), schema.clone()].map(Value::from);
            Statement::from_sql_and_values(backend, sql, values)
        }
        DbBackend::MySql => {
            let values = [Value::from(schema.clone())];
            Statement::from_sql_and_values(backend, "SELECT DATABASE() = ?", values)
        }
        _ => return Ok(schema.eq_ignore_ascii_case("main")),
    };
    let Some(row) = conn.query_one_raw(statement).await? else {
        return Ok(false);
    };
    // NULL if PostgreSQL does not find one of the tables, or MySQL has no current database.
    let is_same: Option<bool> = row.try_get_by_index(0)?;
    Ok(is_same == Some(true))
}
