//! Finds the tables and entities that a statement writes, and rejects a `WITH` clause that would
//! change captured rows without emitting their events.
//!
//! Invariant: on a connection that captures the statements run on it, no `WITH` clause writes a
//! captured row. Tested in `tests/capture/with.rs`.

use sea_orm::sea_query::TableName as QueryTableName;
use sea_orm::sea_query::audit::{AccessType, AuditTrait, QueryAccessAudit};
use sea_orm::{DbBackend, DbErr, Statement};

use super::indirect_writes::ReachedTables;
use crate::capture::data::{AnyEntity, Operation, TableName};
use crate::capture::schema::catalog::{all_foreign_keys, columns_changed_by_assignments};
use crate::capture::schema::foreign_keys::{Action, ForeignKeys, ParentChange};
use crate::capture::schema::lookup::{cascades_of_uncaptured, recent_foreign_keys};
use crate::capture::schema::registry::{is_same_table, possible_tables, resolve_table};
use crate::capture::sql::{
    BypassKind, Naming, Script, WrittenColumns, WrittenTable, written_tables,
};
use crate::connection::{Conn, DataStatement};
use crate::error::Error;

/// Checks the writes in a SELECT or a standalone `WITH` query, none of which gets events.
///
/// # Errors
/// Returns the errors of [`check_with_clause`].
pub(crate) async fn check_query(conn: Conn<'_>, query: DataStatement<'_>) -> Result<(), DbErr> {
    let tables = tables_of(query, conn.backend());
    if tables.is_empty() {
        return Ok(());
    }
    let sql = build_statement(query, conn.backend()).sql;
    Box::pin(check_with_clause(conn, &tables, &sql)).await
}

/// Checks that `sql`, a statement whose `WITH` clause writes, changes no captured rows without
/// events. `tables` are the written tables for which no events will be emitted.
///
/// # Errors
/// Returns [`Error::Unsupported`] if one of `tables` is captured, or if an update or delete
/// anywhere in `sql` may cascade to captured rows.
pub(crate) async fn check_with_clause(
    conn: Conn<'_>,
    tables: &[TableName],
    sql: &str,
) -> Result<(), DbErr> {
    let reject = |what: String| {
        let reason =
            "the affected rows cannot be determined; run the write as a separate statement";
        Err(Error::unsupported(format!("a WITH clause that writes {what}"), reason).into())
    };
    for name in tables {
        if let Some(table) = resolve_table(conn, name).await? {
            return reject(format!("the captured table `{}`", table.name));
        }
    }
    let mut written = ReachedTables::new(Script::of(sql, conn.backend()), sql, conn.backend());
    while let Some(reached) = written.next(conn).await? {
        let (table, name) = (&reached.table, &reached.table.name);
        if let Some(through) = &reached.through
            && !own_entities(conn, table).await?.is_empty()
        {
            return reject(format!("the captured table `{name}` through `{through}`"));
        }
        if !dependent_entities(conn, table).await?.is_empty() {
            return reject(format!("rows of `{name}` referenced by captured rows"));
        }
    }
    Ok(())
}

/// Returns the entities that must see what a statement may do to `table`, or to rows that reference
/// it.
pub(crate) async fn changed_entities(
    conn: Conn<'_>,
    table: &WrittenTable,
) -> Result<Vec<&'static AnyEntity>, DbErr> {
    let mut entities = own_entities(conn, table).await?;
    entities.extend(dependent_entities(conn, table).await?);
    Ok(entities)
}

/// Returns the entities on `table` that must see what a statement may do to it.
pub(crate) async fn own_entities(
    conn: Conn<'_>,
    table: &WrittenTable,
) -> Result<Vec<&'static AnyEntity>, DbErr> {
    let (backend, mut entities) = (conn.backend(), Vec::new());
    for captured in possible_tables(&table.name, backend) {
        if table.naming != Naming::Exact || is_same_table(conn, &captured.name, &table.name).await?
        {
            entities.extend(&captured.entities);
        }
    }
    // Even if an entity captures no updates, one must not move a row to another key.
    let moves_row = |entity: &AnyEntity| {
        let mut fixed = entity.fixed_columns().chain(entity.fixed_key());
        fixed.any(|column| table.columns.may_change(column.name, backend))
    };
    let updates = table.operations.contains(&Operation::Update);
    entities.retain(|it: &&AnyEntity| table.is_captured_by(it) || (updates && moves_row(it)));
    Ok(entities)
}

/// Returns the entities whose rows may change through foreign keys when a statement writes `table`.
async fn dependent_entities(
    conn: Conn<'_>,
    table: &WrittenTable,
) -> Result<Vec<&'static AnyEntity>, DbErr> {
    let (backend, name) = (conn.backend(), &table.name);
    if table.kind == BypassKind::Truncate {
        // Only `CASCADE` empties the referencing tables, whatever their keys' actions are:
        // <https://www.postgresql.org/docs/current/sql-truncate.html>.
        if !table.truncates_children {
            return Ok(Vec::new());
        }
        let mut keys = all_foreign_keys(conn).await?;
        for key in &mut keys {
            key.on_delete = Action::Cascade;
        }
        let keys = ForeignKeys::cascading(keys, backend);
        return Ok(keys.reachable_entities(name, &ParentChange::Delete));
    }
    let reached_by = |change| async move {
        let found = cascades_of_uncaptured(conn, name, change).await?;
        Ok::<_, DbErr>(found.map_or_default(|it| it.keys.reachable_entities(name, &it.cause)))
    };
    let mut entities = Vec::new();
    if table.operations.contains(&Operation::Delete) {
        entities = reached_by(ParentChange::Delete).await?;
    }
    if table.operations.contains(&Operation::Update) {
        let (changed, matched) = match &table.columns {
            WrittenColumns::Listed { changed, matched } => (changed.clone(), &matched[..]),
            WrittenColumns::Any => {
                let keys = recent_foreign_keys(conn).await?;
                let referenced = keys.referencing(name).flat_map(|key| &key.referenced);
                (referenced.cloned().collect(), &[][..])
            }
        };
        let mut updated = Vec::new();
        if !changed.is_empty() {
            updated = reached_by(ParentChange::update_of(&changed)).await?;
        }
        if !updated.is_empty() && !matched.is_empty() {
            let changed =
                columns_changed_by_assignments(conn, name, &changed, matched, &[]).await?;
            updated = reached_by(ParentChange::update_of(&changed)).await?;
        }
        entities.extend(updated);
    }
    Ok(entities)
}

/// Returns the tables that `statement` writes: its target table, then the tables of its `WITH`
/// clause.
///
/// If sea-query cannot analyse the statement, the tables of the `WITH` clause come first instead.
pub(crate) fn tables_of(statement: DataStatement<'_>, backend: DbBackend) -> Vec<TableName> {
    let audit = match statement {
        DataStatement::Insert(insert) => insert.audit(),
        DataStatement::Update(update) => update.audit(),
        DataStatement::Delete(delete) => delete.audit(),
        DataStatement::With(with) => with.audit(),
        // Only PostgreSQL allows writes in the `WITH` clause of a SELECT:
        // <https://www.postgresql.org/docs/current/queries-with.html#QUERIES-WITH-MODIFYING>
        DataStatement::Select(select) if backend == DbBackend::Postgres => select.audit(),
        DataStatement::Select(_) => return Vec::new(),
    };
    if let Ok(audit) = audit {
        return tables_in_audit(&audit);
    }
    // sea-query cannot audit every statement. Fall back to the SQL text, which lists the tables of
    // a `WITH` clause first.
    written_tables(&build_statement(statement, backend).sql, backend)
        .into_iter()
        .filter(|table| table.naming != Naming::Mentioned)
        .map(|table| table.name)
        .collect()
}

/// Renders `statement` as SQL for `backend`.
pub(crate) fn build_statement(statement: DataStatement<'_>, backend: DbBackend) -> Statement {
    match statement {
        DataStatement::Insert(insert) => backend.build(insert),
        DataStatement::Update(update) => backend.build(update),
        DataStatement::Delete(delete) => backend.build(delete),
        DataStatement::With(with) => backend.build(with),
        DataStatement::Select(select) => backend.build(select),
    }
}

/// Returns the tables that the audited statement inserts into, updates or deletes from.
fn tables_in_audit(audit: &QueryAccessAudit) -> Vec<TableName> {
    let mut tables = Vec::new();
    for request in &audit.requests {
        if let AccessType::Insert | AccessType::Update | AccessType::Delete = request.access_type {
            let QueryTableName(schema, table) = &request.schema_table;
            tables.push(TableName {
                schema: schema.as_ref().map(|schema| schema.1.to_string()),
                table: table.to_string(),
            });
        }
    }
    tables
}
