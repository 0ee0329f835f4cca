//! Which captured entity a statement writes, told by the table that it names.

use sea_orm::sea_query::TableName as QueryTableName;
use sea_orm::sea_query::audit::{AccessType, AuditTrait, QueryAccessAudit};
use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement, Value};

use crate::capture::any_entity::AnyEntity;
use crate::capture::declaration::Operations;
use crate::capture::engine::cascade::{Cause, cascades_of_table};
use crate::capture::expected;
use crate::capture::registry::{self, CapturedTable, Named, TableName};
use crate::capture::sql::{assigned_columns, written_tables};
use crate::connection::{Conn, DataStatement};
use crate::error::Error;

/// Finds the captured entity that a statement writes, if this is the first of [its tables](tables_of).
///
/// # Errors
/// [`Error::Unsupported`] if several could be meant.
pub(super) async fn entity_of(
    conn: Conn<'_>,
    name: &TableName,
    statement: DataStatement<'_>,
) -> Result<Option<&'static AnyEntity>, DbErr> {
    let table = captured(conn, name).await?;
    table.map(|table| entity_on(conn, table, statement)).transpose()
}

async fn captured(conn: Conn<'_>, name: &TableName) -> Result<Option<&'static CapturedTable>, DbErr> {
    Ok(match registry::table(name, conn.backend()) {
        Some(Named::Is(table)) => Some(table),
        Some(Named::MayBe(table)) if is_same(conn, &table.name, name).await? => Some(table),
        _ => None,
    })
}

/// How many of [its tables](tables_of) a statement writes by itself, and not by a `WITH`.
pub(super) fn own_tables(statement: DataStatement<'_>) -> usize {
    usize::from(!matches!(
        statement,
        DataStatement::With(_) | DataStatement::Select(_)
    ))
}

/// Refuses a statement with a `WITH` if it writes captured rows in one of these tables, or through their foreign keys.
pub(super) async fn check_with(conn: Conn<'_>, tables: &[TableName], sql: &str) -> Result<(), DbErr> {
    let refuse = |what: String| {
        let reason = "which rows it writes cannot be told; run the statement that writes them by itself";
        Err(Error::unsupported(format!("a WITH that writes {what}"), reason).into())
    };
    for name in tables {
        if let Some(table) = captured(conn, name).await? {
            return refuse(format!("the captured table `{}`", table.name));
        }
    }
    let assigned = assigned_columns(sql, conn.backend()).into_iter();
    let update = Cause::Update(assigned.map(|column| (column, None)).collect());
    for table in written_tables(sql, conn.backend()) {
        for cause in [Cause::Delete, update.clone()] {
            if table.operations.contains(&cause.operation())
                && cascades_of_table(conn, &table.name, cause).await?.is_some()
            {
                return refuse(format!("rows of `{}` to which captured rows refer", table.name));
            }
        }
    }
    Ok(())
}

/// Whether two names mean one table, of which one has a schema and the other none.
async fn is_same(conn: Conn<'_>, one: &TableName, other: &TableName) -> Result<bool, DbErr> {
    let (Some(schema), table) = (one.schema.as_ref().or(other.schema.as_ref()), &one.table) else {
        return Ok(true);
    };
    let (sql, values): (_, Vec<Value>) = match conn.backend() {
        DbBackend::Postgres => (
            "SELECT to_regclass(quote_ident($1)) = to_regclass(quote_ident($2) || '.' || quote_ident($1))",
            vec![table.clone().into(), schema.clone().into()],
        ),
        DbBackend::MySql => ("SELECT DATABASE() = ?", vec![schema.clone().into()]),
        _ => return Ok(schema.eq_ignore_ascii_case("main")),
    };
    let statement = Statement::from_sql_and_values(conn.backend(), sql, values);
    let row = conn.query_one_raw(statement).await?;
    let is_same: Option<bool> = row.map_or(Ok(None), |row| row.try_get_by_index(0))?;
    Ok(is_same == Some(true))
}

/// The entity whose events a statement on this table makes.
fn entity_on(
    conn: Conn<'_>,
    table: &'static CapturedTable,
    statement: DataStatement<'_>,
) -> Result<&'static AnyEntity, DbErr> {
    if let [entity] = table.entities.as_slice() {
        return Ok(*entity);
    }
    let from_hook = || expected::entity_of(&built(statement, conn.backend()));
    let known = conn.preferred().or_else(from_hook);
    if let Some(entity) = table.entities.iter().find(|entity| Some(entity.id) == known) {
        return Ok(*entity);
    }
    let does = |operations: Operations| match statement {
        DataStatement::Insert(_) => operations.insert || operations.update,
        DataStatement::Update(_) => operations.update,
        _ => operations.delete,
    };
    let mut captures = table.entities.iter().filter(|entity| does(entity.operations));
    match (captures.next(), captures.next(), table.entities.first()) {
        (Some(first), Some(second), _) => Err(Error::unsupported(
            format!("a statement on the table `{}`", table.name),
            format!(
                "it is captured by `{}` and by `{}`, and the statement does not tell whose it is; run it with the entity's own method",
                first.label,
                second.label
            ),
        )
        .into()),
        (Some(entity), None, _) | (None, _, Some(entity)) => Ok(*entity),
        (None, _, None) => Err(DbErr::Custom("a captured table without an entity".to_owned())),
    }
}

/// The tables that a statement writes: its own, and then those of its `WITH`.
pub(super) fn tables_of(statement: DataStatement<'_>, backend: DbBackend) -> Vec<TableName> {
    let audited = match statement {
        DataStatement::Insert(insert) => insert.audit(),
        DataStatement::Update(update) => update.audit(),
        DataStatement::Delete(delete) => delete.audit(),
        DataStatement::With(with) => with.audit(),
        // <https://www.postgresql.org/docs/current/queries-with.html#QUERIES-WITH-MODIFYING>
        DataStatement::Select(select) if backend == DbBackend::Postgres => select.audit(),
        DataStatement::Select(_) => return Vec::new(),
    };
    if let Ok(audit) = audited {
        return written_in(&audit);
    }
    // sea-query cannot audit a part of the statement, so its text is read.
    let written = written_tables(&built(statement, backend).sql, backend);
    written.into_iter().map(|written| written.name).collect()
}

pub(super) fn built(statement: DataStatement<'_>, backend: DbBackend) -> Statement {
    match statement {
        DataStatement::Insert(insert) => backend.build(insert),
        DataStatement::Update(update) => backend.build(update),
        DataStatement::Delete(delete) => backend.build(delete),
        DataStatement::With(with) => backend.build(with),
        DataStatement::Select(select) => backend.build(select),
    }
}

fn written_in(audit: &QueryAccessAudit) -> Vec<TableName> {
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
